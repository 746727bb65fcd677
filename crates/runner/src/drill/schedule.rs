//! Follows the plan: injects and heals faults at their times, checks the guards, and finally heals everything, even
//! after an error.
//!
//! Changes may overlap. While one waits for a node to restart, the next fault is injected on time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use super::event::Event;
use super::reconcile::Reconciler;
use super::stages::INTERRUPTED;
use super::timeline::Timeline;
use super::{Drill, Options, observation, recovery};
use firedrill_check::history::{
    Change, END_OF_PLAN, FaultSpan, LoadSpan, Sample, SampleValue, Time,
};
use firedrill_check::inventory::{Inventory, NodeId};
use firedrill_core::condition::Condition;
use firedrill_scenario::fault::Effect;
use firedrill_scenario::plan::{Binding, PlannedFault};
use firedrill_target::News;
use firedrill_workload::client::Driver;

/// How often the guards are checked.
const TICK: Duration = Duration::from_millis(100);
/// How many ticks pass between two progress events.
const TICKS_PER_PROGRESS: u32 = 3;
/// How long to look for the leader before giving up on a fault that targets it.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// A completed change.
struct Done {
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

type Changes<'a> = FuturesUnordered<BoxFuture<'a, Done>>;

impl Drill {
    /// Runs the plan, and heals all faults before it returns. `Err`: why it ended early. `began`: when the load
    /// began. If the faults waited for the steady state, it is moved to the time from which the load counts.
    pub(super) async fn schedule(
        &self,
        reconciler: &Reconciler,
        driver: &dyn Driver,
        inventory: &Inventory,
        began: &mut Time,
    ) -> Result<(), String> {
        let mut timeline = Timeline::new(&self.options.plan, *began);
        let mut changes: Changes = FuturesUnordered::new();
        let result = self.follow(reconciler, driver, inventory, &mut timeline, &mut changes).await;
        *began = timeline.counts_from;
        // Changes in progress are completed first, then all active faults are healed.
        let heal = async {
            while let Some(done) = changes.next().await {
                self.note(&mut timeline, done);
            }
            for id in reconciler.in_effect() {
                let change = reconciler.heal(id).await;
                self.note(&mut timeline, Done { id, kind: Kind::Heal, change });
            }
        };
        tokio::select! {
            biased;
            () = self.stop.hard.cancelled() => Err(INTERRUPTED.into()),
            () = heal => result,
        }
    }

    async fn follow<'a>(
        &'a self,
        reconciler: &'a Reconciler,
        driver: &'a dyn Driver,
        inventory: &'a Inventory,
        timeline: &mut Timeline,
        changes: &mut Changes<'a>,
    ) -> Result<(), String> {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ticks = 0u32;
        let load_began = timeline.began;
        loop {
            let next = timeline.next();
            let complete = next.is_none() && changes.is_empty() && self.clock.now() >= timeline.end;
            if complete && !self.awaits_recovery(timeline) && !self.awaits_samples(timeline) {
                return Ok(());
            }
            let wake = next.unwrap_or(timeline.end.max(self.clock.now() + TICK));
            tokio::select! {
                biased;
                () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
                wrong = self.alarm.raised() => return Err(wrong),
                () = self.clock.sleep_until(wake) => {
                    self.begin_due(reconciler, driver, inventory, timeline, changes)?;
                }
                Some(done) = changes.next(), if !changes.is_empty() => self.note(timeline, done),
                _ = tick.tick() => {
                    ticks += 1;
                    self.tick(load_began, timeline.counts_from, ticks)?;
                }
            }
        }
    }

    /// Returns how much longer a `recovery` check allows, if the system has not recovered.
    fn time_to_recover(&self, timeline: &Timeline) -> Option<Duration> {
        let Options { recovery: checks, steady, header, .. } = &self.options;
        let rate = header.workload.rate.per_second();
        let spans: Vec<_> = timeline.spans.values().collect();
        recovery::remaining(checks, &self.monitor, steady, rate, &spans, self.clock.now())
    }

    /// Whether the load has to continue after its planned end, until the system has recovered.
    fn awaits_recovery(&self, timeline: &mut Timeline) -> bool {
        let left = self.time_to_recover(timeline).filter(|_| timeline.end_of_plan.is_none());
        if let Some(left) = left.filter(|_| !std::mem::replace(&mut timeline.extended, true)) {
            self.tell(Event::NotRecoveredYet { left });
        }
        left.is_some()
    }

