//! The `target` section of a scenario: the system under test. Each target has its own crate.

mod groups;
mod pod_groups;
mod sites;

use std::collections::BTreeMap;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::error::place::{At, Place};
use crate::system::node_commands::NodeCommands;
use crate::values::bounds;
use crate::values::placeholders::{Part, Template, Variable};
use firedrill_core::secret::{Reference, Secret};
use firedrill_core::store_bug::Bug;
use firedrill_record::abilities::Abilities;
pub use firedrill_record::abilities::TargetKind;
use firedrill_record::inventory::{Inventory, Node, NodeId};
use firedrill_text::quantity::Span;
pub use groups::{ContainerGroup, LabelSelector, LocalGroup};
pub use pod_groups::{PodGroup, PodSet};
pub use sites::{External, Site};

/// The system under test, and where it runs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Processes on this machine: the embedded store, or your own command.
    Local(Local),
    /// Containers in a Docker engine.
    Docker(Docker),
    /// Pods in a Kubernetes cluster.
    Kubernetes(Kubernetes),
    /// A system that firedrill does not run.
    External(External),
    /// Several clusters, engines and outside services, by name.
    Sites(BTreeMap<String, At<Site>>),
}

impl Target {
    /// The kind of this target.
    pub fn kind(&self) -> TargetKind {
        match self {
            Target::Local(_) => TargetKind::Local,
            Target::Docker(_) => TargetKind::Docker,
            Target::Kubernetes(_) => TargetKind::Kubernetes,
            Target::External(_) => TargetKind::External,
            Target::Sites(_) => TargetKind::Sites,
        }
    }

    /// What a target of this kind does by itself.
    pub fn abilities(&self) -> Abilities {
        self.kind().abilities()
    }

    /// The names of the groups that it declares, with their positions.
    pub(crate) fn group_names(&self) -> Vec<(&String, Place)> {
        fn names<T>(groups: &BTreeMap<String, At<T>>) -> Vec<(&String, Place)> {
            groups.iter().map(|(name, group)| (name, group.place)).collect()
        }
        match self {
            Target::Local(local) => names(&local.groups),
            Target::Docker(docker) => names(&docker.groups),
            Target::Kubernetes(pods) => names(&pods.groups),
            Target::External(external) => names(&external.groups),
            Target::Sites(_) => vec![], // each site has its own
        }
    }
}

/// Processes on this machine.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Local {
    /// Number of nodes in each zone. The nodes are named n1, n2 and so on, in the order of the zones' names. At most
    /// 50 in total. Default, without `nodes`: {dc1: 2, dc2: 2, dc3: 1}.
    pub zones: Option<At<BTreeMap<String, u32>>>,
    /// The names of the nodes with their zones, such as {n1: dc1, n2: dc2}. Use this instead of `zones`.
    pub nodes: Option<At<BTreeMap<String, String>>>,
    /// Groups of nodes, each with its own program. Use this instead of `zones`, `nodes` and `command`.
    pub groups: BTreeMap<String, At<LocalGroup>>,
    /// The program to run as a node, with its arguments. Default: the embedded store.
    pub command: Option<Vec<At<Template>>>,
    /// Names of the ports on which a node listens. With `[]`, as for a queue's worker, it is ready after it has run for
    /// 250 ms. Default: [client, peer].
    pub ports: At<Vec<String>>,
    /// How a node is described to its peers. `{peers}` is replaced with the descriptions of all nodes, separated by
    /// commas. Default: "{name}={address.peer}".
    pub peers: At<Template>,
    /// Environment variables of each node, with placeholders or secrets.
    pub env: BTreeMap<String, EnvValue>,
    /// Bugs to enable in the embedded store, to see a check find them: `stale-reads`, `early-ack`, `lost-fsync`,
    /// `no-fsync`, `duplicate-append`, `dirty-transactions`, `split-brain`, `resume-skips`, `duplicate-delivery`.
    pub bugs: At<Vec<Bug>>,
    /// The port that must accept connections before a node counts as ready. Default: `{timeout: 20s, port: client}`.
    pub ready: Ready,
    /// How long a node may take to stop before it is killed. Default: 5s.
    #[serde(deserialize_with = "bounds::positive_duration")]
    pub stop_timeout: Span,
}

