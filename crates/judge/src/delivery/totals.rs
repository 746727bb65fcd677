//! Counts the problems of all subscribers, and measures the lag.

use std::collections::BTreeMap;

use foldhash::HashSet;
use hdrhistogram::Histogram;

use super::arrivals::{Arrivals, Inspection, Kind, Problem};
use super::connections::Connections;
use super::publications::Publication;
use super::total_order::{Edge, Graph};
use super::{DeliveryCheck, DeliveryGuarantee, Facts, Order, cursors, stored};
use crate::spec::When;
use crate::times::timeline::Timeline;
use crate::times::window::first_injection;
use firedrill_record::history::deliveries::{Role, Subscriber};
use firedrill_record::history::{Key, Message, Time};

/// The maximum number of examples of each kind of problem.
pub const EXAMPLES: usize = 3;

pub const PHASES: [When; 3] = [When::Steady, When::Faulted, When::Recovered];

/// All problems of one kind.
#[derive(Debug, Default)]
pub struct Tally {
    pub count: usize,
    /// The number of problems that the runner and the client program cannot have caused.
    pub certain: usize,
    pub messages: HashSet<(Key, Message)>,
    pub subscribers: usize,
    last_observer: Option<(usize, Option<usize>)>,
    /// The earliest problem of the first few subscribers; those with a certain cause come first.
    pub examples: Vec<Problem>,
}

impl Tally {
    fn add(&mut self, problem: Problem) {
        self.count += 1;
        self.messages.extend(problem.message);
        let observer = Some((problem.subscriber, problem.listing));
        let is_new = std::mem::replace(&mut self.last_observer, observer) != observer;
        self.subscribers += usize::from(is_new && problem.listing.is_none());
        if !problem.is_local && self.certain == 0 {
            self.examples.clear();
        }
        self.certain += usize::from(!problem.is_local);
        if (is_new || self.examples.is_empty()) && self.examples.len() < EXAMPLES {
            self.examples.push(problem);
        }
    }
}

/// The results of all subscribers.
#[derive(Default)]
pub struct Totals {
    pub problems: BTreeMap<Kind, Tally>,
    pub deliveries: usize,
    /// The number of gaps that were announced to offline subscribers and late joiners.
    pub expected_gaps: usize,
    /// The announced gaps, each with its subscriber and its signal.
    pub gaps: Vec<(usize, Time, String)>,
    /// A contradiction between the orders of each channel that has one.
    pub cycles: Vec<(Key, Vec<Edge>)>,
    /// The times from the start of a publication to its first arrivals, in microseconds, for each of [`PHASES`].
    pub lags: Vec<Histogram<u64>>,
    /// If `data-loss` judges the lost messages: those that the servers have stored, and that are not lost.
    stored: Option<HashSet<(Key, Message)>>,
}

impl Totals {
    pub fn add(&mut self, mut problem: Problem) {
        if let Some((stored, message)) = self.stored.as_ref().zip(problem.message)
            && problem.kind.is_loss()
            && !problem.is_local
            && !stored.contains(&message)
        {
            problem.kind = Kind::DataLoss;
        }
        self.problems.entry(problem.kind).or_default().add(problem);
    }

    /// The number of problems that violate a check.
    pub fn violations(&self, spec: &DeliveryCheck) -> usize {
        let violating = self.problems.iter().filter(|(kind, _)| kind.violates(spec));
        violating.map(|(_, tally)| tally.count).sum()
    }

    /// Adds the gaps that were announced to one subscriber.
    fn add_gaps(&mut self, inspection: &Inspection) {
        let gaps = &inspection.connections.gaps;
        if inspection.counts_gaps() {
            for (at, signal) in gaps {
                self.gaps.push((inspection.number, *at, signal.to_string()));
            }
        } else {
            self.expected_gaps += gaps.len();
        }
    }

    /// Adds the lags of one subscriber. `phases`: for each message of the channel, its position in [`PHASES`].
    fn add_lags(&mut self, arrivals: &Arrivals, channel: &[Publication], phases: &[usize]) {
        for ((arrival, publication), phase) in arrivals.times.iter().zip(channel).zip(phases) {
            if let Some(at) = arrival
                && let Some(lags) = self.lags.get_mut(*phase)
            {
                // The histogram grows, so it accepts any value.
                let _ = lags.record(at.since(publication.sent).as_micros() as u64);
            }
        }
    }
}

