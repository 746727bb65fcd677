//! Finds the messages that count for `data-loss`.
//!
//! An acknowledged message is lost if the servers have not stored it, and either their history or a subscriber lacks
//! it. A stored message that a subscriber lacks remains a matter for `delivery`.

use foldhash::HashSet;

use super::arrivals::Kind;
use super::{DeliveryCheck, Facts, Order, stored, text, totals};
use crate::times::timeline::Timeline;
use crate::{Code, Measurement};
use firedrill_record::history::{Key, Message, Record};
use firedrill_text::quantity::Span;

/// Returns the lost messages of a run. The error says why the record does not show them.
pub(crate) fn messages(record: &Record) -> Result<HashSet<(Key, Message)>, Box<Measurement>> {
    let unknown = |code, reason: &str| Err(Box::new(Measurement::new(code, reason)));
    let Some(subscriptions) = &record.subscriptions else {
        return unknown(Code::NoDeliveries, text::NO_SUBSCRIBERS);
    };
    if subscriptions.drained.is_none() {
        return unknown(Code::NotDrained, text::NOT_DRAINED);
    }
    let facts = Facts::new(record, subscriptions);
    if let Some(listing) = stored::incomplete(&facts) {
        return unknown(Code::HistoryUnread, &text::incomplete_history(&facts, listing));
    }

    // The drain has waited for the missing messages. A new subscriber may have left while one was on its way.
    let spec =
        DeliveryCheck { order: Order::None, within: Span::secs(1), ..DeliveryCheck::default() };
    let mut totals = totals::count(&facts, &Timeline::without_load(record), &spec, true);
    if let Some(problem) =
        totals.problems.get(&Kind::NeverReceived).and_then(|tally| tally.examples.first())
    {
        return unknown(Code::NoDeliveries, &text::problem(&facts, &spec, problem));
    }
    let lost = totals.problems.remove(&Kind::DataLoss).unwrap_or_default();
    if facts.is_overloaded() && lost.subscribers > 0 {
        return unknown(Code::RunnerBusy, &format!("messages are missing{}", text::MAY_BE_LOCAL));
    }
    Ok(lost.messages)
}