/// The value of a node's environment variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EnvValue {
    /// A text with placeholders.
    Text(At<Template>),
    /// `{env: NAME}` or `{file: PATH}`.
    Secret(At<Secret>),
}

impl EnvValue {
    /// The template, if the value is not a secret.
    pub fn template(&self) -> Option<&At<Template>> {
        match self {
            EnvValue::Text(template) => Some(template),
            EnvValue::Secret(_) => None,
        }
    }
}

impl<'de> Deserialize<'de> for EnvValue {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let At { value, place } = At::<Secret>::deserialize(d)?;
        match value.reveal() {
            Some(text) => {
                let value = text.parse().map_err(serde::de::Error::custom)?;
                Ok(EnvValue::Text(At { value, place }))
            }
            None => Ok(EnvValue::Secret(At { value, place })),
        }
    }
}

impl JsonSchema for EnvValue {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "EnvValue".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let text = generator.subschema_for::<Template>();
        let reference = generator.subschema_for::<Reference>();
        schemars::json_schema!({ "anyOf": [text, reference] })
    }
}

/// When a node counts as ready.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Ready {
    /// Maximum time for a node to become ready. Default: 20s.
    #[serde(deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
    /// The port that must accept connections. Default: client.
    pub port: At<String>,
}

impl Default for Ready {
    fn default() -> Self {
        Ready { timeout: Span::secs(20), port: At::without_place("client".into()) }
    }
}

impl Default for Local {
    fn default() -> Self {
        let address = Variable::Address { port: "peer".into(), part: Part::Whole };
        let peers = Template::pair(Variable::Name, "=", address);
        Local {
            zones: None,
            nodes: None,
            groups: BTreeMap::new(),
            command: None,
            ports: At::without_place(vec!["client".into(), "peer".into()]),
            peers: At::without_place(peers),
            env: BTreeMap::new(),
            bugs: At::without_place(vec![]),
            ready: Ready::default(),
            stop_timeout: Span::secs(5),
        }
    }
}

/// Maximum number of nodes on one machine.
pub const LOCAL_NODES_MAX: usize = 50;

impl Local {
    /// The planned nodes, without endpoints.
    pub fn inventory(&self) -> Inventory {
        let node = |name: &str, zone: &str| Node {
            id: NodeId::new(name),
            zone: zone.to_string(),
            endpoints: BTreeMap::new(),
        };
        if !self.groups.is_empty() {
            let parts = self.parts().into_iter();
            return Inventory::new(
                parts.flat_map(|(_, p)| p.inventory().nodes().to_vec()).collect(),
            );
        }
        if let Some(nodes) = &self.nodes {
            return Inventory::new(nodes.iter().map(|(name, zone)| node(name, zone)).collect());
        }
        let default = [("dc1", 2), ("dc2", 2), ("dc3", 1)];
        let zones: Vec<(&str, u32)> = match &self.zones {
            Some(zones) => zones.iter().map(|(name, count)| (name.as_str(), *count)).collect(),
            None => default.to_vec(),
        };
        let node_zones = zones
            .into_iter()
            .flat_map(|(zone, count)| (0..count).map(move |_| zone))
            .take(LOCAL_NODES_MAX);
        Inventory::new(
            node_zones
                .enumerate()
                .map(|(place, zone)| node(&format!("n{}", place + 1), zone))
                .collect(),
        )
    }
}

impl Docker {
    /// The start of an engine's address that names a Docker context.
    pub const CONTEXT_SCHEME: &str = "context://";

