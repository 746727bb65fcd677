//! Words the losses of a drill that read each write by its id, where each set of the record is one write.

use std::collections::HashMap;

use super::text;
use crate::operations::reply;
use crate::{Code, Measurement};
use firedrill_record::history::{Call, Key, Record, Reply, Stage};

/// The elements of the last final read of each key.
fn last_answers(record: &Record) -> HashMap<Key, &[i64]> {
    let finals = record.operations.iter().filter(|o| o.stage == Stage::Final);
    let answers = finals.filter_map(|o| match (&o.call, reply(o)?) {
        (Call::Elements { key }, Reply::Values(found)) => Some((*key, &found[..])),
        _ => None,
    });
    answers.collect()
}

/// Says how many ids were given twice, or how many writes were not read back.
pub(crate) fn explain(record: &Record, mut measured: Measurement) -> Measurement {
    let answers = last_answers(record);
    let with = |is_so: fn(i64) -> bool| {
        answers.values().filter(|all| all.iter().any(|one| is_so(*one))).count()
    };
    let reused = with(|element| element < 0);
    let changed = with(|element| element == 0);
    if measured.evaluation == Code::NotReadAtEnd {
        let writes = record.operations.iter().filter(|o| o.outcome.is_ok());
        let unread = writes
            .filter(|o| matches!(o.call, Call::Insert { key, .. } if !answers.contains_key(&key)));
        let last_error =
            record.operations.iter().rfind(|o| o.stage == Stage::Final && !o.outcome.is_ok());
        measured.summary = text::unread(unread.count());
        return measured.with_operations(record, last_error);
    }
    measured.summary += &text::other_values(reused, changed);
    measured.with_figure("ids_given_twice", reused as f64)
}
