//! The laws of verdicts, applied to one drill.

use firedrill::check::{Case, CaseKind, Finding, Judgement, RunCheck, Verdict};
use firedrill_judge::key_figures::{recoveries, recovery_rule};

use super::drill::{self, Drill};
use super::truth::{Figure, Truth};
use super::{Simulation, defects};
use firedrill_record::history::Record;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Law {
    /// 1. A system that broke a requirement never passes, nor does one whose defect the fault should have exposed.
    NoWrongPass,
    /// 2. A system that met its requirements never fails.
    NoWrongFailure,
    /// 3. A healthy system passes a well-designed drill.
    HealthySystemPasses,
    /// 4. A stricter limit, more failed operations or a blind observer never turn another verdict into a pass.
    WorseNeverPasses,
    /// 5. The range of each figure contains the true value.
    FiguresContainTruth,
    /// 6. A system that clearly broke a requirement in a well-designed drill fails.
    BrokenSystemFails,
    /// 7. Another limit never changes a figure of the same record.
    LimitChangesNoFigure,
    /// 8. A default check never costs a verdict, and never fails a system without a defect.
    DefaultsCostNothing,
}

pub struct Violation {
    pub law: Law,
    pub check: &'static str,
    pub message: String,
}

/// The result of applying the laws to a drill.
#[derive(Default)]
pub struct Review {
    pub violations: Vec<Violation>,
    /// The verdict, if the system is healthy and the drill is well designed for all its checks.
    pub healthy_verdict: Option<Verdict>,
    /// The names of the scenario's checks.
    pub checks: Vec<&'static str>,
    /// The checks that failed because of a defect that they exist to find.
    pub detections: Vec<&'static str>,
    /// What really happened.
    pub facts: String,
}

/// A judgement, split into the checks and the validity of the drill.
struct Verdicts {
    checks: Vec<Finding>,
    /// The first other case that did not pass. With one, no pass of a check reaches the user as a passed drill.
    objection: Option<Case>,
}

impl Verdicts {
    fn new(judgement: Judgement) -> Verdicts {
        let (checks, others): (Vec<_>, Vec<_>) =
            judgement.cases.into_iter().partition(|case| case.kind == CaseKind::Check);
        Verdicts {
            checks: checks.into_iter().map(|case| case.finding).collect(),
            objection: others.into_iter().find(|case| case.finding.verdict != Verdict::Pass),
        }
    }

    fn passes(&self, index: usize) -> bool {
        self.objection.is_none() && self.checks[index].verdict == Verdict::Pass
    }
}

pub fn review(simulation: &impl Simulation) -> Review {
    let (mut drill, reality) = simulation.run();
    let judgement = drill::judge(&drill.run, &drill.checks);
    let verdict = judgement.verdict;
    let verdicts = Verdicts::new(judgement);
    let checks = reality.truths.iter().map(|(name, _)| *name).collect();
    let mut review = Review { facts: reality.description, checks, ..Review::default() };
    let must_pass = simulation.defect().is_none() && reality.is_well_designed;
    let mut are_all_clear = true;
    let mut broken = vec![];
    for (index, (name, truth)) in reality.truths.iter().enumerate() {
        let finding = &verdicts.checks[index];
        review.compare(name, truth, finding, verdicts.passes(index), must_pass);
        are_all_clear &= truth.is_clear;
        // More failures can narrow the range of a time, and so decide a requirement that was met.
        if finding.verdict == Verdict::Fail || truth.is_broken() && finding.verdict != Verdict::Pass
        {
            broken.push(index);
        }
        let expected = defects::found_by(&drill.checks[index]);
        let has_defect = simulation.defect().is_some_and(|defect| expected.contains(&defect));
        if has_defect && truth.is_broken() && finding.verdict == Verdict::Fail {
            review.detections.push(name);
        }
    }
    let is_sound = simulation.defect().is_none() && broken.is_empty();
    for (check, finding) in drill.checks.iter().zip(&verdicts.checks) {
        let is_wrong = match finding.verdict {
            Verdict::Pass => false,
            Verdict::Fail => is_sound,
            Verdict::Inconclusive => true,
        };
        if check.is_default && is_wrong {
            review.add(Law::DefaultsCostNothing, check.spec.name(), finding.summary.clone());
        }
    }
    if must_pass && let Some(case) = &verdicts.objection {
        let message = format!("{}: {}", case.name, case.finding.summary);
        review.add(Law::HealthySystemPasses, "validity", message);
    }
    let clearly_broken = reality.truths.iter().position(|(_, truth)| truth.is_clearly_broken());
    if reality.is_well_designed
        && verdict != Verdict::Fail
        && let Some(index) = clearly_broken
    {
        let (name, truth) = &reality.truths[index];
        let summary = &verdicts.checks[index].summary;
        let message =
            format!("{summary}; the truth is {:.1}, limit {:.1}", truth.best, truth.limit);
        review.add(Law::BrokenSystemFails, name, message);
    }
    review.healthy_verdict = (must_pass && are_all_clear).then_some(verdict);
    review.compare_figures(&drill, &simulation.stricter().checks(), &verdicts);
    review.judge_worse_drills(simulation, &mut drill, &verdicts, &broken);
    review
}

