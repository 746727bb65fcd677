//! Finds the pods that are not nodes, but that the nodes call or name, or that are their operators. The loss of their
//! zone leaves them running, and so does the drain of their Kubernetes node.
//!
//! Invariant: it only reads, and needs no permission. A Service whose pods it may not see counts for each zone.
//!
//! EndpointSlices lead from a Service to its pods, because the Service of an operator often has no selector.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use kube::ResourceExt;
use kube::api::ListParams;

use crate::api::cluster::Cluster;
use crate::clients::routing::SERVICE_LABEL;
use crate::discovery::discover::list_pods;
use crate::discovery::host_names::{self, ServiceName};
use crate::discovery::operators::Operators;
use crate::discovery::zones::MachineZones;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::{is_terminating, read_state};
use crate::objects::pod_identity::{is_firedrill_pod, label};
use crate::objects::selection::{PodSelection, workload};
use crate::objects::{EndpointSlice, Pod, Service};
use crate::permissions::Permission;
use firedrill_core::condition::Power;
use firedrill_platform::ZoneLoss;
use firedrill_platform::restore_kubernetes::Kind;
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::NodeId;

/// How long the search may delay a fault.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many addresses, and how many namespaces of uncertain names, it asks the cluster about.
const LOOKUPS_MAX: usize = 30;
/// The usual range for the addresses of Services has a prefix of this length, and others have longer ones.
const SERVICE_PREFIX_BITS: u32 = 12;
const DNS_PORT: u16 = 53;

/// The permissions with which it sees the most, in a namespace of the nodes.
pub(crate) fn permissions() -> Vec<Permission> {
    let purpose = "to say what the loss of a zone or a drain spares";
    vec![
        Permission::new("list", "", "services", purpose).advised(),
        Permission { optional: true, ..Permission::new("get", "", "configmaps", purpose) },
    ]
}

/// What the nodes use in addition to each other.
#[derive(Debug, Clone, Default)]
pub(crate) struct UsedPods(BTreeSet<Used>);

/// A pod, or a Service whose pods are unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Used {
    name: String,
    remedy: String,
    zone: Option<String>,
    machine: Option<String>,
    /// Whether a drain matters to it. It leaves a DaemonSet alone, and an operator starts elsewhere at once.
    is_drained: bool,
}

/// The state of a search.
struct Search<'a> {
    cluster: &'a Cluster,
    selection: &'a PodSelection,
    zones: MachineZones,
    /// The pods of the namespaces that were asked for. `None`: they cannot be read.
    pods: BTreeMap<NamespaceId, Option<Vec<Pod>>>,
    found: BTreeSet<Used>,
}

impl UsedPods {
    /// Searches the cluster. `called` has the addresses of other hosts that the nodes have called. `loses_zone`: the
    /// operators count too.
    pub async fn read(
        cluster: &Cluster,
        selection: &PodSelection,
        zones: &MachineZones,
        called: &BTreeSet<SocketAddr>,
        loses_zone: bool,
    ) -> UsedPods {
        let mut search = Search {
            cluster,
            selection,
            zones: zones.clone(),
            pods: BTreeMap::new(),
            found: BTreeSet::new(),
        };
        if tokio::time::timeout(TIMEOUT, search.run(called, loses_zone)).await.is_err() {
            search.add_unseen("another pod".into(), "the API server did not answer in time".into());
        }
        UsedPods(search.found)
    }

    /// Those that a real drain of this Kubernetes node would or might evict, each with its remedy.
    pub fn evicted_from(&self, machine: &str) -> Vec<String> {
        let describe = |Used { name, remedy, machine: own, .. }: &Used| match own {
            None => Some(format!("{name} if it runs there ({remedy})")),
            Some(own) if own == machine => Some(format!("{name} ({remedy})")),
            Some(_) => None,
        };
        self.0.iter().filter(|used| used.is_drained).filter_map(describe).collect()
    }

