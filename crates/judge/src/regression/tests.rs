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
    let (recovery, latency, availability) = (None, None, None);
    RegressionCheck { baseline, recovery, latency, availability, contents, environment: None }
}

/// One finding of each kind.
pub(crate) fn all() -> Vec<Finding> {
    let quiet = check([990.0, 1_000.0, 1_010.0].map(recovery));
    let never = |ms| figures(Metric::Recovery, Figure { at_least: true, ..Figure::new(ms, 0.0) });
    let mut elsewhere = recovery(1_000.0);
    elsewhere.conditions.insert("target".into(), "docker".into());
    vec![
        quiet.check(&recovery(1_445.0)),
        quiet.check(&recovery(2_300.0)),
        quiet.check(&never(5_000.0)),
        quiet.check(&never(500.0)),
        check([300.0, 900.0, 600.0, 500.0, 700.0].map(recovery)).check(&recovery(1_500.0)),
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
    ok: none beyond tolerance and noise: outage 1.45 s (baseline 1 s)
    regression: outage 2.3 s, limit 1.45 s with 20% and noise; baseline 1 s (3 runs)
    regression: outage not complete after 5 s, limit 1.45 s with 20% and noise; baseline 1 s (3 runs)
    too-short: outage not complete after 500 ms, limit 1.45 s with 20% and noise; baseline 1 s (3 runs); the drill ended too early to tell: raise `recover`
    may-be-worse: outage 1.5 s, limit 1.15 s with 20% and noise; baseline 600 ms (5 runs); it may be worse, or noise: repeat the drill, for example with `--retries 2`
    may-be-worse: outage 2 s, limit 1.45 s with 20% and noise; baseline 1 s (1 run); it may be worse, but so few runs hide the noise: use 5 or more for the baseline
    may-be-worse: outage 0 ms, limit 1.45 s with 20% and noise; baseline 1 s (3 runs); but this run measured it far more coarsely, so it may be worse: repeat the drill, for example with `--retries 2`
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
        [2_200.0, 7_840.0].map(|ms| noisy.check(&recovery(ms)).code),
        [Code::Ok, Code::MayBeWorse]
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
    let mut check = check([98.9, 99.0, 99.0, 99.0, 99.1].map(available));
    check.availability = Some(Ratio::new(0.01));
    let codes = [100.0, 97.8, 97.5, 97.2].map(|percent| check.check(&available(percent)).code);
    assert_eq!(codes, [Code::Ok, Code::Ok, Code::MayBeWorse, Code::Regression]);
}

#[test]
fn noise_rarely_fails_and_a_doubled_time_never_passes() {
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
    let mut verdicts = |spread: f64, factor: f64| {
        let mut draw =
            |factor| recovery(factor * 6_000.0 * random.random_range(-spread..spread).exp());
        let mut judge = || check([1.0; 5].map(&mut draw)).check(&draw(factor)).verdict;
        let all: Vec<Verdict> = (0..1_000).map(|_| judge()).collect();
        [Verdict::Pass, Verdict::Fail].map(|kind| all.iter().filter(|v| **v == kind).count())
    };
    let [passed, failed] = verdicts(0.5, 1.0);
    assert!(passed > 800 && failed < 20, "{passed} {failed}");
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
    assert_eq!(codes, [Code::Ok, Code::MayBeWorse, Code::MayBeWorse, Code::Regression]);
    assert!(gate.check(&latency(150.0)).summary.contains("an outlier of 205 ms"));
    let available = |percent| figures(Metric::Availability, Figure::new(percent, 0.1));
    let mut gate = check([80.0, 81.0, 80.0, 79.0, 62.0].map(available));
    gate.availability = Some(Ratio::new(0.01));
    let codes = [79.0, 65.0].map(|percent| gate.check(&available(percent)).code);
    assert_eq!(codes, [Code::Ok, Code::MayBeWorse]);
}

#[test]
fn few_runs_fail_only_a_doubled_figure() {
    let codes = |runs| {
        let gate = check(vec![recovery(10_000.0); runs]);
        [12_000.0, 15_000.0, 21_000.0].map(|ms| gate.check(&recovery(ms)).code)
    };
    assert_eq!(codes(1), [Code::Ok, Code::MayBeWorse, Code::Regression]);
    assert_eq!(codes(5), [Code::Ok, Code::Regression, Code::Regression]);
}

#[test]
fn drill_finds_its_own_runs_in_the_baseline_of_a_suite() {
    let run = |scenario: &str, ms| {
        let mut figures = recovery(ms);
        figures.conditions.insert("scenario".into(), scenario.into());
        figures
    };
    let mut gate = check([run("a", 1_000.0), run("b", 1_000.0), run("b", 9_000.0)]);
    let runs = &mut gate.contents.as_mut().unwrap().runs;
    runs[1].environment = Some("ci".into());
    runs[2].environment = Some("staging".into());
    for (scenario, environment, expected) in [
        ("a", None, Code::Regression),
        ("a", Some("staging"), Code::Regression),
        ("b", Some("ci"), Code::Regression),
        ("b", Some("staging"), Code::Ok),
        ("b", Some("production"), Code::BaselineUnusable),
        ("c", None, Code::BaselineUnusable),
    ] {
        gate.environment = environment.map(String::from);
        let finding = gate.check(&run(scenario, 9_000.0));
        assert_eq!(finding.code, expected, "{scenario} in {environment:?}");
    }
}

#[test]
fn fitting_check_covers_the_runs_and_leaves_out_a_scattered_latency() {
    let fitting = |runs: [(f64, f64); 3]| {
        let run = |(outage, latency)| {
            let mut figures = recovery(outage);
            figures.set(Metric::LatencyP50, Some(Figure::new(latency, 1.0)));
            figures.set(Metric::LatencyP99, Some(Figure::new(100.0, 1.0)));
            figures
        };
        let all = noise::Noise::of(&check(runs.map(run)).contents.unwrap());
        let noisy = all.iter().filter(|noise| noise.exceeds_tolerance()).count();
        let fields = noise::fitting_tolerances(&[all]).into_iter();
        (
            noisy,
            fields.map(|(name, ratio)| format!("{name}: {ratio}")).collect::<Vec<_>>().join(", "),
        )
    };
    assert_eq!(
        fitting([(2_000.0, 10.0), (2_000.0, 10.0), (2_300.0, 12.0)]),
        (0, "recovery: 20%, latency: 10%".into())
    );
    assert_eq!(
        fitting([(2_000.0, 8.0), (2_000.0, 10.0), (3_000.0, 54.0)]),
        (2, "recovery: 60%".into())
    );
    let drills = [[20.0, 20.0, 1_200.0], [2_000.0; 3]]
        .map(|runs| noise::Noise::of(&check(runs.map(recovery)).contents.unwrap()));
    assert_eq!(noise::fitting_tolerances(&drills), [("recovery", Ratio::new(0.2))]);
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
fn only_a_far_coarser_resolution_needs_its_worst_value() {
    let outage = |ms, resolution| figures(Metric::Recovery, Figure::new(ms, resolution));
    let code =
        |usual, now| check(vec![outage(1_500.0, usual); 5]).check(&outage(1_500.0, now)).code;
    assert_eq!([code(1_000.0, 1_500.0), code(100.0, 1_500.0)], [Code::Ok, Code::MayBeWorse]);
}
