//! Other programs starve the nodes. That explains a missed limit of time, and nothing else.

use std::ops::Range;
use std::sync::Arc;

use firedrill::check::{Code, Verdict};

use super::scripted::{Outcome, Script, Trouble, run};
use crate::simulator::{Millis, NEVER};

const KILL: &str = "faults: [{at: 5s, for: 40s, inject: {kill: {nodes: n1}}}]";

fn drill(trouble: Trouble, starved: Range<Millis>, share: f64, checks: &str) -> Outcome {
    let starvation = Some((starved, share));
    let script = Script { troubles: vec![trouble], starvation, ..Script::default() };
    run(&Arc::new(script), &format!("{KILL}\nchecks: [{checks}]"))
}

#[test]
fn lost_time_explains_a_slow_recovery_only_if_it_is_enough() {
    for (outage, starved, share, code) in [
        (8_000.0, 0.0..8_000.0, 0.5, Code::Ok),
        (14_000.0, 0.0..14_000.0, 0.5, Code::RunnerBusy),
        (30_000.0, 0.0..30_000.0, 0.8, Code::RunnerBusy),
        (14_000.0, 0.0..14_000.0, 0.1, Code::RecoveryTooSlow),
        (14_000.0, 20_000.0..50_000.0, 0.9, Code::RecoveryTooSlow),
        (40_000.0, 0.0..40_000.0, 0.5, Code::NotRecovered),
    ] {
        let trouble = Trouble::errors(0.0..outage);
        let outcome = drill(trouble, starved.clone(), share, "recovery: {within: 10s}");
        let finding = outcome.recovery();
        assert_eq!(finding.code, code, "{outage} {starved:?} {share}: {}", finding.summary);
    }
}

#[test]
fn starvation_explains_waits_and_timeouts_but_no_errors() {
    let checks = "availability: {at_least: 99%}, latency: {p99: 300ms}";
    let hang = drill(Trouble::hang(10_000.0..18_000.0), 10_000.0..18_500.0, 0.99, checks);
    let codes = ["availability", "latency"].map(|name| hang.finding(name).code);
    assert_eq!(codes, [Code::RunnerBusy; 2]);

    let errors = drill(Trouble::errors(10_000.0..18_000.0), 0.0..NEVER, 0.9, checks);
    assert_eq!(errors.finding("availability").code, Code::AvailabilityTooLow);
    let at_another_time = drill(Trouble::hang(10_000.0..18_000.0), 0.0..4_000.0, 0.9, checks);
    assert_eq!(at_another_time.finding("availability").code, Code::AvailabilityTooLow);
}

#[test]
fn starvation_explains_the_queue_that_it_has_left() {
    for (share, code) in [(0.6, Code::RunnerBusy), (0.1, Code::LatencyTooHigh)] {
        let queue = Trouble::hang(16_000.0..18_000.0);
        let outcome = drill(queue, 8_000.0..16_000.0, share, "latency: {p99: 300ms}");
        assert_eq!(outcome.finding("latency").code, code, "{share}");
    }
}

#[test]
fn default_check_that_starvation_has_failed_is_no_pass() {
    for (share, verdict) in [(0.6, Verdict::Inconclusive), (0.06, Verdict::Fail)] {
        let never_back = Trouble::errors(39_000.0..110_000.0);
        let outcome = drill(never_back, 0.0..NEVER, share, "availability: {at_least: 1%}");
        assert_eq!(outcome.recovery().verdict, verdict, "{:?}", outcome.recovery());
    }
}

#[test]
fn lost_data_still_fails() {
    let script =
        Script { starvation: Some((0.0..NEVER, 0.9)), loses_writes: true, troubles: vec![] };
    let outcome = run(&Arc::new(script), &format!("{KILL}\nchecks: [lost-writes]"));
    assert_eq!(outcome.judgement.verdict, Verdict::Fail);
}

#[test]
fn starvation_before_the_first_fault_is_named() {
    let outcome = drill(Trouble::errors(-NEVER..0.0), -NEVER..0.0, 0.9, "recovery: {within: 10s}");
    assert_eq!(outcome.finding("processor time").code, Code::RunnerBusy);
}