    /// Those that a loss leaves running. `has_commands`: it may switch the Kubernetes nodes of its nodes off. `machine`
    /// returns that of a node.
    pub fn spared(
        &self,
        loss: ZoneLoss,
        has_commands: bool,
        machine: impl Fn(&NodeId) -> Option<String>,
    ) -> Vec<Spared> {
        let off = loss
            .conditions
            .iter()
            .filter(|(_, one)| has_commands && one.machine.power == Power::Off);
        let off: BTreeSet<_> = off.filter_map(|(node, _)| machine(node)).collect();
        let is_spared = |Used { zone, machine, .. }: &&Used| match zone {
            Some(zone) => {
                zone == loss.zone && machine.as_ref().is_none_or(|name| !off.contains(name))
            }
            None => off.is_empty(),
        };
        let spared = |used: &Used| {
            Spared::new(loss.zone, used.name.clone(), used.zone.is_some(), used.remedy.clone())
        };
        self.0.iter().filter(is_spared).map(spared).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl Search<'_> {
    async fn run(&mut self, called: &BTreeSet<SocketAddr>, loses_zone: bool) {
        let mut nodes = vec![];
        for namespace in self.selection.namespaces() {
            let pods = self.pods_at(namespace).await.unwrap_or_default();
            nodes.extend(pods.into_iter().filter(|pod| self.is_selected(pod)));
        }
        for pod in &nodes {
            if let Some(zone) = label(pod, &self.selection.zone_label) {
                self.zones.entry(read_state(pod, None).machine).or_insert(zone);
            }
        }
        if loses_zone {
            for namespace in self.selection.namespaces() {
                self.add_operators(namespace, &nodes).await;
            }
        }
        let mut names = self.named_services(&nodes).await;
        names.extend(self.called_services(called, &nodes).await);
        let is_certain = |one: &&ServiceName| {
            one.is_likely || self.selection.namespaces().contains(&one.namespace)
        };
        let guessed = names
            .iter()
            .map(|one| &one.namespace)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .take(LOOKUPS_MAX);
        let namespaces: BTreeSet<_> =
            names.iter().filter(is_certain).map(|one| &one.namespace).chain(guessed).collect();
        let lists = namespaces.iter().map(async |namespace| {
            self.cluster.at(namespace).endpoint_slices().list(&ListParams::default()).await
        });
        for (namespace, slices) in namespaces.iter().zip(join_all(lists).await) {
            for service in names.iter().filter(|one| one.namespace == **namespace) {
                match &slices {
                    Ok(slices) => self.add_endpoints(service, &slices.items).await,
                    Err(_) if service.is_likely => self.add_unseen_service(service),
                    Err(_) => {}
                }
            }
        }
    }

    /// Adds the operators of the nodes in this namespace. A real loss of their zone would delay the failover.
    async fn add_operators(&mut self, namespace: &NamespaceId, nodes: &[Pod]) {
        let mut operators = Operators::read(self.cluster.at(namespace)).await;
        let mut signs = BTreeSet::new();
        for pod in nodes.iter().filter(|pod| NamespaceId::of(&pod.metadata) == *namespace) {
            signs.extend(operators.signs(pod).await);
        }
        for sign in signs {
            let Some(pods) = operators.pods(&sign).await else {
                self.found.insert(Used {
                    name: format!("{sign}, whose pods firedrill could not find,"),
                    remedy: "add its pods to `target.kubernetes.groups`, or let firedrill list \
                             pods, clusterroles and clusterrolebindings in the whole cluster"
                        .into(),
                    ..Used::default()
                });
                continue;
            };
            for pod in &pods {
                let Some(used) = self.describe_pod(pod, None) else { continue };
                self.found.insert(Used {
                    name: format!("{}, an operator of the nodes,", used.name),
                    remedy: format!(
                        "if its other users agree, {}, and `unused-node` to `accept`",
                        used.remedy
                    ),
                    is_drained: false,
                    ..used
                });
            }
        }
    }

    fn is_selected(&self, pod: &Pod) -> bool {
        self.selection.sources.iter().any(|source| source.selects(pod))
    }

    async fn pods_at(&mut self, namespace: &NamespaceId) -> Option<Vec<Pod>> {
        if !self.pods.contains_key(namespace) {
            let is_other = |pod: &Pod| !is_terminating(pod) && !is_firedrill_pod(pod, None);
            self.pods.insert(
                namespace.clone(),
                list_pods(&self.cluster.at(namespace), "", is_other).await.ok(),
            );
        }
        self.pods.get(namespace)?.clone()
    }

    /// The Services in the settings of the nodes, and in the ConfigMaps that it may read.
    async fn named_services(&self, nodes: &[Pod]) -> BTreeSet<ServiceName> {
        let maps = nodes.iter().flat_map(|pod| {
            host_names::config_maps(pod)
                .into_iter()
                .map(|name| (NamespaceId::of(&pod.metadata), name))
        });
        let read =
            maps.into_iter().collect::<BTreeSet<_>>().into_iter().map(async |(namespace, name)| {
                let map = self.cluster.at(&namespace).config_maps().get(name).await.ok()?;
                let texts = map.data["data"]
                    .as_object()?
                    .iter()
                    .filter_map(|(key, text)| Some((key, text.as_str()?)));
                Some(
                    texts
                        .flat_map(|(key, text)| host_names::of_text(key, text, &namespace))
                        .collect::<Vec<_>>(),
                )
            });
        nodes
            .iter()
            .flat_map(host_names::of_pod)
            .chain(join_all(read).await.into_iter().flatten().flatten())
            .collect()
    }

    /// The Services at these addresses. Adds the pods at such an address, and the addresses of unknown Services.
    async fn called_services(
        &mut self,
        called: &BTreeSet<SocketAddr>,
        nodes: &[Pod],
    ) -> Vec<ServiceName> {
        let called: BTreeSet<_> =
            called.iter().filter(|at| at.port() != DNS_PORT).map(SocketAddr::ip).collect();
        if called.is_empty() {
            return vec![];
        }
        let everywhere = self.cluster.everywhere::<Service>().list(&ListParams::default()).await;
        let is_complete = everywhere.is_ok();
        let services = match everywhere {
            Ok(all) => all.items,
            Err(_) => self.services_near_nodes().await,
        };

        // Any other address belongs to a pod, to a Service that is not in the list, or to a host outside the cluster.
        let known: BTreeSet<_> = services.iter().flat_map(cluster_addresses).collect();
        let of_pods: BTreeSet<_> =
            nodes.iter().flat_map(|pod| read_state(pod, None).addresses).collect();
        for address in called.difference(&known).take(LOOKUPS_MAX) {
            if let Some(pod) = self.pod_with_address(*address).await {
                self.add_pod(&pod, None);
            } else if !is_complete && looks_like_service(*address, &known, &of_pods) {
                let remedy = "add its pods to `target.kubernetes.groups`, or let firedrill \
                              list all Services";
                self.add_unseen(format!("the Service at {address}"), remedy.into());
            }
        }

        services
            .iter()
            .filter(|service| cluster_addresses(service).iter().any(|at| called.contains(at)))
            .map(|service| ServiceName {
                namespace: NamespaceId::of(&service.metadata),
                name: service.name_any(),
                is_likely: true,
            })
            .collect()
    }

    /// The Services in the namespaces of the nodes, as far as they can be listed.
    async fn services_near_nodes(&self) -> Vec<Service> {
        let mut services = vec![];
        for namespace in self.selection.namespaces() {
            let listed = self.cluster.at(namespace).services().list(&ListParams::default()).await;
            if let Ok(listed) = listed {
                services.extend(listed.items);
            }
        }
        services
    }

    /// The live pod that has this address as its own. If the pods of all namespaces cannot be listed, it searches those
    /// that were already read.
    async fn pod_with_address(&self, address: IpAddr) -> Option<Pod> {
        let params = ListParams::default().fields(&format!("status.podIP={address}"));
        let pods: Vec<Pod> = match self.cluster.everywhere::<Pod>().list(&params).await {
            Ok(found) => found.items,
            Err(_) => self.pods.values().flatten().flatten().cloned().collect(),
        };
        pods.into_iter().find(|pod| {
            let state = read_state(pod, None);
            state.addresses.contains(&address) && !state.host_network && !state.terminating
        })
    }

    async fn add_endpoints(&mut self, service: &ServiceName, slices: &[EndpointSlice]) {
        let slices =
            slices.iter().filter(|slice| slice.labels().get(SERVICE_LABEL) == Some(&service.name));
        let endpoints = slices.flat_map(|slice| slice.endpoints.iter().flatten());
        let zones = endpoints
            .filter_map(|one| Some((one.target_ref.as_ref()?.uid.as_ref()?, one.zone.as_ref())));
        let zones: BTreeMap<_, _> = zones.into_iter().collect();
        if zones.is_empty() {
            return;
        }
        let Some(pods) = self.pods_at(&service.namespace).await else {
            return self.add_unseen_service(service);
        };
        for pod in &pods {
            if let Some(zone) = pod.metadata.uid.as_ref().and_then(|uid| zones.get(uid)) {
                self.add_pod(pod, *zone);
            }
        }
    }

    /// Adds a pod, unless it is a node. `listed_zone` is that of its endpoint.
    fn add_pod(&mut self, pod: &Pod, listed_zone: Option<&String>) {
        self.found.extend(self.describe_pod(pod, listed_zone));
    }

    /// `None`: the pod is a node, or firedrill's own.
    fn describe_pod(&self, pod: &Pod, listed_zone: Option<&String>) -> Option<Used> {
        let namespace = NamespaceId::of(&pod.metadata);
        let machine = read_state(pod, None).machine;
        if self.is_selected(pod) || is_firedrill_pod(pod, None) {
            return None;
        }
        let zone = label(pod, &self.selection.zone_label);
        let zone = zone.or_else(|| self.zones.get(&machine).or(listed_zone).cloned());
        let (kind, name) = workload(pod).unwrap_or_else(|| ("pod".into(), pod.name_any()));
        let field = match Kind::ALL.into_iter().find(|one| one.name() == kind) {
            Some(kind) => format!("{}: {name}", kind.field()),
            None => self.selection_of_siblings(pod),
        };
        let remedy = self.group_line(&name, &namespace, &field);
        Some(Used {
            name: format!("{kind} {name} of namespace {namespace}"),
            remedy,
            zone,
            machine: Some(machine),
            is_drained: kind != Kind::DaemonSet.name(),
        })
    }

    /// The field that selects the pods of the same owner: by a label that only they have, else by their names.
    fn selection_of_siblings(&self, pod: &Pod) -> String {
        let all = self.pods.get(&NamespaceId::of(&pod.metadata)).into_iter().flatten().flatten();
        let is_sibling = |other: &&Pod| {
            other.uid() == pod.uid() || workload(pod).is_some() && workload(other) == workload(pod)
        };
        let is_exact = |(key, value): &(&String, &String)| {
            all.clone()
                .all(|other| is_sibling(&other) == (other.labels().get(*key) == Some(*value)))
        };
        match pod.labels().iter().find(is_exact) {
            Some((key, value)) => format!("selector: {key}={value}"),
            None => {
                let names = all.clone().filter(is_sibling).chain([pod]).map(Pod::name_any);
                format!(
                    "pods: [{}]",
                    names
                        .into_iter()
                        .collect::<BTreeSet<_>>()
                        .into_iter()
                        .collect::<Vec<_>>()
                        .join(", ")
                )
            }
        }
    }

    fn add_unseen_service(&mut self, ServiceName { namespace, name, .. }: &ServiceName) {
        let remedy = self.group_line(name, namespace, "selector: LABELS");
        self.add_unseen(
            format!("Service {name} of namespace {namespace}, whose pods firedrill may not see,"),
            remedy,
        );
    }

    fn group_line(&self, name: &str, namespace: &NamespaceId, field: &str) -> String {
        let is_taken = self.selection.sources.iter().any(|one| one.group.as_deref() == Some(name));
        let name = if is_taken { format!("{name}-{namespace}") } else { name.into() };
        format!("add `{name}: {{namespace: {namespace}, {field}}}` to `target.kubernetes.groups`")
    }

    fn add_unseen(&mut self, name: String, remedy: String) {
        self.found.insert(Used { name, remedy, zone: None, machine: None, is_drained: true });
    }
}

/// The addresses of a Service in the cluster. A headless one has none.
fn cluster_addresses(service: &Service) -> Vec<IpAddr> {
    service.spec.cluster_ips.iter().filter_map(|ip| ip.parse().ok()).collect()
}

/// Whether an address is in the range of known Services, and nearer to them than to any pod. The first address of that
/// range is the API server.
fn looks_like_service(
    address: IpAddr,
    services: &BTreeSet<IpAddr>,
    pods: &BTreeSet<IpAddr>,
) -> bool {
    let bits = |address: &IpAddr| match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    };
    let common = |all: &BTreeSet<IpAddr>| {
        all.iter().map(|other| (bits(other) ^ bits(&address)).leading_zeros()).max()
    };
    let is_api_server = [".1", "::1"].iter().any(|end| address.to_string().ends_with(end))
        && services.first().is_some_and(|lowest| address < *lowest);
    common(services) >= Some(SERVICE_PREFIX_BITS)
        && common(services) > common(pods)
        && !is_api_server
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::condition::Condition;

