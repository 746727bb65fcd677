//! Whether the whole system is back after the faults. The clients see only one path, so a deaf worker or a dead
//! consumer can hide behind a healthy API, a broken server behind a balancer, and a replica behind its primary.
//!
//! The check judges each time without a fault, and not only the last one: a later fault that restarts a deaf worker
//! would cure it.

mod links;
mod members;
#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::{Claim, Evaluation, combine};
use crate::claims::requirement::Drill;
use crate::drill::crashes::Crashes;
use crate::times::window::{Window, first_injection, last_active, next_injection};
use crate::{Code, Measurement};
use firedrill_record::history::deploys::DeployFact;
use firedrill_record::history::run::NodeState;
use firedrill_record::history::runbook::Phase;
use firedrill_record::history::{Change, FaultSpan, NodeEvent, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

pub(crate) use links::group_of_each_node;
pub use links::{GroupLink, LinkState, NormalTraffic};
pub use text::missing as describe_missing;

/// A link that has been missing for this long is worth naming, even without a limit.
const NOTABLE_ABSENCE: Duration = Duration::from_secs(5);

/// The parameters of `back-to-normal`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BackToNormalCheck {
    /// How long after the start of a heal two groups may need to exchange data again, and a node to run and to serve.
    pub within: Span,
    /// Whether a part counts only if it is still missing when a time without a fault ends, and from the heal's end.
    /// A limit that the user has not chosen must not fail a slow restore, nor a demoted primary.
    #[serde(skip)]
    pub is_lenient: bool,
    /// Whether only whole groups count, as in the runs up to 0.1.5. Their load did not wait for single members.
    #[serde(skip)]
    pub ignores_members: bool,
}

impl BackToNormalCheck {
    /// The check as a scenario writes it.
    pub fn new(within: Span) -> BackToNormalCheck {
        BackToNormalCheck { within, is_lenient: false, ignores_members: false }
    }

    /// The time from which its limit counts.
    pub fn origin(&self, heal: &Change) -> Time {
        if self.is_lenient { heal.effective } else { heal.issued }
    }

    /// For how long a link counts as missing after a heal. `None`: it is not missing.
    pub fn absence(&self, state: LinkState, heal: &Change) -> Option<Duration> {
        let LinkState::Missing(from, to) = state else { return None };
        let absence = to.since(from.max(self.origin(heal)));
        if self.is_lenient && absence.is_zero() { None } else { Some(absence) }
    }

    pub(crate) fn measure(&self, Drill { run, .. }: Drill) -> Measurement {
        if calm_times(run).is_empty() {
            return Measurement::new(Code::FaultNotHealed, text::NO_HEAL);
        }
        if let Some(failure) = measure_dead_node(run, self) {
            return failure;
        }
        let links = measure_links(run, self);
        match measure_failing_node(run, self) {
            Some(node) if node.evaluation.rank() >= links.evaluation.rank() => node,
            _ => links,
        }
    }
}

/// A time without a fault.
#[derive(Clone, Copy)]
struct Calm<'a> {
    /// The fault with whose heal it begins.
    fault: &'a FaultSpan,
    heal: &'a Change,
    end: Time,
    /// Whether it lasts until the end of the load.
    is_last: bool,
}

/// The state of a steady link in a time without a fault.
struct Observation<'a> {
    link: &'a GroupLink,
    calm: Calm<'a>,
    state: LinkState,
    /// Whether it has to return. Otherwise the drill has changed the system, or the link was ending anyway.
    is_required: bool,
    /// See [`NormalTraffic::joins_primaries`].
    joins_primaries: bool,
}

fn learn(record: &Record) -> NormalTraffic {
    let Some(first_fault) = first_injection(record) else { return NormalTraffic::default() };
    NormalTraffic::learn(&record.groups, &record.header.inventory, &record.traffic, first_fault)
}

fn calm_times(record: &Record) -> Vec<Calm<'_>> {
    let Some(load_end) = record.load.and_then(|load| load.ended) else { return vec![] };
    // The traffic that tests cause ends with them.
    let tests_end = record.tests.iter().map(|program| program.to).max();
    let mut all = vec![];
    for Window { fault, .. } in Window::all(record) {
        let Some(heal) = &fault.healed else { continue };
        if last_active(record, heal.issued).is_some() {
            continue;
        }
        let next = next_injection(record, heal.issued);
        let end = next.into_iter().chain(tests_end).fold(load_end, Time::min);
        all.push(Calm { fault, heal, end, is_last: end == load_end });
    }
    all
}

