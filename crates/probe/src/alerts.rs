//! The state of alerts, by Prometheus' HTTP API.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::sync::{Mutex, OnceCell};

use super::api::{Api, Failure};
use super::diagnosis;
use super::instances::{Instances, Selector};
use super::responses::{Alert, Config};
use super::{Error, Probe, Reading};
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_record::history::SampleValue;

/// What a probe of alerts samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// 1 if an instance of the alert is firing, or else 0.
    State,
    /// Like `State`, from a server that may not be the one that evaluates the alert.
    StateIfKnown,
    /// The names of all other alerts that are firing.
    Others,
    /// Why the alert does not fire or arrive.
    Diagnosis,
}

/// Samples the alerts of a server.
#[derive(Debug)]
pub struct Alerts {
    api: Api,
    selector: Selector,
    subject: Subject,
    config: OnceCell<Option<Config>>,
    /// Set when the server has shown that it evaluates rules.
    evaluates_rules: OnceCell<()>,
    instances: Mutex<Instances>,
}

#[derive(Debug, Deserialize)]
struct AlertList {
    /// Thanos sends `null` if no alert is active.
    #[serde(deserialize_with = "Option::deserialize")]
    alerts: Option<Vec<Alert>>,
}

impl Alerts {
    /// Creates a probe for the server with this URL.
    pub fn new(
        access: &Access,
        url: Secret,
        selector: Selector,
        subject: Subject,
    ) -> Result<Alerts, Error> {
        let api = Api::new(access, url)?;
        let (config, evaluates_rules, instances) = Default::default();
        Ok(Alerts { api, selector, subject, config, evaluates_rules, instances })
    }

    /// Returns the active alerts with the labels that their notifications have, and the server's time.
    async fn active(&self) -> Result<(Vec<Alert>, Timestamp), Failure> {
        let config = self.config.get_or_try_init(|| self.api.config()).await;
        let (data, now) = self.api.get_with_time::<AlertList>("alerts", &[]).await?;
        let mut alerts = data.alerts.unwrap_or_default();
        match config {
            Ok(Some(config)) => {
                for (name, value) in &config.global.external_labels {
                    for alert in &mut alerts {
                        alert.labels.entry(name.clone()).or_insert_with(|| value.clone());
                    }
                }
            }
            // Without a separate program for rules, other servers always answer with an empty list.
            _ if alerts.is_empty() => {
                let has_rules = || async {
                    match self.api.rules("alert").await {
                        Ok(Some(rules)) if rules.is_empty() => {
                            Err(Failure::Incomplete(Error::NoRules))
                        }
                        _ => Ok(()),
                    }
                };
                self.evaluates_rules.get_or_try_init(has_rules).await?;
            }
            _ => {}
        }
        Ok((alerts, now))
    }

    async fn read(&self) -> Result<Reading, Failure> {
        let (alerts, now) = self.active().await?;
        let (selected, others): (Vec<_>, Vec<_>) =
            alerts.iter().partition(|alert| self.selector.matches(&alert.labels));
        Ok(match self.subject {
            Subject::State | Subject::StateIfKnown => {
                let mut instances = self.instances.lock().await;
                let active: BTreeSet<_> = selected.iter().map(|alert| &alert.labels).collect();
                instances.retain(|labels| active.contains(labels));
                for alert in selected {
                    instances.update(
                        &alert.labels,
                        alert.is_firing(),
                        alert.active_at.as_deref(),
                        now,
                    );
                }
                instances.reading()
            }
            Subject::Others => {
                let firing = others.iter().filter(|alert| alert.is_firing());
                let names = firing.filter_map(|alert| alert.labels.get("alertname").cloned());
                let names: Vec<String> = names.collect::<BTreeSet<_>>().into_iter().collect();
                if names.is_empty() {
                    SampleValue::Holds.into()
                } else {
                    SampleValue::Fails(names.join(", ")).into()
                }
            }
            Subject::Diagnosis => {
                let cause = diagnosis::explain(&self.api, &self.selector, &alerts).await;
                cause.map_or(SampleValue::Holds, SampleValue::Fails).into()
            }
        })
    }
}

