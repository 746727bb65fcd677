//! What a Prometheus server reports: results of queries, alerts, its configuration and its rules. Other servers with
//! the same API may lack the last two, so there only a server that is unavailable is an error.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::api::{Api, Failure};

/// The labels of a series or an alert.
pub type Labels = BTreeMap<String, String>;

/// The result of a query.
#[derive(Debug, Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
pub(super) enum QueryResult {
    Scalar(Value),
    Vector(Vec<Series>),
    Matrix(serde::de::IgnoredAny),
    String(serde::de::IgnoredAny),
}

/// A time, and a figure as text, because JSON has neither NaN nor infinity.
pub(super) type Value = (f64, String);

#[derive(Debug, Deserialize)]
pub(super) struct Series {
    #[serde(default)]
    pub metric: Labels,
    pub value: Option<Value>,
}

/// An instance of an alert.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Alert {
    pub labels: Labels,
    state: String,
    pub active_at: Option<String>,
}

impl Alert {
    pub fn is_firing(&self) -> bool {
        self.state == "firing"
    }
}

/// The parts of Prometheus' configuration that probes need.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Config {
    pub global: Global,
    pub scrape_configs: Vec<Job>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Global {
    pub external_labels: Labels,
}

#[derive(Debug, Deserialize)]
pub(super) struct Job {
    pub job_name: String,
    pub scrape_interval: String,
}

/// An alerting or recording rule.
#[derive(Debug, Default, Clone, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Rule {
    pub name: String,
    pub query: String,
    /// `alerting` or `recording`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The rule's `for`, in seconds.
    pub duration: f64,
    pub last_error: String,
    /// The time between two evaluations, in seconds.
    #[serde(skip)]
    pub interval: f64,
}

#[derive(Debug, Deserialize)]
struct Groups {
    groups: Option<Vec<Group>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Group {
    interval: f64,
    rules: Option<Vec<Rule>>,
}

impl Api {
    /// Like [`Api::get`]. `None`: the server has no such endpoint, or refuses it.
    pub async fn optional<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Option<T>, Failure> {
        match self.get(endpoint, parameters).await {
            Err(failure @ Failure::Unavailable(_)) => Err(failure),
            response => Ok(response.ok()),
        }
    }

    /// Returns the configuration. Only Prometheus itself has one.
    pub async fn config(&self) -> Result<Option<Config>, Failure> {
        let data: Option<Labels> = self.optional("status/config", &[]).await?;
        Ok(data.and_then(|data| serde_yaml::from_str(data.get("yaml")?).ok()))
    }

    /// Returns the rules of this type: `alert` or `record`.
    pub async fn rules(&self, kind: &str) -> Result<Option<Vec<Rule>>, Failure> {
        let parameters = [("type", kind), ("exclude_alerts", "true")];
        let groups: Option<Groups> = self.optional("rules", &parameters).await?;
        let rules = |Group { interval, rules }| {
            rules.into_iter().flatten().map(move |rule| Rule { interval, ..rule })
        };
        // Not every server filters by type.
        let has_kind = |rule: &Rule| rule.kind.is_empty() || rule.kind.starts_with(kind);
        Ok(groups
            .map(|all| all.groups.into_iter().flatten().flat_map(rules).filter(has_kind).collect()))
    }
}
