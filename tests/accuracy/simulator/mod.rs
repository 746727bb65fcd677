//! Tests the laws of verdicts against a known truth. Each seed draws a system, a defect or none, and a scenario. The
//! real parser, planner, drill and judge run it in virtual time, and the simulated system records what happened.
//!
//! `SIMULATOR_SEEDS=17` or `SIMULATOR_SEEDS=0..5000` replaces the seeds of `long::laws_hold_for_new_seeds`.

mod cluster;
mod data;
mod defects;
mod draw;
mod drill;
mod laws;
mod platform;
mod scenario;
mod system;
mod tally;
mod truth;

use std::ops::Range;

use tally::Tally;

/// A duration, or the time since the drill began, in milliseconds. Infinity means never.
type Millis = f64;

const NEVER: Millis = f64::INFINITY;

/// Drills each seed, and prints the counts.
fn simulate(seeds: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds.clone() {
        let setup = draw::setup(seed);
        tally.add(&setup, laws::review(&setup, drill::run(&setup)));
    }
    println!("seeds {seeds:?}: {}", tally.counts());
    tally
}

mod sample {
    const SEEDS_PER_TEST: u64 = 300;

    fn laws_hold(part: u64) {
        let tally = super::simulate(part * SEEDS_PER_TEST..(part + 1) * SEEDS_PER_TEST);
        tally.assert_laws_hold();
        tally.assert_each_check_finds_a_defect();
    }

    #[test]
    fn laws_hold_for_first_seeds() {
        laws_hold(0);
    }

    #[test]
    fn laws_hold_for_second_seeds() {
        laws_hold(1);
    }

    #[test]
    fn laws_hold_for_third_seeds() {
        laws_hold(2);
    }
}

mod long {
    use std::env;
    use std::ops::Range;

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
        super::simulate(seeds()).assert_laws_hold();
    }
}
