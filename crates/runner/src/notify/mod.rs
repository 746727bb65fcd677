//! Sends notifications about drills: translates the events of a drill, and its report.

mod endpoint;
mod not_started;
mod receiver_test;

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::control::Commands;
use crate::events::{self, Subscriber};
use crate::watchdog::Notes;
pub(crate) use endpoint::Endpoint;
use firedrill_core::event::{Event, EventKind, Start};
use firedrill_core::runtime;
use firedrill_core::secret::{Snapshot, scrub};
use firedrill_judge::Code;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::{FaultSpan, Time};
use firedrill_report::notify::{About, Fault, Kind, Notice, Outbox, Publication};
use firedrill_report::redaction::without_output;
use firedrill_report::{Link, RunReport, Status, metrics, plural};
use firedrill_scenario::Target;
pub use not_started::not_started;
pub use receiver_test::{Tested, test};

/// Sends the report of a prepared drill that did not run to its receivers, and adds the failed deliveries to it.
pub async fn not_run(prepared: &Prepared, report: RunReport, commands: &Commands) -> RunReport {
    Notifier::for_scenario(prepared).finish(report, &commands.stop.hard).await
}

/// The information with which the watchdog reports in place of the runner.
#[derive(Serialize, Deserialize)]
pub(crate) enum Note {
    /// The run starts.
    Start(Box<RunInfo>),
    /// A fault was injected or healed.
    Fault(Fault),
    /// The drill has ended, and could not revert these changes.
    Ended(Vec<String>),
    /// The runner has its verdict.
    Verdict(Status),
}

/// The data of a run that does not change. Contains secrets.
#[derive(Serialize, Deserialize)]
pub(crate) struct RunInfo {
    pub about: About,
    pub location: String,
    pub environment: Option<String>,
    pub started_ms: i64,
    pub endpoints: Vec<Endpoint>,
    pub secrets: Snapshot,
    /// The file of `--metrics`.
    pub metrics: Option<PathBuf>,
}

/// The notifications of one drill.
pub(crate) struct Notifier {
    outbox: Arc<Outbox>,
    about: About,
    environment: Option<String>,
    endpoints: Vec<Endpoint>,
    watchdog: Option<Notes>,
    /// The task that translates the events.
    translator: Option<JoinHandle<()>>,
    /// Why some receivers cannot work.
    pub unusable: Vec<String>,
    /// These three are the parts of the [`Publication`] that the report does not have.
    location: String,
    pub page: Option<String>,
    pub recent: Vec<Link>,
}

impl Notifier {
    /// Starts the deliveries. Must be called within a runtime.
    pub fn start(about: About, endpoints: Vec<Endpoint>) -> Notifier {
        let mut deliveries = vec![];
        let mut unusable = vec![];
        for endpoint in &endpoints {
            match endpoint.delivery() {
                Ok(delivery) => deliveries.push(delivery),
                Err(e) => unusable.push(format!("{}: {e}", endpoint.name)),
            }
        }
        let outbox = Arc::new(Outbox::start(deliveries));
        let (location, page, recent) = Default::default();
        let watchdog = None;
        let translator = None;
        Notifier {
            outbox,
            about,
            environment: None,
            endpoints,
            watchdog,
            translator,
            unusable,
            location,
            page,
            recent,
        }
    }

    /// Starts the deliveries to a scenario's receivers. Must be called within a runtime.
    pub fn for_scenario(Prepared { scenario, plan, .. }: &Prepared) -> Notifier {
        let about = About {
            run: String::new(),
            scenario: scenario.name.clone(),
            target: plan.target.clone(),
            labels: crate::operator::labels(scenario),
        };
        let endpoints = scenario.notify.iter().map(|spec| Endpoint::of(spec)).collect();
        Notifier {
            location: location(&scenario.target),
            environment: scenario.environment.clone(),
            ..Notifier::start(about, endpoints)
        }
    }

    /// Whether a receiver keeps a document about the scenario.
    pub fn publishes(&self) -> bool {
        self.endpoints.iter().any(Endpoint::publishes)
    }

