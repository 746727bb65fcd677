//! Nodes as pods of a running Kubernetes cluster. firedrill installs nothing in the cluster: agents join pods as
//! ephemeral containers, and exit after the drill.
//!
//! Invariant: firedrill changes only what the conditions require. Each change is reverted by [`Target::stop`], by the
//! end of the agents' streams or leases, or by the controller that replaces a deleted pod.
//!
//! Not done here: scheduling faults, knowing the nodes' software, and deploying the system.

mod admission;
mod agent;
mod backends;
mod calls;
mod chosen;
mod cluster;
mod concerned;
mod confinement;
mod connection;
mod controller;
mod discover;
mod ending;
mod exit_cause;
#[cfg(test)]
mod fake;
mod forward;
mod guest_faults;
mod guests;
mod heartbeat;
mod job;
mod kubeconfig;
mod life;
mod login;
mod logs;
mod machines;
mod manifest;
mod member;
mod news;
mod noticing;
mod objects;
mod ownership;
mod placing;
mod pod;
mod pod_agents;
mod pod_resources;
mod prove;
pub mod provider;
mod reach;
mod restore;
mod rights;
mod runner_pod;
mod running_drills;
mod setting;
mod shared_change;
mod spare;
mod standing;
mod survey;
mod sweep;
mod trial;
mod up;
mod watching;
mod within;
mod zones;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all, try_join_all};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub use admission::AgentImage;
pub use chosen::{Chosen, Pods};
pub use cluster::Which;
pub use controller::Kind;
pub use forward::Clients;
pub use heartbeat::{MONITOR_LEASE, is_api_server_up};
pub use job::{Job, KEPT};
pub use kubeconfig::{describe_cluster, login_program};
pub use machines::{Commands, Pair};
pub use manifest::{CONFIG, Key, SCENARIO, Scheduled, cron_job, rbac};
pub use pod_resources::PodResources;
pub use provider::KubernetesProvider;
pub use restore::revert_all;
pub use restore::{Restore, What};
pub use rights::Need;
pub use running_drills::running_drills;
pub use survey::{Survey, survey};
pub use sweep::{Swept, sweep};

use firedrill_agent::control::{NodeAddresses, cannot_shape};
use firedrill_agent::network::probe::Prober;
use firedrill_check::inventory::{AddressBook, Inventory, NodeId};
use firedrill_core::condition::{Closed, Condition, Life};
use firedrill_target::handle::Handle;
use firedrill_target::{News, Notice, Proof, Refused, Target, TargetError, managed};
use life::Context;
use member::Member;
use up::RunningTarget;

/// How long the cluster may take to report that agents have exited, in addition to the lease of an agent that the
/// runner never connected to. A shorter time would cause false warnings about leftover agents when a kubelet is busy.
const LEAVING: Duration = Duration::from_secs(15);

/// The settings of a drill on this target.
#[derive(Debug, Clone)]
pub struct Options {
    /// The run's id.
    pub run: String,
    /// The run's folder. The nodes' logs go to `nodes/NAME.log` in it at the end.
    pub folder: PathBuf,
    /// The cluster and its namespace.
    pub cluster: Which,
    /// Selects the pods that are the nodes, and their zones.
    pub pods: Pods,
    /// The nodes and their zones at planning time.
    pub nodes: Vec<(NodeId, String)>,
    /// Whether clients reach the nodes through the API server, as planned.
    pub forwarded: bool,
    /// The nodes' ports, by name.
    pub ports: BTreeMap<String, u16>,
    /// The port that accepts connections once a node is ready.
    pub ready_port: Option<u16>,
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
    /// The user's commands for machines, for faults that the Kubernetes API cannot inject.
    pub commands: Commands,
    /// The firedrill binary that starts these commands.
    pub guard: Option<PathBuf>,
}

impl Options {
    /// The ports on which a live pod accepts connections: the ready port if there is one, else all known ports.
    fn answering_ports(&self) -> Vec<u16> {
        match self.ready_port {
            Some(port) => vec![port],
            None => self.ports.values().copied().collect(),
        }
    }
}

/// Why this target cannot apply a condition, and which alternatives exist.
pub fn cannot(condition: &Condition) -> Option<String> {
    condition.load.has_limits().then(|| {
        "a pod's limits are its controller's, and the cluster would make its container anew for \
         others; load it (cpu-stress, memory-stress), or use target docker, which can limit"
            .to_string()
    })
}

/// Whether a condition needs an agent in the node's pod.
pub fn needs_agent(condition: &Condition) -> bool {
    is_wired(condition) || joins_processes(condition)
}

/// Whether a condition works better with an agent in the node's pod, but also works without one.
fn wants_agent(condition: &Condition) -> bool {
    condition.life == Life::Killed
}

