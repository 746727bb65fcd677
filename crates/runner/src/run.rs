//! One run of a prepared scenario: its folder, its journal and watchdog, its drill, its report.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::control::{Commands, Steering};
use crate::drill::{self, Safety};
use crate::error::Error;
use crate::events::{Subscriber, subscribe};
use crate::journal::log_redaction;
use crate::journal::{Journal, Undo};
use crate::judge::Drilled;
use crate::notify::Notifier;
use crate::shared::{Permit, Registration, Rules};
use crate::watchdog::Watchdog;
use crate::{Runner, assemble, folder, judge, node_logs, reports, reuse, runs, source_folder};
use firedrill_core::condition::Condition;
use firedrill_core::event::{Event, EventKind};
use firedrill_platform::provider::{Prepared, RunPaths};
use firedrill_record::history::Record;
use firedrill_record::history::deliveries::DELIVERIES_FILE;
use firedrill_record::history::file;
use firedrill_record::history::run::HISTORY_FILE;
use firedrill_record::inventory::NodeId;
use firedrill_report::RunReport;
use firedrill_workload::remote::Generators;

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
    /// Why the drill runs regardless of windows and blackouts.
    pub override_reason: Option<String>,
    /// How long to wait for nodes that another drill holds.
    pub wait: Duration,
    /// Whether faults that the scenario does not list can be requested, so that the drill locks all nodes.
    pub takes_any_fault: bool,
    /// The processes that run the clients. `None`: this one does.
    pub generators: Option<Arc<Generators>>,
    /// Whether a drill is inconclusive if it has not tested something that its scenario does not accept.
    pub is_strict: bool,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Option<Duration>,
    /// Conditions that are never applied, but whose agents the target starts, so that they measure the traffic.
    pub agents_for: BTreeMap<NodeId, Condition>,
    /// Remarks for the record and the report.
    pub notes: Vec<String>,
    /// The runs of earlier attempts.
    pub replaces: Vec<String>,
}

