//! Compares the deliveries of one subscriber with the messages of its channel.

use std::time::Duration;

use foldhash::HashMap;

use super::connections::Connections;
use super::interruptions::UNINTERRUPTED;
use super::publications::Publication;
use super::{DeliveryCheck, DeliveryGuarantee, Facts, Order, gaps};
use crate::spec::Since;
use crate::times::intervals::length;
use crate::times::window::Window;
use firedrill_record::history::deliveries::{Delivery, Role, Stored, Subscriber};
use firedrill_record::history::{FaultKind, Key, Message, Outcome, Time};

/// A message may be on its way to a device for this long while the device goes offline. Real users leave at such
/// moments too, but what happens then is not an effect of a fault.
const DEPARTURE: Duration = Duration::from_millis(250);

/// The kinds of problems, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The message was never sent.
    Phantom,
    WrongChannel,
    /// The message arrived although its publication had failed.
    Refused,
    /// The subscriber has no subscription at the end.
    Disconnected,
    /// The subscriber received none of the messages after the last fault, or none for `within` at the end.
    Silent,
    /// The subscriber has kept missing messages after the last heal, for `within` and until the end.
    KeepsMissing,
    /// No late joiner of the channel got a subscription that works.
    LockedOut,
    /// No subscriber received the message.
    Lost,
    /// The server's history lacks the message at the end.
    Unstored,
    /// The message is missing within a gap, and the history lacked it, too.
    Unfilled,
    /// The message is missing within a gap, and the client cannot fetch it from a history.
    Unfetched,
    /// Other subscribers received the message.
    Missed,
    /// An offline subscriber did not receive the message.
    MissedOffline,
    /// The message has the cursor of an earlier one.
    CursorReused,
    /// A message of unknown outcome reached only other subscribers.
    Partial,
    Duplicate,
    OutOfOrder,
    Late,
    /// The message is missing, and the check `data-loss` judges that.
    DataLoss,
    /// The message took longer than `within`, but only because the subscriber was disconnected.
    AfterReconnection,
    /// The message is missing within an announced gap.
    InGap,
    /// The subscriber received nothing before the first fault.
    NeverReceived,
    /// The message is missing, but its time was not over.
    Pending,
    /// Too few messages were sent after the last fault, or at the end, to show that the subscriber is back.
    Untested,
    /// The subscriber still missed messages at the end, but not yet for `within`.
    StillMissing,
}

/// A problem of one subscriber.
#[derive(Debug, Clone, Copy)]
pub struct Problem {
    pub kind: Kind,
    pub subscriber: usize,
    /// The message, with the channel to which it was sent.
    pub message: Option<(Key, Message)>,
    /// The arrival of the message; if it is missing, when it was sent.
    pub at: Time,
    /// For [`Kind::OutOfOrder`]: the later message that had arrived before. For [`Kind::CursorReused`]: the earlier
    /// one.
    pub other: Option<Message>,
    /// Whether the runner or the client program may be the cause.
    pub is_local: bool,
    /// The position of a history among the stored ones, if the problem is in that, and not at the subscriber.
    pub listing: Option<usize>,
}

/// One subscriber, and the limits for it.
pub struct Inspection<'a> {
    pub facts: &'a Facts<'a>,
    pub spec: &'a DeliveryCheck,
    pub number: usize,
    pub subscriber: &'a Subscriber,
    pub connections: Connections<'a>,
}

/// The first arrivals of a channel's messages at a subscriber.
pub struct Arrivals {
    /// By position in the channel.
    pub times: Vec<Option<Time>>,
    /// The positions, in the order of arrival.
    pub order: Vec<usize>,
}

