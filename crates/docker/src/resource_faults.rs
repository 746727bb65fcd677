//! Applies and measures the faults of a node's processors, memory, disks and clocks, with its resource agents.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::attached::{self, Place};
use super::member::{Context, Member, NodeState};
use super::survey::not_filled;
use super::within::{Access, Within};
use firedrill_agent::control::judge::Finding;
use firedrill_agent::control::{ProcessAgent as Agent, ProcessFaults};
use firedrill_agent::node_process::Limits;
use firedrill_agent::node_process::protocol::{Done, Order};
use firedrill_core::condition::{Condition, Disk, Resources};
use firedrill_target::{TargetError, managed};

impl Member {
    /// Sends an order to a resource agent. `answer` returns `None` for an unexpected answer.
    async fn ask<T>(
        &self,
        agent: &Agent,
        order: Order,
        answer: impl FnOnce(&Done) -> Option<T>,
    ) -> Result<T, TargetError> {
        let done = agent.request(order).await.map_err(|why| self.failed(why.to_string()))?;
        let unexpected = || self.failed(format!("unexpected answer from the agent: {done:?}"));
        answer(&done).ok_or_else(unexpected)
    }

    /// Returns the node's original limits.
    pub(super) async fn own_limits(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<Limits, TargetError> {
        if let Some(own) = &known.within.own {
            return Ok(own.clone());
        }
        let agent = self.resource_agent(with, known, Access::Groups).await?;
        let limits =
            |done: &Done| if let Done::Limits(own) = done { Some(own.clone()) } else { None };
        let own = self.ask(&agent, Order::Limits, limits).await?;
        known.within.own = Some(own.clone());
        Ok(own)
    }

    /// Returns the node's original limits, and the limits that this load sets.
    pub(super) async fn limits_with(
        &self,
        with: &Context,
        known: &mut NodeState,
        load: &Resources,
    ) -> Result<(Limits, Limits), TargetError> {
        let own = self.own_limits(with, known).await?;
        let agent = self.resource_agent(with, known, Access::Groups).await?;
        let order = Order::Foresee { load: load.clone(), own };
        let foreseen = |done: &Done| match done {
            Done::Foreseen { own, set } => Some((own.clone(), set.clone())),
            _ => None,
        };
        let (own, set) = self.ask(&agent, order, foreseen).await?;
        known.within.own = Some(own.clone());
        Ok((own, set))
    }

    /// Fails if a disk fault would fill a file system that is not only the node's.
    async fn check_grounds(&self, agent: &Agent, disk: &Disk) -> Result<(), TargetError> {
        let folders: BTreeSet<String> = disk.full.keys().cloned().collect();
        if folders.is_empty() {
            return Ok(());
        }
        let grounds =
            |done: &Done| if let Done::Grounds(of) = done { Some(of.clone()) } else { None };
        let shared = self.ask(agent, Order::Grounds(folders), grounds).await?;
        match shared.first_key_value() {
            Some((folder, why)) => Err(self.failed(not_filled(folder, why))),
            None => Ok(()),
        }
    }

    /// Returns the resource agent with this access. Starts one if there is none.
    async fn resource_agent(
        &self,
        with: &Context,
        known: &mut NodeState,
        access: Access,
    ) -> Result<Arc<Agent>, TargetError> {
        if let Some(agent) = known.within.part(access).alive() {
            return Ok(agent.clone());
        }
        let host = access.to(&known.now.container);
        let place = Place { command: vec!["agent-within".into()], host, ..self.agent_place(with) };
        let agent: Agent =
            attached::start(&with.api, &place).await.map_err(|why| self.failed(why))?;
        let agent = Arc::new(agent);
        let _ = with.agents.send((self.id.clone(), agent.gone.clone())); // gone after the drill
        let part = known.within.part(access);
        // The first caller that notices the loss reports it.
        if part.is_lost() {
            let why = "lost contact with the agent in the container: its faults had no effect \
                       until a new agent applied them";
            managed::note(&mut known.lapses, why.into());
            part.faults.resend_all();
        }
        part.agent = Some(agent.clone());
        Ok(agent)
    }

    /// Starts the resource agents that a planned condition needs.
    pub(super) async fn prepare(
        &self,
        with: &Context,
        known: &mut NodeState,
        condition: &Condition,
    ) {
        known.within.load.planned = !condition.load.is_healthy();
        known.within.inner.planned = !condition.disk.is_healthy() || !condition.clock.is_none();
        self.be_there(with, known).await;
    }

    /// Starts the planned resource agents that are not running.
    pub(super) async fn be_there(&self, with: &Context, known: &mut NodeState) {
        for access in [Access::Groups, Access::Memory] {
            if known.within.part(access).planned
                && let Err(why) = self.resource_agent(with, known, access).await
            {
                tracing::warn!("{why}");
            }
        }
        if known.within.load.planned
            && let Err(why) = self.own_limits(with, known).await
        {
            tracing::warn!("{why}");
        }
    }

    /// Applies the requested resource faults. Idempotent. Does nothing for a stopped node.
    pub(super) async fn suffer(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<(), TargetError> {
        if !known.now.running {
            known.within.forget();
            return Ok(());
        }
        let ProcessFaults { load, disk, clock } = known.asked.clone();
        let load = ProcessFaults { load, ..ProcessFaults::default() };
        if known.within.load.is_due(&load) {
            if load.load.has_limits() && known.within.own.is_none() {
                return Err(self.failed("its original limits could not be recorded"));
            }
            let own = self.own_limits(with, known).await?;
            self.inject(with, known, Access::Groups, &load, own).await?;
        }
        let mut inner = ProcessFaults { disk, clock, ..ProcessFaults::default() };
        if !known.within.inner.is_due(&inner) {
            return Ok(());
        }
        let agent = self.resource_agent(with, known, Access::Memory).await?;
        let told = &known.within.inner.faults.sent.disk;
        let ground = match *told == inner.disk {
            true => Ok(()),
            false => self.check_grounds(&agent, &inner.disk).await,
        };
        if ground.is_err() {
            inner.disk = told.clone(); // nothing was written
        }
        let injected = self.inject(with, known, Access::Memory, &inner, Limits::new()).await;
        ground.and(injected)
    }

    async fn inject(
        &self,
        with: &Context,
        known: &mut NodeState,
        access: Access,
        asked: &ProcessFaults,
        own: Limits,
    ) -> Result<(), TargetError> {
        let agent = self.resource_agent(with, known, access).await?;
        let faults = &mut known.within.part(access).faults;
        let injected = faults.inject(&agent, asked, own, &mut known.lapses).await;
        injected.map_err(|why| self.failed(why.to_string()))
    }

    /// Measures the requested resource faults, and earlier ones that should be gone.
    pub(super) async fn prove_within(&self, known: &NodeState) -> Vec<Finding> {
        if !known.now.running {
            return vec![];
        }
        let Within { load, inner, own } = &known.within;
        let own = own.clone().unwrap_or_default();
        let mut found = vec![];
        for (part, own) in [(load, Some(&own)), (inner, None)] {
            if let Some(agent) = part.agent.as_ref().filter(|_| !part.faults.is_idle()) {
                found.extend(part.faults.prove(agent, own).await);
            }
        }
        found
    }
}
