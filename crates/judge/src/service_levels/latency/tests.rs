//! Tests the latency of operations without an answer.

use super::*;
use crate::Timeouts;
use firedrill_record::history::{Call, Outcome, Record};
use firedrill_testkit::records::{add, done, ms, record, unknown, whole};

/// Returns 1,000 operations with a timeout of 1 s. Those from 5.0 s to 5.5 s take this long, with this outcome.
fn drill(time: f64, outcome: &Outcome) -> Record {
    let mut record = record("register");
    whole(&mut record, 10_000.0);
    for i in 0..1000 {
        let at = f64::from(i) * 10.0;
        let (time, outcome) =
            if (500..550).contains(&i) { (time, outcome.clone()) } else { (2.0, done()) };
        add(&mut record, i, Call::Read { key: 0 }, ms(at), ms(at + time), outcome);
    }
    record
}

fn code(record: &Record, limits: &str, timeouts: Timeouts) -> Code {
    let analysis = Analysis::new(record);
    Latency(spec::Latency { timeouts, ..serde_yaml::from_str(limits).unwrap() })
        .measure(&analysis, analysis.phases())
        .into_finding()
        .code
}

#[test]
fn operation_that_timed_out_took_at_least_that_long() {
    let record = drill(1000.0, &unknown());
    let limits = ["p99: 500ms", "max: 2s", "p90: 10ms"];
    let codes = limits.map(|limit| code(&record, limit, Timeouts::Count));
    assert_eq!(codes, [Code::LatencyTooHigh, Code::TooUncertain, Code::Ok]);
    assert_eq!(limits.map(|limit| code(&record, limit, Timeouts::Ignore)), [Code::Ok; 3]);
}

#[test]
fn failure_counts_only_if_it_is_slower_than_the_limit() {
    let record = drill(50.0, &Outcome::Fail("status 504".into()));
    let codes = ["p99: 40ms", "max: 60ms"].map(|limit| code(&record, limit, Timeouts::Count));
    assert_eq!(codes, [Code::LatencyTooHigh, Code::Ok]);
    assert_eq!(code(&record, "max: 10ms", Timeouts::Ignore), Code::Ok);
}

#[test]
fn operation_without_a_worker_waits_for_the_next_answer() {
    let mut record = drill(2.0, &done());
    record.dropped = record.operations.drain(500..550).map(|o| o.intended).collect();
    let codes = ["p99: 100ms", "max: 600ms"].map(|limit| code(&record, limit, Timeouts::Count));
    assert_eq!(codes, [Code::LatencyTooHigh, Code::Ok]);
}

#[test]
fn stall_of_the_runner_is_no_latency() {
    let mut record = drill(2.0, &done());
    for operation in &mut record.operations[500..530] {
        operation.invoked = ms(5300.0);
        operation.returned = Some(ms(5302.0));
    }
    assert_eq!(code(&record, "max: 50ms", Timeouts::Count), Code::Ok);
}

#[test]
fn slow_failures_in_a_stall_of_the_runner_prevent_a_pass() {
    let mut record = drill(700.0, &Outcome::Fail("status 504".into()));
    for late in
        record.operations.iter_mut().filter(|o| (ms(5500.0)..ms(6000.0)).contains(&o.invoked))
    {
        late.invoked = ms(6000.0);
        late.returned = Some(ms(6002.0));
    }
    let limit = "p99: 600ms";
    assert_eq!(code(&record, limit, Timeouts::Ignore), Code::Ok);
    record.operations.drain(500..535);
    assert_eq!(code(&record, limit, Timeouts::Count), Code::RunnerBusy);
}
