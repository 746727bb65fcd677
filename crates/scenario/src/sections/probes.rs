//! The `probes` section of a scenario.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::RuleError;
use crate::fault::{Argv, At, Place};
use crate::values::bounds;
use crate::values::status::StatusCodes;
use crate::values::tls::TlsOptions;
use firedrill_core::secret::Secret;
use firedrill_text::quantity::{Level, Span};

/// A figure or a condition of the system that the drill samples from the start of the load until its end. Needs one of
/// `prometheus`, `http`, `command`, `tcp` and `tls`.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProbeSpec {
    /// The name, by which checks, guards and `steady_state` refer to the probe.
    pub name: At<String>,
    /// The result of a query to Prometheus, or to a server with the same API, such as Thanos, Mimir or VictoriaMetrics.
    pub prometheus: Option<At<PrometheusProbe>>,
    /// The answer to an HTTP request.
    pub http: Option<At<HttpProbe>>,
    /// The result of a program on the runner's machine.
    pub command: Option<At<CommandProbe>>,
    /// Whether a port accepts connections.
    pub tcp: Option<At<TcpProbe>>,
    /// Whether nodes require TLS, in a current version and with a valid certificate.
    pub tls: Option<At<crate::TlsProbe>>,
    /// The time between the starts of two samples. Default: 1s, or less if a check with `holds` needs a finer
    /// resolution.
    #[serde(default, deserialize_with = "interval")]
    pub every: Option<Span>,
    /// How long after a change of the system the probe shows only the new state. Default: for `prometheus`, the query's
    /// ranges plus the scrape interval; otherwise 0s.
    pub lag: Option<Span>,
}

pub(crate) fn interval<'de, D: serde::Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    bounds::positive_duration(d).map(Some)
}

fn timeout_default() -> Span {
    Span::secs(5)
}

/// An instant query, whose result is a number. Of several series, each must meet the limits. No data, NaN and a
/// partial answer are no result.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PrometheusProbe {
    /// The URL of the server, without `/api/v1`.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The query in PromQL.
    pub query: String,
    /// Headers of each request, such as Mimir's `X-Scope-OrgID`.
    #[serde(default)]
    pub headers: BTreeMap<String, At<Secret>>,
    /// How long to wait for the answer. Default: 5s.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
    /// How to log in.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
    /// The proxy to use. Default: that of the environment (`HTTPS_PROXY`, `HTTP_PROXY`, `NO_PROXY`).
    #[serde(default, deserialize_with = "bounds::url")]
    pub proxy: Option<At<Secret>>,
}

/// A GET request. The condition holds if status and content are as expected.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpProbe {
    /// The URL of the page.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// The expected status, or a range of them. Default: 200-299.
    #[serde(default)]
    pub status: StatusCodes,
    /// Text that the answer must contain.
    pub contains: Option<String>,
    /// Whether to follow redirects to other pages. Default: false, because a login page would hide an outage. Redirects
    /// that change only the scheme, the port or a slash at the end are always followed.
    #[serde(default)]
    pub follow_redirects: bool,
    /// Headers of the request.
    #[serde(default)]
    pub headers: BTreeMap<String, At<Secret>>,
    /// How long to wait for the answer. Default: 5s.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
    /// How to log in.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
    /// The proxy to use. Default: that of the environment (`HTTPS_PROXY`, `HTTP_PROXY`, `NO_PROXY`).
    #[serde(default, deserialize_with = "bounds::url")]
    pub proxy: Option<At<Secret>>,
}

/// Credentials: a `token`, or a `username` with its `password`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Auth {
    /// A bearer token.
    pub token: Option<At<Secret>>,
    /// The user name for basic authentication.
    pub username: Option<String>,
    /// The password for basic authentication.
    pub password: Option<At<Secret>>,
}

/// A program. If the last line of its output is a number, this is the figure. Otherwise the condition holds if the
/// program exits with 0.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandProbe {
    /// The program with its arguments; not a shell command line.
    pub run: At<Argv>,
    /// Kill the program after this time. The sample then has no result. Default: 5s.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

/// A TCP port. The condition holds if it accepts a connection.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TcpProbe {
    /// The address, as HOST:PORT or `{nodes.NODE.PORT}`.
    #[serde(deserialize_with = "bounds::address_or_placeholder")]
    pub address: String,
    /// How long to wait for the connection. Default: 5s.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

