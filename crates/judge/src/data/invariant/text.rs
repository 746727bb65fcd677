//! The sentences about invariants.

use crate::describe::{count, millis};
use firedrill_consistency::quote_output;
use firedrill_record::history::invariant::InvariantResult;

/// How many lines of a command's output a result has.
const LINES_MAX: usize = 10;

pub const NOT_RUN: &str = "its command did not run after the load";

fn attempts(result: &InvariantResult) -> String {
    let time = millis(result.to.since(result.from).as_secs_f64() * 1e3);
    format!("{} in {time}", count(result.attempts as usize, "attempt"))
}

pub fn holds(result: &InvariantResult) -> String {
    match result.attempts {
        1 => "it holds before and after the load".into(),
        _ => format!("it holds before the load, and again after {}", attempts(result)),
    }
}

pub fn violated(result: &InvariantResult, code: i64) -> String {
    format!(
        "it held before the load, and does not after it: exit code {code} after {}",
        attempts(result)
    )
}

pub fn cannot_run(why: &str) -> String {
    format!("its command could not run after the load: {why}")
}

/// The last lines of an output.
pub fn output(text: &str) -> Vec<String> {
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(LINES_MAX)..].iter().map(quote_output).collect()
}
