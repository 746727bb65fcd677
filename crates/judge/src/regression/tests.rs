//! Tests of `regression` on given and on generated figures.

use rand::{RngExt, SeedableRng};

use super::*;
use crate::Verdict;

fn figures(metric: Metric, figure: Figure) -> KeyFigures {
    let mut figures = KeyFigures { comparable: true, ..KeyFigures::default() };
    figures.conditions.insert("target".into(), "local".into());
    figures.set(metric, Some(figure));
    figures
}

fn recovery(ms: f64) -> KeyFigures {
    figures(Metric::Recovery, Figure::new(ms, 10.0))
}

fn check(earlier: impl IntoIterator<Item = KeyFigures>) -> RegressionCheck {
    let contents = Some(Baseline::new(earlier.into_iter().map(|run| (String::new(), run))));
    let baseline = "b.json".into();
    RegressionCheck { baseline, recovery: None, latency: None, availability: None, contents }
}

/// One finding of each kind.
pub(crate) fn all() -> Vec<Finding> {
    let quiet = check([990.0, 1_000.0, 1_010.0].map(recovery));
    let never = |ms| figures(Metric::Recovery, Figure { at_least: true, ..Figure::new(ms, 0.0) });
    let mut elsewhere = recovery(1_000.0);
    elsewhere.conditions.insert("target".into(), "docker".into());
    vec![
        quiet.check(&recovery(1_215.0)),
        quiet.check(&recovery(1_225.0)),
        quiet.check(&never(5_000.0)),
        quiet.check(&never(500.0)),
        check([300.0, 900.0, 600.0].map(recovery)).check(&recovery(2_000.0)),
        check([recovery(1_000.0)]).check(&recovery(2_000.0)),
        quiet.check(&figures(Metric::Recovery, Figure::new(0.0, 5_000.0))),
        quiet.check(&elsewhere),
        quiet.check(&KeyFigures { comparable: false, ..recovery(1.0) }),
        quiet.check(&figures(Metric::Loss, Figure::new(0.0, 0.0))),
        RegressionCheck { latency: Some(Ratio::ALL), ..quiet.clone() }.check(&recovery(1.0)),
        RegressionCheck { contents: None, ..quiet.clone() }.check(&recovery(1.0)),
    ]
}

