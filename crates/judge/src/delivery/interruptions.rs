//! Measures how long each subscriber receives no new message after a fault.
//!
//! A subscriber receives again when a message arrives that was sent after the injection (or the heal), and after the
//! subscriber came back from the disconnections before that one. A replay does not count, because new messages may
//! still not arrive. Nor does a message after which the subscriber keeps missing others. A later disconnection or
//! silence is an interruption of its own, from when messages stopped arriving.

use std::ops::Range;
use std::time::Duration;

use super::connections::Connections;
use super::{Facts, ReconnectCheck};
use crate::Code;
use crate::claims::return_time::{NoStart, Period, ReturnTime, Seen};
use crate::spec::Since;
use crate::times::window::Window;
use firedrill_record::history::deliveries::Subscriber;
use firedrill_record::history::{FaultSpan, Time};

/// A subscriber that receives again this soon after the next message was sent has not been interrupted. That leaves
/// room for the lag of a delivery on a busy machine.
pub const UNINTERRUPTED: Duration = Duration::from_millis(500);

const NEVER: Time = Time(u64::MAX);

/// The time in which a subscriber received no new message.
#[derive(Debug, Clone, Copy)]
pub struct Interruption {
    pub subscriber: usize,
    pub from: Time,
    /// `None`: it lasted until the end of the record.
    pub to: Option<Time>,
    /// Its length, as far as it is known.
    pub length: Duration,
    /// The length that remains if publishers had sent without pauses.
    pub least: Duration,
    /// Whether it might have been within the limit with a faster runner or client program.
    pub is_local: bool,
}

/// The effect of one fault on all subscribers.
pub struct Recovery<'a> {
    pub fault: &'a FaultSpan,
    /// The injection or the heal.
    pub origin: Time,
    pub disconnected: usize,
    /// The fault whose heal came before some subscriber received again.
    pub helped_by: Option<&'a FaultSpan>,
    /// The longest interruption of each subscriber.
    pub interruptions: Vec<Interruption>,
}

impl Recovery<'_> {
    pub fn longest(&self) -> Option<&Interruption> {
        self.interruptions.iter().max_by_key(|i| (i.to.is_none(), i.length))
    }
}

/// The effect of one fault on one subscriber.
struct Effect {
    /// The interruption that counts from the injection or the heal.
    first: Interruption,
    /// Whether a disconnection is part of the first interruption.
    is_first_disconnected: bool,
    /// The interruptions by later disconnections and silences, until the next fault.
    later: Vec<Interruption>,
    /// Whether the subscriber was disconnected at any time until the next fault.
    is_disconnected: bool,
}

impl Effect {
    /// Whether the first interruption ended before `heal`, and no later one was going on at that time.
    fn was_served_before(&self, heal: Time) -> bool {
        self.first.to.is_some_and(|to| to < heal) && !self.was_silent_again_at(heal)
    }

    /// Whether the fault interrupted the subscriber at once, or a later interruption was going on at `heal`.
    fn was_down_at(&self, heal: Time) -> bool {
        self.is_first_disconnected
            || self.first.least > UNINTERRUPTED
            || self.was_silent_again_at(heal)
    }

    fn was_silent_again_at(&self, at: Time) -> bool {
        self.later
            .iter()
            .any(|other| other.from + UNINTERRUPTED < at && other.to.is_none_or(|to| to >= at))
    }

    /// The longest interruption. One without an end counts as longer than all that ended.
    fn longest(&self) -> Option<Interruption> {
        self.later.iter().copied().chain([self.first]).max_by_key(|i| (i.to.is_none(), i.length))
    }
}

pub struct Observer<'a> {
    pub facts: &'a Facts<'a>,
    pub spec: &'a ReconnectCheck,
    /// See [`Facts::online`].
    pub online: &'a [(usize, &'a Subscriber, Connections<'a>)],
    /// The end of the load, after which no message is sent.
    pub load_end: Time,
}

