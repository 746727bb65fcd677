//! `firedrill try`: shows what the clients of a scenario send and receive, once or after each change of its file.

mod changes;
mod text;

use tokio::task::block_in_place;

use super::run::{self, confirm, signals};
use crate::cli::args::Verbosity;
use crate::cli::args::tryout::TryArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::{CliError, runner};
use changes::Snapshot;
use firedrill_core::runtime::Runtime;
use firedrill_core::transcript;
use firedrill_platform::provider::display_path;
use firedrill_runner::consent::Programs;
use firedrill_runner::tryout::{Tryout, is_same_system};
use firedrill_runner::{Commands, Controller, Prepared, RunOptions, missing_program};

/// What follows when a system has been restored, or has not started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    End,
    WaitForChange,
    Restart,
}

struct Session<'a> {
    args: &'a TryArgs,
    verbosity: Verbosity,
    programs: Programs,
    controller: Controller,
    commands: &'a Commands,
    /// The scenario's file when it was last read.
    scenario: Snapshot,
    /// The other files of the system when it was started.
    system: Snapshot,
    /// The result of the last attempt.
    exit: Exit,
}

pub fn try_out(args: &TryArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    let (controller, commands) = firedrill_runner::channel();
    let mut session = Session {
        args,
        verbosity,
        programs: confirm::programs(args.yes),
        controller: controller.clone(),
        commands: &commands,
        scenario: scenario_files(args),
        system: Snapshot::of([]),
        exit: Exit::Invalid,
    };
    Runtime::multi_thread()?.block_on(async {
        signals::forward_with(controller, false, "cleaning up")?;
        loop {
            match session.start_system().await? {
                Next::Restart => {}
                Next::WaitForChange if session.wait_for_change().await => {}
                _ => return Ok(session.exit),
            }
        }
    })
}

/// A closed output must not prevent the cleanup.
/// The present state of the scenario's file, and of the files that it extends.
fn scenario_files(args: &TryArgs) -> Snapshot {
    let outline = firedrill_runner::read_outline(&args.scenario, &args.variation.overrides());
    Snapshot::of(outline.sources.bases().map(Into::into).chain([args.scenario.clone()]))
}

fn print(text: &str) {
    terminal::data(text).unwrap_or_else(|error| tracing::warn!("{error}"));
}

impl Session<'_> {
    /// Reads the scenario, and tries it and its later versions until they need another system.
    async fn start_system(&mut self) -> Result<Next, CliError> {
        let TryArgs { scenario: file, variation, permit, yes, out, .. } = self.args;
        self.scenario = scenario_files(self.args);
        self.system = self.system.now();
        self.exit = Exit::Invalid;
        let prepared = block_in_place(|| {
            run::prepare(
                file,
                &firedrill_runner::Overrides { is_preview: true, ..variation.overrides() },
                &self.programs,
                permit,
                *yes,
            )
        });
        let Ok(prepared) = prepared.inspect_err(output::print_errors) else {
            return Ok(if file.exists() { Next::WaitForChange } else { Next::End });
        };
        self.system = Snapshot::of(prepared.platform.files());
        if let Some(missing) = missing_program(&prepared) {
            self.fail(&missing);
            return Ok(Next::WaitForChange);
        } else if !self.confirm(&prepared).await? {
            return Ok(Next::End);
        }
        let options = RunOptions {
            override_reason: permit.override_reason.clone(),
            wait: permit.wait.unwrap_or_default(),
            ..RunOptions::new(out).with_subscriber(text::progress(self.verbosity))
        };
        let mut next = Next::WaitForChange;
        let commands = self.commands;
        let work = async |tryout: Tryout<'_>| next = self.try_versions(&tryout, &prepared).await;
        let end = runner().try_out(&prepared, options, commands, work).await;
        end.error.iter().for_each(|error| self.fail(error));
        if self.exit == Exit::Inconclusive
            && let Some(logs) = end.logs
        {
            terminal::say(&format!("the nodes' logs are in {}", display_path(&logs)));
        }
        if !end.left_behind.is_empty() {
            let left = end.left_behind.join("\n  ");
            terminal::say(&format!(
                "NOT RESTORED: run `firedrill heal`, or restore by hand:\n  {left}"
            ));
            self.exit = Exit::NotRestored;
            next = Next::End;
        }
        Ok(next)
    }

    /// Asks as `run` does, for a drill without faults.
    async fn confirm(&self, prepared: &Prepared) -> Result<bool, CliError> {
        let mut drill = prepared.clone();
        let yes = self.args.yes;
        let verbosity = self.verbosity;
        (drill.plan.faults, drill.scenario.on_demand) = Default::default();
        drill.scenario.improvise = Default::default();
        let until = if self.args.watch { "Ctrl-C" } else { "a short load has run" };
        let ask = move || confirm::to_drill(&[&drill], Some(until), yes, verbosity, || Ok(()));
        // After Ctrl-C, the runtime would wait for a blocking task of its own that reads the terminal.
        let (sender, answer) = tokio::sync::oneshot::channel();
        std::thread::Builder::new()
            .spawn(move || drop(sender.send(ask())))
            .map_err(CliError::failed)?;
        tokio::select! {
            biased;
            () = self.commands.stopped() => Ok(false),
            answer = answer => answer.map_err(CliError::failed)?,
        }
    }

    async fn try_versions(&mut self, tryout: &Tryout<'_>, running: &Prepared) -> Next {
        self.attempt(tryout, running).await;
        while self.wait_for_change().await {
            self.scenario = scenario_files(self.args);
            let file = &self.args.scenario;
            let overrides = self.args.variation.overrides();
            let is_outdated = self.system.is_outdated();
            match block_in_place(|| {
                runner().prepare_again(file, &overrides, &self.programs, running)
            }) {
                Ok(new) if !is_outdated && is_same_system(running, &new) => {
                    self.attempt(tryout, &new).await
                }
                Err(invalid) if !is_outdated => {
                    output::print_errors(&invalid);
                    self.exit = Exit::Invalid;
                }
                _ => {
                    terminal::say("the target has changed, so firedrill starts again");
                    return Next::Restart;
                }
            }
        }
        Next::End
    }

    async fn attempt(&mut self, tryout: &Tryout<'_>, prepared: &Prepared) {
        super::warnings::warn(&[prepared]);
        transcript::start(if self.verbosity.quiet { |_| {} } else { print });
        match tryout.attempt(prepared, text::progress(self.verbosity), self.changed()).await {
            Ok(findings) => {
                print(&text::ready(&findings, &prepared.file));
                self.exit = Exit::Pass;
            }
            Err(reason) => self.fail(&reason),
        }
    }

    fn fail(&mut self, reason: &str) {
        print(&text::not_ready(reason));
        self.exit = Exit::Inconclusive;
    }

    /// Returns when a watched file has been saved.
    async fn changed(&self) {
        tokio::select! {
            () = self.scenario.changed(), if self.args.watch => {}
            () = self.system.changed(), if self.args.watch => {}
            () = std::future::pending() => {}
        }
    }

    /// Returns whether there is a new version to try.
    async fn wait_for_change(&mut self) -> bool {
        if !self.args.watch || self.controller.is_stopped() {
            return false;
        }
        let file = self.args.scenario.display();
        terminal::say(&format!("\nsave {file} to try again; Ctrl-C ends"));
        tokio::select! {
            () = self.commands.stopped() => {}
            () = self.changed() => return true,
        }
        if let Some(reason) = self.controller.stop_reason().map(String::from) {
            self.fail(&reason);
        }
        false
    }
}