    #[test]
    fn only_what_runs_in_the_zone_on_a_machine_with_power_is_spared() {
        let used = |name: &str, zone: Option<&str>, machine: Option<&str>| Used {
            name: name.into(),
            remedy: String::new(),
            zone: zone.map(String::from),
            machine: machine.map(String::from),
            is_drained: true,
        };
        let all = UsedPods(
            [
                used("db", Some("dc1"), Some("n1")),
                used("cache", Some("dc1"), Some("spare")),
                used("queue", Some("dc2"), Some("n2")),
                used("unseen", None, None),
            ]
            .into(),
        );
        let mut condition = Condition::default();
        condition.machine.power = Power::Off;
        let loss = ZoneLoss {
            zone: "dc1",
            conditions: &[("web-1".into(), condition)].into(),
            called: &BTreeSet::new(),
        };
        let names = |has_commands| {
            let spared = all.spared(loss, has_commands, |_| Some("n1".into()));
            spared.into_iter().map(|one| one.name).collect::<Vec<_>>().join(" ")
        };
        assert_eq!([names(false), names(true)], ["cache db unseen", "cache"]);
    }

    #[test]
    fn unknown_address_is_a_service_only_in_their_range() {
        let [services, pods] =
            ["10.100.7.3", "10.244.1.5"].map(|text| [text.parse().unwrap()].into());
        let found = ["10.97.0.9", "10.96.0.1", "10.244.2.2", "10.0.3.4", "52.1.2.3"]
            .map(|text| looks_like_service(text.parse().unwrap(), &services, &pods));
        assert_eq!(found, [true, false, false, false, false]);
        let services = ["198.18.129.7".parse().unwrap()].into();
        let found = ["198.18.130.1", "198.18.128.1"]
            .map(|text| looks_like_service(text.parse().unwrap(), &services, &pods));
        assert_eq!(found, [true, false]);
    }
}
