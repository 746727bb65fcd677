//! Sends notifications about drills: translates the events of a drill, and its report.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::probes;
use crate::drill::event::{Began, Event, Stamped};
use crate::history::Time;
use crate::notify::{
    About, Delivery, Elasticsearch, Fault, Grafana, Kind, Notice, Outbox, Pushgateway, Receiver,
    Slack, Webhook,
};
use crate::probe::web::{Access, Auth};
use crate::report::{RunReport, metrics, plural};
use crate::runtime;
use crate::scenario::{NotifySpec, Scenario};
use crate::secret::scrub;

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the runner waits for deliveries after a drill.
const LIMIT: Duration = Duration::from_secs(20);

/// The notifications of one drill.
#[derive(Debug)]
pub(super) struct Notifier {
    outbox: Arc<Outbox>,
    about: About,
}

impl Notifier {
    /// Starts the deliveries. `Err`: a receiver cannot work, for example because a certificate cannot be read.
    pub fn start(scenario: &Scenario) -> Result<Notifier, String> {
        let deliveries = scenario
            .notify
            .iter()
            .map(|spec| delivery(spec).map_err(|why| format!("notify: {}: {why}", spec.name())));
        let outbox = Arc::new(Outbox::start(deliveries.collect::<Result<_, _>>()?));
        let about = About {
            scenario: scenario.name.clone(),
            labels: scenario.labels.clone(),
            ..About::default()
        };
        Ok(Notifier { outbox, about })
    }

    /// Passes the events of a drill on until it has ended, and sends notifications about them.
    pub fn follow(&self, events: UnboundedSender<Stamped>) -> UnboundedSender<Stamped> {
        let (sender, seen) = unbounded_channel();
        runtime::spawn(follow(seen, events, self.outbox.clone(), self.about.clone()));
        sender
    }

    /// Sends the verdict, waits for the deliveries, and adds the failed ones to the report.
    pub async fn finish(self, mut report: RunReport) -> RunReport {
        let about = About {
            run: report.run.clone().unwrap_or_default(),
            target: report.target.clone().unwrap_or_default(),
            ..self.about
        };
        let verdict = report.verdict.word();
        let worst = report.cases.iter().find(|case| case.status == report.verdict);
        let why = worst.filter(|_| verdict != "pass");
        let why = why.map_or(String::new(), |case| format!(": {}: {}", case.name, case.summary));
        let notice = Notice {
            event: Kind::Finished,
            time_ms: jiff::Timestamp::now().as_millisecond(),
            text: scrub(&format!("{verdict}{why}")).into_owned(),
            about,
            fault: None,
            verdict: Some(verdict),
            seconds: Some(report.seconds),
            figures: report.figures.clone(),
            metrics: metrics::render(std::slice::from_ref(&report), ""),
        };
        self.outbox.send(&notice);
        if let Ok(outbox) = Arc::try_unwrap(self.outbox) {
            let failed = outbox.finish(LIMIT).await;
            report.undelivered = failed.iter().map(|why| scrub(why).into_owned()).collect();
        }
        report
    }
}

async fn follow(
    mut seen: UnboundedReceiver<Stamped>,
    events: UnboundedSender<Stamped>,
    outbox: Arc<Outbox>,
    mut about: About,
) {
    let began = jiff::Timestamp::now().as_millisecond();
    let unix = |at: Time| began + (at.0 / 1_000_000) as i64;
    let mut faults: Vec<Fault> = vec![];
    while let Some(event) = seen.recv().await {
        let time_ms = unix(event.at);
        let mut fault = None;
        let told = match &event.event {
            Event::Began(own) => {
                (about.run, about.target) = (own.run.clone(), own.target.clone());
                Some((Kind::Started, started(own)))
            }
            Event::Injected { id, what, effective, .. } => {
                let number = u64::from(*id) + 1;
                let what = what.clone();
                let own = Fault { number, what, injected_ms: unix(*effective), healed_ms: None };
                let text = format!("fault {number} injected: {}", own.what);
                faults.push(own.clone());
                fault = Some(own);
                Some((Kind::Injected, text))
            }
            Event::Healed { id, effective, .. } => {
                let known = faults.iter().find(|known| known.number == u64::from(*id) + 1);
                fault =
                    known.map(|known| Fault { healed_ms: Some(unix(*effective)), ..known.clone() });
                let own = fault.as_ref();
                own.map(|own| (Kind::Healed, format!("fault {} healed: {}", own.number, own.what)))
            }
            Event::Aborting(why) => Some((Kind::Aborted, format!("the drill ends early: {why}"))),
            _ => None,
        };
        if let Some((event, text)) = told {
            let text = scrub(&text).into_owned();
            let about = about.clone();
            let notice = Notice {
                event,
                time_ms,
                text,
                about,
                fault,
                verdict: None,
                seconds: None,
                figures: Default::default(),
                metrics: String::new(),
            };
            outbox.send(&notice);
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

fn delivery(spec: &NotifySpec) -> Result<Delivery, String> {
    let (auth, tls) = spec.access();
    let mut access = Access {
        auth: auth.and_then(|auth| probes::auth(&auth.value)),
        tls: tls.cloned().map(Into::into),
        timeout: TIMEOUT,
        ..Access::default()
    };
    let (url, receiver): (_, Arc<dyn Receiver>) = match spec {
        NotifySpec::Webhook(own) => {
            let headers = own.headers.iter();
            let headers = headers.map(|(name, value)| (name.clone(), value.value.clone()));
            access.headers = headers.collect();
            (&own.url, Arc::new(Webhook { on: own.on.clone() }))
        }
        NotifySpec::Slack(own) => (&own.url, Arc::new(Slack { on: own.on.clone() })),
        NotifySpec::Grafana(own) => {
            access.auth = own.token.as_ref().map(|token| Auth::Token(token.value.clone()));
            (&own.url, Arc::new(Grafana { dashboard: own.dashboard.clone() }))
        }
        NotifySpec::Elasticsearch(own) => {
            let key = own.api_key.as_ref().map(|key| Auth::ApiKey(key.value.clone()));
            access.auth = key.or(access.auth);
            (&own.url, Arc::new(Elasticsearch { index: own.index.clone() }))
        }
        NotifySpec::Pushgateway(own) => (&own.url, Arc::new(Pushgateway)),
    };
    let (name, url) = (spec.name().to_string(), url.value.clone());
    Ok(Delivery { name, client: access.client(&url)?, url, receiver })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn events_end_with_the_drill_although_a_sender_is_left() {
        let outbox = Arc::new(Outbox::start(vec![]));
        let (events, mut shown) = unbounded_channel();
        let sender = Notifier { outbox, about: About::default() }.follow(events);
        for event in [Event::Stopping, Event::Ended { left_behind: vec![] }] {
            let event = Stamped { at: Time(0), event };
            sender.send(event.clone()).unwrap();
            assert_eq!(shown.recv().await, Some(event));
        }
        assert_eq!(tokio::time::timeout(TIMEOUT, shown.recv()).await, Ok(None));
    }
}
