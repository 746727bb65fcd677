//! The sentences about scaling.

use std::time::Duration;

use super::{Course, ScalingCheck};
use crate::Code;
use crate::describe::{self, count};
use firedrill_record::history::scaling::{ALL_NODES, Obstacle};
use firedrill_record::history::{LoadClock, Time};
use firedrill_text::quantity::Span;

pub const NO_DEMAND: &str = "the rate did not rise, and no fault was injected";
pub const SCALED_BY_FAULT: &str = "; but the fault `scale` also changed the number of nodes";
pub const SHARED_QUOTA: &str = "; but the drill's own pods may have used up the quota";
pub const ENDS_IN_OUTAGE: &str = "; but the service was failing when the load ended";
fn length(duration: Duration) -> String {
    describe::millis(super::millis(duration))
}

fn group(check: &ScalingCheck) -> &str {
    if check.group == ALL_NODES { "the target" } else { &check.group }
}

fn start(course: &Course) -> &'static str {
    if course.demand.is_of_rate { "the rate rose" } else { "the first fault" }
}

pub fn not_observed(check: &ScalingCheck) -> String {
    format!("the size of {} was not observed before and after the load rose", group(check))
}

pub fn was_large(course: &Course) -> String {
    let nodes = count(course.before.decided().max(course.before.ready) as usize, "node");
    format!(
        "{} had {nodes} already before {}; raise `at_least`, or wait until it has shrunk",
        group(course.check),
        start(course)
    )
}

fn obstacle((kind, message): &(Obstacle, String)) -> String {
    let cause = match kind {
        Obstacle::MaxReplicas => "the autoscaler is at its maximum",
        Obstacle::Quota | Obstacle::SharedQuota => "a quota forbids further pods",
        Obstacle::NoRoom => "no room for a pod",
        Obstacle::NotStarting => "a pod cannot start",
        Obstacle::MissingMetrics => "the autoscaler has no metrics",
        Obstacle::MinReplicas => "the autoscaler is at its minimum",
        Obstacle::Policy => "the autoscaler's `behavior` delays it",
        _ => return message.clone(),
    };
    format!("{cause} ({message})")
}

pub fn obstacle_at(clock: LoadClock, found: &(Obstacle, String), at: Time) -> String {
    format!("first seen at {at}: {}", obstacle(found), at = clock.at(at))
}

fn reason(code: Code, found: Option<&(Obstacle, String)>) -> String {
    match (code, found) {
        (Code::TooUncertain, _) => ": the samples do not show whether the limit was met".into(),
        (Code::TooShort, _) => ": the drill ended before the limit".into(),
        (Code::Ok, _) | (_, None) => String::new(),
        (_, Some(found)) => format!(": {}", obstacle(found)),
    }
}

pub fn growth(course: &Course, code: Code, found: Option<&(Obstacle, String)>) -> String {
    let check = course.check;
    let from = course.demand.from;
    let group = group(check);
    let start = start(course);
    let ScalingCheck { at_least, within, .. } = check;
    let reason = reason(code, found);
    match course.grown() {
        Some(grown) => {
            let time = length(grown.at.since(from));
            format!(
                "{group} had {at_least} ready nodes {time} after {start}, allowed {within}{reason}"
            )
        }
        None => {
            let peak = count(course.peak() as usize, "ready node");
            let time = length(course.end().since(from));
            format!(
                "{group} had at most {peak} in the {time} after {start}, required {at_least} \
                 within {within}{reason}"
            )
        }
    }
}

/// `times`: when enough nodes were requested, scheduled and ready.
pub fn steps(clock: LoadClock, course: &Course, times: [Option<Time>; 3]) -> String {
    let at_least = course.check.at_least;
    let decision = match course.before.desired {
        Some(_) => format!("the autoscaler asked for {at_least} nodes"),
        None => format!("{at_least} nodes existed"),
    };
    let mut before = course.demand.from;
    let mut parts = vec![];
    for (step, at) in
        [decision.as_str(), "they were scheduled", "they were ready"].into_iter().zip(times)
    {
        let Some(at) = at else {
            parts.push(format!("the drill ended before {step}"));
            break;
        };
        parts.push(format!("{} until {step}", length(at.since(before))));
        before = at;
    }
    format!(
        "after {} at {}: {}",
        start(course),
        clock.at(course.demand.from),
        parts.join(", then ")
    )
}

pub fn no_return(course: &Course) -> String {
    let what =
        if course.demand.is_of_rate { "the rate did not return" } else { "a fault was not healed" };
    format!("{what}, so `back_within` cannot be judged")
}

pub fn shrinking(
    course: &Course,
    (until, limit): (Time, Span),
    code: Code,
    found: Option<&(Obstacle, String)>,
) -> String {
    let end = if course.demand.is_of_rate { "the rate returned" } else { "the last heal" };
    let before = count(course.before.decided() as usize, "node");
    let reason = reason(code, found);
    match course.shrunk() {
        Some(shrunk) if shrunk.at < until => {
            format!("back at {before} already {} before {end}", length(until.since(shrunk.at)))
        }
        Some(shrunk) => format!(
            "back at {before} {} after {end}, allowed {limit}{reason}",
            length(shrunk.at.since(until))
        ),
        None => format!(
            "not back at {before} in the {} after {end}, allowed {limit}{reason}",
            length(course.end().since(until))
        ),
    }
}

pub fn course(course: &Course) -> String {
    let before = course.before.ready;
    let peak = course.peak();
    format!(
        "ready nodes: {before} before, at most {peak}; {}",
        count(course.reversals(), "reversal")
    )
}

pub fn removals(failed: usize, all: usize) -> String {
    format!("{failed} of {all} operations failed while nodes were removed")
}

pub fn addition(sentence: &str) -> String {
    format!("; {sentence}")
}

pub fn relapse(clock: LoadClock, check: &ScalingCheck, (from, to): (Time, Time)) -> String {
    format!(
        "; but fewer than {} from {from} to {to}, at the peak of the load",
        check.at_least,
        from = clock.at(from),
        to = clock.at(to)
    )
}

pub fn after_plan(failed: usize) -> String {
    format!("; {} failed after the planned load", count(failed, "operation"))
}