    /// Whether the load has to continue, until the checks of probes and alerts have their samples.
    fn awaits_samples(&self, timeline: &mut Timeline) -> bool {
        let (now, spans) = (self.clock.now(), Vec::from_iter(timeline.spans.values()));
        let end = timeline.end_of_plan.unwrap_or(now);
        let left = observation::remaining(&self.options.awaited, &self.samples, &spans, end, now);
        if let Some(left) = left.filter(|_| timeline.end_of_plan.replace(end).is_none()) {
            let (probe, value) = (END_OF_PLAN.into(), SampleValue::Holds);
            self.writer.sample(&Sample { probe, at: end, returned: end, value });
            self.tell(Event::Observing { left });
        }
        left.is_some()
    }

    /// `began`: the time from which the load counts.
    fn tick(&self, load_began: Time, began: Time, ticks: u32) -> Result<(), String> {
        let now = self.clock.now();
        if ticks.is_multiple_of(TICKS_PER_PROGRESS) {
            let elapsed = now.since(load_began);
            self.tell(match self.options.workload {
                Some(_) => Event::Progress(self.monitor.progress(elapsed)),
                None => Event::Observed { elapsed, latest: self.samples.latest() },
            });
        }
        self.tripped_guard(began, now).or_else(|| self.broken()).map_or(Ok(()), Err)
    }

