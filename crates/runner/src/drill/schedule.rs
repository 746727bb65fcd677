//! Follows the plan: injects and heals faults at their times, checks the guards, and finally heals everything, even
//! after an error.
//!
//! Changes may overlap. While one waits for a node to restart, the next fault is injected on time.

use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use super::groups::Systems;
use super::reconcile::Reconciler;
use super::timeline::Timeline;
use super::{Drill, Options, observation, recovery};
use crate::control::{Commands, Injection, Request, Steering};
use crate::error::{Abort, GroupError};
use firedrill_core::event::EventKind;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{Change, END_OF_PLAN, LoadSpan, Sample, SampleValue, Time};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::fault::{Effect, Leaders, Spec};
use firedrill_scenario::plan::PlannedFault;

/// How often the guards are checked.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// How many ticks pass between two progress events.
const TICKS_PER_PROGRESS: u32 = 3;
/// How long to look for the leader before giving up on a fault that targets it.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// A completed change.
struct CompletedChange {
    id: u32,
    kind: Kind,
    change: Change,
}

enum Kind {
    /// A fault was injected, with this effect.
    Injection(Effect),
    /// The fault's target nodes could not be determined.
    Unbound,
    Heal,
}

type Changes<'a> = FuturesUnordered<BoxFuture<'a, CompletedChange>>;

impl Drill {
    /// Runs the plan, and heals all faults before it returns. `Err`: why it ended early. `counts_from`: when
    /// the load started. If the faults waited for the steady state, it is moved to the time from which the load counts.
    pub(super) async fn schedule(
        &self,
        reconciler: &Reconciler,
        systems: &Systems,
        inventory: &Inventory,
        counts_from: &mut Time,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let mut timeline = Timeline::new(&self.options.plan, *counts_from);
        timeline.is_open_ended = commands.steering == Steering::OpenEnded;
        if let Some(prepared) = &self.options.admission {
            let scenario = &prepared.scenario;
            (timeline.max_hold, timeline.recover) = (scenario.max_hold.0, scenario.recover.0);
        }
        let mut changes: Changes = FuturesUnordered::new();
        let result = self
            .follow_plan(reconciler, systems, inventory, &mut timeline, &mut changes, commands)
            .await;
        *counts_from = timeline.counts_from;
        self.deploys.ending.cancel();
        if let (Err(Abort::Interrupted), Some((_, Some(by)))) = (&result, self.stop.cause.get()) {
            self.record_action(Some(by), ActionKind::Stop);
        }
        // Changes in progress are completed first, then all active faults are healed.
        let heal = async {
            while let Some(done) = changes.next().await {
                self.complete_change(&mut timeline, done);
            }
            for id in reconciler.active_faults() {
                self.complete_change(&mut timeline, self.heal(reconciler, systems, id).await);
            }
        };
        tokio::select! {
            biased;
            () = self.stop.hard.cancelled() => Err(Abort::Interrupted),
            () = heal => result,
        }
    }

