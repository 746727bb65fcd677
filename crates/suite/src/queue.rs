//! The order of a suite's drills, and their results so far. The caller runs each drill, and reports back.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;

use crate::LeftBehind;
use crate::failed_starts::FailedStarts;
use firedrill_judge::Code;
use firedrill_report::{RunReport, Status, plural};
use firedrill_runner::{Prepared, missing_program, not_run, not_tried, skipped};

/// The reason of a drill that still waits.
pub const NOT_REACHED: &str = "not run: the suite has not reached this drill";

/// The drills of a suite. They start in their order, except that the longest of those that run side by side starts
/// first. Otherwise a long one at the end would keep all other jobs idle.
pub struct Queue<'a> {
    drills: &'a [Prepared],
    states: Vec<State>,
    /// For each drill, whether it may run next to others.
    are_independent: Vec<bool>,
    max_fail: Option<u32>,
    failed_starts: FailedStarts<'a>,
    /// The indices of the drills whose nodes have started.
    with_nodes: BTreeSet<usize>,
}

enum State {
    /// `is_repeated`: it has run once, and the other drills left the machine too little time for it.
    Waiting {
        is_repeated: bool,
    },
    /// `has_company`: another drill has run during a part of its time.
    Running {
        has_company: bool,
    },
    Done(Box<RunReport>),
}

/// What to do with the next drill.
#[derive(Debug)]
pub enum Turn {
    /// Run it when no other one runs, and start none next to it.
    Alone,
    /// Run it next to others.
    SideBySide,
    /// Do not run it. This is its result.
    Skip(Box<RunReport>),
}

impl<'a> Queue<'a> {
    /// `jobs`: how many drills may run at once. `max_fail`: after this many failures, no further drill starts.
    pub fn new(drills: &'a [Prepared], jobs: u32, max_fail: Option<u32>) -> Queue<'a> {
        let is_parallel = jobs > 1 && drills.len() > 1;
        Queue {
            drills,
            states: drills.iter().map(|_| State::Waiting { is_repeated: false }).collect(),
            are_independent: drills.iter().map(|one| is_parallel && is_independent(one)).collect(),
            max_fail,
            failed_starts: FailedStarts::default(),
            with_nodes: BTreeSet::new(),
        }
    }

    /// The index of the next drill, and what to do with it.
    pub fn next(&self) -> Option<(usize, Turn)> {
        let side_by_side = self.waiting().take_while(|index| self.runs_side_by_side(*index));
        let longest = side_by_side.min_by_key(|index| Reverse(self.drills[*index].plan.load));
        let index = longest.or_else(|| self.waiting().next())?;
        let turn = if let Some(report) = self.skipped(&self.drills[index]) {
            Turn::Skip(Box::new(report))
        } else if longest.is_some() {
            Turn::SideBySide
        } else {
            Turn::Alone
        };
        Some((index, turn))
    }

    fn runs_side_by_side(&self, index: usize) -> bool {
        let is_repeated = matches!(self.states[index], State::Waiting { is_repeated: true });
        !is_repeated && self.are_independent[index]
    }

    /// The report of a drill that must not start.
    fn skipped(&self, drill: &Prepared) -> Option<RunReport> {
        if let Some(missing) = missing_program(drill) {
            return Some(skipped(drill, &missing));
        }
        let failures = self.results().filter(|report| is_failure(report)).count();
        if self.max_fail.is_some_and(|limit| failures >= limit as usize) {
            let reason = format!(
                "not run: --max-fail ended the suite after {}",
                plural(failures, "failure")
            );
            return Some(not_tried(drill, &reason));
        }
        let reason = self.failed_starts.repeated_reason(drill)?;
        Some(not_tried(drill, &format!("not run: its system has twice failed to start: {reason}")))
    }

    /// Marks a drill as running.
    pub fn start(&mut self, index: usize) {
        let mut has_others = false;
        for state in &mut self.states {
            if let State::Running { has_company } = state {
                *has_company = true;
                has_others = true;
            }
        }
        self.states[index] = State::Running { has_company: has_others };
    }

    /// Records that the nodes of a running drill have started.
    pub fn confirm_nodes(&mut self, index: usize) {
        self.with_nodes.insert(index);
    }

    /// Whether this result of a running drill is inconclusive only because other drills kept the machine busy.
    pub fn is_disturbed(&self, index: usize, report: &RunReport) -> bool {
        matches!(self.states[index], State::Running { has_company: true })
            && report.reason_to_repeat().is_some_and(|case| case.code == Code::RunnerBusy)
    }

    /// Lets a disturbed drill run again, alone.
    pub fn repeat(&mut self, index: usize) {
        self.states[index] = State::Waiting { is_repeated: true };
    }

    /// Sets the result of a drill.
    pub fn finish(&mut self, index: usize, report: RunReport) {
        self.failed_starts.add(&self.drills[index], &report, self.with_nodes.contains(&index));
        self.states[index] = State::Done(Box::new(report));
    }

    /// Adds to the result of a drill that something it has shared could not be removed.
    pub fn add_left_behind(&mut self, LeftBehind { drill, what }: LeftBehind) {
        if let State::Done(report) = &mut self.states[drill] {
            report.left_behind.push(what);
        }
    }

    /// The indices of the drills that have not started.
    pub fn waiting(&self) -> impl Iterator<Item = usize> {
        (0..self.states.len()).filter(|at| matches!(self.states[*at], State::Waiting { .. }))
    }

    /// The reports in the order of the drills. Those of running and waiting drills are right if the runner dies now.
    pub fn reports(&self) -> Vec<RunReport> {
        let mut reports = vec![];
        for (drill, state) in self.drills.iter().zip(&self.states) {
            match state {
                State::Waiting { .. } => reports.push(not_tried(drill, NOT_REACHED)),
                State::Running { .. } => {
                    reports.push(not_run(drill, "the runner died during the drill"))
                }
                State::Done(report) => reports.push(RunReport::clone(report)),
            }
        }
        reports
    }

    /// Whether each drill has a result.
    pub fn is_done(&self) -> bool {
        self.results().count() == self.drills.len()
    }

    fn results(&self) -> impl Iterator<Item = &RunReport> {
        self.states.iter().filter_map(|state| match state {
            State::Done(report) => Some(&**report),
            _ => None,
        })
    }
}

fn is_failure(report: &RunReport) -> bool {
    report.verdict == Status::Fail && !report.is_known_failure()
}

/// Whether a drill shares nothing with others, and a process without a terminal can run it.
fn is_independent(drill: &Prepared) -> bool {
    let scenario = &drill.scenario;
    drill.may_run_side_by_side()
        && scenario.setup.is_empty()
        && scenario.teardown.is_empty()
        && scenario.waits_for_person().is_none()
        // That process reads the file again, which a pipe does not allow.
        && Path::new(&drill.file).is_file()
}