impl<'a> Observer<'a> {
    /// Measures from `from` to the first new message. `lost`: when the subscriber was disconnected.
    fn interruption(
        &self,
        (number, subscriber, connections): (usize, &Subscriber, &Connections),
        from: Time,
        lost: Option<Time>,
    ) -> Interruption {
        let subscribed_at = match lost {
            Some(lost) => {
                let reconnection = connections.all.iter().find(|one| one.from >= lost);
                reconnection.map_or(NEVER, |connection| connection.from.max(from))
            }
            None => from,
        };
        let to = self.time_of_return(number, subscriber, subscribed_at);
        let end = to.or(self.facts.subscriptions.drained).unwrap_or(self.load_end);
        let least = self.earliest_end(subscriber, connections, from..end, to.is_some()).since(from);

        let excess = least.saturating_sub(self.spec.within.0);
        let has_failed = connections.local_failure.is_some_and(|(at, _)| at <= end);
        let is_local = has_failed || self.facts.stalled(from, end) >= excess;
        Interruption { subscriber: number, from, to, length: end.since(from), least, is_local }
    }

    /// When a subscriber received the first message that was sent at `from` or later, and stopped missing others.
    fn time_of_return(&self, number: usize, subscriber: &Subscriber, from: Time) -> Option<Time> {
        let (sent, arrived) = self.first_new_delivery(subscriber, from)?;
        let Some(series) = self.facts.lasting_losses().following(number, sent) else {
            return Some(arrived);
        };
        if series.is_open {
            return None;
        }
        self.first_new_delivery(subscriber, series.sent.end).map(|(_, arrived)| arrived)
    }

    /// Of the messages of its channel that were sent at `from` or later, the first to arrive at a subscriber: when it
    /// was sent, and when it arrived.
    fn first_new_delivery(&self, subscriber: &Subscriber, from: Time) -> Option<(Time, Time)> {
        let first_later = subscriber.deliveries.partition_point(|delivery| delivery.at < from);
        subscriber.deliveries[first_later..]
            .iter()
            .filter(|delivery| delivery.key == subscriber.key)
            .find_map(|delivery| {
                let sent = self.facts.publications.get(delivery.key, delivery.message)?.sent;
                (sent >= from).then_some((sent, delivery.at))
            })
    }

    /// When an interruption might have ended if publishers had sent without pauses. While no message is on its way to a
    /// subscribed client, the system is not the one that keeps it waiting. `has_received`: a message arrived at `end`.
    fn earliest_end(
        &self,
        subscriber: &Subscriber,
        connections: &Connections,
        Range { start, end }: Range<Time>,
        has_received: bool,
    ) -> Time {
        let Some(connection) = connections.latest(end) else { return end };
        if connection.end.is_some_and(|(closed_at, _)| closed_at < end) {
            return end;
        }
        let subscribed_at = start.max(connection.from);
        let later = self.facts.publications.since(subscriber.key, subscribed_at);
        let offered = &later[..later.partition_point(|publication| publication.sent <= end)];
        let (Some(first), Some(last)) = (offered.first(), offered.last()) else {
            return connection.from;
        };
        if has_received { subscribed_at + end.since(first.sent) } else { last.sent }
    }

    /// When the first acknowledged message was sent after the last delivery before `at`.
    fn first_unanswered(&self, subscriber: &Subscriber, at: Time) -> Option<Time> {
        let before =
            &subscriber.deliveries[..subscriber.deliveries.partition_point(|d| d.at <= at)];
        let later =
            self.facts.publications.since(subscriber.key, before.last().map_or(at, |d| d.at));
        later.iter().find(|p| p.acknowledged.is_some()).map(|publication| publication.sent)
    }

    /// The starts of the times between `from` and `next` in which messages were acknowledged, but none arrived.
    fn silences(
        &self,
        subscriber: &Subscriber,
        from: Time,
        next: Time,
    ) -> impl Iterator<Item = Time> {
        let later =
            &subscriber.deliveries[subscriber.deliveries.partition_point(|d| d.at < from)..];
        let ends = later.iter().skip(1).map(|delivery| delivery.at).chain([NEVER]);
        let pauses = later.iter().map(|delivery| delivery.at).zip(ends);
        let pauses = pauses.take_while(move |(start, _)| *start < next);
        pauses.filter(|(start, end)| end.since(*start) > UNINTERRUPTED).filter_map(
            move |(start, end)| {
                let start = self.first_unanswered(subscriber, start)?;
                // A pause that lasts into the next fault counts only if it is too long without that fault.
                let least =
                    if end <= next || end == NEVER { UNINTERRUPTED } else { self.spec.within.0 };
                (end.min(next).since(start) > least).then_some(start)
            },
        )
    }