/// Whether the system has taken this subscriber for a member of its channel. It may know only the regular ones.
pub fn is_member(facts: &Facts, subscriber: &Subscriber) -> bool {
    let first_fault = first_injection(facts.record);
    let first = subscriber.deliveries.first();
    facts.subscriptions.is_direct
        || subscriber.role != Role::Offline
        || first.is_some_and(|first| first_fault.is_none_or(|at| first.at <= at))
}

/// Inspects the subscribers and the histories of each channel, and adds up the results. With `allows_data_loss`, the
/// missing messages that are not stored count as [`Kind::DataLoss`].
pub fn count(
    facts: &Facts,
    timeline: &Timeline,
    spec: &DeliveryCheck,
    allows_data_loss: bool,
) -> Totals {
    let lags = PHASES.iter().filter_map(|_| Histogram::new(3).ok()).collect();
    let may_lose = spec.guarantee == DeliveryGuarantee::AtMostOnce;
    let stored = (allows_data_loss && !may_lose).then(|| stored::messages(facts));
    let mut totals = Totals { lags, stored, ..Totals::default() };
    let listings = stored::in_use(facts);
    let mut all: Vec<_> = facts.subscribers().collect();
    all.sort_by_key(|(_, subscriber)| subscriber.key);
    for subscribers in all.chunk_by(|(_, a), (_, b)| a.key == b.key) {
        let key = subscribers[0].1.key;
        let channel = facts.publications.channel(key);
        let phases: Vec<_> = channel.iter().map(|one| phase_position(timeline, one.sent)).collect();
        let received = first_arrivals(facts, key, subscribers);
        let mut graph = Graph::default();

        // If any device of a user may receive a message, most problems count for the user, and only the rest for the
        // devices.
        let user = if facts.is_any_device(spec) { facts.users.get(key as usize) } else { None };
        if let Some(subscriber) = user {
            let number = facts.first_user() + key as usize;
            let connections = Connections::of(subscriber);
            let inspection = Inspection { facts, spec, number, subscriber, connections };
            inspection.check(&received, |problem| {
                if !problem.kind.is_about_a_device() {
                    totals.add(problem);
                }
            });
        }

        for &(number, subscriber) in subscribers.iter().filter(|(_, one)| is_member(facts, one)) {
            let connections = Connections::of(subscriber);
            let inspection = Inspection { facts, spec, number, subscriber, connections };
            let arrivals = inspection.check(&received, |problem| {
                if user.is_none() || problem.kind.is_about_a_device() {
                    totals.add(problem);
                }
            });
            if spec.order == Order::Total {
                graph.add(number, &arrivals.order);
            }
            totals.add_gaps(&inspection);
            // The figures stay comparable between drills whose faults restore different nodes.
            if subscriber.role == Role::Regular {
                totals.add_lags(&arrivals, channel, &phases);
                totals.deliveries += subscriber.deliveries.len();
            }
        }

        for &(position, _) in listings.iter().filter(|(_, listing)| listing.key == key) {
            let order = stored::check(facts, spec, position, |problem| totals.add(problem));
            if spec.order == Order::Total {
                // In the graph, the numbers of the histories follow those of the subscribers.
                graph.add(all.len() + position, &order);
            }
        }
        if let Some(cycle) = graph.cycle(channel.len()) {
            totals.cycles.push((key, cycle));
        }
    }
    cursors::check(facts, |problem| totals.add(problem));
    totals
}

/// The position in [`PHASES`] of the phase at this time.
fn phase_position(timeline: &Timeline, at: Time) -> usize {
    let current = timeline.phase(at);
    PHASES.iter().position(|phase| *phase == current).unwrap_or_default()
}

/// For each message of a channel, when it first arrived at any of these subscribers.
fn first_arrivals(
    facts: &Facts,
    key: Key,
    subscribers: &[(usize, &Subscriber)],
) -> Vec<Option<Time>> {
    let mut arrivals = vec![None::<Time>; facts.publications.channel(key).len()];
    for delivery in subscribers.iter().flat_map(|(_, subscriber)| &subscriber.deliveries) {
        if let Some(position) = facts.publications.position(key, delivery.message)
            && arrivals[position].is_none_or(|first| delivery.at < first)
        {
            arrivals[position] = Some(delivery.at);
        }
    }
    arrivals
}
