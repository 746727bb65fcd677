//! Nodes as pods of a running Kubernetes cluster. firedrill installs nothing in the cluster: agents join pods as
//! ephemeral containers, and exit after the drill.
//!
//! Invariant: firedrill changes only what the conditions require. Each change is reverted by [`Target::stop`], by the
//! end of the agents' streams or leases, or by the controller that replaces a deleted pod.
//!
//! Not done here: scheduling faults, knowing the nodes' software, and deploying the system.
//!
//! The agents and proofs are those of the Docker target (`firedrill_target::agents`). This crate adds
//! how an agent gets into a pod, and how pods
//! are replaced. A "node" is a member of the drilled system. In names, a Kubernetes node is a `machine`, as in the
//! keys of conditions and journals.
//!
//! | concern | modules |
//! |---|---|
//! | from a scenario to a target | [`provider`], `components`, `target`, `running_target`, `context` |
//! | the API server | `cluster`, `site`, `connection`, `request_timeout`, `kubeconfig`, `login`, `objects` |
//! | planning | `selection`, `pod_identity`, `labels`, `discover`, `zones`, `survey` |
//! | what the cluster allows | `permissions`, `access_review`, `admission`, `shaping_probe` |
//! | a node's pod | `member`, `member_zone`, `pod`, `container_status`, `pod_watch`, `surge_pods`, `exit_cause` |
//! | agents | `agent`, `pod_agents`, `blockers`, `retries`, `network` |
//! | faults of pods | `lifecycle`, `termination`, `resource_faults`, `confinement`, `added_pods`, `added_pod_faults` |
//! | faults of traffic through Services | `service_traffic`, `node_services`, `masquerade` |
//! | faults of Kubernetes nodes and controllers | `cluster_faults`, `machines`, `controller`, `runner_pod` |
//! | changes that others share | `shared_change`, `setting`, `ownership`, `managers` |
//! | deploys | `versions`, `revisions`, `release_fields`, `pod_version`, `image_probe` |
//! | what the loss of a zone leaves running | `spared`, `host_names` |
//! | clients | `ports`, `routing`, `backends`, `entry_point`, `service_endpoints`, `forward` |
//! | clients at the address of a Service | `relays`, `relay_pod`, `relay_state`, `client_notices` |
//! | the sizes of groups | `pod_counts`, `group_sizes`, `autoscalers` |
//! | commands in pods | `execute` |
//! | evidence | `prove`, `detection_times`, `logs`, `events`, `event_objects` |
//! | cleanup after a killed drill | `restore`, `sweep`, `running_drills` |
//! | drills in the cluster | `manifest`, `pod_resources`, `job`, `heartbeat` |
//! | errors and their wording | `error` |

mod access_review;
mod added_pod_faults;
mod added_pods;
mod admission;
mod agent;
mod autoscalers;
mod backends;
mod blockers;
mod client_notices;
mod cluster;
mod cluster_faults;
mod components;
mod confinement;
mod connection;
mod container_status;
mod context;
mod controller;
mod detection_times;
mod discover;
mod entry_point;
mod error;
mod event_objects;
mod events;
mod execute;
mod exit_cause;
#[cfg(test)]
mod fake;
mod forward;
mod group_sizes;
mod heartbeat;
mod host_names;
mod image_probe;
mod job;
mod kubeconfig;
mod labels;
mod lifecycle;
mod login;
mod logs;
mod machines;
mod managers;
mod manifest;
mod masquerade;
mod member;
mod member_zone;
mod mesh;
mod network;
mod node_services;
mod objects;
mod ownership;
mod permissions;
mod pod;
mod pod_agents;
mod pod_counts;
mod pod_identity;
mod pod_resources;
mod pod_version;
mod pod_watch;
mod ports;
mod prove;
pub mod provider;
mod relay_pod;
mod relay_state;
mod relays;
mod release_fields;
mod request_timeout;
mod resource_faults;
mod restore;
mod retries;
mod revisions;
mod routing;
mod runner_pod;
mod running_drills;
mod running_target;
mod selection;
mod service_endpoints;
mod service_traffic;
mod setting;
mod shaping_probe;
mod shared_change;
mod site;
mod spared;
mod state_store;
mod surge_pods;
mod survey;
mod sweep;
mod target;
mod termination;
mod versions;
mod zones;

use std::path::PathBuf;
use std::time::Duration;

