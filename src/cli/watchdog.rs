//! `firedrill watchdog`: reverts the changes of a runner that died, and reports in its place.
//!
//! Invariant: no receiver delays the heal.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use clap::Parser;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::exit::Exit;
use super::inner::with_name;
use super::notify::{self, Briefing, Note, Notifier};
use super::{CliError, output, secrets, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_report::notify::{Fault, Kind, Notice};
use firedrill_report::{RunReport, Status};
use firedrill_runner::drill::watchdog::{self, Runner, State};

/// A heal that takes longer than this is reported as incomplete, while it continues.
const SLOW_HEAL: Duration = Duration::from_secs(60);

#[derive(Debug, Parser)]
#[command(
    name = "firedrill watchdog",
    about = "Revert what a drill left behind when its runner dies"
)]
struct Watchdog {
    /// The run's folder
    folder: PathBuf,
    /// Heal after this time without a sign of life from the runner, in milliseconds
    #[arg(long)]
    lease_ms: u64,
}

/// Runs the watchdog until its run is over.
pub(super) fn watchdog(args: Vec<OsString>) -> Result<Exit, CliError> {
    let Watchdog { folder, lease_ms } = Watchdog::parse_from(with_name("firedrill watchdog", args));
    let mut runner = Runner::watch(Duration::from_millis(lease_ms));
    let run = Run::of(runner.notes());
    let cause = runner.state();
    let left = match cause {
        State::Dismissed => vec![],
        _ => heal(&folder, run.as_ref().filter(|_| cause.is_lost()), cause),
    };
    let healed_ms = Timestamp::now().as_millisecond();
    for what in &left {
        terminal::say(&format!("not restored: {what}"));
    }
    if !left.is_empty() {
        let folder = folder.display();
        terminal::say(&format!("to try again: firedrill heal {folder}; or restore it by hand"));
    }
    runner.wait_for_report();
    match (Run::of(runner.notes()), runner.state()) {
        (Some(run), state) if state.is_lost() => {
            secrets::scrub_node_logs(&folder);
            let left = if cause == State::Dismissed { &run.left_behind } else { &left };
            run.report_loss(state, left, healed_ms);
        }
        (Some(run), _) if cause == State::HandedOver => run.report_retry(&left),
        _ => {}
    }
    Ok(if left.is_empty() { Exit::Pass } else { Exit::NotRestored })
}

/// Reverts the changes, and returns those that remain. Reports about `lost` if that takes long.
fn heal(folder: &Path, lost: Option<&Run>, cause: State) -> Vec<String> {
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
        watchdog::heal(folder).unwrap_or_else(|e| vec![e.to_string()])
    })
}

fn loss(state: State) -> &'static str {
    match state {
        State::Silent => "the runner stopped responding during the drill",
        _ => "the runner died during the drill",
    }
}

/// The state of a run according to the runner's notes.
struct Run {
    briefing: Box<Briefing>,
    /// The faults that were injected and not healed.
    active: Vec<Fault>,
    /// The changes that the runner could not revert.
    left_behind: Vec<String>,
    verdict: Status,
}

impl Run {
    /// Also registers the run's secrets. `None`: the runner ended before its first note.
    fn of(notes: Vec<Note>) -> Option<Run> {
        let mut notes = notes.into_iter();
        let Note::Start(briefing) = notes.next()? else { return None };
        briefing.secrets.restore();
        let mut run =
            Run { briefing, active: vec![], left_behind: vec![], verdict: Status::Inconclusive };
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
        let notice = |kind, text| Notice::new(kind, healed_ms, text, &self.briefing.about);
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

    /// Reports the heal of the changes that the runner reported as not restored. Its verdict and metrics stay.
    fn report_retry(&self, left: &[String]) {
        let text = match left {
            [] => "the watchdog has restored the target".to_string(),
            _ => format!("NOT RESTORED: {}. The watchdog has given up", left.join("; ")),
        };
        let now = Timestamp::now().as_millisecond();
        let notice = Notice::new(Kind::Finished, now, text, &self.briefing.about);
        let verdict = Some(self.verdict.word());
        self.send(vec![Notice { verdict, left_behind: left.to_vec(), ..notice }]);
    }

    /// Writes an inconclusive result to the metrics file, and returns its notification.
    fn record(&self, why: &str, left: &[String]) -> Notice {
        let Briefing { about, started_ms, metrics, .. } = &*self.briefing;
        let report = RunReport {
            began: Timestamp::from_millisecond(*started_ms).ok().map(|time| time.to_string()),
            seconds: (Timestamp::now().as_millisecond() - started_ms) as f64 / 1e3,
            left_behind: left.to_vec(),
            ..RunReport::broke_off(&about.scenario, "", why).with_target(&about.target)
        };
        if let Err(e) = output::update_metrics(metrics.clone(), std::slice::from_ref(&report)) {
            tracing::warn!("{e}");
        }
        notify::finished(about, &report)
    }

    fn send(&self, notices: Vec<Notice>) {
        let Briefing { about, endpoints, .. } = &*self.briefing;
        let failed = match Runtime::current_thread() {
            Ok(runtime) => runtime.block_on(async {
                let notifier = Notifier::start(about.clone(), endpoints.clone());
                notifier.finish_with(notices, &CancellationToken::new()).await
            }),
            Err(e) => vec![e.to_string()],
        };
        failed.iter().for_each(|why| terminal::say(&format!("not notified: {why}")));
    }
}