#[test]
fn findings_are_described() {
    let lines = all().into_iter().map(|finding| format!("{}: {}\n", finding.code, finding.summary));
    insta::assert_snapshot!(lines.collect::<String>(), @r"
    ok: none beyond tolerance and noise: outage 1.22 s (baseline 1 s)
    regression: outage 1.23 s, limit 1.22 s with 20%, noise and resolution; baseline 1 s (3 runs)
    regression: outage not complete after 5 s, limit 1.21 s with 20%, noise and resolution; baseline 1 s (3 runs)
    too-short: outage not complete after 500 ms, limit 1.21 s with 20%, noise and resolution; baseline 1 s (3 runs); the drill ended too early to tell: raise `recover`
    too-uncertain: outage 2 s, limit 3.03 s with 20%, noise and resolution; baseline 600 ms (3 runs); it may be worse, but noise hides that: use five or more runs for the baseline
    too-uncertain: outage 2 s, tolerance 20%; baseline 1 s (1 run); it may be worse, but noise hides that: use five or more runs for the baseline
    too-uncertain: outage 0 ms, limit 6.21 s with 20%, noise and resolution; baseline 1 s (3 runs); it may be worse, but noise hides that: use five or more runs for the baseline
    baseline-unusable: this run has target `docker`, but the baseline has `local`; write a new one with `firedrill baseline RUN... -o b.json`
    undecided: the drill is inconclusive, so its figures are not compared
    undecided: this run has no figure for outage
    baseline-unusable: the baseline has no figure for latency p50
    baseline-unusable: the run has no copy of the baseline b.json; name a scenario that has it: --scenario
    ");
}

#[test]
fn outlier_or_longer_load_gives_no_pass() {
    let noisy = check([1_400.0, 1_700.0, 1_700.0, 2_000.0, 6_840.0].map(recovery));
    assert_eq!(
        [2_300.0, 7_840.0].map(|ms| noisy.check(&recovery(ms)).code),
        [Code::Ok, Code::TooUncertain]
    );
    let available = |step| figures(Metric::Availability, Figure::new(80.0, step));
    let check =
        RegressionCheck { availability: Some(Ratio::new(0.01)), ..check([0.2; 3].map(available)) };
    assert_eq!(
        [0.19, 0.08].map(|step| check.check(&available(step)).code),
        [Code::Ok, Code::BaselineUnusable]
    );
}

#[test]
fn lower_availability_is_worse() {
    let available = |percent| figures(Metric::Availability, Figure::new(percent, 0.05));
    let mut check = check([98.9, 99.0, 99.1].map(available));
    check.availability = Some(Ratio::new(0.01));
    let codes = [100.0, 98.0, 97.8].map(|percent| check.check(&available(percent)).code);
    assert_eq!(codes, [Code::Ok, Code::Ok, Code::Regression]);
}

#[test]
fn noise_rarely_fails_and_a_doubled_time_never_passes() {
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
    let mut verdicts = |spread: f64, factor: f64| {
        let mut draw =
            |factor| recovery(factor * 600.0 * random.random_range(-spread..spread).exp());
        let mut judge = || check([1.0; 5].map(&mut draw)).check(&draw(factor)).verdict;
        let all: Vec<Verdict> = (0..1_000).map(|_| judge()).collect();
        [Verdict::Pass, Verdict::Fail].map(|kind| all.iter().filter(|v| **v == kind).count())
    };
    let [passed, failed] = verdicts(0.5, 1.0);
    assert!(passed > 900 && failed < 40, "{passed} {failed}");
    let [passed, failed] = verdicts(0.15, 2.0);
    assert!(passed == 0 && failed > 990, "{passed} {failed}");
}

#[test]
fn longest_recovery_hides_no_other_fault() {
    let run = |ms| {
        let mut figures = recovery(5_000.0);
        figures.conditions.insert("faults".into(), "kill for 1s, pause for 4s".into());
        figures.recovery_by_fault = [ms, 5_000.0].map(|ms| Some(Figure::new(ms, 10.0))).into();
        figures
    };
    let check = check([990.0, 1_000.0, 1_010.0].map(run));
    assert_eq!(
        [1_100.0, 4_000.0].map(|ms| check.check(&run(ms)).code),
        [Code::Ok, Code::Regression]
    );
}

#[test]
fn outlier_excuses_no_figure() {
    let latency = |ms| figures(Metric::LatencyP50, Figure::new(ms, 1.0));
    let gate = check([17.0, 15.0, 14.0, 14.0, 16.0, 205.0].map(latency));
    let codes = [18.0, 25.0, 150.0, 400.0].map(|ms| gate.check(&latency(ms)).code);
    assert_eq!(codes, [Code::Ok, Code::TooUncertain, Code::TooUncertain, Code::Regression]);
    assert!(gate.check(&latency(150.0)).summary.contains("an outlier of 205 ms"));
    let available = |percent| figures(Metric::Availability, Figure::new(percent, 0.1));
    let mut gate = check([80.0, 81.0, 80.0, 79.0, 62.0].map(available));
    gate.availability = Some(Ratio::new(0.01));
    let codes = [79.0, 65.0].map(|percent| gate.check(&available(percent)).code);
    assert_eq!(codes, [Code::Ok, Code::TooUncertain]);
}

#[test]
fn scattered_baseline_passes_nothing() {
    let latency = |ms| figures(Metric::LatencyP50, Figure::new(ms, 1.0));
    for runs in [
        &[15.0, 205.0][..],
        &[15.0, 15.0, 15.0, 200.0, 200.0, 200.0],
        &[10.0, 20.0, 40.0, 80.0, 160.0],
    ] {
        let gate = check(runs.iter().copied().map(latency));
        for finding in [15.0, 150.0].map(|ms| gate.check(&latency(ms))) {
            assert_eq!(finding.code, Code::TooUncertain, "{runs:?}");
            assert!(finding.summary.contains("would hide a regression"), "{}", finding.summary);
        }
    }
}

#[test]
fn heal_must_not_end_an_outage_that_ended_by_itself_before() {
    let healed =
        |ms| figures(Metric::Recovery, Figure { ended_by_heal: true, ..Figure::new(ms, 10.0) });
    let times = [990.0, 1_000.0, 1_010.0];
    assert_eq!(check(times.map(recovery)).check(&healed(1_100.0)).code, Code::EndedByHeal);
    assert_eq!(check(times.map(healed)).check(&healed(1_100.0)).code, Code::Ok);
}

#[test]
fn time_outs_must_not_hide_a_higher_latency() {
    let run = |percent| KeyFigures {
        unanswered_percent: Some(percent),
        ..figures(Metric::LatencyP99, Figure::new(30.0, 1.0))
    };
    let codes =
        [4.0, 12.0].map(|percent| check([1.0, 2.0, 2.0].map(run)).check(&run(percent)).code);
    assert_eq!(codes, [Code::Ok, Code::TooUncertain]);
}

#[test]
fn outage_that_may_have_doubled_gives_no_pass() {
    let code = |resolution, baseline: f64, now| {
        let outage = |ms| figures(Metric::Recovery, Figure::new(ms, resolution));
        check([baseline; 5].map(outage)).check(&outage(now)).code
    };
    assert_eq!(code(700.0, 1_000.0, 2_400.0), Code::TooUncertain);
    assert_eq!([code(50.0, 1_000.0, 1_050.0), code(200.0, 300.0, 400.0)], [Code::Ok; 2]);
}