impl RunOptions<'_> {
    /// Creates the options for a run in this folder.
    pub fn new(out: impl Into<PathBuf>) -> Self {
        RunOptions {
            out: out.into(),
            metrics: None,
            subscribers: vec![],
            on_folder: None,
            override_reason: None,
            wait: Duration::ZERO,
            takes_any_fault: false,
            generators: None,
            is_strict: false,
            tolerated_stall: None,
            agents_for: BTreeMap::new(),
            notes: vec![],
            replaces: vec![],
        }
    }

    /// The remarks, with that on the override.
    fn all_notes(&self) -> Vec<String> {
        let reasons = self.override_reason.iter();
        let overridden =
            reasons.map(|reason| format!("windows and blackouts were overridden: {reason}"));
        overridden.chain(self.notes.clone()).collect()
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
        mut options: RunOptions<'_>,
        commands: &mut Commands,
    ) -> RunReport {
        let mut notifier = Notifier::for_scenario(prepared);
        let (permit, paths) = match self.admit(prepared, &mut options, commands, &notifier).await {
            Ok(admitted) => admitted,
            Err(reason) => {
                commands.reject_waiting();
                let report = not_run(prepared, &reason);
                crate::refused::add(&options.out, &report);
                return notifier.finish(report, &commands.stop.hard).await;
            }
        };
        permit.registration.attach(&paths.folder);
        let (subscriber, faults) =
            subscribe(|kind| matches!(kind, EventKind::Injecting { .. } | EventKind::Healed(_)));
        options.subscribers.push(subscriber);
        let out = options.out.clone();
        let mut notes = options.all_notes();
        let replaces = options.replaces.clone();
        let stop = commands.stop.clone();
        let is_strict = options.is_strict;
        let end = CancellationToken::new();
        let drill = async {
            let _ends = end.drop_guard_ref();
            self.drill(prepared, &paths, &permit.registration, options, commands, &mut notifier)
                .await
        };
        let (drilled, _) = tokio::join!(
            drill,
            stop.hard.run_until_cancelled(permit.supervise(&stop, faults, &end))
        );
        commands.reject_waiting();
        // After a second Ctrl-C, the watchdog may still heal, so it releases the entries.
        stop.hard.run_until_cancelled(permit.registration.release()).await;
        let (mut report_of_run, run) = match drilled {
            Ok(drilled) => judge::after_drill(prepared, &paths, &drilled),
            Err(error) => (not_run(prepared, &error.to_string()), None),
        };
        if is_strict {
            report_of_run = report_of_run.judged_strictly();
        }
        notes.retain(|note| !report_of_run.notes.contains(note));
        report_of_run.notes.extend(notes);
        report_of_run.replaces = replaces;
        let contents = save(prepared, &out, &paths, report_of_run, run);
        if !reuse::leaves_copy_intact(&contents.report) {
            stop.hard.run_until_cancelled(reuse::remove_copy(prepared)).await;
        }
        if notifier.publishes() {
            notifier.page = contents.public_page().ok();
            notifier.recent = runs::recent_links(&out, &prepared.scenario.name);
        }
        let report = notifier.finish(contents.report, &commands.stop.hard).await;
        if !report.published.is_empty() || !report.undelivered.is_empty() {
            reports::save_result(&paths.folder, &report).unwrap_or_else(|e| tracing::warn!("{e}"));
        }
        report
    }

    /// Gets the permit, and creates the run's folder. `Err`: why the drill does not run.
    pub(crate) async fn admit(
        &self,
        prepared: &Prepared,
        options: &mut RunOptions<'_>,
        commands: &Commands,
        notifier: &Notifier,
    ) -> Result<(Permit, RunPaths), String> {
        if let Some(reason) = notifier.unusable.first() {
            return Err(Error::Receiver(reason.clone()).to_string());
        }
        let is_open_ended = commands.steering == Steering::OpenEnded;
        let rules = Rules {
            ignores_calendar: options.override_reason.is_some(),
            wait: options.wait,
            length: if is_open_ended {
                Duration::ZERO
            } else {
                prepared.plan.certain_load() + prepared.plan.runbook_time()[0]
            },
            takes_any_fault: options.takes_any_fault || !options.agents_for.is_empty(),
            is_owner: false,
            stop: &commands.stop,
        };
        let permit = Permit::request(self, prepared, rules)
            .await
            .map_err(|why| format!("not run: {why}"))?;
        let created = folder::create_out(&options.out).and_then(|()| {
            let source_folder = source_folder::of(Path::new(&prepared.file), &options.out);
            folder::create(prepared, source_folder, &options.out, &self.binary)
        });
        match created {
            Ok(paths) => Ok((permit, paths)),
            Err(error) => {
                permit.registration.release().await;
                Err(error.to_string())
            }
        }
    }

    /// Returns how the drill has ended, and the texts of its operations.
    async fn drill(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
        registration: &Arc<Registration>,
        options: RunOptions<'_>,
        commands: &mut Commands,
        notifier: &mut Notifier,
    ) -> Result<Drilled, Error> {
        let notes = options.all_notes();
        let tolerated_stall = options.tolerated_stall;
        let RunOptions { metrics, mut subscribers, on_folder, generators, agents_for, .. } =
            options;
        on_folder.map_or(Ok(()), |hook| hook(&paths.folder))?;
        let target = prepared.platform.create(prepared, paths)?;
        let safety = self.safety(prepared, paths, registration).await?;
        if let Some(watchdog) = &safety.watchdog {
            notifier.inform_watchdog(watchdog.notes(), &paths.run, metrics);
        }
        let mut options = assemble::options(prepared, paths)?;
        options.record.notes.extend(notes);
        options.load.generators = generators;
        options.record.tolerated_stall = tolerated_stall;
        options.traffic.agents_for = agents_for;
        let driver = assemble::driver(prepared, &paths.run);
        let exchanges = options.record.exchanges.clone();
        let judgement = options.final_reads.judgement.clone();
        // A strong reference would keep the target alive, because its own tasks emit events.
        let observer = Arc::downgrade(&target);
        subscribers.push(Box::new(move |event: &Event| {
            if !event.kind.is_measurement()
                && let Some(target) = observer.upgrade()
            {
                target.orchestrator().into_iter().for_each(|platform| platform.observe(event));
            }
        }));
        subscribers.push(notifier.subscribe());
        let has_times = prepared.scenario.target.abilities().has_containers;
        let marks = (!has_times).then(|| node_logs::write_marks(&paths.folder));
        let end = drill::run(options, target, driver, safety, commands, subscribers).await;
        drop(marks);
        log_redaction::redact_logs(&paths.folder);
        let end = end?;
        let files = [HISTORY_FILE, DELIVERIES_FILE].map(|name| paths.folder.join(name));
        for error in
            files.iter().filter(|path| path.exists()).filter_map(|path| file::compress(path).err())
        {
            tracing::warn!("cannot compress the record: {error}");
        }
        Ok(Drilled { end, exchanges, judgement })
    }

    /// Creates the journal and starts the watchdog before the first change that needs reverting.
    pub(crate) async fn safety(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
        registration: &Arc<Registration>,
    ) -> Result<Safety, Error> {
        let journal = Journal::create(&paths.folder, &paths.run)?;
        let journal = Arc::new(journal.with_mirror(registration.clone()));
        let lease = prepared.scenario.lease.0;
        let watchdog =
            Watchdog::start(&self.binary, &paths.folder, lease).map_err(Error::Watchdog)?;
        registration.set_watchdog(watchdog.pid());
        let processes = Undo::ReapProcesses { run: paths.run.clone() };
        journal.record(vec![Undo::RemoveFolder(paths.data.clone()), processes]).await?;
        fs::create_dir_all(&paths.data).map_err(Error::write(&paths.data))?;
        if !prepared.scenario.target.abilities().has_containers {
            log_redaction::prepare(journal.private_folder()).map_err(Error::PrivateFolder)?;
        }
        let guard = Some(self.binary.clone());
        let providers = self.providers.clone();
        let mut copy_removal = None;
        if let Some((copy, sharing)) = prepared.copy.as_ref().zip(prepared.platform.sharing()) {
            let removal = sharing.copy_restore(&copy.name).into();
            copy_removal = journal.record(vec![removal]).await?.pop();
        }
        Ok(Safety {
            journal: Some(journal),
            watchdog: Some(watchdog),
            guard,
            providers,
            copy_removal,
        })
    }
}