impl Review {
    fn add(&mut self, law: Law, check: &'static str, message: String) {
        self.violations.push(Violation { law, check, message });
    }

    /// Applies laws 1, 2, 3 and 5.
    fn compare(
        &mut self,
        check: &'static str,
        truth: &Truth,
        finding: &Finding,
        passes: bool,
        must_pass: bool,
    ) {
        let Truth { best, worst, limit, .. } = truth;
        let Finding { verdict, code, summary, .. } = finding;
        let law = match verdict {
            Verdict::Pass if passes && truth.is_broken() => Some(Law::NoWrongPass),
            Verdict::Fail if truth.is_met() => Some(Law::NoWrongFailure),
            Verdict::Inconclusive if must_pass && truth.is_clear => Some(Law::HealthySystemPasses),
            _ => None,
        };
        if let Some(law) = law {
            let truth = format!("the truth is {best:.1} to {worst:.1}, limit {limit:.1}");
            self.add(law, check, format!("{verdict:?} ({code:?}): {summary}; {truth}"));
        }
        for message in truth.figures.iter().filter_map(|figure| figure_error(figure, finding)) {
            self.add(Law::FiguresContainTruth, check, message);
        }
    }

    /// Applies law 7 to the checks `recovery`, and to the recovery times of the reports.
    fn compare_figures(&mut self, drill: &Drill, stricter: &[RunCheck], before: &Verdicts) {
        let indexes = (0..RunCheck::written(stricter).len())
            .filter(|index| stricter[*index].spec.name() == "recovery");
        let indexes: Vec<_> = indexes.into_iter().collect();
        if indexes.is_empty() {
            return;
        }
        let checks: Vec<_> = indexes.iter().map(|index| stricter[*index].clone()).collect();
        let after = Verdicts::new(drill::judge(&drill.run, &checks));
        for (index, is) in indexes.iter().zip(&after.checks) {
            let was = &before.checks[*index];
            // With regions, the figures are those of the one with the worst verdict.
            if was.figures != is.figures && was.object == is.object {
                let message = format!("{:?} in place of {:?}", is.figures, was.figures);
                self.add(Law::LimitChangesNoFigure, "recovery", message);
            }
        }
        let [was, is] =
            [&drill.checks[..], stricter].map(|all| recoveries(&drill.run, &recovery_rule(all)));
        if (&was.times, &was.outages) != (&is.times, &is.outages) {
            self.add(Law::LimitChangesNoFigure, "recovery", format!("{is:?} in place of {was:?}"));
        }
    }

    /// Applies law 4. Changes the record, which must not help the checks with the indexes in `broken`.
    fn judge_worse_drills(
        &mut self,
        simulation: &impl Simulation,
        drill: &mut Drill,
        before: &Verdicts,
        broken: &[usize],
    ) {
        let mut expect_no_pass =
            |change: &str, run: &Record, checks: &[RunCheck], open: &[usize]| {
                let checks: Vec<_> = open.iter().map(|index| checks[*index].clone()).collect();
                let after = Verdicts::new(drill::judge(run, &checks));
                for (position, index) in open.iter().enumerate().filter(|(i, _)| after.passes(*i)) {
                    let was = &before.checks[*index].summary;
                    let is = &after.checks[position].summary;
                    let message = format!("passes with {change}: {is}; before: {was}");
                    self.add(Law::WorseNeverPasses, self.checks[*index], message);
                }
            };
        let open = (0..before.checks.len()).filter(|i| before.checks[*i].verdict != Verdict::Pass);
        let open: Vec<usize> = open.collect();
        if !open.is_empty() {
            expect_no_pass("a stricter limit", &drill.run, &simulation.stricter().checks(), &open);
        }
        if !broken.is_empty() {
            let change = simulation.worsen(&mut drill.run, broken);
            expect_no_pass(change, &drill.run, &drill.checks, broken);
        }
    }
}

fn figure_error(figure: &Figure, finding: &Finding) -> Option<String> {
    let Figure { name, value, tolerance, .. } = figure;
    let reported = finding.figures.get(name)?;
    let resolution = figure.resolution.as_ref().and_then(|name| finding.figures.get(name));
    let resolution = resolution.copied().unwrap_or_default();
    ((reported - value).abs() > resolution + tolerance)
        .then(|| format!("{name} is {reported:.1} ± {resolution:.1}, the truth is {value:.1}"))
}
