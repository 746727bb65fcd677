//! Runs the planned drills of `run` to their end, and prints and saves each result. `firedrill-suite` decides when.

use std::fs::File;
use std::io::{Read, Seek};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::launch::Launch;
use super::replan::{check_unchanged, has_moving_nodes, plan_again};
use super::report_page::ReportPage;
use super::results::Results;
use super::{attempts, child};
use crate::cli::args::run::RunArgs;
use crate::cli::args::{Variation, Verbosity};
use crate::cli::display::logs::Logs;
use crate::cli::display::output;
use crate::cli::error::CliError;
use crate::cli::terminal;
use firedrill_core::shared_copy::SharedCopy;
use firedrill_report::{RunReport, plain};
use firedrill_runner::{Commands, Controller, Prepared, not_run, not_tried, notify, refused};
use firedrill_suite::child::on_start;
use firedrill_suite::{Copies, Death, Ended, Pool, Queue, Turn};
use firedrill_workload::remote::Generators;

/// A suite in progress.
pub struct Suite<'a> {
    pub args: &'a RunArgs,
    pub drills: &'a [Prepared],
    pub results: &'a mut Results,
    pub copies: Copies<'a>,
    pub controller: Controller,
    pub commands: Commands,
    pub generators: Option<Arc<Generators>>,
    /// Whether the drill continues until a person finishes it.
    pub is_open_ended: bool,
    pub report_page: &'a ReportPage,
    /// Why this process must not drill, such as a CronJob that started too late.
    pub refusal: Option<String>,
    /// The first error of firedrill itself, such as a report that cannot be written. No drill starts after it.
    pub error: Option<CliError>,
    pub verbosity: Verbosity,
    pub logs: &'a Logs,
}

/// A drill that runs in a process of its own.
struct Job {
    index: usize,
    /// Its standard error, which is shown when it has ended. Unlike a pipe, a file cannot block the drill.
    log: File,
}

