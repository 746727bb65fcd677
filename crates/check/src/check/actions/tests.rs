//! Tests of the verdicts of steered drills.

use super::*;
use crate::check::{Budget, RunCheck, Scope, ScopedCheck, Spec, judge_all, spec};
use crate::history::{Call, Change, Evidence, LoadSpan, Operation, Outcome, Record, Reply};
use crate::quantity::{Ratio, Span};

fn second(at: u64) -> Time {
    Time(at * 1_000_000_000)
}

/// Three faults of 10 s, at 10 s, at 30 s and never. Each has a hypothesis.
fn judged(actions: &[(u64, ActionKind)]) -> Vec<Case> {
    let change = |at: u64| {
        let (at, evidence) =
            (second(at), vec![Evidence { node: "n1".into(), measured: "m".into() }]);
        Change { issued: at, effective: at, measured: at, evidence, unproven: None }
    };
    let fault = |(id, at): (u32, Option<u64>)| FaultSpan {
        id,
        fault: "kill".into(),
        what: "kill n1".into(),
        line: 7,
        nodes: vec![],
        planned_at: Duration::ZERO,
        planned_for: Duration::from_secs(10),
        injected: at.map(change),
        healed: at.map(|at| change(at + 10)),
    };
    let faults = [(0, Some(10)), (1, Some(30)), (2, None)].map(fault).into();
    let mut run = Run::from(Record { faults, ..Record::of_operations("register", vec![]) });
    run.hypotheses = (0..3).map(|id| (id, "nobody is logged out".into())).collect();
    let action =
        |(at, kind): &(u64, ActionKind)| Action::new(second(*at), Some("ops".into()), kind.clone());
    run.actions = actions.iter().map(action).collect();
    judge_all(&run, &[], Budget::default(), &|_| None).cases
}

pub(in crate::check) fn all() -> Vec<Finding> {
    let cases = judged(&[
        (12, ActionKind::Heal { fault: 0 }),
        (13, ActionKind::Hypothesis { fault: 0, confirmed: true }),
        (14, ActionKind::Hypothesis { fault: 0, confirmed: false }),
        (45, ActionKind::Heal { fault: 1 }),
        (46, ActionKind::Skip { fault: 2 }),
        (47, ActionKind::Hypothesis { fault: 2, confirmed: true }),
    ]);
    cases
        .into_iter()
        .filter(|case| !matches!(case.kind, CaseKind::Drill | CaseKind::Injection))
        .map(|c| c.finding)
        .collect()
}

#[test]
fn skipped_and_shortened_faults_are_not_survived() {
    let lines = all().into_iter().map(|finding| format!("{}: {}\n", finding.code, finding.summary));
    insta::assert_snapshot!(lines.collect::<String>(), @r#"
    fault-cut-short: kill n1: healed by ops at 12.000 s, after 2.0 s of the planned 10s
    ok: kill n1: healed in 0.0 ms
    fault-skipped: kill n1: skipped by ops at 46.000 s, so it was not tested
    hypothesis-refuted: "nobody is logged out": refuted by ops at 14.000 s
    "#);
}

#[test]
fn marks_belong_to_the_latest_fault() {
    use ActionKind::{Fixed, Noticed};
    let cases = judged(&[(5, Noticed), (14, Noticed), (16, Noticed), (37, Fixed)]);
    let injections = cases.iter().filter(|case| case.kind == CaseKind::Injection);
    let times = injections.map(|c| {
        ["time_to_detect_ms", "time_to_mitigate_ms"].map(|n| c.finding.figures.get(n).copied())
    });
    assert_eq!(times.collect::<Vec<_>>(), [[Some(4e3), None], [None, Some(7e3)], [None, None]]);
}

/// Ten operations per second for a minute. Fault 1 starts at 10 s, may last 30 s, and stops all service until 13 s.
fn outage(actions: &[(u64, ActionKind)], spec: Spec) -> Code {
    let operations = (0..600).map(|n: u64| {
        let at = Time(n * 100_000_000);
        let is_down = (100..130).contains(&n);
        let outcome =
            if is_down { Outcome::Fail("down".into()) } else { Outcome::Ok(Reply::Value(None)) };
        Operation::new(0, Call::Read { key: 0 }, at, Some(Time(at.0 + 1_000)), outcome)
    });
    let mut run = Run::from(Record::of_operations("register", operations.collect()));
    let change = |at| {
        Some(Change {
            issued: second(at),
            effective: second(at),
            measured: second(at),
            evidence: vec![],
            unproven: None,
        })
    };
    let (fault, what, planned_for) = ("kill".into(), "kill n1".into(), Duration::from_secs(30));
    let (injected, healed, planned_at) = (change(10), change(12), Duration::from_secs(10));
    run.record.faults.push(FaultSpan {
        id: 0,
        fault,
        what,
        line: 0,
        nodes: vec![],
        planned_at,
        planned_for,
        injected,
        healed,
    });
    run.record.load = Some(LoadSpan { began: Time::ZERO, ended: Some(second(60)) });
    run.record.header.workload.rate = "10/s".parse().unwrap();
    run.actions =
        actions.iter().map(|(at, kind)| Action::new(second(*at), None, kind.clone())).collect();
    let check = RunCheck::Record(ScopedCheck::new(spec, Scope::All, None));
    judge_all(&run, &[check], Budget::default(), &|_| None).cases.pop().unwrap().finding.code
}

#[test]
fn heal_during_an_outage_proves_no_recovery() {
    let within = |seconds| Spec::Recovery(spec::Recovery::within(Span::secs(seconds)));
    let heal = [(12, ActionKind::Heal { fault: 0 })];
    let codes = [outage(&[], within(10)), outage(&heal, within(10)), outage(&heal, within(40))];
    assert_eq!(codes, [Code::Ok, Code::FaultCutShort, Code::Ok]);
}

#[test]
fn hold_does_not_dilute_an_outage() {
    let rule = Spec::Availability(spec::Availability {
        at_least: Ratio::new(0.92),
        when: spec::When::All,
    });
    let held =
        |until| outage(&[(20, ActionKind::Hold), (until, ActionKind::Continue)], rule.clone());
    assert_eq!([held(30), held(50)], [Code::Ok, Code::TooUncertain]);
}
