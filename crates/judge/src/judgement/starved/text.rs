//! The sentences about nodes that other programs have starved.

use std::time::Duration;

const REMEDY: &str = "stop those programs or lower `--jobs`, and repeat the drill";

fn starved(lost: Duration) -> String {
    let seconds = lost.as_secs_f64();
    format!("other programs on this machine kept nodes from running for {seconds:.1} s")
}

pub fn may_explain(lost: Duration) -> String {
    format!("; but {}, which can explain that: {REMEDY}", starved(lost))
}

pub fn unsteady(lost: Duration) -> String {
    format!("{} while the steady state was measured: {REMEDY}", starved(lost))
}
