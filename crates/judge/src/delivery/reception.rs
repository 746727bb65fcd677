//! The load as publishers and subscribers get it together, so that the rules for outages apply to both.
//!
//! A message is served if it is acknowledged, and each subscriber that is online receives it. It has failed if one
//! never does, or only after a reconnection. Its time does not include the usual lag of a delivery.

use std::time::Duration;

use foldhash::HashMap;

use super::Facts;
use super::connections::Connections;
use super::publications::Publication;
use crate::operations::NEVER;
use crate::times::intervals::Intervals;
use crate::times::outages::{NOTICEABLE, SUBSCRIBERS};
use crate::times::saturation::instant_success;
use crate::times::window::first_injection;
use firedrill_record::history::deliveries::Subscriber;
use firedrill_record::history::{Operation, Outcome, Record, Reply, Stage, Time};

/// The name by which `of` selects the subscribers' side.
pub const RECEIVE: &str = "receive";

/// If a drill ends without a drain, the messages of this last time may still be on their way.
const UNDRAINED: Duration = Duration::from_secs(1);

/// How one message reached the subscribers that are online.
#[derive(Debug, Clone, Copy, Default)]
struct Receipt {
    /// The last of its first arrivals.
    arrived: Time,
    /// The same at the subscribers that had to reconnect for it.
    replayed: Time,
    is_missed: bool,
}

/// What the subscribers that are online have received.
pub(super) struct Reception<'a> {
    facts: &'a Facts<'a>,
    /// By the ID of the operation, for the acknowledged messages.
    receipts: HashMap<u64, Receipt>,
    /// By the number of the subscriber: when the messages were sent that it has missed, in order.
    pub missed: HashMap<usize, Vec<Time>>,
}

/// Returns a run's record in which each message lasts until its subscribers have it. `None`: it has no subscribers.
pub(crate) fn end_to_end(record: &Record) -> Option<Record> {
    let facts = Facts::new(record, record.subscriptions.as_ref()?);
    Some(Reception::of(&facts).end_to_end())
}

/// The same without the errors and the waits of the publishers.
pub(crate) fn of_subscribers(record: &Record) -> Option<Record> {
    let facts = Facts::new(record, record.subscriptions.as_ref()?);
    Some(Reception::of(&facts).of_subscribers())
}

