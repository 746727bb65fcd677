//! The phases and the steps of each deploy.

use serde_json::{Value, json};

use crate::layout::millis;
use firedrill_judge::deploys::{Deploy, describe_step, phases};
use firedrill_record::history::Record;

/// An entry for each deploy.
pub(super) fn deploys(record: &Record) -> Vec<Value> {
    let entry = |deploy: Deploy| {
        let rows = phases(&deploy).into_iter().map(|phase| {
            let [p50, p99] = phase.latency_ms.map(|all| all.map(millis)).unwrap_or_default();
            let length = millis(phase.to.since(phase.from).as_secs_f64() * 1e3);
            json!([phase.name, length, phase.operations, phase.errors, p50, p99])
        });
        let steps = deploy.steps.iter().filter_map(|step| {
            Some([
                crate::layout::instant(record.clock(), step.from.as_secs_f64()),
                describe_step(step)?.0,
            ])
        });
        let rows: Vec<_> = rows.into_iter().collect();
        let steps: Vec<_> = steps.into_iter().collect();
        let fault = deploy.fault;
        json!({"number": fault.number(), "what": fault.what, "phases": rows, "steps": steps})
    };
    Deploy::all(record).map(entry).collect()
}
