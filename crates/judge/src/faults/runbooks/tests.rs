//! Tests of runbooks, and of the checks that judge a failback.

use super::*;
use crate::Budget;
use firedrill_record::history::{Call, Outcome, Record, Reply, Stage};
use firedrill_testkit::records::{add, done, kill, ms, put, record, unknown, whole};

/// A minute of inserts, with a fault from 10 s to 20 s. Each element is its time in ms, and takes `latency`.
fn drill(latency: f64, fails: impl Fn(f64) -> bool, is_lost: impl Fn(i64) -> bool) -> Record {
    let mut record = record("set");
    whole(&mut record, 60e3);
    record.faults.push(kill(0, ms(10e3), ms(20e3)));
    let elements = (0..60_000).step_by(10);
    for element in elements.clone() {
        let (from, to) = (element as f64, element as f64 + latency);
        let outcome = if fails(to / 1e3) { unknown() } else { done() };
        add(
            &mut record,
            element as u32,
            Call::Insert { key: 0, element },
            ms(from),
            ms(to),
            outcome,
        );
    }
    let kept = Outcome::Ok(Reply::Values(elements.filter(|element| !is_lost(*element)).collect()));
    put(&mut record, 0, Stage::Final, Call::Elements { key: 0 }, ms(65e3), Some(ms(66e3)), kept);
    record
}

fn judge(record: &Record, check: &str) -> Finding {
    let checks = [serde_json::from_str(check).unwrap()];
    crate::judge(record, &checks, Budget::default()).cases.pop().unwrap().finding
}

fn step(phase: Phase, state: StepState, [from, to]: [f64; 2]) -> StepRecord {
    let mut step = StepRecord::new(0, phase, 1, "rejoin".into());
    step.state = state;
    step.from = Some(ms(from));
    step.to = Some(ms(to));
    step
}

/// The writes from 12 s to 14 s are lost.
fn loss(change: fn(&mut Record)) -> Finding {
    let mut run = drill(2.0, |_| false, |element| (12_000..14_000).contains(&element));
    change(&mut run);
    judge(&run, r#"{"data-loss": {"at_most": "5s"}}"#)
}

pub(crate) fn all() -> Vec<Finding> {
    let mut run = record("set");
    let states = [StepState::Done, StepState::Failed("no quorum".into()), StepState::Planned];
    run.runbooks.steps = states.map(|state| step(Phase::Failback, state, [0.0, 2e3])).into();
    run.runbooks
        .primaries
        .push(Primaries::new(Some("db".into()), ["n1".into(), "n2".into()].into()));
    cases(&run)
        .map(|case| case.finding)
        .chain([loss(|run| run.runbooks.out_of_reach = [0].into())])
        .collect()
}

#[test]
fn findings_are_described() {
    let lines = all().into_iter().map(|finding| format!("{}: {}\n", finding.code, finding.summary));
    insta::assert_snapshot!(lines.into_iter().collect::<String>(), @r"
    ok: failback step `rejoin` succeeded in 2.00 s
    runbook-failed: failback step `rejoin` failed after 2.00 s: no quorum
    not-applicable: failback step `rejoin` did not run
    two-primaries: group db began with one primary, and ends with 2 primaries: n1, n2
    lost-in-failback: lost 200 writes that the surviving side acknowledged during fault 1: kill n1; the first is `insert 12000 into k0` at 12.00 s, and `at_most` allows none of them
    ");
}

#[test]
fn loss_in_the_failback_has_arisen_after_its_writes() {
    let mut run = drill(2.0, |_| false, |element| (12_000..14_000).contains(&element));
    run.runbooks.out_of_reach = [0].into();
    let finding = judge(&run, r#"{"data-loss": {"at_most": "5s"}}"#);
    let blame = crate::blame::Blame::of(&run, &crate::Analysis::new(&run), None, &finding);
    assert_eq!((finding.code, blame.periods.len()), (Code::LostInFailback, 1));
    assert!(blame.periods[0][0] > ms(13_900.0), "{:?}", blame.periods);
}

#[test]
fn limit_covers_the_writes_of_an_old_primary_until_its_fence() {
    fn fence(run: &mut Record, at: f64) {
        let mut step = step(Phase::Failover, StepState::Done, [at; 2]);
        step.fenced = vec!["n1".into()];
        run.runbooks.steps.push(step);
    }
    assert_eq!(loss(|_| {}).code, Code::Ok);
    assert_eq!(loss(|run| fence(run, 14e3)).code, Code::Ok);
    assert_eq!(loss(|run| fence(run, 13e3)).code, Code::LostInFailback);
}

#[test]
fn each_outage_of_the_way_back_has_its_own_limit() {
    use Code::{NotRecovered, Ok, RecoveryTooSlow};
    // The latency, the outages in seconds, and the codes without steps and with a failback until 45 s.
    for (latency, outages, expected) in [
        (1500.0, &[(20.1, 21.0)][..], [Ok, Ok]),
        (2.0, &[(35.0, 37.0)], [Ok, Ok]),
        (2.0, &[(21.0, 24.0), (40.0, 43.0)], [RecoveryTooSlow, Ok]),
        (2.0, &[(30.0, 33.0), (34.5, 38.0)], [RecoveryTooSlow; 2]),
        (2.0, &[(47.0, 50.0), (54.0, 57.0)], [RecoveryTooSlow; 2]),
        (2.0, &[(45.3, 48.0), (54.0, 57.0)], [RecoveryTooSlow, Ok]),
        (2.0, &[(53.0, 99.0)], [NotRecovered; 2]),
        (2.0, &[(57.0, 99.0)], [Code::TooShort; 2]),
    ] {
        let mut run = drill(
            latency,
            |at| outages.iter().any(|(from, to)| (*from..*to).contains(&at)),
            |_| false,
        );
        let code = |run: &Record| judge(run, r#"{"recovery": {"within": "5s"}}"#).code;
        let automatic = code(&run);
        run.runbooks.steps.push(step(Phase::Failback, StepState::Done, [20e3, 45e3]));
        assert_eq!([automatic, code(&run)], expected, "{outages:?}");
    }
}
