//! The check `regression` and the trends, on the figures of 61 real runs.
//!
//! `runs.csv` has four drills of one application on a busy machine, each with the state of the system.

use std::collections::BTreeMap;

use firedrill::check::Verdict;
use firedrill_judge::key_figures::{Figure, KeyFigures, Metric};
use firedrill_judge::regression::{Baseline, RegressionCheck};
use firedrill_report::runs::levels;
use rand::SeedableRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

/// The runs of each drill whose system is in this state.
fn runs(system: &str) -> BTreeMap<&'static str, Vec<KeyFigures>> {
    let mut drills = BTreeMap::<_, Vec<_>>::new();
    for line in include_str!("runs.csv").lines().skip(1) {
        let cells: Vec<_> = line.split(',').collect();
        let number = |at: usize| cells[at].parse::<f64>().unwrap();
        let mut figures = KeyFigures::default();
        figures.comparable = true;
        figures.set(Metric::Recovery, Some(Figure::new(number(2), number(3))));
        figures.set(Metric::Availability, Some(Figure::new(number(4), 0.3)));
        if cells[1] == system {
            drills.entry(cells[0]).or_default().push(figures);
        }
    }
    drills
}

/// The check with its default tolerances.
pub fn gate(runs: impl IntoIterator<Item = KeyFigures>) -> RegressionCheck {
    let mut check: RegressionCheck = serde_json::from_str(r#"{"baseline": ""}"#).unwrap();
    check.contents = Some(Baseline::new(runs.into_iter().map(|run| (String::new(), run))));
    check
}

/// The verdict with `--retries 2`.
pub fn with_retries(gate: &RegressionCheck, mut drill: impl FnMut() -> KeyFigures) -> Verdict {
    let mut attempts = (0..3).map(|_| gate.check(&drill()).verdict);
    attempts.find(|verdict| *verdict != Verdict::Inconclusive).unwrap_or(Verdict::Inconclusive)
}

#[test]
fn most_unchanged_runs_pass_and_no_slower_one_does() {
    let unchanged = runs("unchanged");
    let mut passed = 0;
    for all in unchanged.values() {
        for at in 0..all.len() {
            let mut others = all.clone();
            let run = others.remove(at);
            passed += usize::from(gate(others).check(&run).verdict == Verdict::Pass);
        }
    }
    assert!(passed >= 40, "{passed} of 46");
    let gate = gate(unchanged["db-restart"].clone());
    for run in &runs("longer back-off")["db-restart"] {
        assert_ne!(gate.check(run).verdict, Verdict::Pass, "{run:?}");
    }
}

#[test]
fn repetitions_pass_most_unchanged_runs_against_five_others() {
    let random = &mut ChaCha8Rng::seed_from_u64(1);
    let mut passed = 0;
    for mut all in runs("unchanged").into_values() {
        for _ in 0..500 {
            all.shuffle(random);
            let (baseline, later) = all.split_at(5);
            let drill = || later.choose(random).unwrap().clone();
            passed += u32::from(with_retries(&gate(baseline.to_vec()), drill) == Verdict::Pass);
        }
    }
    let percent = f64::from(passed) / 20.0;
    println!("{percent} % pass");
    assert!(percent > 93.0, "{percent} %");
}

fn changes(nights: &[&KeyFigures], metric: Metric) -> Vec<levels::Change> {
    let costs = nights.iter().map(|run| metric.cost(run.get(metric).unwrap().value));
    levels::changes(&costs.into_iter().collect::<Vec<_>>(), metric.allowance())
}

fn nights<'a>(
    runs: &'a [KeyFigures],
    count: usize,
    random: &mut ChaCha8Rng,
) -> Vec<&'a KeyFigures> {
    (0..count).map(|_| runs.choose(random).unwrap()).collect()
}

#[test]
fn suite_of_eight_drills_has_at_most_one_false_alarm_in_100_nights() {
    const SUITES: usize = 5;
    let random = &mut ChaCha8Rng::seed_from_u64(1);
    let mut alarms = 0;
    for all in runs("unchanged").values().cycle().take(8 * SUITES) {
        let all = nights(all, 100, random);
        // A later run can withdraw a change, so each night looks at the runs until then.
        let raises_alarm = |night: &usize| {
            let found =
                [Metric::Recovery, Metric::Availability].map(|m| changes(&all[..=*night], m));
            found.iter().flatten().any(|one| one.seen_at == *night && one.to > one.from)
        };
        alarms += (0..all.len()).filter(raises_alarm).count();
    }
    println!("{alarms} false alarms in {SUITES} times 100 nights");
    assert!(alarms <= SUITES, "{alarms}");
}

#[test]
fn longer_back_off_shows_and_stays() {
    let random = &mut ChaCha8Rng::seed_from_u64(1);
    let (good, bad) = (&runs("unchanged")["db-restart"], &runs("longer back-off")["db-restart"]);
    let mut delays = vec![];
    for _ in 0..100 {
        let all = [nights(good, 25, random), nights(bad, 40, random)].concat();
        let found = changes(&all, Metric::Recovery);
        // A series can miss it if most of its good nights were by chance the slowest ones.
        let Some(last) = found.last() else { continue };
        assert!(last.to > last.from && last.to > 5_500.0, "{found:?}");
        delays.push(found.iter().find(|one| one.seen_at >= 25).unwrap().seen_at - 24);
    }
    delays.sort_unstable();
    println!("{} of 100 series show it, by these nights: {delays:?}", delays.len());
    assert!(delays.len() >= 99 && delays[50] <= 6, "{delays:?}");
}
