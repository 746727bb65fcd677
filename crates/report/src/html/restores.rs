//! What auditors ask about each restore: the backup, the steps, and objectives against measurements.

use serde_json::{Value, json};

use crate::layout::millis;
use firedrill_judge::protection::restores::{describe_backup, steps};
use firedrill_record::history::Record;

/// An entry for each fault that has restored a backup.
pub(super) fn restores(record: &Record) -> Vec<Value> {
    let all = record.faults.iter().filter_map(|fault| {
        let rows = steps(record, fault).into_iter().map(|step| {
            let time = millis(step.time.as_secs_f64() * 1e3);
            json!([step.name, time, step.error.unwrap_or("succeeded")])
        });
        let rows = Some(rows.collect::<Vec<_>>()).filter(|rows| !rows.is_empty())?;
        let backup = describe_backup(record, fault);
        Some(json!({"number": fault.number(), "what": fault.what, "backup": backup, "steps": rows}))
    });
    all.collect()
}
