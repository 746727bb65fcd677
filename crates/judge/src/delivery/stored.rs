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
    let all: HashSet<_> = stored.messages().iter().copied().collect();
    let channel = facts.publications.channel(*key);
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
        let message = Some((key, message));
        let listing = Some(position);
        report(Problem { kind, subscriber, message, at, other, is_local: false, listing });
    };
    if is_complete(facts, listing) {
        missing(facts, listing).for_each(|one| report(Kind::Unstored, (*key, one.message), None));
    }
    for &(key, message) in strays {
        let kind =
            facts.publications.get(key, message).map_or(Kind::Phantom, |_| Kind::WrongChannel);
        report(kind, (key, message), None);
    }
    let channel = facts.publications.channel(*key);
    let mut order = vec![];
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

/// Whether a history has all that its server has. One that does not grow is not cut by a limit if a complete one of its
/// channel is longer.
fn is_complete(facts: &Facts, listing: &Listing) -> bool {
    let is_longer = |other: &Listing| {
        matches!(other.stored, Stored::All(_))
            && other.key == listing.key
            && other.stored.messages().len() > listing.stored.messages().len()
    };
    match listing.stored {
        Stored::Cut(_) => facts.subscriptions.stored.iter().any(is_longer),
        Stored::Unreadable(_) => false,
        _ => true,
    }
}

/// The histories that count, with their positions. That of a node counts only if the node has served a publisher or a
/// subscriber after the last heal, unlike a standby.
pub fn in_use<'a>(facts: &Facts<'a>) -> Vec<(usize, &'a Listing)> {
    let heals = facts.record.faults.iter().filter_map(|fault| fault.healed.as_ref());
    let healed = heals.map(|heal| heal.effective).max();
    let later =
        facts.record.operations.iter().filter(|o| Some(o.invoked) > healed && o.outcome.is_ok());
    let mut nodes: HashSet<&str> = later.filter_map(|o| Some(o.node.as_ref()?.as_str())).collect();
    for (_, subscriber) in facts.subscribers() {
        let connections = Connections::of(subscriber).all.into_iter();
        let later = connections.filter(|one| one.end.is_none_or(|(at, _)| Some(at) > healed));
        nodes.extend(later.filter_map(|one| one.node));
    }
    let all = facts.subscriptions.stored.iter().enumerate();
    all.filter(|(_, listing)| listing.node.as_deref().is_none_or(|node| nodes.contains(node)))
        .collect()
}

/// The messages that some history has, and that no complete one lacks.
pub fn messages(facts: &Facts) -> HashSet<(Key, Message)> {
    let listings = in_use(facts);
    let mut all = HashSet::default();
    for (_, listing) in &listings {
        all.extend(listing.stored.messages().iter().map(|message| (listing.key, *message)));
    }
    for (_, listing) in listings.iter().filter(|(_, listing)| is_complete(facts, listing)) {
        for publication in missing(facts, listing) {
            all.remove(&(publication.key, publication.message));
        }
    }
    all
}

/// A history that lacks messages, and that may not be complete.
pub fn incomplete<'a>(facts: &Facts<'a>) -> Option<&'a Listing> {
    let mut all = in_use(facts).into_iter().map(|(_, listing)| listing);
    all.find(|listing| !is_complete(facts, listing) && missing(facts, listing).next().is_some())
}