/// The nodes whose links may have changed for good by a time: those that a deploy has given another version, and those
/// that a runbook has taken out of service.
fn replaced_nodes(record: &Record, at: Time) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    for step in record.deploys.iter().filter(|step| step.to <= at) {
        if let DeployFact::Replaced { node, is_same, .. } = &step.fact {
            if step.is_rollback || *is_same {
                nodes.remove(node);
            } else {
                nodes.insert(node.clone());
            }
        }
    }
    for Window { fault, .. } in Window::all(record) {
        let steps = record.runbooks.steps.iter().filter(|step| step.fault == fault.id);
        let done = steps.filter(|step| step.from.is_some_and(|from| from <= at));
        match done.map(|step| step.phase).max() {
            Some(Phase::Failover) => nodes.extend(fault.nodes.iter().cloned()),
            // The record does not say which zone a switchover has left.
            Some(Phase::Switchover) => nodes.extend(record.header.inventory.ids().cloned()),
            _ => {}
        }
    }
    nodes
}

fn retired_at(record: &Record, normal: &NormalTraffic, at: Time) -> BTreeSet<NodeId> {
    let faults: Vec<&FaultSpan> = record.faults.iter().collect();
    normal.retired_nodes(&record.nodes, &faults, &record.traffic, at)
}

/// The state of each steady link in each time without a fault, if both of its groups should run then.
fn observe<'a>(record: &'a Record, normal: &'a NormalTraffic) -> Vec<Observation<'a>> {
    let changes = record.nodes.iter().filter(|event| event.kind == NodeEventKind::Leads);
    let leaders = changes.map(|event| event.node.clone()).collect();
    let mut all = vec![];
    for calm in calm_times(record) {
        let retired = retired_at(record, normal, calm.end);
        let changed = &retired | &replaced_nodes(record, calm.end);
        let later = record.traffic.within(calm.heal.issued, calm.end);
        // A link that is missing as a whole says all about its members.
        let mut not_back = BTreeSet::new();
        for link in normal.steady_links(&leaders) {
            let groups = (&link.caller, &link.server);
            if !normal.has_both_ends(link, &retired) || not_back.contains(&groups) {
                continue;
            }
            let state = normal.state(link, &record.traffic, calm.heal, calm.end);
            if link.member.is_none() && !matches!(state, LinkState::Back(..)) {
                not_back.insert(groups);
            }
            let is_required = !link.is_fading && normal.has_both_ends(link, &changed);
            let joins_primaries = normal.joins_primaries(link, &leaders, later);
            all.push(Observation { link, calm, state, is_required, joins_primaries });
        }
    }
    all
}

impl Observation<'_> {
    /// For how long it has been missing at the end of its time.
    fn absence(&self) -> Option<Duration> {
        match self.state {
            LinkState::Missing(from, to) => Some(to.since(from)),
            _ => None,
        }
    }

    /// `None`: it shows nothing, because it is not measured, or the next fault came before the limit.
    fn evaluate(&self, check: &BackToNormalCheck) -> Option<Evaluation> {
        let limit = check.within.0;
        let claim = match self.state {
            _ if !self.is_required || check.is_lenient && self.joins_primaries => return None,
            _ if check.ignores_members && self.link.member.is_some() => return None,
            LinkState::Back(..) if check.is_lenient => Claim::exact(Duration::ZERO, limit),
            LinkState::Back(from, to) => {
                let origin = self.calm.heal.issued;
                Claim::new(from.since(origin), Some(to.since(origin)), limit)
            }
            state => {
                let absence = check.absence(state, self.calm.heal)?;
                if !self.calm.is_last && absence <= limit {
                    return None;
                }
                Claim::at_least(absence, limit, Code::TooShort)
            }
        };
        Some(claim.judge(Code::NotBackToNormal))
    }
}

/// The nodes that have crashed and are still dead at `end`, each with the time since which they should have run. A
/// restart that soon ends in the next crash does not reset that time.
pub fn dead_nodes(events: &[NodeEvent], origin: Time, end: Time) -> Vec<(NodeId, Time)> {
    let until_end: Vec<NodeEvent> =
        events.iter().filter(|event| event.at <= end).cloned().collect();
    let mut all = vec![];
    for (node, crashes) in Crashes::since(&until_end, Time::ZERO) {
        if let Some(first_crash) = crashes.down_since() {
            all.push((node.clone(), first_crash.max(origin)));
        }
    }
    all
}

/// The failure for the first node that stayed dead for longer than the limit. It needs no link, so it also finds a
/// worker that only polls now and then.
fn measure_dead_node(record: &Record, check: &BackToNormalCheck) -> Option<Measurement> {
    let limit = check.within;
    calm_times(record).into_iter().find_map(|calm| {
        let (node, since) = dead_nodes(&record.nodes, check.origin(calm.heal), calm.end)
            .into_iter()
            .find(|(_, since)| calm.end.since(*since) > limit.0)?;
        let summary = text::stayed_dead(&node, calm.end.since(since), calm.fault, limit);
        let failure = Measurement::new(Code::NotBackToNormal, summary);
        Some(failure.about(node.to_string()).during(Some(calm.fault)))
    })
}

