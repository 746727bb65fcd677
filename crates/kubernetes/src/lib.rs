//! Nodes as pods of a running Kubernetes cluster. firedrill installs nothing in the cluster: agents join pods as
//! ephemeral containers, and exit after the drill.
//!
//! Invariant: firedrill changes only what the conditions require. Each change is reverted by [`Target::stop`], by the
//! end of the agents' streams or leases, or by the controller that replaces a deleted pod.
//!
//! Not done here: scheduling faults, knowing the nodes' software, and deploying the system.
//!
//! The agents and proofs are those of the Docker target (`firedrill_platform::agents`). This crate adds
//! how an agent gets into a pod, and how pods
//! are replaced. A "node" is a member of the drilled system. In names, a Kubernetes node is a `machine`, as in the
//! keys of conditions and journals.
//!
//! Each module uses only those in later rows.
//!
//! | module | content |
//! |---|---|
//! | `planning` | creates the target from a scenario, and checks that it can run the plan |
//! | `drill` | the target of a running drill |
//! | `relays` | pods that forward clients to the address of a Service |
//! | `job` | drills that run in the cluster |
//! | `faults` | applies the faults |
//! | `clients` | how clients reach the nodes |
//! | `cleanup` | finds other drills, and reverts what a dead runner has left |
//! | `agents` | starts agents in pods, and finds out what the cluster lets them do |
//! | `nodes` | the nodes during a drill |
//! | `changes` | changes Kubernetes nodes, controllers and the images of pods, and marks them for their restore |
//! | `discovery` | finds the pods that are the nodes, their zones, and the names by which they call each other |
//! | `api` | the connection to the API server |
//! | `error` | errors and their wording |
//! | `permissions` | the permissions that a drill needs, and roles for them |
//! | `objects` | the objects of the API, and what they say about pods |

mod agents;
mod api;
mod changes;
mod cleanup;
mod clients;
mod discovery;
mod drill;
mod error;
mod faults;
mod job;
mod nodes;
mod objects;
mod permissions;
mod planning;
mod relays;

use std::path::PathBuf;
use std::time::Duration;

pub use agents::admission::AgentImage;
pub use agents::pod_resources::PodResources;
pub use api::cluster::{Which, pinned};
pub use api::kubeconfig::{CONTEXT_VARIABLE, describe_cluster, login_program};
pub use changes::controller::Kind;
pub use changes::machines::{CommandPair, Commands};
pub use cleanup::restore::revert_all;
pub use cleanup::restore::{Restore, What};
pub use cleanup::running_drills::running_drills;
pub use cleanup::sweep::{Swept, sweep};
pub use clients::entry_point::EntryPoint;
pub use clients::forward::ClientAccess;
pub use clients::ports::{PortNumbers, Ports};
pub use discovery::components::components;
pub use drill::target::Kubernetes;
pub use error::{JobError, RestoreError};
pub use job::claims::{Claim, ClaimReader, claims};
pub use job::generators::GeneratorPods;
pub use job::heartbeat::{MONITOR_LEASE, is_api_server_up};
pub use job::manifest::{
    CONFIG_PATH, DrillManifest, JOB_NAME, JOB_TIME_ZONE, SCENARIO_PATH, START_DEADLINE, SecretKey,
    cron_job, rbac,
};
pub use job::{JOB_RETENTION, Job};
pub use objects::selection::{PodSelection, PodSelector, PodSource};
pub use permissions::Permission;
pub use planning::provider;
pub use planning::provider::KubernetesProvider;
pub use planning::survey::{FaultNeeds, Needs, Survey, survey};

use firedrill_agent::control::ProcessFaults;
use firedrill_core::condition::{Closed, Condition, Life};
use firedrill_record::inventory::NodeId;

/// The settings of a drill on this target.
#[derive(Debug, Clone)]
pub struct Options {
    /// The run's id.
    pub run: String,
    /// The nodes' logs go to `nodes/NAME.log` in this folder at the end. `None`: they are not saved.
    pub log_folder: Option<PathBuf>,
    /// Whether errors may quote them.
    pub quotes_logs: bool,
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
    /// How long the cluster takes to notice that a Kubernetes node is lost.
    pub grace_period: Duration,
    /// The nodes that a runbook may stop or start.
    pub fenced: std::collections::BTreeSet<NodeId>,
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
    // Without an agent, the kubelet gives a pod that stays down its whole grace period.
    matches!(condition.life, Life::Crashed | Life::Paused)
        || condition.stays_down
        || !process_faults(condition).is_healthy()
}

/// The faults of a condition that the agent among the node's processes holds. The cluster itself limits the CPUs.
fn process_faults(condition: &Condition) -> ProcessFaults {
    let mut faults = ProcessFaults::from(condition);
    faults.load.cpu_limit = None;
    faults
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

/// Whether a condition keeps new pods off every Kubernetes node of a zone.
fn closes_zone(condition: &Condition) -> bool {
    condition.machine.closed == Closed::Zone
}