pub use admission::AgentImage;
pub use cluster::{Which, pinned};
pub use components::components;
pub use controller::Kind;
pub use entry_point::EntryPoint;
pub use error::{JobError, RestoreError};
pub use forward::ClientAccess;
pub use heartbeat::{MONITOR_LEASE, is_api_server_up};
pub use job::claims::{Claim, ClaimReader, claims};
pub use job::generators::GeneratorPods;
pub use job::{JOB_RETENTION, Job};
pub use kubeconfig::{CONTEXT_VARIABLE, describe_cluster, login_program};
pub use machines::{CommandPair, Commands};
pub use manifest::{
    CONFIG_PATH, DrillManifest, JOB_NAME, JOB_TIME_ZONE, SCENARIO_PATH, START_DEADLINE, SecretKey,
    cron_job, rbac,
};
pub use permissions::Permission;
pub use pod_resources::PodResources;
pub use ports::{PortNumbers, Ports};
pub use provider::KubernetesProvider;
pub use restore::revert_all;
pub use restore::{Restore, What};
pub use running_drills::running_drills;
pub use selection::{PodSelection, PodSelector, PodSource};
pub use survey::{FaultNeeds, Needs, Survey, survey};
pub use sweep::{Swept, sweep};
pub use target::Kubernetes;

use firedrill_core::condition::{Closed, Condition, Life};
use firedrill_record::inventory::NodeId;

/// The settings of a drill on this target.
#[derive(Debug, Clone)]
pub struct Options {
    /// The run's id.
    pub run: String,
    /// The run's folder. The nodes' logs go to `nodes/NAME.log` in it at the end.
    pub folder: PathBuf,
    /// The cluster, and the drill's own namespace.
    pub cluster: Which,
    /// Selects the pods that are the nodes, and their zones.
    pub pods: PodSelection,
    /// The nodes and their zones at planning time.
    pub nodes: Vec<(NodeId, String)>,
    /// Whether clients reach the nodes through the API server, as planned.
    pub forwarded: bool,
    /// The nodes' ports.
    pub ports: Ports,
    /// The Service or Ingress that the workload uses instead of the nodes.
    pub entry_point: Option<EntryPoint>,
    /// How long a node may take to become ready.
    pub ready_timeout: Duration,
    /// How long an agent keeps its faults without a message from the runner.
    pub lease: Duration,
    /// The agent's image. May be empty: planning refuses faults that need an agent without an image.
    pub agent_image: String,
    /// When the kubelet pulls the image: Always, IfNotPresent or Never.
    pub pull_policy: String,
    /// The condition that each fault may cause. They are not joined, because a joined condition hides capabilities
    /// that the weaker fault needs.
    pub upcoming: Vec<Condition>,
    /// Whether a fault may take a whole zone down.
    pub loses_zones: bool,
    /// Whether a check needs the traffic of the nodes.
    pub needs_traffic: bool,
    /// The user's commands for Kubernetes nodes, for faults that the Kubernetes API cannot inject.
    pub commands: Commands,
    /// The addresses of clients other than this process.
    pub other_clients: Vec<std::net::IpAddr>,
    /// How long a client waits for an operation.
    pub client_timeout: Duration,
    /// The groups whose autoscalers a check judges.
    pub scaled_groups: Vec<String>,
    /// The firedrill binary that starts these commands.
    pub guard: Option<PathBuf>,
}

/// Whether a condition needs an agent in the node's pod.
fn needs_agent(condition: &Condition) -> bool {
    needs_network_agent(condition) || needs_process_agent(condition)
}

/// Whether a condition works better with an agent in the node's pod, but also works without one.
fn prefers_agent(condition: &Condition) -> bool {
    condition.life == Life::Killed
}

/// Whether a condition needs a network agent in every pod.
fn needs_network_agent(condition: &Condition) -> bool {
    firedrill_agent::control::is_networked(condition)
}

/// Whether a condition must also affect the traffic through the Services of nodes.
fn needs_services(condition: &Condition) -> bool {
    !condition.links.is_healthy() || !condition.calls.is_empty()
}

/// Whether a condition needs an agent among the node's processes.
fn needs_process_agent(condition: &Condition) -> bool {
    let Condition { life, load, disk, clock, .. } = condition;
    let has_resource_faults = !load.is_healthy() || !disk.is_healthy() || !clock.is_none();
    matches!(life, Life::Crashed | Life::Paused) || has_resource_faults
}

/// Whether a condition ends the pod, by deletion or eviction.
fn terminates_pod(condition: &Condition) -> bool {
    condition.life >= Life::Evicted || condition.machine.evicts()
}

/// Whether a condition changes the node's controller.
fn changes_controller(condition: &Condition) -> bool {
    !condition.controller.is_healthy() || !condition.version.is_original()
}

/// Whether a condition deletes the pod.
fn deletes_pod(condition: &Condition) -> bool {
    matches!(condition.life, Life::Stopped | Life::Killed)
}

/// Whether a condition cordons every Kubernetes node of a zone.
fn cordons_zone(condition: &Condition) -> bool {
    condition.machine.closed == Closed::Zone
}
