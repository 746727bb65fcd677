//! The `notify` section of a scenario.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::At;
use crate::sections::probes::Auth;
use crate::values::bounds;
use crate::values::tls::TlsOptions;
use firedrill_core::notification::Kind;
use firedrill_core::secret::Secret;

/// A receiver of notifications about the drill. Notifications never delay a fault or change a verdict.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NotifySpec {
    /// A webhook that gets a JSON object for each event.
    Webhook(WebhookSpec),
    /// An incoming webhook of Slack, or of a service with the same format, such as Mattermost.
    Slack(SlackSpec),
    /// Grafana, which gets an annotation for each fault, from its injection to its heal.
    Grafana(GrafanaSpec),
    /// Elasticsearch or OpenSearch, which gets a document for each event.
    Elasticsearch(ElasticsearchSpec),
    /// A Pushgateway of Prometheus, which gets the metrics of the drill.
    Pushgateway(PushgatewaySpec),
    /// Jira, which gets an issue for each failing scenario and target.
    Jira(JiraSpec),
    /// Confluence, which gets a page for each scenario.
    Confluence(ConfluenceSpec),
}

/// A webhook.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookSpec {
    /// The URL.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The events to send. `failed` is the end of a drill that did not pass. Default: started, finished.
    #[serde(default = "on_default")]
    pub on: Vec<Kind>,
    /// Headers of the requests.
    #[serde(default)]
    pub headers: BTreeMap<String, At<Secret>>,
    /// How to log in.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

/// An incoming webhook of Slack.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlackSpec {
    /// The URL, which is a secret.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The events to send. `failed` is the end of a drill that did not pass. Default: started, finished.
    #[serde(default = "on_default")]
    pub on: Vec<Kind>,
}

fn on_default() -> Vec<Kind> {
    vec![Kind::Started, Kind::Finished]
}

/// A Grafana server.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GrafanaSpec {
    /// The URL of the server.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The token of a service account that may write annotations.
    pub token: Option<At<Secret>>,
    /// The UID of the dashboard that shows the annotations. Default: all dashboards.
    pub dashboard: Option<String>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

/// An Elasticsearch or OpenSearch server.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ElasticsearchSpec {
    /// The URL of the server.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The index or data stream. Default: firedrill.
    #[serde(default = "index_default")]
    pub index: String,
    /// An API key, as Elasticsearch encodes it.
    pub api_key: Option<At<Secret>>,
    /// How to log in, instead of `api_key`.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

fn index_default() -> String {
    "firedrill".into()
}

/// A Pushgateway.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PushgatewaySpec {
    /// The URL of the gateway.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// How to log in.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

/// A site of Jira Cloud or Data Center.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JiraSpec {
    /// The URL of the site, such as `https://example.atlassian.net`.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The email address of the account in Cloud. Without it, `token` is a personal access token of Data Center.
    pub user: Option<String>,
    /// The API token.
    pub token: At<Secret>,
    /// The key of the project.
    pub project: String,
    /// The type of the issues. Default: Bug.
    #[serde(rename = "type", default = "issue_type_default")]
    pub issue_type: String,
    /// Further fields of a new issue, as Jira's API takes them.
    #[serde(default)]
    pub fields: BTreeMap<String, serde_json::Value>,
    /// A name such as `staging`, if the same scenario drills several systems. Each gets its own issue.
    pub environment: Option<String>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

fn issue_type_default() -> String {
    "Bug".into()
}

/// A site of Confluence Cloud or Data Center.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfluenceSpec {
    /// The URL of the site, such as `https://example.atlassian.net/wiki`.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The email address of the account in Cloud. Without it, `token` is a personal access token of Data Center.
    pub user: Option<String>,
    /// The API token.
    pub token: At<Secret>,
    /// The key of the space.
    pub space: String,
    /// The title of the page below which new pages go. Default: the top of the space.
    pub parent: Option<String>,
    /// A name such as `staging`, if the same scenario drills several systems. Each gets its own page.
    pub environment: Option<String>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
}

/// A secret with its path.
type NamedSecret<'a> = (String, &'a mut At<Secret>);

impl NotifySpec {
    /// The name in scenarios.
    pub fn name(&self) -> &'static str {
        match self {
            NotifySpec::Webhook(_) => "webhook",
            NotifySpec::Slack(_) => "slack",
            NotifySpec::Grafana(_) => "grafana",
            NotifySpec::Elasticsearch(_) => "elasticsearch",
            NotifySpec::Pushgateway(_) => "pushgateway",
            NotifySpec::Jira(_) => "jira",
            NotifySpec::Confluence(_) => "confluence",
        }
    }

    /// The login and the TLS options.
    pub fn access(&self) -> (Option<&At<Auth>>, Option<&TlsOptions>) {
        match self {
            NotifySpec::Webhook(spec) => (spec.auth.as_ref(), spec.tls.as_ref()),
            NotifySpec::Slack(_) => (None, None),
            NotifySpec::Grafana(GrafanaSpec { tls, .. })
            | NotifySpec::Jira(JiraSpec { tls, .. })
            | NotifySpec::Confluence(ConfluenceSpec { tls, .. }) => (None, tls.as_ref()),
            NotifySpec::Elasticsearch(spec) => (spec.auth.as_ref(), spec.tls.as_ref()),
            NotifySpec::Pushgateway(spec) => (spec.auth.as_ref(), spec.tls.as_ref()),
        }
    }

    /// The TLS options, to change them.
    pub fn tls(&mut self) -> Option<&mut TlsOptions> {
        match self {
            NotifySpec::Webhook(spec) => spec.tls.as_mut(),
            NotifySpec::Slack(_) => None,
            NotifySpec::Grafana(spec) => spec.tls.as_mut(),
            NotifySpec::Elasticsearch(spec) => spec.tls.as_mut(),
            NotifySpec::Pushgateway(spec) => spec.tls.as_mut(),
            NotifySpec::Jira(spec) => spec.tls.as_mut(),
            NotifySpec::Confluence(spec) => spec.tls.as_mut(),
        }
    }

    /// The secrets, each with its path below the entry.
    pub fn secrets(&mut self) -> Vec<NamedSecret<'_>> {
        let name = self.name();
        let (url, auth, others): (_, Option<&mut At<Auth>>, Vec<NamedSecret<'_>>) = match self {
            NotifySpec::Webhook(spec) => {
                let headers = spec.headers.iter_mut();
                let headers =
                    headers.map(|(key, secret)| (format!("{name}.headers.{key}"), secret));
                (&mut spec.url, spec.auth.as_mut(), headers.collect())
            }
            NotifySpec::Slack(spec) => (&mut spec.url, None, vec![]),
            NotifySpec::Grafana(spec) => {
                let token = spec.token.iter_mut().map(|secret| (format!("{name}.token"), secret));
                (&mut spec.url, None, token.collect())
            }
            NotifySpec::Elasticsearch(spec) => {
                let key = spec.api_key.iter_mut().map(|secret| (format!("{name}.api_key"), secret));
                (&mut spec.url, spec.auth.as_mut(), key.collect())
            }
            NotifySpec::Pushgateway(spec) => (&mut spec.url, spec.auth.as_mut(), vec![]),
            NotifySpec::Jira(JiraSpec { url, token, .. })
            | NotifySpec::Confluence(ConfluenceSpec { url, token, .. }) => {
                (url, None, vec![(format!("{name}.token"), token)])
            }
        };
        let mut found = vec![(format!("{name}.url"), url)];
        found.extend(auth.into_iter().flat_map(|auth| auth.value.secrets(name)));
        found.extend(others);
        found
    }
}
