//! The sentences about session guarantees.

use super::reason::{Access, Reason, Undecided, Version, Visibility};
use super::{Guarantee, Outcome};
use crate::{Names, describe};
use firedrill_record::history::{FaultSpan, LoadClock};

pub const NO_OPERATION: &str = "no register was read or written";

pub const NO_READ: &str = "no operation that succeeded read a register";

/// Says that the first of these guarantees does not hold, and names the others.
pub fn broken(guarantees: &[Guarantee], reasons: &str, fault: Option<&FaultSpan>) -> String {
    let during = fault.map(|fault| format!(", during {}", describe::fault(fault)));
    let during = during.unwrap_or_default();
    match guarantees {
        [] => String::new(),
        [first] => format!("{} does not hold: {reasons}{during}", first.name()),
        [first, others @ ..] => {
            let others = names(others);
            format!("{} does not hold: {reasons}{during} (and {others} neither)", first.name())
        }
    }
}

/// Says why it is unknown whether the guarantee holds.
pub fn undecided_guarantee(guarantee: Guarantee, why: &str) -> String {
    format!("{}: {why}", guarantee.name())
}

/// Introduces the operations that violate the guarantee.
pub fn heading(guarantee: Guarantee, reasons: &str) -> String {
    format!("{}: {reasons}:", guarantee.name())
}

/// Says that all guarantees hold.
pub fn all_hold(guarantees: &[Guarantee], operations: usize) -> String {
    let hold = if guarantees.len() == 1 { "holds" } else { "hold" };
    format!("{} {hold} for {}", names(guarantees), describe::count(operations, "operation"))
}

fn names(guarantees: &[Guarantee]) -> String {
    guarantees.iter().map(|guarantee| guarantee.name()).collect::<Vec<_>>().join(", ")
}

impl Outcome {
    /// Describes the reasons for a violation, or why there is no verdict. Empty if the guarantee holds.
    pub fn describe(&self, clock: LoadClock, names: &Names) -> String {
        match self {
            Outcome::Holds => String::new(),
            Outcome::Violated { reasons, .. } => {
                reasons.iter().map(|item| reason(item, names)).collect::<Vec<_>>().join("; ")
            }
            Outcome::Undecided(why) => undecided(clock, why, names),
        }
    }
}

fn reason(reason: &Reason, names: &Names) -> String {
    let version = |item: &Version| self::version(item, names);
    match reason {
        Reason::Missed { process, key, known } => {
            let why = self::known(known, names);
            format!("process {process} read nothing from k{key} although {why}")
        }
        Reason::Overwritten { process, older, newer, known } => {
            let why = self::known(known, names);
            let older = version(older);
            let newer = version(newer);
            format!("process {process} read {newer} although {why}, so {older} came before {newer}")
        }
        Reason::Before(process, steps) => {
            let [first, then] = steps.each_ref().map(|step| match step {
                Access::Read(item) => format!("read {}", version(item)),
                Access::Wrote(item) => format!("wrote {}", version(item)),
            });
            format!("process {process} {first} before it {then}")
        }
        Reason::Swapped(process, [old, new]) => {
            format!("process {process} swapped {} for {}", version(old), version(new))
        }
        Reason::Failed { process, read, writer } => {
            let read = version(read);
            format!("process {process} read {read}, whose write by process {writer} had failed")
        }
        Reason::NeverWritten(process, read) => {
            format!("process {process} read {}, which no client wrote", version(read))
        }
        Reason::WrittenLater(process, read) => {
            format!("process {process} read {} before it wrote it", version(read))
        }
    }
}

/// For example: `k0 = 7`, or `nothing from k0`.
fn version(version: &Version, names: &Names) -> String {
    match version.value {
        Some(value) => format!("k{} = {}", version.key, names.value(value)),
        None => format!("nothing from k{}", version.key),
    }
}

fn known(known: &Visibility, names: &Names) -> String {
    let version = |item: &Version| self::version(item, names);
    match known {
        Visibility::Wrote(item) => format!("it had written {} before", version(item)),
        Visibility::Read { first, through, wrote } => {
            let mut description = format!("it had read {} before", version(first));
            for (process, read) in through {
                description +=
                    &format!(", which process {process} wrote after it read {}", version(read));
            }
            if let Some((process, item)) = wrote {
                description += &format!(", which process {process} wrote after {}", version(item));
            }
            description
        }
    }
}

fn undecided(clock: LoadClock, why: &Undecided, names: &Names) -> String {
    match why {
        Undecided::TooLong(operations) => format!("{operations} operations are too many"),
        Undecided::Overlap(process, at) => {
            format!(
                "process {process} invoked an operation at {at}, before the previous one returned",
                at = clock.at(*at)
            )
        }
        Undecided::WrittenTwice(key, value) => {
            let value = names.value(*value);
            format!(
                "k{key} = {value} was written more than once, so it is unknown which write was read"
            )
        }
        Undecided::TooManyPairs(most) => format!("it needs over {most} pairs of writes"),
        Undecided::ClocksTooLarge(sessions, most) => {
            format!("the clocks of {sessions} sessions need over {most} MiB")
        }
    }
}

pub const UNEXPLAINED_MISMATCH: &str = "a compare-and-set did not find the last write of its own \
                                        process; the check `linearizable` shows the operations";
