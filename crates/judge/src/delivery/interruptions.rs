//! Measures how long each subscriber receives no new message after a fault.
//!
//! A subscriber receives again when a message arrives that was sent after the injection (or the heal), and after the
//! subscriber came back from the disconnections before that one. A replay does not count, because new messages may
//! still not arrive. A later disconnection or silence is an interruption of its own, from when messages stopped
//! arriving.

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
        let publications = &self.facts.publications;
        let back = |lost| connections.all.iter().find(|c| c.from >= lost).map_or(NEVER, |c| c.from);
        let after = lost.map_or(from, back).max(from);
        let later =
            &subscriber.deliveries[subscriber.deliveries.partition_point(|d| d.at < after)..];
        let is_new = |key, message| publications.get(key, message).is_some_and(|p| p.sent >= after);
        let to = later.iter().find(|d| d.key == subscriber.key && is_new(d.key, d.message));
        let to = to.map(|delivery| delivery.at);
        let end = to.or(self.facts.subscriptions.drained).unwrap_or(self.load_end);
        let open = connections.latest(end).filter(|c| c.end.is_none_or(|(at, _)| at >= end));
        // While no message is on its way to a subscribed client, the system is not the one that keeps it waiting.
        let known = open.map_or(end, |connection| {
            let offered = publications.since(subscriber.key, from.max(connection.from));
            let last = offered[..offered.partition_point(|p| p.sent <= end)].last();
            match (to, offered.first(), last) {
                (_, _, None) => connection.from,
                (Some(_), Some(first), _) => connection.from.max(from) + end.since(first.sent),
                (_, _, Some(last)) => last.sent,
            }
        });
        let least = known.since(from);
        let excess = least.saturating_sub(self.spec.within.0);
        let has_failed = connections.local_failure.is_some_and(|(at, _)| at <= end);
        let is_local = has_failed || self.facts.stalled(from, end) >= excess;
        Interruption { subscriber: number, from, to, length: end.since(from), least, is_local }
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

    fn recovery(&self, window: Window<'a>, [origin, next]: [Time; 2]) -> Recovery<'a> {
        let Window { fault, injected, .. } = window;
        let healed = fault.healed.as_ref().map_or(next, |healed| healed.effective);
        let mut recovery =
            Recovery { fault, origin, disconnected: 0, helped_by: None, interruptions: vec![] };
        for &(number, subscriber, ref connections) in self.online {
            let ends = connections.ends().filter(|at| (injected.issued..next).contains(at));
            let measure =
                |from, lost| self.interruption((number, subscriber, connections), from, lost);
            let back = measure(origin, None).to.map_or(healed, |at| at.min(healed));
            let (during, later): (Vec<_>, Vec<_>) = ends.partition(|at| *at <= back);
            recovery.disconnected += usize::from(during.len() + later.len() > 0);
            let first = measure(origin, during.last().copied());
            // After a disconnection just before the end of the load, there may be no message to wait for.
            let silent_since =
                |at| self.first_unanswered(subscriber, at).unwrap_or(at).clamp(back, at);
            let later = later.into_iter().map(|at| measure(silent_since(at), Some(at)));
            let silences = self.silences(subscriber, first.to.unwrap_or(NEVER), next);
            let later = later.chain(silences.map(|from| measure(from, None)));
            let is_owed = self.first_unanswered(subscriber, NEVER).is_some();
            let least = self.spec.within.0.min(if is_owed { UNINTERRUPTED } else { Duration::MAX });
            let later: Vec<_> =
                later.filter(|other| other.to.is_some() || other.least > least).collect();
            if self.spec.from == Since::Injection && recovery.helped_by.is_none() {
                let is_silent_at = |heal: Time| {
                    let mut begun = later.iter().filter(|other| other.from + UNINTERRUPTED < heal);
                    begun.any(|other| other.to.is_none_or(|to| to >= heal))
                };
                let was_interrupted = !during.is_empty() || first.least > UNINTERRUPTED;
                recovery.helped_by = window.helped_by(
                    &self.facts.heals,
                    |heal| first.to.is_some_and(|to| to < heal) && !is_silent_at(heal),
                    |heal| was_interrupted || is_silent_at(heal),
                );
            }
            let longest =
                later.into_iter().chain([first]).max_by_key(|i| (i.to.is_none(), i.length));
            recovery.interruptions.extend(longest);
        }
        recovery
    }
}
