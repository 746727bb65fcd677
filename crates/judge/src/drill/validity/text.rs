//! The sentences about the validity of a drill.

use std::time::Duration;

use super::{LATE_START, Overload, Phase, PhaseCounts};
use crate::describe;
use firedrill_record::history::{End, LoadClock, NodeEvent, Record, Steady};
use firedrill_record::inventory::NodeId;

pub const NOT_MEASURED_WITHOUT_FAULT: &str = "not measured, since the plan has no fault";

pub const NOT_MEASURED: &str =
    "the steady state was not measured: the drill ended before the first fault";

pub const NO_END: &str = "the record has no end: the runner died during the drill";

pub const ALLOW_DEATHS: &str = "if nodes are meant to exit and be restarted, add the check \
     `node-deaths: {at_most: N}`; with `at_most: 0`, a death fails the drill";
pub const NO_DEATH: &str = "no node died unexpectedly";

pub const NO_OPERATION: &str = "the clients invoked no operation";

pub const NO_CONDITION: &str = "not required: `steady_state` lists no `probes`";

/// Describes the steady state.
pub fn steady(clock: LoadClock, steady: &Steady) -> String {
    let success = steady.success.rounded();
    let rate = steady.rate;
    let prefix = if steady.held { "" } else { "the steady state did not hold: " };
    let time = format!("from {} to {}", clock.at(steady.from), clock.at(steady.to));
    format!("{prefix}{success} of the operations succeeded, {rate:.1} returned a second, {time}")
}

/// Describes the steady state of a drill without clients.
pub fn steady_probes(clock: LoadClock, steady: &Steady) -> String {
    if steady.held {
        format!("the probes of `steady_state` met their limits at {}", clock.at(steady.to))
    } else {
        format!("a probe of `steady_state` was beyond its limits at {}", clock.at(steady.to))
    }
}

/// Describes the end of the drill.
pub fn end(clock: LoadClock, end: &End) -> String {
    match &end.aborted {
        Some(reason) => format!("aborted at {}: {reason}", clock.at(end.at)),
        None if end.left_behind.is_empty() => format!("ended at {}", clock.at(end.at)),
        None => {
            format!("{} could not be restored", describe::count(end.left_behind.len(), "change"))
        }
    }
}

/// Lists the changes that remain.
pub fn left_behind(end: &End) -> impl Iterator<Item = String> {
    end.left_behind.iter().map(|change| format!("not restored: {change}"))
}

/// Describes a node death: node, time, cause and fault.
pub fn death(record: &Record, event: &NodeEvent, cause: &str) -> String {
    let place = describe::place(record, event.at);
    format!("node {} died ({cause}) at {}, {place}", event.node, record.clock().at(event.at))
}

/// Describes a crash loop that has lasted for this time after the last heal.
pub fn crash_loop(node: &NodeId, deaths: usize, cause: &str, time: Duration) -> String {
    format!(
        "{node} keeps crashing: it died {deaths} times in the {} s after the last heal, last with \
         {cause}",
        time.as_secs()
    )
}

/// Says that a check judges the node deaths.
pub fn deaths_left_to_check(deaths: usize) -> String {
    format!("{}, which the check `node-deaths` judges", describe::count(deaths, "node death"))
}

/// Compares the number of node deaths with the limit.
pub fn deaths_allowed(deaths: usize, max: u64) -> String {
    let deaths = describe::count(deaths, "node death");
    format!("{deaths} that firedrill did not cause, allowed {max}")
}

/// Says that no operation succeeded.
pub fn no_success(operations: usize) -> String {
    format!("none of {} succeeded", describe::count(operations, "operation"))
}

/// Says how many operations succeeded.
pub fn succeeded(ok: usize, operations: usize) -> String {
    format!("{ok} of {operations} operations succeeded")
}

/// Says that the machine was overloaded.
pub fn overload(overload: &Overload) -> String {
    match overload {
        Overload::Runner([late, all]) => format!(
            "the runner's machine was too busy: {late} of {all} operations began more than {} ms \
             late; lower `rate`, or stop other programs on it",
            LATE_START.as_millis()
        ),
        Overload::Saturated([dropped, all]) => format!(
            "the runner's machine was too busy: it dropped {dropped} of {all} operations, because \
             firedrill or the start of its clients was too slow; lower `rate`"
        ),
        Overload::Client([lost, all]) => format!(
            "the client program was too slow or had to be restarted: it may have lost {lost} of \
             {all} operations; see firedrill's log, or lower `rate`"
        ),
        Overload::Store([ok, all]) => format!(
            "the load was too much for the demo store on this machine: {ok} of {all} operations \
             succeeded without a fault; lower `rate`, use fewer nodes, or stop other programs on it"
        ),
    }
}

/// Says that a phase has too few operations.
pub fn not_enough(work: &PhaseCounts) -> String {
    let done = if matches!(work.phase, Phase::During(_)) { "were invoked" } else { "succeeded" };
    let phase = phase(&work.phase);
    let n = work.relevant_count();
    let offered = work.offered;
    format!("not enough work: {phase}: {n} operations {done}, about {offered} were offered")
}

/// Says that the system never got the highest planned rate.
pub fn unsent_peak([sent, planned]: [usize; 2]) -> String {
    format!(
        "the peak of the rate was never sent: {sent} of its {planned} operations found a free \
         worker; raise `workers`"
    )
}

/// Says that the load ended before this planned rate, which was due after this time.
pub fn ended_before_peak(after: Duration, rate: f64) -> String {
    format!(
        "the peak of the rate was never sent: the load ended before the {rate:.0}/s that were due \
         after {:.1} s; raise `duration`, or leave it out",
        after.as_secs_f64()
    )
}

/// Describes the operations of a phase.
pub fn work(work: &PhaseCounts) -> String {
    format!("{}: {} of {} succeeded", phase(&work.phase), work.ok, work.invoked)
}

fn phase(phase: &Phase) -> String {
    match phase {
        Phase::BeforeFaults => "before the first fault".into(),
        Phase::During(fault) => format!("during {}", describe::fault(fault)),
        Phase::After(fault) => format!("after {}", describe::fault(fault)),
    }
}
