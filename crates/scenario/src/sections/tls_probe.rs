//! The probe `tls`.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ProtectionError;
use crate::fault::Nodes;
use crate::values::bounds;
use crate::{ClientSpec, Scenario, TlsOptions};
use firedrill_text::quantity::Span;

/// The encryption of nodes. The condition holds if each node meets all requirements.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsProbe {
    /// The nodes to ask. Default: all.
    #[serde(default = "all")]
    pub nodes: Nodes,
    /// The name of their port. Default: client.
    #[serde(default = "client")]
    pub port: String,
    /// How TLS begins: `direct` (also after the greeting of NATS), `postgres` or `mysql`. Default: as the nodes' client
    /// says for the port `client`, and otherwise `direct`.
    protocol: Option<TlsProtocol>,
    /// The nodes must refuse older versions: "1.2" or "1.3". Default: "1.2".
    #[serde(default)]
    pub min_version: TlsVersion,
    /// How long each certificate of the chain that a client uses must still be valid, also with a second one of RSA,
    /// such as 14d. Default: 0s.
    #[serde(default)]
    pub valid_for: Validity,
    /// `refused` tries a client without TLS; `allowed` does not. Default: `refused`.
    #[serde(default)]
    plaintext: Plaintext,
    /// The user as which PostgreSQL is asked. It implies that `protocol`, as does `database`. Default: that of the
    /// nodes' client, or else postgres.
    pub user: Option<String>,
    /// The database for which PostgreSQL is asked. Default: that of the nodes' client, or else postgres.
    pub database: Option<String>,
    /// What their certificates must have: the right `name` and authority, only the `authority`, or `none` of these.
    /// Default: `name`.
    #[serde(default)]
    pub verify: TlsVerify,
    /// A PEM file with the authorities that must have signed their certificates. Default: that of the nodes' client, or
    /// else the authorities that this machine trusts.
    ca: Option<std::path::PathBuf>,
    /// A PEM file with the probe's own certificate. Needs `key`. Default: that of the nodes' client.
    cert: Option<std::path::PathBuf>,
    /// A PEM file with the key of `cert`.
    key: Option<std::path::PathBuf>,
    /// The name to ask for, and to expect in their certificates. Default: that of the nodes' client, or the host of its
    /// `url`. Otherwise a certificate may have the name or the address of its node.
    server_name: Option<String>,
    /// How long to wait for a node. Default: 2s.
    #[serde(default = "timeout", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

/// How TLS begins on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TlsProtocol {
    /// At once, as with HTTPS, Redis and etcd, or after the greeting of NATS.
    Direct,
    /// After PostgreSQL's negotiation.
    Postgres,
    /// After MySQL's greeting.
    Mysql,
}

/// A version of TLS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum TlsVersion {
    /// TLS 1.2.
    #[default]
    #[serde(rename = "1.2")]
    V12,
    /// TLS 1.3.
    #[serde(rename = "1.3")]
    V13,
}

/// What the probe verifies of a certificate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TlsVerify {
    /// Its name and its authority.
    #[default]
    Name,
    /// Only its authority.
    Authority,
    /// Neither.
    None,
}

/// Whether clients without TLS are accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Plaintext {
    /// They must be refused.
    #[default]
    Refused,
    /// They are not tried.
    Allowed,
}

/// A duration that may be longer than a day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
pub struct Validity(pub Duration);

impl TryFrom<String> for Validity {
    type Error = ProtectionError;
    fn try_from(text: String) -> Result<Validity, ProtectionError> {
        humantime::parse_duration(&text).map(Validity).map_err(|_| ProtectionError::Validity(text))
    }
}

fn all() -> Nodes {
    Nodes::All
}

fn client() -> String {
    "client".into()
}

fn timeout() -> Span {
    Span::secs(2)
}

impl TlsProbe {
    /// The certificates.
    pub fn options(&self) -> TlsOptions {
        let TlsProbe { ca, cert, key, server_name, .. } = self.clone();
        TlsOptions { ca, cert, key, server_name }
    }

    /// The paths of its files, to change them.
    pub fn paths(&mut self) -> impl Iterator<Item = &mut std::path::PathBuf> {
        [&mut self.ca, &mut self.cert, &mut self.key].into_iter().flatten()
    }

    /// Whether it has a requirement for certificates or versions that is not the default.
    pub fn needs_certificate(&self) -> bool {
        self.ca.is_some() || !self.valid_for.0.is_zero() || self.min_version != TlsVersion::V12
    }

    /// Whether the nodes must refuse clients without TLS.
    pub fn refuses_plaintext(&self) -> bool {
        self.plaintext == Plaintext::Refused
    }

    /// The client of the nodes' group, or else that of the workload if it connects to them.
    pub fn client<'a>(&self, scenario: &'a Scenario) -> Option<&'a ClientSpec> {
        let group = self.nodes.groups().into_iter().next();
        let own = group.as_ref().and_then(|name| scenario.groups.get(name)?.client.as_ref());
        let workload = scenario.workload.as_ref().filter(|workload| {
            workload.group.as_ref().zip(group.as_ref()).is_none_or(|(a, b)| a.value == *b)
        });
        own.or(workload.map(|workload| &workload.client)).map(|client| &client.value)
    }

    /// How TLS begins.
    pub fn protocol(&self, scenario: &Scenario) -> TlsProtocol {
        if let Some(protocol) = self.protocol {
            return protocol;
        }
        if self.user.is_some() || self.database.is_some() {
            return TlsProtocol::Postgres;
        }
        if self.port != "client" {
            return TlsProtocol::Direct;
        }
        match self.client(scenario) {
            Some(ClientSpec::Postgres(_)) => TlsProtocol::Postgres,
            Some(ClientSpec::Mysql(_)) => TlsProtocol::Mysql,
            _ => TlsProtocol::Direct,
        }
    }
}
