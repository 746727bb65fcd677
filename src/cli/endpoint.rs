//! A receiver of notifications with its secrets, in a form that the runner can pass to the watchdog.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use firedrill_core::secret::Secret;
use firedrill_report::notify::{Elasticsearch, Grafana, Receiver, Slack, Webhook};
use firedrill_scenario::fault::At;
use firedrill_scenario::{Auth, NotifySpec, TlsOptions};

/// A receiver, and how to reach it. Contains secrets in clear text, so it must never be written to a file.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Endpoint {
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
            NotifySpec::Webhook(own) => {
                let all = own.headers.iter();
                headers.extend(all.map(|(name, value)| (name.clone(), text(value).to_string())));
                (&own.url, Receiver::Webhook(Webhook { on: own.on.clone() }))
            }
            NotifySpec::Slack(own) => (&own.url, Receiver::Slack(Slack { on: own.on.clone() })),
            NotifySpec::Grafana(own) => {
                login = own.token.as_ref().map(bearer);
                (&own.url, Receiver::Grafana(Grafana { dashboard: own.dashboard.clone() }))
            }
            NotifySpec::Elasticsearch(own) => {
                let key = own.api_key.as_ref().map(|key| format!("ApiKey {}", text(key).trim()));
                login = key.or(login);
                (&own.url, Receiver::Elasticsearch(Elasticsearch { index: own.index.clone() }))
            }
            NotifySpec::Pushgateway(own) => (&own.url, Receiver::Pushgateway),
        };
        headers.extend(login.map(|value| ("Authorization".to_string(), value)));
        let (name, url) = (spec.name().to_string(), text(url).to_string());
        Endpoint { name, url, headers, tls: tls.cloned(), receiver }
    }
}

fn text(secret: &At<Secret>) -> &str {
    secret.reveal().unwrap_or_default()
}

fn bearer(token: &At<Secret>) -> String {
    format!("Bearer {}", text(token).trim())
}

/// The value of the header `Authorization`. `None`: the fields do not fit together, which planning refuses.
fn authorization(auth: &Auth) -> Option<String> {
    if let Some(token) = &auth.token {
        return Some(bearer(token));
    }
    let pair = format!("{}:{}", auth.username.as_ref()?, text(auth.password.as_ref()?));
    Some(format!("Basic {}", BASE64_STANDARD.encode(pair)))
}
