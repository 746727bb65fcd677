//! Tests the laws of verdicts against a known truth. Each seed draws a system, a defect or none, and a scenario. The
//! real parser, planner, drill and judge run it in virtual time, and the simulated system records what happened.
//!
//! `SIMULATOR_SEEDS=17` or `SIMULATOR_SEEDS=0..5000` replaces the seeds of the tests `laws_hold_for_new_seeds`.

mod defects;
mod dice;
mod drill;
mod laws;
mod services;
mod store;
mod tally;
mod truth;

use std::env;
use std::ops::Range;
use std::time::Duration;

use firedrill::check::RunCheck;
use firedrill_record::history::{Record, Time};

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
    fn worsen(&self, record: &mut Record, checks: &[usize]) -> &'static str;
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

/// The seeds that follow from the long tier's random seed, or those in `SIMULATOR_SEEDS`.
fn new_seeds(count: u64) -> Range<u64> {
    let number = |text: &str| text.parse::<u64>().unwrap();
    if let Ok(seeds) = env::var("SIMULATOR_SEEDS") {
        return match seeds.split_once("..") {
            Some((start, end)) => number(start)..number(end),
            None => number(&seeds)..number(&seeds) + 1,
        };
    }
    let start = env::var("PROPTEST_RNG_SEED").map_or(1, |seed| number(&seed)) % (1 << 40) * count;
    start..start + count
}

/// The seeds behind the figures in the manual. Do not correct the judge or the simulator by their drills: the figures
/// would then say nothing about other drills.
fn published_seeds(count: u64) -> Range<u64> {
    let start = 20_270_102 * count;
    start..start + count
}

/// The tests of a system. Within `seeds`, each check finds a defect; the sample is a fifth of them. Each `rare` seed
/// shows a rule that those do not need.
macro_rules! laws {
    ($name:ident: $setup:ty, seeds $count:literal $(, rare $rare:expr)? $(, if $can_run:expr)?) => {
        mod $name {
            use super::*;

            #[test]
            fn laws_hold_for_a_sample() {
                $(if !$can_run { return; })?
                simulate::<$setup>(0..$count / 5).assert_laws_hold();
                $(for seed in $rare { simulate::<$setup>(seed..seed + 1).assert_laws_hold(); })?
            }

            mod long {
                use super::*;

                #[test]
                fn each_check_finds_a_defect() {
                    $(if !$can_run { return; })?
                    let tally = simulate::<$setup>(0..$count);
                    tally.assert_laws_hold();
                    tally.assert_each_check_finds_a_defect();
                }

                #[test]
                fn laws_hold_for_new_seeds() {
                    $(if !$can_run { return; })?
                    simulate::<$setup>(new_seeds($count)).assert_laws_hold();
                }

                #[test]
                fn manual_has_the_published_figures() {
                    $(if !$can_run { return; })?
                    let tally = simulate::<$setup>(published_seeds($count));
                    tally.assert_manual_has_row(stringify!($name));
                }
            }
        }
    };
}

laws!(stores: store::Setup, seeds 1_000, rare [
    3_571, 4_561, 5_191, 5_622, 8_696, 8_755, 8_900, 12_382, 12_827, 12_881, 17_789, 21_505, 23_336,
    23_454, 24_468, 26_872, 28_171, 29_308, 29_402, 29_436,
]);
laws!(applications: services::application::Setup, seeds 300);
laws!(autoscalers: services::autoscaler::Setup, seeds 150);
laws!(backups: services::backups::Setup, seeds 150, rare [296, 612]);
laws!(brokers: services::broker::Setup, seeds 200);
laws!(dependencies: services::dependencies::Setup, seeds 200);
laws!(deploys: services::deploys::Setup, seeds 90);
laws!(devices: services::devices::Setup, seeds 150);
// Planning asks this machine whether it can cut the power.
laws!(disks: services::disks::Setup, seeds 150, if firedrill_testkit::may_mount());
laws!(gateways: services::gateways::Setup, seeds 30);
laws!(monitoring: services::monitoring::Setup, seeds 100, rare [1_125]);
laws!(outages: services::outages::Setup, seeds 165);
laws!(releases: services::releases::Setup, seeds 60);
laws!(runbooks: services::runbooks::Setup, seeds 200, rare [52, 90, 132]);
laws!(regions: services::regions::Setup, seeds 60, rare [49]);
#[cfg(feature = "http")]
laws!(shops: services::shops::Setup, seeds 100);
laws!(workers: services::workers::Setup, seeds 100);
laws!(sessions: services::sessions::Setup, seeds 100);