impl Probe for Alerts {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            match (self.read().await, self.subject) {
                (Ok(reading), _) => Ok(reading),
                (Err(_), Subject::Diagnosis) => Ok(SampleValue::Holds.into()),
                (Err(Failure::Permanent(_) | Failure::Incomplete(_)), Subject::StateIfKnown) => {
                    Ok(SampleValue::Number(0.0).into())
                }
                (Err(failure), _) => failure.into_reading(),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_testkit::mock::{MockServer, Response};

    const ALERTS: (&str, &str) = (
        "alerts",
        r#"{"alerts": [
        {"labels": {"alertname": "Down", "cluster": "im"}, "state": "firing", "activeAt": "2020-01-01T00:00:00Z"},
        {"labels": {"alertname": "Slow"}, "state": "pending"},
        {"labels": {"alertname": "Watchdog"}, "state": "firing"}]}"#,
    );
    const RULES: (&str, &str) = (
        "rules",
        r#"{"groups": [{"rules": [{"name": "Slow", "type": "alerting", "duration": 300}]}]}"#,
    );

    /// Samples a server that has these endpoints with their `data`.
    async fn sample(
        endpoints: &'static [(&str, &str)],
        name: &str,
        labels: &[(&str, &str)],
        subject: Subject,
    ) -> Reading {
        let server = MockServer::start(move |request| {
            let endpoint =
                endpoints.iter().find(|(path, _)| request.path.contains(&format!("/v1/{path}")));
            match endpoint {
                Some((_, data)) => Response::json(format!(r#"{{"data": {data}}}"#)),
                None => Response::status(404),
            }
        });
        let url = Secret::literal(server.url());
        let labels = labels.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let selector = Selector { name: name.into(), labels: labels.collect() };
        let access = Access { timeout: std::time::Duration::from_secs(60), ..Access::default() };
        Alerts::new(&access, url, selector, subject).unwrap().sample().await.unwrap()
    }

    #[tokio::test]
    async fn only_firing_alerts_with_all_labels_count() {
        let firing = sample(&[ALERTS], "Down", &[("cluster", "im")], Subject::State).await;
        assert_eq!(firing.values, [SampleValue::Number(1.0)]);
        assert!(firing.age.unwrap().as_secs() > 86_400, "{firing:?}");
        let not_firing = Reading::from(SampleValue::Number(0.0));
        assert_eq!(
            sample(&[ALERTS], "Down", &[("cluster", "other")], Subject::State).await,
            not_firing
        );
        assert_eq!(sample(&[ALERTS], "Slow", &[], Subject::State).await, not_firing);
        assert_eq!(
            sample(&[ALERTS], "Down", &[], Subject::Others).await,
            SampleValue::Fails("Watchdog".into()).into()
        );
    }

    #[tokio::test]
    async fn empty_list_is_a_result_only_if_the_server_has_rules() {
        let thanos = &[("alerts", r#"{"alerts": null}"#), RULES];
        assert_eq!(
            sample(thanos, "Down", &[], Subject::State).await,
            SampleValue::Number(0.0).into()
        );
        let victoria = &[("alerts", r#"{"alerts": []}"#), ("rules", r#"{"groups": []}"#)];
        assert_eq!(
            sample(victoria, "Down", &[], Subject::Others).await,
            SampleValue::Unknown(Error::NoRules.to_string()).into()
        );
    }

    #[tokio::test]
    async fn diagnosis_names_the_cause() {
        const SERVER: &[(&str, &str)] =
            &[ALERTS, RULES, ("alertmanagers", r#"{"activeAlertmanagers": []}"#)];
        for (name, labels, cause) in [
            ("Dwon", &[][..], "no alerting rule"),
            ("Slow", &[], "`for` is 5m"),
            ("Down", &[("cluster", "other")], "cluster=\"im\""),
            ("Down", &[], "knows no Alertmanager"),
        ] {
            let values = sample(SERVER, name, labels, Subject::Diagnosis).await.values;
            assert!(
                matches!(&values[0], SampleValue::Fails(text) if text.contains(cause)),
                "{values:?}"
            );
        }
    }
}