/// A probe that must be good before the first fault.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(rename = "Steady", deny_unknown_fields)]
pub struct SteadyProbe {
    /// The name of the probe.
    pub probe: At<String>,
    /// The maximum figure.
    pub at_most: Option<Level>,
    /// The minimum figure.
    pub at_least: Option<Level>,
}

impl ProbeSpec {
    /// The fields of all kinds of probes, each with its position if it is set.
    pub(crate) fn kinds(&self) -> [(&'static str, Option<Place>); 5] {
        [
            ("prometheus", self.prometheus.as_ref().map(|at| at.place)),
            ("http", self.http.as_ref().map(|at| at.place)),
            ("command", self.command.as_ref().map(|at| at.place)),
            ("tcp", self.tcp.as_ref().map(|at| at.place)),
            ("tls", self.tls.as_ref().map(|at| at.place)),
        ]
    }

    /// The texts that may have placeholders for nodes: the URL, the address, or the command.
    pub fn texts(&self) -> Vec<String> {
        let http = self.http.as_ref().map(|probe| &probe.url);
        let url = http.or(self.prometheus.as_ref().map(|probe| &probe.url));
        let url = url.and_then(|url| url.reveal()).map(String::from);
        let address = self.tcp.as_ref().map(|probe| probe.address.clone());
        let command = self.command.iter().flat_map(|probe| probe.run.to_vec());
        url.into_iter().chain(address).chain(command).collect()
    }

    /// Returns the probe with these in place of its [`ProbeSpec::texts`].
    #[must_use]
    pub fn with_texts(mut self, texts: Vec<String>) -> ProbeSpec {
        let first = texts.first().cloned().unwrap_or_default();
        if let Some(probe) = &mut self.http {
            probe.value.url.value = Secret::literal(first);
        } else if let Some(probe) = &mut self.prometheus {
            probe.value.url.value = Secret::literal(first);
        } else if let Some(probe) = &mut self.tcp {
            probe.value.address = first;
        } else if let (Some(probe), Ok(argv)) = (&mut self.command, texts.try_into()) {
            probe.value.run.value = argv;
        }
        self
    }

    /// The TLS options.
    pub(crate) fn tls(&mut self) -> Option<&mut TlsOptions> {
        let prometheus = self.prometheus.as_mut().and_then(|probe| probe.value.tls.as_mut());
        prometheus.or(self.http.as_mut().and_then(|probe| probe.value.tls.as_mut()))
    }

    /// The secrets of the probe, each with its path below the probe.
    pub(crate) fn secrets(&mut self) -> Vec<(String, &mut At<Secret>)> {
        let mut found = vec![];
        if let Some(At { value: probe, .. }) = &mut self.prometheus {
            found.push(("prometheus.url".to_string(), &mut probe.url));
            found.extend(
                probe.proxy.iter_mut().map(|secret| ("prometheus.proxy".to_string(), secret)),
            );
            found.extend(probe.auth.iter_mut().flat_map(|auth| auth.value.secrets("prometheus")));
            let headers = probe.headers.iter_mut();
            found.extend(
                headers.map(|(name, secret)| (format!("prometheus.headers.{name}"), secret)),
            );
        }
        if let Some(At { value: probe, .. }) = &mut self.http {
            found.push(("http.url".to_string(), &mut probe.url));
            found.extend(probe.proxy.iter_mut().map(|secret| ("http.proxy".to_string(), secret)));
            found.extend(probe.auth.iter_mut().flat_map(|auth| auth.value.secrets("http")));
            let headers = probe.headers.iter_mut();
            found.extend(headers.map(|(name, secret)| (format!("http.headers.{name}"), secret)));
        }
        found
    }
}

impl Auth {
    pub(crate) fn secrets(&mut self, parent: &str) -> Vec<(String, &mut At<Secret>)> {
        let token = self.token.iter_mut().map(|secret| (format!("{parent}.auth.token"), secret));
        let password =
            self.password.iter_mut().map(|secret| (format!("{parent}.auth.password"), secret));
        token.chain(password).collect()
    }

    /// Checks that the fields fit together.
    pub fn validate(&self) -> Result<(), RuleError> {
        match (&self.token, &self.username, &self.password) {
            (Some(_), None, None) | (None, Some(_), Some(_)) => Ok(()),
            _ => Err(RuleError::IncompleteAuth),
        }
    }
}
