//! Injects and heals the faults `power-loss`, `disk-stall` and `damage`. Their conditions stop the nodes and hold back
//! the syncs. Losing and changing data cannot be reverted, so these are steps around the conditions.
//!
//! One *disk agent* owns the nodes' data, and carries the steps out (`firedrill_agent::disks`). A *cut* is the moment
//! of a power loss: the agent stops the nodes, and copies what has reached their disks.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::OptionFuture;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::monitor::Monitor;
use super::nodes::NodeStates;
use super::reconcile::Reconciler;
use crate::error::{Abort, DiskError};
use firedrill_agent::disks::protocol::{DamageOrder, Done, Hold, Order, TracedCalls};
use firedrill_agent::plaintext::Marks;
use firedrill_core::condition::{Condition, Drive, Life};
use firedrill_core::event::EventKind;
use firedrill_platform::Target;
use firedrill_platform::disks::Disks;
use firedrill_record::history::disks::{DiskFact, DiskObservation};
use firedrill_record::history::{Change, Evidence, Time, WorkloadFacts};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Damage, Effect, SeededRng, Spec};

/// How often a cut is tried if the kernel writes during the copies, and how many of these tries require that nothing
/// has reached the disks since before the last write.
const CUTS_MAX: u32 = 12;
const STRICT_CUTS: u32 = 4;
/// For how long a cut looks for a write that has not reached the disk.
const SEARCH_TIME: Duration = Duration::from_millis(300);
/// For how long it holds back the syncs of a write: this many times the latency, and at least that long.
const HOLD: (u32, Duration) = (3, Duration::from_millis(100));
/// How often a cut lets the next sync run, and how many of these steps a client must be able to wait for.
const STEPS_MAX: u32 = 10;
const STEPS_PER_TIMEOUT: u32 = 7;
/// The shortest and the longest wait for one write.
const WRITE_TIMEOUT: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];
/// How long a node may take to end after a sync has failed: at least, and as long as no write succeeds.
const EXIT_TIME: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(10)];
/// How many files of a node the record lists.
const FILES_MAX: usize = 1_000;

/// The faults of a drill's disks.
pub(super) struct DiskFaults<'a> {
    context: &'a Context,
    target: &'a dyn Target,
    reconciler: &'a Reconciler,
    nodes: &'a NodeStates,
    writes: Writes<'a>,
    active: Mutex<BTreeMap<u32, Active>>,
    /// The nodes that were started on what a fault has left of their files, and had no fault since.
    restarted: Mutex<BTreeMap<NodeId, u32>>,
    /// For each node, the cost of tracing that the record already has.
    recorded_costs: Mutex<BTreeMap<NodeId, Duration>>,
}

/// The clients' writes, at which the faults aim.
pub(super) struct Writes<'a> {
    pub monitor: &'a Monitor,
    pub workload: &'a WorkloadFacts,
    /// Whether the drill has clients.
    pub exist: bool,
    /// Finds their values in files.
    pub marks: Marks,
}

/// How the nodes were stopped for a power loss.
struct Cut {
    /// When it began to slow them down, and when they stopped.
    issued: Time,
    effective: Time,
    /// Whether it has held back the syncs of a write.
    follows_write: bool,
    /// Whether data kept reaching the disks while their syncs were held back.
    has_other_syncs: bool,
}

struct Active {
    drive: Drive,
    /// Whether the agents among the nodes' processes hold its syncs back, and not the disk agent.
    is_traced: bool,
    /// Its nodes, each with the number of syncs that earlier stalls had released.
    nodes: BTreeMap<NodeId, u64>,
}

