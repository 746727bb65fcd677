//! Finds the messages that have tested the way back: those that were acknowledged while a subscriber was away.

use super::Facts;
use super::connections::Connections;
use super::totals::is_member;
use crate::times::window::Window;
use firedrill_record::history::deliveries::{Role, Subscriber};
use firedrill_record::history::{FaultSpan, Key, Record, Time};

/// Whether a message to the channel was sent and acknowledged between two times.
fn has_message(facts: &Facts, key: Key, [from, to]: [Time; 2]) -> bool {
    let later = facts.publications.since(key, from).iter();
    later.take_while(|p| p.sent < to).flat_map(|p| p.acknowledged).any(|at| at < to)
}

/// The times between the subscriptions of a subscriber.
fn absences(subscriber: &Subscriber) -> Vec<[Time; 2]> {
    let all = Connections::of(subscriber).all;
    all.windows(2).filter_map(|two| Some([two[0].end?.0, two[1].from])).collect()
}

/// Whether a regular subscriber was disconnected, and came back.
pub(super) fn has_reconnection(facts: &Facts) -> bool {
    let mut all = facts.subscriptions.subscribers.iter();
    all.any(|one| one.role == Role::Regular && !absences(one).is_empty())
}

/// Whether faults have disconnected subscribers, and no message had to be replayed to any.
pub(super) fn is_untested(facts: &Facts) -> bool {
    let needs_replay = |(_, one): (usize, &Subscriber)| {
        is_member(facts, one)
            && absences(one).into_iter().any(|absence| has_message(facts, one.key, absence))
    };
    Window::all(facts.record).next().is_some()
        && has_reconnection(facts)
        && !facts.subscribers().any(needs_replay)
}

/// The faults at whose start no message waited for an offline subscriber.
pub(crate) fn faults_without_backlog(record: &Record) -> Vec<&FaultSpan> {
    let Some(subscriptions) = &record.subscriptions else { return vec![] };
    let facts = Facts::new(record, subscriptions);
    let offline = facts.subscribers().map(|(_, one)| one).filter(|one| one.role == Role::Offline);
    let all: Vec<_> =
        offline.flat_map(|one| absences(one).into_iter().map(|times| (one.key, times))).collect();
    let has_backlog = |at: Time| {
        all.iter().any(|(key, [from, to])| at < *to && has_message(&facts, *key, [*from, at]))
    };
    let windows = Window::all(record).filter(|window| !has_backlog(window.injected.issued));
    windows.map(|window| window.fault).collect()
}
