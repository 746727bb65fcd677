//! Compares the messages that the server had stored at the end with those that it has acknowledged.

use foldhash::HashSet;

use super::Facts;
use super::arrivals::{Kind, Problem};
use super::publications::Publication;
use firedrill_record::history::Key;
use firedrill_record::history::deliveries::Stored;

/// The acknowledged messages that a channel's list lacks.
fn missing<'a>(
    facts: &'a Facts,
    key: Key,
    stored: &Stored,
) -> impl Iterator<Item = &'a Publication<'a>> + use<'a> {
    let (all, channel) =
        (HashSet::from_iter(stored.messages().iter().copied()), facts.publications.channel(key));
    // Messages that were sent at the same time may be stored in any order.
    let oldest = stored.messages().first().and_then(|first| facts.publications.get(key, *first));
    let kept_since = oldest.map(|first| first.operation.returned.unwrap_or(first.sent));
    let may_expire = matches!(stored, Stored::Newest(_));
    channel.iter().filter(move |publication| {
        let is_kept = !may_expire || kept_since.is_some_and(|at| publication.sent > at);
        publication.acknowledged.is_some() && is_kept && !all.contains(&publication.message)
    })
}

/// Reports the messages that complete lists lack.
pub fn check(facts: &Facts, mut report: impl FnMut(Problem)) {
    let all = facts.subscriptions.stored.iter();
    for (key, stored) in
        all.filter(|(_, stored)| matches!(stored, Stored::All(_) | Stored::Newest(_)))
    {
        let subscriber = facts.subscribers().position(|(_, one)| one.key == *key).unwrap_or(0);
        for &Publication { message, sent: at, .. } in missing(facts, *key, stored) {
            let message = Some((*key, message));
            report(Problem {
                kind: Kind::Unstored,
                subscriber,
                message,
                at,
                other: None,
                is_local: false,
            });
        }
    }
}

/// A list that lacks messages, and that may not be complete.
pub fn incomplete<'a>(facts: &Facts<'a>) -> Option<(Key, &'a Stored)> {
    let mut all = facts.subscriptions.stored.iter().map(|(key, stored)| (*key, stored));
    all.find(|(key, stored)| {
        matches!(stored, Stored::Cut(_) | Stored::Unreadable(_))
            && missing(facts, *key, stored).next().is_some()
    })
}
