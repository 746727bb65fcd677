//! Judges missing writes for which the final reads have waited only briefly.

use super::{entries, protection, text};
use crate::{Code, Measurement};
use firedrill_record::history::Record;

/// Only the writes that a read had shown before are then certainly lost. The others may still be in a queue.
pub(crate) fn qualify(record: &Record, allowed: u64, mut measured: Measurement) -> Measurement {
    let Some(reason) = &record.short_wait else { return measured };
    if measured.evaluation != Code::LostWrite {
        return measured;
    }
    let (missing, _) = protection::lost_writes(record, None);
    let shown = missing.iter().filter(|write| write.vanished[0] > write.acknowledged_at);
    // That read may have been at another entry, which has yet to pass the write on.
    let certain = if entries::differ(record) { 0 } else { shown.count() };
    if certain as u64 > allowed {
        return measured;
    }
    let count = measured.figures.insert("lost_writes".into(), certain as f64).unwrap_or_default();
    let summary = text::short_wait(count as usize, reason);
    Measurement { figures: measured.figures, ..Measurement::new(Code::QueueNotDrained, summary) }
}
