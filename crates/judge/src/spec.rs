//! The checks that a scenario can request, with one variant for each, written as `- linearizable` or `- recovery:
//! {within: 5s}`. These doc comments are the descriptions in the scenario's JSON Schema.
//!
//! This module does not contain the checks themselves. `build.rs` creates them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use firedrill_consistency::queue::Delivery;
use firedrill_consistency::sessions::Guarantee;
use firedrill_record::history::SampleValue;
use firedrill_record::quantity::{Level, Ratio, Span};

/// A check of the recorded drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Spec {
    /// Registers, counters, sets, queues or logs are linearizable: each operation takes effect at one instant between
    /// its call and its return.
    Linearizable,
    /// The totals of a counter match its additions. Additions of unknown outcome may or may not be included.
    Counter,
    /// Sets lose no acknowledged element, and later reads do not miss any. No element appears without being inserted.
    Set,
    /// Queues return each acknowledged element once and in order, as far as their delivery guarantee requires, and
    /// return only elements that were enqueued.
    #[serde(rename = "queue")]
    QueueOf(Queue),
    /// Logs neither lose, duplicate nor reorder acknowledged messages, and all readers see the same log.
    Log,
    /// Money is neither made nor destroyed, and no account is overdrawn.
    Bank,
    /// Registers satisfy these session guarantees (Terry et al.), which are weaker than `linearizable`.
    Sessions(SessionGuarantees),
    /// Transactions on lists are strictly serializable.
    ListAppend,
    /// After the heal the replicas on all nodes hold the same data.
    Convergence,
    /// Acknowledged writes are still present at the end of the drill.
    LostWrites(LostWrites),
    /// After each fault the service recovers in time.
    Recovery(Recovery),
    /// After each heal all members are healthy and caught up again in time, even if clients were served throughout.
    Redundancy(Redundancy),
    /// Enough operations succeed. An operation that could not start because all workers were busy counts as
    /// unsuccessful.
    Availability(Availability),
    /// Operations are fast enough, measured from their intended start. One that timed out took at least that long.
    Latency(Latency),
    /// A probe of the scenario stays within its limits, or returns to them in time.
    Probe(Probe),
    /// An alert fires after each fault and is resolved after its heal, as monitoring promises.
    Alert(Alert),
    /// A program of your own accepts the recorded drill.
    Exec(Exec),
    /// No more nodes than allowed die from causes other than firedrill. Without this check, any such death makes the
    /// drill inconclusive.
    NodeDeaths(NodeDeaths),
}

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

/// Parameters of `lost-writes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LostWrites {
    /// The maximum number of acknowledged writes that may be lost.
    #[serde(default, rename(deserialize = "at_most"), alias = "max")]
    pub max: u64,
}

/// Parameters of `recovery`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// The maximum recovery time.
    pub within: Span,
    /// When recovery time starts: at the confirmed injection, or at the heal if the system cannot survive the fault.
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
        }
    }
}

impl Spec {
    /// `queue` without parameters.
    #[allow(non_upper_case_globals)] // keeps the name of a former variant for library users
    pub const Queue: Spec = Spec::QueueOf(Queue { delivery: Delivery::ExactlyOnce });