    /// Measures the time until all subscribers received again after a fault.
    pub fn time_until_back(
        &self,
        window: Window<'a>,
    ) -> Result<ReturnTime<Recovery<'a>>, NoStart<'a>> {
        let period = Period::after(self.facts.record, window.fault, self.spec.from, self.load_end)?;
        Ok(period.time_until_back(self.spec.within.0, |origin, next| {
            let recovery = self.recovery(window, [origin, next]);
            let certain = recovery.interruptions.iter().filter(|i| !i.is_local);
            let down_until = origin + certain.map(|i| i.least).max().unwrap_or_default();
            match recovery.longest().copied() {
                Some(Interruption { to: Some(_), length, .. }) => {
                    Seen::back(down_until, origin + length, recovery)
                }
                _ => Seen::not_back(down_until, Code::TooShort, recovery),
            }
        }))
    }

    /// Measures the effect of a fault on all subscribers, from `origin` until the `next` fault.
    fn recovery(&self, window: Window<'a>, [origin, next]: [Time; 2]) -> Recovery<'a> {
        let mut disconnected = 0;
        let mut helped_by = None;
        let mut interruptions = vec![];
        for &(number, subscriber, ref connections) in self.online {
            let effect = self.effect((number, subscriber, connections), window, [origin, next]);
            if effect.is_disconnected {
                disconnected += 1;
            }
            if self.spec.from == Since::Injection && helped_by.is_none() {
                helped_by = window.helped_by(
                    &self.facts.heals,
                    |heal| effect.was_served_before(heal),
                    |heal| effect.was_down_at(heal),
                );
            }
            interruptions.extend(effect.longest());
        }
        Recovery { fault: window.fault, origin, disconnected, helped_by, interruptions }
    }

    /// Measures the effect of a fault on one subscriber, from `origin` until the `next` fault.
    fn effect(
        &self,
        observed: (usize, &Subscriber, &Connections),
        window: Window,
        [origin, next]: [Time; 2],
    ) -> Effect {
        let (_, subscriber, connections) = observed;
        // The disconnections until the first new message, or until the heal, belong to the first interruption.
        let healed = window.fault.healed.as_ref().map_or(next, |healed| healed.effective);
        let first_message = self.first_new_delivery(subscriber, origin).map(|(_, at)| at);
        let back = first_message.map_or(healed, |at| at.min(healed));
        let (first_ends, later_ends): (Vec<Time>, Vec<Time>) = connections
            .ends()
            .filter(|at| (window.injected.issued..next).contains(at))
            .partition(|at| *at <= back);
        let first = self.interruption(observed, origin, first_ends.last().copied());

        let mut later = vec![];
        for &lost in &later_ends {
            let silent_since = self.first_unanswered(subscriber, lost).unwrap_or(lost);
            later.push(self.interruption(observed, silent_since.clamp(back, lost), Some(lost)));
        }
        for from in self.silences(subscriber, first.to.unwrap_or(NEVER), next) {
            later.push(self.interruption(observed, from, None));
        }
        // After a disconnection just before the end of the load, there may be no message to wait for.
        let within = self.spec.within.0;
        let is_owed_message = self.first_unanswered(subscriber, NEVER).is_some();
        let tolerated = if is_owed_message { within.min(UNINTERRUPTED) } else { within };
        later.retain(|other| other.to.is_some() || other.least > tolerated);

        Effect {
            first,
            is_first_disconnected: !first_ends.is_empty(),
            later,
            is_disconnected: !first_ends.is_empty() || !later_ends.is_empty(),
        }
    }
}
