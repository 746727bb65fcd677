//! Sends notifications about drills: translates the events of a drill, and its report.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_util::sync::CancellationToken;

use super::endpoint::Endpoint;
use super::outbox::{self, Outbox};
use firedrill_check::check::Code;
use firedrill_check::history::Time;
use firedrill_core::runtime;
use firedrill_core::secret::{Snapshot, scrub};
use firedrill_report::notify::{About, Fault, Kind, Notice};
use firedrill_report::{RunReport, Status, metrics, plural};
use firedrill_runner::drill::event::{Began, Event, Stamped};
use firedrill_runner::drill::watchdog::Notes;

/// The information with which the watchdog reports in place of the runner.
#[derive(Serialize, Deserialize)]
pub(super) enum Note {
    /// The run starts.
    Start(Box<Briefing>),
    /// A fault was injected or healed.
    Fault(Fault),
    /// The drill has ended, and could not revert these changes.
    Ended(Vec<String>),
    /// The runner has its verdict.
    Verdict(Status),
}

/// The data of a run that does not change. Contains secrets.
#[derive(Serialize, Deserialize)]
pub(super) struct Briefing {
    pub about: About,
    pub started_ms: i64,
    pub endpoints: Vec<Endpoint>,
    pub secrets: Snapshot,
    /// The file of `--metrics`.
    pub metrics: Option<PathBuf>,
}

/// The notifications of one drill.
pub(super) struct Notifier {
    outbox: Arc<Outbox>,
    about: About,
    endpoints: Vec<Endpoint>,
    watchdog: Option<Notes>,
    /// Why some receivers cannot work.
    pub unusable: Vec<String>,
}

impl Notifier {
    /// Starts the deliveries. Must be called within a runtime.
    pub fn start(about: About, endpoints: Vec<Endpoint>) -> Notifier {
        let (outbox, unusable) = outbox::start(&endpoints);
        Notifier { outbox: Arc::new(outbox), about, endpoints, watchdog: None, unusable }
    }

    /// Enables the watchdog of this run to report if the runner dies before [`Notifier::finish`] returns.
    pub fn brief(&mut self, watchdog: Notes, run: &str, metrics: Option<PathBuf>) {
        self.about.run = run.to_string();
        watchdog.send(&Note::Start(Box::new(Briefing {
            about: self.about.clone(),
            started_ms: Timestamp::now().as_millisecond(),
            endpoints: self.endpoints.clone(),
            secrets: Snapshot::take(),
            metrics,
        })));
        self.watchdog = Some(watchdog);
    }

    /// Passes the events of a drill on until it has ended, and sends notifications about them.
    pub fn follow(&self, events: UnboundedSender<Stamped>) -> UnboundedSender<Stamped> {
        let (sender, seen) = unbounded_channel();
        let (outbox, watchdog) = (self.outbox.clone(), self.watchdog.clone());
        runtime::spawn(follow(seen, events, outbox, watchdog, self.about.clone()));
        sender
    }

    /// Sends the verdict, waits for the deliveries, and adds the failed ones to the report.
    pub async fn finish(self, mut report: RunReport, hurry: &CancellationToken) -> RunReport {
        // Metrics need the time of each result, also of a drill that did not start.
        report.began.get_or_insert_with(|| Timestamp::now().to_string());
        self.watchdog.iter().for_each(|notes| notes.send(&Note::Verdict(report.verdict)));
        let notice = finished(&self.about, &report);
        report.undelivered = self.finish_with(vec![notice], hurry).await;
        report
    }

    /// Sends the last notifications, waits for the deliveries, and returns the failed ones.
    pub async fn finish_with(self, notices: Vec<Notice>, hurry: &CancellationToken) -> Vec<String> {
        notices.into_iter().for_each(|notice| self.outbox.send(&notice.scrubbed()));
        let failed = self.outbox.finish(hurry).await;
        self.watchdog.iter().for_each(Notes::close);
        self.unusable.iter().chain(&failed).map(|why| scrub(why).into_owned()).collect()
    }
}

/// The notification about a result.
pub(super) fn finished(about: &About, report: &RunReport) -> Notice {
    let (of_run, last_pass) = metrics::for_pushgateway(report);
    Notice {
        verdict: Some(report.verdict.word()),
        seconds: Some(report.seconds),
        figures: report.figures.clone(),
        left_behind: report.left_behind.clone(),
        metrics: of_run,
        last_pass,
        ..Notice::new(Kind::Finished, Timestamp::now().as_millisecond(), result(report), about)
    }
}

