//! Tests the verdicts after a stall. The drill has 100 operations a second, and a fault from 3 s to 5 s.

use std::ops::Range;

use super::*;
use crate::judgement::judge_tests::passing_record;
use crate::{Budget, RunCheck};
use firedrill_record::history::calls::{CallFact, ProxyError};
use firedrill_record::history::disks::{DiskFact, DiskObservation};
use firedrill_record::history::{DelaySource, Outcome};
use firedrill_testkit::records::{kill, ms};

/// The runner stalls, and the operations that are due in `errors` fail. Times are in milliseconds.
fn stalled(stall: Range<f64>, errors: Range<f64>) -> Record {
    let mut record = passing_record();
    let from = ms(stall.start);
    let to = ms(stall.end);
    for operation in &mut record.operations {
        if (from..to).contains(&operation.intended) {
            operation.invoked = to;
            operation.returned = Some(ms(stall.end + 2.0));
        }
        if (ms(errors.start)..ms(errors.end)).contains(&operation.intended) {
            operation.outcome = Outcome::Fail("status 429".into());
        }
    }
    record.add_fact(DelaySource::Runner.fact(from, to, to.since(from)));
    record
}

fn code(record: &Record, check: &str) -> Code {
    let checks: [RunCheck; 1] = [serde_json::from_str(check).unwrap()];
    crate::judge(record, &checks, Budget::default()).cases.pop().unwrap().finding.code
}

