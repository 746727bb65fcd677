//! Whether the load has used each version of a deploy. A version without traffic would pass whatever it does.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::{Deploy, Requirement, text, until};
use crate::traffic::busy_at_times;
use firedrill_record::history::deliveries::SubscriberEvent;
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::history::traffic::{Party, Route};
use firedrill_record::history::{NodeEventKind, Operation, Record, Stage, Time};
use firedrill_record::inventory::NodeId;

/// The last part of a node's time in one version, in which it must still be in use. Until then, a load balancer may
/// still have to notice that it is broken.
const LAST_PART: Duration = Duration::from_secs(5);

/// How late the drill may notice that a node is ready.
const READY_DELAY: Duration = Duration::from_millis(100);

/// What the record shows of the use of a node, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    Unused,
    /// Its traffic was not measured, and the clients do not know which node has answered.
    Unknown,
    Used,
}

/// A node, and the time in which it ran one version.
type Term<'a> = (&'a NodeId, Range<Time>);

fn use_of(record: &Record, (node, time): &Term) -> Use {
    let operations = &record.operations;
    let later = &operations[operations.partition_point(|o| o.invoked < time.start)..];
    let mut sent =
        later.iter().take_while(|o| o.invoked < time.end).filter(|o| o.stage == Stage::Load);
    let period = record.traffic.within(time.start, time.end);
    let is_own = |o: &Operation| o.node.as_ref() == Some(node);
    // Clients that choose the node themselves send health checks to one that has failed.
    let is_direct = operations.iter().any(|o| o.stage == Stage::Load && is_own(o));
    let is_load = |route: &&Route| {
        route.peer_of(node).is_some_and(|peer| !is_direct || *peer != Party::Clients)
    };
    let is_busy = || busy_at_times(record, period).iter().any(is_load);
    if sent.clone().any(|o| is_own(o) && o.outcome.is_ok()) || is_busy() {
        return Use::Used;
    }
    if is_direct {
        return Use::Unused;
    }
    // A time without a whole sample is too short, if the node is measured otherwise.
    if period.measures(node) || period.0.is_empty() && record.traffic.all().measures(node) {
        return Use::Unused;
    }
    if sent.next().is_none() && !operations.is_empty() {
        return Use::Unused;
    }
    Use::Unknown
}

/// When the node of a step ran the version that the step gave it.
fn term<'a>(record: &Record, step: &'a DeployStep) -> Option<Term<'a>> {
    let node = step.node()?;
    let mut events = record.nodes.iter().filter(|e| e.node == *node && e.at >= step.from);
    let from = match step.fact {
        DeployFact::Replaced { .. } => step.to,
        _ => events.find(|event| event.kind == NodeEventKind::Ready)?.at,
    };
    Some((node, from..until(record, step)))
}

/// The requirements that apply to a deploy, each with what the record shows of it.
fn uses<'a>(deploy: &Deploy<'a>) -> Vec<(Requirement<'a>, Use)> {
    let run = deploy.run;
    let old: Vec<_> = deploy
        .replacements(false)
        .filter_map(|step| Some((step.node()?, Time::ZERO..step.from)))
        .collect();
    let new: Vec<_> = deploy.replacements(false).filter_map(|step| term(run, step)).collect();
    let back: Vec<_> = deploy.replacements(true).filter_map(|step| term(run, step)).collect();
    let always = Time::ZERO..Time(u64::MAX);
    let use_of_old = most_use(run, &old, &always);
    let use_of_new = most_use(run, &new, &always);

    let mut all = vec![];
    // A standby may have had no traffic before, and the peers of a canary run the old version, too.
    if old.len() > 1 || use_of_new == Use::Unused {
        all.push((Requirement::Old, use_of_old));
    }
    all.push((Requirement::New, use_of_new));
    if let Some(paused) = paused_time(deploy) {
        all.push((Requirement::Mixed { is_new: true }, most_use(run, &new, &paused)));
        all.push((Requirement::Mixed { is_new: false }, most_use(run, &old, &paused)));
    }
    if !back.is_empty() {
        all.push((Requirement::RolledBack, most_use(run, &back, &always)));
    }
    all.extend(last_uses(deploy));
    for (is_rollback, terms) in [(false, &new), (true, &back)] {
        if has_subscription(run, &old) && !terms.is_empty() && !has_subscription(run, terms) {
            all.push((Requirement::Subscribers { is_rollback }, Use::Unused));
        }
    }
    all
}

/// The most use that any of these nodes had in the part of its term that lies within `time`.
fn most_use(record: &Record, terms: &[Term], time: &Range<Time>) -> Use {
    let mut most = Use::Unused;
    for (node, term) in terms {
        let part = term.start.max(time.start)..term.end.min(time.end);
        if !part.is_empty() {
            most = most.max(use_of(record, &(*node, part)));
        }
    }
    most
}