    /// Enables the watchdog of this run to report if the runner dies before [`Notifier::finish`] returns.
    pub fn inform_watchdog(&mut self, watchdog: Notes, run: &str, metrics: Option<PathBuf>) {
        self.about.run = run.to_string();
        watchdog.send(&Note::Start(Box::new(RunInfo {
            about: self.about.clone(),
            location: self.location.clone(),
            environment: self.environment.clone(),
            started_ms: Timestamp::now().as_millisecond(),
            endpoints: self.endpoints.clone(),
            secrets: Snapshot::take(),
            metrics,
        })));
        self.watchdog = Some(watchdog);
    }

    /// Returns a subscriber that sends notifications about the events of a drill.
    pub fn subscribe(&mut self) -> Subscriber {
        let (subscriber, events) = events::subscribe(|kind| !kind.is_measurement());
        let outbox = self.outbox.clone();
        let watchdog = self.watchdog.clone();
        self.translator =
            Some(runtime::spawn(translate(events, outbox, watchdog, self.about.clone())));
        subscriber
    }

    /// Sends the verdict, waits for the deliveries, and adds the failed ones to the report.
    pub async fn finish(
        mut self,
        mut report: RunReport,
        stop_now: &CancellationToken,
    ) -> RunReport {
        if let Some(translator) = self.translator.take() {
            let _ = translator.await; // the verdict is the last notification
        }
        // Metrics need the time of each result, also of a drill that did not start.
        report.began.get_or_insert_with(|| Timestamp::now().to_string());
        report.environment = report.environment.or(self.environment.take());
        self.watchdog.iter().for_each(|notes| notes.send(&Note::Verdict(report.verdict)));
        let publication = self.publishes().then(|| {
            let page = self.page.take();
            let recent = std::mem::take(&mut self.recent);
            let report = report.clone().for_receivers();
            let location = self.location.clone();
            Arc::new(Publication { report, page, location, recent })
        });
        let notice = Notice { publication, ..finished(&self.about, &report) };
        let outbox = self.outbox.clone();
        report.undelivered = self.finish_with(vec![notice], stop_now).await;
        report.published = outbox.published();
        report
    }

    /// Sends the last notifications, waits for the deliveries, and returns the failed ones.
    pub async fn finish_with(
        self,
        notices: Vec<Notice>,
        stop_now: &CancellationToken,
    ) -> Vec<String> {
        notices.into_iter().for_each(|notice| self.outbox.send(&notice.scrubbed()));
        let failed = self.outbox.finish(stop_now).await;
        self.watchdog.iter().for_each(Notes::close);
        self.unusable.iter().chain(&failed).map(|why| scrub(why).into_owned()).collect()
    }
}

/// What a scenario says about the location of a running system. Unlike the address of a cluster, it is the same in
/// each run.
pub(crate) fn location(target: &Target) -> String {
    let parts = match target {
        Target::Local(_) => vec![],
        Target::External(external) => external.nodes.keys().map(Some).collect(),
        Target::Sites(sites) => sites.keys().map(Some).collect(),
        Target::Docker(docker) => vec![docker.project.as_ref().map(|project| &project.value)],
        Target::Kubernetes(pods) => vec![pods.context.as_ref(), Some(&pods.namespace)],
    };
    parts.into_iter().flatten().cloned().collect::<Vec<_>>().join("/")
}

