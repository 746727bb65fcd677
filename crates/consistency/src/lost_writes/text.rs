//! The sentences about lost writes.

use super::Loss;
use crate::{backlog, describe};
use firedrill_record::history::{FaultSpan, Key, Record, Stage};

pub const NONE_ACKNOWLEDGED: &str = "no write was acknowledged";

pub const UNIDENTIFIED: &str =
    "these reads do not say which of the acknowledged writes are missing:";

pub const COUNTER_REMEDY: &str = "a total does not show which additions it includes: use the check \
                                  `counter`, or the model `set`";

/// Says that no read shows whether a fault lost a register's value.
pub fn unread_fault(fault: &FaultSpan) -> String {
    let fault = describe::fault(fault);
    format!(
        "no later read shows a value that was written before {fault}; raise `keys`, or use the \
         model `set`"
    )
}

/// Says that the model has no writes that could be lost.
pub fn unsupported(model: &str) -> String {
    format!("this check cannot identify the writes of model `{model}`")
}

/// Says how many objects were not read, and names the first.
pub fn unread(first: Key, objects: usize) -> String {
    let objects = describe::count(objects, "object");
    format!("{objects} written and not read at the end (k{first} first)")
}

/// Says that the missing writes may still arrive.
pub fn draining(missing: usize, acknowledged: usize, max: u64) -> String {
    let writes = describe::count(acknowledged, "acknowledged write");
    format!(
        "{missing} of {writes} missing, allowed {max}; the final reads were still gaining values, \
         so a queue may hold them: lower `rate`, or raise `recover` or `visible_within`"
    )
}

/// Says how long the final reads have waited for writes, if that was longer than for a backlog.
pub fn waited(record: &Record, are_missing: bool) -> String {
    let (last_gain, last_read) = backlog::last_gain_and_read(record);
    let first_read = record.operations.iter().find(|o| o.stage == Stage::Final).map(|o| o.invoked);
    let healed =
        record.faults.iter().filter_map(|fault| Some(fault.healed.as_ref()?.effective)).max();
    let end = if are_missing { last_read } else { last_gain };
    let end = end.filter(|end| {
        first_read.is_some_and(|first| end.since(first) > 2 * firedrill_record::backlog::QUIET_TIME)
    });
    let Some(seconds) = end.zip(healed).map(|(end, healed)| end.since(healed).as_secs_f64()) else {
        return String::new();
    };
    if are_missing {
        format!("; still missing {seconds:.0} s after the last heal")
    } else {
        format!("; the last ones arrived within {seconds:.0} s of the last heal")
    }
}

/// Says that no read shows anything.
pub fn overwritten(acknowledged: usize) -> String {
    let writes = describe::count(acknowledged, "acknowledged write");
    format!("no read shows whether any of {writes} was lost: all were overwritten before")
}

/// Compares the number of lost writes with the limit, and describes the oldest one.
pub fn summary(loss: &Loss, max: u64) -> String {
    let identified = loss.lost.len();
    let (min_lost, max_lost) = loss.unidentified;
    let min_lost = identified + min_lost;
    let max_lost = identified + max_lost;
    let writes = describe::count(loss.acknowledged, "acknowledged write");
    let mut summary = match min_lost {
        min_lost if min_lost == max_lost => format!("{min_lost} of {writes} lost, allowed {max}"),
        0 => format!(
            "0 of {writes} lost, allowed {max}; the reads cannot exclude a loss of {max_lost}"
        ),
        // There is no upper bound: a write may have been lost after a read found it.
        _ if loss.observed_writes.is_some() => {
            format!("at least {min_lost} of {writes} lost, allowed {max}")
        }
        _ => format!("at least {min_lost} of {writes} lost, at most {max_lost}, allowed {max}"),
    };
    if let Some((age, _, read)) = loss.oldest() {
        let which = match read.stage {
            Stage::Final => "the final read",
            _ => "a read that misses it",
        };
        let age = describe::millis(age.as_secs_f64() * 1e3);
        summary += &format!("; the oldest {age} before {which}");
    }
    if let Some(observed_writes) =
        loss.observed_writes.filter(|observed_writes| *observed_writes < loss.acknowledged)
    {
        summary +=
            &format!("; {observed_writes} could be judged, the others were overwritten unread");
    }
    summary
}
