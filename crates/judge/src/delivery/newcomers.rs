//! Judges the subscribers that joined a restored or added node, and the late joiners.
//!
//! A newcomer has one subscription, and does not resume. Earlier messages that the server replays to it are ignored. A
//! node that accepts no newcomer may be a standby, so the result only names it.

use std::collections::BTreeMap;

use super::arrivals::{Arrivals, Inspection, Kind, Problem};
use super::connections::Connections;
use super::interruptions::UNINTERRUPTED;
use super::{DeliveryCheck, Facts, ReconnectCheck, text};
use crate::{Code, Measurement};
use firedrill_record::history::Time;
use firedrill_record::history::deliveries::{NEWCOMER_GRACE, Role, Subscriber};

/// The time from which messages count for a newcomer.
fn start(connections: &Connections) -> Time {
    connections.all.first().map_or(Time(u64::MAX), |first| first.from + NEWCOMER_GRACE)
}

impl Inspection<'_> {
    /// Messages that were sent before this time do not count for the subscriber.
    pub fn judged_from(&self) -> Time {
        if self.connections.is_newcomer { start(&self.connections) } else { Time::ZERO }
    }

    /// A newcomer must receive all messages after its first one, for which the node has `within`.
    pub fn newcomer_due_from(&self, arrivals: &Arrivals) -> Time {
        let first = arrivals.order.first().and_then(|position| arrivals.times[*position]);
        let limit = self.judged_from() + self.spec.within.0;
        first.map_or(limit, |first| first.min(limit))
    }

    /// Reports a newcomer that received nothing, or stopped receiving, while it was subscribed.
    pub fn check_newcomer(&self, arrivals: &Arrivals) -> Option<Problem> {
        let end = self.facts.subscriptions.drained?;
        let within = self.spec.within.0;
        let newest = arrivals.order.iter().max().map(|position| self.channel()[*position].sent);
        let start = newest.unwrap_or(self.judged_from());
        let later = self.facts.publications.since(self.subscriber.key, start).iter();
        let mut overdue = later
            .filter(|p| p.acknowledged.is_some_and(|at| self.waited(at, end) >= within))
            .map(|publication| publication.sent)
            .filter(|sent| *sent > start);
        let first = overdue.next()?;
        let length = overdue.next_back().unwrap_or(first).since(first);
        if length >= within {
            return Some(self.problem(Kind::Silent, None, start));
        }
        let is_open = self.connections.ends().next().is_none();
        (is_open && (newest.is_none() || length > UNINTERRUPTED))
            .then(|| self.problem(Kind::Untested, None, start))
    }
}

/// Reports the channels whose late joiners after the last heal got no subscription that lasted or delivered.
pub fn locked_out(facts: &Facts, spec: &DeliveryCheck) -> Vec<Problem> {
    let last_heal =
        facts.record.faults.iter().filter_map(|f| Some(f.healed.as_ref()?.effective)).max();
    let Some(last_heal) = last_heal else { return vec![] };
    if facts.subscriptions.drained.is_none() {
        return vec![];
    }

    let mut joiners_by_channel = BTreeMap::<_, Vec<(Time, Inspection)>>::new();
    for (number, subscriber) in facts.subscribers() {
        if subscriber.role == Role::LateJoiner
            && let Some(&(started_at, _)) = subscriber.events.first()
            && started_at >= last_heal
        {
            let connections = Connections::of(subscriber);
            let inspection = Inspection { facts, spec, number, subscriber, connections };
            joiners_by_channel.entry(subscriber.key).or_default().push((started_at, inspection));
        }
    }

    let mut problems = vec![];
    for joiners in joiners_by_channel.values() {
        if joiners.iter().any(|(_, joiner)| is_served(joiner)) {
            continue;
        }
        // The channel must have had messages for as long as a node may take to deliver the first one.
        if let Some((started_at, first)) = joiners.first()
            && first.offered(*started_at).is_some_and(|time| time >= spec.within.0)
        {
            problems.push(first.problem(Kind::LockedOut, None, *started_at));
        }
    }
    problems
}

/// Whether a late joiner was still subscribed at the end, or received a message.
fn is_served(joiner: &Inspection) -> bool {
    joiner.connections.all.last().is_some_and(|last| last.end.is_none())
        || !joiner.check_deliveries(&mut |_| {}).order.is_empty()
}

/// Fails a measurement of `reconnect` if a newcomer or a late joiner stayed without messages.
pub fn fail_if_silent(facts: &Facts, spec: &ReconnectCheck, measured: Measurement) -> Measurement {
    if measured.evaluation.is_violation() {
        return measured;
    }
    let spec = &DeliveryCheck { within: spec.within, ..DeliveryCheck::default() };
    let mut newcomers = facts
        .subscribers()
        .filter(|(_, one)| matches!(one.role, Role::Newcomer | Role::LateJoiner));
    let silent = newcomers.find_map(|(number, subscriber)| {
        let connections = Connections::of(subscriber);
        let inspection = Inspection { facts, spec, number, subscriber, connections };
        let problem = inspection.check_newcomer(&inspection.check_deliveries(&mut |_| {}));
        problem.filter(|problem| problem.kind == Kind::Silent)
    });
    let Some(silent) = silent.or_else(|| locked_out(facts, spec).pop()) else {
        return measured;
    };
    let summary = text::problem(facts, spec, &silent);
    let mut failed = if silent.is_local || facts.is_overloaded() {
        Measurement::new(Code::RunnerBusy, summary + text::MAY_BE_LOCAL)
    } else {
        Measurement::new(Code::NotReconnected, summary)
    };
    failed.figures = measured.figures;
    failed.evidence = measured.evidence;
    failed.during(text::fault_of(facts, &silent))
}

/// The nodes at which no newcomer received a message after their last return, each with the last error.
pub fn untested<'a>(facts: &Facts<'a>) -> BTreeMap<&'a str, Option<&'a str>> {
    let newcomers = facts.subscriptions.additional.iter();
    let latest: BTreeMap<_, &Subscriber> =
        newcomers.filter_map(|one| Some(((one.server.as_deref()?, one.key), one))).collect();
    let mut untested: BTreeMap<_, _> = latest
        .iter()
        .map(|((server, _), one)| (*server, Connections::of(one).last_error))
        .collect();
    for ((server, _), newcomer) in latest {
        let start = start(&Connections::of(newcomer));
        let deliveries = newcomer.deliveries.iter();
        let mut received = deliveries.filter_map(|d| facts.publications.get(d.key, d.message));
        if received.any(|publication| publication.sent >= start) {
            untested.remove(server);
        }
    }
    untested
}
