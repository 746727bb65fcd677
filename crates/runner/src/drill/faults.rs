//! Injects and heals one fault. Most faults are only conditions, which the reconciler applies. The others also have
//! steps, which belong to the part for their kind.

use std::time::Duration;

use super::calls::Calls;
use super::context::Context;
use super::deploys::Deploys;
use super::disks::DiskFaults;
use super::groups::Systems;
use super::load::Source;
use super::pace::LoadRate;
use super::pods::Pods;
use super::probing::Probes;
use super::protection::{Reads, Restores, Search};
use super::reconcile::Reconciler;
use super::runbook::{PrimaryCount, Runbooks};
use super::subscribers::Audience;
use super::timeline::Timeline;
use super::traffic::TrafficRecorder;
use crate::error::{Abort, GroupError};
use firedrill_core::event::EventKind;
use firedrill_record::history::runbook::Phase;
use firedrill_record::history::traffic::TrafficObservation;
use firedrill_record::history::{Change, FaultKind, FaultSpan};
use firedrill_record::history::{Fact, FaultMark};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::fault::{Effect, Leader, Leaders, Procedure, Spec};
use firedrill_scenario::plan::PlannedFault;

/// How long to look for the leader before giving up on a fault that targets it.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// A completed change.
pub(super) struct CompletedChange {
    id: u32,
    kind: Kind,
    /// `Err`: a runbook has ended the drill.
    result: Result<(), Abort>,
}

enum Kind {
    /// A fault was injected, with this effect.
    Injection(Effect, Change),
    /// The fault's target nodes could not be determined.
    Unbound(Change),
    Heal(Change),
    /// A failover or a failback has ended. Has the proof of the heal, if that has waited for the failback.
    Steps(Option<Change>),
}

/// The parts that carry faults out.
pub(super) struct Faults<'a> {
    pub context: &'a Context,
    pub reconciler: &'a Reconciler,
    pub systems: &'a Systems,
    pub inventory: &'a Inventory,
    pub deploys: Deploys<'a>,
    pub disks: DiskFaults<'a>,
    pub pods: Pods<'a>,
    pub restores: Restores<'a>,
    pub runbooks: Runbooks<'a>,
    pub reads: &'a Reads<'a>,
    /// It carries out a `surge`.
    pub rate: &'a LoadRate<'a>,
    pub observers: Observers<'a>,
}

/// The parts that only need to know of faults.
pub(super) struct Observers<'a> {
    pub source: Source,
    pub audience: &'a Audience<'a>,
    pub probes: &'a Probes<'a>,
    pub traffic: &'a TrafficRecorder<'a>,
    pub calls: &'a Calls<'a>,
    pub search: &'a Search,
    pub primaries: &'a PrimaryCount<'a>,
}

