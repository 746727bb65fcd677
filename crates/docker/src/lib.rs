//! Drills containers of a Docker engine: a Compose project that the drill creates, or containers that are already
//! running.
//!
//! Invariant: firedrill does not modify running containers, except to inject faults. Each fault is reverted by
//! [`Target::stop`], by the end of the agents' streams, or by the steps that [`Target::restores`] returns.
//!
//! This module does not schedule faults, and does not know which software the nodes run.

mod ability;
mod address;
mod agent_image;
mod attached;
mod beside;
mod bypass;
mod client_agent;
mod compose;
mod compose_output;
mod crash;
mod discover;
mod engine;
mod errand;
mod events;
mod host;
pub mod image;
mod isolate;
mod kernel;
mod left;
mod leftover;
mod logs;
mod member;
mod mentions;
mod moves;
mod occupied;
mod ports;
mod prove;
mod provider;
mod ready;
pub mod registry;
mod resource_faults;
pub mod restore;
mod route;
mod ssh;
mod subnet;
mod survey;
mod up;
mod within;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub use ability::{cannot, shaping};
pub use address::described;
pub use agent_image::load;
pub use compose::Compose;
pub use discover::{Which, Zones};
pub use kernel::kernel;
pub use leftover::{PROJECT_PREFIX, sweep};
pub use moves::Moves;
pub use ports::PortNumber;
pub use provider::{DockerProvider, project_of};
pub use restore::revert;
pub use survey::{Survey, survey};

use bypass::Bypasses;
use discover::{Found, State};
use engine::Pin;
use firedrill_agent::control::{Agent, NodeAddresses, ProcessFaults, is_shaped};
use firedrill_agent::network::probe::Prober;
use firedrill_agent::network::protocol::Shaping;
use firedrill_check::inventory::{AddressBook, Inventory, NodeId};
use firedrill_core::condition::{Condition, Life};
use firedrill_target::handle::Handle;
use firedrill_target::{Notice, Proof, Restore, Target, TargetError, managed};
use host::Host;
use left::Left;
use member::{Context, Member, NodeState};
use restore::What;
use route::Route;
use up::RunningTarget;

/// How long a container without a limit of its own may take to stop, as with `docker stop`.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The containers to drill, and the settings for them.
#[derive(Debug, Clone)]
pub struct Options {
    /// The run's ID. All helper containers have it as a label.
    pub run: String,
    /// The run's folder. At the end, the nodes' logs are written to `nodes/NAME.log` in it.
    pub folder: PathBuf,
    /// The engine's address, if it differs from the one that the environment sets.
    pub engine: Option<String>,
    /// The Compose project to create, and whether to keep it after the drill.
    pub compose: Option<(Compose, bool)>,
    /// Selects the containers that are nodes.
    pub which: Which,
    /// Sets the nodes' zones.
    pub zones: Zones,
    /// The nodes in the plan, with their zones.
    pub nodes: Vec<(NodeId, String)>,
    /// The nodes' ports, by name.
    pub ports: BTreeMap<String, PortNumber>,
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
}

impl Options {
    /// Whether containers may exit with code 0 while the project starts. They may if the drill starts the project and
    /// the user named no services.
    fn may_end(&self) -> bool {
        self.compose.as_ref().is_some_and(|(compose, _)| compose.all)
    }

    /// How long a container may take to end after a stop request.
    fn grace_period(&self, container: &State) -> Duration {
        self.stop_timeout.or(container.stop_timeout).unwrap_or(STOP_TIMEOUT)
    }
}

/// Returns the nodes with their zones, and notes on the containers that are not nodes. Changes nothing.
pub async fn nodes(
    engine: Option<&str>,
    compose: Option<&Compose>,
    which: &Which,
    zones: &Zones,
) -> Result<(Vec<(NodeId, String)>, Vec<String>), TargetError> {
    if let (Some(compose), Which::Project { services, .. }) = (compose, which) {
        let all = compose.services()?;
        let joining = all.iter().filter(|_| compose.all);
        let notes = joining.filter_map(|s| Some(discover::not_a_node(&s.name, s.joins.as_ref()?)));
        return Ok((discover::planned(&all, services, zones)?, notes.collect()));
    }
    let api = engine::connect(engine).await?;
    let (found, notes) = discover::find_all(&api, which, zones).await?;
    Ok((found.into_iter().map(|found| (found.node, found.zone)).collect(), notes))
}

/// Fails if a port is set for a service that has no node.
pub fn check_ports(
    ports: &BTreeMap<String, PortNumber>,
    nodes: &Inventory,
) -> Result<(), TargetError> {
    ports::check(ports, &nodes.ids().collect::<Vec<_>>())
}

