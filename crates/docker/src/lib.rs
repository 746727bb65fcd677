//! Drills containers of a Docker engine: a Compose project that the drill creates, or containers that are already
//! running.
//!
//! Invariant: firedrill does not modify running containers, except to inject faults. Each fault is reverted by
//! `Target::stop`, by the end of the agents' streams, or by the steps that `Target::restores` returns.
//!
//! This crate does not schedule faults, and does not know which software the nodes run.
//!
//! A node is a member with a name. Its container, process, address and namespaces can change during a drill.
//!
//! Each module uses only those in later rows.
//!
//! | module | content |
//! |---|---|
//! | `planning` | creates the target from a scenario, and checks that it can run the plan |
//! | `drill` | the target of a running drill |
//! | `faults` | applies the faults that need more than a signal or the network agent |
//! | `nodes` | the nodes during a drill |
//! | `clients` | how clients reach the nodes |
//! | `cleanup` | finds other drills, and reverts what a dead runner has left |
//! | `discovery` | finds the containers that are the nodes, and the services of a project |
//! | `registry` | pushes it |
//! | `compose` | the drill's own copy of a Compose project |
//! | `agents` | starts agents and helpers in containers of their own |
//! | `image` | builds the agent's image |
//! | `api` | the connection to the engine, and facts about its host |
//! | `error` | errors and their wording |

mod agents;
mod api;
mod cleanup;
mod clients;
mod compose;
mod discovery;
mod drill;
pub mod error;
mod faults;
pub mod image;
mod nodes;
mod planning;

pub mod registry;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

pub use agents::agent_image::load;
pub use api::PROJECT_PREFIX;
pub use cleanup::leftover::{project_of, sweep};
pub use cleanup::restore;
pub use cleanup::restore::revert;
pub use clients::ports::PortNumber;
pub use compose::Compose;
pub use discovery::components::components;
pub use discovery::discover::{Selector, Zones};
pub use drill::target::Docker;
pub use error::Error;
pub use nodes::scaling::Scaling;
pub use planning::provider::DockerProvider;

use discovery::discover::{ContainerState, DiscoveredNode};
use firedrill_core::condition::Drive;
use firedrill_record::inventory::NodeId;

/// How long a container without a limit of its own may take to stop, as with `docker stop`.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The containers to drill, and the settings for them.
#[derive(Debug, Clone)]
pub struct Options {
    /// The run's ID. All helper containers have it as a label.
    pub run: String,
    /// At the end, the nodes' logs are written to `nodes/NAME.log` in this folder. `None`: they are not saved.
    pub log_folder: Option<PathBuf>,
    /// Whether errors may quote them.
    pub quotes_logs: bool,
    /// The run's temporary folder, for backups and restored data.
    pub data: PathBuf,
    /// The certificates of the proxies, if the containers must get the authority of this run.
    pub decryption: Option<std::sync::Arc<firedrill_core::condition::decryption::Decryption>>,
    /// Whether the drill has a backup folder.
    pub has_backups: bool,
    /// Whether the nodes' traffic is searched for clear text.
    pub searches_links: bool,
    /// Set if containers may be added and removed during the drill.
    pub scaling: Option<Scaling>,
    /// The engine's address, if it differs from the one that the environment sets.
    pub engine: Option<String>,
    /// The Compose project of the drill, and how long that exists.
    pub compose: Option<(Compose, Lifetime)>,
    /// Selects the containers that are nodes.
    pub selector: Selector,
    /// Sets the nodes' zones.
    pub zones: Zones,
    /// The nodes in the plan, with their zones.
    pub nodes: Vec<(NodeId, String)>,
    /// The nodes' ports, by name.
    pub ports: BTreeMap<String, PortNumber>,
    /// The ports to which the drill's clients connect, each as its node and its name.
    pub needed_ports: Vec<(NodeId, String)>,
    /// The name of the port that accepts connections once a node is ready. A node without this port is ready when it
    /// runs, or if another of its ports has accepted connections, when that port does again.
    pub ready_port: String,
    /// How long a node may take to become ready.
    pub ready_timeout: Duration,
    /// How long a node may take to end after a stop request, before it is killed. `None`: the container's own limit.
    pub stop_timeout: Option<Duration>,
    /// How long an agent keeps its faults without a message from the runner.
    pub lease: Duration,
    /// The firedrill binary, from which the agent's image is built.
    pub binary: PathBuf,
    /// The nodes whose drives have faults, with those faults.
    pub drives: BTreeMap<NodeId, Drive>,
    /// The nodes that may die silently, so that clients reach their published ports through relays.
    pub relayed: std::collections::BTreeSet<NodeId>,
    /// The cold standbys that a step `start` names. `None`: the drill has no runbook, so all nodes must run.
    pub standbys: Option<std::collections::BTreeSet<NodeId>>,
}

/// When the Compose project of a drill starts and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// The drill starts it, and removes it.
    Temporary,
    /// The drill starts it, and leaves it running.
    Kept,
    /// An earlier drill has started it, and this one leaves it running.
    Reused,
}

impl Options {
    /// Whether containers may exit with code 0 while the project starts. They may if the drill starts the project and
    /// the user named no services.
    fn allows_completion(&self) -> bool {
        self.compose.as_ref().is_some_and(|(compose, _)| compose.all_services)
    }

    /// Whether a step `start` has to start this node.
    fn is_standby(&self, node: &NodeId) -> bool {
        self.standbys.as_ref().is_some_and(|all| all.contains(node))
    }

    /// Whether a node need not run at first. The commands of a runbook may start any container that exists already.
    fn may_be_stopped(&self, node: &NodeId) -> bool {
        self.is_standby(node) || self.standbys.is_some() && self.compose.is_none()
    }

    /// How long a container may take to end after a stop request.
    fn grace_period(&self, container: &ContainerState) -> Duration {
        self.stop_timeout.or(container.stop_timeout).unwrap_or(STOP_TIMEOUT)
    }
}

/// A node, as planning sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedNode {
    /// Its name.
    pub id: NodeId,
    /// Its zone.
    pub zone: String,
    /// Its Compose service.
    pub service: Option<String>,
    /// The labels of its container.
    pub labels: BTreeMap<String, String>,
    /// The name of its container, if that exists already.
    pub container: Option<String>,
}

/// Returns the nodes, and notes on the containers that are not nodes. Changes nothing.
pub async fn nodes(
    engine: Option<&str>,
    compose: Option<&Compose>,
    selector: &Selector,
    zones: &Zones,
) -> Result<(Vec<PlannedNode>, Vec<String>), Error> {
    if let (Some(compose), Selector::Project { services, .. }) = (compose, selector) {
        let all = compose.services()?;
        let notes = if compose.all_services {
            all.iter()
                .filter_map(|s| Some(discovery::discover::not_a_node(&s.name, s.joins.as_ref()?)))
                .collect()
        } else {
            vec![]
        };
        return Ok((discovery::discover::planned(&all, services, zones)?, notes));
    }
    let api = api::engine::connect(engine).await?;
    let (found, notes, _) = discovery::discover::find_all(&api, selector, zones).await?;
    let planned = |DiscoveredNode { node, zone, state }| PlannedNode {
        id: node,
        zone,
        container: Some(state.name.clone()),
        service: state.service,
        labels: state.labels,
    };
    Ok((found.into_iter().map(planned).collect(), notes))
}
