//! Tests the verdict and the wording of each outcome of a deploy.

use super::*;
use firedrill_record::history::deliveries::{Entry, SubscriberEvent, Subscriptions};
use firedrill_record::history::traffic::TrafficSample;
use firedrill_record::history::{Call, NodeEvent, Outcome, Record};
use firedrill_testkit::records::{add, done, kill, ms, record, whole};
use std::sync::Arc;

fn replaced(node: &str, is_same: bool) -> DeployFact {
    DeployFact::Replaced { node: node.into(), before: None, after: "app:2".into(), is_same }
}

/// Replaces n1 at 2 s and n2 at 4 s, and rolls both back at 6 s. `server` chooses the node of each of 100 operations.
fn run(server: fn(usize) -> &'static str) -> Record {
    let mut record = record("set");
    for index in 0..100 {
        let at = 100.0 * index as f64;
        let call = Call::Insert { key: 0, element: index as i64 };
        add(
            &mut record,
            0,
            call,
            ms(at),
            ms(at + 2.0),
            if index == 30 { Outcome::Fail("500".into()) } else { done() },
        );
        record.operations[index].node = Some(server(index).into());
    }
    whole(&mut record, 1e4);
    record.header.target = "docker".into();
    let nodes = vec!["n1".into(), "n2".into()];
    record.faults.push(FaultSpan { fault: "deploy".into(), nodes, ..kill(0, ms(2e3), ms(6e3)) });
    let mut run = record;
    run.traffic.samples = (0..10)
        .map(|second| {
            TrafficSample::new(
                ms(1e3 * f64::from(second)),
                ms(1e3 * f64::from(second + 1)),
                Default::default(),
            )
        })
        .collect();
    let steps = [
        (false, [2e3, 2.1e3], replaced("n1", false)),
        (false, [2.1e3, 4e3], DeployFact::Pause),
        (false, [4e3, 4.1e3], replaced("n2", false)),
        (true, [6e3, 6.1e3], replaced("n1", false)),
        (true, [6e3, 6.1e3], replaced("n2", false)),
    ];
    run.deploys = steps
        .map(|(is_rollback, times, fact)| DeployStep::new(0, is_rollback, times.map(ms), fact))
        .into();
    run
}

fn balanced() -> Record {
    run(|index| ["n1", "n2"][index % 2])
}

fn with_step(index: usize, fact: DeployFact) -> Record {
    let mut run = balanced();
    run.deploys[index].fact = fact;
    run
}

fn with_death(at: f64) -> Record {
    let mut run = balanced();
    let kind = NodeEventKind::Died("exit code 1".into());
    run.nodes.push(NodeEvent { at: ms(at), node: "n1".into(), kind });
    run
}

/// The finding of each outcome.
pub(crate) fn all() -> Vec<Finding> {
    let cause = "it ended (exit code 1); the end of its log:\n  bad file".to_string();
    let not_ready = || DeployFact::NotReady { node: "n1".into(), cause: cause.clone() };
    let mut overlapped = with_step(0, not_ready());
    overlapped.faults.push(kill(1, ms(1e3), ms(3e3)));
    let all = [
        balanced(),
        run(|_| "n2"),
        run(|index| if index < 20 { "n1" } else { "n3" }),
        run(|index| if index < 60 { ["n1", "n2"][index % 2] } else { "n3" }),
        with_step(
            0,
            DeployFact::Migration { name: "schema".into(), error: Some("no table".into()) },
        ),
        run(|index| if index < 60 { ["n1", "n2"][index % 2] } else { "n2" }),
        with_step(0, not_ready()),
        with_step(3, not_ready()),
        with_death(5e3),
        with_death(7e3),
        overlapped,
    ];
    all.map(|run| cases(&run, true, false).remove(0).finding).into()
}

