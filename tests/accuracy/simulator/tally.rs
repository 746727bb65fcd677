//! Counts the results of many drills, and reports their violations in groups.

use std::collections::{BTreeMap, BTreeSet};

use firedrill::check::Verdict;

use super::Simulation;
use super::defects::Defect;
use super::laws::{Law, Review};

/// How many seeds a group lists.
const LISTED_SEEDS: usize = 8;

#[derive(Default)]
pub struct Tally {
    drills: usize,
    wrong_passes: usize,
    wrong_failures: usize,
    /// The verdicts of well-designed drills of healthy systems.
    healthy_verdicts: Vec<Verdict>,
    checks: BTreeSet<&'static str>,
    detections: BTreeSet<&'static str>,
    groups: BTreeMap<(Law, &'static str, Option<Defect>), Group>,
}

/// The violations of one law by one check, for one defect.
struct Group {
    /// The first violation of each seed.
    messages: BTreeMap<u64, String>,
    first_drill: String,
}

impl Tally {
    pub fn add(&mut self, seed: u64, simulation: &impl Simulation, review: Review) {
        let violates = |law| usize::from(review.violations.iter().any(|found| found.law == law));
        self.drills += 1;
        self.wrong_passes += violates(Law::NoWrongPass);
        self.wrong_failures += violates(Law::NoWrongFailure);
        self.healthy_verdicts.extend(review.healthy_verdict);
        self.checks.extend(review.checks);
        self.detections.extend(review.detections);
        for violation in review.violations {
            let group = self.groups.entry((violation.law, violation.check, simulation.defect()));
            let group = group.or_insert_with(|| Group {
                messages: BTreeMap::new(),
                first_drill: simulation.yaml() + &review.facts,
            });
            group.messages.entry(seed).or_insert(violation.message);
        }
    }

    pub fn counts(&self) -> String {
        let Tally { drills, wrong_passes, wrong_failures, healthy_verdicts, .. } = self;
        let healthy = healthy_verdicts.len();
        let undecided = healthy_verdicts.iter().filter(|v| **v == Verdict::Inconclusive).count();
        let percent = 100.0 * undecided as f64 / healthy.max(1) as f64;
        format!(
            "{drills} drills, {wrong_passes} with a wrong pass, {wrong_failures} with a wrong failure; \
             {undecided} of {healthy} well-designed drills of healthy systems inconclusive ({percent:.1} %)"
        )
    }

    pub fn assert_laws_hold(&self) {
        let mut summary = String::new();
        let mut details = String::new();
        for ((law, check, defect), group) in &self.groups {
            let defect = defect.map_or("no defect".into(), |defect| format!("{defect:?}"));
            let count = group.messages.len();
            let listed = group.messages.iter().take(LISTED_SEEDS);
            let seeds: Vec<_> = listed.clone().map(|(seed, _)| seed).collect();
            let title = format!("{law:?}, {check}, {defect}: {count} drills, seeds {seeds:?}");
            summary += &format!("{title}\n");
            details += &format!("--- {title}\n");
            details.extend(listed.map(|(seed, message)| format!("{seed}: {message}\n")));
            details += &format!("{}\n\n", group.first_drill);
        }
        assert!(
            self.groups.is_empty(),
            "\n{details}{summary}\nto repeat a seed: \
             SIMULATOR_SEEDS=SEED cargo test --test accuracy new_seeds"
        );
    }

    /// A check that is always inconclusive for broken systems would satisfy the laws.
    pub fn assert_each_check_finds_a_defect(&self) {
        assert_eq!(self.detections, self.checks, "some checks never failed for their defects");
    }
}
