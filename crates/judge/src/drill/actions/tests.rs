//! Tests of the verdicts of steered drills.

use super::*;
use crate::claims::requirement::{Average, Drill};
use crate::{Budget, Finding, RunCheck, Spec, spec};
use firedrill_record::history::{
    Call, Change, Evidence, LoadSpan, Operation, Outcome, Record, Reply, Sample, SampleValue, Stage,
};
use firedrill_testkit::records;
use firedrill_text::quantity::{Ratio, Span};

fn second(at: u64) -> Time {
    Time(at * 1_000_000_000)
}

/// Three faults of 10 s, at 10 s, at 30 s and never. Each has a hypothesis.
fn judged(actions: &[(u64, ActionKind)]) -> Vec<Case> {
    let change = |at: u64| {
        let at = second(at);
        let evidence = vec![Evidence { node: "n1".into(), measured: "m".into() }];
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
    let mut run = Record { faults, ..Record::of_operations("register", vec![]) };
    run.hypotheses = (0..3).map(|id| (id, "nobody is logged out".into())).collect();
    let action =
        |(at, kind): &(u64, ActionKind)| Action::new(second(*at), Some("ops".into()), kind.clone());
    run.actions = actions.iter().map(action).collect();
    crate::judge(&run, &[], Budget::default()).cases
}

pub(crate) fn all() -> Vec<Finding> {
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
        .chain(served(vec![planned(0, 10, 10)], ActionKind::Expired { fault: 0 }, CaseKind::Heal))
        .collect()
}

#[test]
fn skipped_and_shortened_faults_are_not_survived() {
    let lines = all().into_iter().map(|finding| format!("{}: {}\n", finding.code, finding.summary));
    insta::assert_snapshot!(lines.collect::<String>(), @r#"
    fault-cut-short: kill n1: healed by ops at 12.000 s, after 2.0 s of the planned 10s; nothing shows yet that the service survives the fault
    ok: kill n1: healed in 0.0 ms
    fault-skipped: kill n1: skipped by ops at 46.000 s, so it was not tested
    hypothesis-refuted: "nobody is logged out": refuted by ops at 14.000 s
    fault-expired: kill n1: ended at its limit of 4s, but the tests relied on it until 20.000 s; raise `for` or `max_hold`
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
    let mut run = Record::of_operations("register", operations.collect());
    let change = |at| {
        Some(Change {
            issued: second(at),
            effective: second(at),
            measured: second(at),
            evidence: vec![],
            unproven: None,
        })
    };
    let fault = "kill".into();
    let what = "kill n1".into();
    let planned_for = Duration::from_secs(30);
    let injected = change(10);
    let healed = change(12);
    let planned_at = Duration::from_secs(10);
    run.faults.push(FaultSpan {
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
    run.load = Some(LoadSpan { began: Time::ZERO, ended: Some(second(60)) });
    run.header.workload.rate = "10/s".parse().unwrap();
    run.actions =
        actions.iter().map(|(at, kind)| Action::new(second(*at), None, kind.clone())).collect();
    let check = RunCheck::from(spec);
    crate::judge(&run, &[check], Budget::default()).cases.pop().unwrap().finding.code
}

#[test]
fn heal_during_an_outage_proves_no_recovery() {
    let within = |seconds| Spec::Recovery(spec::Recovery::within(Span::secs(seconds)));
    let heal = [(12, ActionKind::Heal { fault: 0 })];
    let codes = [outage(&[], within(10)), outage(&heal, within(10)), outage(&heal, within(40))];
    assert_eq!(codes, [Code::EndedByHeal; 3]);
}

#[test]
fn hold_does_not_dilute_an_outage() {
    let rule = Spec::Availability(spec::Availability {
        at_least: Ratio::new(0.92),
        when: spec::When::All,
        of: None,
        region: None,
    });
    let held =
        |until| outage(&[(20, ActionKind::Hold), (until, ActionKind::Continue)], rule.clone());
    assert_eq!([held(30), held(50)], [Code::Ok, Code::TooUncertain]);
}

/// A minute of load, with a fault of 4 s from 50 s on, in which operations are slow and a probe fails.
fn delayed(planned_at: u64, spec: &str) -> Code {
    let mut record = records::record("register");
    let is_bad = |n| (500..540).contains(&n);
    records::whole(&mut record, 60e3);
    record.header.workload.rate = "10/s".parse().unwrap();
    for n in 0..600 {
        let at = Time(n * 100_000_000);
        let end = Some(at + Duration::from_millis(if is_bad(n) { 90 } else { 1 }));
        let outcome = Outcome::Ok(Reply::Value(None));
        records::put(&mut record, 0, Stage::Load, Call::Read { key: 0 }, at, end, outcome);
        let value = if is_bad(n) { SampleValue::Fails("down".into()) } else { SampleValue::Holds };
        record.samples.push(Sample { probe: "page".into(), at, returned: at, value });
    }
    record.faults.push(planned(0, planned_at, 50));
    let mut run = record;
    run.actions.push(Action::new(second(50), None, ActionKind::InjectNow { fault: 0 }));
    let check = RunCheck::from(serde_json::from_str::<Spec>(spec).unwrap());
    let mut cases = crate::judge(&run, &[check], Budget::default()).cases;
    cases.pop().unwrap().finding.code
}

/// A planned fault of 4 s.
fn planned(id: u32, planned_at: u64, at: u64) -> FaultSpan {
    let [planned_at, planned_for] = [planned_at, 4].map(Duration::from_secs);
    FaultSpan { line: 7, planned_at, planned_for, ..records::kill(id, second(at), second(at + 4)) }
}

#[test]
fn wait_dilutes_neither_probes_nor_percentiles() {
    for spec in
        [r#"{"latency": {"p90": "50ms"}}"#, r#"{"probe": {"name": "page", "holds": "85%"}}"#]
    {
        assert_eq!([50, 5].map(|at| delayed(at, spec)), [Code::Ok, Code::TooUncertain], "{spec}");
    }
}

#[test]
fn drill_needs_its_faults_and_their_planned_overlap() {
    let has = |code, faults, kind| {
        let mut run = Record { faults, ..records::record("register") };
        run.actions.push(Action::new(second(5), Some("ops".into()), kind));
        let check = RunCheck::from(Spec::Linearizable);
        let cases = crate::judge(&run, &[check], Budget::default()).cases;
        cases.iter().any(|case| case.finding.code == code)
    };
    let is_separated = |at| {
        let faults = vec![planned(0, 12, at), planned(1, 13, 13)];
        has(Code::FaultCutShort, faults, ActionKind::InjectNow { fault: 0 })
    };
    assert_eq!([5, 12].map(is_separated), [true, false]);
    assert!(has(Code::NoFault, vec![], ActionKind::Finish));
}

#[test]
fn sample_that_waits_for_the_heal_shows_no_return() {
    let code = |answered_at| {
        let sample = |(at, returned)| Sample {
            probe: "page".into(),
            at: second(at),
            returned: second(returned),
            value: SampleValue::Holds,
        };
        let samples = [(9, 9), (10, answered_at), (16, 16)].map(sample).into();
        let record =
            Record { samples, faults: vec![planned(0, 10, 10)], ..records::record("register") };
        let spec = serde_json::from_str(r#"{"probe": {"name": "page", "within": "8s"}}"#).unwrap();
        crate::judgement::judge_tests::judge(&record, &[(spec, None)])
            .cases
            .pop()
            .unwrap()
            .finding
            .code
    };
    assert_eq!([11, 15].map(code), [Code::Ok, Code::TooShort]);
}

#[test]
fn merged_faults_and_faults_on_demand_dilute_no_share() {
    let is_diluted = |second_fault, when, (percent, least)| {
        let mut record = records::record("register");
        records::whole(&mut record, 40e3);
        record.faults = vec![planned(0, 20, 20), second_fault];
        let mut run = record;
        run.actions.push(Action::new(second(5), None, ActionKind::InjectNow { fault: 1 }));
        let average = Average { when, share: Some(("availability_percent", Ratio::new(least))) };
        let finding =
            crate::judgement::judge_tests::met().with_figure("availability_percent", percent);
        dilution::needed_time(
            Drill::of(&run, &crate::Analysis::new(&run)),
            average,
            &finding,
            |_| finding.evaluation,
        )
        .is_some()
    };
    let merged = [20, 30].map(|at| is_diluted(planned(1, 30, at), spec::When::All, (90.0, 0.85)));
    let demanded = FaultSpan { line: 0, ..planned(1, 5, 5) };
    let phases = [spec::When::Faulted, spec::When::All]
        .map(|when| is_diluted(demanded.clone(), when, (50.0, 0.49)));
    assert_eq!([merged, phases], [[true, false]; 2]);
}

/// The last finding of a kind, for a drill with a check and one action of `serve`.
fn served(mut faults: Vec<FaultSpan>, action: ActionKind, kind: CaseKind) -> Option<Finding> {
    for fault in &mut faults {
        fault.line = 0;
        fault.what = "kill n1".into();
        let proof = Evidence { node: "n1".into(), measured: "m".into() };
        fault.healed.iter_mut().for_each(|heal| heal.evidence = vec![proof.clone()]);
    }
    let mut run = Record { faults, ..records::record("register") };
    run.actions.push(Action::new(second(20), Some("firedrill".into()), action));
    let check = RunCheck::from(Spec::Linearizable);
    let cases = crate::judge(&run, &[check], Budget::default()).cases;
    cases.into_iter().rfind(|case| case.kind == kind).map(|case| case.finding)
}

#[test]
fn served_drill_needs_a_fault() {
    assert_eq!(served(vec![], ActionKind::Finish, CaseKind::Drill).unwrap().code, Code::NoFault);
    let heal = served(vec![planned(0, 10, 10)], ActionKind::Finish, CaseKind::Heal);
    assert_eq!(heal.unwrap().code, Code::Ok);
}

#[test]
fn heal_after_the_service_is_back_cuts_nothing_short() {
    let loss = |healed_at, spec| {
        let mut run = crate::judgement::judge_tests::passing_record();
        let down =
            run.operations.iter_mut().filter(|o| (second(3)..second(4)).contains(&o.invoked));
        down.for_each(|operation| operation.outcome = Outcome::Fail("down".into()));
        let fault = &mut run.faults[0];
        fault.healed = None;
        fault.planned_for = Duration::from_secs(30);
        run.operations.retain(|operation| operation.invoked < second(healed_at));
        let checks = [RunCheck::from(spec)];
        crate::judgement::early_end::loss_by_heal(&run, &run.faults[0], &checks, second(healed_at))
    };
    let recovery = || Spec::Recovery(spec::Recovery::within(Span::secs(10)));
    assert_eq!(loss(4, recovery()).as_deref(), Some(text::NOT_BACK));
    assert_eq!([loss(7, recovery()), loss(7, Spec::Linearizable)], [None, None]);
    let probe = Spec::Probe(spec::Probe { name: "lag".into(), ..Default::default() });
    assert!(loss(7, probe).unwrap().ends_with("needs the whole fault for a verdict"));
}
