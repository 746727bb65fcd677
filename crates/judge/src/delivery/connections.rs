//! The times in which a subscriber was subscribed.

use std::time::Duration;

use firedrill_record::history::deliveries::{Role, Subscriber, SubscriberEvent};
use firedrill_record::history::{Message, Time};

/// A subscription, from its confirmation.
#[derive(Debug, Clone, Copy)]
pub struct Connection<'a> {
    pub from: Time,
    /// Its end, with the reason. `None`: it lasted until the end of the record.
    pub end: Option<(Time, &'a str)>,
    pub node: Option<&'a str>,
}

/// The events of one subscriber, by kind.
#[derive(Debug, Default)]
pub struct Connections<'a> {
    pub all: Vec<Connection<'a>>,
    pub role: Role,
    /// Whether it has at most one subscription, as a newcomer or a late joiner.
    pub is_newcomer: bool,
    /// When it went offline.
    pub departures: Vec<Time>,
    /// Its reads of the history, each with its start and its end.
    pub fills: Vec<(Time, Time, &'a [Message])>,
    /// Why its last read of the history has failed, if it has.
    pub history_error: Option<&'a str>,
    /// The announced gaps, each with its signal.
    pub gaps: Vec<(Time, &'a str)>,
    /// Why the last connection or attempt has ended.
    pub last_error: Option<&'a str>,
    /// The first failure of the runner or the client program after the first subscription.
    pub local_failure: Option<(Time, &'a str)>,
}

impl<'a> Connections<'a> {
    pub fn of(subscriber: &'a Subscriber) -> Connections<'a> {
        let role = subscriber.role;
        let is_newcomer = matches!(subscriber.role, Role::Newcomer | Role::LateJoiner);
        let mut found = Connections { role, is_newcomer, ..Connections::default() };
        for (at, event) in &subscriber.events {
            match event {
                SubscriberEvent::Subscribed { node } => {
                    found.all.push(Connection { from: *at, end: None, node: node.as_deref() });
                }
                SubscriberEvent::Gap(signal) => found.gaps.push((*at, signal)),
                SubscriberEvent::Filled { from, messages } => {
                    found.fills.push((*from, *at, messages));
                    found.history_error = None;
                }
                SubscriberEvent::NotFilled(error) => found.history_error = Some(error),
                SubscriberEvent::Left => {
                    found.departures.push(*at);
                    found
                        .all
                        .last_mut()
                        .map(|last| last.end.get_or_insert((*at, "it went offline")));
                }
                SubscriberEvent::Disconnected { reason, is_local } => {
                    found.last_error = Some(reason);
                    let Some(last) = found.all.last_mut() else { continue };
                    last.end.get_or_insert((*at, reason));
                    if *is_local {
                        found.local_failure.get_or_insert((*at, reason));
                    }
                }
                _ => {}
            }
        }
        found
    }

    /// The last connection that began at this time or earlier.
    pub fn latest(&self, at: Time) -> Option<&Connection<'a>> {
        self.all[..self.all.partition_point(|connection| connection.from <= at)].last()
    }

    /// The ends of the connections, in order.
    pub fn ends(&self) -> impl Iterator<Item = Time> {
        self.all.iter().filter_map(|connection| Some(connection.end?.0))
    }

    /// How long the subscriber was subscribed between two times.
    pub fn subscribed_time(&self, from: Time, to: Time) -> Duration {
        let length =
            |c: &Connection| c.end.map_or(to, |(end, _)| end.min(to)).since(c.from.max(from));
        self.all.iter().map(length).sum()
    }
}
