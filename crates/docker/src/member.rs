//! A node: its container across restarts, and the agents that apply its faults.
//!
//! Invariant: `asked` is the condition that firedrill requested last. It stays the same when the container dies by
//! itself, because that death is a finding and firedrill does not repair it. If an agent is lost, firedrill starts a
//! new one, which applies the faults again. The time without faults is a lapse, and the next proof reports it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, PoisonError};
use std::time::Duration;

use bollard::Docker as Api;
use bollard::query_parameters::{
    KillContainerOptionsBuilder, StartContainerOptions, StopContainerOptionsBuilder,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::attached::Place;
use super::bypass::Counter;
use super::discover::{self, Found, State};
use super::engine::{is_so_already, words};
use super::left::Left;
use super::ports::Ports;
use super::restore;
use super::route::Route;
use super::survey::removed_at_end;
use super::within::Within;
use super::{Options, beside, crash};
use firedrill_agent::control::{self, Agent, NodeNetwork, ProcessFaults};
use firedrill_check::history::NodeEventKind;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::Life;
use firedrill_target::managed::NewAgent;
use firedrill_target::{Notice, TargetError};

/// How long the engine may take to complete a change after it has accepted the request.
const SETTLED: Duration = Duration::from_secs(10);
/// How long the engine may take to notice that a process has ended.
const NOTICED: Duration = Duration::from_millis(500);
/// The delay between two polls of the engine.
pub(super) const LOOK: Duration = Duration::from_millis(10);

/// One node of the drill.
#[derive(Debug)]
pub(super) struct Member {
    pub id: NodeId,
    pub zone: String,
    /// Its ports, by name.
    pub ports: Ports,
    /// The first port on which it accepted a connection, if none of its ports is the ready port.
    pub served: OnceLock<u16>,
    /// Locked while the node is being changed.
    pub state: tokio::sync::Mutex<NodeState>,
    /// Whether firedrill is ending the process on purpose.
    pub meant: AtomicBool,
    /// Whether its death has been reported, after an engine event or because it was found stopped.
    pub told_dead: AtomicBool,
    /// The ID of its container, for callers that must not wait for the lock on `state`.
    container: std::sync::Mutex<String>,
}

/// The known state of a node, and the condition that firedrill requested.
#[derive(Debug, Default, Clone)]
pub(super) struct NodeState {
    /// The container's state in the engine's last answer.
    pub now: State,
    /// The requested life.
    pub life: Life,
    /// The requested faults of its resources.
    pub asked: ProcessFaults,
    /// Its network faults, and its network agent.
    pub node_network: NodeNetwork,
    /// Its resource agents.
    pub within: Within,
    /// Periods in which a requested fault was not in effect, as text.
    pub lapses: Vec<String>,
    /// The packets that its network agent counts, because they may bypass its links.
    pub counters: Vec<Counter>,
    /// The PID of the process that a crash fault killed.
    pub crashed: Option<i64>,
    /// The state of the container when the run ended it.
    pub left: Option<Left>,
    left_container: String,
    pub ready: bool,
    /// Whether a command of the user is in effect, which may stop the node or close its port.
    pub commanded: bool,
    /// It exited with code 0 before the load began, as a migration does, and is not a node.
    pub is_done: bool,
}

impl NodeState {
    /// Forgets the node's agents: its process has ended, so no process uses their namespaces any more.
    pub fn alone(&mut self) {
        self.node_network.remove_agent();
        self.within.forget();
    }

    /// Returns the state in which `life` will leave the container. The state is read before the change, and is the
    /// same for as long as `life` lasts. The outer `None`: this run does not change the container.
    pub async fn leave(&mut self, api: &Api, life: Life) -> Option<Option<Left>> {
        let container = self.now.container.clone();
        match life {
            Life::Running => return None,
            Life::Paused => return Some(None), // while it is paused, its state is unchanged
            _ => {}
        }
        if life == self.life {
            return (self.left_container == container).then(|| self.left.clone());
        }
        self.left = super::left::now(api, &container, life == Life::Crashed).await.ok().flatten();
        self.left_container = container;
        Some(self.left.clone())
    }

    /// Whether its container is gone, or was stopped or replaced by something other than the drill.
    pub async fn is_somebody_elses(&self, api: &Api) -> bool {
        let State { container, name, .. } = &self.now;
        match restore::state(api, container).await {
            Ok(None) => true,
            Ok(Some((false, _))) => {
                let changed = restore::changed(api, container, name, self.left.as_ref()).await;
                matches!(changed, Ok(Some(_)))
            }
            _ => false,
        }
    }

    /// The node's place in the network.
    pub fn place(&self) -> control::NetworkLocation {
        let State { name, running, paused, addresses, networks, gateways, .. } = &self.now;
        control::NetworkLocation {
            name: name.clone(),
            running: *running,
            paused: *paused,
            addresses: addresses.clone(),
            networks: networks.clone(),
            clients: gateways.clone(),
            clock: String::new(), // all containers of an engine share a kernel
        }
    }
}

/// The parts of the target that a member needs.
#[derive(Debug)]
pub(super) struct Context {
    pub api: Api,
    pub options: Options,
    /// The name of the agent's image.
    pub image: String,
    /// How this machine reaches the nodes.
    pub route: Route,
    pub notices: mpsc::UnboundedSender<Notice>,
    /// Receives each new agent, so that the node is visited when the agent is gone.
    pub agents: mpsc::UnboundedSender<NewAgent>,
}

impl Member {
    pub fn new(Found { node: id, zone, state: now }: Found, ports: Ports) -> Member {
        let container = std::sync::Mutex::new(now.container.clone());
        let state = tokio::sync::Mutex::new(NodeState { now, ready: true, ..NodeState::default() });
        let (meant, told_dead) = (AtomicBool::new(false), AtomicBool::new(false));
        Member { id, zone, ports, served: OnceLock::new(), state, meant, told_dead, container }
    }

    /// The ID of its container.
    pub fn container(&self) -> String {
        self.container.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Moves the node to a new container.
    pub async fn rename(&self, now: State) {
        let mut known = self.state.lock().await;
        *self.container.lock().unwrap_or_else(PoisonError::into_inner) = now.container.clone();
        known.alone();
        known.within.own = None; // the limits of the new container may differ
        known.ready = false;
        known.now = State { pid: 0, ..now };
    }

    pub fn failed(&self, why: impl Into<String>) -> TargetError {
        TargetError::Node { node: self.id.clone(), why: why.into() }
    }

    pub fn notice(&self, with: &Context, kind: NodeEventKind) {
        // The receiver may be gone.
        let _ = with.notices.send(Notice { at: Instant::now(), node: self.id.clone(), kind });
    }

    /// Reads the container's state from the engine. If the container has a new process, the node has to become ready
    /// again, and the agents of the old process are forgotten.
    pub async fn look(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        let container = &known.now.container;
        let now = discover::inspect(&with.api, container).await;
        let gone = || self.failed(format!("No such container: {container}"));
        let now = now.map_err(|e| self.failed(e.to_string()))?.ok_or_else(gone)?;
        let another = now.running && now.pid != known.now.pid;
        known.ready &= now.running && !another;
        if another {
            known.alone();
        }
        known.now = now;
        with.route.adapt(&mut known.now);
        Ok(())
    }

    /// Changes the node's life, for example from running to paused. Idempotent.
    pub async fn live(
        &self,
        with: &Context,
        known: &mut NodeState,
        life: Life,
    ) -> Result<(), TargetError> {
        let before = known.life;
        if before == life {
            return Ok(());
        }
        if before == Life::Paused || before >= Life::Evicted {
            // If this fails, the change itself reports the error.
            let seen = self.look(with, known).await.is_ok();
            if seen && known.now.running && !known.now.paused {
                known.lapses.push("the fault ended early: its container was running again".into());
            }
        }
        if life > Life::Paused || life == Life::Crashed {
            self.stays(with, known).await?;
        }
        match life {
            Life::Running | Life::Paused if !before.has_process() => {
                self.start(with, known).await?
            }
            Life::Running if before == Life::Crashed => self.start(with, known).await?,
            Life::Running | Life::Paused | Life::Crashed => {}
            Life::Evicted | Life::Stopped | Life::Killed => {
                self.end(with, known, life == Life::Killed).await?
            }
        }
        let container = known.now.container.clone();
        let said = match (before, life) {
            (_, Life::Paused) => with.api.pause_container(&container).await,
            (Life::Paused, Life::Running | Life::Crashed) => {
                let said = with.api.unpause_container(&container).await;
                // Another program has already unpaused it, which is fine. Engines have no status code for this case.
                said.or_else(|e| if words(&e).contains("is not paused") { Ok(()) } else { Err(e) })
            }
            _ => Ok(()),
        };
        self.fine(said)?;
        if life == Life::Crashed {
            self.crash(with, known).await?;
        }
        known.life = life;
        Ok(())
    }

    fn fine(&self, said: Result<(), bollard::errors::Error>) -> Result<(), TargetError> {
        match said {
            Err(e) if !is_so_already(&e) => Err(self.failed(words(&e))),
            _ => Ok(()),
        }
    }

    /// Fails if the engine would remove the container as soon as it ends.
    async fn stays(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        self.look(with, known).await?;
        match known.now.auto_remove {
            true => Err(self.failed(removed_at_end(&known.now.name))),
            false => Ok(()),
        }
    }

    async fn start(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        let container = known.now.container.clone();
        self.look(with, known).await?;
        if !known.now.running {
            let (name, left) = (&known.now.name, known.left.as_ref());
            let changed = restore::changed(&with.api, &container, name, left).await;
            if let Some(why) = changed.map_err(|why| self.failed(why))? {
                return Err(self.failed(format!("cannot start it again: {why}")));
            }
            known.ready = false;
            let said = with.api.start_container(&container, None::<StartContainerOptions>).await;
            self.fine(said)?;
        }
        self.until(with, known, "run", |now| now.running).await
    }

    /// Ends the container: with SIGKILL, or first with a stop request.
    async fn end(
        &self,
        with: &Context,
        known: &mut NodeState,
        kill: bool,
    ) -> Result<(), TargetError> {
        self.meant.store(true, Ordering::Release);
        let container = &known.now.container;
        self.fine(match kill {
            true => {
                let options = KillContainerOptionsBuilder::default().signal("SIGKILL").build();
                with.api.kill_container(container, Some(options)).await
            }
            false => {
                let grace = with.options.grace_period(&known.now);
                let seconds = i32::try_from(grace.as_secs()).unwrap_or(i32::MAX);
                let options = StopContainerOptionsBuilder::default().t(seconds).build();
                // The engine answers only after the container has ended.
                let api = with.api.clone().with_timeout(with.api.timeout() + grace);
                api.stop_container(container, Some(options)).await
            }
        })?;
        known.alone();
        self.until(with, known, "end", |now| !now.running).await
    }

    /// Kills the process, and leaves the restart to the container's restart policy.
    async fn crash(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        self.look(with, known).await?;
        if !known.now.running {
            return Err(self.failed("it is not running, so it cannot crash"));
        }
        self.meant.store(true, Ordering::Release);
        let pid = known.now.pid;
        known.crashed = Some(pid);
        known.ready = false;
        let killed = crash::kill(&with.api, self.agent_place(with), pid).await;
        killed.map_err(|why| self.failed(why))?;
        known.alone();
        self.until(with, known, "crash", |now| !now.running || now.pid != pid).await
    }

    async fn until(
        &self,
        with: &Context,
        known: &mut NodeState,
        what: &str,
        so: impl Fn(&State) -> bool,
    ) -> Result<(), TargetError> {
        let deadline = Instant::now() + SETTLED;
        loop {
            self.look(with, known).await?;
            if so(&known.now) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let name = &known.now.name;
                return Err(
                    self.failed(format!("container {name} did not {what} within {SETTLED:?}"))
                );
            }
            sleep(LOOK).await;
        }
    }

    /// Whether `process` has ended. Waits for a moment, because the engine may not have noticed yet.
    pub async fn has_ended(&self, with: &Context, known: &mut NodeState, process: i64) -> bool {
        let deadline = Instant::now() + NOTICED;
        loop {
            if self.look(with, known).await.is_err() {
                return false;
            }
            if !known.now.running || known.now.pid != process {
                return true;
            }
            if Instant::now() >= deadline {
                return false;
            }
            sleep(LOOK).await;
        }
    }

    /// Returns the node's network agent, and starts one if there is none.
    pub async fn agent(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<Arc<Agent>, TargetError> {
        if let Some(agent) = known.node_network.alive() {
            return Ok(agent.clone());
        }
        if known.now.host_network {
            return Err(self.failed(
                "it uses the host's network, and a fault would affect the host; use a separate \
                 network",
            ));
        }
        let network = format!("container:{}", known.now.container);
        let agent = beside::start(&with.api, self.agent_place(with), &network).await;
        let agent = Arc::new(agent.map_err(|why| self.failed(why))?);
        let _ = with.agents.send((self.id.clone(), agent.gone.clone())); // gone after the drill
        known.node_network.set_agent(agent.clone());
        Ok(agent)
    }

    /// A place for an agent of this node, without a command and without access to the node.
    pub fn agent_place(&self, with: &Context) -> Place {
        Place {
            run: with.options.run.clone(),
            image: with.image.clone(),
            lease: with.options.lease,
            node: self.id.to_string(),
            command: vec![],
            host: Place::bare(),
        }
    }
}
