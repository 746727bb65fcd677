//! Tests of when each entry applies.

use super::*;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::mildness::{MildFault, Mildness};
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::{NodeChange, NodeState};
use firedrill_record::history::spared::{self, Spared};
use firedrill_record::history::traffic::{Party, Reading, Route, TrafficSample, Volume};
use firedrill_record::history::{Call, FaultSpan, Record};
use firedrill_testkit::records::{add, done, kill, ms, record, unknown, whole};

/// A run of 10 s with this number of operations, and these faults from 5 s to 6 s.
fn run(operations: u32, faults: &[&str]) -> Record {
    let mut record = record("set");
    for i in 0..operations {
        let at = f64::from(i) * 1e4 / f64::from(operations);
        add(&mut record, 0, Call::Write { key: 0, value: 1 }, ms(at), ms(at + 0.1), done());
    }
    whole(&mut record, 1e4);
    for (name, id) in faults.iter().zip(0..) {
        record.faults.push(FaultSpan { fault: name.to_string(), ..kill(id, ms(5e3), ms(6e3)) });
    }
    record
}

fn with_backups(mut record: Record, sizes: &[u64]) -> Record {
    record.protection.extend(sizes.iter().map(|bytes| Observation::Backup {
        from: ms(1e3),
        to: ms(2e3),
        error: None,
        files: vec![("dump".into(), *bytes)],
    }));
    record
}

/// The entries of a run whose checks all have findings with this code.
fn entries(record: &Record, checks: &[&str], code: Code) -> Vec<NotTested> {
    let parse = |yaml: &&str| serde_yaml::from_str(yaml).unwrap();
    let checks: Vec<RunCheck> = checks.iter().map(parse).collect();
    let cases = checks.iter().map(|check| Case {
        name: check.spec.name().into(),
        kind: CaseKind::Check,
        line: None,
        finding: Finding::new(code, ""),
        seconds: 0.0,
    });
    list(record, &crate::Analysis::new(record), &checks, &Judgement::of(cases.collect()))
}

fn codes(record: &Record, checks: &[&str]) -> Vec<&'static str> {
    entries(record, checks, Code::Ok).iter().map(|entry| entry.code.name()).collect()
}

#[test]
fn strict_limits_need_enough_operations() {
    let checks = ["latency: {p99: 1s, p999: 1s}", "availability: {at_least: 99.99%}"];
    assert_eq!(
        entries(&run(25, &[]), &checks, Code::Ok)[0].summary,
        "rare errors and delays: latency needs 1000 operations for p999, and had 25; \
         availability needs 10000 operations for 99.99%, and had 25"
    );
    for check in ["latency: {p99: 1s}", "availability: {at_least: 99%}"] {
        assert_eq!(codes(&run(99, &[]), &[check]), ["too-few-operations"]);
        assert!(codes(&run(100, &[]), &[check]).is_empty());
    }
    let exact = ["latency: {max: 1s}", "availability: {at_least: 100%}"];
    assert!(codes(&run(25, &[]), &exact).is_empty());
}

#[test]
fn only_the_operations_of_the_phase_count() {
    let run = run(150, &["pause"]);
    assert!(codes(&run, &["availability: {at_least: 99%}"]).is_empty());
    let steady = "availability: {at_least: 99%, when: steady}";
    assert_eq!(codes(&run, &[steady]), ["too-few-operations"]);
}

#[test]
fn unsynced_writes_need_a_kill_and_a_check_of_data() {
    assert_eq!(codes(&run(10, &["kill", "crash"]), &["set"]), ["unsynced-writes"]);
    assert!(codes(&run(10, &["kill"]), &["recovery: {within: 1s}"]).is_empty());
    assert!(codes(&run(10, &["partition", "stop"]), &["set"]).is_empty());
    for (state, count) in [(NodeState::Down, 1), (NodeState::CutOff, 0)] {
        let mut run = run(10, &["datacenter-loss"]);
        let node = "n1".into();
        let state = Some(state);
        run.changes.push(NodeChange::new(0, node, state, String::new()));
        assert_eq!(codes(&run, &["set"]).len(), count);
    }
}

#[test]
fn restore_time_names_the_size_of_the_latest_backup() {
    let plain = run(10, &["disaster"]);
    let check = ["recovery: {within: 1m}"];
    assert!(entries(&plain, &check, Code::Ok)[0].summary.ends_with("of this drill"));
    let run = with_backups(plain, &[1, 52_000]);
    assert!(entries(&run, &check, Code::Ok)[0].summary.ends_with("wrote 52 kB"));
    assert!(codes(&run, &["recovery: {within: 1m, fault: kill}"]).is_empty());
}