    /// The address of the engine, as `--engine` takes it. `None`: that of the docker command.
    pub fn address(&self) -> Option<String> {
        match &self.context {
            Some(name) => Some(format!("{}{name}", Docker::CONTEXT_SCHEME)),
            None => self.engine.clone(),
        }
    }
}

/// Containers in a Docker engine. Set exactly one of `compose`, `project`, `selector` and `containers`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Docker {
    /// A Compose file, or a list of files to merge, relative to the scenario's folder, or else to the current one.
    /// firedrill creates the project under its own name for the drill, and removes it afterwards.
    pub compose: Option<At<ComposeFiles>>,
    /// The profiles of `compose` whose services start too. Default: those in COMPOSE_PROFILES.
    pub profiles: At<Vec<String>>,
    /// The folders and files of the host that the services of `compose` may change, such as [./results]. Default: none,
    /// so the drill uses its own copy of each one that is mounted writable.
    pub share_folders: At<Vec<String>>,
    /// Keep the project of `compose` after the drill. Default: false.
    pub keep: bool,
    /// Let the drills of a suite use a started copy of `compose` one after another, as long as each passes and leaves
    /// it as it was. Default: false, so each drill starts its own.
    pub reuse: bool,
    /// The name of a running Compose project.
    pub project: Option<At<String>>,
    /// Labels of running containers, such as [app=etcd, tier].
    pub selector: Option<At<Vec<String>>>,
    /// Names of running containers.
    pub containers: Option<At<Vec<String>>>,
    /// The services of the Compose project to use as nodes. Default: all that keep running.
    pub services: Vec<String>,
    /// Named sets of nodes, such as {db: [pg1, pg2]}. Each Compose service is a group without being listed here.
    pub groups: BTreeMap<String, At<ContainerGroup>>,
    /// The container label that contains the zone. Default: all nodes are in one zone.
    pub zone_label: Option<String>,
    /// The zones of nodes without such a label, such as {n1: dc1, n2: dc2}.
    pub zones: BTreeMap<String, String>,
    /// Ports for clients by name, such as {client: 2379}, or by service or group, such as {client: {db: 5432}}.
    pub ports: BTreeMap<String, ContainerPort>,
    /// The port that must accept connections inside the container before a node counts as ready. Default: `{timeout:
    /// 60s, port: client}`.
    pub ready: Ready,
    /// How long a node may take to stop before it is killed. Default: its `stop_grace_period`, or else 10s.
    #[serde(deserialize_with = "optional_stop_timeout")]
    pub stop_timeout: Option<Span>,
    /// The address of the engine, such as unix:///run/docker.sock, tcp://host:2376 or ssh://user@host. Default: the
    /// engine that the docker command uses.
    pub engine: Option<String>,
    /// Instead of `engine`: the Docker context that has the engine's address and its certificates.
    pub context: Option<At<String>>,
    /// The host ports of `compose` that the scenario names, each with the port that the drill publishes for it.
    #[serde(skip)]
    #[schemars(skip)]
    pub pinned_ports: BTreeMap<u16, u16>,
}

impl Docker {
    /// Whether both create the same containers from the same files, and name the same ports of the host.
    pub fn starts_same_copy(&self, other: &Docker) -> bool {
        self.address() == other.address()
            && self.profiles == other.profiles
            && self.pinned_ports.keys().eq(other.pinned_ports.keys())
    }
}

fn optional_stop_timeout<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    bounds::positive_duration(d).map(Some)
}

/// Compose files, in the order in which they are merged. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComposeFiles(pub Vec<String>);