    /// Starts all changes that are due.
    fn begin_due<'a>(
        &'a self,
        reconciler: &'a Reconciler,
        driver: &'a dyn Driver,
        inventory: &'a Inventory,
        timeline: &mut Timeline,
        changes: &mut Changes<'a>,
    ) -> Result<(), String> {
        let now = self.clock.now();
        while let Some((_, id)) = timeline.heals.first().copied().filter(|(at, _)| *at <= now) {
            timeline.heals.pop_first();
            changes.push(Box::pin(async move {
                Done { id, kind: Kind::Heal, change: reconciler.heal(id).await }
            }));
        }
        while let Some(fault) = timeline.pending.front().filter(|f| timeline.began + f.at <= now) {
            let (id, is_due) = (fault.id, timeline.turn(fault).is_some_and(|at| at <= now));
            let first = timeline.pending.len() == self.options.plan.faults.len();
            if first && !self.is_steady(timeline, id)? {
                timeline.counts_from = timeline.began;
                self.writer.load(LoadSpan { began: timeline.began, ended: None });
                break;
            }
            if !first
                && is_due
                && let Some(why) = self.objection(timeline.last_change(), now)
            {
                return self.postpone(timeline, id, why);
            }
            let Some(fault) = timeline.pending.pop_front() else { break };
            if is_due {
                timeline.waited = Duration::ZERO;
                self.options.probes.iter().for_each(|probing| probing.probe.mark_faults_started());
                changes.push(Box::pin(self.inject(reconciler, driver, inventory, fault)));
            } else {
                timeline.reschedule(fault);
            }
        }
        Ok(())
    }

    /// Postpones a fault and all later ones by a tick. `Err`: the fault has waited too long. It waits at least until
    /// the `recovery` checks of earlier faults are decided.
    fn postpone(&self, timeline: &mut Timeline, id: u32, why: String) -> Result<(), String> {
        if timeline.waited >= self.longest_wait() && self.time_to_recover(timeline).is_none() {
            let waited = humantime::format_duration(Duration::from_secs(timeline.waited.as_secs()));
            return Err(format!(
                "fault {} was not injected after waiting for {waited}: {why}",
                id + 1
            ));
        }
        if timeline.postponed.replace(id) != Some(id) {
            self.tell(Event::Postponed { id, why });
        }
        timeline.put_off(TICK);
        Ok(())
    }

    /// Whether the first fault may be injected. If there is no steady state yet, or a guard objects, all faults are
    /// postponed. Afterwards the plan's time starts again, as if the load had just begun. `Err`: the maximum waiting
    /// time has passed.
    fn is_steady(&self, timeline: &mut Timeline, id: u32) -> Result<bool, String> {
        let (now, wait) = (self.clock.now(), self.options.steady.wait);
        let mut steady = self.steady_load(now);
        let missed = self.unsteady_probe(None, now);
        let load_held = steady.held;
        steady.held &= missed.is_none();
        let dead = self.dead.lock().unwrap_or_else(|p| p.into_inner()).clone();
        if !steady.held && dead.is_empty() && timeline.waited < wait {
            if timeline.waited.is_zero() {
                self.tell(Event::NotSteadyYet { steady, missed, wait });
            }
            timeline.put_off(TICK);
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
            timeline.put_off(now.since(timeline.began));
            return Ok(false);
        }
        if self.options.workload.is_some() || !self.options.steady_probes.is_empty() {
            self.writer.steady(steady);
            self.tell(Event::Steady(steady));
        }
        let why = match steady.held {
            true if dead.is_empty() => return Ok(true),
            true => format!("{} died", Vec::from_iter(dead.iter().map(NodeId::as_str)).join(", ")),
            false if load_held => missed.unwrap_or_default(),
            false => self.describe_unsteady(&steady),
        };
        Err(format!("no steady state before the first fault: {why}; nothing was injected"))
    }

    async fn inject(
        &self,
        reconciler: &Reconciler,
        driver: &dyn Driver,
        inventory: &Inventory,
        fault: PlannedFault,
    ) -> Done {
        let id = fault.id;
        let issued = self.clock.now();
        let leader = match fault.effect {
            Binding::Late { .. } => self.who_leads(driver).await,
            Binding::Known(_) => None,
        };
        self.roster.freeze();
        let members = self.roster.replicas();
        let inventory = inventory.moved(&self.target.zones());
        let effect = match fault.bind_among(&inventory, leader.as_ref(), members.as_deref()) {
            Ok(effect) => effect,
            Err(e) => {
                let unproven = Some(e.to_string());
                let effective = self.clock.now();
                let change =
                    Change { issued, effective, measured: effective, evidence: vec![], unproven };
                return Done { id, kind: Kind::Unbound, change };
            }
        };
        self.tell(Event::Injecting { id, what: effect.what.clone() });
        let change = reconciler.inject(id, effect.clone()).await;
        Done { id, kind: Kind::Injection(reconciler.observed(effect)), change }
    }

    async fn who_leads(&self, driver: &dyn Driver) -> Option<NodeId> {
        let deadline = self.clock.now() + LEADER_LIMIT;
        loop {
            match driver.leader().await {
                Some(leader) => return Some(leader),
                None if self.clock.now() >= deadline => return None,
                None => tokio::time::sleep(TICK).await,
            }
        }
    }

    /// Records a completed change, and schedules the heal after an injection.
    fn note(&self, timeline: &mut Timeline, done: Done) {
        let Done { id, kind, change } = done;
        let Some(span) = timeline.spans.get_mut(&id) else { return };
        let (unproven, mut recovers) = (change.unproven.clone(), None);
        let (took, effective) = (change.effective.since(change.issued), change.effective);
        let planned = timeline.began + span.planned_at;
        let event = match kind {
            Kind::Heal => {
                let mut healed = self.healed.lock().unwrap_or_else(|p| p.into_inner());
                *healed = (*healed).max(Some(change.effective));
                recovers = Some(change.effective);
                span.healed = Some(change);
                self.target.announce(&news(span, None));
                Event::Healed { id, what: span.what.clone(), took, effective, unproven }
            }
            Kind::Injection(effect) => {
                self.samples.request_all();
                timeline.heals.insert((change.effective + span.planned_for, id));
                (span.what, span.nodes) = (effect.what, effect.victims);
                span.injected = Some(change);
                self.target.announce(&news(span, Some(effect.conditions)));
                Event::Injected { id, what: span.what.clone(), took, effective, planned, unproven }
            }
            Kind::Unbound => {
                span.injected = Some(change);
                Event::Injected { id, what: span.what.clone(), took, effective, planned, unproven }
            }
        };
        self.writer.fault(span);
        self.tell(event);
        recovers.into_iter().for_each(|since| timeline.extend_recovery(since));
        timeline.release_dependents(id);
    }
}

/// The notification for the target's observers. `conditions`: the fault's effect on each node. `None`: it was healed.
fn news(span: &FaultSpan, conditions: Option<BTreeMap<NodeId, Condition>>) -> News {
    News {
        nodes: span.nodes.clone(),
        fault: span.id,
        what: span.what.clone(),
        healed: conditions.is_none(),
        conditions: conditions.unwrap_or_default(),
    }
}
