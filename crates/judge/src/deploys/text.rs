//! The sentences about deploys.

use std::time::Duration;

use super::usage::Requirement;
use super::{Deploy, Phase, phases};
use crate::describe::{self, count, millis};
use firedrill_record::history::FaultSpan;
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::inventory::NodeId;

fn span(time: Duration) -> String {
    millis(time.as_secs_f64() * 1e3)
}

fn version(is_rollback: bool) -> &'static str {
    if is_rollback { "after the rollback, the old version" } else { "the new version" }
}

/// The first line of a failure, without the announcement of the log.
fn cause(text: &str) -> &str {
    let line = text.lines().next().unwrap_or_default();
    line.split_once("; the end of its log")
        .or(line.split_once("; its log"))
        .map_or(line, |(cause, _)| cause)
}

pub fn migration(name: &str, error: &str) -> String {
    format!("step `{name}` failed, so no node was replaced: {error}")
}

pub fn not_ready(node: &NodeId, is_rollback: bool, text: &str) -> String {
    format!("{} does not start on {node}: {}", version(is_rollback), cause(text))
}

pub fn died(node: &NodeId, is_rollback: bool, how: &str, after: Duration) -> String {
    format!("{} ended on {node} ({how}), {} after it was ready", version(is_rollback), span(after))
}

pub fn during(summary: &str, other: &FaultSpan) -> String {
    format!(
        "{summary}; {} may be the cause, so repeat the deploy without it",
        describe::fault(other)
    )
}

pub fn unused(requirement: Requirement) -> String {
    match requirement {
        Requirement::Old => "the replaced nodes had no traffic in the old version; let the \
            workload use them"
            .into(),
        Requirement::New => "the new version got no traffic; raise `for`, or let the clients \
            reach its nodes"
            .into(),
        Requirement::Mixed { is_new } => format!(
            "the {} version got no traffic while both ran; raise `pause`, or let the clients use \
             all nodes",
            if is_new { "new" } else { "old" }
        ),
        Requirement::RolledBack => "the nodes got no traffic after their rollback; raise \
            `recover`, or let the clients reach them"
            .into(),
    }
}

pub fn done(deploy: &Deploy) -> String {
    let time = |is_rollback| {
        let all = deploy.replacements(is_rollback);
        Some(span(all.clone().last()?.to.since(all.clone().next()?.from)))
    };
    let nodes = count(deploy.replacements(false).count(), "node");
    let rollout =
        time(false).map_or("replaced no node".into(), |time| format!("replaced {nodes} in {time}"));
    let rollback = time(true).map(|time| format!(", rolled back in {time}")).unwrap_or_default();
    let failed = phases(deploy).into_iter().filter(|phase| phase.errors > 0);
    let failed =
        Vec::from_iter(failed.map(|phase| format!("{} in phase {}", phase.errors, phase.name)));
    let errors =
        if failed.is_empty() { String::new() } else { format!("; errors: {}", failed.join(", ")) };
    format!("{rollout}{rollback}{errors}")
}

pub fn phase(Phase { name, from, to, operations, errors, latency_ms }: &Phase) -> String {
    let latency =
        latency_ms.map(|[p50, p99]| format!(", p50 {}, p99 {}", millis(p50), millis(p99)));
    let (length, errors) = (span(to.since(*from)), count(*errors, "error"));
    format!(
        "phase {name}, {length}: {errors} in {}{}",
        count(*operations, "operation"),
        latency.unwrap_or_default()
    )
}

/// The end of the log of a node that has failed.
pub fn log(step: &DeployStep) -> Vec<String> {
    let (DeployFact::NotReady { node, cause } | DeployFact::Died { node, cause }) = &step.fact
    else {
        return vec![];
    };
    cause.lines().skip(1).map(|line| format!("{node}: {}", line.trim())).collect()
}

/// Describes a step, and says whether it has failed. `None`: it is only a pause.
pub fn describe_step(step: &DeployStep) -> Option<(String, bool)> {
    let (took, verb) =
        (span(step.to.since(step.from)), if step.is_rollback { "rolled back" } else { "replaced" });
    Some(match &step.fact {
        DeployFact::Migration { name, error: None } => {
            (format!("step `{name}` took {took}"), false)
        }
        DeployFact::Migration { name, error: Some(why) } => {
            (format!("step `{name}` failed after {took}: {why}"), true)
        }
        DeployFact::Replaced { node, after, .. } => {
            (format!("{node} was {verb} in {took}, and runs {after}"), false)
        }
        DeployFact::Deferred { node } => {
            (format!("{node} has another fault, and is {verb} when that ends"), false)
        }
        DeployFact::NotReady { node, cause } => (not_ready(node, step.is_rollback, cause), true),
        DeployFact::Died { node, cause: text } => {
            (format!("{} does not run on {node}: {}", version(step.is_rollback), cause(text)), true)
        }
        _ => return None,
    })
}

pub fn same_version(faults: &[&FaultSpan]) -> String {
    let numbers = Vec::from_iter(faults.iter().map(|fault| fault.number().to_string())).join(", ");
    format!(
        "a change of the version: fault {numbers} deployed what the nodes already ran, which is \
         a rolling replacement"
    )
}