impl<'de> Deserialize<'de> for ComposeFiles {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct Files;
        impl<'de> Visitor<'de> for Files {
            type Value = ComposeFiles;
            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a Compose file, or a list of them")
            }
            fn visit_str<E: de::Error>(self, file: &str) -> Result<ComposeFiles, E> {
                Ok(ComposeFiles(vec![file.into()]))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<ComposeFiles, A::Error> {
                let files = Vec::deserialize(SeqAccessDeserializer::new(list))?;
                if files.is_empty() {
                    Err(de::Error::custom("expected a Compose file, found an empty list"))
                } else {
                    Ok(ComposeFiles(files))
                }
            }
        }
        d.deserialize_any(Files)
    }
}

impl JsonSchema for ComposeFiles {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "ComposeFiles".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let list =
            schemars::json_schema!({"type": "array", "minItems": 1, "items": {"type": "string"}});
        schemars::json_schema!({ "anyOf": [{"type": "string"}, list] })
    }
}

/// A port number: the same for all nodes, or separate ones by service or node. Services and nodes that are not listed
/// do not have this port.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
#[schemars(untagged)]
pub enum ContainerPort {
    /// The same for all nodes.
    Same(u16),
    /// By service or node.
    ByService(BTreeMap<String, u16>),
}

impl<'de> Deserialize<'de> for ContainerPort {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct Ports;
        impl<'de> Visitor<'de> for Ports {
            type Value = ContainerPort;
            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a port from 0 to 65535, or a port for each service: {db: 5432}")
            }
            fn visit_u64<E: de::Error>(self, n: u64) -> Result<ContainerPort, E> {
                let invalid = || E::invalid_value(de::Unexpected::Unsigned(n), &self);
                u16::try_from(n).map(ContainerPort::Same).map_err(|_| invalid())
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<ContainerPort, E> {
                let invalid = || E::invalid_value(de::Unexpected::Str(text), &self);
                text.trim().parse().map(ContainerPort::Same).map_err(|_| invalid())
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ContainerPort, A::Error> {
                let ports = BTreeMap::deserialize(MapAccessDeserializer::new(map));
                ports.map(ContainerPort::ByService)
            }
        }
        d.deserialize_any(Ports)
    }
}

impl Default for Docker {
    fn default() -> Self {
        Docker {
            compose: None,
            profiles: At::without_place(vec![]),
            share_folders: At::without_place(vec![]),
            keep: false,
            reuse: false,
            project: None,
            selector: None,
            containers: None,
            services: vec![],
            groups: BTreeMap::new(),
            zone_label: None,
            zones: BTreeMap::new(),
            ports: BTreeMap::new(),
            ready: Ready { timeout: Span::secs(60), ..Ready::default() },
            stop_timeout: None,
            engine: None,
            context: None,
            pinned_ports: BTreeMap::new(),
        }
    }
}

