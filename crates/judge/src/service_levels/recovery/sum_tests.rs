//! Tests sums of outages, outages that meet later faults, waits, and new users.

use std::time::Duration;

use super::tests::{drill, failing, judge, pattern};
use crate::key_figures::{KeyFigures, Metric};
use crate::regression::{Baseline, RegressionCheck};
use crate::{Budget, Code, RunCheck, Spec};
use firedrill_record::history::{Call, FaultSpan, Outcome, Record};
use firedrill_testkit::records::{kill, ms};
use firedrill_text::quantity::Span;

fn seconds(record: &Record, limit: u64) -> f64 {
    (judge(record, limit).figures["recovery_ms"] / 100.0).round() / 10.0
}

fn check(yaml: &str) -> RunCheck {
    RunCheck::from(serde_yaml::from_str::<Spec>(yaml).unwrap())
}

fn judge_run(record: &Record, yaml: &str) -> crate::Finding {
    crate::judge(record, &[check(yaml)], Budget::default()).cases.pop().unwrap().finding
}

#[test]
fn fifth_outage_adds_the_time_between_them() {
    let blips = |count: u32| failing(move |at| at < count * 5000 && at % 5000 < 500);
    assert_eq!([4, 5].map(|count| seconds(&blips(count), 10)), [2.0, 20.5]);
}

#[test]
fn outages_of_an_injection_and_of_its_heal_are_not_added() {
    let record = failing(|at| at < 6000 || (33_000..39_000).contains(&at));
    let finding = judge(&record, 10);
    assert_eq!((finding.code, finding.figures["recovery_after_heal_ms"]), (Code::Ok, 6000.0));
}

/// Lets the operations that have failed since this time of the load wait for their error until after the heal.
fn with_late_errors(mut record: Record, since: f64) -> Record {
    record.header.workload.timeout = Span::secs(10);
    for operation in &mut record.operations {
        if operation.invoked >= ms(since) && matches!(operation.outcome, Outcome::Fail(_)) {
            operation.returned = Some(operation.invoked + Duration::from_secs(10));
        }
    }
    record
}

#[test]
fn operations_that_hung_before_the_heal_belong_to_the_injection() {
    // After 4 s of errors and a pause, a third of the operations fail until 1 s after the heal.
    for start in [5_200, 24_000] {
        let fails = |at| at < 4000 || (start..31_000).contains(&at) && at % 150 == 0;
        let early = failing(fails);
        let late = with_late_errors(failing(fails), f64::from(5000 + start));
        let finding = judge(&late, 10);
        assert_eq!(finding.code, Code::NotRecovered, "{}", finding.summary);
        assert_eq!(seconds(&late, 10), seconds(&early, 10));
        assert_eq!(judge_run(&late, "recovery: {within: 10s, from: heal}").code, Code::Ok);
    }
}

#[test]
fn heal_that_breaks_slow_operations_owns_their_errors() {
    // Each operation takes 4 s during the fault, and the heal ends those in flight with an error.
    let mut record = pattern(|at| match at {
        0..26_000 => Some(4000),
        26_000..30_000 => None,
        _ => Some(0),
    });
    for operation in &mut record.operations {
        if matches!(operation.outcome, Outcome::Fail(_)) {
            operation.returned = Some(ms(35_100.0));
        }
    }
    let finding = judge(&record, 10);
    assert!(finding.figures.contains_key("recovery_after_heal_ms"), "{}", finding.summary);
    assert_eq!(finding.code, Code::Ok, "{}", finding.summary);
}

#[test]
fn wait_is_the_figure_only_if_it_exceeds_the_sum() {
    // 3 s of errors, and a later hang.
    let with_hang = |length: u32| {
        pattern(move |at| match at {
            0..3000 => None,
            10_000.. => Some((10_000 + length).saturating_sub(at)),
            _ => Some(0),
        })
    };
    assert_eq!([2000, 6000].map(|length| seconds(&with_hang(length), 10)), [3.0, 6.0]);
}

#[test]
fn slow_answers_fail_a_shorter_limit_but_two_of_them_do_not() {
    let slow = pattern(|_| Some(8000));
    assert_eq!([5, 10].map(|limit| judge(&slow, limit).code), [Code::RecoveryTooSlow, Code::Ok]);
    let two = pattern(|at| Some(if at == 9000 || at == 9050 { 8000 } else { 0 }));
    assert_eq!(judge(&two, 5).code, Code::Ok);
}

#[test]
fn long_batches_pass_although_the_heal_ends_the_last_one() {
    let record = pattern(|at| Some(if at < 30_000 { 5000 - at % 5000 } else { 0 }));
    assert_eq!(judge(&record, 10).code, Code::Ok);
}

