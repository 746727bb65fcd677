//! The parameters of the checks of data, of the service and of monitoring. Their doc comments are the descriptions in
//! the scenario's JSON Schema. The parameters of other checks are next to their rules.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use firedrill_consistency::queue::Delivery;
use firedrill_consistency::sessions::Guarantee;
use firedrill_record::history::SampleValue;
use firedrill_text::quantity::{Level, Ratio, Span};

/// Parameters of `queue`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Queue {
    /// The delivery guarantee of the queue.
    #[serde(default, rename(deserialize = "guarantee"), alias = "delivery")]
    pub delivery: Delivery,
}

/// Parameters of `sessions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionGuarantees {
    /// The guarantees to check, at least one. `pram` combines the first three, `causal` the first four.
    #[schemars(length(min = 1))]
    pub guarantees: Vec<Guarantee>,
}

/// Parameters of `convergence`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Convergence {
    /// The group to check. Default: the nodes of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// Parameters of `lost-writes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LostWrites {
    /// The maximum number of acknowledged writes that may be lost.
    #[serde(default, rename(deserialize = "at_most"), alias = "max")]
    pub max: u64,
    /// How long after the last heal missing writes are awaited, because a queue may still hold them. Default: 90s with
    /// the clients `http` and `exec`, else 0s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Span>,
}

/// Parameters of `recovery`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// The maximum recovery time.
    pub within: Span,
    /// When recovery time starts: at the injection, or at the heal if the system cannot survive the fault.
    #[serde(default)]
    pub from: Since,
    /// How long the service must stay up before it counts as recovered.
    #[serde(default = "one_second")]
    pub window: Span,
    /// The required fraction of the steady state's success ratio.
    #[serde(default = "ninety_nine_percent")]
    pub success: Ratio,
    /// The required fraction of the offered rate.
    #[serde(default = "ninety_percent")]
    pub rate: Ratio,
    /// Check only the faults with this name (`kill`) or this number in the plan, from 1 (`2`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// Check only one kind of operation: a call such as "insert", or the name of a request. For messages, one side:
    /// "publish" or "receive".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// Check only the users of this region. Default: each region by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// When recovery time starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Since {
    /// At the confirmed injection.
    #[default]
    Injection,
    /// At the start of the heal.
    Heal,
}

/// Parameters of `redundancy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Redundancy {
    /// The maximum time from the confirmed heal until all members are caught up. After the last heal the drill waits
    /// for up to this time.
    pub within: Span,
    /// The group to check. Default: the nodes of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// Parameters of `availability`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Availability {
    /// The minimum fraction of operations that must succeed.
    pub at_least: Ratio,
    /// The phase of the drill to check.
    #[serde(default)]
    pub when: When,
    /// Check only one kind of operation: a call such as "insert", or the name of a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// Check only the users of this region. Default: each region by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// A phase of the drill.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// Before the first fault.
    Steady,
    /// From the injection of a fault until the service has recovered from its heal.
    Faulted,
    /// From recovery until the next fault.
    Recovered,
    /// The whole time under load.
    #[default]
    All,
}

/// Parameters of `latency`. Set at least one limit.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Latency {
    /// The limit for the 50th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50: Option<Span>,
    /// The limit for the 90th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p90: Option<Span>,
    /// The limit for the 99th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99: Option<Span>,
    /// The limit for the 99.9th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p999: Option<Span>,
    /// The limit for the slowest operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<Span>,
    /// The phase of the drill to check.
    #[serde(default)]
    pub when: When,
    /// Check only one kind of operation: a call such as "insert", or the name of a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// Check only the users of this region. Default: each region by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Whether operations that timed out or found no worker count with the time that they waited.
    #[serde(default)]
    pub timeouts: Timeouts,
}

/// What the check `latency` does with operations that timed out or found no worker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Timeouts {
    /// They took at least as long as they waited.
    #[default]
    Count,
    /// Only successful operations have a latency.
    Ignore,
}

/// Parameters of `probe`. Without `within`, the check judges all samples of a phase.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Probe {
    /// The name of the probe.
    pub name: String,
    /// The maximum figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_most: Option<Level>,
    /// The minimum figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<Level>,
    /// The minimum percentage of the time in which the probe meets the limits or, without limits, its condition holds.
    /// Default: each sample must do so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds: Option<Ratio>,
    /// The phase of the drill to check. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<When>,
    /// The maximum time after each fault until the probe meets its limits again, and continues to do so until the heal
    /// (`from: injection`) or the next fault (`from: heal`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// When this time starts: at the confirmed injection (default) or at the heal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Since>,
}

impl Probe {
    /// Whether a value meets the limits. `None`: there is no result to compare.
    pub fn is_good(&self, value: &SampleValue) -> Option<bool> {
        let has_limit = self.at_most.is_some() || self.at_least.is_some();
        match value {
            SampleValue::Number(_) if !has_limit => None,
            SampleValue::Number(figure) => {
                let low = self.at_least.is_none_or(|limit| *figure >= limit.value());
                let high = self.at_most.is_none_or(|limit| *figure <= limit.value());
                Some(low && high)
            }
            SampleValue::Holds if has_limit => None,
            SampleValue::Holds => Some(true),
            SampleValue::Fails(_) => Some(false),
            SampleValue::Unknown(_) => None,
        }
    }

