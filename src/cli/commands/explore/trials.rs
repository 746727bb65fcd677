//! Runs the trials of a search within its budget, and saves the result after each.

use std::path::Path;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::error::Stop;
use super::folder::Folder;
use super::regression_drill;
use crate::cli::CliError;
use crate::cli::args::explore::ExploreArgs;
use crate::cli::commands::run::child;
use crate::cli::display::output::Outputs;
use crate::cli::exit::Exit;
use crate::cli::terminal::{self, Show};
use firedrill_core::runtime::Runtime;
use firedrill_explore::TRIALS;
use firedrill_explore::{Doubt, Exploration, Proposal, Search, Space, Topology, Trial, report};
use firedrill_record::history::Record;
use firedrill_record::history::run::find_history;
use firedrill_report::plural;
use firedrill_runner::consent::Programs;
use firedrill_runner::{Controller, Prepared, read_scenario};
use firedrill_suite::{Death, Ended, Outcome, Pool};
use firedrill_text::quantity::Span;

/// After this many trials without a fault, the scenario or the system must be repaired first.
const FALSE_STARTS_MAX: usize = 3;

/// A search in progress.
pub struct Trials<'a> {
    pub args: &'a ExploreArgs,
    /// The scenario without faults.
    pub base: &'a Prepared,
    pub space: &'a Space<'a>,
    pub search: Search<'a>,
    pub state: Exploration,
    pub folder: Folder,
    pub outputs: &'a Outputs,
    pub show: Show,
}