/// Describes a result, the most urgent part first: changes that remain, the verdict, its cause.
fn result(report: &RunReport) -> String {
    let mut text = report.verdict.word().to_string();
    // These cases only follow from an abort or from the remaining changes.
    let consequences = [Code::SteadyStateNotMeasured, Code::NotRestored];
    let mut cases = report.cases.iter().filter(|case| !consequences.contains(&case.code));
    let worst = cases.find(|case| case.status == report.verdict && case.status != Status::Pass);
    match worst {
        Some(case) if matches!(case.code, Code::Aborted | Code::NoRecord | Code::Skipped) => {
            text += &format!(": {}", case.summary);
        }
        Some(case) => text += &format!(": {}: {}", case.name, case.summary),
        None => {}
    }
    if let Some(why) = report.aborted.as_ref().filter(|why| !text.contains(*why)) {
        text += &format!("; aborted: {why}");
    }
    match report.left_behind.is_empty() {
        true => text,
        false => format!("NOT RESTORED: {}. Verdict: {text}", report.left_behind.join("; ")),
    }
}

async fn follow(
    mut seen: UnboundedReceiver<Stamped>,
    events: UnboundedSender<Stamped>,
    outbox: Arc<Outbox>,
    watchdog: Option<Notes>,
    about: About,
) {
    let began = Timestamp::now().as_millisecond();
    let unix = |at: Time| began + (at.0 / 1_000_000) as i64;
    let mut faults: Vec<Fault> = vec![];
    while let Some(event) = seen.recv().await {
        let notice = |kind, text| Notice::new(kind, unix(event.at), text, &about);
        let of_fault = |kind: Kind, fault: Fault, unproven: &Option<String>| {
            let doubt = unproven.as_ref().map(|why| format!(" (not proven: {why})"));
            let (number, doubt) = (fault.number, doubt.unwrap_or_default());
            let text = format!("fault {number} {}: {}{doubt}", kind.name(), fault.what);
            watchdog.iter().for_each(|notes| notes.send(&Note::Fault(fault.clone())));
            Notice { fault: Some(fault), ..notice(kind, text) }
        };
        let notice = match &event.event {
            Event::Began(own) => Some(notice(Kind::Started, started(own))),
            Event::Injected { id, what, effective, unproven, .. } => {
                let (number, what) = (u64::from(*id) + 1, what.clone());
                let fault = Fault { number, what, injected_ms: unix(*effective), healed_ms: None };
                faults.push(fault.clone());
                Some(of_fault(Kind::Injected, fault, unproven))
            }
            Event::Healed { id, effective, unproven, .. } => {
                faults.iter().find(|fault| fault.number == u64::from(*id) + 1).map(|fault| {
                    let fault = Fault { healed_ms: Some(unix(*effective)), ..fault.clone() };
                    of_fault(Kind::Healed, fault, unproven)
                })
            }
            Event::Aborting(why) => {
                Some(notice(Kind::Aborted, format!("the drill ends early: {why}")))
            }
            Event::Ended { left_behind, .. } => {
                watchdog.iter().for_each(|notes| notes.send(&Note::Ended(left_behind.clone())));
                None
            }
            _ => None,
        };
        if let Some(notice) = notice {
            outbox.send(&notice.scrubbed());
        }
        let is_last = matches!(event.event, Event::Ended { .. });
        let _ = events.send(event); // fails only if the view has ended
        // After a second Ctrl-C, tasks of the target may live on and keep the channel open.
        if is_last {
            return;
        }
    }
}

fn started(began: &Began) -> String {
    let nodes = plural(began.inventory.nodes().len(), "node");
    let faults = plural(began.faults.len(), "fault");
    format!("{} started: {nodes}, {faults}", began.run)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use firedrill_report::CaseReport;

    #[tokio::test(start_paused = true)]
    async fn events_end_with_the_drill_although_a_sender_is_left() {
        let (events, mut shown) = unbounded_channel();
        let sender = Notifier::start(About::default(), vec![]).follow(events);
        for event in [Event::Stopping, Event::Ended { left_behind: vec![] }] {
            let event = Stamped { at: Time(0), event };
            sender.send(event.clone()).unwrap();
            assert_eq!(shown.recv().await, Some(event));
        }
        assert_eq!(tokio::time::timeout(Duration::from_secs(10), shown.recv()).await, Ok(None));
    }

    #[test]
    fn result_names_the_cause_and_what_remains() {
        let case = |name: &str, code, summary: &str| {
            CaseReport::new(name, Status::Inconclusive, summary).with_code(code)
        };
        let mut report = RunReport::broke_off("s", "s.yaml", "");
        report.aborted = Some("invalid query".into());
        report.cases = vec![
            case("steady state", Code::SteadyStateNotMeasured, "not measured"),
            case("drill ran to its end", Code::Aborted, "aborted at 1 s: invalid query"),
        ];
        assert_eq!(result(&report), "inconclusive: aborted at 1 s: invalid query");
        let mut report = report.with_case(CaseReport::new("log", Status::Fail, "1 lost"));
        report.left_behind = vec!["docker unpause db".into()];
        assert_eq!(
            result(&report),
            "NOT RESTORED: docker unpause db. Verdict: fail: log: 1 lost; aborted: invalid query"
        );
    }
}
