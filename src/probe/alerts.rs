//! The state of alerts, by Prometheus' HTTP API.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use serde::Deserialize;

use super::Probe;
use super::api::{Api, refused};
use super::web::Access;
use crate::history::SampleValue;
use crate::secret::Secret;

/// Which alerts a probe looks at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    /// The name of the alert.
    pub name: String,
    /// Labels that it must have.
    pub labels: BTreeMap<String, String>,
}

impl Selector {
    /// Whether an alert with these labels is meant.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let has = |name: &str, value: &String| labels.get(name) == Some(value);
        has("alertname", &self.name) && self.labels.iter().all(|(name, value)| has(name, value))
    }
}

/// Samples the state of alerts: 1 if the alert is firing, or else 0. With `others`, the names of all other alerts that
/// are firing.
#[derive(Debug)]
pub struct Alerts {
    api: Api,
    selector: Selector,
    others: bool,
}

#[derive(Debug, Deserialize)]
struct Answer {
    data: Option<Data>,
}

#[derive(Debug, Deserialize)]
struct Data {
    alerts: Vec<Alert>,
}

#[derive(Debug, Deserialize)]
struct Alert {
    labels: BTreeMap<String, String>,
    state: String,
}

impl Alerts {
    /// Creates a probe for the server with this URL.
    pub fn new(
        access: &Access,
        url: Secret,
        selector: Selector,
        others: bool,
    ) -> Result<Alerts, String> {
        Ok(Alerts { api: Api::new(access, url)?, selector, others })
    }

    fn read(&self, status: u16, body: &[u8]) -> Result<SampleValue, String> {
        refused(status)?;
        let Ok(Answer { data: Some(data) }) = serde_json::from_slice::<Answer>(body) else {
            let why = format!("status {status}, and no answer of the Prometheus API");
            return Ok(SampleValue::Unknown(why));
        };
        let firing = data.alerts.iter().filter(|alert| alert.state == "firing");
        let (own, others): (Vec<_>, Vec<_>) =
            firing.partition(|alert| self.selector.matches(&alert.labels));
        if !self.others {
            return Ok(SampleValue::Number(f64::from(u8::from(!own.is_empty()))));
        }
        let names = others.iter().filter_map(|alert| alert.labels.get("alertname").cloned());
        let names: BTreeSet<String> = names.collect();
        Ok(match names.is_empty() {
            true => SampleValue::Holds,
            false => SampleValue::Fails(names.into_iter().collect::<Vec<_>>().join(", ")),
        })
    }
}

impl Probe for Alerts {
    fn sample(&self) -> BoxFuture<'_, Result<SampleValue, String>> {
        Box::pin(self.api.sample("alerts", None, |status, body| self.read(status, body)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &str = r#"{"status": "success", "data": {"alerts": [
        {"labels": {"alertname": "Down", "cluster": "im"}, "state": "firing"},
        {"labels": {"alertname": "Slow"}, "state": "pending"},
        {"labels": {"alertname": "Watchdog"}, "state": "firing"}]}}"#;

    fn read(name: &str, labels: &[(&str, &str)], others: bool) -> SampleValue {
        let labels = labels.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let selector = Selector { name: name.into(), labels: labels.collect() };
        let url = Secret::literal("http://127.0.0.1:9090");
        let alerts = Alerts::new(&Access::default(), url, selector, others).unwrap();
        alerts.read(200, ANSWER.as_bytes()).unwrap()
    }

    #[test]
    fn only_firing_alerts_with_all_labels_count() {
        assert_eq!(read("Down", &[("cluster", "im")], false), SampleValue::Number(1.0));
        assert_eq!(read("Down", &[("cluster", "other")], false), SampleValue::Number(0.0));
        assert_eq!(read("Slow", &[], false), SampleValue::Number(0.0));
        assert_eq!(read("Down", &[], true), SampleValue::Fails("Watchdog".into()));
    }
}
