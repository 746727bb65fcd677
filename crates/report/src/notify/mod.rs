//! Sends notifications about a drill to webhooks, Slack, Grafana, Elasticsearch, a Pushgateway, Jira and Confluence.
//!
//! Invariant: no receiver can delay a fault or change a verdict. Each has its own queue and task. A failed delivery is
//! tried again with increasing pauses, and reported in the end.
//!
//! Jira and Confluence get the whole result, and their requests depend on the answers.

mod confluence;
mod deliver;
mod elasticsearch;
mod grafana;
mod jira;
mod pushgateway;
mod session;
mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use confluence::Confluence;
pub use deliver::Outbox;
pub use elasticsearch::Elasticsearch;
pub use firedrill_core::notification::Kind;
pub use grafana::Grafana;
pub use jira::Jira;
pub use session::Delivery;
pub use webhook::{Slack, Webhook};

use crate::{Link, RunReport};
use firedrill_core::secret::scrub;

/// The drill that a notification is about.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The name of the run. Empty if the drill did not start.
    pub run: String,
    /// The name of the scenario.
    pub scenario: String,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// The user's labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// The fault that a notification is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its number in the plan, from 1.
    pub number: u64,
    /// What it does to which nodes.
    pub what: String,
    /// When it was in effect on all nodes, in milliseconds of Unix time.
    pub injected_ms: i64,
    /// When it was healed on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healed_ms: Option<i64>,
}

/// A notification.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Notice {
    /// What happened.
    pub event: Kind,
    /// When it happened, in milliseconds of Unix time.
    pub time_ms: i64,
    /// One sentence for people.
    pub text: String,
    /// The drill.
    #[serde(flatten)]
    pub about: About,
    /// The fault, if the notification is about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// The verdict: `pass`, `fail`, `inconclusive` or `skipped`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<&'static str>,
    /// The reason of the scenario's `known_failure`, if the drill failed only as expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_failure: Option<String>,
    /// The environment of a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// The figures that have moved to a worse level, if this result is the first to show that.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub got_worse: Vec<String>,
    /// The duration of the drill in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// The figures of the report.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<String, f64>,
    /// The changes that could not be reverted, each with the command that restores it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<String>,
    /// The metrics of the drill in Prometheus' text format, without `last_pass`.
    #[serde(skip)]
    pub metrics: String,
    /// The metric with the time of the last pass. Empty if the drill did not pass.
    #[serde(skip)]
    pub last_pass: String,
    /// Whether it only tests the receivers. All of them get it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub test: bool,
    /// The whole result, for Jira and Confluence.
    #[serde(skip)]
    pub publication: Option<Arc<Publication>>,
}

/// A result for receivers that keep a document about a scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct Publication {
    /// The report, with secrets redacted.
    pub report: RunReport,
    /// Its HTML page.
    pub page: Option<String>,
    /// What the scenario says about the location of its target, such as the namespace.
    pub location: String,
    /// The links of the scenario's recent runs, the latest first.
    pub recent: Vec<Link>,
}

/// The name of the scenario in a test of the receivers.
pub const TEST_SCENARIO: &str = "notify-test";
/// The text of that test.
const TEST_TEXT: &str = "This is a test of `firedrill notify --test`. No drill ran.";

impl Notice {
    /// A notification without a fault or a result.
    pub fn new(event: Kind, time_ms: i64, text: String, about: &About) -> Notice {
        Notice {
            event,
            time_ms,
            text,
            about: about.clone(),
            fault: None,
            verdict: None,
            known_failure: None,
            environment: None,
            got_worse: vec![],
            seconds: None,
            figures: BTreeMap::new(),
            left_behind: vec![],
            metrics: String::new(),
            last_pass: String::new(),
            test: false,
            publication: None,
        }
    }

    /// A notification that tests the receivers.
    pub fn for_test(time_ms: i64) -> Notice {
        let about = About { scenario: TEST_SCENARIO.into(), ..About::default() };
        let what = TEST_TEXT.into();
        let healed_ms = Some(time_ms);
        let report = RunReport::skipped(TEST_SCENARIO, "", TEST_TEXT);
        let began = jiff::Timestamp::from_millisecond(time_ms).ok().map(|time| time.to_string());
        let report = RunReport { began, ..report };
        let page = Some(TEST_TEXT.into());
        let publication = Publication { report, page, location: String::new(), recent: vec![] };
        Notice {
            fault: Some(Fault { number: 0, what, injected_ms: time_ms, healed_ms }),
            metrics: "firedrill_notify_test 1\n".into(),
            test: true,
            publication: Some(Arc::new(publication)),
            ..Notice::new(Kind::Started, time_ms, TEST_TEXT.into(), &about)
        }
    }