    async fn follow_plan<'a>(
        &'a self,
        reconciler: &'a Reconciler,
        systems: &'a Systems,
        inventory: &'a Inventory,
        timeline: &mut Timeline,
        changes: &mut Changes<'a>,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        // One at a time, because the ID of a fault selects its random nodes.
        let mut admission = FuturesUnordered::new();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ticks = 0u32;
        let load_start = timeline.origin;
        loop {
            self.notice_stall(timeline);
            let next = timeline.next();
            let is_idle = next.is_none() && changes.is_empty() && admission.is_empty();
            let is_open = timeline.is_open_ended || timeline.held_since.is_some();
            let complete = is_idle && !is_open && self.clock.now() >= timeline.end;
            if complete && !self.waits_for_recovery(timeline) && !self.waits_for_samples(timeline) {
                // A game day without any fault is not a baseline, and must not pass.
                let is_game_day =
                    self.options.admission.iter().any(|p| !p.scenario.on_demand.is_empty());
                if is_game_day && timeline.faults.is_empty() && !timeline.is_finishing {
                    self.record_action(None, ActionKind::Finish);
                }
                return Ok(());
            }
            let wake = next.unwrap_or(timeline.end.max(self.clock.now() + TICK));
            tokio::select! {
                biased;
                () = self.stop.soft.cancelled() => return Err(Abort::Interrupted),
                violation = self.alarm.raised() => return Err(Abort::Requested(violation)),
                () = self.clock.sleep_until(wake) => {
                    self.start_due_changes(reconciler, systems, inventory, timeline, changes)?;
                    if std::mem::take(&mut timeline.needs_preflight) {
                        self.repeat_preflight(timeline).await?;
                        timeline.last_turn = self.clock.now();
                    }
                }
                Some(done) = changes.next(), if !changes.is_empty() => {
                    self.complete_change(timeline, done);
                }
                Some(Request { kind, by, reply }) = commands.requests.recv() => {
                    if !reply.is_closed() {
                        let _ = reply.send(self.act(timeline, kind, &by));
                    }
                }
                Some(injection) = commands.injections.recv(), if admission.is_empty() => {
                    admission.push(self.prepare_unplanned(injection, timeline.faults.len() as u32));
                }
                Some((injection, prepared)) = admission.next(), if !admission.is_empty() => {
                    let Injection { fault, length, demand, reply } = injection;
                    // A caller that is gone cannot learn of the fault, and may request it again.
                    if !reply.is_closed() {
                        let admit = |()| self.admit(timeline, &fault, length, demand);
                        let id = prepared.and_then(admit);
                        let _ = reply.send(id);
                    }
                }
                _ = tick.tick() => {
                    ticks += 1;
                    self.steer_subscribers(timeline);
                    self.tick(load_start, timeline.counts_from, ticks)?;
                    if commands.steering != Steering::None && ticks % TICKS_PER_PROGRESS == 1 {
                        self.emit(EventKind::Status(Box::new(self.status(timeline))));
                    }
                }
            }
        }
    }

    /// Returns how much longer a `recovery` check allows, if the system has not recovered.
    fn time_to_recover(&self, timeline: &Timeline) -> Option<Duration> {
        let Options { recovery: checks, steady, .. } = &self.options;
        let rate = |to, window| self.planned_rate(to, window);
        let spans: Vec<_> = timeline.spans.values().collect();
        let now = self.clock.now();
        recovery::remaining(checks, &self.monitor, steady, &rate, &spans, now)
    }

    /// Whether the load has to continue after its planned end, until the system has recovered and the subscribers are
    /// back.
    fn waits_for_recovery(&self, timeline: &mut Timeline) -> bool {
        let left = self.time_to_recover(timeline).max(self.time_to_reconnect());
        let left = left.filter(|_| timeline.end_of_plan.is_none());
        if let Some(left) = left.filter(|_| !std::mem::replace(&mut timeline.extended, true)) {
            self.emit(EventKind::NotRecoveredYet { remaining: left });
        }
        left.is_some()
    }

    /// Whether the load has to continue, until the checks of probes, alerts, scaling and shares have their samples.
    fn waits_for_samples(&self, timeline: &mut Timeline) -> bool {
        let (now, spans) = (self.clock.now(), Vec::from_iter(timeline.spans.values()));
        let end = timeline.end_of_plan.unwrap_or(now);
        let left = observation::remaining(&self.options.awaited, &self.samples, &spans, end, now);
        let left = left
            .max(self.time_to_scale(&spans))
            .max(self.time_to_rejoin(&spans))
            .max(self.time_to_probe_tls(timeline.last_change()));
        if let Some(left) = left.filter(|_| timeline.end_of_plan.replace(end).is_none()) {
            let (probe, value) = (END_OF_PLAN.into(), SampleValue::Holds);
            self.emit(EventKind::Sample(Sample { probe, at: end, returned: end, value }));
            self.emit(EventKind::Observing { remaining: left });
        }
        left.is_some()
    }

    /// Emits the progress, and checks the guards.
    pub(super) fn tick(
        &self,
        load_start: Time,
        counts_from: Time,
        ticks: u32,
    ) -> Result<(), Abort> {
        let now = self.clock.now();
        if ticks.is_multiple_of(TICKS_PER_PROGRESS) {
            let elapsed = now.since(load_start);
            self.emit(match self.options.workload {
                Some(_) => EventKind::Progress(self.monitor.progress(elapsed)),
                None => EventKind::ProbeProgress { elapsed, latest: self.samples.latest() },
            });
        }
        self.tripped_guard(counts_from, now)
            .map_or(Ok(()), |guard| Err(Abort::Requested(guard)))?;
        self.check_health()
    }

    /// Starts all changes that are due.
    fn start_due_changes<'a>(
        &'a self,
        reconciler: &'a Reconciler,
        systems: &'a Systems,
        inventory: &'a Inventory,
        timeline: &mut Timeline,
        changes: &mut Changes<'a>,
    ) -> Result<(), Abort> {
        self.notice_stall(timeline);
        let now = self.clock.now();
        // It comes before the heals, so that a stall does not heal a fault that the next one was to overlap.
        if let Some((due, position)) = timeline.next_fault().filter(|(at, _)| *at <= now) {
            self.wait_after_stall(timeline, timeline.pending[position].id, due);
        }
        let due: Vec<_> = timeline.heal_times().filter(|(at, _)| *at <= now).collect();
        for (_, id) in due {
            timeline.heals.retain(|(_, other)| *other != id);
            if timeline.is_held(id) {
                self.record_action(None, ActionKind::HoldExpired { fault: id });
            }
            changes.push(Box::pin(self.heal(reconciler, systems, id)));
        }
        while let Some((_, position)) = timeline.next_fault().filter(|(at, _)| *at <= now) {
            if !self.pass_gate(timeline, position, TICK)? {
                continue;
            }
            let fault = &timeline.pending[position];
            let (id, is_due) = (fault.id, timeline.turn(fault).is_some_and(|at| at <= now));
            if timeline.waits_for_unplanned(fault) {
                timeline.shift(TICK);
                break;
            }
            let first = !timeline.has_injected;
            if first && self.needs_preflight(timeline, id, now) {
                timeline.needs_preflight = true;
                break;
            }
            if first && !self.check_steady_state(systems, timeline, id)? {
                self.check_delay(timeline.origin)?;
                if self.has_rate_risen(now) {
                    timeline.unsteady = false;
                    break;
                }
                timeline.counts_from = timeline.origin;
                self.emit(EventKind::LoadMoved(LoadSpan { began: timeline.origin, ended: None }));
                break;
            }
            if !first
                && is_due
                && let Some(why) = self.objection(timeline.last_change(), now)
            {
                return self.postpone(timeline, id, why);
            }
            let Some(fault) = timeline.pending.remove(position) else { break };
            if is_due {
                (timeline.waited, timeline.has_injected) = (Duration::ZERO, true);
                self.options.probes.iter().for_each(|probing| probing.probe.mark_faults_started());
                self.measure_output();
                let injection = Box::pin(self.inject(reconciler, systems, inventory, fault));
                changes.push(match self.remote.get() {
                    Some(remote) => Box::pin(remote.during(injection)),
                    None => Box::pin(self.reserve.during(injection)),
                });
            } else {
                timeline.reschedule(fault);
            }
        }
        Ok(())
    }

    /// Postpones a fault and all later ones by a tick. `Err`: the fault has waited too long. It waits at least until
    /// the `recovery` checks of earlier faults are decided.
    fn postpone(&self, timeline: &mut Timeline, id: u32, why: String) -> Result<(), Abort> {
        if timeline.waited >= self.longest_wait() && self.time_to_recover(timeline).is_none() {
            return Err(Abort::WaitedTooLong { id, waited: timeline.waited, objection: why });
        }
        if timeline.postponed.replace(id) != Some(id) {
            self.emit(EventKind::Postponed { id, why });
        }
        timeline.postpone(TICK);
        Ok(())
    }

    /// Whether the first fault may be injected. If there is no steady state yet, or a guard objects, all faults are
    /// postponed. Afterwards the plan's time starts again, as if the load had just begun. `Err`: the maximum waiting
    /// time has passed.
    pub(super) fn check_steady_state(
        &self,
        systems: &Systems,
        timeline: &mut Timeline,
        id: u32,
    ) -> Result<bool, Abort> {
        let (now, wait) = (self.clock.now(), self.options.steady.wait);
        let mut steady = self.steady_load(now);
        let silent = self.subscribers_without_messages();
        let waiting = silent.as_ref().map(|_| "some subscribers are not ready".into());
        let unusable = silent.or_else(|| systems.workload.driver.objection());
        let waiting = waiting.or_else(|| unusable.as_ref().map(ToString::to_string));
        let missed = self.unsteady_probe(None, now).or(waiting);
        let load_held = steady.held;
        steady.held &= missed.is_none();
        let dead = self.dead.lock().clone();
        if !steady.held && dead.is_empty() && timeline.waited < wait {
            if timeline.waited.is_zero() {
                self.emit(EventKind::NotSteadyYet { steady, missed, wait });
            }
            timeline.postpone(TICK);
            timeline.unsteady = true;
            return Ok(false);
        }
        if steady.held
            && dead.is_empty()
            && let Some(why) = self.guard_objection(now)
        {
            timeline.unsteady = true;
            return self.postpone(timeline, id, why).map(|()| false);
        }
        if steady.held && std::mem::take(&mut timeline.unsteady) {
            timeline.restart(now, self.options.steady.window);
            return Ok(false);
        }
        if let Some(unusable) = unusable.filter(|_| load_held && dead.is_empty()) {
            return Err(Abort::failed(unusable));
        }
        if !load_held && dead.is_empty() && firedrill_agent::open_files::has_run_out() {
            return Err(Abort::OutOfFiles { limit: firedrill_agent::open_files::maximum() });
        }
        if self.options.workload.is_some() || !self.options.steady_probes.is_empty() {
            self.emit(EventKind::Steady(steady));
        }
        let why = match steady.held {
            true if dead.is_empty() => return Ok(true),
            true => format!("{} died", Vec::from_iter(dead.iter().map(NodeId::as_str)).join(", ")),
            false if load_held => missed.unwrap_or_default(),
            false => self.describe_unsteady(&steady),
        };
        Err(Abort::NotSteady { why, is_overdue: dead.is_empty() })
    }

    async fn inject(
        &self,
        reconciler: &Reconciler,
        systems: &Systems,
        inventory: &Inventory,
        fault: PlannedFault,
    ) -> CompletedChange {
        let id = fault.id;
        if id == 0 {
            self.warn_of_unreached_groups().await;
        }
        self.review_restarts(reconciler).await;
        if !matches!(fault.by_runner.as_deref(), Some(Spec::Deploy(_) | Spec::Surge(_))) {
            self.disturb_versions(reconciler).await;
        }
        let issued = self.clock.now();
        let mut leaders = find_leaders(systems, &fault).await;
        // People who ask for a follower mean one that runs.
        for leader in leaders
            .iter_mut()
            .flat_map(|all| all.values_mut())
            .filter(|_| fault.planned_line().is_none())
        {
            let members = leader.members.get_or_insert_with(|| inventory.ids().cloned().collect());
            members.retain(|node| reconciler.is_running(node));
        }
        systems.all().for_each(|system| system.roster.freeze());
        let inventory = inventory.moved(&self.target.zones());
        let effect = leaders.map_err(|abort| abort.to_string());
        let effect = effect.and_then(|all| fault.bind(&inventory, &all).map_err(|e| e.to_string()));
        let effect = match effect {
            Ok(effect) => effect,
            Err(reason) => {
                let unproven = Some(reason);
                let effective = self.clock.now();
                let change =
                    Change { issued, effective, measured: effective, evidence: vec![], unproven };
                return CompletedChange { id, kind: Kind::Unbound, change };
            }
        };
        self.emit(EventKind::Injecting { id, what: effect.what.clone() });
        self.options.probes.iter().for_each(|probing| probing.probe.mark_fault(true));
        let change = match fault.by_runner.map(|spec| *spec) {
            Some(Spec::Surge(surge)) => {
                let change = reconciler.inject(id, effect.clone()).await;
                self.begin_surge(id, surge.factor, fault.length, change).await
            }
            Some(Spec::Deploy(spec)) => {
                Box::pin(self.deploy(reconciler, systems, id, spec, effect.clone())).await
            }
            Some(spec) if !spec.drive().is_healthy() => {
                let injection =
                    self.inject_at_disks(reconciler, (id, fault.draw), &spec, effect.clone());
                Box::pin(injection).await
            }
            Some(spec) => {
                Box::pin(self.begin_restore(reconciler, systems, id, spec, effect.clone())).await
            }
            None => reconciler.inject(id, effect.clone()).await,
        };
        CompletedChange { id, kind: Kind::Injection(reconciler.observed(effect)), change }
    }

    async fn heal(&self, reconciler: &Reconciler, systems: &Systems, id: u32) -> CompletedChange {
        self.emit(EventKind::Healing { id });
        let healed = Box::pin(self.heal_at_disks(reconciler, id)).await;
        let change = match healed.or(Box::pin(self.roll_back(reconciler, id)).await) {
            Some(change) => change,
            None => Box::pin(self.restore_and_heal(reconciler, systems, id)).await,
        };
        let change = self.end_surge(id, change).await;
        self.options.probes.iter().for_each(|probing| probing.probe.mark_fault(false));
        CompletedChange { id, kind: Kind::Heal, change }
    }

    /// Records a completed change, and schedules the heal after an injection.
    fn complete_change(&self, timeline: &mut Timeline, done: CompletedChange) {
        let CompletedChange { id, kind, change } = done;
        let Some(span) = timeline.spans.get_mut(&id) else { return };
        match kind {
            Kind::Heal => {
                let healed_at = change.effective;
                span.healed = Some(change);
                self.test_restored(&span.nodes);
                self.emit(EventKind::Healed(Box::new(span.clone())));
                let mut healed = self.healed.lock();
                *healed = (*healed).max(Some(healed_at));
                timeline.extend_recovery(id, healed_at);
                timeline.finished.insert(id);
            }
            Kind::Injection(effect) => {
                self.samples.request_all();
                timeline.failed.extend(self.has_deploy_stopped(id).then_some(id));
                let is_released = timeline.released.contains(&id) || timeline.failed.contains(&id);
                let length = if is_released { Duration::ZERO } else { span.planned_for };
                let length = length.saturating_sub(self.heal_lead(id));
                timeline.heals.insert((change.effective + length, id));
                (span.what, span.nodes) = (effect.what, effect.victims);
                span.injected = Some(change);
                self.record_scope(id, &effect.conditions);
                self.record_rule(id, &effect.conditions);
                let (fault, conditions) = (Box::new(span.clone()), Some(effect.conditions));
                self.emit(EventKind::Injected { fault, conditions });
            }
            Kind::Unbound => {
                span.injected = Some(change);
                self.emit(EventKind::Injected { fault: Box::new(span.clone()), conditions: None });
                timeline.finished.insert(id);
            }
        }
        timeline.release_dependents(id);
    }
}

/// Finds the leaders that a fault depends on.
async fn find_leaders(systems: &Systems, fault: &PlannedFault) -> Result<Leaders, Abort> {
    let mut leaders = Leaders::new();
    for group in fault.leaders() {
        let found = async {
            let system = systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
            Ok(system.with_members(system.await_leader(LEADER_LIMIT).await?))
        };
        let leader = found.await.map_err(|error| match group.clone() {
            Some(group) => Abort::Group { group, error },
            None => Abort::failed(error),
        })?;
        leaders.insert(group, leader);
    }
    Ok(leaders)
}
