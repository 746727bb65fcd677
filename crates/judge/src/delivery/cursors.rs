//! Finds a cursor that names another message after a fault, as when IDs start again at 1. A client that resumes from it
//! skips messages.
//!
//! Cursors may also count within one subscription, or be times that several messages share. So they are judged only if
//! each named one message for all subscribers before the first fault.

use std::time::Duration;

use foldhash::HashMap;

use super::Facts;
use super::arrivals::{Kind, Problem};
use crate::times::window::first_injection;
use firedrill_record::history::deliveries::Cursor;

/// Two messages around an injection may share a cursor that is a time. Clocks of servers have steps, and differ a
/// little.
const SAME_TIME: Duration = Duration::from_millis(100);

/// Reports the messages that have the cursor of one that arrived before a fault.
pub fn check(facts: &Facts, report: impl FnMut(Problem)) {
    let Some(first_fault) = first_injection(facts.record) else { return };
    let all = facts.subscriptions.cursors.iter().filter_map(|cursor| {
        let (_, subscriber) = facts.subscribers().nth(cursor.subscriber as usize)?;
        Some((cursor, facts.publications.get(subscriber.key, cursor.message)?))
    });
    let mut by_text = HashMap::<_, &Cursor>::default();
    let mut by_message = HashMap::default();
    let mut problems = vec![];
    for (cursor, publication) in all {
        let first = *by_text.entry((publication.key, &cursor.text)).or_insert(cursor);
        let has_another = by_message.insert(cursor.message, &cursor.text).is_some();
        let is_reused = first.message != cursor.message;
        if cursor.at < first_fault && (is_reused || has_another) {
            return;
        }
        let mut injections = facts.record.faults.iter().flat_map(|fault| &fault.injected);
        // A message that was not stored may rightly have the cursor of the one before it.
        if is_reused
            && publication.acknowledged.is_some()
            && injections.any(|at| first.at <= at.effective && at.issued + SAME_TIME <= cursor.at)
        {
            let subscriber = cursor.subscriber as usize;
            let message = Some((publication.key, cursor.message));
            let kind = Kind::CursorReused;
            let at = cursor.at;
            let other = Some(first.message);
            problems.push(Problem {
                kind,
                subscriber,
                message,
                at,
                other,
                is_local: false,
                listing: None,
            });
        }
    }
    if facts.subscriptions.cursors.first().is_some_and(|cursor| cursor.at < first_fault) {
        problems.into_iter().for_each(report);
    }
}