impl Trials<'_> {
    /// Returns when the budget is used, or something has stopped the search, and all trials have ended.
    pub fn run(&mut self, runtime: &Runtime, controller: &Controller) -> Result<(), CliError> {
        let started_at = Instant::now();
        let budget = self.args.budget.0;
        let bar = self.progress_bar();
        let earlier_seconds = self.state.seconds;
        let earlier_trials = self.state.trials.len();
        let mut pool = Pool::new(self.args.jobs, controller.clone());
        let mut running = Vec::<Proposal>::new();
        let mut remaining = self.args.trials.unwrap_or(u32::MAX);
        // The first reason to start no more trials.
        let mut stop = None::<Stop>;
        // The shortest time that a trial took in addition to its load.
        let mut overhead = None::<Duration>;
        self.state.stopped = Some(Stop::Unfinished.to_string());
        self.state.left_behind = vec![];
        self.save()?;
        loop {
            if controller.is_stopped() {
                stop.get_or_insert(Stop::Interrupted);
            }
            if pool.measure_room()
                && stop.is_none()
                && remaining > 0
                && let Some(next) = self.search.next(&self.state.trials, &running)
            {
                let load = self.space.plan(&next.schedule).map_or(Duration::ZERO, |plan| plan.load);
                let fits_budget =
                    started_at.elapsed() + load + overhead.unwrap_or_default() <= budget;
                if fits_budget {
                    match self.confirm_unchanged(&next) {
                        Ok(()) => {
                            let planned_end = Instant::now() + load;
                            pool.start((next.clone(), planned_end), self.command(&next));
                            running.push(next);
                            remaining -= 1;
                        }
                        Err(reason) => stop = Some(reason),
                    }
                }
            }
            self.show_progress(&bar, started_at.elapsed(), running.len());
            if pool.is_empty() {
                break;
            }

            let Some(Ended { tag: (proposal, planned_end), outcome }) =
                runtime.block_on(pool.wait())
            else {
                continue;
            };
            let extra = planned_end.elapsed();
            if let Some(index) = running.iter().position(|other| *other == proposal) {
                running.remove(index);
            }
            overhead = Some(overhead.map_or(extra, |shortest| shortest.min(extra)));
            self.state.seconds = earlier_seconds + started_at.elapsed().as_secs_f64();
            let recorded = match outcome {
                Ok(outcome) => self.record(proposal, outcome, &bar),
                Err(Death { status, report }) => {
                    self.state
                        .left_behind
                        .extend(report.into_iter().flat_map(|run| run.left_behind));
                    Err(Stop::NoResult(status))
                }
            };
            if matches!(recorded, Ok(Some(Doubt::Busy | Doubt::NotStarted))) {
                pool.slow_down();
            }

            if controller.is_stopped() {
                stop.get_or_insert(Stop::Interrupted);
            }
            if let Err(reason) = recorded {
                stop.get_or_insert(reason);
            }
            if stop.is_none() {
                stop = self.reason_to_stop(&self.state.trials[earlier_trials..]);
            }
            if let Err(error) = self.save() {
                stop.get_or_insert(Stop::Refused(error.to_string()));
            }
        }
        bar.finish_and_clear();
        self.state.stopped = stop.map(|reason| reason.to_string());
        self.save()
    }

    /// The command that runs a trial.
    fn command(&self, trial: &Proposal) -> tokio::process::Command {
        let mut variation = self.args.variation.clone();
        variation.seed = Some(trial.schedule.seed);
        variation.set.extend(self.space.overrides(&trial.schedule));
        let file = Path::new(&self.base.file);
        let out = self.folder.path.join(TRIALS);
        let mut command = child::command(file, &variation, &self.args.permit, &out);
        command.args(["--trial", "--quiet"]);
        command
    }

    /// Fails if the scenario's file, or the nodes of a running system, no longer allow a trial.
    fn confirm_unchanged(&self, next: &Proposal) -> Result<(), Stop> {
        let file = Path::new(&self.base.file);
        let overrides = super::base_overrides(self.args);
        let refused =
            |invalid: firedrill_runner::InvalidScenario| Stop::Refused(invalid.to_string());
        let scenario = read_scenario(file, &overrides).map_err(refused)?;
        if Exploration::digest(&scenario, &self.args.variation.set) != self.state.digest {
            return Err(Stop::FileChanged);
        } else if !self.base.keeps_data {
            return Ok(());
        }
        let now = crate::cli::runner()
            .plan(file, &overrides, &Programs::allowed(true))
            .map_err(refused)?;
        let topology = Topology::new(&now.scenario, &now.plan.inventory, false)
            .map_err(|error| Stop::Refused(error.message))?;
        if let Some(name) =
            now.platform.exited().iter().find(|name| topology.affects_replica_of(name))
        {
            return Err(Stop::Degraded(name.to_string()));
        }
        self.space.spares(&next.schedule, &topology).map_err(Stop::NodesChanged)
    }

    /// Adds a trial, and returns its doubt. A refused or stopped trial does not count, so `--resume` runs it.
    fn record(
        &mut self,
        proposal: Proposal,
        Outcome { report, is_stopped, .. }: Outcome,
        bar: &ProgressBar,
    ) -> Result<Option<Doubt>, Stop> {
        self.state.left_behind.extend(report.left_behind.iter().cloned());
        let run = match report.run.as_ref() {
            Some(run) if !is_stopped => run,
            _ => {
                let reason = report
                    .aborted
                    .clone()
                    .or_else(|| Some(report.deciding_case()?.summary.clone()));
                return Err(reason.map_or(Stop::Interrupted, Stop::Refused));
            }
        };
        let new = report.notes.iter().filter(|note| !self.state.notes.contains(note));
        self.state.notes.extend(new.cloned().collect::<Vec<_>>());
        let mut trial = Trial::new(
            self.space,
            proposal,
            &report,
            format!("{TRIALS}/{run}"),
            self.state.seconds,
        );
        let history = find_history(&self.folder.path.join(&trial.folder));
        if let Some(run) = history.and_then(|history| Record::read(&history).ok()) {
            trial.add_run(self.space, &run);
        }
        if self.show != Show::Nothing {
            bar.suspend(|| terminal::say(&report::trial_line(&self.state, &trial)));
        }
        let doubt = trial.doubt();
        self.state.trials.push(trial);
        Ok(doubt)
    }

    /// `trials`: those since the start of this process.
    fn reason_to_stop(&self, trials: &[Trial]) -> Option<Stop> {
        let false_starts =
            trials.iter().rev().take_while(|trial| trial.doubt() == Some(Doubt::NotStarted));
        match (trials.last()?, self.base.keeps_data) {
            _ if !self.state.left_behind.is_empty() => Some(Stop::NotRestored),
            (last, true) if !last.failures().is_empty() => Some(Stop::Failed),
            // A busy runner turns a failure into an inconclusive trial.
            (last, true) if last.doubt() == Some(Doubt::Busy) => Some(Stop::Busy),
            (last, true) if last.doubt() > Some(Doubt::Unmeasured) => Some(Stop::Unhealthy),
            _ => (false_starts.count() >= FALSE_STARTS_MAX)
                .then_some(Stop::NeverStarts(FALSE_STARTS_MAX)),
        }
    }

    fn save(&mut self) -> Result<(), CliError> {
        self.state.findings = self.search.findings(&self.state.trials);
        for finding in &mut self.state.findings {
            finding.drill = regression_drill::text(self.base, self.space, finding);
        }
        self.folder.save(&self.state)?;
        let reports = [report::cases(&self.state, &self.folder.path.display().to_string())];
        self.outputs.write(&reports, Exit::of(&reports))
    }

    fn progress_bar(&self) -> ProgressBar {
        match (self.show, ProgressStyle::with_template("[{bar:24}] {wide_msg}")) {
            (Show::Live, Ok(style)) => ProgressBar::new(self.args.budget.0.as_secs())
                .with_style(style.progress_chars("=> ")),
            _ => ProgressBar::hidden(),
        }
    }

    fn show_progress(&self, bar: &ProgressBar, elapsed: Duration, running: usize) {
        let left = Span::secs(self.args.budget.0.saturating_sub(elapsed).as_secs());
        let trials = plural(self.state.trials.len(), "trial");
        let findings = plural(self.state.findings.len(), "finding");
        bar.set_position(elapsed.as_secs());
        bar.set_message(format!("{trials}, {running} running, {findings}, {left} left"));
    }
}
