//! Counts the results of many drills, and reports their violations in groups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use firedrill::check::Verdict;
use firedrill_testkit::repository;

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
    /// The number of drills that violate any law.
    with_violation: usize,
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
        self.with_violation += usize::from(!review.violations.is_empty());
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

    /// The number of well-designed drills of healthy systems without a verdict.
    fn inconclusive(&self) -> usize {
        self.healthy_verdicts.iter().filter(|verdict| **verdict == Verdict::Inconclusive).count()
    }

    pub fn counts(&self) -> String {
        let Tally { drills, wrong_passes, wrong_failures, with_violation, .. } = self;
        format!(
            "{drills} drills, {wrong_passes} with a wrong pass, {wrong_failures} with a wrong failure, \
             {with_violation} with any violation; {} of {} well-designed drills of healthy systems inconclusive",
            self.inconclusive(),
            self.healthy_verdicts.len()
        )
    }

    /// Compares the counts with the row of this system in docs/figures.md.
    pub fn assert_manual_has_row(&self, system: &str) {
        let Tally { drills, wrong_passes, wrong_failures, with_violation, .. } = self;
        let inconclusive = format!("{} of {}", self.inconclusive(), self.healthy_verdicts.len());
        let row = format!(
            "| `{system}` | {drills} | {wrong_passes} | {wrong_failures} | {inconclusive} | {with_violation} |"
        );
        let page = fs::read_to_string(repository().join("docs/figures.md")).unwrap();
        assert!(page.lines().any(|line| line == row), "docs/figures.md lacks this row:\n{row}");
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
