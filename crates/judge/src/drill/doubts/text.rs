//! The doubts that follow the summary of a check.

use std::time::Duration;

use crate::times::early_detection::EarlyDetection;
use crate::times::intervals::Intervals;
use crate::times::saturation::late_heal;
use firedrill_record::history::calls::ProxyError;
use firedrill_record::history::{LoadClock, Record, Time};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

const REPEAT: &str = "stop other programs on its machine, and repeat the drill";

pub const NONE_INJECTED: &str = "; no fault was injected";

pub const OVERLOADED: &str = "; the machine was overloaded, see `enough work`";

pub const SATURATED: &str = "; firedrill itself was too slow, and dropped or delayed operations: \
                             lower `rate`, or stop other programs on its machine";

pub const ABORTED: &str = "; but the drill was aborted, and its rest might have been worse";

pub const CLIENT_SLOW: &str = "; the client program was too slow or had to be restarted, or a \
                               generator's link was slow: see firedrill's log, or lower `rate`";

pub const TRACED: &str = "; but firedrill followed the system calls of the nodes during the fault, \
                          which alone can have slowed them down that much: lower `rate`";

pub const PROXIES_STALLED: &str = "; but firedrill stood still just before that, and with it the \
                                   proxies of the local nodes: repeat the drill";

pub const EITHER_FAULT: &str = "; but another fault overlapped this one, and the outage may be due \
                                to either: inject them one after the other, or heal them together";

pub fn diluted(added: Duration) -> String {
    format!(
        "; but not without the {:.0} s by which actions and waits changed the plan",
        added.as_secs_f64()
    )
}

pub fn delayed_by_sleep(node: &NodeId, delay: Span) -> String {
    format!(
        "; but the kubelet spent {delay} in the `preStop` sleep of {node}, which a lost machine \
         would not: use `silent: true`, and let the fault outlast `node_monitor_grace_period`, \
         which must be longer than that sleep"
    )
}

pub fn not_ready_early(EarlyDetection { node, missing, .. }: &EarlyDetection) -> String {
    format!(
        "; but the outage ended when a probe made {node} not ready, which on a lost machine takes \
         {:.1} s longer, and the limit does not hold with that time: use `machine-off` with \
         `node_commands`, or a readiness probe that needs no other host or uses plain HTTP or TCP",
        missing.as_secs_f64()
    )
}

pub fn stood_still(length: Option<Duration>) -> String {
    let length = length.map(|length| format!(" for {:.1} s", length.as_secs_f64()));
    format!(
        "; but firedrill or a generator stood still{}, which may have hidden errors: {REPEAT}",
        length.unwrap_or_default()
    )
}

pub fn tolerated(length: Duration) -> String {
    format!(
        "; firedrill or a generator stood still for {:.1} s, which `--tolerate-stalls` allows",
        length.as_secs_f64()
    )
}

/// Names the stalls that a pass has survived.
pub fn stalls(clock: LoadClock, all: &Intervals) -> String {
    if all.is_empty() {
        String::new()
    } else {
        format!("; firedrill stood still {}", times(clock, all))
    }
}

fn times(clock: LoadClock, all: &Intervals) -> String {
    let seconds = all.total().as_secs_f64();
    let first = all.iter().next().unwrap_or_default().start;
    match all.iter().count() {
        1 => format!("for {seconds:.1} s at {first}", first = clock.at(first)),
        count => format!(
            "{count} times since {first}, for {seconds:.1} s in all",
            first = clock.at(first)
        ),
    }
}

pub fn changed_drill(record: &Record, stalls: &Intervals) -> String {
    let effect = if record.faults.iter().any(|fault| late_heal(fault, stalls).is_some()) {
        "which delayed a heal"
    } else {
        "and then sent the overdue operations at once"
    };
    format!(
        "; but firedrill or a generator stood still {}, {effect}: {REPEAT}",
        times(record.clock(), stalls)
    )
}

pub fn read_late(clock: LoadClock, stalls: &Intervals) -> String {
    format!(
        "; but firedrill or a generator stood still {}, and so read some answers late: {REPEAT}",
        times(clock, stalls)
    )
}

pub fn proxy_failed(clock: LoadClock, errors: &[(Time, ProxyError)]) -> String {
    let worst = errors.iter().min_by_key(|(_, error)| *error == ProxyError::LateRefusal);
    let Some((at, error)) = worst else { return String::new() };
    let cause = match error {
        ProxyError::NoFiles => {
            "ran out of open files: raise the hard limit (`ulimit -Hn`), or lower `rate` or \
             `timeout`"
        }
        ProxyError::NotDecrypted => "could not decrypt a connection",
        ProxyError::LateRefusal => {
            "reset a connection that its server refused: repeat the drill, or use containers \
             without `dependencies`"
        }
        _ => {
            "could not read a call, and reset its connection: use network faults for that \
             dependency"
        }
    };
    format!("; but at {at}, firedrill's proxy {cause}", at = clock.at(*at))
}
