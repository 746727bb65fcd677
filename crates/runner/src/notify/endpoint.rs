//! A receiver of notifications with its secrets, in a form that the runner can pass to the watchdog.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use crate::error::Cause;
use firedrill_core::secret::{Secret, remember};
use firedrill_http::client::Access;
use firedrill_report::notify::{
    Confluence, Delivery, Elasticsearch, Grafana, Jira, Receiver, Slack, Webhook,
};
use firedrill_scenario::fault::At;
use firedrill_scenario::{Auth, ConfluenceSpec, JiraSpec, NotifySpec, TlsOptions};

/// A receiver, and how to reach it. Contains secrets in clear text, so it must never be written to a file.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    /// Its name in the report: `slack`, `grafana`.
    pub name: String,
    pub url: String,
    /// The headers of each request, including the login.
    pub headers: Vec<(String, String)>,
    pub tls: Option<TlsOptions>,
    pub receiver: Receiver,
}

impl Endpoint {
    /// Converts a receiver whose secrets are resolved.
    pub fn of(spec: &NotifySpec) -> Endpoint {
        let (auth, tls) = spec.access();
        let mut login = auth.and_then(|auth| authorization(&auth.value));
        let mut headers = vec![];
        let (url, receiver) = match spec {
            NotifySpec::Webhook(spec) => {
                let all = spec.headers.iter();
                headers.extend(all.map(|(name, value)| (name.clone(), text(value).to_string())));
                (&spec.url, Receiver::Webhook(Webhook { on: spec.on.clone() }))
            }
            NotifySpec::Slack(spec) => (&spec.url, Receiver::Slack(Slack { on: spec.on.clone() })),
            NotifySpec::Grafana(spec) => {
                login = spec.token.as_ref().map(bearer);
                (&spec.url, Receiver::Grafana(Grafana { dashboard: spec.dashboard.clone() }))
            }
            NotifySpec::Elasticsearch(spec) => {
                let key = spec.api_key.as_ref().map(|key| format!("ApiKey {}", text(key).trim()));
                login = key.or(login);
                (&spec.url, Receiver::Elasticsearch(Elasticsearch { index: spec.index.clone() }))
            }
            NotifySpec::Pushgateway(spec) => (&spec.url, Receiver::Pushgateway),
            NotifySpec::Jira(spec) => {
                (login, headers) = atlassian_access(spec.user.as_deref(), &spec.token);
                let JiraSpec { project, issue_type, fields, environment, .. } = spec.clone();
                (&spec.url, Receiver::Jira(Jira { project, issue_type, fields, environment }))
            }
            NotifySpec::Confluence(spec) => {
                (login, headers) = atlassian_access(spec.user.as_deref(), &spec.token);
                let ConfluenceSpec { space, parent, environment, .. } = spec.clone();
                (&spec.url, Receiver::Confluence(Confluence { space, parent, environment }))
            }
        };
        headers.extend(login.map(|value| ("Authorization".to_string(), value)));
        let name = spec.name().to_string();
        let url = text(url).to_string();
        Endpoint { name, url, headers, tls: tls.cloned(), receiver }
    }

    /// Whether it keeps a document about the scenario.
    pub fn publishes(&self) -> bool {
        matches!(self.receiver, Receiver::Jira(_) | Receiver::Confluence(_))
    }

    /// Creates its delivery. Fails if a certificate cannot be read, for example.
    pub fn delivery(&self) -> Result<Delivery, Cause> {
        let Endpoint { name, url, headers, tls, receiver } = self.clone();
        let headers = headers.into_iter().map(|(name, value)| (name, Secret::literal(value)));
        let access =
            Access { headers: headers.collect(), tls: tls.map(Into::into), ..Access::default() };
        let url = Secret::literal(url);
        Ok(Delivery::new(name, &access, url, receiver)?)
    }
}

fn text(secret: &At<Secret>) -> &str {
    secret.reveal().unwrap_or_default()
}

fn bearer(token: &At<Secret>) -> String {
    format!("Bearer {}", text(token).trim())
}

/// The login and the other headers for Jira and Confluence. They refuse an upload without `X-Atlassian-Token`.
fn atlassian_access(
    user: Option<&str>,
    token: &At<Secret>,
) -> (Option<String>, Vec<(String, String)>) {
    let login = user.map_or_else(|| bearer(token), |user| basic(user, text(token).trim()));
    let headers = [("Accept", "application/json"), ("X-Atlassian-Token", "no-check")];
    (Some(login), headers.map(|(name, value)| (name.into(), value.into())).into())
}

/// The encoded pair is a secret, too: a proxy may quote the header in its refusal.
fn basic(user: &str, password: &str) -> String {
    let pair = BASE64_STANDARD.encode(format!("{user}:{password}"));
    remember(&pair);
    format!("Basic {pair}")
}

/// The value of the header `Authorization`. `None`: the fields do not fit together, which planning refuses.
fn authorization(auth: &Auth) -> Option<String> {
    if let Some(token) = &auth.token {
        return Some(bearer(token));
    }
    Some(basic(auth.username.as_ref()?, text(auth.password.as_ref()?)))
}