impl<'a> Reception<'a> {
    pub fn of(facts: &'a Facts<'a>) -> Reception<'a> {
        let mut reception =
            Reception { facts, receipts: HashMap::default(), missed: HashMap::default() };
        for (number, subscriber) in facts.online() {
            reception.add(number, subscriber);
        }
        reception
    }

    /// Adds the messages that were due at a subscriber: those since the first one that it received.
    fn add(&mut self, number: usize, subscriber: &Subscriber) {
        let facts = self.facts;
        let connections = Connections::of(subscriber);
        let arrivals = first_arrivals(facts, subscriber, &connections);
        // A client that has failed shows nothing about the system.
        let failed_at = connections.local_failure.map_or(NEVER, |(at, _)| at);
        let observed_until = match facts.subscriptions.drained {
            Some(_) => NEVER,
            None => facts.load_end() - UNDRAINED,
        };

        let channel = facts.publications.channel(subscriber.key).iter().zip(arrivals);
        for (publication, arrival) in channel.skip_while(|(_, arrival)| arrival.is_none()) {
            let Some(acknowledged) = publication.acknowledged else { continue };
            if arrival.unwrap_or(NEVER) > failed_at {
                continue;
            }
            let receipt = self.receipts.entry(publication.operation.id).or_default();
            if let Some(at) = arrival {
                receipt.arrived = receipt.arrived.max(at);
                if was_disconnected(&connections, publication, at) {
                    receipt.replayed = receipt.replayed.max(at);
                }
            } else if acknowledged < observed_until {
                receipt.is_missed = true;
                self.missed.entry(number).or_default().push(publication.sent);
            }
        }
    }

    /// The time after its acknowledgement in which nine of ten messages reached their subscribers before the first
    /// fault. With polling, that is about its interval.
    fn usual_lag(&self) -> Duration {
        let record = self.facts.record;
        let first_fault = first_injection(record).unwrap_or(NEVER);
        let lag = |operation: &Operation| {
            let receipt = self.receipts.get(&operation.id)?;
            let is_steady = !receipt.is_missed && receipt.arrived < first_fault;
            is_steady.then_some(receipt.arrived.since(operation.returned?))
        };
        let mut lags: Vec<Duration> = record.operations.iter().filter_map(lag).collect();
        lags.sort_unstable();
        lags.get(lags.len() * 9 / 10).copied().unwrap_or_default()
    }

    fn end_to_end(&self) -> Record {
        let usual = self.usual_lag();
        let mut record = self.facts.record.clone();
        for operation in &mut record.operations {
            let Some(receipt) = self.receipts.get(&operation.id) else { continue };
            let Some(acknowledged) = operation.returned else { continue };
            let delay = |at: Time| {
                at.since(acknowledged + usual).saturating_sub(self.facts.stalled(acknowledged, at))
            };
            if receipt.is_missed || delay(receipt.replayed) > NOTICEABLE {
                operation.process = SUBSCRIBERS;
                operation.outcome = Outcome::Fail("".into());
                operation.returned = Some(acknowledged + usual + NOTICEABLE);
            } else {
                let delay = delay(receipt.arrived);
                if delay > NOTICEABLE {
                    operation.process = SUBSCRIBERS;
                }
                operation.returned = Some(acknowledged + delay);
            }
        }
        record
    }

    /// While no message is acknowledged, the subscribers count as served if all of them are subscribed.
    pub fn of_subscribers(&self) -> Record {
        let absences = self.absences();
        let mut record = self.end_to_end();
        record.operations.extend(record.dropped.drain(..).map(instant_success));
        let mut originals = self.facts.record.operations.iter();
        for operation in &mut record.operations {
            let original = originals.next();
            if operation.stage != Stage::Load {
                continue;
            }
            if let Some(Operation { outcome: Outcome::Ok(_), returned: Some(at), .. }) = original {
                let delay = operation.returned.unwrap_or(*at).since(*at);
                operation.returned = Some(operation.invoked + delay);
                continue;
            }
            if let Some(first) = self.facts.record.operations.first() {
                operation.call = first.call.clone();
            }
            operation.returned = Some(operation.invoked);
            operation.outcome = if absences.contains(operation.invoked) {
                Outcome::Fail("".into())
            } else {
                Outcome::Ok(Reply::Done)
            };
        }
        record
    }

    /// The times in which some subscriber had lost its subscription.
    fn absences(&self) -> Intervals {
        let mut absences = vec![];
        for (_, subscriber) in self.facts.online() {
            let connections = Connections::of(subscriber);
            let returns = connections.all.iter().skip(1).map(|next| next.from).chain([NEVER]);
            let failed_at = connections.local_failure.map_or(NEVER, |(at, _)| at);
            for (connection, returned_at) in connections.all.iter().zip(returns) {
                if let Some((lost_at, _)) = connection.end {
                    absences.push(lost_at..returned_at.min(failed_at).max(lost_at));
                }
            }
        }
        absences.into_iter().collect()
    }
}

/// For each message of a subscriber's channel, when it first had it: by a delivery, or from the history.
fn first_arrivals(
    facts: &Facts,
    subscriber: &Subscriber,
    connections: &Connections,
) -> Vec<Option<Time>> {
    let own = subscriber.deliveries.iter().filter(|delivery| delivery.key == subscriber.key);
    let delivered = own.map(|delivery| (delivery.message, delivery.at));
    let filled =
        connections.fills.iter().flat_map(|(_, at, all)| all.iter().map(|one| (*one, *at)));
    let mut arrivals = vec![None::<Time>; facts.publications.channel(subscriber.key).len()];
    for (message, at) in delivered.chain(filled) {
        if let Some(position) = facts.publications.position(subscriber.key, message)
            && arrivals[position].is_none_or(|first| at < first)
        {
            arrivals[position] = Some(at);
        }
    }
    arrivals
}

/// Whether a subscriber was without a subscription at some time before a message arrived.
fn was_disconnected(connections: &Connections, publication: &Publication, arrived: Time) -> bool {
    let end = connections.latest(publication.sent).and_then(|connection| connection.end);
    end.is_some_and(|(at, _)| at < arrived)
}