/// The Docker target.
#[derive(Debug)]
pub struct Docker {
    options: Options,
    handle: Handle<RunningTarget>,
    /// Identifies the engine for restore steps, which another process may carry out.
    pin: OnceLock<Pin>,
}

impl Docker {
    /// Returns a target with these options. It does not contact the engine yet.
    pub fn new(options: Options) -> Docker {
        Docker { options, handle: Handle::new(), pin: OnceLock::new() }
    }

    async fn bring_up(&self) -> Result<Inventory, TargetError> {
        let options = &self.options;
        let api = engine::connect(options.engine.as_deref()).await?;
        let since = engine::now(&api).await;
        let image = agent_image::ensure(&api, &options.binary, &options.run).await?;
        if let (Some((compose, _)), Which::Project { project, .. }) =
            (&options.compose, &options.which)
        {
            let isolated = compose.isolated().await?;
            let (compose, project, guard) =
                (compose.clone(), project.clone(), options.binary.clone());
            blocking(move || compose.up(&project, &isolated, &guard)).await?;
        }
        let found = discover::find(&api, &options.which, &options.zones).await?;
        managed::as_planned(&options.nodes, found.iter().map(|f| (&f.node, &f.zone)))?;
        let addresses = NodeAddresses::default();
        for found in &found {
            addresses.record(&found.node, &found.state.addresses);
            addresses.record_hardware(&found.node, &found.state.hardware);
        }
        let host = Host::of(&api, options.engine.as_deref()).await;
        let bypasses = Bypasses::default();
        bypasses.add_host(host.map_err(|e| TargetError::Other(engine::words(&e)))?.addresses);
        let prober = Prober::bind().map_err(|e| {
            TargetError::Other(format!("cannot open a socket to measure links: {e}"))
        })?;
        let (agents, new_agents) = mpsc::unbounded_channel();
        let ports = ports::of_nodes(&options.ports, &found);
        let member = |found: Found| {
            let own = ports.get(&found.node).cloned().unwrap_or_default();
            (found.node.clone(), Member::new(found, own))
        };
        let up = Arc::new(RunningTarget {
            with: Context {
                api,
                options: options.clone(),
                image,
                route: Route::to(options.engine.as_deref()),
                notices: self.handle.notices.clone(),
                agents,
            },
            members: found.into_iter().map(member).collect(),
            ports,
            addresses,
            bypasses,
            book: self.handle.book(),
            begun: AtomicBool::new(false),
            since,
            prober,
            ending: CancellationToken::new(),
        });
        self.handle.begin(up.clone());
        let began = up.begin().await;
        match began {
            Ok(()) => {
                up.begun.store(true, Ordering::Release);
                events::watch(up.clone(), new_agents);
                ready::find_served(&up);
                Ok(up.inventory().await)
            }
            Err(why) => {
                drop(up);
                self.take_down().await;
                Err(why)
            }
        }
    }

    async fn take_down(&self) -> Vec<String> {
        let Some(up) = self.handle.end() else { return self.compose_down().await };
        up.ending.cancel();
        let kept = match &self.options.compose {
            Some((_, keep)) => *keep,
            None => true,
        };
        let mut left = vec![];
        for member in up.members.values() {
            let mut known = member.state.lock().await;
            known.node_network.remove_agent();
            known.asked = ProcessFaults::default();
            if kept && let Err(why) = member.suffer(&up.with, &mut known).await {
                tracing::warn!("{why}"); // the journal still lists the remaining changes
            }
            known.within.forget();
            if kept && let Err(e) = member.live(&up.with, &mut known, Life::Running).await {
                if known.is_somebody_elses(&up.with.api).await {
                    tracing::warn!("{e}");
                    continue;
                }
                let what = self.what(known.life, &known.now, None);
                let by_hand = what.map(|what| format!("{} ({e})", self.restore(what).by_hand()));
                left.extend(by_hand);
            }
        }
        // A drill that is interrupted during its start may have requests pending at the engine.
        let patience =
            if up.begun.load(Ordering::Acquire) { Duration::ZERO } else { restore::UNDERWAY };
        if let Err(why) = restore::remove_helpers(&up.with.api, &self.options.run, patience).await {
            left.push(format!("{} ({why})", self.helpers().by_hand()));
        }
        // Only the removal of the drill's own containers has to wait for the logs.
        logs::save(&up).await;
        left.extend(self.compose_down().await);
        left
    }