/// Completes a report, and writes it to the run's folder. An error does not change the verdict.
fn save(
    prepared: &Prepared,
    out: &Path,
    paths: &RunPaths,
    report: RunReport,
    run: Option<Record>,
) -> reports::Contents {
    let mut report = report.with_set(&prepared.set).with_target(&prepared.plan.target);
    report.run = Some(paths.run.clone());
    report.began.get_or_insert_with(|| jiff::Timestamp::now().to_string());
    report.environment.clone_from(&prepared.scenario.environment);
    report.location = Some(reports::location(&prepared.scenario.target));
    let origin = folder::OriginFile::read(&paths.folder);
    report.source_folder = origin.source_folder;
    report.earlier_on_copy = origin.earlier_on_copy;
    if !prepared.is_trial {
        report = judge::apply_known_failure(report, &prepared.scenario);
        runs::count_passes(out, &mut report);
        report.got_worse = runs::newly_worse(out, &report);
    }
    report.description.clone_from(&prepared.scenario.description);
    report.origin = folder::origin(&paths.folder);
    let is_cut = run.as_ref().is_some_and(|run| run.end.is_none());
    let warnings: Vec<_> = is_cut.then(|| reports::TRUNCATED.into()).into_iter().collect();
    let scenario = Some(prepared.scenario.clone());
    let mut contents = reports::Contents { report, run, scenario, warnings, is_final: true };
    contents.save(&paths.folder).unwrap_or_else(|e| tracing::warn!("{e}"));
    contents
}

/// The inconclusive report of a drill that did not run.
pub fn not_run(prepared: &Prepared, reason: &str) -> RunReport {
    describe(prepared, RunReport::aborted(&prepared.scenario.name, &prepared.file, reason))
}

/// The report of a drill that is not possible on this machine.
pub fn skipped(prepared: &Prepared, reason: &str) -> RunReport {
    describe(prepared, RunReport::skipped(&prepared.scenario.name, &prepared.file, reason))
}

/// Adds what the scenario and the plan say to a report without a record.
fn describe(prepared: &Prepared, report: RunReport) -> RunReport {
    let location = Some(reports::location(&prepared.scenario.target));
    RunReport { location, labels: prepared.scenario.labels.clone(), ..report }
        .with_seed(prepared.plan.seed)
        .with_config(prepared.config())
        .with_set(&prepared.set)
        .with_target(&prepared.plan.target)
        .with_environment(prepared.scenario.environment.clone())
}

/// The inconclusive report of a drill that its suite did not try, because the suite ended early or gave up on the
/// drill's system. Summaries show it as "not run".
pub fn not_tried(prepared: &Prepared, reason: &str) -> RunReport {
    RunReport { not_run: true, ..not_run(prepared, reason) }
}
