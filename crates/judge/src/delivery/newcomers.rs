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
    let healed =
        facts.record.faults.iter().filter_map(|f| Some(f.healed.as_ref()?.effective)).max();
    let mut channels = BTreeMap::<_, Vec<_>>::new();
    for (number, subscriber) in facts.subscribers().filter(|(_, one)| one.role == Role::LateJoiner)
    {
        let started_at = subscriber.events.first().map(|(at, _)| *at);
        if let Some(at) = started_at.filter(|at| healed.is_some_and(|healed| *at >= healed)) {
            let connections = Connections::of(subscriber);
            let inspection = Inspection { facts, spec, number, subscriber, connections };
            channels.entry(subscriber.key).or_default().push((at, inspection));
        }
    }
    let is_served = |(_, one): &(Time, Inspection)| {
        one.connections.all.last().is_some_and(|last| last.end.is_none())
            || !one.check_deliveries(&mut |_| {}).order.is_empty()
    };
    let all = channels
        .values()
        .filter(|all| facts.subscriptions.drained.is_some() && !all.iter().any(is_served));
    let problem = |all: &Vec<(Time, Inspection)>| {
        let (at, first) = all.first()?;
        (first.offered(*at)? >= spec.within.0).then(|| first.problem(Kind::LockedOut, None, *at))
    };
    all.filter_map(problem).collect()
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