#[test]
fn single_backup_does_not_test_the_schedule() {
    let check = ["data-loss: {at_most: 5s}"];
    assert_eq!(codes(&with_backups(run(10, &["disaster"]), &[1]), &check), ["backup-schedule"]);
    assert!(codes(&with_backups(run(10, &["disaster"]), &[1, 2]), &check).is_empty());
    assert_eq!(codes(&with_backups(run(10, &["disaster"]), &[1, 1]), &check), ["backup-schedule"]);
    assert!(codes(&with_backups(run(10, &["pause"]), &[1]), &check).is_empty());
}

#[test]
fn only_checks_that_applied_in_a_pass_have_entries() {
    for code in [Code::LostWrite, Code::TooShort, Code::NotApplicable] {
        assert_eq!(entries(&run(10, &["kill"]), &["set"], code), []);
    }
}

#[test]
fn imitated_service_hides_its_path() {
    let mut run = run(100, &[]);
    run.service_imitated = Some("`agent_image` is not set".into());
    assert_eq!(codes(&run, &["counter"]), ["service-path"]);
}

#[test]
fn lost_zone_names_what_it_has_spared() {
    let mut run = run(100, &[]);
    let spared = |zone| Spared::new(zone, "Deployment db".into(), true, "add `db`".into());
    run.spared = vec![spared("dc1"), spared("dc2")];
    assert_eq!(codes(&run, &["counter"]), ["spared-dependency"]);
    assert_eq!(spared::describe(&run.spared).unwrap(), "Deployment db runs in dc1, dc2 (add `db`)");
}

#[test]
fn addition_of_unknown_outcome_can_hide_a_loss() {
    let mut run = run(100, &[]);
    assert_eq!(codes(&run, &["counter"]), [""; 0]);
    add(&mut run, 1, Call::Add { key: 0, delta: 1 }, ms(1.0), ms(2.0), unknown());
    assert_eq!(codes(&run, &["counter"]), ["unknown-outcomes"]);
}

#[test]
fn loss_without_how_has_not_tested_silence() {
    let mut run = run(10, &["datacenter-loss"]);
    assert!(codes(&run, &["recovery: {within: 1s}"]).is_empty());
    run.traffic.killed_by_default.insert(0);
    assert_eq!(codes(&run, &["recovery: {within: 1s}"]), ["silent-loss"]);
    run.traffic.reset_by_host = std::mem::take(&mut run.traffic.killed_by_default);
    assert_eq!(codes(&run, &["recovery: {within: 1s}"]), ["silent-loss"]);
}

#[test]
fn cut_by_an_old_agent_is_not_tested() {
    let mut run = run(10, &["partition"]);
    assert!(codes(&run, &["recovery: {within: 1s}"]).is_empty());
    run.traffic.by_old_agents.insert(0);
    assert_eq!(codes(&run, &["recovery: {within: 1s}"]), ["old-agent"]);
}

#[test]
fn each_mildness_has_an_entry() {
    for (how, code) in [
        (Mildness::WritesPassStall, "stalled-writes"),
        (Mildness::BufferedWritesPass, "unfelt-limit"),
        (Mildness::StressOutsideLimits, "unfelt-limit"),
        (Mildness::SameAddress, "same-address"),
    ] {
        let mut run = run(100, &[]);
        run.mild_faults.push(MildFault::new(0, "n1".into(), how));
        assert_eq!(codes(&run, &["set"]), [code]);
    }
}

#[test]
fn skewed_node_needs_calls_during_its_fault() {
    let called_until = |end: u32| {
        let mut run = run(200, &["clock-skew"]);
        run.header.workload.client = "http".into();
        let state = Some(NodeState::Degraded);
        run.changes.push(NodeChange::new(0, "auth".into(), state, String::new()));
        for second in 0..10 {
            let mut reading = Reading::default();
            if second < end {
                let route = Route::new(Party::Node("api".into()), Party::Node("auth".into()), 80);
                reading.flows.push((route, Volume::new(0, 20, 99, 99)));
            }
            let from = f64::from(second) * 1e3;
            run.traffic.samples.push(TrafficSample::new(ms(from), ms(from + 1e3), reading));
        }
        entries(&run, &["recovery: {within: 1s}"], Code::Ok)
    };
    assert_eq!(called_until(10), []);
    assert!(called_until(1)[0].summary.ends_with("set `new_logins: true`"));
}
