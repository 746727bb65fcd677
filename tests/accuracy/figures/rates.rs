//! Figures under a rate that changes.

use super::*;
use firedrill::workload::engine::Retries;
use firedrill_record::history::Time;

/// Drills an outage of this length at 3 s, with these rates by the second.
fn with_rates(
    corners: &[(u64, f64)],
    outage: Duration,
    retries: Retries,
    change: fn(&mut Plan),
) -> Record {
    let load = Load { seed: 1, rate: corners[0].1, timeout: Duration::from_millis(500) };
    let corners = corners.iter().map(|(at, rate)| (Duration::from_secs(*at), *rate)).collect();
    let system = System::new(Script::once(FailureMode::Silent, outage), 0);
    let (end, record) = drill_with(&system, load, |options| {
        options.load.pace = Some(drill::pace::Options { corners, retries });
        change(&mut options.plan);
    });
    assert_eq!(end.aborted, None);
    record
}

#[test]
fn outage_is_measured_during_ramps_and_troughs() {
    let shapes: [(&[(u64, f64)], f64); 4] = [
        (&[(0, 50.0), (9, 500.0)], 200.0),
        (&[(0, 400.0), (9, 20.0)], 200.0),
        (&[(0, 300.0), (5, 300.0), (5, 2.0), (8, 2.0), (8, 300.0)], 300.0),
        (&[(0, 200.0), (2, 200.0), (2, 20.0), (6, 20.0), (6, 200.0)], 20.0),
    ];
    for (corners, rate) in shapes {
        let cases = judge(&with_rates(corners, OUTAGE, Retries::default(), |_| {}), &[RECOVERY]);
        let load = Load { seed: 1, rate, timeout: Duration::ZERO };
        assert_recovery(&load, &cases[0], 1234.0, 1234.0, Duration::ZERO);
        assert_eq!(cases[0].finding.verdict, Verdict::Pass, "{corners:?}");
    }
}