#[test]
fn each_outcome_has_its_verdict() {
    let lines = all().into_iter().map(|finding| format!("{}: {}", finding.code, finding.summary));
    insta::assert_snapshot!(lines.into_iter().collect::<Vec<_>>().join("\n"), @r"
    ok: replaced 2 nodes in 2.10 s, rolled back in 100 ms; errors: 1 in phase mixed
    version-unused: the new version got no traffic while both ran; look for errors or a failing health check, raise `pause` if the callers need more time, or set it to 0s if only one node is ever active
    version-unused: the new version got no traffic; look for errors or a failing health check, or raise `for` if the callers need more time
    version-unused: the nodes got no traffic after their rollback; look for errors or a failing health check, or raise `recover` if the callers need more time
    deploy-failed: step `schema` failed, so no node was replaced: no table
    version-unused: n1 had traffic before the deploy, and none at the end of its rollback; look for errors or a failing health check, or raise `recover` if the callers need more time
    deploy-failed: the new version does not start on n1: it ended (exit code 1)
    rollback-failed: after the rollback, the old version does not start on n1: it ended (exit code 1)
    deploy-failed: the new version ended on n1 (exit code 1), 2.90 s after it was ready
    rollback-failed: after the rollback, the old version ended on n1 (exit code 1), 900 ms after it was ready
    cause-unknown: the new version does not start on n1: it ended (exit code 1); fault 2: kill n1 may be the cause, so repeat the deploy without it
    ");
}

#[test]
fn errors_belong_to_the_phase_of_their_start() {
    let run = balanced();
    let all = phases(&Deploy::all(&run).next().unwrap());
    let all: Vec<_> =
        all.iter().map(|phase| (phase.name, phase.operations, phase.errors)).collect();
    assert_eq!(
        all,
        [
            ("old", 20, 0),
            ("mixed", 21, 1),
            ("new", 19, 0),
            ("rollback", 1, 0),
            ("rolled back", 39, 0)
        ]
    );
}

#[test]
fn deaths_after_another_fault_or_with_their_own_check_are_not_charged_to_the_version() {
    let mut run = with_death(5e3);
    assert_eq!(cases(&run, true, true)[0].finding.code, Code::Ok);
    run.faults.push(kill(1, ms(4.5e3), ms(4.6e3)));
    assert_eq!(cases(&run, true, false)[0].finding.code, Code::Ok);
}

#[test]
fn version_is_the_same_only_if_no_node_has_changed() {
    let mut run = with_step(0, replaced("n1", true));
    assert!(!Deploy::all(&run).any(|deploy| deploy.is_same_version()));
    run.deploys[2].fact = replaced("n2", true);
    assert!(Deploy::all(&run).all(|deploy| deploy.is_same_version()));
}

#[test]
fn node_that_answers_only_with_errors_is_not_in_use() {
    let mut run = balanced();
    for operation in run.operations[21..60].iter_mut() {
        operation.outcome = Outcome::Fail("500".into());
    }
    assert_eq!(cases(&run, true, false)[0].finding.code, Code::VersionUnused);
}

#[test]
fn pod_that_others_delete_is_no_failure_but_one_that_is_not_ready_is() {
    let step = |fact| DeployStep::new(0, false, [ms(5e3); 2], fact);
    let mut run = with_death(5e3);
    run.deploys.push(step(DeployFact::Deleted { node: "n1".into() }));
    assert_eq!(cases(&run, true, false)[0].finding.code, Code::Ok);
    run.deploys.push(step(DeployFact::Died { node: "n2".into(), cause: "not ready".into() }));
    assert_eq!(cases(&run, true, true)[0].finding.code, Code::DeployFailed);
}

#[test]
fn version_that_accepts_no_subscriber_is_not_tested_by_publishers() {
    let mut run = balanced();
    let mut all = Subscriptions::default();
    all.add(Entry::Subscribers { keys: 1, each: 1 });
    let subscribed = |at| (ms(at), SubscriberEvent::Subscribed { node: Some("n1".into()) });
    for (times, code) in [([0.0, 7e3, 8e3], Code::VersionUnused), ([0.0, 3e3, 8e3], Code::Ok)] {
        all.subscribers[0].events = times.map(subscribed).into();
        run.subscriptions = Some(Arc::new(all.clone()));
        assert_eq!(cases(&run, true, false)[0].finding.code, code);
    }
}