impl Inspection<'_> {
    pub fn problem(&self, kind: Kind, message: Option<(Key, Message)>, at: Time) -> Problem {
        // A client that has failed does not know what it had received. It cannot invent messages, though.
        let has_failed = self.connections.local_failure.is_some();
        let is_local = has_failed && (Kind::Disconnected..=Kind::Late).contains(&kind);
        Problem { kind, subscriber: self.number, message, at, other: None, is_local, listing: None }
    }

    pub fn is_offline(&self) -> bool {
        self.connections.role == Role::Offline
    }

    pub fn channel(&self) -> &[Publication<'_>] {
        self.facts.publications.channel(self.subscriber.key)
    }

    /// Reports all problems. `received`: when any subscriber first had each message.
    pub fn check(&self, received: &[Option<Time>], mut report: impl FnMut(Problem)) -> Arrivals {
        let arrivals = self.check_deliveries(&mut report);
        self.check_losses(&arrivals, received, &mut report);
        self.check_presence(&arrivals).into_iter().for_each(report);
        arrivals
    }

    /// Reports the problems of the messages that have arrived.
    pub fn check_deliveries(&self, report: &mut impl FnMut(Problem)) -> Arrivals {
        let channel = self.channel();
        let mut arrivals = Arrivals { times: vec![None; channel.len()], order: vec![] };
        // For each publisher: of its messages that have arrived, the one that it sent last.
        let mut newest: HashMap<_, &Publication> = HashMap::default();
        let judged_from = self.judged_from();
        for &Delivery { at, key, message, .. } in &self.subscriber.deliveries {
            let problem = |kind| self.problem(kind, Some((key, message)), at);
            let position = match self.facts.publications.position(key, message) {
                Some(position) if key == self.subscriber.key => position,
                found => {
                    report(problem(found.map_or(Kind::Phantom, |_| Kind::WrongChannel)));
                    continue;
                }
            };
            if channel[position].sent < judged_from {
                continue;
            }
            if arrivals.times[position].is_some() {
                report(problem(Kind::Duplicate));
                continue;
            }
            arrivals.times[position] = Some(at);
            arrivals.order.push(position);
            let publication = &channel[position];
            if matches!(publication.operation.outcome, Outcome::Fail(_)) {
                report(problem(Kind::Refused));
            }
            let newest = newest.entry(message.sender).or_insert(publication);
            if publication.arrives_out_of_order(newest) && self.spec.order == Order::Publisher {
                report(Problem { other: Some(newest.message), ..problem(Kind::OutOfOrder) });
            }
            let Some(acknowledged) = publication.acknowledged else { continue };
            if let Some(late) = self.lateness(publication, at) {
                report(late);
            } else if at.since(self.counts_from(acknowledged, at)) > self.spec.within.0
                && !self.is_offline()
            {
                report(problem(Kind::AfterReconnection));
            }
        }
        arrivals
    }

    /// The problem of a message that has arrived at this time, if that was too late.
    fn lateness(&self, publication: &Publication, at: Time) -> Option<Problem> {
        let acknowledged = publication.acknowledged?;
        let excess = self.waited(acknowledged, at).saturating_sub(self.spec.within.0);
        (!excess.is_zero()).then(|| {
            let late = self.problem(Kind::Late, Some((publication.key, publication.message)), at);
            let is_local = late.is_local || self.facts.stalled(acknowledged, at) >= excess;
            Problem { is_local, ..late }
        })
    }

    /// The acknowledgement, or with `from: heal`, the end of the faults that began before the message was late.
    fn counts_from(&self, acknowledged: Time, at: Time) -> Time {
        let faults =
            Window::all(self.facts.record).take_while(|_| self.spec.from == Some(Since::Heal));
        faults.map(|fault| fault.time()).fold(acknowledged, |from, fault| {
            if fault.start <= from + self.spec.within.0 {
                from.max(fault.end.min(at))
            } else {
                from
            }
        })
    }

    /// The time that counts against `within`, for a message that arrives, or is still missing, at `at`.
    ///
    /// It pauses without a subscription, so further reconnections do not reset it. If the connection at the time of the
    /// acknowledgement ends without the message, it counts only until a fault can have broken it.
    pub fn waited(&self, acknowledged: Time, at: Time) -> Duration {
        let acknowledged = self.counts_from(acknowledged, at);
        let subscribed = |from, to| self.connections.subscribed_time(from, to);
        match self.connections.latest(acknowledged).map(|connection| connection.end) {
            Some(None) => at.since(acknowledged),
            Some(Some((end, _))) if (acknowledged..at).contains(&end) => {
                // A connection that an injection has just closed was intact until then.
                let mut injections = self.facts.record.faults.iter().flat_map(|f| &f.injected);
                let cause =
                    injections.find(|c| (c.issued..=c.effective + UNINTERRUPTED).contains(&end));
                // A newcomer also leaves at a heal, which may coincide with the next injection.
                let cause = if self.connections.is_newcomer { None } else { cause };
                let mut steps = self.facts.replacements.iter();
                let step = steps.find(|[from, to]| (*from..=*to + UNINTERRUPTED).contains(&end));
                let broken = cause.map(|cause| cause.issued).or(step.map(|[from, _]| *from));
                let broken = broken.unwrap_or_else(|| self.first_disturbance(acknowledged));
                broken.min(end).since(acknowledged) + subscribed(end, at)
            }
            _ => subscribed(acknowledged, at),
        }
    }

    /// The start of the first fault that was active after the last delivery before this time.
    fn first_disturbance(&self, at: Time) -> Time {
        let deliveries = &self.subscriber.deliveries;
        let last = deliveries[..deliveries.partition_point(|delivery| delivery.at <= at)].last();
        let last = last.map_or(self.judged_from(), |delivery| delivery.at);
        // Between its steps, a deploy disturbs nothing.
        let steps =
            self.facts.replacements.iter().filter(|[_, to]| *to >= last).map(|[from, _]| *from);
        let faults =
            self.facts.record.faults.iter().filter(|fault| fault.kind() != FaultKind::Deploy);
        let faults =
            faults.filter(|f| f.healed.as_ref().is_none_or(|healed| healed.effective >= last));
        faults
            .filter_map(|f| Some(f.injected.as_ref()?.issued))
            .chain(steps)
            .min()
            .unwrap_or(Time(u64::MAX))
    }

    /// Whether a direct message was on its way while its recipient went offline.
    fn crosses_departure(&self, publication: &Publication, acknowledged: Time) -> bool {
        let is_near = |left: &Time| {
            publication.sent <= *left + DEPARTURE && *left <= acknowledged + DEPARTURE
        };
        self.facts.subscriptions.is_direct && self.connections.departures.iter().any(is_near)
    }

    /// Reports the messages that have not arrived.
    fn check_losses(
        &self,
        arrivals: &Arrivals,
        received: &[Option<Time>],
        report: &mut impl FnMut(Problem),
    ) {
        let Some(first) = self.connections.all.first() else { return };
        let channel = self.channel();
        let is_newcomer = self.connections.is_newcomer;
        let gaps = &self.connections.gaps;
        let in_gap = if gaps.is_empty() {
            vec![false; channel.len()]
        } else {
            gaps::explained(channel, &arrivals.times, gaps)
        };
        let filled = self.filled_messages();
        let can_fill_gaps = self.can_fill_gaps();
        // A message that was already on its way may have been distributed before the subscription.
        let due_from = if is_newcomer { self.newcomer_due_from(arrivals) } else { first.from };

        for (position, publication) in channel.iter().enumerate() {
            if publication.sent < due_from || arrivals.times[position].is_some() {
                continue;
            }
            // A message of unknown outcome is due when it has reached another subscriber.
            let is_unknown = matches!(publication.operation.outcome, Outcome::Unknown(_));
            let reached = if is_unknown && !is_newcomer { received[position] } else { None };
            let Some(acknowledged) = publication.acknowledged.or(reached) else { continue };

            let is_in_gap = in_gap[position];
            if is_in_gap
                && let Some(filled_at) = filled.get(&publication.message)
                && let Some(late) = self.lateness(publication, *filled_at)
            {
                report(late);
            }
            if self.crosses_departure(publication, acknowledged) {
                continue;
            }
            if (is_newcomer || is_unknown) && !self.is_overdue(acknowledged) {
                continue;
            }
            if is_in_gap && is_unknown {
                continue;
            }

            let kind = if is_unknown {
                Kind::Partial
            } else if !is_in_gap {
                self.classify_loss(acknowledged, received[position].is_some())
            } else if can_fill_gaps && !filled.contains_key(&publication.message) {
                if self.has_read_history_after_gaps() || self.is_overdue(acknowledged) {
                    Kind::Unfilled
                } else {
                    Kind::Pending
                }
            } else if self.has_no_way_to_fetch() {
                Kind::Unfetched
            } else if self.counts_gaps() {
                Kind::InGap
            } else {
                continue;
            };
            let message = Some((publication.key, publication.message));
            report(self.problem(kind, message, publication.sent));
        }
    }

    /// The messages that the subscriber has read from the history, each with the end of the first read that had it.
    fn filled_messages(&self) -> HashMap<Message, Time> {
        let mut filled: HashMap<Message, Time> = HashMap::default();
        for &(_, at, messages) in &self.connections.fills {
            for message in messages {
                filled.entry(*message).or_insert(at);
            }
        }
        filled
    }

    /// Whether the subscriber has a history to read, and that of its channel is not cut.
    fn can_fill_gaps(&self) -> bool {
        let listings = &self.facts.subscriptions.stored;
        let is_cut = listings
            .iter()
            .any(|one| one.key == self.subscriber.key && matches!(one.stored, Stored::Cut(_)));
        !self.connections.is_newcomer && !listings.is_empty() && !is_cut
    }

    /// Whether a gap loses messages for this subscriber: the client has no history, and the check allows no gap.
    fn has_no_way_to_fetch(&self) -> bool {
        let subscriptions = self.facts.subscriptions;
        subscriptions.drained.is_some()
            && subscriptions.stored.is_empty()
            && self.spec.announced_gaps.is_none()
            && self.spec.guarantee != DeliveryGuarantee::AtMostOnce
    }

    /// Whether the subscriber has read the history after its last gap, which fills all of its gaps.
    fn has_read_history_after_gaps(&self) -> bool {
        let Some((gap_at, _)) = self.connections.gaps.last() else { return true };
        self.connections.fills.last().is_some_and(|(read_from, ..)| read_from >= gap_at)
    }

    /// Whether the time for a missing message was over when the subscriptions were drained.
    fn is_overdue(&self, acknowledged: Time) -> bool {
        let Some(end) = self.facts.subscriptions.drained else { return false };
        // The time does not pause for a subscriber that never came back.
        let is_gone = self.connections.all.last().is_some_and(|last| last.end.is_some());
        let waited = if is_gone && !self.connections.is_newcomer {
            end.since(acknowledged)
        } else {
            self.waited(acknowledged, end)
        };
        waited >= self.spec.within.0
    }

    /// The problem of an acknowledged message that is missing outside the announced gaps.
    fn classify_loss(&self, acknowledged: Time, has_reached_others: bool) -> Kind {
        if !self.is_overdue(acknowledged) {
            return Kind::Pending;
        }
        // Where losses are allowed, those of offline users would hide the others.
        let is_lost_direct_message = self.facts.subscriptions.is_direct
            && !has_reached_others
            && self.spec.guarantee != DeliveryGuarantee::AtMostOnce;
        if self.is_offline() && !is_lost_direct_message {
            Kind::MissedOffline
        } else if has_reached_others {
            Kind::Missed
        } else {
            Kind::Lost
        }
    }

    /// Whether its announced gaps count. Those of offline subscribers and late joiners are to be expected.
    pub fn counts_gaps(&self) -> bool {
        matches!(self.connections.role, Role::Regular | Role::Newcomer)
    }

    /// Reports a subscriber without evidence that it received messages both before and after the faults.
    fn check_presence(&self, arrivals: &Arrivals) -> Option<Problem> {
        if self.connections.is_newcomer {
            return self.check_newcomer(arrivals);
        }
        let problem = |kind, at| Some(self.problem(kind, None, at));
        let faults = &self.facts.record.faults;
        let first_fault = faults.iter().filter_map(|f| Some(f.injected.as_ref()?.issued)).min();
        let first_arrival = arrivals.order.first().and_then(|position| arrivals.times[*position]);
        if first_arrival.is_none_or(|at| first_fault.is_some_and(|fault| at > fault)) {
            return problem(Kind::NeverReceived, first_fault.unwrap_or_default());
        }

        let drained = self.facts.subscriptions.drained?;
        let last_connection = self.connections.all.last()?;
        if let Some((disconnected_at, _)) = last_connection.end
            && drained.since(disconnected_at) >= self.spec.within.0
            && !self.may_stay_away(arrivals, disconnected_at)
        {
            return problem(Kind::Disconnected, disconnected_at);
        }

        // Even `at-most-once` does not allow a subscription to stop for good.
        let newest_position = *arrivals.order.iter().max()?;
        let newest_sent = self.channel()[newest_position].sent;
        let silent_since = newest_sent.max(last_connection.from);
        if let Some(length) = self.offered(silent_since) {
            if length >= self.spec.within.0 {
                return problem(Kind::Silent, silent_since);
            }
            if length > UNINTERRUPTED {
                return problem(Kind::Untested, silent_since);
            }
        }

        // It may have returned after the load, to an announced gap.
        if self.is_offline() {
            return None;
        }
        self.check_presence_after_faults(arrivals, newest_sent, first_fault)
            .or_else(|| self.check_lasting_losses(arrivals, last_connection.from))
    }

    /// Reports losses that go on after the last heal, although the subscriber receives again. `at-most-once` excuses
    /// only those of a fault.
    fn check_lasting_losses(&self, arrivals: &Arrivals, subscribed_at: Time) -> Option<Problem> {
        if self.spec.guarantee != DeliveryGuarantee::AtMostOnce {
            return None;
        }
        let from =
            Window::all(self.facts.record).map(|fault| fault.end()).max()?.max(subscribed_at);
        let received = arrivals.order.iter().map(|position| self.channel()[*position].sent);
        let resumed_at = received.filter(|sent| *sent >= from).min()?;
        let losses = self.facts.lasting_losses();
        let series = losses.at_end(self.number, resumed_at)?;
        if length(&series.sent) >= self.spec.within.0 {
            return Some(self.problem(Kind::KeepsMissing, None, series.sent.start));
        }
        // A short series counts only if it has lasted since the fault.
        let first = losses.following(self.number, resumed_at).filter(|first| first.is_open)?;
        Some(self.problem(Kind::StillMissing, None, first.sent.start))
    }

    /// Whether the subscriber received the last message, and was disconnected only after the load. It need not come
    /// back then: without messages, the backoff only grows.
    fn may_stay_away(&self, arrivals: &Arrivals, disconnected_at: Time) -> bool {
        let last = self.channel().iter().rposition(|one| one.acknowledged.is_some());
        let has_last = last.is_some_and(|position| arrivals.times[position].is_some());
        let load_end = self.facts.record.load.and_then(|load| load.ended);
        has_last && load_end.is_some_and(|load_end| disconnected_at > load_end)
    }

    /// Reports a subscriber that received no message from after the last fault. `newest_sent`: when the newest message
    /// that it received was sent.
    fn check_presence_after_faults(
        &self,
        arrivals: &Arrivals,
        newest_sent: Time,
        first_fault: Option<Time>,
    ) -> Option<Problem> {
        let within = self.spec.within.0;
        let faults = &self.facts.record.faults;
        let last_heal = faults.iter().filter_map(|f| Some(f.healed.as_ref()?.effective)).max();
        let last_injection =
            faults.iter().filter_map(|f| Some(f.injected.as_ref()?.effective)).max();

        // A channel that takes no message any more shows nothing about its subscribers.
        let sent =
            self.facts.publications.since(self.subscriber.key, last_heal.unwrap_or_default());
        let first_refused = sent
            .iter()
            .rev()
            .take_while(|one| one.acknowledged.is_none() && one.sent > newest_sent)
            .last();
        if let Some(first) = first_refused
            && let Some(last) = sent.last()
            && last.sent.since(first.sent) >= within
        {
            return Some(self.problem(Kind::Untested, None, first.sent));
        }

        // If the load ends with the last fault, the messages during that fault have to suffice.
        for start in [last_heal, last_injection].into_iter().flatten() {
            let later = self.facts.publications.since(self.subscriber.key, start);
            let later_arrivals = &arrivals.times[arrivals.times.len() - later.len()..];
            if later_arrivals.iter().any(Option::is_some) {
                return None;
            }
            if let Some(length) = self.offered(start) {
                let kind = if length >= within { Kind::Silent } else { Kind::Untested };
                return Some(self.problem(kind, None, start));
            }
        }
        first_fault.map(|at| self.problem(Kind::Untested, None, at))
    }

    /// The time from the first to the last acknowledged message that was sent after `start`, if there is one.
    pub fn offered(&self, start: Time) -> Option<Duration> {
        let later = self.facts.publications.since(self.subscriber.key, start).iter();
        let mut times =
            later.filter(|p| p.acknowledged.is_some() && p.sent > start).map(|p| p.sent);
        let first = times.next()?;
        Some(times.next_back().unwrap_or(first).since(first))
    }
}

impl Kind {
    /// Whether one device can have this problem although another one has received the message in time.
    pub fn is_about_a_device(self) -> bool {
        self <= Kind::Refused || matches!(self, Kind::Duplicate | Kind::OutOfOrder)
    }

    /// Whether an acknowledged message is missing somewhere.
    pub fn is_loss(self) -> bool {
        (Kind::Lost..=Kind::MissedOffline).contains(&self)
    }

    /// Whether this problem violates the check.
    pub fn violates(self, spec: &DeliveryCheck) -> bool {
        let may_lose = spec.guarantee == DeliveryGuarantee::AtMostOnce;
        match self {
            Kind::Partial => !may_lose && spec.order == Order::Total,
            Kind::Duplicate => spec.guarantee != DeliveryGuarantee::AtLeastOnce,
            kind if kind.is_loss() => !may_lose,
            kind => kind <= Kind::Late,
        }
    }
}
