//! Tests the laws of verdicts against a known truth. Each seed draws a system, a defect or none, and a scenario. The
//! real parser, planner, drill and judge run it in virtual time, and the simulated system records what happened.
//!
//! `SIMULATOR_SEEDS=17` or `SIMULATOR_SEEDS=0..5000` replaces the seeds of the tests in `long`.

mod defects;
mod dice;
mod drill;
mod laws;
mod services;
mod store;
mod tally;
mod truth;

use std::ops::Range;
use std::time::Duration;

use firedrill::check::RunCheck;
use firedrill::history::Time;
use firedrill::history::run::Run;

use defects::Defect;
use drill::Drill;
use tally::Tally;
use truth::Reality;

/// A duration, or the time since the drill began, in milliseconds. Infinity means never.
type Millis = f64;

const NEVER: Millis = f64::INFINITY;

fn duration(millis: Millis) -> Duration {
    Duration::from_millis(millis as u64)
}

fn millis(time: Time) -> Millis {
    time.0 as f64 / 1e6
}

/// A system, its defect if any, and a scenario.
trait Simulation {
    fn draw(seed: u64) -> Self;

    fn yaml(&self) -> String;

    fn checks(&self) -> Vec<RunCheck> {
        drill::checks(&self.yaml())
    }

    fn defect(&self) -> Option<Defect>;

    fn run(&self) -> (Drill, Reality);

    /// Returns the same checks with stricter limits.
    fn stricter(&self) -> Self;

    /// Changes the record in a way that must not help the checks with these indexes, and names the change.
    fn worsen(&self, run: &mut Run, checks: &[usize]) -> &'static str;
}

/// Drills each seed, and prints the counts.
fn simulate<S: Simulation>(seeds: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds.clone() {
        let simulation = S::draw(seed);
        tally.add(seed, &simulation, laws::review(&simulation));
    }
    println!("{}, seeds {seeds:?}: {}", std::any::type_name::<S>(), tally.counts());
    tally
}

mod sample {
    use std::ops::Range;

    use super::services::{
        application, autoscaler, backups, broker, dependencies, deploys, disks, gateways,
        monitoring, releases,
    };
    use super::{Simulation, store};

    fn laws_hold<S: Simulation>(seeds: Range<u64>) {
        let tally = super::simulate::<S>(seeds);
        tally.assert_laws_hold();
        tally.assert_each_check_finds_a_defect();
    }

    #[test]
    fn laws_hold_for_first_seeds() {
        laws_hold::<store::Setup>(0..500);
    }

    #[test]
    fn laws_hold_for_second_seeds() {
        laws_hold::<store::Setup>(500..1_000);
    }

    /// Each of these seeds shows a rule that the first thousand do not need.
    #[test]
    fn laws_hold_for_rare_drills() {
        for seed in [
            3_571, 4_561, 5_191, 5_622, 8_696, 8_755, 8_900, 12_382, 12_827, 12_881, 17_789,
            21_505, 23_336, 23_454, 24_468, 26_872, 28_171, 29_308, 29_402, 29_436,
        ] {
            super::simulate::<store::Setup>(seed..seed + 1).assert_laws_hold();
        }
        super::simulate::<monitoring::Setup>(1_125..1_126).assert_laws_hold();
        for seed in [296, 612] {
            super::simulate::<backups::Setup>(seed..seed + 1).assert_laws_hold();
        }
    }

    #[test]
    fn laws_hold_for_applications() {
        laws_hold::<application::Setup>(0..300);
    }

    #[test]
    fn laws_hold_for_brokers() {
        laws_hold::<broker::Setup>(0..200);
    }

    #[test]
    fn laws_hold_for_monitoring() {
        laws_hold::<monitoring::Setup>(0..100);
    }

    #[test]
    fn laws_hold_for_autoscalers() {
        laws_hold::<autoscaler::Setup>(0..150);
    }

    #[test]
    fn laws_hold_for_backups() {
        laws_hold::<backups::Setup>(0..150);
    }

    /// Planning asks this machine whether it can cut the power.
    #[test]
    fn laws_hold_for_disks() {
        if firedrill_testkit::may_mount() {
            laws_hold::<disks::Setup>(0..150);
        }
    }

    #[test]
    fn laws_hold_for_dependencies() {
        laws_hold::<dependencies::Setup>(0..200);
    }

    #[test]
    fn laws_hold_for_deploys() {
        laws_hold::<deploys::Setup>(0..90);
    }

    #[test]
    fn laws_hold_for_gateways() {
        laws_hold::<gateways::Setup>(0..30);
    }

    #[test]
    fn laws_hold_for_releases() {
        laws_hold::<releases::Setup>(0..60);
    }
}

mod long {
    use std::env;
    use std::ops::Range;

    use super::services::{
        application, autoscaler, backups, broker, dependencies, deploys, disks, gateways,
        monitoring, releases,
    };
    use super::store;

    const SEEDS: u64 = 5_000;

    fn seeds() -> Range<u64> {
        let number = |text: &str| text.parse::<u64>().unwrap();
        if let Ok(seeds) = env::var("SIMULATOR_SEEDS") {
            return match seeds.split_once("..") {
                Some((start, end)) => number(start)..number(end),
                None => number(&seeds)..number(&seeds) + 1,
            };
        }
        let base = env::var("PROPTEST_RNG_SEED").map_or(1, |seed| number(&seed));
        let start = base % (1 << 40) * SEEDS;
        start..start + SEEDS
    }

    #[test]
    fn laws_hold_for_new_seeds() {
        super::simulate::<store::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_applications() {
        super::simulate::<application::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_brokers() {
        super::simulate::<broker::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_monitoring() {
        super::simulate::<monitoring::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_autoscalers() {
        super::simulate::<autoscaler::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_backups() {
        super::simulate::<backups::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_disks() {
        if firedrill_testkit::may_mount() {
            super::simulate::<disks::Setup>(seeds()).assert_laws_hold();
        }
    }

    #[test]
    fn laws_hold_for_new_dependencies() {
        super::simulate::<dependencies::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_deploys() {
        super::simulate::<deploys::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_gateways() {
        super::simulate::<gateways::Setup>(seeds()).assert_laws_hold();
    }

    #[test]
    fn laws_hold_for_new_releases() {
        super::simulate::<releases::Setup>(seeds()).assert_laws_hold();
    }
}