/// The result for the node that has not served for the longest time at the end. `None`: all serve.
fn measure_failing_node(record: &Record, check: &BackToNormalCheck) -> Option<Measurement> {
    let calm = calm_times(record).into_iter().find(|calm| calm.is_last)?;
    let failing = record.failing_nodes.iter().min_by_key(|failing| failing.since)?;
    let time = failing.until.since(failing.since.max(check.origin(calm.heal)));
    let claim = Claim::at_least(time, check.within.0, Code::TooShort);
    let summary = text::not_serving(failing, time, calm.fault, check.within);
    let measured = Measurement::new(claim.judge(Code::NotBackToNormal), summary);
    Some(measured.about(failing.node.to_string()).during(Some(calm.fault)))
}

fn measure_links(record: &Record, check: &BackToNormalCheck) -> Measurement {
    let normal = learn(record);
    let observations = observe(record, &normal);
    let judged: Vec<(&Observation, Evaluation)> =
        observations.iter().filter_map(|one| Some((one, one.evaluate(check)?))).collect();
    let (evaluation, worst) = combine(&judged, |(_, evaluation)| *evaluation);
    let Some((worst, _)) = worst else {
        let returns: Vec<&Observation> = judged.iter().map(|(one, _)| *one).collect();
        return Measurement::new(evaluation, text::all_back(&returns, check.within));
    };
    let others = judged
        .iter()
        .filter(|(one, evaluation)| evaluation.is_violation() && one.link != worst.link)
        .map(|(one, _)| text::not_back(one, check.within));
    Measurement::new(evaluation, text::not_back(worst, check.within))
        .about(
            worst
                .link
                .member
                .as_ref()
                .map_or(&*worst.link.caller, |one| one.node().as_str())
                .to_string(),
        )
        .during(Some(worst.calm.fault))
        .with_evidence(others)
}

/// Whether the traffic of all nodes was measured before the first fault, and no two groups had a steady link.
pub(crate) fn has_no_links(record: &Record) -> bool {
    let before = crate::traffic::steady(record);
    record.header.inventory.ids().all(|node| before.measures(node))
        && !learn(record).links.iter().any(|link| link.is_steady)
}

/// What the check `back-to-normal` could not see in a run that has passed it.
pub(crate) fn not_tested(record: &Record) -> Option<String> {
    let normal = learn(record);
    if !normal.links.iter().any(|link| link.is_steady) {
        return Some(text::NO_LINK.into());
    }
    let observations = observe(record, &normal);
    let mut required = observations.iter().filter(|one| one.is_required);
    if let Some(blind) = required.clone().find(|one| one.state == LinkState::Unmeasured) {
        return Some(text::unmeasured(blind));
    }
    // Without a restart, a later return is the system's own.
    let cut_short = required.find(|one| {
        let is_last_seen = !observations.iter().any(|later| {
            later.link == one.link
                && later.calm.end > one.calm.end
                && matches!(later.state, LinkState::Back(..))
        });
        let is_restarted = [&one.link.caller, &one.link.server]
            .into_iter()
            .any(|group| last_end(record, &normal, group).is_some_and(|at| at >= one.calm.end));
        one.absence() >= Some(NOTABLE_ABSENCE) && (is_last_seen || is_restarted)
    })?;
    Some(text::cut_short(cut_short))
}

/// When a fault last ended a node of a group.
fn last_end(record: &Record, normal: &NormalTraffic, group: &str) -> Option<Time> {
    let ends_member = |window: &Window| {
        record.changes.iter().any(|change| {
            change.fault == window.fault.id
                && change.state == Some(NodeState::Down)
                && normal.members(group).any(|node| *node == change.node)
        })
    };
    Window::all(record).filter(ends_member).map(|window| window.injected.issued).max()
}

/// One sentence for each link that has not returned after the last heal, and that no check has judged.
/// `has_check`: whether the scenario has `back-to-normal`.
pub fn not_returned(record: &Record, has_check: bool) -> Vec<String> {
    let normal = learn(record);
    let Some(calm) = calm_times(record).into_iter().find(|calm| calm.is_last) else {
        return vec![];
    };
    let mut sentences = vec![];
    for one in observe(record, &normal) {
        let is_judged = has_check && one.is_required;
        if one.calm.is_last && !is_judged && one.absence() >= Some(NOTABLE_ABSENCE) {
            sentences.push(text::not_returned(&one, one.is_required));
        }
    }
    let retired = retired_at(record, &normal, calm.end);
    let after_heal = record.traffic.within(calm.heal.issued, calm.end);
    for link in normal.links.iter().filter(|link| !link.is_steady) {
        let broken_at = last_end(record, &normal, &link.server);
        if normal.has_both_ends(link, &retired) && !normal.is_connected(link, after_heal, broken_at)
        {
            sentences.push(text::not_connected(link));
        }
    }
    sentences
}
