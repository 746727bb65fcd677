//! Follows which of the latest messages have reached their subscribers, for the steady state and the end of the load.
//!
//! Like the tail, this is an estimate. It never decides a verdict.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use firedrill_record::history::deliveries::{Entry, SubscriberEvent};
use firedrill_record::history::{Key, Message, Time};

/// A message that arrives within this time after its acknowledgement is in time, as with the default `window`.
const IN_TIME: Duration = Duration::from_secs(1);
/// So is one that takes at most this many times the median of the steady state. With polling, that is two intervals.
const USUAL_LAGS: u32 = 4;
/// How long a message is followed. That is longer than any usual window of the steady state.
const KEPT: Duration = Duration::from_secs(60);

/// The state of an acknowledged message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Its subscribers had it in time, the last one at this time.
    Received(Time),
    Pending,
    Missed,
}

/// The arrivals of one message.
#[derive(Debug, Default)]
struct Receipt {
    acknowledged: Option<Time>,
    /// One bit for each subscriber of its channel, until all have it.
    receivers: Vec<u64>,
    count: u32,
    completed: Option<Time>,
}

/// How the subscribers were served before the first fault.
#[derive(Debug, Clone, Copy)]
struct Usual {
    /// The time after its acknowledgement in which a message has to arrive.
    lag_max: Duration,
    /// The share of the messages that did.
    share: f64,
    subscribed: usize,
}

/// The latest messages, and the subscribers that stay online.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    /// The channels below this one have such subscribers.
    online_keys: Key,
    /// The subscribers of each channel.
    each: u32,
    /// How many of them have to receive a message.
    needed: u32,
    is_subscribed: Vec<bool>,
    messages: HashMap<Message, Receipt>,
    /// The same messages with the times at which they were sent, in order.
    order: VecDeque<(Time, Message)>,
    /// `None`: the steady state is not over.
    usual: Option<Usual>,
}

impl Receipts {
    pub fn observe(&mut self, entry: &Entry) {
        match entry {
            Entry::Subscribers { keys, each } => {
                self.online_keys = *keys;
                self.each = *each;
                self.needed = *each;
                self.is_subscribed = vec![false; (keys * each) as usize];
            }
            // A server may choose one device of a user.
            Entry::Direct { offline_from } => {
                self.online_keys = *offline_from;
                self.needed = 1;
                self.is_subscribed.truncate((offline_from * self.each) as usize);
            }
            Entry::Events(events) => {
                for (number, _, event) in events {
                    let Some(flag) = self.is_subscribed.get_mut(*number as usize) else { continue };
                    match event {
                        SubscriberEvent::Subscribed { .. } => *flag = true,
                        SubscriberEvent::Disconnected { .. } => *flag = false,
                        _ => {}
                    }
                }
            }
            Entry::Deliveries(rows) => {
                for &(number, at, key, sender, sequence) in rows {
                    if key < self.online_keys && number / self.each == key {
                        self.add_arrival(number % self.each, Message { sender, sequence }, at);
                    }
                }
            }
            _ => {}
        }
    }

    fn add_arrival(&mut self, position: u32, message: Message, at: Time) {
        let Some(receipt) = self.messages.get_mut(&message) else { return };
        if receipt.completed.is_some() {
            return;
        }
        receipt.receivers.resize(self.each.div_ceil(64) as usize, 0);
        let word = &mut receipt.receivers[position as usize / 64];
        let bit = 1 << (position % 64);
        receipt.count += u32::from(*word & bit == 0);
        *word |= bit;
        if receipt.count == self.needed {
            receipt.completed = Some(at);
            receipt.receivers = vec![];
        }
    }

    /// Begins to follow a message, if its channel has subscribers.
    pub fn add_sent(&mut self, key: Key, message: Message, at: Time) {
        if key >= self.online_keys {
            return;
        }
        self.messages.insert(message, Receipt::default());
        self.order.push_back((at, message));
        while let Some((_, oldest)) = self.order.pop_front_if(|(sent, _)| *sent + KEPT < at) {
            self.messages.remove(&oldest);
        }
    }

    pub fn add_acknowledgement(&mut self, message: Message, at: Time) {
        if let Some(receipt) = self.messages.get_mut(&message) {
            receipt.acknowledged = Some(at);
        }
    }