impl<'a> DiskFaults<'a> {
    pub fn new(
        context: &'a Context,
        target: &'a dyn Target,
        reconciler: &'a Reconciler,
        writes: Writes<'a>,
    ) -> DiskFaults<'a> {
        DiskFaults {
            context,
            target,
            reconciler,
            nodes: &reconciler.states,
            writes,
            active: Mutex::default(),
            restarted: Mutex::default(),
            recorded_costs: Mutex::default(),
        }
    }

    fn disks(&self) -> Result<&dyn Disks, DiskError> {
        self.target.disks().ok_or(DiskError::NoAgent)
    }

    async fn order(&self, order: Order) -> Result<Done, DiskError> {
        Ok(self.disks()?.request(order).await?)
    }

    async fn order_at(&self, node: &NodeId, order: Order) -> Result<Done, DiskError> {
        self.order(order).await.map_err(|error| DiskError::Node(node.clone(), error.into()))
    }

    fn record(&self, fault: u32, node: &NodeId, fact: DiskFact) {
        self.context.emit(EventKind::Disk(DiskObservation::new(fault, node.clone(), fact)));
    }

    /// Syncs the data from before the load. A power loss would otherwise also discard what the setup has created.
    pub async fn sync(&self) -> Result<(), Abort> {
        let Some(disks) = self.target.disks() else { return Ok(()) };
        disks.request(Order::Sync).await.map(drop).map_err(Abort::failed)
    }

    /// Records the nodes that accepted connections after their restart, and ended later. Called before each fault and
    /// after the load, because later ends have other causes.
    pub async fn review_restarts(&self) {
        let restarted = std::mem::take(&mut *self.restarted.lock());
        for (node, fault) in restarted {
            let is_dead = self.nodes.is_dead(&node);
            if !(is_dead
                && self.reconciler.is_healthy(&node)
                && self.record_failure(fault, &node).await)
            {
                self.nodes.excused.lock().remove(&(node, fault));
            }
        }
    }

    /// Returns whether the node is down.
    async fn record_failure(&self, fault: u32, node: &NodeId) -> bool {
        let Some(log) = self.target.failure(node).await else { return false };
        self.nodes.dead.lock().insert(node.clone());
        self.record(fault, node, DiskFact::Down { log });
        true
    }

    /// `seed`: that of the fault.
    pub async fn inject(&self, (id, seed): (u32, u64), spec: &Spec, effect: Effect) -> Change {
        let nodes = effect.victims.iter().map(|node| (node.clone(), 0)).collect();
        let mut active = Active { drive: spec.drive(), is_traced: false, nodes };
        if let Spec::DiskStall(stall) = spec {
            active.drive.stall = stall.stall();
            active.is_traced = stall.path.is_some() || self.target.disks().is_none();
        }
        let issued = self.context.now();
        let change = match spec {
            Spec::Damage(damage) => Ok(self.damage((id, seed), damage, effect).await),
            Spec::DiskStall(_) => self.stall(id, &mut active, effect).await,
            _ => self.cut_power(id, effect).await,
        };
        if change.is_ok() {
            self.active.lock().insert(id, active);
        }
        change.unwrap_or_else(|error| {
            let effective = self.context.now();
            let unproven = Some(error.to_string());
            Change { issued, effective, measured: effective, evidence: vec![], unproven }
        })
    }

    /// Records where the nodes keep their data.
    async fn survey(&self, id: u32, nodes: &[NodeId]) -> Result<(), DiskError> {
        let client = self.writes.workload.client.as_str();
        let has_texts = self.writes.exist && !matches!(client, "store" | "exec");
        for node in nodes {
            let processes = self.disks()?.processes(node)?;
            let marks = has_texts.then(|| self.writes.marks.clone());
            let order = Order::Survey(node.clone(), processes, marks);
            if let Done::Fact(fact) = self.order_at(node, order).await? {
                self.record(id, node, fact);
            }
        }
        Ok(())
    }

    async fn cut_power(&self, id: u32, effect: Effect) -> Result<Change, DiskError> {
        let nodes = effect.victims.clone();
        let cut = async {
            let cut =
                self.cut(&nodes, nodes.iter().any(|node| self.reconciler.is_stalled(node))).await;
            self.order(Order::Release(nodes.clone())).await?;
            // The stopped nodes still have their files open.
            Ok::<_, DiskError>((cut?, self.survey(id, &nodes).await))
        };
        let injected = self.reconciler.inject_after(id, effect, cut).await;
        if injected.is_err() {
            self.reconciler.set_silent(&nodes, false).await;
        }
        let ((cut, survey), change) = injected?;
        let Cut { issued, effective, follows_write, has_other_syncs } = cut;
        let mut change = Change { issued, effective, ..change };
        // Only the disk of a node that has ended can be replaced.
        if change.unproven.is_none() {
            for node in &nodes {
                match self.order_at(node, Order::Replace(node.clone())).await {
                    Ok(Done::Replaced { mut files, proofs }) => {
                        files.truncate(FILES_MAX);
                        self.record(id, node, DiskFact::Lost { files, follows_write });
                        if has_other_syncs {
                            self.record(id, node, DiskFact::OtherSyncs);
                        }
                        let evidence = |measured| Evidence { node: node.clone(), measured };
                        change.evidence.extend(proofs.into_iter().map(evidence));
                    }
                    other => change.unproven = Some(DiskError::of(other).to_string()),
                }
            }
        }
        let unproven = change.unproven.or(survey.err().map(|error| error.to_string()));
        Ok(Change { measured: self.context.now(), unproven, ..change })
    }

    /// Stops the nodes and copies their disks.
    async fn cut(&self, nodes: &[NodeId], is_stalled: bool) -> Result<Cut, DiskError> {
        let with_processes = |node: &NodeId| Ok((node.clone(), self.disks()?.processes(node)?));
        let all = nodes.iter().map(with_processes).collect::<Result<_, DiskError>>()?;
        let issued = self.context.now();
        self.order(Order::Trace(all)).await?;
        let (latency, is_unsynced) = if is_stalled {
            (self.writes.exist.then_some(Duration::ZERO), true)
        } else {
            self.await_unsynced_write(nodes).await?
        };
        let limit = self.writes.workload.timeout.0;
        let answer_timeout = latency.map(|latency| HOLD.1.max(HOLD.0 * latency).min(limit));
        let follows_write = match answer_timeout {
            Some(answer_timeout) if !is_unsynced => {
                self.hold_syncs_after_answer(nodes, answer_timeout.min(limit / STEPS_PER_TIMEOUT))
                    .await?
            }
            _ => {
                self.order(Order::HoldSyncs(nodes.to_vec(), Hold::AtStart)).await?;
                latency.is_some()
            }
        };
        // A stall holds back each kind of sync.
        let needs_silence = follows_write && !is_stalled;
        for attempt in 0..CUTS_MAX {
            let is_strict = needs_silence && attempt < STRICT_CUTS;
            let writes = match self.order(Order::CountWrites(nodes.to_vec())).await? {
                Done::Writes(count) if is_strict => Some(count),
                _ => None,
            };
            // A correct system does not answer.
            OptionFuture::from(
                answer_timeout.map(|answer_timeout| self.await_write(answer_timeout)),
            )
            .await;
            // The kernel of a stopped node would still acknowledge requests.
            self.reconciler.set_silent(nodes, true).await;
            let now = self.context.now();
            let order = Order::Cut(nodes.to_vec(), writes);
            if let Done::Cut { after } = self.order(order).await? {
                let has_other_syncs = needs_silence && !is_strict;
                return Ok(Cut { issued, effective: now + after, follows_write, has_other_syncs });
            }
            self.reconciler.set_silent(nodes, false).await;
        }
        Err(DiskError::Disturbed(CUTS_MAX))
    }

    /// Lets one sync end late, and the next ones run one at a time until a write is acknowledged. All further syncs
    /// wait, because they could save what that write has missed. Returns whether there was such a write.
    async fn hold_syncs_after_answer(
        &self,
        nodes: &[NodeId],
        step: Duration,
    ) -> Result<bool, DiskError> {
        let hold = |place| self.order(Order::HoldSyncs(nodes.to_vec(), place));
        hold(Hold::AtEnd).await?;
        sleep(step).await;
        let mut acknowledgements = self.writes.monitor.acknowledgements();
        for _ in 0..STEPS_MAX {
            let is_idle = hold(Hold::AtStart).await? != Done::Released(true);
            let has_answered = tokio::select! {
                biased;
                _ = acknowledgements.changed() => true,
                () = sleep(step), if !is_idle => false,
                _ = self.await_write(step), if is_idle => false,
            };
            if has_answered || self.context.stop.soft.is_cancelled() {
                return Ok(has_answered);
            }
        }
        Ok(false)
    }

    /// Waits until a write is sent, and for at most `answer_timeout` until one is acknowledged. Returns its latency.
    async fn await_write(&self, answer_timeout: Duration) -> Option<Duration> {
        let workload = self.writes.exist.then_some(self.writes.workload)?;
        let [shortest, longest] = WRITE_TIMEOUT.map(|limit| limit.as_secs_f64());
        let limit = (10.0 / workload.rate.per_second()).clamp(shortest, longest);
        let limit = Duration::from_secs_f64(limit);
        let after = self.context.now();
        let write = async {
            timeout(limit, self.writes.monitor.await_sent_write(after)).await?;
            timeout(answer_timeout, self.writes.monitor.await_write(after)).await
        };
        self.context.unless_stopped(write).await.ok()?.ok()
    }

    /// Waits for an acknowledged write, if possible for one during which nothing has reached the disks: a system may
    /// skip only some syncs. Returns the longest latency of the writes, and whether it has found one.
    async fn await_unsynced_write(
        &self,
        nodes: &[NodeId],
    ) -> Result<(Option<Duration>, bool), DiskError> {
        let end = self.context.now() + SEARCH_TIME;
        let mut longest = None;
        let count = || self.order(Order::CountWrites(nodes.to_vec()));
        loop {
            let before = count().await?;
            let latency = self.await_write(self.writes.workload.timeout.0).await;
            longest = longest.max(latency);
            let is_unsynced = latency.is_some() && count().await? == before;
            if is_unsynced || latency.is_none() || self.context.now() >= end {
                return Ok((longest, is_unsynced));
            }
        }
    }

    async fn traced_calls(&self, node: &NodeId) -> TracedCalls {
        match self.target.containers() {
            Some(containers) => containers.traced_calls(node).await,
            None => TracedCalls::default(),
        }
    }

    /// After the heal of a fault, records what it has cost these nodes that an agent followed their system calls.
    pub async fn record_tracing(&self, id: u32, nodes: &[NodeId]) {
        for node in nodes {
            let TracedCalls { cost: total, has_async_io, .. } = self.traced_calls(node).await;
            let recorded = self.recorded_costs.lock().insert(node.clone(), total);
            let cost = total.saturating_sub(recorded.unwrap_or_default());
            if !cost.is_zero() || has_async_io {
                self.record(id, node, DiskFact::Traced { cost, has_async_io });
            }
        }
    }

    /// Returns how many syncs of a node stalls have affected, and how many of these still wait.
    async fn count_syncs(&self, node: &NodeId, is_traced: bool) -> Result<(u64, u64), DiskError> {
        if is_traced {
            return Ok((self.traced_calls(node).await.syncs, 0));
        }
        match self.order_at(node, Order::CountSyncs(node.clone())).await {
            Ok(Done::Syncs { affected, waiting }) => Ok((affected, waiting)),
            other => Err(DiskError::of(other)),
        }
    }

    async fn stall(
        &self,
        id: u32,
        active: &mut Active,
        effect: Effect,
    ) -> Result<Change, DiskError> {
        if !active.is_traced {
            self.survey(id, &effect.victims).await?;
        }
        for (node, released) in &mut active.nodes {
            let (affected, waiting) = self.count_syncs(node, active.is_traced).await?;
            *released = affected.saturating_sub(waiting);
        }
        if active.drive.stall.fails {
            self.nodes.excused.lock().extend(effect.victims.iter().map(|node| (node.clone(), id)));
        }
        Ok(self.reconciler.inject(id, effect).await)
    }

    async fn damage(&self, (id, seed): (u32, u64), damage: &Damage, effect: Effect) -> Change {
        let nodes = effect.victims.clone();
        let mut change = self.reconciler.inject(id, effect).await;
        if change.unproven.is_none() {
            for node in &nodes {
                let seed = SeededRng::new(seed, &format!("damage/{node}")).seed();
                let files = damage.files.clone();
                let how = damage.how;
                let order = DamageOrder { files, marks: self.writes.marks.clone(), how, seed };
                match self.order_at(node, Order::Damage(node.clone(), order)).await {
                    Ok(Done::Fact(fact)) => {
                        self.nodes.excused.lock().insert((node.clone(), id));
                        self.record(id, node, fact);
                    }
                    other => change.unproven = Some(DiskError::of(other).to_string()),
                }
            }
        }
        Change { measured: self.context.now(), ..change }
    }

    /// Heals a fault, if it is one of these.
    pub async fn heal(&self, id: u32) -> Option<Change> {
        let Active { drive, is_traced, nodes } = self.active.lock().remove(&id)?;
        let mut restarted: Vec<_> = nodes.keys().cloned().collect();
        let mut change = None;
        if !drive.stall.is_healthy() {
            restarted.clear();
        }
        if drive.stall.fails {
            let (ended, healed) = self.end_failures(id, nodes.keys()).await;
            restarted = ended;
            change = Some(healed);
        }
        let mut healed = self.reconciler.heal(id).await;
        if let Some(first) = change {
            let effective = if restarted.is_empty() { first.effective } else { healed.effective };
            healed = Change { issued: first.issued, effective, ..healed };
        }
        if !drive.stall.is_healthy() {
            for (node, released) in &nodes {
                match self.count_syncs(node, is_traced).await {
                    Ok((all, _)) => self.record(
                        id,
                        node,
                        DiskFact::Syncs { count: all - released, failed: drive.stall.fails },
                    ),
                    Err(error) => healed.unproven = Some(error.to_string()),
                }
            }
        }
        for node in restarted {
            let may_be_down = drive.is_damaged || healed.unproven.is_some();
            if !(may_be_down
                && self.reconciler.is_healthy(&node)
                && self.record_failure(id, &node).await)
            {
                self.restarted.lock().insert(node, id);
            }
        }
        Some(healed)
    }

    /// Lets the syncs succeed again. A node that has ended did right, so it is marked as killed, and the heal starts it
    /// as a supervisor would. Returns those nodes, and the change of the syncs.
    async fn end_failures(
        &self,
        id: u32,
        nodes: impl Iterator<Item = &NodeId>,
    ) -> (Vec<NodeId>, Change) {
        let conditions = nodes.map(|node| (node.clone(), Condition::default())).collect();
        let mut effect = Effect { what: String::new(), victims: vec![], conditions };
        let change = self.reconciler.inject(id, effect.clone()).await;
        sleep(EXIT_TIME[0]).await;
        // A server may first try to recover, and end only then.
        let has_ended = || effect.conditions.keys().any(|node| self.nodes.is_dead(node));
        let until = self.context.now() + EXIT_TIME[1];
        while self.writes.exist && !has_ended() && self.context.now() < until {
            let write = timeout(EXIT_TIME[0], self.writes.monitor.await_write(change.effective));
            if !matches!(self.context.unless_stopped(write).await, Ok(Err(_))) {
                break;
            }
        }
        for (node, condition) in &mut effect.conditions {
            // The kubelet restarts the container of a pod.
            if !self.reconciler.is_pod(node) && self.target.failure(node).await.is_some() {
                condition.life = Life::Killed;
                effect.victims.push(node.clone());
                self.record(id, node, DiskFact::Restarted);
            }
        }
        let ended = effect.victims.clone();
        if !ended.is_empty() {
            self.reconciler.inject(id, effect).await;
        }
        self.nodes.excused.lock().retain(|(_, fault)| *fault != id);
        (ended, change)
    }
}

#[cfg(test)]
mod tests;
