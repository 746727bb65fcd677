//! Finds the Service or Ingress through which the workload reaches the system.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use kube::api::ListParams;

use crate::api::cluster::{Cluster, is_forbidden};
use crate::clients::routing::SERVICE_LABEL;
use crate::clients::service_endpoints::{ServiceEndpoint, endpoints};
use crate::discovery::discover::DISCOVERY_ROLE;
use crate::error::{EntryPointError, Lookup, SetupError};
use crate::objects::namespace::NamespaceId;
use crate::objects::{EndpointSlice, Ingress, Service, ServicePort};
use crate::permissions::{Permission, roles};

/// The Service or Ingress that the workload uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryPoint {
    /// Clients connect to the address of a Service, or else to its endpoints, as kube-proxy would route them.
    Service {
        /// Its namespace.
        namespace: String,
        /// Its name.
        name: String,
        /// The name of its port, which is empty for an unnamed one. Its EndpointSlices have the pods' numbers for it.
        port: String,
        /// Its address in the cluster. `None`: it is headless.
        address: Option<SocketAddr>,
    },
    /// Clients connect to the addresses in the status of an Ingress.
    Ingress {
        /// Its name.
        name: String,
        /// Each as `host:port`.
        addresses: Vec<String>,
        /// The host of its rule, if the client does not name one itself.
        host: Option<String>,
        /// The name in the certificate, which may be empty. `None`: clients do not use TLS.
        tls_name: Option<String>,
    },
}

/// The Service or Ingress as the scenario names it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EntryRequest {
    pub is_ingress: bool,
    pub namespace: NamespaceId,
    pub name: String,
    pub port: Option<String>,
    /// The client's own `Host` header. It is empty if it is a secret.
    pub host: Option<String>,
    /// Whether the client has settings for TLS.
    pub is_https: bool,
}

impl EntryRequest {
    /// The permissions to find and follow the entry point.
    pub fn permissions(&self) -> Vec<Permission> {
        let (group, resource, purpose) = if self.is_ingress {
            ("networking.k8s.io", "ingresses", "to find the address for clients")
        } else {
            ("", "services", "to send clients to the Service's endpoints")
        };
        let get = Permission::new("get", group, resource, purpose);
        let mut permissions = vec![Permission { names: vec![self.name.clone()], ..get }];
        if !self.is_ingress {
            for verb in ["list", "watch"] {
                let slices = Permission::new(verb, "discovery.k8s.io", "endpointslices", purpose);
                permissions.push(slices);
            }
        }
        permissions
    }

    /// Reads the object. Also returns the addresses of a Service's pods.
    pub async fn find(
        &self,
        cluster: &Cluster,
    ) -> Result<(EntryPoint, Vec<SocketAddr>), SetupError> {
        let cluster = &cluster.at(&self.namespace);
        let namespace = self.namespace.name.clone();
        let name = self.name.clone();
        let kind = if self.is_ingress { "Ingress" } else { "Service" };
        let unreadable = |e: kube::Error| {
            let roles = is_forbidden(&e)
                .then(|| roles(&self.permissions(), DISCOVERY_ROLE, cluster.namespace()));
            let lookup = Lookup::EntryPoint(kind, self.name.clone());
            SetupError::Lookup { lookup, cause: e.into(), roles }
        };
        let unusable = |cause| SetupError::EntryPoint { kind, name: self.name.clone(), cause };
        if self.is_ingress {
            let ingress = cluster.ingresses().get(&name).await.map_err(unreadable)?;
            return Ok((self.read_ingress(ingress).map_err(unusable)?, vec![]));
        }
        let service = cluster.services().get(&name).await.map_err(unreadable)?;
        let port = self.choose_port(&service).map_err(unusable)?;
        let slices = list_slices(cluster, &name).await.map_err(unreadable)?;
        let address = |endpoint: ServiceEndpoint| endpoint.address;
        let addresses: Vec<_> = endpoints(&slices, &port).into_iter().map(address).collect();
        let number = service.spec.ports.iter().find(|p| p.name == port).map(|p| p.port);
        let address = service.spec.cluster_ip.parse().ok().zip(number);
        let address = address.map(|(ip, number)| SocketAddr::new(ip, number));
        if addresses.is_empty() {
            Err(unusable(EntryPointError::NoEndpoints))
        } else {
            Ok((EntryPoint::Service { namespace, name, port, address }, addresses))
        }
    }

