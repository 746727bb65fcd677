//! Finds how far an alert has come on its way from the rule to the receiver, to explain why it is missing.

use std::time::Duration;

use serde::Deserialize;

use super::api::Api;
use super::instances::Selector;
use super::responses::{Alert, Labels};
use firedrill_core::secret::Secret;
use firedrill_http::client::{self as web, Access};

/// How long to wait for Alertmanager, whose address may be valid only in Prometheus' network.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Alertmanagers {
    /// Each has the `url` to which Prometheus sends alerts.
    active_alertmanagers: Vec<Labels>,
}

/// An alert as Alertmanager lists it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RoutedAlert {
    labels: Labels,
    status: Status,
    receivers: Vec<Receiver>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    silenced_by: Vec<String>,
    inhibited_by: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Receiver {
    name: String,
}

/// Describes the state of an alert. `active`: all active alerts of the server. `None`: nothing is known.
pub(super) async fn explain(api: &Api, selector: &Selector, active: &[Alert]) -> Option<String> {
    let name = &selector.name;
    let named = active.iter().filter(|alert| alert.labels.get("alertname") == Some(name));
    let selected = named.clone().filter(|alert| selector.matches(&alert.labels));
    let selected = selected.max_by_key(|alert| alert.is_firing());
    if selected.is_some_and(Alert::is_firing) {
        return explain_routing(api, selector).await;
    }
    if selected.is_none()
        && let Some(other) = named.clone().next()
    {
        let labels = other.labels.iter().filter(|(label, _)| *label != "alertname");
        let labels: Vec<_> = labels.map(|(label, value)| format!("{label}={value:?}")).collect();
        return Some(format!("it was active with other labels: {{{}}}", labels.join(",")));
    }
    let rules = api.rules("alert").await.ok()??;
    Some(match rules.iter().find(|rule| rule.name == *name) {
        None => format!("Prometheus has no alerting rule `{name}`"),
        Some(rule) if !rule.last_error.is_empty() => format!("its rule fails: {}", rule.last_error),
        Some(rule) if selected.is_some() => {
            let wait = humantime::format_duration(Duration::try_from_secs_f64(rule.duration).ok()?);
            format!("it was pending, and its rule's `for` is {wait}")
        }
        Some(rule) => format!("its rule `{}` had no result", rule.query),
    })
}

/// Asks the server's first Alertmanager about a firing alert. The login of Prometheus is not sent there.
async fn explain_routing(api: &Api, selector: &Selector) -> Option<String> {
    let alertmanagers: Alertmanagers = api.get("alertmanagers", &[]).await.ok()?;
    let Some(first) = alertmanagers.active_alertmanagers.first() else {
        return Some("it was firing, but Prometheus knows no Alertmanager".into());
    };
    let routed = fetch_alerts(first.get("url")?, selector).await.unwrap_or_default();
    let routed = routed.iter().find(|alert| selector.matches(&alert.labels));
    Some(match routed {
        None => "it was firing in Prometheus".into(),
        Some(RoutedAlert { status, .. }) if !status.silenced_by.is_empty() => {
            format!("it was silenced in Alertmanager, by {}", status.silenced_by.join(", "))
        }
        Some(RoutedAlert { status, .. }) if !status.inhibited_by.is_empty() => {
            "it was inhibited by another alert in Alertmanager".into()
        }
        Some(RoutedAlert { receivers, .. }) => {
            let names: Vec<_> = receivers.iter().map(|receiver| receiver.name.as_str()).collect();
            let names = names.join(", ");
            format!("Alertmanager routed it to {names}: check that receiver and `group_wait`")
        }
    })
}

async fn fetch_alerts(url: &str, selector: &Selector) -> Option<Vec<RoutedAlert>> {
    let mut url = reqwest::Url::parse(&url.replace("/api/v1/", "/api/v2/")).ok()?;
    url.query_pairs_mut().append_pair("filter", &format!("alertname={:?}", selector.name));
    let access = Access { timeout: TIMEOUT, ..Access::default() };
    let client = access.client(&Secret::literal(url.as_str())).ok()?;
    let body = web::body(client.get(url).send().await.ok()?).await.ok()??;
    serde_json::from_slice(&body).ok()
}
