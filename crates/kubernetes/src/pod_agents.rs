//! The agents in a node's pod: one for its network, and one among its processes.
//!
//! Invariant: the runner is connected to at most one agent of each kind. Each new agent is sent to `Context::agents`,
//! which replaces it when it is gone.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use super::agent::{self, OF_NETWORK, Place};
use super::life::Context;
use super::member::{Member, NodeState};
use super::pod::{State, is_the_machines, mixes_processes};
use super::up::RunningTarget;
use super::within::OF_PROCESSES;
use firedrill_agent::control::{Agent, ProcessAgent};
use firedrill_agent::node_process::protocol::Order;
use firedrill_core::condition::Life;
use firedrill_target::TargetError;

/// How long to wait for an API server that does not answer at the end of a drill.
const AWAY: Duration = Duration::from_secs(60);
/// How many times the watch may be interrupted, and come back, during that time.
const INTERRUPTIONS: usize = 10;

impl Member {
    /// Returns the agent among the node's processes. Starts one if there is none.
    pub async fn insider(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<Arc<ProcessAgent>, TargetError> {
        self.look(known);
        if !known.now.container.running {
            let why = &known.now.container.why;
            return Err(self.failed(format!("its container does not run ({why})")));
        }
        if let Some(why) = mixes_processes(&known.now) {
            return Err(self.failed(why));
        }
        if let Some(insider) = known.insider.as_ref().filter(|i| !i.gone.is_cancelled()) {
            return Ok(insider.clone());
        }
        self.accepts_agents(known)?;
        let joins = Some(known.now.container.name.clone());
        let place = self.agent_place(with, known, "agent-within", known.takes, joins);
        let insider = agent::start(&with.pods, &with.events, self.now.subscribe(), &place).await;
        let insider = Arc::new(insider.map_err(|why| self.failed(why))?);
        // The receiver is gone after the drill.
        let _ = with.agents.send((self.id.clone(), insider.gone.clone()));
        self.look(known); // the processes that the old agent joined may be gone, too
        // Pauses the processes again if the old agent had paused them. The first caller to notice the gap records it.
        if let Some(what) = known.is_let_go() {
            known.lapses.push(format!("its agent was gone: {what} until a new agent came"));
            if known.life == Life::Paused {
                insider
                    .request(Order::Halt(true))
                    .await
                    .map_err(|why| self.failed(why.to_string()))?;
            }
        }
        known.within.forget(); // the new agent has not injected anything else yet
        known.insider = Some(insider.clone());
        Ok(insider)
    }

    /// Starts an agent in each of the pod's other containers that has none, because each has its own processes.
    pub async fn join_sidecars(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<(), TargetError> {
        self.accepts_agents(known)?;
        known.sidecar_agents.retain(|_, agent| !agent.gone.is_cancelled());
        let sidecars = known.now.sidecars.iter();
        let bare = sidecars.filter(|sidecar| !known.sidecar_agents.contains_key(&sidecar.id));
        let started = bare.cloned().map(|sidecar| {
            let joins = Some(sidecar.name.clone());
            let place = self.agent_place(with, known, "agent-within", OF_PROCESSES, joins);
            async move {
                let now = self.now.subscribe();
                (sidecar, agent::start(&with.pods, &with.events, now, &place).await)
            }
        });
        let started: Vec<_> = started.collect();
        let mut failures = vec![];
        for (sidecar, agent) in join_all(started).await {
            match agent {
                Ok(agent) => drop(known.sidecar_agents.insert(sidecar.id, Arc::new(agent))),
                Err(why) => {
                    failures.push(Err(self.failed(format!("container {}: {why}", sidecar.name))));
                }
            }
        }
        self.together(failures)
    }

    /// Fails if the pod has ended. The agent could not start, but would stay in the pod's specification.
    fn accepts_agents(&self, known: &NodeState) -> Result<(), TargetError> {
        match known.now.leaving {
            true => Err(self.failed("its pod has ended or is being deleted")),
            false => Ok(()),
        }
    }

    fn agent_place(
        &self,
        with: &Context,
        known: &NodeState,
        command: &'static str,
        capabilities: &'static [&'static str],
        joins: Option<String>,
    ) -> Place {
        let options = &with.options;
        Place {
            run: options.run.clone(),
            image: options.agent_image.clone(),
            pull_policy: options.pull_policy.clone(),
            lease: options.lease,
            pod: known.now.pod.clone(),
            uid: known.now.uid.clone(),
            command,
            capabilities,
            joins,
        }
    }

    /// Returns the agent of the node's network. Starts one if there is none.
    pub async fn agent(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<Arc<Agent>, TargetError> {
        if let Some(agent) = known.node_network.alive() {
            return Ok(agent.clone());
        }
        if let Some(node_network) = with.guests.gives_up(&known.now.uid, &self.id).await {
            known.node_network.take_over(node_network);
            if let Some(agent) = known.node_network.alive() {
                let _ = with.agents.send((self.id.clone(), agent.gone.clone()));
                return Ok(agent.clone());
            }
        }
        if let Some(why) = is_the_machines(&known.now) {
            return Err(self.failed(why));
        }
        self.accepts_agents(known)?;
        let place = self.agent_place(with, known, "agent", OF_NETWORK, None);
        let agent = agent::start(&with.pods, &with.events, self.now.subscribe(), &place).await;
        let agent = Arc::new(agent.map_err(|why| self.failed(why))?);
        // The receiver is gone after the drill.
        let _ = with.agents.send((self.id.clone(), agent.gone.clone()));
        known.node_network.set_agent(agent.clone());
        Ok(agent)
    }

    /// Waits until no agent of this drill runs in the pod. Returns a message if one still runs after `patience`. While
    /// the watch of the pods is interrupted, the time does not count, up to [`AWAY`].
    pub async fn emptied(&self, up: &RunningTarget, patience: Duration) -> Option<String> {
        let (mut now, mut blind) = (self.now.subscribe(), up.blind.subscribe());
        let run = &up.with.options.run;
        let runs = |now: &State| now.helpers.iter().any(|(_, own)| own.running && own.run == *run);
        let late = async {
            for _ in 0..INTERRUPTIONS {
                let limit = if *blind.borrow_and_update() { AWAY } else { patience };
                if !matches!(timeout(limit, blind.changed()).await, Ok(Ok(()))) {
                    break;
                }
            }
        };
        tokio::select! {
            biased;
            _ = now.wait_for(|now| !runs(now)) => return None,
            () = late => {}
        }
        let pod = &self.now.borrow().pod;
        Some(format!(
            "an agent still runs in pod {pod}, and ends with its lease; if not, \
             `kubectl delete pod {pod}` ends it"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake;
    use super::super::pod::Helper;
    use super::*;

    /// How long `emptied` waits for an agent that ends after `ends` s, and whether it finds one left. The watch is
    /// interrupted for the first `blind` s.
    async fn waits(ends: u64, blind: u64) -> (u64, bool) {
        let agent = Helper { running: true, run: "drill-1".into(), ..Helper::default() };
        let busy = State { helpers: vec![("agent".into(), agent)], ..State::default() };
        let up = fake::up(&fake::Server::new(), &[("web-1", busy)]);
        up.blind.send_replace(blind > 0);
        let began = tokio::time::Instant::now();
        let member = up.member(&"web-1".into()).unwrap();
        let events = async {
            tokio::time::sleep(Duration::from_secs(blind)).await;
            up.blind.send_if_modified(std::mem::take);
            tokio::time::sleep(Duration::from_secs(ends.saturating_sub(blind))).await;
            member.now.send_replace(State::default());
            std::future::pending::<()>().await;
        };
        let left = tokio::select! {
            left = member.emptied(&up, Duration::from_secs(17)) => left,
            () = events => None,
        };
        (began.elapsed().as_secs(), left.is_some())
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_agents_outlasts_an_outage_of_the_api_server() {
        assert_eq!(waits(5, 0).await, (5, false));
        assert_eq!(waits(20, 0).await, (17, true));
        assert_eq!(waits(30, 25).await, (30, false));
        assert_eq!(waits(50, 25).await, (42, true));
        assert_eq!(waits(900, 900).await, (60, true));
    }
}