impl Faults<'_> {
    /// Notes that a fault is due, and returns its injection.
    pub fn inject(&self, fault: PlannedFault) -> impl Future<Output = CompletedChange> + Send {
        self.observers.probes.all().for_each(|probe| probe.mark_faults_started());
        self.observers.search.measure_output();
        let has_faults = &self.observers.primaries.has_faults;
        if !has_faults.is_cancelled() && self.systems.workload.driver.has_no_cookies() {
            self.observers.traffic.record(TrafficObservation::NoCookies);
        }
        has_faults.cancel();
        self.systems.workload.driver.note_fault();
        self.observers.source.during(Box::pin(self.bind_and_inject(fault)))
    }

    async fn bind_and_inject(&self, fault: PlannedFault) -> CompletedChange {
        let id = fault.id;
        let reconciler = self.reconciler;
        if id == 0 {
            self.observers.traffic.warn_of_unreached_groups().await;
        }
        self.disks.review_restarts().await;
        if !matches!(fault.by_runner.as_deref(), Some(Spec::Deploy(_) | Spec::Surge(_))) {
            self.deploys.disturb().await;
        }

        let issued = self.context.now();
        let effect = match self.bind(&fault).await {
            Ok(effect) => effect,
            Err(reason) => {
                let effective = self.context.now();
                let unproven = Some(reason);
                let change =
                    Change { issued, effective, measured: effective, evidence: vec![], unproven };
                return CompletedChange { id, kind: Kind::Unbound(change), result: Ok(()) };
            }
        };
        self.announce(&fault, &effect).await;

        let mut result = Ok(());
        let change = match Procedure::of(fault.by_runner.as_deref()) {
            Procedure::Conditions => reconciler.inject(id, effect.clone()).await,
            Procedure::Surge(surge) => {
                let change = reconciler.inject(id, effect.clone()).await;
                self.rate.begin_surge(id, surge.factor, fault.length, change).await
            }
            Procedure::Switchover(spec) => {
                reconciler.inject(id, effect.clone()).await;
                let (change, steps) = Box::pin(self.runbooks.switch_over(&fault, spec)).await;
                result = steps;
                change
            }
            Procedure::Deploy(spec) => {
                Box::pin(self.deploys.inject(id, spec.clone(), effect.clone())).await
            }
            Procedure::Disk(spec) => {
                Box::pin(self.disks.inject((id, fault.draw), spec, effect.clone())).await
            }
            Procedure::Restore(spec) => {
                Box::pin(self.restores.inject(id, spec.clone(), effect.clone())).await
            }
        };
        self.runbooks.note_injection(&fault, &effect, &change);
        self.observers.traffic.record_mildness(id, &effect.conditions).await;
        CompletedChange { id, kind: Kind::Injection(reconciler.observed(effect), change), result }
    }

    /// Records what a fault is about to do, while its nodes still run.
    async fn announce(&self, fault: &PlannedFault, effect: &Effect) {
        let id = fault.id;
        let inventory = self.inventory.moved(&self.reconciler.moved_zones());
        self.runbooks.record_leaders(fault);
        if let Some(zone) = fault.lost_zone(effect, &inventory) {
            self.runbooks.lost_zones.add(id, zone, &effect.victims);
            self.observers.traffic.record_spared(zone, &effect.conditions).await;
        }
        self.observers.traffic.record_shortcomings(id, &effect.conditions);
        if effect.conditions.values().any(|condition| condition.is_out_of_memory) {
            self.context.emit(EventKind::Fact(Fact::Fault(
                id,
                FaultMark::FillsMemory,
                self.context.now(),
            )));
        }
        self.context.emit(EventKind::Injecting { id, what: effect.what.clone() });
        self.observers.probes.all().for_each(|probe| probe.mark_fault(true));
    }

    /// Runs the failover or the failback of a fault.
    pub async fn run_steps(&self, fault: PlannedFault, phase: Phase) -> CompletedChange {
        let result = self.runbooks.run(&fault, phase).await;
        let mut proof = None;
        if phase == Phase::Failback {
            proof = Box::pin(self.reconciler.prove_after_failback(fault.id)).await;
            self.reads.healed.notify_one();
        }
        CompletedChange { id: fault.id, kind: Kind::Steps(proof), result }
    }

    /// Determines the nodes of a fault, which may depend on the current leaders and zones.
    async fn bind(&self, fault: &PlannedFault) -> Result<Effect, String> {
        let mut leaders = find_leaders(self.systems, fault).await;
        // People who ask for a follower mean one that runs.
        if fault.planned_line().is_none()
            && let Ok(leaders) = &mut leaders
        {
            for leader in leaders.values_mut() {
                let members =
                    leader.members.get_or_insert_with(|| self.inventory.ids().cloned().collect());
                members.retain(|node| self.reconciler.is_running(node));
            }
        }
        self.systems.all().for_each(|system| system.roster.freeze());
        let inventory = self.inventory.moved(&self.reconciler.moved_zones());
        let leaders = leaders.map_err(|abort| abort.to_string())?;
        let mut effect = fault.bind(&inventory, &leaders).map_err(|error| error.to_string())?;
        Box::pin(self.pods.add_neighbours(fault, &mut effect)).await;
        self.runbooks.commands.fill_custom_fault(effect).await.map_err(|error| error.to_string())
    }

    pub async fn heal(&self, fault: PlannedFault) -> CompletedChange {
        let id = fault.id;
        self.context.emit(EventKind::Healing { id });
        self.runbooks.lost_zones.remove(id);
        if fault.has_steps(Phase::Failback) && !self.runbooks.commands.ending.is_cancelled() {
            self.reconciler.expect_failback(id);
        }
        let traced = self.reconciler.traced_nodes(id);
        let change = match Procedure::of(fault.by_runner.as_deref()) {
            Procedure::Conditions | Procedure::Switchover(_) => None,
            Procedure::Surge(_) => Some(self.rate.end_surge(id, self.lift(id).await).await),
            Procedure::Deploy(_) => Box::pin(self.deploys.heal(id)).await,
            Procedure::Disk(_) => Box::pin(self.disks.heal(id)).await,
            Procedure::Restore(_) => Some(Box::pin(self.restores.heal(id)).await),
        };
        // A fault without a heal of its own ends with its conditions.
        let change = match change {
            Some(change) => change,
            None => self.lift(id).await,
        };
        self.disks.record_tracing(id, &traced).await;
        self.observers.probes.all().for_each(|probe| probe.mark_fault(false));
        CompletedChange { id, kind: Kind::Heal(change), result: Ok(()) }
    }

    /// Removes the conditions of a fault.
    async fn lift(&self, id: u32) -> Change {
        let change = Box::pin(self.reconciler.heal(id)).await;
        self.reads.healed.notify_one();
        change
    }

    /// Records the nodes that have failed some time after a fault restarted or replaced them. Call it after the load.
    pub async fn review(&self) {
        self.disks.review_restarts().await;
        self.deploys.review(None).await;
    }

    /// Records a completed change, and schedules the heal after an injection. Returns its fault if steps may follow.
    pub fn complete(
        &self,
        timeline: &mut Timeline,
        done: CompletedChange,
    ) -> Result<Option<u32>, Abort> {
        let CompletedChange { id, kind, result } = done;
        let is_change = !matches!(kind, Kind::Steps(_));
        self.record(timeline, id, kind);
        result?;
        Ok(is_change.then_some(id))
    }

    /// Sends new subscribers to the nodes of a fault, or else to all, unless a runbook keeps them down.
    fn test_restored(&self, nodes: &[NodeId]) {
        let down = self.reconciler.states.kept_down();
        if down.is_empty() {
            return self.observers.audience.test_restored(nodes);
        }
        let all = self.inventory.ids().filter(|node| nodes.is_empty() || nodes.contains(node));
        let up: Vec<_> = all.filter(|node| !down.contains(*node)).cloned().collect();
        if !up.is_empty() {
            self.observers.audience.test_restored(&up);
        }
    }

    /// Adds a proof after the failback to the heal of a fault, whose times stay.
    fn record_late_proof(&self, mut span: FaultSpan, proof: Change) {
        let Some(heal) = &mut span.healed else { return };
        heal.evidence.splice(..0, proof.evidence);
        heal.unproven = heal.unproven.take().or(proof.unproven);
        self.context.emit(EventKind::HealMeasured(Box::new(span)));
    }

    fn record(&self, timeline: &mut Timeline, id: u32, kind: Kind) {
        match kind {
            Kind::Injection(effect, change) => self.record_injection(timeline, id, effect, change),
            Kind::Unbound(change) => {
                let Some(span) = timeline.abandon_injection(id, change) else { return };
                self.context.emit(EventKind::Injected { fault: Box::new(span), conditions: None });
            }
            Kind::Heal(change) => self.record_heal(timeline, id, change),
            Kind::Steps(proof) => self.record_steps(timeline, id, proof),
        }
    }

    fn record_injection(&self, timeline: &mut Timeline, id: u32, effect: Effect, change: Change) {
        let lead = self.rate.heal_lead(id);
        let has_failed = self.deploys.has_stopped(id);
        let Some(span) = timeline.end_injection(id, change, &effect, lead, has_failed) else {
            return;
        };
        self.observers.probes.samples.request_all();
        self.observers.traffic.record_scope(id, &effect.conditions);
        self.observers.calls.record_rule(id, &effect.conditions);
        self.pods.record_facts(&span);
        let conditions = Some(effect.conditions);
        self.context.emit(EventKind::Injected { fault: Box::new(span), conditions });
    }

    fn record_heal(&self, timeline: &mut Timeline, id: u32, mut change: Change) {
        // A switchover has no heal that could split its outage.
        if let Some(span) = timeline.span(id)
            && span.kind() == FaultKind::Switchover
            && let Some(injected) = &span.injected
        {
            change.issued = injected.issued;
        }
        let has_failback =
            timeline.active().any(|fault| fault.id == id && fault.has_steps(Phase::Failback));
        let Some(span) = timeline.end_heal(id, change) else { return };
        self.pods.record_facts(&span);
        if !has_failback {
            self.test_restored(&span.nodes);
        }
        self.context.emit(EventKind::Healed(Box::new(span)));
    }

    fn record_steps(&self, timeline: &mut Timeline, id: u32, proof: Option<Change>) {
        if let Some(proof) = proof
            && let Some(span) = timeline.span(id)
        {
            self.record_late_proof(span.clone(), proof);
        }
        if timeline.end_steps(id, self.context.now()).is_some()
            && let Some(span) = timeline.span(id)
        {
            self.test_restored(&span.nodes);
        }
    }
}

/// Finds the leaders that a fault depends on.
async fn find_leaders(systems: &Systems, fault: &PlannedFault) -> Result<Leaders, Abort> {
    let mut leaders = Leaders::new();
    for group in fault.leaders() {
        let leader =
            find_leader(systems, group.as_deref()).await.map_err(|error| match group.clone() {
                Some(group) => Abort::Group { group, error },
                None => Abort::failed(error),
            })?;
        leaders.insert(group, leader);
    }
    Ok(leaders)
}

async fn find_leader(systems: &Systems, group: Option<&str>) -> Result<Leader, GroupError> {
    let system = systems.get(group).ok_or(GroupError::NoLeader)?;
    Ok(system.with_members(system.await_leader(LEADER_LIMIT).await?))
}
