//! Judges the histories that the servers had stored at the end, like the deliveries of a subscriber.

use foldhash::{HashMap, HashSet};

use super::arrivals::{Kind, Problem};
use super::connections::Connections;
use super::publications::Publication;
use super::{DeliveryCheck, Facts, Order};
use firedrill_record::history::deliveries::{Listing, Stored};
use firedrill_record::history::{Key, Message, Outcome};

/// The acknowledged messages that a history lacks.
fn missing<'a>(
    facts: &'a Facts,
    Listing { key, stored, .. }: &Listing,
) -> impl Iterator<Item = &'a Publication<'a>> + use<'a> {
    let (all, channel) =
        (HashSet::from_iter(stored.messages().iter().copied()), facts.publications.channel(*key));
    // Messages that were sent at the same time may be stored in any order.
    let oldest = stored.messages().first().and_then(|first| facts.publications.get(*key, *first));
    let kept_since = oldest.map(|first| first.operation.returned.unwrap_or(first.sent));
    let may_expire = matches!(stored, Stored::Newest(_));
    channel.iter().filter(move |publication| {
        let is_kept = !may_expire || kept_since.is_some_and(|at| publication.sent > at);
        publication.acknowledged.is_some() && is_kept && !all.contains(&publication.message)
    })
}

/// Reports the problems of the history at this position. Returns the positions of its messages in the channel, in its
/// order, if that is known.
pub fn check(
    facts: &Facts,
    spec: &DeliveryCheck,
    position: usize,
    mut report: impl FnMut(Problem),
) -> Vec<usize> {
    let listing @ Listing { key, stored, strays, .. } = &facts.subscriptions.stored[position];
    let subscriber = facts.subscribers().position(|(_, one)| one.key == *key).unwrap_or(0);
    let mut report = |kind, (key, message): (Key, Message), other| {
        let sent = facts.publications.get(key, message).map(|publication| publication.sent);
        let at = sent.or(facts.subscriptions.drained).unwrap_or_default();
        let (message, listing) = (Some((key, message)), Some(position));
        report(Problem { kind, subscriber, message, at, other, is_local: false, listing });
    };
    if matches!(stored, Stored::All(_) | Stored::Newest(_)) {
        missing(facts, listing).for_each(|one| report(Kind::Unstored, (*key, one.message), None));
    }
    for &(key, message) in strays {
        let kind =
            facts.publications.get(key, message).map_or(Kind::Phantom, |_| Kind::WrongChannel);
        report(kind, (key, message), None);
    }
    let (channel, mut order) = (facts.publications.channel(*key), vec![]);
    let mut is_seen = vec![false; channel.len()];
    let mut newest: HashMap<_, &Publication> = HashMap::default();
    for &message in stored.messages() {
        let Some(position) = facts.publications.position(*key, message) else {
            report(Kind::Phantom, (*key, message), None);
            continue;
        };
        if std::mem::replace(&mut is_seen[position], true) {
            report(Kind::Duplicate, (*key, message), None);
            continue;
        }
        order.push(position);
        let publication = &channel[position];
        if matches!(publication.operation.outcome, Outcome::Fail(_)) {
            report(Kind::Refused, (*key, message), None);
        }
        let newest = newest.entry(message.sender).or_insert(publication);
        if publication.arrives_out_of_order(newest) && spec.order == Order::Publisher {
            report(Kind::OutOfOrder, (*key, message), Some(newest.message));
        }
    }
    // Only two messages of one publisher show whether a list has the newest first.
    if order.len() > newest.len() { order } else { vec![] }
}

/// A history that lacks messages, and that may not be complete. That of a node counts only if the node has served a
/// publisher or a subscriber after the last heal, unlike a standby.
pub fn incomplete<'a>(facts: &Facts<'a>) -> Option<&'a Listing> {
    let heals = facts.record.faults.iter().filter_map(|fault| fault.healed.as_ref());
    let healed = heals.map(|heal| heal.effective).max();
    let has_served = |node: &str| {
        let later = facts.record.operations.iter().filter(|o| Some(o.invoked) > healed);
        let mut acknowledged = later.filter(|o| o.outcome.is_ok());
        acknowledged.any(|o| o.node.as_ref().is_some_and(|other| other.as_str() == node))
            || facts.subscribers().any(|(_, subscriber)| {
                let connections = Connections::of(subscriber).all;
                let is_later = |end: Option<_>| end.is_none_or(|(at, _)| Some(at) > healed);
                connections.iter().any(|one| one.node == Some(node) && is_later(one.end))
            })
    };
    facts.subscriptions.stored.iter().find(|listing| {
        matches!(listing.stored, Stored::Cut(_) | Stored::Unreadable(_))
            && missing(facts, listing).next().is_some()
            && listing.node.as_deref().is_none_or(has_served)
    })
}