#[test]
fn only_a_long_stall_between_successes_can_hide_slower_answers() {
    let short = stalled(7000.0..7700.0, 0.0..0.0);
    let long = stalled(7000.0..8500.0, 0.0..0.0);
    for check in [r#"{"latency": {"max": "2s"}}"#, r#"{"availability": {"at_least": "100%"}}"#] {
        assert_eq!([code(&short, check), code(&long, check)], [Code::Ok, Code::RunnerBusy]);
    }
    assert_eq!(code(&long, r#"{"latency": {"p50": "1s"}}"#), Code::Ok);
}

#[test]
fn stall_that_ends_with_a_heal_hides_nothing_after_it() {
    let code = |stall| {
        let mut run = stalled(stall, 0.0..0.0);
        run.faults = vec![kill(0, ms(3000.0), ms(7000.0))];
        code(&run, r#"{"availability": {"at_least": "99%"}}"#)
    };
    assert_eq!([code(6500.0..7000.0), code(7000.0..7500.0)], [Code::Ok, Code::RunnerBusy]);
}

#[test]
fn many_short_stalls_leave_too_little_of_the_load() {
    let mut run = stalled(6000.0..6700.0, 0.0..0.0);
    let other = stalled(8000.0..8700.0, 0.0..0.0);
    run.operations[800..870].clone_from_slice(&other.operations[800..870]);
    run.samples.extend(other.samples);
    assert_eq!(code(&run, r#"{"availability": {"at_least": "99%"}}"#), Code::RunnerBusy);
}

#[test]
fn data_needs_witnesses_for_most_of_each_fault() {
    let code = |stall, healed| {
        let mut run = stalled(stall, 0.0..0.0);
        run.faults = vec![kill(0, ms(3000.0), ms(healed))];
        code(&run, r#""linearizable""#)
    };
    let passes = Code::Ok;
    let is_open = Code::RunnerBusy;
    assert_eq!([code(500.0..2000.0, 5000.0), code(6000.0..9000.0, 5000.0)], [passes; 2]);
    assert_eq!([code(3500.0..4300.0, 6000.0), code(3500.0..4300.0, 5000.0)], [passes, is_open]);
    assert_eq!(code(3500.0..4800.0, 6000.0), is_open);
    assert_eq!(code(2400.0..3000.0, 6000.0), is_open, "replicas may have caught up");
}

#[test]
fn late_heal_hides_no_failure_of_another_time() {
    let code =
        |errors| code(&stalled(4400.0..5000.0, errors), r#"{"availability": {"at_least": "99%"}}"#);
    assert_eq!(code(3000.0..3600.0), Code::AvailabilityTooLow);
    assert_eq!(code(4500.0..5100.0), Code::RunnerBusy);
}

#[test]
fn errors_fail_unless_the_burst_after_a_stall_can_have_caused_them() {
    let code =
        |errors| code(&stalled(1000.0..1400.0, errors), r#"{"availability": {"at_least": "99%"}}"#);
    assert_eq!(code(1200.0..1800.0), Code::RunnerBusy);
    assert_eq!(code(200.0..800.0), Code::AvailabilityTooLow);
    assert_eq!(code(7000.0..7600.0), Code::AvailabilityTooLow);
}

#[test]
fn late_heal_prevents_a_verdict_unless_the_stall_is_tolerated() {
    let mut run = stalled(4400.0..5000.0, 3000.0..5600.0);
    let check = r#"{"recovery": {"within": "1s", "from": "heal"}}"#;
    run.faults[0].planned_for = Duration::from_millis(1400);
    assert_eq!(code(&run, check), Code::RunnerBusy);
    run.tolerated_stall = Duration::from_secs(1);
    assert_eq!(code(&run, check), Code::Ok);
}

#[test]
fn error_of_a_proxy_excuses_only_the_operations_that_it_can_have_cost() {
    let code = |errors, error| {
        let mut run = stalled(0.0..0.0, errors);
        run.calls.facts.push(("n1".into(), CallFact::ProxyError { at: ms(7011.0), error }));
        code(&run, r#"{"availability": {"at_least": "100%"}}"#)
    };
    assert_eq!(code(0.0..0.0, ProxyError::LateRefusal), Code::Ok);
    assert_eq!(code(7005.0..7015.0, ProxyError::LateRefusal), Code::RunnerBusy);
    assert_eq!(code(6995.0..7015.0, ProxyError::LateRefusal), Code::AvailabilityTooLow);
    assert_eq!(code(6995.0..7015.0, ProxyError::NoFiles), Code::RunnerBusy);
    assert_eq!(code(7505.0..7515.0, ProxyError::NoFiles), Code::AvailabilityTooLow);
}

#[test]
fn each_late_refusal_finds_its_operation_although_a_slower_one_began_earlier() {
    let mut run = stalled(0.0..0.0, 6995.0..7015.0);
    let slow = run.operations.iter_mut().find(|o| !o.outcome.is_ok()).unwrap();
    slow.returned = Some(ms(7210.0));
    let fact = |at| CallFact::ProxyError { at: ms(at), error: ProxyError::LateRefusal };
    run.calls.facts.extend([7011.0, 7200.0].map(|at| ("n1".into(), fact(at))));
    assert_eq!(code(&run, r#"{"availability": {"at_least": "100%"}}"#), Code::RunnerBusy);
}

#[test]
fn cost_of_tracing_explains_only_as_much_as_it_can_have_caused() {
    let code = |latency: f64, cost_ms| {
        let mut run = passing_record();
        let operations = run.operations.iter_mut();
        for operation in operations.filter(|o| (ms(3100.0)..ms(4900.0)).contains(&o.invoked)) {
            operation.returned = Some(operation.invoked + Duration::from_secs_f64(latency / 1e3));
        }
        let fact = DiskFact::Traced { cost: Duration::from_millis(cost_ms), has_async_io: false };
        run.disks.push(DiskObservation::new(0, "n1".into(), fact));
        code(&run, r#"{"latency": {"p99": "10ms"}}"#)
    };
    // 200 operations share the cost.
    assert_eq!([code(14.0, 0), code(14.0, 600)], [Code::LatencyTooHigh, Code::RunnerBusy]);
    assert_eq!([code(300.0, 600), code(300.0, 1900)], [Code::LatencyTooHigh, Code::RunnerBusy]);
}
