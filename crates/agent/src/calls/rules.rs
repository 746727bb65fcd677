//! Decides to which dependencies a request goes, and which faults it gets.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::decrypt::Decryptor;
use crate::plaintext::Marks;
use firedrill_core::condition::decryption::Decryption;
use firedrill_core::condition::{CallAction, CallFault, Calls, Watch};

/// The rules for the calls of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// The faults, and what to record.
    pub calls: Calls,
    /// How to recognize their dependencies.
    pub routes: Vec<Route>,
    /// The certificates for those of them whose calls are decrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decryption: Option<Decryption>,
}

impl Rules {
    /// Takes only the certificates that these routes need.
    pub fn new(calls: Calls, routes: Vec<Route>) -> Rules {
        let mut decryption = calls.decryption.as_deref().cloned().unwrap_or_default();
        decryption.hosts.retain(|name, _| routes.iter().any(|route| route.name == *name));
        let decryption = if decryption.hosts.is_empty() { None } else { Some(decryption) };
        Rules { calls, routes, decryption }
    }
}

/// How to recognize the calls to a dependency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The name of the dependency.
    pub name: String,
    /// Its host name and its port, at any address. `None`: only the addresses count.
    pub host: Option<(String, u16)>,
    /// Its known addresses.
    pub addresses: BTreeSet<SocketAddr>,
    /// Whether the dependency's own agents record the calls that miss this proxy.
    #[serde(default)]
    pub is_received: bool,
}

impl Route {
    /// The ports at which it is called.
    pub fn ports(&self) -> BTreeSet<u16> {
        self.addresses
            .iter()
            .map(SocketAddr::port)
            .chain(self.host.as_ref().map(|(_, port)| *port))
            .collect()
    }

    /// Whether a call to this address may go to it.
    pub fn may_have(&self, address: SocketAddr) -> bool {
        self.addresses.contains(&address)
            || self.host.as_ref().is_some_and(|(_, port)| *port == address.port())
    }

    /// `name`: the host that the request names.
    fn matches(&self, address: SocketAddr, name: Option<&str>) -> bool {
        let name = name.map(without_port).filter(|name| name.parse::<IpAddr>().is_err());
        match (&self.host, name) {
            (Some((host, port)), Some(name)) => {
                *port == address.port() && name.eq_ignore_ascii_case(host.trim_end_matches('.'))
            }
            _ => self.addresses.contains(&address),
        }
    }

    /// Whether a name is below its host, as that of a bucket, or else has the same domain.
    fn is_similar(&self, address: SocketAddr, name: &str) -> bool {
        let Some((host, port)) = &self.host else { return false };
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let domain = host.rmatch_indices('.').nth(1).map_or(&host[..], |(dot, _)| &host[dot + 1..]);
        *port == address.port() && name.to_ascii_lowercase().ends_with(&format!(".{domain}"))
    }
}

fn without_port(authority: &str) -> &str {
    match authority.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default().trim_end_matches('.'),
    }
}

/// The parts of an HTTP request by which faults select it.
#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    pub method: String,
    /// With the query.
    pub path: String,
    pub is_grpc: bool,
}

impl Request {
    /// Whether its path is this one or below it. With `*` at the end, whether it begins so.
    pub fn has_path(&self, pattern: &str) -> bool {
        let path = self.path.split(['?', '#']).next().unwrap_or_default();
        match pattern.strip_suffix('*') {
            Some(start) => path.starts_with(start),
            None => {
                let rest = path.strip_prefix(pattern.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        }
    }

    /// Whether a fault selects it. A share is drawn at each call.
    pub fn is_selected_by(&self, fault: &CallFault) -> bool {
        let needs_grpc =
            matches!(&fault.action, CallAction::Answer(answer) if answer.grpc_status.is_some());
        fault.method.as_ref().is_none_or(|method| method.eq_ignore_ascii_case(&self.method))
            && fault.path.as_ref().is_none_or(|path| self.has_path(path))
            && (self.is_grpc || !needs_grpc)
            && fault.share.is_none_or(|share| rand::random_bool(share.fraction()))
    }
}

/// The rules, in the form in which requests need them.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub rules: Rules,
    /// The faults with their IDs.
    pub faults: Vec<(u32, CallFault)>,
    pub watches: Vec<(Watch, Marks)>,
    pub decryptors: Vec<Decryptor>,
    /// How many connections have chosen an answer to lose.
    pub turn: AtomicU32,
}

impl Table {
    pub fn new(rules: Rules) -> Table {
        let faults = rules.calls.faults.iter().map(|fault| (fault.id(), fault.clone())).collect();
        let watches =
            rules.calls.watches.iter().map(|w| (w.clone(), Marks::new(w.mark.clone()))).collect();
        let decryptors = rules.decryption.iter().flat_map(Decryptor::all).collect();
        Table { rules, faults, watches, decryptors, turn: AtomicU32::new(0) }
    }

