//! The section `dependencies`: the services that nodes call.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::DependencyError as Invalid;
use crate::error::place::At;
use crate::values::host::validate_host;
use firedrill_core::condition::Port;

/// The dependencies by their names.
pub type Dependencies = BTreeMap<String, At<Dependency>>;

/// A service that nodes call. Set either `host` or `group`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dependency {
    /// Its host name or address, as the nodes call it. Calls are recognized by their TLS server name or `Host`, so
    /// other services at the same address are spared, and new addresses are followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// In place of `host`: the group of nodes that serves it. On Kubernetes, calls through its Services count too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
    /// Its TCP port. For a group of local nodes, the name of a port; any number stands for their first one. Default for
    /// such a group: its first port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// Whether it uses TLS. Default: true for port 443.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
}

impl Dependency {
    /// Reads `HOST:PORT`. `is_group` says whether a name is that of a group.
    pub(crate) fn from_address(text: &str, is_group: impl Fn(&str) -> bool) -> Option<Dependency> {
        let (name, port) = text.rsplit_once(':')?;
        let (name, port) =
            (name.trim_matches(['[', ']']).to_string(), Some(Port::Number(port.parse().ok()?)));
        let (host, group) = if is_group(&name) {
            (None, Some(At::without_place(name)))
        } else {
            (Some(name), None)
        };
        Some(Dependency { host, group, port, tls: None }).filter(|found| found.error().is_none())
    }

    fn port_number(&self) -> Option<u16> {
        match self.port {
            Some(Port::Number(number)) => Some(number.get()),
            _ => None,
        }
    }

    /// Whether its calls are encrypted.
    pub fn has_tls(&self) -> bool {
        self.tls.unwrap_or(self.port_number() == Some(443))
    }

    /// Its host and its port, unless it is a group.
    pub fn address(&self) -> Option<(String, u16)> {
        self.host.clone().zip(self.port_number())
    }

    pub(crate) fn error(&self) -> Option<Invalid> {
        match (&self.host, &self.group) {
            (Some(host), None) if validate_host(host).is_err() => {
                Some(Invalid::InvalidHost(host.clone()))
            }
            (Some(_), None) => self.port_number().is_none().then_some(Invalid::HostWithoutPort),
            (None, Some(_)) => None,
            _ => Some(Invalid::HostOrGroup),
        }
    }
}