    /// Returns the name of the check in scenarios and in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            Spec::Linearizable => "linearizable",
            Spec::Counter => "counter",
            Spec::Set => "set",
            Spec::QueueOf(_) => "queue",
            Spec::Log => "log",
            Spec::Bank => "bank",
            Spec::Sessions(_) => "sessions",
            Spec::ListAppend => "list-append",
            Spec::Convergence => "convergence",
            Spec::LostWrites(_) => "lost-writes",
            Spec::Recovery(_) => "recovery",
            Spec::Redundancy(_) => "redundancy",
            Spec::Availability(_) => "availability",
            Spec::Latency(_) => "latency",
            Spec::Probe(_) => "probe",
            Spec::Alert(_) => "alert",
            Spec::Exec(_) => "exec",
            Spec::NodeDeaths(_) => "node-deaths",
        }
    }

    /// Whether the check judges the time during or after a fault.
    pub fn needs_fault(&self) -> bool {
        match self {
            Spec::Recovery(_) | Spec::Redundancy(_) | Spec::Alert(_) => true,
            Spec::Probe(Probe { when: Some(when), .. }) => {
                matches!(when, When::Faulted | When::Recovered)
            }
            Spec::Probe(probe) => probe.within.is_some(),
            Spec::Availability(Availability { when, .. }) | Spec::Latency(Latency { when, .. }) => {
                matches!(when, When::Faulted | When::Recovered)
            }
            _ => false,
        }
    }

    /// Whether the check judges the service for clients, not their data.
    pub fn judges_service(&self) -> bool {
        matches!(self, Spec::Availability(_) | Spec::Latency(_) | Spec::Recovery(_))
    }

    /// Whether the check supports workloads of this model. The error lists the supported models.
    pub fn fits(&self, model: &str) -> Result<(), String> {
        let models: &[&str] = match self {
            Spec::Linearizable => &["register", "counter", "set", "queue", "log"],
            Spec::Sessions(_) => &["register"],
            Spec::Counter => &["counter"],
            Spec::Set => &["set"],
            Spec::QueueOf(_) => &["queue"],
            Spec::Log => &["log"],
            Spec::Bank => &["bank"],
            Spec::ListAppend => &["list-append"],
            Spec::Convergence => &["register", "counter", "set", "log", "bank", "list-append"],
            Spec::LostWrites(_) => &["register", "counter", "set", "queue", "log", "list-append"],
            Spec::Recovery(_) | Spec::Availability(_) | Spec::Latency(_) => return Ok(()),
            Spec::Probe(_)
            | Spec::Alert(_)
            | Spec::Exec(_)
            | Spec::NodeDeaths(_)
            | Spec::Redundancy(_) => {
                return Ok(());
            }
        };
        if models.contains(&model) {
            Ok(())
        } else {
            Err(format!(
                "check `{}` cannot judge a workload of model `{model}`; it judges {}",
                self.name(),
                models.join(", ")
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(yaml: &str) -> Result<Vec<Spec>, String> {
        serde_yaml::from_str(yaml).map_err(|e| e.to_string())
    }

    #[test]
    fn check_is_a_name_with_optional_parameters() {
        let yaml = "- linearizable\n- recovery: {within: 5s}\n- lost-writes: {max: 0}\n\
                    - availability: {at_least: 99%}\n- latency: {p99: 200ms, when: recovered}\n";
        let specs = parse(yaml).unwrap();
        assert_eq!(specs[0], Spec::Linearizable);
        assert_eq!(specs[1], Spec::Recovery(Recovery::within(Span::secs(5))));
        assert_eq!(specs.iter().map(Spec::name).collect::<Vec<_>>()[4], "latency");
    }

    #[test]
    fn unknown_check_or_parameter_is_rejected() {
        assert!(parse("- lineariseable\n").is_err());
        assert!(parse("- recovery: {within: 5s, widow: 1s}\n").unwrap_err().contains("widow"));
        assert!(parse("- recovery: {}\n").is_err());
    }

    #[test]
    fn check_rejects_other_models_and_lists_its_own() {
        assert!(Spec::Linearizable.fits("register").is_ok());
        let refusal = Spec::Counter.fits("register").unwrap_err();
        assert!(refusal.contains("judges counter"), "{refusal}");
        assert!(Spec::LostWrites(LostWrites { max: 0 }).fits("bank").is_err());
    }

    #[test]
    fn schema_contains_the_descriptions() {
        let schema = serde_json::to_string(&schemars::schema_for!(Spec)).unwrap();
        assert!(schema.contains("Money is neither made nor destroyed"));
        assert!(schema.contains("linearizable") && schema.contains("list-append"));
    }
}
