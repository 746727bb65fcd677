//! The data that proves an anomaly, or explains a verdict. `text` describes it.

use super::Workload;
use super::anomaly::Anomaly;
use super::cycles::Hop;
use super::graph::Label;
use super::writes::Twice;

/// An example of an anomaly.
#[derive(Debug, Clone)]
pub struct Evidence {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// The indexes of the transactions.
    pub txns: Vec<u32>,
    pub(super) proof: Proof,
}

/// What the transactions did.
#[derive(Debug, Clone)]
pub(super) enum Proof {
    /// A single read or write shows the anomaly.
    Fact { key: u32, fact: Fact },
    /// Each transaction precedes the next, and the last precedes the first. `since`: why the last step is known, if
    /// other transactions show that.
    Cycle { steps: Vec<Step>, since: Option<Order> },
    /// Two transactions wrote the same key, and either order of them leads to a contradiction.
    NeitherFirst([Order; 2]),
    /// Every order in which the transactions wrote these keys contradicts some read.
    NoOrder(Vec<u32>),
}

/// Two writers of a key. `steps` lead from the first one back to it if it wrote before the second one.
#[derive(Debug, Clone)]
pub(super) struct Order {
    pub first: u32,
    pub second: u32,
    pub key: u32,
    pub steps: Vec<Step>,
}

/// A transaction of a cycle, and why it precedes the next one. The transaction after the last one of the history is
/// the initial state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    pub txn: u32,
    pub label: Label,
    pub dependency: Dependency,
}

/// A version of a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    Initial,
    Value(i64),
    Unknown,
}

/// The anomaly of a single read or write of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// Two transactions read this many elements and appended to the list.
    BothAppended(usize),
    /// Two transactions read this version and wrote the register.
    BothWrote(Version),
    /// Neither of two reads of a list continues the other.
    Diverged,
    /// A read contains the element twice.
    Twice(i64),
    /// A read contains the element, whose transaction failed.
    Failed(i64),
    /// A read contains the element, which no client appended.
    NeverAppended(i64),
    /// A read contains the element, which its own transaction appends later.
    AppendedLater(i64),
    /// A read ends with the element, which is not the last one that its transaction appended.
    NotLastAppended(i64),
    /// The element is behind one that its transaction appended later.
    BehindLater(i64),
    /// The element was appended behind one of a failed transaction.
    BehindFailed(i64),
    /// A read found the value, whose transaction failed.
    ReadFailed(i64),
    /// A read found the value, which no client wrote.
    NeverWritten(i64),
    /// A read found the value, which its own transaction writes later.
    WrittenLater(i64),
    /// A read found the value, which is not the last one that its transaction wrote.
    NotLastWritten(i64),
    /// A read contradicts earlier steps of its transaction.
    Contradicts,
    /// A transaction did not read its own write.
    OwnWriteMissed,
    /// By this rule, each of the versions came before the others.
    Cyclic(&'static str, Vec<Version>),
}

/// Why one transaction precedes another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependency {
    /// It ended before the other one started.
    Ended,
    /// The same process ran it first.
    SameProcess,
    /// It came first in the session.
    SameSession,
    /// It appended to the list first. If known, the first value of each; `reader` read them in this order, or only the
    /// first one.
    Appended { key: u32, values: Option<[i64; 2]>, reader: u32, is_read: bool },
    /// The other one read the value that it appended.
    AppendRead { key: u32, value: Option<i64> },
    /// It did not read the value that the other one appended.
    AppendMissed { key: u32, value: Option<i64> },
    /// The versions of the key show it.
    ByVersions { key: u32 },
    /// The other one read the version that it wrote. `None`: that version is obvious from the reads.
    WriteRead { key: u32, version: Option<Version> },
    /// It wrote the first version, and the other one the second.
    Wrote { key: u32, versions: [Version; 2] },
    /// It read the first version, and the other one wrote the second.
    Read { key: u32, versions: [Version; 2] },
    /// It wrote the key, and this transaction, which knew that, read the version of the other one.
    KnownTo { key: u32, reader: Option<u32> },
    /// It read an older version than the other one wrote.
    ReadOlder { key: u32 },
    /// It replaced the initial version, or one of the first.
    Replaced { key: u32, is_initial: bool },
    /// It is assumed to have written the key first.
    Assumed { key: u32 },
}

impl Evidence {
    /// Returns the key that the proof is about, if there is only one.
    pub(crate) fn key(&self) -> Option<u32> {
        match &self.proof {
            Proof::Fact { key, .. } => Some(*key),
            Proof::NeitherFirst([order, _]) => Some(order.key),
            Proof::NoOrder(keys) if keys.len() == 1 => Some(keys[0]),
            Proof::NoOrder(_) => None,
            Proof::Cycle { steps, .. } => {
                let mut keys = steps.iter().filter_map(|step| step.dependency.key());
                keys.next().filter(|first| keys.all(|key| key == *first))
            }
        }
    }

    pub(super) fn from_cycle(anomaly: Anomaly, steps: Vec<Step>) -> Evidence {
        let txns = steps.iter().map(|step| step.txn).collect();
        Evidence { anomaly, txns, proof: Proof::Cycle { steps, since: None } }
    }
}

impl Dependency {
    fn key(&self) -> Option<u32> {
        match self {
            Dependency::Ended | Dependency::SameProcess | Dependency::SameSession => None,
            Dependency::Appended { key, .. }
            | Dependency::AppendRead { key, .. }
            | Dependency::AppendMissed { key, .. }
            | Dependency::ByVersions { key }
            | Dependency::WriteRead { key, .. }
            | Dependency::Wrote { key, .. }
            | Dependency::Read { key, .. }
            | Dependency::KnownTo { key, .. }
            | Dependency::ReadOlder { key }
            | Dependency::Replaced { key, .. }
            | Dependency::Assumed { key } => Some(*key),
        }
    }
}

/// Returns the steps of a cycle. `dependency` gets two transactions, and the label and the key of the edge between
/// them.
pub(super) fn steps(
    hops: &[Hop],
    dependency: impl Fn(u32, u32, Label, u32) -> Dependency,
) -> Vec<Step> {
    let next = hops.iter().cycle().skip(1);
    let step = |(hop, next): (&Hop, &Hop)| {
        let dependency = dependency(hop.txn, next.txn, hop.label, hop.key);
        Step { txn: hop.txn, label: hop.label, dependency }
    };
    hops.iter().zip(next).map(step).collect()
}

/// The reason for an unknown verdict, or the extent of the analysis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VerdictReason {
    /// The transaction in this line has an operation that does not belong to the workload.
    OtherOperation(u32, Workload),
    /// Two transactions wrote the same value to a key.
    WrittenTwice(Twice),
    /// No transaction depends on another one.
    NoDependency,
    /// The search for cycles reached its limit.
    SearchEnded,
    /// The time limit passed before all conclusions were drawn.
    TimeEnded,
    /// The vector clocks of this many sessions need more than this many MiB.
    ClocksTooLarge(usize, usize),
    /// The search for an order of the versions reached the limit `reached`; `open` of `keys` keys have no order yet.
    OrderUnknown {
        /// The limit, such as `after 10 s`.
        reached: String,
        /// The number of keys without an order.
        open: usize,
        /// The number of keys.
        keys: usize,
    },
    /// The order that the search found does not explain the reads.
    OrderWrong,
    /// An order of the transactions was found and replayed.
    Replayed,
}