/// The notification about a result.
pub(crate) fn finished(about: &About, report: &RunReport) -> Notice {
    let report = &report.clone().for_receivers();
    let (of_run, last_pass) = metrics::for_pushgateway(report);
    let known = report.known_failure.as_ref().filter(|_| report.is_known_failure());
    Notice {
        verdict: Some(report.verdict.name()),
        known_failure: known.map(|mark| mark.reason.clone()),
        environment: report.environment.clone(),
        got_worse: report.got_worse.clone(),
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
    let note = report.known_failure_note();
    let mut text = match &note {
        Some(note) if report.is_known_failure() => note.clone(),
        _ => report.verdict.name().to_string(),
    };
    match report.deciding_case() {
        Some(case) if matches!(case.code, Code::Aborted | Code::NoRecord | Code::Skipped) => {
            text += &format!(": {}", case.summary);
        }
        Some(case) => text += &format!(": {}: {}", case.name, case.summary),
        None => {}
    }
    if let Some(why) = report.aborted.as_ref().filter(|why| !text.contains(*why)) {
        text += &format!("; aborted: {why}");
    }
    if let Some(note) = note.filter(|_| !report.is_known_failure()) {
        text += &format!("; {note}");
    }
    if let Some(note) = report.trend_note() {
        text += &format!("; {note}");
    }
    if report.left_behind.is_empty() {
        text
    } else {
        format!("NOT RESTORED: {}. Verdict: {text}", report.left_behind.join("; "))
    }
}

/// Sends the notices for the events of a drill. Must be called when the drill's clock starts.
fn translate(
    mut events: UnboundedReceiver<Event>,
    outbox: Arc<Outbox>,
    watchdog: Option<Notes>,
    about: About,
) -> impl Future<Output = ()> {
    let translator = Translator { started_ms: Timestamp::now().as_millisecond(), watchdog, about };
    async move {
        while let Some(event) = events.recv().await {
            if let Some(notice) = translator.handle(event) {
                outbox.send(&notice.scrubbed());
            }
        }
    }
}

/// Turns the events of a drill into notices, and into notes for the watchdog.
struct Translator {
    /// When the drill's clock started, in milliseconds of Unix time.
    started_ms: i64,
    watchdog: Option<Notes>,
    about: About,
}

impl Translator {
    /// Informs the watchdog of a fault or of the end, and returns the event's notice, if it has one.
    fn handle(&self, Event { at, kind }: Event) -> Option<Notice> {
        match kind {
            EventKind::Started(start) => Some(self.notice(Kind::Started, at, started(&start))),
            EventKind::Injected { fault, .. } => self.handle_fault(Kind::Injected, at, &fault),
            EventKind::Healed(fault) => self.handle_fault(Kind::Healed, at, &fault),
            EventKind::Aborting(why) => {
                let text = format!("the drill ends early: {}", without_output(&why));
                Some(self.notice(Kind::Aborted, at, text))
            }
            EventKind::Ended(end) => {
                self.send_note(&Note::Ended(end.left_behind));
                None
            }
            _ => None,
        }
    }

    /// Informs the watchdog of an injection or a heal, and returns its notice. `None`: the fault was never injected.
    fn handle_fault(&self, kind: Kind, at: Time, span: &FaultSpan) -> Option<Notice> {
        let injected = span.injected.as_ref()?;
        let fault = Fault {
            number: span.number(),
            what: span.what.clone(),
            injected_ms: self.unix_ms(injected.effective),
            healed_ms: span.healed.as_ref().map(|healed| self.unix_ms(healed.effective)),
        };
        self.send_note(&Note::Fault(fault.clone()));

        let mut text = format!("fault {} {}: {}", fault.number, kind.name(), fault.what);
        let last_change = span.healed.as_ref().unwrap_or(injected);
        if let Some(why) = &last_change.unproven {
            text += &format!(" (not proven: {})", without_output(why));
        }
        Some(Notice { fault: Some(fault), ..self.notice(kind, at, text) })
    }

    fn notice(&self, kind: Kind, at: Time, text: String) -> Notice {
        Notice::new(kind, self.unix_ms(at), text, &self.about)
    }

    fn send_note(&self, note: &Note) {
        if let Some(watchdog) = &self.watchdog {
            watchdog.send(note);
        }
    }

    fn unix_ms(&self, at: Time) -> i64 {
        self.started_ms + (at.0 / 1_000_000) as i64
    }
}

fn started(start: &Start) -> String {
    let nodes = plural(start.header.inventory.nodes().len(), "node");
    let faults = plural(start.faults.len(), "fault");
    format!("{} started: {nodes}, {faults}", start.header.run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_report::CaseReport;

    #[test]
    fn result_names_the_cause_and_what_remains() {
        let case = |name: &str, code, summary: &str| {
            CaseReport::new(name, Status::Inconclusive, summary).with_code(code)
        };
        let mut report = RunReport::aborted("s", "s.yaml", "");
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