/// Whether a condition needs a network agent in every pod.
fn is_wired(condition: &Condition) -> bool {
    !condition.links.is_healthy() || !condition.dns.is_healthy()
}

/// Whether a condition needs an agent among the node's processes.
fn joins_processes(condition: &Condition) -> bool {
    let Condition { life, load, disk, clock, .. } = condition;
    let inside = !load.is_healthy() || !disk.is_healthy() || !clock.is_none();
    matches!(life, Life::Crashed | Life::Paused) || inside
}

/// Whether a condition ends the pod, by deletion or eviction.
fn ends(condition: &Condition) -> bool {
    condition.life >= Life::Evicted || condition.machine.evicts()
}

/// Whether a condition deletes the pod.
fn deletes(condition: &Condition) -> bool {
    matches!(condition.life, Life::Stopped | Life::Killed)
}

/// Whether a condition cordons every machine of a zone.
fn closes(condition: &Condition) -> bool {
    condition.machine.closed == Closed::Zone
}

/// The Kubernetes target.
#[derive(Debug)]
pub struct Kubernetes {
    options: Options,
    handle: Handle<RunningTarget>,
}

impl Kubernetes {
    /// Creates a target. Does not connect to the cluster yet.
    pub fn new(options: Options) -> Kubernetes {
        Kubernetes { options, handle: Handle::new() }
    }

    async fn bring_up(&self) -> Result<Inventory, TargetError> {
        let options = &self.options;
        let cluster = cluster::connect(&options.cluster).await?;
        let found = discover::find(&cluster, &options.pods, options.upcoming.iter().any(closes));
        let discover::Discovered { nodes: found, machines, selector, .. } =
            found.await.map_err(Refused::into_error)?;
        managed::as_planned(&options.nodes, found.iter().map(|f| (&f.node, &f.zone)))?;
        let runner = runner_pod::RunnerPod::find(&cluster).await?;
        let prober = Prober::bind()
            .map_err(|e| TargetError::Other(format!("no socket to measure links with: {e}")))?;
        let addresses = NodeAddresses::default();
        for found in &found {
            addresses.record(&found.node, &found.state.addresses);
        }
        match options.forwarded {
            true => tracing::warn!("{}", forward::WARNING),
            false => tracing::info!("{}", forward::DIRECT),
        }
        let (agents, new_agents) = mpsc::unbounded_channel();
        let member = |f: discover::Found| (f.node.clone(), Member::new(f.node, f.zone, f.state));
        let up = Arc::new(RunningTarget {
            with: Context {
                pods: cluster.pods(),
                evictions: cluster.evictions(),
                events: cluster.events(),
                options: options.clone(),
                notices: self.handle.notices.clone(),
                agents,
                guests: Default::default(),
            },
            began: tokio::time::Instant::now(),
            board: Mutex::new(Some(Arc::new(news::Board::begin(
                cluster.clone(),
                options.run.clone(),
            )))),
            cluster,
            pinned: cluster::pinned(&options.cluster),
            held: machines::Held::none(options.guard.clone(), options.ready_timeout),
            steered: Default::default(),
            members: found.into_iter().map(member).collect(),
            addresses,
            forwards: Default::default(),
            reach: Default::default(),
            book: self.handle.book(),
            machines: machines.unwrap_or_default(),
            selector,
            wired: AtomicBool::new(false),
            prober,
            ending: CancellationToken::new(),
            watching: CancellationToken::new(),
            blind: Default::default(),
            runner,
            stop_requested: AtomicBool::new(false),
        });
        self.handle.begin(up.clone());
        watching::watch(up.clone(), new_agents);
        watching::beside(&up, noticing::endpoints(up.clone(), up.cluster.endpoint_slices()));
        watching::beside(&up, up.clone().check_settings());
        if !up.machines.is_empty() {
            watching::beside(&up, noticing::machines(up.clone(), up.cluster.machines()));
        }
        up.begin().await?;
        up.inventory().await
    }