    /// Redacts all secrets.
    #[must_use]
    pub fn scrubbed(mut self) -> Notice {
        let texts = [&mut self.text].into_iter().chain(self.about.labels.values_mut());
        let fault = self.fault.iter_mut().map(|fault| &mut fault.what);
        let lists = self.left_behind.iter_mut().chain(&mut self.got_worse);
        for text in texts.chain(fault).chain(&mut self.known_failure).chain(lists) {
            *text = scrub(text).into_owned();
        }
        self
    }

    /// Whether a receiver that selected these events wants the notification.
    fn is_selected(&self, on: &[Kind]) -> bool {
        let is_unexpected =
            matches!(self.verdict, Some("fail" | "inconclusive")) && self.known_failure.is_none();
        let has_failed = is_unexpected || !self.left_behind.is_empty();
        self.test || on.contains(&self.event) || has_failed && on.contains(&Kind::Failed)
    }
}

/// The method of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// Reads the resource.
    Get,
    /// Adds the body.
    Post,
    /// Replaces the resource with the body.
    Put,
}

/// An HTTP request to a receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path to append to that of the receiver's URL; empty for none.
    pub path: String,
    /// The type of the body.
    pub content_type: &'static str,
    /// The body.
    pub body: String,
}

impl Request {
    fn json(path: String, body: String) -> Request {
        Request { method: Method::Post, path, content_type: "application/json", body }
    }
}

/// Turns notifications into requests.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Receiver {
    /// A webhook.
    Webhook(Webhook),
    /// Slack.
    Slack(Slack),
    /// Grafana.
    Grafana(Grafana),
    /// Elasticsearch or OpenSearch.
    Elasticsearch(Elasticsearch),
    /// A Pushgateway, which gets the metrics of each drill.
    Pushgateway,
    /// Jira.
    Jira(Jira),
    /// Confluence.
    Confluence(Confluence),
}

impl Receiver {
    /// Returns the requests for a notification, in order. Empty if the receiver does not want it, or if
    /// its requests depend on its answers.
    pub fn requests(&self, notice: &Notice) -> Vec<Request> {
        match self {
            Receiver::Webhook(webhook) => webhook.request(notice).into_iter().collect::<Vec<_>>(),
            Receiver::Slack(slack) => slack.request(notice).into_iter().collect::<Vec<_>>(),
            Receiver::Grafana(grafana) => grafana.request(notice).into_iter().collect::<Vec<_>>(),
            Receiver::Elasticsearch(elasticsearch) => vec![elasticsearch.request(notice)],
            Receiver::Pushgateway => pushgateway::requests(notice),
            Receiver::Jira(_) | Receiver::Confluence(_) => vec![],
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A notification about a fault whose description contains characters that receivers escape.
    pub(crate) fn healed() -> Notice {
        Notice {
            event: Kind::Healed,
            time_ms: 1_766_505_605_000,
            text: "fault 1 healed: kill <n1> & \"n2\"".into(),
            about: About {
                run: "r-1".into(),
                scenario: "s".into(),
                target: "docker".into(),
                labels: [("tier".to_string(), "nightly".to_string())].into(),
            },
            fault: Some(Fault {
                number: 1,
                what: "kill <n1> & \"n2\"".into(),
                injected_ms: 1_766_505_600_000,
                healed_ms: Some(1_766_505_605_000),
            }),
            verdict: None,
            known_failure: None,
            environment: None,
            got_worse: vec![],
            seconds: None,
            figures: BTreeMap::new(),
            left_behind: vec![],
            metrics: String::new(),
            last_pass: String::new(),
            test: false,
            publication: None,
        }
    }

    pub(crate) fn finished(verdict: &'static str) -> Notice {
        Notice {
            event: Kind::Finished,
            text: format!("{verdict}: s"),
            fault: None,
            verdict: Some(verdict),
            seconds: Some(12.5),
            figures: [("recovery.recovery_ms".to_string(), 438.0)].into(),
            metrics: "firedrill_duration_seconds{scenario=\"s\"} 12.5\n".into(),
            ..healed()
        }
    }
}
