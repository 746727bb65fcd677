//! Direct messages: the subscribers of a channel are the devices of one user.
//!
//! Many servers promise a message to only one device. Losses and delays are then judged for the *user*: a subscriber
//! that has received what any device has, and that is connected while one is. What a device must not receive, such as
//! a duplicate or the message of another user, is always judged for the device.

use std::collections::BTreeMap;

use foldhash::HashMap;

use super::connections::{Connection, Connections};
use firedrill_record::history::deliveries::{
    Delivery, NEWCOMER_GRACE, Subscriber, SubscriberEvent, Subscriptions,
};
use firedrill_record::history::{Message, Time};

/// The devices of each user. Empty for rooms.
fn by_user(all: &Subscriptions) -> impl Iterator<Item = &[Subscriber]> {
    let devices: &[Subscriber] = if all.is_direct { &all.subscribers } else { &[] };
    devices.chunk_by(|a, b| a.key == b.key)
}

/// The users, by their channels. Empty for rooms.
pub fn users(all: &Subscriptions) -> Vec<Subscriber> {
    by_user(all).map(merge).collect()
}

/// Combines the devices of a user, at least one, into one subscriber.
fn merge(devices: &[Subscriber]) -> Subscriber {
    let mut user = Subscriber::default();
    user.key = devices[0].key;
    user.role = devices[0].role;
    user.deliveries = devices.iter().flat_map(|one| one.deliveries.iter().copied()).collect();
    user.deliveries.sort_by_key(|delivery| delivery.at);

    let connections: Vec<_> = devices.iter().flat_map(|one| Connections::of(one).all).collect();
    let ends: Vec<Time> = connections.iter().filter_map(|one| Some(one.end?.0)).collect();
    let mut events: Vec<_> = devices.iter().flat_map(|one| one.events.iter().cloned()).collect();
    // The other devices may have lost their connections too, and not know it yet. So after a disconnection, the user
    // is connected again only with a sign of life.
    for &end in &ends {
        if let Some((at, other)) = sign_of_life(end, &connections, &user.deliveries) {
            events.push((at, SubscriberEvent::Subscribed { node: other.node.map(String::from) }));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    user.events = without_redundant_events(events, &ends);
    user
}

/// When one of the connections that began by `end` is known to work after that time, and which one. `deliveries` are
/// those of all devices, in order.
fn sign_of_life<'a>(
    end: Time,
    connections: &[Connection<'a>],
    deliveries: &[Delivery],
) -> Option<(Time, Connection<'a>)> {
    let begun = || connections.iter().filter(|other| other.from <= end);
    if let Some(lasting) = begun().find(|other| other.end.is_none()) {
        return Some((end, *lasting));
    }
    let next_delivery = deliveries.get(deliveries.partition_point(|one| one.at <= end))?;
    let at = next_delivery.at;
    let open = begun().find(|other| other.end.is_some_and(|(until, _)| until > at))?;
    Some((at, *open))
}

/// Drops the subscriptions and the failed attempts that happen while the user is connected. `ends` are the times at
/// which a device lost a connection.
fn without_redundant_events(
    events: Vec<(Time, SubscriberEvent)>,
    ends: &[Time],
) -> Vec<(Time, SubscriberEvent)> {
    let mut kept = vec![];
    let mut is_connected = false;
    for (at, event) in events {
        match event {
            SubscriberEvent::Subscribed { .. } => {
                if is_connected {
                    continue;
                }
                is_connected = true;
            }
            SubscriberEvent::Disconnected { .. } | SubscriberEvent::Left => {
                // A failed attempt of one device does not end the connection of another one.
                if is_connected && !ends.contains(&at) {
                    continue;
                }
                is_connected = false;
            }
            _ => {}
        }
        kept.push((at, event));
    }
    kept
}

/// Whether the server sends a new message to all connected devices: some user had one on all of them before this time.
pub fn reach_all_devices(all: &Subscriptions, before: Time) -> bool {
    by_user(all).any(|devices| {
        let mut counts = HashMap::<Message, (usize, usize)>::default();
        for (number, device) in (1..).zip(devices) {
            for delivery in device.deliveries.iter().take_while(|one| one.at < before) {
                let (last, count) = counts.entry(delivery.message).or_default();
                *count += usize::from(std::mem::replace(last, number) != number);
            }
        }
        counts.values().any(|(_, count)| *count == devices.len())
    })
}

/// Whether each node serves only the newest connection of a user. That shows when a failover brings two devices to one.
pub fn serves_only_newest(all: &Subscriptions) -> bool {
    let mut is_seen = false;
    for devices in by_user(all) {
        let connections: Vec<_> = devices
            .iter()
            .flat_map(|one| Connections::of(one).all.into_iter().map(move |c| (one, c)))
            .collect();
        for (device, old) in connections.iter().filter(|(_, one)| one.node.is_some()) {
            for (other, new) in
                connections.iter().filter(|(_, new)| new.node == old.node && new.from > old.from)
            {
                let end = old.end.iter().chain(&new.end).map(|(at, _)| *at).min();
                let shared = new.from + NEWCOMER_GRACE..end.unwrap_or(Time(u64::MAX));
                let is_served = |one: &Subscriber| {
                    !shared.is_empty() && one.deliveries.iter().any(|d| shared.contains(&d.at))
                };
                if is_served(device) {
                    return false;
                }
                is_seen |= is_served(other);
            }
        }
    }
    is_seen
}

/// The nodes that had devices for some time, and none at the end, while others had some.
pub fn abandoned_nodes(all: &Subscriptions) -> Vec<&str> {
    let mut nodes = BTreeMap::<&str, bool>::new();
    for connection in all.subscribers.iter().flat_map(|one| Connections::of(one).all) {
        if let Some(node) = connection.node {
            *nodes.entry(node).or_default() |= connection.end.is_none();
        }
    }
    let is_any_used = nodes.values().any(|is_used| *is_used);
    nodes.into_iter().filter(|(_, is_used)| is_any_used && !is_used).map(|(node, _)| node).collect()
}
