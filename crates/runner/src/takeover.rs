//! The work of the watchdog's process: reverts the changes of a runner that died, and reports in its place. It gets the
//! receivers and their secrets over its pipe, never from a file.
//!
//! Invariant: no receiver delays the heal.

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::journal::log_redaction;
use crate::notify::{self, Endpoint, Note, Notifier, RunInfo};
use crate::shared::RunEntries;
use crate::watchdog::{Runner, State};
use crate::{Providers, journal, metrics, reports, runs};
use firedrill_core::runtime::Runtime;
use firedrill_record::history::runbook::is_only_unfinished;
use firedrill_report::notify::{Fault, Kind, Notice, Publication};
use firedrill_report::redaction::without_output;
use firedrill_report::{RunReport, Status};
use firedrill_text::shell::quote_path;

/// How long to retry a cluster that is unavailable. After that, the user has to heal.
const RETRY_LIMIT: Duration = Duration::from_secs(15 * 60);
/// A heal that takes longer than this is reported as incomplete, while it continues.
const SLOW_HEAL: Duration = Duration::from_secs(60);
const HEALER: &str = "the watchdog";

/// Watches the runner on standard input until its run is over. Returns whether everything is restored. `log` gets
/// messages for the user.
pub fn watch(providers: &Providers, folder: &Path, lease: Duration, log: fn(&str)) -> bool {
    let entries = RunEntries::find(providers, folder);
    let mut runner = Runner::watch(lease);
    let run = Run::of(runner.notes(), log);
    let cause = runner.state();
    let left = match cause {
        State::Dismissed => vec![],
        _ if !folder.join(journal::FILE).exists() => heal_without_folder(providers, entries),
        _ if cause.is_lost() => heal(providers, folder, run.as_ref(), cause),
        _ => heal(providers, folder, None, cause),
    };
    let healed_ms = Timestamp::now().as_millisecond();
    for what in &left {
        log(&format!("not restored: {what}"));
    }
    if !is_only_unfinished(&left) {
        let folder = quote_path(folder);
        log(&format!("to try again: firedrill heal {folder}; or restore it by hand"));
    }
    if cause.is_lost() {
        RunEntries::update(providers, folder);
    }
    runner.wait_for_report();
    if !cause.is_lost() {
        RunEntries::update(providers, folder); // the runner has written them until now
    }
    match (Run::of(runner.notes(), log), runner.state()) {
        (Some(run), state) if state.is_lost() => {
            log_redaction::redact_logs(folder);
            let left = if cause == State::Dismissed { &run.left_behind } else { &left };
            run.report_loss(state, left, healed_ms);
            run.write_reports(folder, cause != State::Dismissed);
        }
        (Some(run), _) if cause == State::HandedOver => {
            run.report_retry(&left);
            reports::after_heal(folder, HEALER).map(drop).unwrap_or_else(|e| log(&e.to_string()));
        }
        // A tryout sends no notes.
        (None, state) if state.is_lost() => log_redaction::redact_remaining_logs(folder),
        _ => {}
    }
    left.is_empty()
}

/// Reverts the changes, and returns those that remain. Reports about `lost` if that takes long.
fn heal(providers: &Providers, folder: &Path, lost: Option<&Run>, cause: State) -> Vec<String> {
    std::thread::scope(|scope| {
        let (_healing, ended) = mpsc::channel::<()>();
        if let Some(run) = lost {
            // Without this thread, only the report after the heal is sent.
            let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
                if ended.recv_timeout(SLOW_HEAL) == Err(RecvTimeoutError::Timeout) {
                    let left = format!("the watchdog is still healing {}", folder.display());
                    run.send(vec![run.record(loss(cause), &[left])]);
                }
            });
        }
        let replayed =
            journal::replay_with_retries(providers, folder, journal::REPLAY_LIMIT, RETRY_LIMIT);
        replayed.map_or_else(|e| vec![e.to_string()], |replayed| replayed.left)
    })
}

/// Reverts the changes in the run's entries, and returns those that remain.
fn heal_without_folder(providers: &Providers, entries: Option<RunEntries>) -> Vec<String> {
    match entries.zip(Runtime::current_thread().ok()) {
        Some((entries, runtime)) => runtime.block_on(entries.heal(providers)),
        None => vec!["the run's folder is gone".into()],
    }
}

fn loss(state: State) -> &'static str {
    match state {
        State::Silent => "the runner stopped responding during the drill",
        _ => "the runner died during the drill",
    }
}

/// The state of a run according to the runner's notes.
struct Run {
    info: Box<RunInfo>,
    /// The faults that were injected and not healed.
    active: Vec<Fault>,
    /// The changes that the runner could not revert.
    left_behind: Vec<String>,
    verdict: Status,
    log: fn(&str),
}