    /// The names of the dependencies at an address, for a request that names this host.
    pub fn dependencies(&self, address: SocketAddr, name: Option<&str>) -> Vec<&str> {
        let routes = self.rules.routes.iter().filter(|route| route.matches(address, name));
        routes.map(|route| route.name.as_str()).collect()
    }

    /// If a request names no dependency: its host, with each dependency that it may have meant.
    pub fn similar<'a>(&'a self, address: SocketAddr, name: &'a str) -> Vec<(&'a str, &'a str)> {
        if !self.dependencies(address, Some(name)).is_empty() {
            return vec![];
        }
        let host = without_port(name);
        let routes = self.rules.routes.iter().filter(|route| route.is_similar(address, host));
        routes.map(|route| (host, route.name.as_str())).collect()
    }

    /// The faults of these dependencies.
    pub fn faults_of<'a>(
        &'a self,
        names: &'a [&str],
    ) -> impl Iterator<Item = &'a (u32, CallFault)> {
        self.faults.iter().filter(|(_, fault)| names.contains(&fault.to.name.as_str()))
    }

    pub fn is_watched(&self, name: &str) -> bool {
        self.watches.iter().any(|(watch, _)| watch.to.name == name)
    }

    pub fn has_rule(&self, rule: u32) -> bool {
        self.faults.iter().any(|(id, _)| *id == rule)
    }
}

/// What the faults do to a call together.
#[derive(Debug, Clone, Default)]
pub(super) struct Effect {
    /// The longest latency, with its rule.
    pub latency: Option<(Duration, u32)>,
    pub action: CallAction,
    /// The rule of the action.
    pub rule: Option<u32>,
    /// Whether that spares other requests.
    pub is_selective: bool,
    /// All rules that match.
    pub rules: Vec<u32>,
}

impl Effect {
    pub fn of<'a>(faults: impl Iterator<Item = &'a (u32, CallFault)>) -> Effect {
        let mut effect = Effect::default();
        for (id, fault) in faults {
            effect.latency = effect.latency.max(fault.latency.map(|latency| (latency.0, *id)));
            if fault.action > effect.action {
                effect.action = fault.action.clone();
                effect.rule = Some(*id);
                effect.is_selective = fault.is_selective();
            }
            effect.rules.push(*id);
        }
        effect
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_decides_before_the_address() {
        let [known, new, other_port] =
            ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.1:81"].map(|a| a.parse().unwrap());
        let host = Some(("sms.test".into(), 80));
        let route =
            Route { name: "sms".into(), host, addresses: [known].into(), is_received: false };
        assert!(route.matches(new, Some("SMS.test.:80")) && route.matches(known, None));
        assert!(route.matches(known, Some("10.0.0.1")) && route.matches(known, Some("[::1]:80")));
        assert!(!route.matches(known, Some("mail.test")) && !route.matches(new, None));
        assert!(!route.matches(other_port, Some("sms.test")));
    }

    #[test]
    fn path_selects_itself_and_those_below() {
        let selects = |pattern: &str, path: &str| {
            let to = serde_json::json!({"name": "a", "server": {"host": "a"}});
            let fault = serde_json::json!({"to": to, "path": pattern, "action": "hang"});
            let request = Request { path: path.into(), ..Request::default() };
            request.is_selected_by(&serde_json::from_value(fault).unwrap())
        };
        for path in ["/v1/user", "/v1/user/7", "/v1/user?id=7"] {
            assert!(selects("/v1/user", path) && selects("/", path), "{path}");
        }
        assert!(!selects("/v1/user", "/v1/users") && selects("/v1/user*", "/v1/users"));
    }
}