    async fn compose_down(&self) -> Vec<String> {
        let (Some((compose, false)), Which::Project { project, .. }) =
            (&self.options.compose, &self.options.which)
        else {
            return vec![];
        };
        let compose = compose.clone();
        let settled = blocking(move || {
            compose.settle();
            Ok(())
        });
        if let Err(e) = settled.await {
            tracing::warn!("{e}");
        }
        let down = self.restore(self.project(project));
        let by_hand = down.by_hand();
        match tokio::task::spawn_blocking(move || revert(&down)).await {
            Ok(Ok(_)) => vec![],
            Ok(Err(why)) => vec![format!("{by_hand} ({why})")],
            Err(e) => vec![format!("{by_hand} (a thread panicked: {e})")],
        }
    }

    /// How to remove the Compose project that the drill created.
    fn project(&self, project: &str) -> What {
        What::Project { project: project.to_string(), runner: std::process::id() }
    }

    fn restore(&self, what: What) -> restore::Restore {
        let engine = self.options.engine.clone();
        let pin = self.pin.get_or_init(|| engine::pin_blocking(engine.as_deref())).clone();
        restore::Restore { engine, pin: Some(pin), what }
    }

    fn helpers(&self) -> restore::Restore {
        self.restore(What::Helpers { run: self.options.run.clone(), runner: std::process::id() })
    }

    /// How to remove the devices of an agent that shapes traffic with netem. They remain if the agent is killed.
    fn devices(
        &self,
        up: &RunningTarget,
        condition: &Condition,
        known: &NodeState,
    ) -> Option<What> {
        let netem = |agent: &Arc<Agent>| agent.hello.shaping == Shaping::Netem;
        // Assume netem for an agent that has not started yet.
        let stays = is_shaped(condition) && known.node_network.agent.as_ref().is_none_or(netem);
        stays.then(|| What::Devices {
            container: known.now.container.clone(),
            name: known.now.name.clone(),
            run: self.options.run.clone(),
            image: up.with.image.clone(),
        })
    }

    /// How to revert a change to the node's life.
    fn what(&self, life: Life, now: &State, left: Option<Left>) -> Option<What> {
        let (container, name) = (now.container.clone(), now.name.clone());
        let grace = match life {
            Life::Running => return None,
            Life::Paused => return Some(What::Unpause { container, name }),
            Life::Crashed | Life::Killed => Duration::ZERO,
            Life::Evicted | Life::Stopped => self.options.grace_period(now),
        };
        let grace_ms = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        Some(What::Start { container, name, grace_ms, left })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, TargetError> + Send + 'static,
) -> Result<T, TargetError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|e| Err(TargetError::Other(format!("a thread panicked: {e}"))))
}

impl Target for Docker {
    fn inventory(&self) -> Inventory {
        managed::inventory(&self.options.nodes)
    }

    fn restores_start(&self) -> Vec<Restore> {
        let mut all = vec![Restore::from(self.helpers())];
        if let (Some((_, false)), Which::Project { project, .. }) =
            (&self.options.compose, &self.options.which)
        {
            all.push(Restore::from(self.restore(self.project(project))));
        }
        all
    }

    fn restores<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Restore>> {
        async move {
            let Ok(up) = self.handle.up() else { return vec![] };
            let Ok(member) = up.member(node) else { return vec![] };
            let mut known = member.state.lock().await;
            let left = known.leave(&up.with.api, condition.life).await;
            let life = left.and_then(|left| self.what(condition.life, &known.now, left));
            let devices = self.devices(&up, condition, &known);
            let limits = up.limits_to_give_back(member, &mut known, condition).await;
            let what = life.into_iter().chain(devices).chain(limits);
            what.map(|what| Restore::from(self.restore(what))).collect()
        }
        .boxed()
    }

    fn keep_addresses(&self, book: AddressBook) {
        self.handle.keep_addresses(book);
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        self.bring_up().boxed()
    }

    fn prepare(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        async move {
            let up = self.handle.up()?;
            up.refuse_done(&upcoming).await?;
            let ready = upcoming.into_iter().filter_map(|(node, condition)| {
                let member = up.members.get(&node)?;
                let up = &up;
                Some(async move {
                    let mut known = member.state.lock().await;
                    member.prepare(&up.with, &mut known, &condition).await;
                    let place = known.place();
                    known.node_network.record_dns_baseline(&place, &condition.dns).await;
                })
            });
            // If this is interrupted, requests may still be pending at the engine.
            up.begun.store(false, Ordering::Release);
            join_all(ready).await;
            up.begun.store(true, Ordering::Release);
            Ok(())
        }
        .boxed()
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        self.handle.notices()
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

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        self.take_down().boxed()
    }
}
