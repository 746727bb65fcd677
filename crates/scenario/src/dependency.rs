//! The section `dependencies`: the services that nodes call.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Scenario;
use crate::error::DependencyError as Invalid;
use crate::fault::{At, Place, Spec, validate_host};
use firedrill_core::condition::Port;
use firedrill_judge::RunCheck;
use firedrill_judge::calls::CallsCheck;

/// The dependencies by their names.
pub type Dependencies = BTreeMap<String, At<Dependency>>;

/// A service that nodes call. Set either `host` or `group`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dependency {
    /// Its host name or address, as the nodes call it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The group of nodes that serves it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
    /// Its TCP port. For a group of local nodes, the name of a port; any number stands for their first one.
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

impl Scenario {
    /// The host and the port of each dependency that is no group.
    pub fn dependency_hosts(&self) -> BTreeMap<String, (String, u16)> {
        let all = self.dependencies.iter();
        all.filter_map(|(name, dependency)| Some((name.clone(), dependency.address()?))).collect()
    }

    /// Names each outside host whose calls a fault changes.
    pub fn describe_outside_calls(&self) -> Vec<String> {
        let mut hosts = BTreeMap::<_, bool>::new();
        for (_, fault) in self.all_faults() {
            let Spec::Dependency(fault) = &fault.value else { continue };
            let listed = self.dependencies.get(fault.to.as_str()).map(|found| found.value.clone());
            let found = listed.or_else(|| {
                Dependency::from_address(&fault.to, |name| self.members.contains_key(name))
            });
            let Some(address) = found.and_then(|found| found.address()) else { continue };
            *hosts.entry(address).or_default() |=
                fault.lose.is_some() || fault.latency.is_some() || fault.hang;
        }
        let describe = |((host, port), may_repeat)| {
            let risk = if may_repeat {
                "; it may carry out a call twice, if the caller repeats it"
            } else {
                ""
            };
            format!("faults change the calls to the outside host {host}:{port}{risk}")
        };
        hosts.into_iter().map(describe).collect()
    }

    /// The checks `calls`, each with its position.
    pub fn call_checks(&self) -> impl Iterator<Item = (Place, &CallsCheck)> {
        self.checks.iter().filter_map(|check| match &check.value {
            RunCheck::Calls(calls, _) => Some((check.place, calls)),
            _ => None,
        })
    }
}