/// Running pods in a Kubernetes cluster. Set `groups`, or one of `selector`, `statefulset`, `deployment`, `daemonset`
/// and `pods`, or both.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Kubernetes {
    /// The namespace of everything that names no other. firedrill drills no pod of `kube-system`. Default: default.
    #[serde(default = "namespace_default")]
    pub namespace: String,
    /// Label selector of the pods, such as app=etcd.
    pub selector: Option<At<String>>,
    /// Name of the StatefulSet that manages the pods.
    pub statefulset: Option<At<String>>,
    /// Name of the Deployment that manages the pods.
    pub deployment: Option<At<String>>,
    /// Name of the DaemonSet that manages the pods.
    pub daemonset: Option<At<String>>,
    /// Names of the pods.
    pub pods: Option<At<Vec<String>>>,
    /// Named sets of nodes, such as {api: {deployment: api}, db: {namespace: data, statefulset: pg}}. Each has one of
    /// the five fields that select pods, and optionally `namespace` and `container`, or is a list of such selections.
    #[serde(default)]
    pub groups: BTreeMap<String, At<PodGroup>>,
    /// The Service that the workload's `http` client uses: NAME, or NAME:PORT with the number or name of one of its
    /// ports. NAMESPACE/NAME is in another namespace. Its pods need not be nodes.
    pub service: Option<At<String>>,
    /// The Ingress that the workload's `http` client uses: NAME, or NAME:PORT if its port is not 80 or 443.
    /// NAMESPACE/NAME is in another namespace.
    pub ingress: Option<At<String>>,
    /// The kubeconfig file, relative to the scenario's folder. Default: KUBECONFIG, or else ~/.kube/config, or else
    /// the service account of the pod in which firedrill runs.
    pub kubeconfig: Option<String>,
    /// The context in the kubeconfig file. Default: without `kubeconfig`, `FIREDRILL_KUBE_CONTEXT`, or else the current
    /// context.
    pub context: Option<String>,
    /// The container that runs the node's process. Default: the pod's annotated default container, else the one that
    /// declares a port of `ports`, else the first.
    pub container: Option<String>,
    /// The label that contains the zone, on the pod or else on its Kubernetes node. Default:
    /// topology.kubernetes.io/zone.
    #[serde(default = "zone_label_default")]
    pub zone_label: String,
    /// The zones of nodes without such a label, such as {etcd-0: dc1, etcd-1: dc2}.
    #[serde(default)]
    pub zones: BTreeMap<String, String>,
    /// Ports for clients by name, such as {client: 2379}, or by group or node, such as {client: {api: 8080}}.
    #[serde(default)]
    pub ports: BTreeMap<String, ContainerPort>,
    /// How clients reach the pods: `direct`, `port-forward` (through the API server), or `auto`, which takes `direct`
    /// if a pod's address answers. Default: `auto`.
    #[serde(default)]
    pub clients: PodClients,
    /// When a node counts as ready. In addition to the cluster's own readiness check, this port must accept
    /// connections. Default: the port of the node's group, or else the one that the clients use, with a `timeout` of
    /// 60s.
    #[serde(default = "ready_default")]
    pub ready: Ready,
    /// The agent's image, as the Kubernetes nodes pull it. Build it with `firedrill image`. Required for network
    /// faults, crashes, pauses and `replace: false`. Without it, `kill` begins with SIGTERM.
    pub agent_image: Option<String>,
    /// Commands for faults that the Kubernetes API does not support: `machine-off`, `machine-cut`, and
    /// `datacenter-loss` with `how: nodes`.
    #[serde(default)]
    pub node_commands: NodeCommands,
    /// Whether faults may taint or cordon Kubernetes nodes although the cluster has a descheduler, which then evicts
    /// the pods of all teams from them. Default: false.
    #[serde(default)]
    pub allow_descheduler: bool,
    /// How long the cluster takes to notice that a Kubernetes node is lost. A silent pod stays ready for this time.
    /// Default: that of the cluster's version, 50s since 1.32 and 40s before.
    pub node_monitor_grace_period: Option<Span>,
    /// When to pull the agent's image: `Always`, `IfNotPresent` or `Never`. Default: `IfNotPresent`.
    #[serde(default)]
    pub image_pull_policy: PullPolicy,
}

/// How clients connect to pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PodClients {
    /// Directly if the pods' addresses are reachable, or else through port forwarding.
    #[default]
    Auto,
    /// Directly to the pods' addresses. firedrill must run in the cluster, or have a route to its network.
    Direct,
    /// Through port forwarding by the API server, whose failures then affect clients, too. Faults cannot isolate
    /// clients in this mode.
    PortForward,
}

/// When to pull an image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum PullPolicy {
    /// Always pull the image.
    Always,
    /// Pull the image only if the Kubernetes node does not have it.
    #[default]
    IfNotPresent,
    /// Never pull the image. The Kubernetes node must have it already.
    Never,
}

fn ready_default() -> Ready {
    Ready { timeout: Span::secs(60), ..Ready::default() }
}

const DEFAULT_NAMESPACE: &str = "default";

fn namespace_default() -> String {
    DEFAULT_NAMESPACE.into()
}

fn zone_label_default() -> String {
    "topology.kubernetes.io/zone".into()
}