impl Run {
    /// Also registers the run's secrets. `None`: the runner ended before its first note.
    fn of(notes: Vec<Note>, log: fn(&str)) -> Option<Run> {
        let mut notes = notes.into_iter();
        let Note::Start(info) = notes.next()? else { return None };
        info.secrets.restore();
        let mut run =
            Run { info, active: vec![], left_behind: vec![], verdict: Status::Inconclusive, log };
        for note in notes {
            match note {
                Note::Fault(fault) if fault.healed_ms.is_none() => run.active.push(fault),
                Note::Fault(fault) => run.active.retain(|other| other.number != fault.number),
                Note::Ended(left_behind) => run.left_behind = left_behind,
                Note::Verdict(verdict) => run.verdict = verdict,
                Note::Start(_) => {}
            }
        }
        Some(run)
    }

    /// Reports that the runner is lost, and the result of the heal.
    fn report_loss(&self, state: State, left: &[String], healed_ms: i64) {
        let notice = |kind, text| Notice::new(kind, healed_ms, text, &self.info.about);
        let mut notices =
            vec![notice(Kind::Aborted, format!("the drill ends early: {}", loss(state)))];
        let mut why = loss(state).to_string();
        if left.is_empty() {
            why += "; the watchdog has restored the target";
            notices.extend(self.active.iter().map(|fault| {
                let text = format!("fault {} healed by the watchdog: {}", fault.number, fault.what);
                let fault = Fault { healed_ms: Some(healed_ms), ..fault.clone() };
                Notice { fault: Some(fault), ..notice(Kind::Healed, text) }
            }));
        }
        notices.push(self.record(&why, left));
        self.send(notices);
    }

    /// Writes the reports that the runner could not, and publishes them. This comes last, because judging needs time
    /// and memory.
    fn write_reports(&self, folder: &Path, has_healed: bool) {
        let written = if has_healed {
            reports::after_heal(folder, HEALER)
        } else {
            reports::complete(folder)
        };
        let (page, report) = match written {
            Ok(contents) => (contents.public_page().ok(), contents.report.for_receivers()),
            Err(error) => return (self.log)(&error.to_string()),
        };
        let RunInfo { about, location, endpoints, .. } = &*self.info;
        let recent = runs::recent_links(folder.parent().unwrap_or(folder), &about.scenario);
        let notice = notify::finished(about, &report);
        let location = location.clone();
        let publication = Some(Publication { report, page, location, recent }.into());
        let endpoints = endpoints.iter().filter(|endpoint| endpoint.publishes()).cloned();
        self.send_to(endpoints.collect(), vec![Notice { publication, ..notice }]);
    }

    /// Reports the heal of the changes that the runner reported as not restored. Its verdict and metrics stay.
    fn report_retry(&self, left: &[String]) {
        let left: Vec<String> = left.iter().map(|error| without_output(error).into()).collect();
        let text = match left[..] {
            [] => "the watchdog has restored the target".to_string(),
            _ => format!("NOT RESTORED: {}. The watchdog has given up", left.join("; ")),
        };
        let now = Timestamp::now().as_millisecond();
        let notice = Notice::new(Kind::Finished, now, text, &self.info.about);
        let verdict = Some(self.verdict.name());
        self.send(vec![Notice { verdict, left_behind: left, ..notice }]);
    }

    /// Writes an inconclusive result to the metrics file, and returns its notification.
    fn record(&self, why: &str, left: &[String]) -> Notice {
        let RunInfo { about, environment, started_ms, metrics, .. } = &*self.info;
        let report = RunReport {
            began: Timestamp::from_millisecond(*started_ms).ok().map(|time| time.to_string()),
            seconds: (Timestamp::now().as_millisecond() - started_ms) as f64 / 1e3,
            left_behind: left.to_vec(),
            environment: environment.clone(),
            ..RunReport::aborted(&about.scenario, "", why).with_target(&about.target)
        };
        if let Err(e) = metrics::update(metrics.as_deref(), std::slice::from_ref(&report)) {
            tracing::warn!("{e}");
        }
        notify::finished(about, &report)
    }

    fn send(&self, notices: Vec<Notice>) {
        self.send_to(self.info.endpoints.clone(), notices);
    }

    fn send_to(&self, endpoints: Vec<Endpoint>, notices: Vec<Notice>) {
        let failed = match Runtime::current_thread() {
            Ok(runtime) => runtime.block_on(async {
                let notifier = Notifier::start(self.info.about.clone(), endpoints);
                notifier.finish_with(notices, &CancellationToken::new()).await
            }),
            Err(e) => vec![e.to_string()],
        };
        failed.iter().for_each(|why| (self.log)(&format!("not notified: {why}")));
    }
}
