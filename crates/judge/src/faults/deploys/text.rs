//! The sentences about deploys.

use std::time::Duration;

use super::{Deploy, Phase, Requirement, phases};
use crate::describe::{self, count, millis};
use crate::times::window::Window;
use firedrill_consistency::quote_output;
use firedrill_record::history::Outcome::{Fail, Unknown};
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::history::{FaultSpan, Operation};
use firedrill_record::inventory::NodeId;

const NEVER_USED: &str = "the replaced nodes had no traffic even in the old version, so nothing \
    would show that they are broken; deploy nodes that the workload uses";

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

pub fn died(node: &NodeId, step: &DeployStep, how: &str, after: Duration) -> String {
    let text = format!("{} ended on {node} ({how})", version(step.is_rollback));
    match step.fact {
        DeployFact::Replaced { .. } => format!("{text}, {} after it was ready", span(after)),
        _ => text,
    }
}

pub fn not_running(node: &NodeId, is_rollback: bool, text: &str) -> String {
    format!("{} no longer works on {node}: {}", version(is_rollback), cause(text))
}

pub fn during(summary: &str, other: &FaultSpan) -> String {
    format!(
        "{summary}; {} may be the cause, so repeat the deploy without it",
        describe::fault(other)
    )
}

/// `failed`: the requests that the unused version got. None of them succeeded.
pub fn unused(requirement: Requirement, failed: &[&Operation]) -> String {
    if let Some(Operation { node: Some(node), outcome: Fail(why) | Unknown(why), .. }) =
        failed.last()
    {
        let is_rollback = matches!(
            requirement,
            Requirement::RolledBack | Requirement::Node { is_rollback: true, .. }
        );
        let version = version(is_rollback);
        let all = count(failed.len(), "request");
        let why = why.strip_prefix(&format!("{node}: ")).unwrap_or(why);
        return format!("{version} served none of its {all}; the last error, at {node}: {why}");
    }
    let (what, field) = match requirement {
        Requirement::Old => return NEVER_USED.into(),
        Requirement::New => ("the new version got no traffic".into(), "for"),
        Requirement::Mixed { is_new } => {
            let version = if is_new { "new" } else { "old" };
            let what = format!("the {version} version got no traffic while both ran");
            return format!(
                "{what}; look for errors or a failing health check, raise `pause` if the callers \
                 need more time, or set it to 0s if only one node is ever active"
            );
        }
        Requirement::Subscribers { is_rollback } => {
            return format!(
                "{} accepted no subscriber, although its nodes had some before",
                version(is_rollback)
            );
        }
        Requirement::RolledBack => {
            ("the nodes got no traffic after their rollback".into(), "recover")
        }
        Requirement::Node { node, is_rollback: true } => (
            format!(
                "{node} had traffic before the \
            deploy, and none at the end of its rollback"
            ),
            "recover",
        ),
        Requirement::Node { node, .. } => (
            format!(
                "{node} had traffic before the deploy, and \
            none at the end of its time in the new version"
            ),
            "for",
        ),
    };
    format!(
        "{what}; look for errors or a failing health check, or raise `{field}` if the callers \
         need more time"
    )
}

pub fn replacement(deploy: &str, steps: &[&DeployStep]) -> String {
    let nodes =
        steps.iter().filter_map(|step| Some(step.node()?.as_str())).collect::<Vec<_>>().join(", ");
    let is_rollback = steps.iter().any(|step| step.is_rollback);
    format!("{deploy}: {} of {nodes}", if is_rollback { "rollback" } else { "replacement" })
}

pub fn done(deploy: &Deploy) -> String {
    let time = |is_rollback| {
        Some(span(deploy.end(is_rollback)?.since(deploy.replacements(is_rollback).next()?.from)))
    };
    let nodes = count(deploy.replacements(false).count(), "node");
    let rollout =
        time(false).map_or("replaced no node".into(), |time| format!("replaced {nodes} in {time}"));
    let rollback = time(true).map(|time| format!(", rolled back in {time}")).unwrap_or_default();
    let failed = phases(deploy).into_iter().filter(|phase| phase.errors > 0);
    let failed: Vec<_> =
        failed.map(|phase| format!("{} in phase {}", phase.errors, phase.name)).collect();
    let errors =
        if failed.is_empty() { String::new() } else { format!("; errors: {}", failed.join(", ")) };
    let other = if failed.is_empty() { String::new() } else { overlap(deploy) };
    format!("{rollout}{rollback}{errors}{other}")
}

/// Names another fault at the same time, if there is one.
pub fn overlap(deploy: &Deploy) -> String {
    let Some(own) = Window::of(deploy.run, deploy.fault) else { return String::new() };
    let other = deploy
        .other_faults()
        .find(|other| other.injected.issued < own.end() && own.injected.issued < other.end());
    other.map(|other| format!("; it overlaps {}", describe::fault(other.fault))).unwrap_or_default()
}

pub fn phase(Phase { name, from, to, operations, errors, latency_ms }: &Phase) -> String {
    let latency =
        latency_ms.map(|[p50, p99]| format!(", p50 {}, p99 {}", millis(p50), millis(p99)));
    let length = span(to.since(*from));
    let errors = count(*errors, "error");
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
    cause.lines().skip(1).map(|line| quote_output(format!("{node}: {}", line.trim()))).collect()
}

/// Describes a step, and says whether it has failed. `None`: it is only a wait.
pub fn describe_step(step: &DeployStep) -> Option<(String, bool)> {
    let took = span(step.to.since(step.from));
    let verb = if step.is_rollback { "rolled back" } else { "replaced" };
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
        DeployFact::Died { node, cause } => (not_running(node, step.is_rollback, cause), true),
        _ => return None,
    })
}

pub fn same_version(faults: &[&FaultSpan]) -> String {
    let numbers =
        faults.iter().map(|fault| fault.number().to_string()).collect::<Vec<_>>().join(", ");
    format!(
        "a change of the version: fault {numbers} deployed what the nodes already ran, which is \
         a rolling replacement"
    )
}
