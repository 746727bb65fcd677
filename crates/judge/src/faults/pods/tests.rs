//! Tests the verdict and the wording of each kind of facts.

use super::*;
use crate::{Budget, RunCheck, Spec, spec};
use firedrill_record::history::cluster::ClusterObservation;
use firedrill_record::history::{Call, Fact, FaultMark, NodeEvent, Outcome, Record};
use firedrill_testkit::records::{add, done, kill, ms, record, whole};
use firedrill_text::quantity::Span;

/// A run of 60 s on Kubernetes that kills n1 from 5 s to 45 s. Each third operation fails from then until this second.
fn run(errors_until: u32, facts: &[ClusterFact]) -> Record {
    let mut record = record("set");
    record.header.target = "kubernetes".into();
    record.header.workload.rate = firedrill_text::quantity::Rate::per_second_of(10.0).unwrap();
    for tick in 0..600 {
        let is_error = (50..10 * errors_until).contains(&tick) && tick % 3 == 0;
        let outcome = if is_error { Outcome::Fail("time-out".into()) } else { done() };
        let at = 100.0 * f64::from(tick);
        let call = Call::Insert { key: 0, element: tick.into() };
        add(&mut record, 0, call, ms(at), ms(at + 1.0), outcome);
    }
    whole(&mut record, 6e4);
    record.faults.push(kill(0, ms(5e3), ms(45e3)));
    let kind = NodeEventKind::Noticed(Noticed::NotReady);
    record.nodes.push(NodeEvent { at: ms(19e3), node: "n1".into(), kind });
    let mut run = record;
    run.cluster
        .extend(facts.iter().map(|fact| ClusterObservation::new(0, "n1".into(), fact.clone())));
    run
}

fn lost(replicas: usize, toleration: Option<u64>) -> ClusterFact {
    let toleration = toleration.map(Span::secs);
    ClusterFact::MachineLost(LostPod::new("Owner web".into(), replicas, Span::secs(14), toleration))
}

/// Like [`run`], with a probe that makes n1 not ready at 9 s, which is 10 s too soon.
fn run_with_early_probe(errors_until: u32) -> Record {
    let fact = ClusterFact::NotReadyEarly { after: Span::secs(4), grace_period: Span::secs(14) };
    let mut run = run(errors_until, &[lost(3, None), fact]);
    run.nodes[0].at = ms(9e3);
    run
}

fn recovery(record: &Record, within: u64) -> Finding {
    check(record, Spec::Recovery(spec::Recovery::within(Span::secs(within))))
}

fn check(record: &Record, spec: Spec) -> Finding {
    let check = RunCheck::from(spec);
    crate::judge(record, &[check], Budget::default()).cases.pop().unwrap().finding
}

pub(crate) fn all() -> Vec<Finding> {
    let facts = [
        ClusterFact::DrainBlocked("the budget db allows no disruption".into()),
        ClusterFact::CrashLoop("it ended with exit code 7\nno config".into()),
        ClusterFact::TiedToLostMachine { machine: "m1".into(), claim: "data".into() },
    ];
    facts.map(|fact| cases(&run(0, &[fact])).remove(0).finding).into()
}

#[test]
fn defects_name_the_pod_and_the_reason() {
    let [drain, crash, tied] = &all()[..] else { panic!() };
    insta::assert_snapshot!(drain.summary, @"the cluster still refused to evict n1 after `ready.timeout`: the budget db allows no disruption");
    insta::assert_snapshot!(crash.summary, @"n1 still crashes `ready.timeout` after the last heal: it ended with exit code 7");
    assert_eq!(crash.evidence, ["| no config"]);
    assert_eq!(
        tied.summary,
        "the replacement of n1 ran on m1, which was meant to be lost; the local volume of its \
         claim data ties it there, so the real one would stay Pending: use `datacenter-loss` \
         with `how: dark`, or `machine-off` with `node_commands`"
    );
}

#[test]
fn outage_that_ends_with_an_early_probe_must_hold_with_the_missing_time() {
    let run = run_with_early_probe(10);
    let codes = [3, 10, 14, 16].map(|within| recovery(&run, within).code);
    assert_eq!(codes, [Code::RecoveryTooSlow, Code::LossTooMild, Code::LossTooMild, Code::Ok]);
    assert!(
        recovery(&run, 10).summary.contains("n1 not ready, which on a lost machine takes 10.0 s")
    );
    assert!(not_imitated(&run, false).is_some_and(|text| text.contains("not ready after 4s")));

    // 17 of 600 operations have failed, and about 50 would have.
    let codes = ["99%", "95%", "90%"].map(|share| {
        let spec = serde_json::json!({"at_least": share});
        check(&run, Spec::Availability(serde_json::from_value(spec).unwrap())).code
    });
    assert_eq!(codes, [Code::AvailabilityTooLow, Code::LossTooMild, Code::Ok]);
}