/// A link flaps every 3 s, from 5 s on.
fn flapping(mut record: Record, is_one_every: bool) -> Record {
    let flap = |id: u32| {
        let at = 5000.0 + f64::from(id) * 3000.0;
        FaultSpan { fault: "reset".into(), ..kill(id, ms(at), ms(at + 300.0)) }
    };
    record.faults = (0..7).map(flap).collect();
    let mut run = record;
    run.series.extend(is_one_every.then(|| (0..7).collect::<Vec<_>>()));
    run
}

#[test]
fn outage_is_whole_whatever_faults_follow() {
    for (is_one_every, code) in [(true, Code::NotRecovered), (false, Code::TooShort)] {
        let run = flapping(failing(|at| at < 12_000), is_one_every);
        assert_eq!(judge_run(&run, "recovery: {within: 5s}").code, code);
        for limit in [1, 5, 20] {
            let finding = judge_run(&run, &format!("recovery: {{within: {limit}s}}"));
            assert_eq!(finding.figures["recovery_ms"], 12_000.0);
        }
    }
}

#[test]
fn separate_outages_of_one_every_are_not_added() {
    let run = flapping(failing(|at| at < 21_000 && at % 3000 < 1000), true);
    assert_eq!(judge_run(&run, "recovery: {within: 2s, from: heal}").code, Code::Ok);
    assert_eq!(judge_run(&run, "recovery: {within: 2s}").figures["recovery_ms"], 1000.0);
}

/// Makes one in 120 operations that of a new user, so that `success` would allow all of them to fail.
fn with_new_users(mut record: Record, locked_out: std::ops::Range<f64>) -> Record {
    for operation in record.operations.iter_mut().step_by(120) {
        record.new_users.push((operation.id, operation.invoked));
        if (ms(locked_out.start)..ms(locked_out.end)).contains(&operation.invoked) {
            operation.outcome = Outcome::Fail("connection closed".into());
        }
    }
    record
}

#[test]
fn new_users_count_where_only_they_fail() {
    let served = || drill("register", &Call::Read { key: 0 }, 2, 0.0..0.0);
    let finding = judge(&with_new_users(served(), 6000.0..30_000.0), 5);
    assert_eq!(finding.code, Code::NotRecovered);
    assert!(finding.summary.contains("for new connections"), "{}", finding.summary);
    assert_eq!(judge(&with_new_users(served(), 6000.0..9000.0), 5).code, Code::Ok);
}

#[test]
fn new_users_widen_no_range() {
    for down in [0.0..0.0, 6000.0..8100.0] {
        let mut record = drill("register", &Call::Read { key: 0 }, 2, 0.0..0.0);
        let hit =
            record.operations.iter_mut().filter(|o| down.contains(&(o.invoked.0 as f64 / 1e6)));
        hit.for_each(|operation| operation.outcome = Outcome::Fail("refused".into()));
        let figures = judge(&record, 5).figures;
        assert_eq!(judge(&with_new_users(record, down), 5).figures, figures);
    }
}

#[test]
fn request_is_named() {
    let call = Call::Read { key: 0 }.for_request(1);
    let mut run = drill("requests", &call, 2, 6000.0..14_000.0);
    run.requests = vec!["GET /".into(), "POST /rooms/w".into()];
    let summary = judge_run(&run, "recovery: {within: 5s}").summary;
    assert!(summary.contains("for `POST /rooms/w`"), "{summary}");
}

#[test]
fn older_baseline_is_compared_with_the_longest_outage() {
    let figures = |first: u32| {
        let record = failing(|at| at < first || (15_000..17_500).contains(&at));
        KeyFigures::measure(&record, &[], &[])
    };
    assert_eq!(figures(3000).get(Metric::Recovery).unwrap().value, 5500.0);
    let older = figures(3000).by_earlier_rule();
    assert_eq!(older.get(Metric::Recovery).unwrap().value, 3000.0);

    let mut check: RegressionCheck = serde_yaml::from_str("{baseline: b, recovery: 20%}").unwrap();
    check.contents = Some(Baseline::new((0..5).map(|run| (run.to_string(), older.clone()))));
    let codes = [3000, 8000].map(|first| check.check(&figures(first)).code);
    assert_eq!(codes, [Code::Ok, Code::Regression]);
}

#[test]
fn slow_injection_does_not_delay_the_first_answer_to_a_kind_of_request() {
    let mut record = failing(|_| false);
    let injected = record.faults[0].injected.as_mut().unwrap();
    let effective = injected.effective;
    injected.issued = effective - Duration::from_secs(2);
    // Each eighth operation is a write, but by chance none in the 2 s after the injection.
    for operation in record.operations.iter_mut().step_by(8) {
        if !(effective..effective + Duration::from_secs(2)).contains(&operation.intended) {
            operation.call = Call::Write { key: 0, value: 1 };
        }
    }
    let finding = judge(&record, 3);
    assert_eq!(finding.code, Code::Ok, "{finding:?}");
}