    /// The name of the Service's port that clients use.
    fn choose_port(&self, service: &Service) -> Result<String, EntryPointError> {
        let tcp_ports: Vec<&ServicePort> = service
            .spec
            .ports
            .iter()
            .filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))
            .collect();
        if tcp_ports.is_empty() {
            return Err(EntryPointError::NoPorts);
        }

        let mut candidates = tcp_ports.clone();
        if let Some(requested) = &self.port {
            candidates
                .retain(|port| *requested == port.name || *requested == port.port.to_string());
        }
        if let [port] = candidates.as_slice() {
            return Ok(port.name.clone());
        }

        let describe = |port: &ServicePort| match port.name.as_str() {
            "" => port.port.to_string(),
            name => format!("{} ({name})", port.port),
        };
        let known = tcp_ports.into_iter().map(describe).collect();
        match &self.port {
            Some(port) => Err(EntryPointError::UnknownPort { port: port.clone(), known }),
            None => Err(EntryPointError::SeveralPorts(known)),
        }
    }

    /// Determines the addresses, the host and the use of TLS for the clients of an Ingress.
    fn read_ingress(&self, ingress: Ingress) -> Result<EntryPoint, EntryPointError> {
        let Ingress { spec, status, .. } = ingress;
        let rule_host = if self.host.is_some() {
            None
        } else {
            only_host(spec.rules.into_iter().filter_map(|rule| rule.host).collect())?
        };
        let header = self.host.as_deref().or(rule_host.as_deref()).unwrap_or_default();
        let host_name = header.split_once(':').map_or(header, |(name, _port)| name);

        let has_tls = spec.tls.iter().any(|tls| {
            tls.hosts.is_empty() || tls.hosts.iter().any(|pattern| covers(pattern, host_name))
        });
        let requested_port: Option<u16> = self.port.as_ref().and_then(|port| port.parse().ok());
        let is_https = self.is_https || has_tls && requested_port != Some(80);
        let port = requested_port.unwrap_or(if is_https { 443 } else { 80 });
        let tls_name = is_https.then(|| host_name.to_string());

        let addresses: Vec<String> = status
            .load_balancer
            .ingress
            .into_iter()
            .filter_map(|at| at.ip.or(at.hostname))
            .map(|host| with_port(&host, port))
            .collect();
        if addresses.is_empty() {
            return Err(EntryPointError::NoAddress);
        }
        Ok(EntryPoint::Ingress { name: self.name.clone(), addresses, host: rule_host, tls_name })
    }
}

/// The host that the rules of an Ingress name, if any. Fails if they name several, or a wildcard.
fn only_host(hosts: BTreeSet<String>) -> Result<Option<String>, EntryPointError> {
    if hosts.len() > 1 || hosts.iter().any(|host| host.starts_with('*')) {
        return Err(EntryPointError::UnclearHost(hosts.into_iter().collect()));
    }
    Ok(hosts.into_iter().next())
}

/// Whether a host of a certificate matches a name. A wildcard matches exactly one label.
fn covers(pattern: &str, name: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) => name.split_once('.').is_some_and(|(_, rest)| rest == domain),
        None => pattern == name,
    }
}

/// Returns `host:port`, with brackets around an IPv6 address.
fn with_port(host: &str, port: u16) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    }
}

impl EntryPoint {
    /// A note for the plan.
    pub(crate) fn describe(&self) -> String {
        match self {
            EntryPoint::Service { name, .. } => {
                format!("the workload uses Service {name}")
            }
            EntryPoint::Ingress { name, addresses, host, .. } => {
                let host = host.as_ref().map(|host| format!(", as {host}")).unwrap_or_default();
                format!("the workload uses Ingress {name} at {}{host}", addresses.join(", "))
            }
        }
    }
}

/// The label selector of a Service's EndpointSlices.
pub(crate) fn slice_labels(service: &str) -> String {
    format!("{SERVICE_LABEL}={service}")
}

pub(crate) async fn list_slices(
    cluster: &Cluster,
    service: &str,
) -> Result<Vec<EndpointSlice>, kube::Error> {
    let params = ListParams::default().labels(&slice_labels(service));
    Ok(cluster.endpoint_slices().list(&params).await?.items)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn service_port_is_the_named_or_the_only_one() {
        let choose = |port: Option<&str>, ports: &[Value]| {
            let request = EntryRequest { port: port.map(String::from), ..Default::default() };
            let service = from_value(json!({"spec": {"ports": ports}})).unwrap();
            request.choose_port(&service).unwrap_or_else(|e| e.to_string())
        };
        let ports = [
            json!({"name": "quic", "port": 80, "protocol": "UDP"}),
            json!({"name": "http", "port": 80}),
            json!({"name": "admin", "port": 81}),
        ];
        assert_eq!(choose(None, &ports[..2]), "http");
        assert_eq!([Some("80"), Some("admin")].map(|p| choose(p, &ports)), ["http", "admin"]);
        assert!(choose(None, &ports).contains("several ports: 80 (http), 81 (admin)"));
        assert!(choose(Some("8080"), &ports).contains("no port `8080`"));
        assert!(choose(None, &[]).contains("no TCP port"));
    }

    #[test]
    fn ingress_decides_on_host_port_and_tls() {
        let read = |host: Option<&str>, rules: &[&str], addresses: Value| {
            let rules: Vec<_> = rules.iter().map(|host| json!({"host": host})).collect();
            let spec = json!({"rules": rules, "tls": [{"hosts": ["*.secure.test"]}]});
            let ingress = json!({"spec": spec, "status": {"loadBalancer": {"ingress": addresses}}});
            let request = EntryRequest { host: host.map(String::from), ..Default::default() };
            match request.read_ingress(from_value(ingress).unwrap()) {
                Ok(EntryPoint::Ingress { addresses, host, tls_name, .. }) => {
                    format!("{} {host:?} {tls_name:?}", addresses.join(" "))
                }
                other => other.unwrap_err().to_string(),
            }
        };
        let at = || json!([{"ip": "::1"}, {"hostname": "lb"}]);
        assert_eq!(read(None, &["a.test"], at()), r#"[::1]:80 lb:80 Some("a.test") None"#);
        let both = ["a.test", "b.secure.test"];
        let own = Some("b.secure.test");
        assert_eq!(read(own, &both, at()), r#"[::1]:443 lb:443 None Some("b.secure.test")"#);
        assert!(read(None, &both, at()).contains("a.test, b.secure.test"));
        assert!(read(None, &[], json!([])).contains("no address"));
    }
}