#[test]
fn outage_that_lasts_into_a_trough_fails() {
    let corners = [(0, 300.0), (4, 300.0), (4, 2.0)];
    let record = with_rates(&corners, Duration::from_secs(4), Retries::default(), |_| {});
    assert_eq!(
        judge(&record, &[r#"{"recovery": {"within": "2s"}}"#])[0].finding.verdict,
        Verdict::Fail
    );
}

fn surge(plan: &mut Plan) {
    let fault = &mut plan.faults[0];
    fault.by_runner = serde_json::from_str(r#"{"surge": {"factor": 3}}"#).unwrap();
    fault.effect = Binding::Known(Effect {
        what: "surge".into(),
        victims: vec![],
        conditions: BTreeMap::new(),
    });
}

#[test]
fn surge_lasts_as_long_as_planned() {
    let short: fn(&mut Plan) = |plan| {
        surge(plan);
        plan.faults[0].length = Duration::from_millis(300);
    };
    // At the lowest rate, 20 operations would take longer than the surge.
    for (rate, change) in [(100.0, short), (100.0, surge), (2.0, surge)] {
        let record = with_rates(&[(0, rate)], OUTAGE, Retries::default(), change);
        let fault = &record.faults[0];
        let [from, to] = [&fault.injected, &fault.healed].map(|c| c.as_ref().unwrap());
        assert_eq!(from.unproven, None);
        let length = to.effective.since(from.effective);
        assert!(
            length.abs_diff(fault.planned_for) < Duration::from_millis(5),
            "{rate}: {length:?}"
        );
    }
}

#[test]
fn surge_multiplies_the_starts_while_it_lasts() {
    let record = with_rates(&[(0, 100.0)], OUTAGE, Retries::default(), surge);
    let [from, to] = [&record.faults[0].injected, &record.faults[0].healed]
        .map(|c| c.as_ref().unwrap().effective);
    let count = |from: Time| {
        record
            .operations
            .iter()
            .filter(|o| (from..from + Duration::from_secs(1)).contains(&o.intended))
            .count()
    };
    let counts = [from - Duration::from_secs(1), from, to].map(count);
    assert!(
        counts.iter().zip([100, 300, 100]).all(|(count, planned)| count.abs_diff(planned) <= 1),
        "{counts:?}"
    );
    assert_eq!(figure(&judge(&record, &[RECOVERY])[0], "fault1_longest_outage_ms"), 0.0);
}

#[test]
fn each_retry_is_an_operation_with_a_value_of_its_own() {
    let [plain, retried] = [0, 3].map(|max| {
        with_rates(
            &[(0, 100.0)],
            OUTAGE,
            Retries { resend: false, max, backoff: Duration::from_millis(100) },
            |_| {},
        )
    });
    let load = |record: &Record, is_ok: bool| {
        record
            .operations
            .iter()
            .filter(|o| {
                o.stage == firedrill_record::history::Stage::Load && o.outcome.is_ok() == is_ok
            })
            .count()
    };
    assert_eq!(load(&retried, true), load(&plain, true) + load(&plain, false));
    assert!(load(&retried, false) > load(&plain, false));
    let written: Vec<_> = retried
        .operations
        .iter()
        .filter(|o| !o.call.is_read())
        .map(|o| format!("{:?}", o.call))
        .collect();
    assert_eq!(written.iter().collect::<std::collections::BTreeSet<_>>().len(), written.len());
}

#[test]
fn peak_is_no_warm_up_and_no_fault_misses_it() {
    let drill = |end_of_peak| {
        let script = Script {
            cold: Duration::from_secs(8),
            ..Script::once(FailureMode::Silent, Duration::ZERO)
        };
        let corners = [(0, 10.0), (1, 10.0), (1, 100.0), (end_of_peak, 100.0), (end_of_peak, 10.0)];
        let corners = corners.map(|(at, rate)| (Duration::from_secs(at), rate)).into();
        let load = Load { seed: 1, rate: 100.0, timeout: Duration::from_millis(500) };
        drill_with(&System::new(script, 0), load, |options| {
            options.load.pace = Some(drill::pace::Options { corners, retries: Retries::default() });
        })
    };
    assert!(drill(8).0.aborted.unwrap().contains("to meet its planned rate"));
    let cases = judge(&drill(60).1, &[r#"{"availability": {"at_least": "90%"}}"#]);
    assert_eq!(cases[0].finding.verdict, Verdict::Fail);
}

#[test]
fn recovery_from_a_stage_is_no_pass() {
    let record =
        with_rates(&[(0, 10.0), (5, 50.0)], OUTAGE, Retries::default(), |plan| plan.faults.clear());
    let checks =
        [RECOVERY, r#"{"availability": {"at_least": "1%"}}"#].map(|check| spec(check).into());
    assert!(
        check::judge(&record, &checks, check::Budget::default())
            .cases
            .iter()
            .any(|case| case.finding.code == check::Code::NoFault)
    );
}

#[test]
fn fault_that_meets_no_operation_is_no_pass() {
    let mut record =
        with_rates(&[(0, 100.0), (3, 100.0), (3, 0.1)], OUTAGE, Retries::default(), |_| {});
    let from = record.faults[0].injected.as_ref().unwrap().issued;
    record.operations.retain(|operation| operation.invoked < from);
    assert!(
        check::judge(&record, &[], check::Budget::default())
            .cases
            .iter()
            .any(|case| case.finding.code == check::Code::NoWitness)
    );
}

#[test]
fn load_that_ends_before_its_peak_is_no_pass() {
    let record =
        with_rates(&[(0, 20.0), (600, 20.0), (600, 100.0)], OUTAGE, Retries::default(), |_| {});
    let cases = check::judge(&record, &[spec(RECOVERY).into()], check::Budget::default()).cases;
    assert!(
        cases.iter().any(|case| case.finding.summary.contains("ended before the 100/s")),
        "{cases:#?}"
    );
}