    /// Starts an agent in every pod if any condition affects any node's network: a link is measured from both ends.
    async fn get_ready(&self, upcoming: BTreeMap<NodeId, Condition>) -> Result<(), TargetError> {
        let up = self.handle.up()?;
        for (node, condition) in &upcoming {
            let member = up.member(node)?;
            let known = member.state.lock().await;
            if ends(condition)
                && let Some(why) = pod::never_returns(&known.now)
            {
                return Err(member.failed(why));
            }
        }
        let wired = upcoming.values().any(is_wired);
        let joining = self.options.upcoming.iter().filter(|condition| joins_processes(condition));
        let takes = joining.map(within::capabilities).max_by_key(|all| all.len()).unwrap_or(&[]);
        let seized = self
            .options
            .upcoming
            .iter()
            .any(|condition| matches!(condition.life, Life::Crashed | Life::Paused));
        up.wired.store(wired, Ordering::Release);
        let agents = up.members.values().map(|member| async {
            let condition = upcoming.get(&member.id).cloned().unwrap_or_default();
            let mut known = member.state.lock().await;
            member.look(&mut known);
            if wired {
                let agent = member.agent(&up.with, &mut known).await?;
                // The agent reports this when it starts, which is before the first fault.
                if let Some(why) = cannot_shape(&condition, &agent.hello.shaping) {
                    return Err(member.failed(why));
                }
                let place = known.place();
                known.node_network.record_dns_baseline(&place, &condition.dns).await;
            }
            known.takes = takes;
            if wants_agent(&condition) {
                member.arm(&up.with, &mut known).await;
            }
            // In a joined condition, a kill hides a pause. So a node that will be killed may have to be paused, too.
            if joins_processes(&condition) || seized && condition.life > Life::Running {
                member.insider(&up.with, &mut known).await?;
            }
            Ok(())
        });
        try_join_all(agents).await.map(drop)
    }

    async fn take_down(&self) -> Vec<String> {
        let Some(up) = self.handle.end() else { return vec![] };
        up.ending.cancel();
        let not_given_back = up.give_back().await;
        let left = up.members.values().map(|member| async {
            let mut known = member.state.lock().await;
            member.look(&mut known);
            let lives = member.live(&up.with, &mut known, Life::Running).await;
            known.node_network.remove_agent();
            known.insider = None;
            known.sidecar_agents.clear();
            if let Err(e) = lives {
                tracing::warn!("{e}"); // the agent has exited, and its faults ended with it
            }
            member.emptied(&up, up.with.options.lease + LEAVING).await
        });
        let guests = up.with.guests.all();
        let gone = guests.iter().map(|guest| async {
            guest.state.lock().await.node_network.remove_agent();
            guest.emptied(&up, up.with.options.lease + LEAVING).await
        });
        let (left, gone) = tokio::join!(join_all(left), join_all(gone));
        let left = left.into_iter().chain(gone).flatten().chain(not_given_back).collect();
        logs::save(&up).await;
        let board = up.board.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(board) = board {
            news::Board::end(board).await;
        }
        up.watching.cancel();
        left
    }
}

/// Whether clients reach the nodes through the API server.
async fn is_forwarded(clients: Clients, found: &[discover::Found], ports: &[u16]) -> bool {
    let at = |f: &discover::Found| -> Vec<SocketAddr> {
        let all = f.state.addresses.iter();
        all.flat_map(|a| ports.iter().map(|port| SocketAddr::new(*a, *port))).collect()
    };
    match clients {
        Clients::Direct => false,
        Clients::Forward => true,
        Clients::Auto => {
            let all: Vec<SocketAddr> = found.iter().flat_map(at).collect();
            !forward::any_answers(&all).await
        }
    }
}

impl Target for Kubernetes {
    fn inventory(&self) -> Inventory {
        managed::inventory(&self.options.nodes)
    }

    fn keep_addresses(&self, book: AddressBook) {
        self.handle.keep_addresses(book);
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        async move {
            let began = self.bring_up().await;
            if began.is_err() {
                self.take_down().await;
            }
            began
        }
        .boxed()
    }

    fn prepare(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        self.get_ready(upcoming).boxed()
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        self.handle.notices()
    }

    fn restores<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<firedrill_target::Restore>> {
        async move {
            // `apply` reports this error.
            let Ok(up) = self.handle.up() else { return vec![] };
            match up.member(node) {
                Ok(member) => up.restores(member, condition).await,
                Err(_) => vec![],
            }
        }
        .boxed()
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        async move { self.handle.up()?.apply(node, condition).await }.boxed()
    }

    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof> {
        let proof = async {
            let up = self.handle.up()?;
            Ok::<_, TargetError>(up.prove(up.member(node)?).await)
        };
        proof.map(|proof| proof.unwrap_or_else(Proof::from)).boxed()
    }

    fn zones(&self) -> BTreeMap<NodeId, String> {
        let Ok(up) = self.handle.up() else { return BTreeMap::new() };
        up.members.values().map(|member| (member.id.clone(), member.settle())).collect()
    }

    fn absent_nodes(&self) -> Vec<NodeId> {
        let Ok(up) = self.handle.up() else { return vec![] };
        let absent = up.members.values().filter(|member| member.now.borrow().uid.is_empty());
        absent.map(|member| member.id.clone()).collect()
    }

    fn stop_request(&self) -> Option<String> {
        let requested = self.handle.up().is_ok_and(|up| up.stop_requested.load(Ordering::Acquire));
        requested.then(|| "stopped by `firedrill heal --cluster-of --force`".into())
    }

    fn announce(&self, news: &News) {
        if let Ok(up) = self.handle.up() {
            concerned::announce(&up, news);
        }
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        self.take_down().boxed()
    }
}