impl Suite<'_> {
    /// Returns the reports in the order of the drills, and the error that has ended the suite early.
    pub async fn run(mut self) -> (Vec<RunReport>, Option<CliError>) {
        let mut queue = Queue::new(self.drills, self.args.jobs, self.args.max_fail);
        let mut pool = Pool::new(self.args.jobs, self.controller.clone());
        let mut has_named_load = self.verbosity.quiet;
        while !queue.is_done() {
            if pool.is_machine_busy() && !std::mem::replace(&mut has_named_load, true) {
                terminal::say(
                    "this machine is too busy for a further drill, so fewer than --jobs run",
                );
            }
            if let Some((index, turn)) = queue.next() {
                let drill = &self.drills[index];
                match self.prevented(drill).map_or(turn, |report| Turn::Skip(Box::new(report))) {
                    Turn::Skip(report) => {
                        self.finish_without_run(&mut queue, index, *report).await;
                        continue;
                    }
                    Turn::Alone if pool.is_empty() => {
                        self.run_here(&mut queue, index).await;
                        continue;
                    }
                    // Such a drill only takes the place of the one that has ended.
                    Turn::SideBySide if self.copies.has_idle(index) && pool.free_slots() > 0 => {
                        self.start_job(&mut queue, &mut pool, index).await;
                        continue;
                    }
                    Turn::SideBySide if pool.measure_room() => {
                        self.start_job(&mut queue, &mut pool, index).await;
                    }
                    Turn::Alone | Turn::SideBySide => {}
                }
            }
            self.copies.remove_unneeded(queue.waiting()).await;
            if let Some(ended) = pool.wait().await {
                self.end_job(&mut queue, &mut pool, ended).await;
            }
        }
        for left_behind in self.copies.close().await {
            terminal::say(&format!("not restored: {}", plain(&left_behind.what)));
            queue.add_left_behind(left_behind);
        }
        (queue.reports(), self.error)
    }

    /// The report of a drill, if something has ended the whole suite.
    fn prevented(&self, drill: &Prepared) -> Option<RunReport> {
        if let Some(reason) = self.controller.stop_reason().or(self.refusal.as_deref()) {
            return Some(not_run(drill, &format!("not run: {reason}")));
        }
        if self.controller.is_stopped() {
            return Some(not_tried(drill, "interrupted before the drill started"));
        }
        let error = self.error.as_ref()?;
        Some(not_run(drill, &format!("not started: {error}")))
    }

    /// Runs a drill in this process, with its live view.
    async fn run_here(&mut self, queue: &mut Queue<'_>, index: usize) {
        if !self.announce_start(queue, index).await {
            return;
        }
        // No other copy may wait, because the drill has chosen its ports before that one started.
        let copy = self.copies.take(index, 0).await;
        let planned = &self.drills[index];
        let is_first = queue.waiting().count() + 1 == self.drills.len();
        let drill = &if copy.is_some() || !is_first && has_moving_nodes(planned) {
            match plan_again(planned, &self.args.variation, copy) {
                Ok(current) => current,
                Err(reason) => return self.give_up(queue, index, &reason).await,
            }
        } else {
            planned.clone()
        };
        let runner = crate::cli::runner();
        let show = terminal::show(self.verbosity);
        let launch = Launch {
            is_open_ended: self.is_open_ended,
            report_page: Some(self.report_page),
            generators: self.generators.clone(),
            ..Launch::of_run(self.args, &runner, drill, &self.controller, show, self.logs)
        };
        let had_nodes = Arc::new(AtomicBool::new(false));
        let subscribers = || {
            let had_nodes = had_nodes.clone();
            vec![on_start(move || had_nodes.store(true, Ordering::Relaxed))]
        };
        let result =
            attempts::run(launch, subscribers, self.args, &mut self.commands, self.verbosity).await;
        if had_nodes.load(Ordering::Relaxed) {
            queue.confirm_nodes(index);
        }
        self.copies.give_back(index, result.as_ref().ok()).await;
        match result {
            Ok(report) => self.finish(queue, index, report),
            Err(error) => {
                let report = not_run(drill, &error.to_string());
                self.error = Some(error);
                self.finish_without_run(queue, index, report).await;
            }
        }
    }

    async fn start_job(&mut self, queue: &mut Queue<'_>, pool: &mut Pool<Job>, index: usize) {
        let drill = &self.drills[index];
        if !self.announce_start(queue, index).await {
            return;
        }
        let copy = self.copies.take(index, pool.free_slots().saturating_sub(1)).await;
        let (command, log) = match self.command(drill, copy.as_ref()) {
            Ok(prepared) => prepared,
            Err(reason) => return self.give_up(queue, index, &reason).await,
        };
        if !self.verbosity.quiet {
            let name = plain(&drill.scenario.name);
            let number = self.drills.len() - queue.waiting().count();
            terminal::say(&format!("starting {name} ({number} of {})", self.drills.len()));
        }
        if copy.is_some_and(|copy| copy.is_started()) {
            pool.start_on_copy(Job { index, log }, command);
        } else {
            pool.start(Job { index, log }, command);
        }
    }

    /// Reports a drill that cannot start.
    async fn give_up(&mut self, queue: &mut Queue<'_>, index: usize, reason: &str) {
        self.copies.give_back(index, None).await;
        let report = not_run(&self.drills[index], &format!("not started: {reason}"));
        self.finish_without_run(queue, index, report).await;
    }

    /// The command that runs a drill, and the file that gets its standard error. `Err`: why it cannot run.
    fn command(
        &self,
        drill: &Prepared,
        copy: Option<&SharedCopy>,
    ) -> Result<(tokio::process::Command, File), String> {
        let args = self.args;
        let file = Path::new(&drill.file);
        // The process reads the files again.
        check_unchanged(drill, &args.variation)?;
        let variation = Variation { seed: Some(drill.plan.seed), ..args.variation.clone() };
        let mut command = child::command(file, &variation, &args.permit, &args.out);
        command.args(self.verbosity.arguments()).arg(format!("--retries={}", args.retries));
        if args.strict {
            command.arg("--strict");
        }
        if let Some(copy) = copy {
            command.arg("--copy").arg(serde_json::to_string(copy).map_err(|e| e.to_string())?);
        }
        if let Some(metrics) = &args.metrics {
            command.arg("--metrics").arg(Path::new(".").join(metrics));
        }
        let no_log = |error| format!("cannot create a temporary file: {error}");
        let log = tempfile::tempfile().map_err(no_log)?;
        command.stderr(log.try_clone().map_err(no_log)?);
        Ok((command, log))
    }

    /// Prints all output of a job at once, and records its result.
    async fn end_job(&mut self, queue: &mut Queue<'_>, pool: &mut Pool<Job>, ended: Ended<Job>) {
        let Job { index, log } = ended.tag;
        let drill = &self.drills[index];
        print_log(log);
        let report = ended.outcome.as_ref().ok().map(|outcome| &outcome.report);
        self.copies.give_back(index, report).await;
        let outcome = match ended.outcome {
            Ok(outcome) => outcome,
            // Its watchdog has informed the receivers.
            Err(death) => return self.finish(queue, index, report_of_dead(drill, death)),
        };
        self.print(&outcome.output);
        if outcome.had_nodes {
            queue.confirm_nodes(index);
        }
        let report = outcome.report;
        if report.seed.is_none() {
            // The process could not plan the drill, so it knew neither its name nor its receivers.
            let reason = report.cases.first().map(|case| case.summary.as_str()).unwrap_or_default();
            self.finish_without_run(queue, index, not_run(drill, reason)).await;
        } else if queue.is_disturbed(index, &report) && !self.controller.is_stopped() {
            self.print(&output::text_after_events(&report, self.verbosity));
            let name = plain(&drill.scenario.name);
            terminal::say(&format!(
                "the machine was too busy for {name}; it will run again, alone"
            ));
            pool.slow_down();
            queue.repeat(index);
        } else {
            self.finish(queue, index, report);
        }
    }

    /// Marks a drill as running, and saves the reports. False: that has failed, so the drill must not start.
    async fn announce_start(&mut self, queue: &mut Queue<'_>, index: usize) -> bool {
        queue.start(index);
        let Err(error) = self.results.update(queue, self.drills.len()) else { return true };
        let report = not_run(&self.drills[index], &format!("not started: {error}"));
        self.error = Some(error);
        self.finish_without_run(queue, index, report).await;
        false
    }

    /// Reports a drill that has not started to its receivers, unless the user has interrupted the suite.
    async fn finish_without_run(
        &mut self,
        queue: &mut Queue<'_>,
        index: usize,
        mut report: RunReport,
    ) {
        let is_refused = self.controller.stop_reason().is_some() || self.refusal.is_some();
        if is_refused {
            refused::add(&self.args.out, &report);
        }
        if is_refused || !self.controller.is_stopped() {
            report = notify::not_run(&self.drills[index], report, &self.commands).await;
        }
        self.finish(queue, index, report);
    }

    fn finish(&mut self, queue: &mut Queue<'_>, index: usize, report: RunReport) {
        self.print(&output::text_after_events(&report, self.verbosity));
        queue.finish(index, report);
        if let Err(error) = self.results.update(queue, self.drills.len()) {
            self.error.get_or_insert(error);
        }
    }

    fn print(&mut self, text: &str) {
        if let Err(error) = terminal::data(text) {
            self.error.get_or_insert(error.into());
        }
    }
}

/// The result of a job whose process has died. It has the changes that the watchdog could not revert.
fn report_of_dead(drill: &Prepared, Death { status, report }: Death) -> RunReport {
    let reason = format!("the runner died during the drill ({status})");
    let Some(mut report) = report else { return not_run(drill, &reason) };
    report.notes.push(reason);
    *report
}

fn print_log(mut log: File) {
    let mut bytes = vec![];
    let _ = log.rewind().and_then(|()| log.read_to_end(&mut bytes)); // the report has what matters
    if !bytes.is_empty() {
        terminal::say(String::from_utf8_lossy(&bytes).trim_end());
    }
}
