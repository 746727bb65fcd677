//! A new release of a service, and a baseline from drills of the earlier one. Its latency and its outage vary
//! from run to run.

use std::sync::{Arc, OnceLock};

use firedrill::check::{RunCheck, Spec, Verdict};
use firedrill_core::condition::{Condition, Life};
use firedrill_judge::key_figures::KeyFigures;
use firedrill_judge::regression::{Baseline, RegressionCheck};
use firedrill_record::inventory::NodeId;
use serde_json::json;

use super::Schedule;
use super::platform::{Behavior, Platform};
use crate::figures::nightly::{gate, with_retries};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill, Interference};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation, duration};
use firedrill_record::history::Record;

/// By which factor the latency of a release varies.
const NOISE: f64 = 1.04;

#[derive(Debug, Clone)]
pub struct Setup {
    is_slower: bool,
    latency: Millis,
    /// The latencies in the runs of the baseline, in ascending order. The last one may be an outlier.
    earlier: Vec<Millis>,
    baseline: Baseline,
    schedule: Schedule,
    tolerance_percent: f64,
}

struct Release(Millis);

impl Behavior for Release {
    fn latency(&self) -> Millis {
        self.0
    }
}

fn drill_release(schedule: &Schedule, latency: Millis, event: Option<Interference>) -> Drill {
    let start = |options: &mut _| Platform::new(options, Arc::new(Release(latency)));
    drill::run(&schedule.yaml_of_service(), event, start, |_| ()).0
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let schedule = Schedule::draw(dice, seed, 1, 0.0);
        let usual = dice.between(20.0, 80.0);
        let runs = dice.pick(&[3, 5]);
        let mut earlier: Vec<_> = (0..runs).map(|_| dice.between(usual, usual * NOISE)).collect();
        earlier.sort_by(f64::total_cmp);
        if dice.chance(0.2) {
            earlier[runs - 1] *= dice.between(2.0, 10.0);
        }
        let baseline = Baseline::new(earlier.iter().map(|latency| {
            let Drill { run, checks, .. } = drill_release(&schedule, *latency, None);
            let cases = drill::judge(&run, &checks).cases;
            (format!("{latency}"), KeyFigures::measure(&run, &checks, &cases))
        }));
        let is_slower = dice.chance(0.6);
        let latency = dice.between(usual, usual * if is_slower { 10.0 } else { NOISE });
        let tolerance_percent = dice.between(5.0, 50.0);
        Setup { is_slower, latency, earlier, baseline, schedule, tolerance_percent }
    }

    fn yaml(&self) -> String {
        self.schedule.yaml_of_service()
    }

    fn checks(&self) -> Vec<RunCheck> {
        let check = json!({"baseline": "", "latency": format!("{}%", self.tolerance_percent)});
        let mut check: RegressionCheck = serde_json::from_value(check).unwrap();
        check.contents = Some(self.baseline.clone());
        vec![RunCheck::from(Spec::Regression(check))]
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.is_slower.then_some(simulator::Defect::SlowerRelease)
    }

    fn run(&self) -> (Drill, Reality) {
        let Setup { latency, earlier, schedule, tolerance_percent, .. } = self;
        let drill = drill_release(schedule, *latency, schedule.interference);
        let drill = Drill { checks: self.checks(), ..drill };
        let limit = earlier[earlier.len() / 2] * (1.0 + tolerance_percent / 100.0);
        // The baseline may have been lucky, and timers round to a millisecond.
        let (best, worst) = (latency / NOISE - 2.0, *latency);
        // In such a short drill, one stall delays more than 1 % of the operations.
        let is_clear = worst <= limit && schedule.interference.is_none();
        let has_outlier = earlier.iter().any(|other| *other > 1.5 * earlier[0]);
        let margin = if has_outlier || schedule.interference.is_some() { NEVER } else { 0.0 };
        let truth = Truth { best, worst, limit, is_clear, margin, figures: vec![] };
        let description = format!("latency {latency}, earlier {earlier:?}, {schedule:?}");
        let reality = schedule.reality(vec![("regression", truth)], description);
        (drill, reality)
    }

    fn stricter(&self) -> Setup {
        Setup { tolerance_percent: super::stricter(self.tolerance_percent), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for operation in &mut record.operations {
            operation.returned = operation.returned.map(|at| at + duration(self.latency));
        }
        "twice the latency"
    }
}

/// A release that needs this long to fail over.
struct Failover {
    time: Millis,
    killed_at: OnceLock<Millis>,
}

impl Behavior for Failover {
    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        if condition.life == Life::Killed {
            self.killed_at.get_or_init(|| now);
        }
    }

    fn serves(&self, now: Millis) -> bool {
        self.killed_at.get().is_none_or(|killed_at| now > killed_at + self.time)
    }
}

fn drill_failover(schedule: &Schedule, time: Millis) -> KeyFigures {
    let release = Arc::new(Failover { time, killed_at: OnceLock::new() });
    let start = |options: &mut _| Platform::new(options, release);
    let Drill { run, checks, .. } = drill::run(&schedule.yaml_of_service(), None, start, |_| ()).0;
    KeyFigures::measure(&run, &checks, &drill::judge(&run, &checks).cases)
}

#[test]
fn noisy_failover_passes_and_a_tripled_one_does_not() {
    const RELEASES: u32 = 60;
    let mut passed = 0;
    for seed in 0..RELEASES.into() {
        let dice = &mut Dice::new(seed);
        let usual = dice.between(1_000.0, 5_000.0);
        let noise = dice.between(5.0, 30.0) / 100.0;
        let rate = dice.between(10.0, 30.0);
        let faults = vec![(3_500.0, 4.0 * usual)];
        let schedule = Schedule { seed, rate, faults, recover: 2_000.0, interference: None };
        let mut unchanged = || {
            // The sum of three such numbers is about normal, with a standard deviation of 1.
            let deviation: f64 = (0..3).map(|_| dice.index(201) as f64 / 100.0 - 1.0).sum();
            drill_failover(&schedule, usual * (noise * deviation).exp())
        };
        let gate = gate([(); 5].map(|()| unchanged()));
        passed += u32::from(with_retries(&gate, unchanged) == Verdict::Pass);
        let finding = gate.check(&drill_failover(&schedule, 3.0 * usual));
        assert_ne!(finding.verdict, Verdict::Pass, "seed {seed}: {}", finding.summary);
    }
    println!("{passed} of {RELEASES} unchanged releases pass");
    assert!(100 * passed >= 95 * RELEASES, "{passed} of {RELEASES}");
}