    /// Explains which fields do not fit together.
    pub fn conflict(&self) -> Option<&'static str> {
        match self.within {
            Some(_) if self.holds.is_some() => Some("`holds` does not apply with `within`"),
            Some(_) if self.when.is_some() => Some("`when` does not apply with `within`"),
            None if self.from.is_some() => Some("`from` needs `within`"),
            _ => None,
        }
    }
}

/// Parameters of `alert`. Needs `prometheus`, to ask for the state of the alert, or `receiver`, to wait for its
/// notifications.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Alert {
    /// The name of the alert (the label `alertname`).
    pub name: String,
    /// Further labels that the alert must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The URL of the Prometheus server that evaluates the alert. If a probe has the same URL, its login applies here,
    /// too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<String>,
    /// The maximum time from the confirmed injection until the alert is firing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fires: Option<Span>,
    /// The maximum time from the start of the heal until the alert is resolved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolves: Option<Span>,
    /// Whether any other alert that starts to fire during the drill is an error.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_other_alerts: bool,
    /// The address on which firedrill receives the notifications of Alertmanager's `webhook_configs`, as HOST:PORT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver: Option<String>,
    /// The maximum time from the confirmed injection until a notification arrives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered: Option<Span>,
    /// Until when the alert must keep firing, unless the platform has brought the nodes back: the `recovery` of the
    /// clients, or the `heal`. With `any`, it may clear at any time. Default: `recovery`, and without an outage, the
    /// heal.
    #[serde(default)]
    pub until: AlertUntil,
}

/// Until when an alert must keep firing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AlertUntil {
    /// Until the clients' outage has ended, and without such an outage, until the heal.
    #[default]
    Recovery,
    /// Until the heal.
    Heal,
    /// It may clear at any time.
    Any,
}

impl Alert {
    /// Explains which fields do not fit together.
    pub fn conflict(&self) -> Option<&'static str> {
        let state = self.fires.is_some() || self.no_other_alerts;
        match (&self.prometheus, &self.receiver) {
            (None, None) => Some("`alert` needs `prometheus` or `receiver`"),
            (None, _) if state => Some("`fires` and `no_other_alerts` need `prometheus`"),
            (_, None) if self.delivered.is_some() => Some("`delivered` needs `receiver`"),
            (Some(_), _) if !state && self.resolves.is_none() => {
                Some("`prometheus` needs `fires`, `resolves` or `no_other_alerts`")
            }
            (_, Some(_)) if self.delivered.is_none() => Some("`receiver` needs `delivered`"),
            _ => None,
        }
    }

    /// Describes the alert as Prometheus does: `Down{cluster="im"}`.
    pub fn selector(&self) -> String {
        let labels = self.labels.iter().map(|(name, value)| format!("{name}={value:?}"));
        let labels: Vec<String> = labels.collect();
        if labels.is_empty() {
            self.name.clone()
        } else {
            format!("{}{{{}}}", self.name, labels.join(","))
        }
    }

    /// Returns the names under which the record has the samples: the state of the alert, the state of all others, and
    /// the notifications.
    pub fn samples(&self) -> [String; 3] {
        let selector = self.selector();
        [
            format!("alert {selector}"),
            format!("alerts other than {selector}"),
            format!("notification of {selector}"),
        ]
    }
}

/// Parameters of `exec`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Exec {
    /// The program and its arguments. It reads the record as JSON lines from standard input and writes one JSON
    /// object to standard output: `{"verdict": "pass|fail|inconclusive", "summary": "...", "evidence": [...],
    /// "figures": {...}}`.
    #[schemars(length(min = 1))]
    pub command: Vec<String>,
    /// The timeout for the program.
    #[serde(default = "one_minute")]
    pub timeout: Span,
    /// The name of the check in the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// Parameters of `node-deaths`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeDeaths {
    /// The maximum number of node deaths.
    #[serde(rename(deserialize = "at_most"), alias = "max")]
    pub max: u64,
}

fn one_second() -> Span {
    Span::secs(1)
}
fn one_minute() -> Span {
    Span::secs(60)
}
fn ninety_nine_percent() -> Ratio {
    Ratio::new(0.99)
}
fn ninety_percent() -> Ratio {
    Ratio::new(0.90)
}

impl Recovery {
    /// Whether the check judges this fault.
    pub(crate) fn judges(&self, fault: &firedrill_record::history::FaultSpan) -> bool {
        self.fault.as_ref().is_none_or(|name| {
            name.eq_ignore_ascii_case(&fault.fault) || *name == fault.number().to_string()
        })
    }

    /// Limits recovery to this time, with defaults for all other parameters.
    pub fn within(within: Span) -> Recovery {
        Recovery {
            within,
            from: Since::Injection,
            window: one_second(),
            success: ninety_nine_percent(),
            rate: ninety_percent(),
            fault: None,
            of: None,
            region: None,
        }
    }
}