/// From the start of the first pause of a rollout to the end of its last one. `None`: it has no pause.
fn paused_time(deploy: &Deploy) -> Option<Range<Time>> {
    let mut pauses =
        deploy.steps.iter().filter(|step| !step.is_rollback && step.fact == DeployFact::Pause);
    let first = pauses.next()?;
    let last = pauses.next_back().unwrap_or(first);
    Some(first.from..last.to)
}

/// Whether one of these nodes has accepted a subscriber in its time. That may be just before it counts as ready.
fn has_subscription(record: &Record, terms: &[Term]) -> bool {
    let subscribers =
        record.subscriptions.iter().flat_map(|all| all.subscribers.iter().chain(&all.additional));
    subscribers.flat_map(|subscriber| &subscriber.events).any(|(at, event)| {
        let SubscriberEvent::Subscribed { node: Some(name) } = event else { return false };
        terms.iter().any(|(node, time)| {
            node.as_str() == name && (time.start - READY_DELAY..time.end).contains(at)
        })
    })
}

/// The use of each node in the last part of each version's term.
///
/// If all nodes shared the load, each must do so again: a load balancer hides a node whose health check fails. On
/// Kubernetes, the cluster reports that, and a Service does not move connections to a new pod.
fn last_uses<'a>(deploy: &Deploy<'a>) -> Vec<(Requirement<'a>, Use)> {
    let run = deploy.run;
    let start = deploy.steps.first().map_or(Time::ZERO, |step| step.from);
    let was_used = |node| use_of(run, &(node, start - LAST_PART..start)) == Use::Used;
    if run.header.layout().is_orchestrated(&deploy.fault.nodes)
        || !deploy.fault.nodes.iter().all(was_used)
    {
        return vec![];
    }
    let mut all = vec![];
    for &step in &deploy.steps {
        if let Some((node, time)) = term(run, step)
            && let Some(part) = last_part(deploy, &time)
        {
            let requirement = Requirement::Node { node, is_rollback: step.is_rollback };
            all.push((requirement, use_of(run, &(node, part))));
        }
    }
    all
}

/// The last part of a term before the end of the load, and before any other fault. `None`: such a fault leaves less
/// than [`LAST_PART`] of the term.
fn last_part(deploy: &Deploy, term: &Range<Time>) -> Option<Range<Time>> {
    let load_end = deploy.run.load.and_then(|load| load.ended).unwrap_or(Time::ZERO);
    let mut end = term.end.min(load_end);
    let first_other_fault = deploy
        .other_faults()
        .filter(|other| other.end() > term.start)
        .map(|other| other.injected.issued)
        .min();
    if let Some(injected_at) = first_other_fault
        && injected_at < end
    {
        if injected_at.since(term.start) < LAST_PART {
            return None;
        }
        end = injected_at;
    }
    Some(term.start.max(end - LAST_PART)..end)
}

/// Says which version got no traffic. A deploy that has ended early has other cases for that.
pub(super) fn unused(deploy: &Deploy) -> Option<String> {
    deploy.fault.injected.as_ref().filter(|change| change.unproven.is_none())?;
    let (requirement, _) = uses(deploy).into_iter().find(|(_, used)| *used == Use::Unused)?;
    Some(text::unused(requirement, &failed_requests(deploy, requirement)) + &text::overlap(deploy))
}

/// The requests that clients sent to the version that a requirement is about, if all of them failed.
fn failed_requests<'a>(deploy: &Deploy<'a>, requirement: Requirement) -> Vec<&'a Operation> {
    let (only, is_rollback) = match requirement {
        Requirement::New | Requirement::Mixed { is_new: true } => (None, false),
        Requirement::RolledBack => (None, true),
        Requirement::Node { node, is_rollback } => (Some(node), is_rollback),
        _ => return vec![],
    };
    let terms = deploy.replacements(is_rollback).filter_map(|step| term(deploy.run, step));
    let terms: Vec<_> = terms.filter(|(node, _)| only.is_none_or(|only| only == *node)).collect();
    let sent: Vec<_> = deploy
        .run
        .operations
        .iter()
        .filter(|o| {
            let has =
                |(node, time): &Term| o.node.as_ref() == Some(*node) && time.contains(&o.invoked);
            o.stage == Stage::Load && terms.iter().any(has)
        })
        .collect();
    if sent.iter().any(|o| o.outcome.is_ok()) { vec![] } else { sent }
}

/// The replaced nodes whose use the record does not show.
pub(crate) fn unmeasured_nodes(record: &Record) -> BTreeSet<&NodeId> {
    let unknown = Deploy::all(record)
        .filter(|deploy| uses(deploy).iter().any(|(_, used)| *used == Use::Unknown));
    unknown.flat_map(|deploy| &deploy.fault.nodes).collect()
}