#[test]
fn early_probe_does_not_matter_for_the_systems_own_failover() {
    for (errors_until, within) in [(0, 1), (8, 4), (17, 13)] {
        let code = recovery(&run_with_early_probe(errors_until), within).code;
        assert_eq!(code, Code::Ok, "{errors_until}");
    }
}

#[test]
fn missing_time_ends_with_the_fault() {
    let mut run = run_with_early_probe(10);
    run.faults[0] = kill(0, ms(5e3), ms(12e3));
    assert_eq!([7, 10].map(|within| recovery(&run, within).code), [Code::LossTooMild, Code::Ok]);
}

#[test]
fn defect_outranks_a_replacement_on_the_lost_machine() {
    let tied = ClusterFact::TiedToLostMachine { machine: "m1".into(), claim: "data".into() };
    let run = run(0, &[tied, ClusterFact::CrashLoop("it ended".into())]);
    assert_eq!(cases(&run)[0].finding.code, Code::CrashLoop);
}

#[test]
fn pod_that_could_not_be_halted_has_its_reason() {
    let run = run(0, &[ClusterFact::NotHalted("a tracer holds process 7".into())]);
    assert!(not_imitated(&run, true).is_some_and(|text| text.ends_with("holds process 7")));
}

#[test]
fn failure_names_the_delay_that_explains_it() {
    let summary = |errors_until, fact| recovery(&run(errors_until, &[fact]), 5).summary;
    assert!(summary(20, lost(3, None)).contains("the cluster takes 14s to notice"));
    assert!(summary(45, lost(1, None)).contains("the cluster does not replace them"));
    assert!(summary(45, lost(1, Some(300))).contains("a shorter toleration"));
    for errors_until in [12, 40] {
        let summary = summary(errors_until, lost(3, None));
        assert!(summary.ends_with("allowed 5s"), "{summary}");
    }
}

#[test]
fn heal_of_a_pod_that_was_kept_down_is_help() {
    let mut run = run(45, &[]);
    assert_eq!(recovery(&run, 50).code, Code::Ok, "a controller has replaced it");
    run.add_fact(Fact::Fault(0, FaultMark::KeepsPodsDown, ms(5e3)));
    assert_eq!(recovery(&run, 50).code, Code::EndedByHeal);
    assert_eq!(run.probe_samples().count(), 0);
}

#[test]
fn heal_of_an_oom_kill_is_no_help() {
    let mut run = run(45, &[]);
    run.faults[0].fault = "memory-stress".into();
    assert_eq!(recovery(&run, 50).code, Code::EndedByHeal, "the heal has freed the memory");
    let kind = NodeEventKind::Ended("signal 9 (OOMKilled)".into());
    run.nodes.insert(0, NodeEvent { at: ms(5e3), node: "n1".into(), kind });
    assert_eq!(recovery(&run, 50).code, Code::Ok, "the kubelet restarts the container");
}

#[test]
fn blocked_drain_fails_unless_another_fault_keeps_pods_down() {
    let mut run = run(0, &[ClusterFact::DrainBlocked("the budget".into())]);
    assert_eq!(cases(&run)[0].finding.code, Code::DrainBlocked);
    run.faults.push(kill(1, ms(4e3), ms(9e3)));
    assert!(cases(&run).is_empty());
}

#[test]
fn crash_loop_fails_with_its_log() {
    let run = run(0, &[lost(3, None), ClusterFact::CrashLoop("it ended:\n  bad".into())]);
    let finding = cases(&run).remove(0).finding;
    assert_eq!((finding.code, finding.evidence), (Code::CrashLoop, vec!["|   bad".to_string()]));
}

#[test]
fn pod_that_kept_running_matters_only_for_data() {
    let run = run(0, &[ClusterFact::KeptRunning]);
    assert!(not_imitated(&run, true).is_some_and(|text| text.contains("`replace: false`")));
    assert_eq!(not_imitated(&run, false), None);
}

#[test]
fn time_of_a_slow_injection_is_no_outage() {
    for (fault, errors_until, code) in [
        ("drain", 0, Code::Ok),
        ("drain", 7, Code::Ok),
        ("drain", 30, Code::RecoveryTooSlow),
        ("kill", 0, Code::Ok),
    ] {
        let mut run = run(errors_until, &[]);
        run.faults[0].fault = fault.into();
        run.faults[0].injected.as_mut().unwrap().effective = ms(16e3);
        assert_eq!(recovery(&run, 5).code, code, "{fault}, {errors_until}");
    }
}

#[test]
fn sleep_of_the_kubelet_fails_no_recovery() {
    let delayed = run(30, &[ClusterFact::DelayedBySleep(Span::secs(15))]);
    assert_eq!(recovery(&run(30, &[]), 10).code, Code::RecoveryTooSlow);
    assert_eq!(
        [10, 35].map(|within| recovery(&delayed, within).code),
        [Code::TooUncertain, Code::Ok]
    );
}
