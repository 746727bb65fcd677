//! The sentences about registers.

use super::reason::{ExcessSwaps, Reason, Stale, found_value};
use crate::budget::Limit;
use crate::{Names, describe};
use firedrill_record::history::{FaultSpan, Key, LoadClock, Operation};

impl Reason<'_> {
    fn describe(&self, clock: LoadClock, o: &Operation, names: &Names) -> String {
        let read = format!("process {} found {}", o.process, found(o, names));
        match self {
            Reason::Early => format!("{read}, before it was written"),
            Reason::Invented => format!("{read}, which no client ever wrote"),
            Reason::Aborted(write) => {
                let why = describe::reported_as_failed(write, names).unwrap_or_default();
                format!("{read}, {why}")
            }
            Reason::Stale(stale) => format!("stale: {read}, {}", stale.describe(names)),
            Reason::ExcessSwaps(all) => all.describe(clock, names),
            Reason::Unexplained => "no order of its operations explains their results".into(),
        }
    }
}

impl Stale<'_> {
    fn describe(&self, names: &Names) -> String {
        let ago = describe::millis(self.ago as f64 / 1e6);
        let by = self.by.process;
        if self.by.call.is_read() {
            return format!("{ago} after process {by} had read {}", read_value(self.by, names));
        }
        let call = describe::call(&self.by.call, names);
        let order = self.order.map(|[first, then]| {
            let [old, new] = [first, then].map(|o| read_value(o, names));
            let first = first.process;
            let then = then.process;
            let read = format!("process {first} had read {old} before process {then} read {new}");
            format!(", which is the newer value: {read}")
        });
        let order = order.unwrap_or_default();
        format!("{ago} after `{call}` of process {by} was acknowledged{order}")
    }
}

impl ExcessSwaps {
    fn describe(&self, clock: LoadClock, names: &Names) -> String {
        let ExcessSwaps { from, to, value, found, set } = self;
        let set = match set {
            0 => "no operation".to_string(),
            many => format!("at most {}", describe::count(*many, "operation")),
        };
        let (replaced, restored) = match (names.are_locks, value) {
            (true, Some(0)) => ("operations took it".to_string(), "released it".to_string()),
            (true, Some(1)) => ("operations released it".to_string(), "took it".to_string()),
            _ => {
                let value = value.map_or("nothing".into(), |value| names.value(value));
                (format!("compare-and-sets found {value}"), format!("set {value}"))
            }
        };
        format!(
            "from {from} to {to}, {found} {replaced}, and {set} {restored}",
            from = clock.at(*from),
            to = clock.at(*to)
        )
    }
}

/// Describes what an operation read.
fn read_value(o: &Operation, names: &Names) -> String {
    found_value(o).map_or("nothing".into(), |value| names.value(value))
}

/// Like [`read_value`], as the object of `found`.
fn found(o: &Operation, names: &Names) -> String {
    found_value(o).map_or("nothing".into(), |value| names.found(value))
}

/// Describes the violation that operation `o` shows.
pub fn broken(
    clock: LoadClock,
    key: Key,
    o: &Operation,
    reason: &Reason,
    fault: Option<&FaultSpan>,
    names: &Names,
) -> String {
    let during = fault.map(|fault| format!(", during {}", describe::fault(fault)));
    let name = names.register();
    let why = reason.describe(clock, o, names);
    format!("{name} k{key}: {why}{}", during.unwrap_or_default())
}

/// Says why there is no proof of a violation.
pub fn defect(key: Key, why: &str, names: &Names) -> String {
    format!("{} k{key}: {why}", names.register())
}

/// Says how many operations prove the violation.
pub fn unexplained(operations: usize, all: usize) -> String {
    let operations = describe::count(operations, "operation");
    format!("{operations} that no order explains, out of {all}:")
}

/// Says that the proof assumes the effect of this compare-and-set.
pub fn assumed_swap(o: &Operation, names: &Names) -> String {
    let call = describe::call(&o.call, names);
    format!("the proof assumes that `{call}` of process {} found the expected value", o.process)
}

/// Counts further registers that are not linearizable.
pub fn more_broken(registers: usize, names: &Names) -> String {
    let more = describe::count(registers, &format!("more {}", names.register()));
    format!(" (and {more} broken)")
}

/// Says which limit the search on a register reached.
pub fn undecided(key: Key, reached: &Limit, names: &Names) -> String {
    format!("gave up on {} k{key} {}", names.register(), reached.describe("states"))
}

/// Counts the registers that are linearizable, although another one is undecided.
pub fn others(linearizable: usize, all: usize) -> String {
    format!("; {linearizable} of {all} are linearizable")
}

/// Says how far an undecided register is known to be linearizable. The operation at which the search ended follows.
pub fn known(returned: usize, all: usize) -> String {
    let all = describe::count(all, "operation");
    format!("{returned} of its {all} had returned, and are linearizable, when this one returned:")
}

pub const EASIER_HINT: &str = "more keys, or fewer clients for each, make it easier";

/// Says that there was no operation.
pub fn not_used(names: &Names) -> String {
    format!("no {} was read or written", names.register())
}

/// Says that no reply shows a value.
pub fn no_read(names: &Names) -> String {
    format!("no operation that succeeded read a {}", names.register())
}
