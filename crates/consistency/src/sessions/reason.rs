//! The data that shows why a guarantee does not hold, or cannot be judged. `text` describes it.

use firedrill_record::history::{Key, Process, Time};

/// The value that a step read from or wrote to a key. `None`: nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    pub key: Key,
    pub value: Option<i64>,
}

/// A step of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read(Version),
    Wrote(Version),
}

/// Why a process had to see a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Visibility {
    /// It had written this version.
    Wrote(Version),
    /// It had read the version `first`. Each process of `through` wrote the previous version after it read this one.
    /// The process of `wrote` wrote the last one after this version.
    Read { first: Version, through: Vec<(Process, Version)>, wrote: Option<(Process, Version)> },
}

/// A part of the proof that a guarantee does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the description of each variant names its fields")]
pub enum Reason {
    /// The process read nothing from the key.
    Missed { process: Process, key: Key, known: Visibility },
    /// The process read `newer` although it had to see `older`, so `older` came first.
    Overwritten { process: Process, older: Version, newer: Version, known: Visibility },
    /// The process did the first step before the second.
    Before(Process, [Access; 2]),
    /// The process replaced the first version by the second.
    Swapped(Process, [Version; 2]),
    /// The process read a version that the writer had failed to write.
    Failed { process: Process, read: Version, writer: Process },
    /// The process read a version that no client wrote.
    NeverWritten(Process, Version),
    /// The process read a version before it wrote it.
    WrittenLater(Process, Version),
}

/// The reason why a history cannot be judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Undecided {
    /// It has this many operations, which is too many.
    TooLong(usize),
    /// The process invoked an operation at this time, before its previous one had returned.
    Overlap(Process, Time),
    /// The value was written to the key more than once.
    WrittenTwice(Key, i64),
    /// It needs more than this many pairs of writes.
    TooManyPairs(usize),
    /// The vector clocks of this many sessions need more than this many MiB.
    ClocksTooLarge(usize, usize),
}
