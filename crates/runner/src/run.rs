//! One run of a prepared scenario: its folder, its journal and watchdog, its drill, its report.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::control::Commands;
use crate::drill::{self, Safety};
use crate::error::Error;
use crate::events::Subscriber;
use crate::journal::{Journal, Undo};
use crate::notify::Notifier;
use crate::watchdog::Watchdog;
use crate::{Runner, assemble, folder, judge, secrets};
use firedrill_check::history::deliveries::DELIVERIES_FILE;
use firedrill_check::history::run::HISTORY_FILE;
use firedrill_check::history::{End, file};
use firedrill_core::event::Event;
use firedrill_report::RunReport;
use firedrill_target::provider::{Prepared, RunPaths};

/// Gets the run's folder as soon as it exists, for example to add a log. An error ends the run.
pub type FolderHook<'a> = Box<dyn FnOnce(&Path) -> Result<(), Error> + Send + 'a>;

/// The options of a run that are not part of its scenario.
pub struct RunOptions<'a> {
    /// The folder in which the run gets its folder.
    pub out: PathBuf,
    /// The file of metrics, which the watchdog updates if the runner dies.
    pub metrics: Option<PathBuf>,
    /// They get the events in addition to the record, the scenario's receivers and the target.
    pub subscribers: Vec<Subscriber>,
    /// See [`FolderHook`].
    pub on_folder: Option<FolderHook<'a>>,
}

impl RunOptions<'_> {
    /// Creates the options for a run in this folder.
    pub fn new(out: impl Into<PathBuf>) -> Self {
        RunOptions { out: out.into(), metrics: None, subscribers: vec![], on_folder: None }
    }

    /// Adds a subscriber.
    pub fn with_subscriber(mut self, subscriber: Subscriber) -> Self {
        self.subscribers.push(subscriber);
        self
    }
}

impl Runner {
    /// Runs a drill, checks its record, and notifies the scenario's receivers. A drill that cannot start has an
    /// inconclusive report. Needs a runtime with several threads.
    ///
    /// End a drill with [`crate::Command::Stop`], not by dropping the future: that leaves the heal to the watchdog.
    pub async fn run(
        &self,
        prepared: &Prepared,
        options: RunOptions<'_>,
        commands: &mut Commands,
    ) -> RunReport {
        let mut notifier = Notifier::for_scenario(prepared);
        let drilled = self.drill(prepared, options, commands, &mut notifier).await;
        commands.reject_waiting();
        let report = match drilled {
            Ok((paths, end)) => judge::after_drill(prepared, &paths, &end).with_set(&prepared.set),
            Err(error) => not_run(prepared, &error.to_string()),
        };
        notifier.finish(report.with_target(&prepared.plan.target), &commands.stop.hard).await
    }

    async fn drill(
        &self,
        prepared: &Prepared,
        options: RunOptions<'_>,
        commands: &mut Commands,
        notifier: &mut Notifier,
    ) -> Result<(RunPaths, End), Error> {
        if let Some(reason) = notifier.unusable.first() {
            return Err(Error::Receiver(reason.clone()));
        }
        let RunOptions { out, metrics, mut subscribers, on_folder } = options;
        let paths = folder::create(prepared, &out, &self.binary)?;
        on_folder.map_or(Ok(()), |hook| hook(&paths.folder))?;
        let target = prepared.platform.create(prepared, &paths)?;
        let safety = self.safety(prepared, &paths)?;
        if let Some(watchdog) = &safety.watchdog {
            notifier.inform_watchdog(watchdog.notes(), &paths.run, metrics);
        }
        let options = assemble::options(prepared, &paths)?;
        let driver = assemble::driver(prepared, &paths.run);
        // A strong reference would keep the target alive, because its own tasks emit events.
        let observer = Arc::downgrade(&target);
        subscribers.push(Box::new(move |event: &Event| {
            if let Some(target) = observer.upgrade().filter(|_| !event.kind.is_measurement()) {
                target.observe(event);
            }
        }));
        subscribers.push(notifier.subscribe());
        let end = drill::run(options, target, driver, safety, commands, subscribers).await;
        secrets::scrub_node_logs(&paths.folder);
        let end = end?;
        let files = [HISTORY_FILE, DELIVERIES_FILE].map(|name| paths.folder.join(name));
        for error in
            files.iter().filter(|path| path.exists()).filter_map(|path| file::compress(path).err())
        {
            tracing::warn!("cannot compress the record: {error}");
        }
        Ok((paths, end))
    }

    /// Creates the journal and starts the watchdog before the first change that needs reverting.
    fn safety(&self, prepared: &Prepared, paths: &RunPaths) -> Result<Safety, Error> {
        let journal = Arc::new(Journal::create(&paths.folder, &paths.run)?);
        let lease = prepared.scenario.lease.0;
        let watchdog =
            Watchdog::start(&self.binary, &paths.folder, lease).map_err(Error::Watchdog)?;
        journal.before(Undo::RemoveFolder(paths.data.clone()))?;
        journal.before(Undo::ReapProcesses { run: paths.run.clone() })?;
        fs::create_dir_all(&paths.data).map_err(Error::write(&paths.data))?;
        let (guard, providers) = (Some(self.binary.clone()), self.providers.clone());
        Ok(Safety { journal: Some(journal), watchdog: Some(watchdog), guard, providers })
    }
}

/// The inconclusive report of a drill that did not run.
pub fn not_run(prepared: &Prepared, reason: &str) -> RunReport {
    RunReport::aborted(&prepared.scenario.name, &prepared.file, reason)
        .with_seed(prepared.plan.seed)
        .with_config(prepared.config())
        .with_set(&prepared.set)
        .with_target(&prepared.plan.target)
}

/// Describes a program that the scenario requires but that is not installed, if there is one.
pub fn missing_program(prepared: &Prepared) -> Option<String> {
    let exists = |program: &str| match program.contains('/') {
        true => Path::new(program).exists(),
        false => std::env::var_os("PATH")
            .is_some_and(|path| std::env::split_paths(&path).any(|p| p.join(program).is_file())),
    };
    let missing = prepared.scenario.requires.iter().find(|program| !exists(program))?;
    Some(format!("`{missing}` is not installed"))
}
