//! Faults that are admitted while the drill runs, in virtual time. The plan kills n1 from 3 s to 5.5 s.

use std::sync::Arc;
use std::time::Duration;

use firedrill::check::{self, CaseKind, Verdict};
use firedrill::drill::Options;
use firedrill::runner::consent::Programs;
use firedrill::runner::{Command, Controller, Overrides, Rejection};
use firedrill_record::history::Record;
use tokio::time::sleep;

use super::scripted::{FailureMode, Script, System};
use super::{Load, drill_controlled, spec};

const SCENARIO: &str = "name: scripted
target: {local: {zones: {a: 1, b: 1, c: 1}}}
workload: {client: store, model: set, rate: 50/s}
blast_radius: {nodes: 1}
recover: 4s
";

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

async fn kill(controller: &Controller, node: &str, length: Duration) -> Result<u32, Rejection> {
    let fault = serde_json::from_value(serde_json::json!({"kill": {"nodes": node}})).unwrap();
    controller.inject(fault, length).await
}

/// Drills a system that is down for 1.5 s after each injection.
fn drill(change: impl FnOnce(&mut Options), control: impl AsyncFnOnce(Controller)) -> Record {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.yaml");
    std::fs::write(&file, SCENARIO).unwrap();
    let prepared = firedrill::runner("firedrill").plan(
        &file,
        &Overrides::default(),
        &Programs::allowed(false),
    );
    let system = System::new(Script::once(FailureMode::FailFast, Duration::from_millis(1500)), 0);
    let change = |options: &mut Options| {
        options.admission = Some(Arc::new(prepared.unwrap()));
        change(options);
    };
    drill_controlled(&system, Load { seed: 1, rate: 50.0, timeout: seconds(1) }, change, control).1
}

fn injected_at(record: &Record) -> Vec<Option<u64>> {
    record
        .faults
        .iter()
        .map(|fault| Some(fault.injected.as_ref()?.issued.as_secs_f64() as u64))
        .collect()
}

#[test]
fn outage_of_an_unplanned_fault_is_judged() {
    let record = drill(
        |options| options.plan.faults.clear(),
        async |controller| {
            sleep(seconds(8)).await;
            assert_eq!(kill(&controller, "n1", seconds(3)).await.unwrap(), 0);
        },
    );
    assert_eq!(injected_at(&record), [Some(8)]);
    assert!(record.steady.unwrap().held);
    assert_eq!(
        record.load.unwrap().ended.unwrap().as_secs_f64() as u64,
        15,
        "the heal and `recover`"
    );
    for (limit, verdict) in [("1s", Verdict::Fail), ("2s", Verdict::Pass)] {
        let checks = [spec(&format!(r#"{{"recovery": {{"within": "{limit}"}}}}"#)).into()];
        let judgement = check::judge(&record, &checks, check::Budget::default());
        assert_eq!(judgement.verdict, verdict, "{judgement:#?}");
        assert!(judgement.cases.iter().any(|case| case.kind == CaseKind::Heal));
    }
}

#[test]
fn early_request_waits_for_the_steady_state() {
    let record = drill(
        |_| {},
        async |controller| {
            assert_eq!(kill(&controller, "n2", Duration::from_millis(500)).await.unwrap(), 1);
        },
    );
    assert_eq!(injected_at(&record), [Some(3), Some(2)]);
    assert!(record.steady.unwrap().to <= record.faults[1].injected.as_ref().unwrap().issued);
}

#[test]
fn rejected_faults_leave_no_trace() {
    let record = drill(
        |_| {},
        async |controller| {
            // The first would overlap a later fault, the second an active one.
            for (pause, length) in [(2, 2), (2, 1)] {
                sleep(seconds(pause)).await;
                let error = kill(&controller, "n2", seconds(length)).await.unwrap_err().to_string();
                assert!(error.contains("2 nodes could be affected at once"), "{error}");
            }
            sleep(seconds(60)).await;
            assert!(matches!(kill(&controller, "n2", seconds(1)).await, Err(Rejection::PlanEnded)));
        },
    );
    assert_eq!((injected_at(&record), record.end.unwrap().aborted), (vec![Some(3)], None));
}

#[test]
fn stop_heals_an_unplanned_fault() {
    let record = drill(
        |_| {},
        async |controller| {
            sleep(seconds(8)).await;
            kill(&controller, "n2", seconds(3600)).await.unwrap();
            sleep(seconds(1)).await;
            controller.send(Command::Stop);
        },
    );
    assert_eq!(record.faults[1].healed.as_ref().unwrap().issued.as_secs_f64() as u64, 9);
    assert_eq!(record.end.unwrap().aborted.as_deref(), Some("interrupted"));
}
