//! Writes histories as JSON lines, and runs Porcupine on them if it is on the PATH (`benches/porcupine`).

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use firedrill_record::history::{Call, Operation, Outcome, Reply};

/// One operation per line, in the format of `firedrill check --format jsonl`.
pub fn to_json_lines(operations: &[Operation]) -> String {
    let mut text = String::new();
    for o in operations {
        let ok = matches!(&o.outcome, Outcome::Ok(reply) if *reply != Reply::Swapped(false));
        let found = match &o.outcome {
            Outcome::Ok(Reply::Value(found)) => *found,
            _ => None,
        };
        let to_json = |value: Option<i64>| value.map_or("null".into(), |value| value.to_string());
        let (key, operation) = match &o.call {
            Call::Read { key } => (*key, format!("\"r\",\"v\":{}", to_json(found))),
            Call::Write { key, value } => (*key, format!("\"w\",\"v\":{value}")),
            Call::Cas { key, from, to } => (*key, format!("\"cas\",\"v\":{from},\"v2\":{to}")),
            Call::Enqueue { key, element } => (*key, format!("\"enq\",\"v\":{element}")),
            Call::Dequeue { key } => (*key, format!("\"deq\",\"v\":{}", to_json(found))),
            _ => continue,
        };
        let (end, outcome) = match (o.returned, ok) {
            (Some(end), true) => (end.0.to_string(), "ok"),
            (Some(end), false) => (end.0.to_string(), "fail"),
            (None, _) => ("null".into(), "info"),
        };
        let process = o.process;
        let from = o.invoked.0;
        let _ = writeln!(
            text,
            "{{\"c\":{process},\"k\":{key},\"f\":{operation},\"t0\":{from},\"t1\":{end},\"s\":\"{outcome}\"}}"
        );
    }
    text
}

/// Porcupine's verdict, time and memory.
pub fn porcupine(file: &Path) -> String {
    let output = Command::new("porcupine").arg(file).output();
    output.map_or("not on the PATH".into(), |output| {
        String::from_utf8_lossy(&output.stdout).trim().into()
    })
}