    /// `None`: the message is not followed, or was not acknowledged.
    pub fn progress(&self, message: Message, now: Time) -> Option<Progress> {
        let receipt = self.messages.get(&message)?;
        let acknowledged = receipt.acknowledged?;
        let deadline = acknowledged + self.usual.map_or(IN_TIME, |usual| usual.lag_max);
        Some(match receipt.completed {
            Some(at) if at <= deadline => Progress::Received(at.max(acknowledged)),
            None if now <= deadline => Progress::Pending,
            _ => Progress::Missed,
        })
    }

    /// Takes the time until now as the steady state.
    pub fn end_steady_state(&mut self, now: Time) {
        let lag = |receipt: &Receipt| Some(receipt.completed?.since(receipt.acknowledged?));
        let mut lags: Vec<Duration> = self.messages.values().filter_map(lag).collect();
        lags.sort_unstable();
        let median = lags.get(lags.len() / 2).copied().unwrap_or_default();
        let lag_max = IN_TIME.max(median * USUAL_LAGS);
        let usual = Usual { lag_max, share: 1.0, subscribed: self.subscribed() };
        self.usual = Some(usual);

        let (missed, decided) = self.count_missed(KEPT, now);
        self.usual = Some(Usual { share: 1.0 - missed as f64 / decided.max(1) as f64, ..usual });
    }

    /// The share of the messages that reached their subscribers in the steady state.
    pub fn usual_share(&self) -> f64 {
        self.usual.map_or(1.0, |usual| usual.share)
    }

    fn subscribed(&self) -> usize {
        self.is_subscribed.iter().filter(|is_subscribed| **is_subscribed).count()
    }

    /// Of the messages in the last `window` whose time is over: how many were missed, and their number.
    fn count_missed(&self, window: Duration, now: Time) -> (usize, usize) {
        let end = now - self.usual.map_or(IN_TIME, |usual| usual.lag_max);
        let recent = self.order.iter().rev().skip_while(|(sent, _)| *sent > end);
        let recent = recent.take_while(|(sent, _)| *sent + window >= end);
        let decided: Vec<_> = recent.filter_map(|(_, one)| self.progress(*one, now)).collect();
        (decided.iter().filter(|one| **one == Progress::Missed).count(), decided.len())
    }

    /// Returns why the subscribers are not served as in the steady state, by the messages of the last `window`.
    pub fn objection(&self, window: Duration, now: Time) -> Option<String> {
        let usual = self.usual?;
        let absent = usual.subscribed.saturating_sub(self.subscribed());
        if absent > 0 {
            return Some(format!("{absent} of {} subscribers are not back", usual.subscribed));
        }
        let (missed, decided) = self.count_missed(window, now);
        let expected = decided as f64 * (1.0 - usual.share);
        // Chance explains two standard deviations.
        (missed as f64 > expected + 2.0 * expected.sqrt()).then(|| {
            format!("{missed} of {decided} messages did not reach all subscribers in time")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Time {
        Time(ms * 1_000_000)
    }

    /// Sends a message every 100 ms to one channel with two subscribers. `receivers` has those that get each one.
    fn send(all: &mut Receipts, numbers: std::ops::Range<u32>, receivers: fn(u32) -> Vec<u32>) {
        for sequence in numbers {
            let message = Message { sender: 0, sequence };
            let sent = at(u64::from(sequence) * 100);
            all.add_sent(0, message, sent);
            all.add_acknowledgement(message, sent);
            let rows = receivers(sequence).into_iter().map(|one| (one, sent, 0, 0, sequence));
            all.observe(&Entry::Deliveries(rows.collect()));
        }
    }

    fn objection(before: fn(u32) -> Vec<u32>, after: fn(u32) -> Vec<u32>) -> Option<String> {
        let mut all = Receipts::default();
        all.observe(&Entry::Subscribers { keys: 1, each: 2 });
        send(&mut all, 0..50, before);
        all.end_steady_state(at(5_000));
        send(&mut all, 50..100, after);
        all.objection(Duration::from_secs(2), at(10_050))
    }

    #[test]
    fn copies_do_not_stand_for_another_subscriber() {
        assert_eq!(objection(|_| vec![0, 1], |_| vec![1, 0]), None);
        let expected = "20 of 20 messages did not reach all subscribers in time";
        assert_eq!(objection(|_| vec![0, 1], |_| vec![0, 0]).unwrap(), expected);
    }

    #[test]
    fn losses_of_the_steady_state_are_allowed() {
        let lossy = |number| if number % 10 == 0 { vec![0] } else { vec![0, 1] };
        assert_eq!(objection(lossy, lossy), None);
        assert!(objection(lossy, |number| vec![number % 2]).is_some());
    }
}
