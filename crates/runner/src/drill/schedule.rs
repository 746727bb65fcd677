//! The loop of a drill. It owns the timeline, and handles one message at a time: a fault is due, a change is complete,
//! a person acts, or the guards need a check. At its end it heals all faults, even after an error.
//!
//! Changes may overlap. While one waits for a node to restart, the next fault is injected on time.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use super::actions::Actions;
use super::admission::Admission;
use super::context::Context;
use super::early_heals::EarlyHeals;
use super::extension::Extension;
use super::faults::{CompletedChange, Faults};
use super::gates::Gates;
use super::health::Health;
use super::live_checker::Alarm;
use super::pause::Pause;
use super::preflight::Preflight;
use super::repairs::Repairs;
use super::runbook;
use super::stalls::Stalls;
use super::status;
use super::steady_state::{SteadyGate, Wait};
use super::test_programs::TestPrograms;
use super::timeline::{Ending, TICK, Timeline, planned_span};
use crate::control::{Commands, Injection, Request, Steering};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{LoadSpan, Time};

/// How many ticks pass between two progress events.
const TICKS_PER_PROGRESS: u32 = 3;

pub(super) struct Schedule<'a> {
    pub context: &'a Context,
    pub timeline: &'a mut Timeline,
    pub faults: &'a Faults<'a>,
    /// The injections, heals and runbooks in progress.
    pub changes: FuturesUnordered<BoxFuture<'a, CompletedChange>>,
    pub admission: &'a Admission<'a>,
    pub steady: &'a SteadyGate<'a>,
    pub wait: Wait,
    pub preflight: Preflight<'a>,
    pub stalls: Stalls<'a>,
    pub extension: Extension<'a>,
    pub health: Health<'a>,
    pub tests: &'a TestPrograms<'a>,
    pub pause: Pause,
    pub repairs: Repairs<'a>,
    pub early_heals: EarlyHeals<'a>,
}

/// What has to happen before the faults that are due can start.
#[derive(PartialEq)]
enum Needs {
    Nothing,
    Preflight,
}

impl Schedule<'_> {
    /// Runs the plan, and heals all faults before it returns. `Err`: why it ended early.
    pub async fn run(mut self, commands: &mut Commands, alarm: &Alarm) -> Result<(), Abort> {
        let Schedule { context, faults, .. } = self;
        if commands.steering == Steering::OpenEnded {
            self.timeline.keep_open();
        }
        if let Some(scenario) = self.admission.prepared.map(|prepared| &prepared.scenario) {
            self.timeline.set_limits(scenario.max_hold.0, scenario.recover.0);
        }
        let result = self.follow_plan(commands, alarm).await;

        faults.deploys.ending.cancel();
        faults.runbooks.commands.ending.cancel();
        if matches!(result, Err(Abort::Interrupted))
            && let Some((_, Some(by))) = context.stop.cause.get()
        {
            context.record_action(Some(by), ActionKind::Stop);
        }
        tokio::select! {
            biased;
            () = context.stop.hard.cancelled() => Err(Abort::Interrupted),
            () = self.heal_all() => result,
        }
    }

    /// Heals each active fault. A change in progress is completed, but no other fault waits for that, because a command
    /// may take long.
    async fn heal_all(&mut self) {
        loop {
            for id in self.faults.reconciler.active_faults() {
                if let Some(fault) = self.timeline.begin_heal(id) {
                    self.changes.push(Box::pin(self.faults.heal(fault)));
                }
            }
            let Some(done) = self.changes.next().await else { return };
            // The drill already has a reason to end.
            let _ = self.faults.complete(self.timeline, done);
        }
    }

    async fn follow_plan(&mut self, commands: &mut Commands, alarm: &Alarm) -> Result<(), Abort> {
        let Schedule { context, admission, .. } = *self;
        // One at a time, because the ID of a fault selects its random nodes.
        let mut requested = FuturesUnordered::new();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ticks = 0u32;
        let load_start = self.timeline.origin();
        let mut fault_requests = self.tests.requests.subscribe();
        loop {
            self.stalls.notice();
            self.follow_pause();
            if !self.tests.is_running() {
                self.timeline.drop_unreached();
            }
            let next = self.timeline.next();
            let is_idle = next.is_none() && self.changes.is_empty() && requested.is_empty();
            if is_idle && self.has_ended() {
                return Ok(());
            }
            let next_heal = || Some(self.timeline.heal_times().first()?.0);
            let next = if self.pause.is_active() { next_heal() } else { next };
            let wake = next.unwrap_or(self.timeline.end().max(context.now() + TICK));
            tokio::select! {
                biased;
                () = context.stop.soft.cancelled() => return Err(Abort::Interrupted),
                abort = super::decryption::await_failure(context) => return Err(abort),
                violation = alarm.raised() => return Err(Abort::Requested(violation)),
                () = context.clock.sleep_until(wake) => {
                    if self.start_due_changes()? == Needs::Preflight {
                        self.preflight.repeat(self.timeline).await?;
                        self.stalls.last_turn = context.now();
                    }
                }
                Some(done) = self.changes.next(), if !self.changes.is_empty() => {
                    if let Some(id) = self.faults.complete(self.timeline, done)?
                        && let Some((fault, phase)) = self.timeline.begin_steps(id)
                    {
                        self.changes.push(Box::pin(self.faults.run_steps(fault, phase)));
                    }
                }
                Some(Request { kind, by, reply }) = commands.requests.recv() => {
                    if !reply.is_closed() {
                        let questions = &self.faults.runbooks.questions;
                        let actions = Actions { context, admission, questions };
                        let _ = reply.send(actions.apply(self.timeline, kind, &by));
                    }
                }
                Some(injection) = commands.injections.recv(), if requested.is_empty() => {
                    requested.push(admission.prepare(injection, self.timeline.count()));
                }
                Some((injection, prepared)) = requested.next(), if !requested.is_empty() => {
                    let Injection { fault, length, demand, reply } = injection;
                    // A caller that is gone cannot learn of the fault, and may request it again.
                    if !reply.is_closed() {
                        let admit = |()| admission.admit(self.timeline, &fault, length, demand);
                        let _ = reply.send(prepared.and_then(admit));
                    }
                }
                _ = fault_requests.changed() => {}
                _ = tick.tick() => {
                    ticks += 1;
                    self.repairs.follow(self.timeline).await;
                    self.on_tick(ticks, load_start, commands)?;
                }
            }
        }
    }

    fn follow_pause(&mut self) {
        self.pause.follow(self.timeline, self.tests, self.steady.readiness, self.context.now());
    }

    /// Checks the guards and the drill's own health, and reports the progress on some of the ticks.
    fn on_tick(&mut self, ticks: u32, load_start: Time, commands: &Commands) -> Result<(), Abort> {
        let context = self.context;
        let readiness = self.steady.readiness;
        self.steady.audience.follow(self.timeline);
        self.extension.follow();
        self.early_heals.follow(self.timeline);
        if !self.timeline.has_injected() {
            readiness.monitor.note_usual_share(context.now(), readiness.options.steady.window);
        }
        let now = context.now();
        if ticks.is_multiple_of(TICKS_PER_PROGRESS) {
            context.emit(readiness.progress(now.since(load_start)));
        }
        readiness.check_guards(self.timeline.counts_from(), now)?;
        self.health.check()?;
        if commands.steering != Steering::None && ticks % TICKS_PER_PROGRESS == 1 {
            let paused = self.admission.target.paused_nodes();
            let status = status::describe(self.timeline, readiness, paused, context.now());
            context.emit(EventKind::Status(Box::new(status)));
        }
        Ok(())
    }

    /// Whether the load may end, given that no change is due or in progress.
    fn has_ended(&mut self) -> bool {
        let timeline = &mut *self.timeline;
        if self.admission.prepared.is_some_and(|prepared| !prepared.scenario.has_fixed_length()) {
            timeline.end_after_interventions();
        }
        let is_open = timeline.ending() == Ending::Open || timeline.is_plan_held();
        if is_open || self.context.now() < timeline.end() {
            return false;
        }
        self.tests.plan_ended.cancel();
        let awaits_tests = self.tests.is_running() && timeline.ending() != Ending::Finishing;
        if awaits_tests || self.extension.is_needed(timeline) {
            return false;
        }
        // A game day without any fault is not a baseline, and must not pass.
        let is_game_day = self.admission.prepared.is_some_and(|p| p.scenario.takes_requests());
        if is_game_day && timeline.count() == 0 && timeline.ending() != Ending::Finishing {
            self.context.record_action(None, ActionKind::Finish);
        }
        true
    }

    /// Starts all changes that are due.
    fn start_due_changes(&mut self) -> Result<Needs, Abort> {
        self.stalls.notice();
        self.follow_pause();
        let now = self.context.now();
        if self.pause.is_active() {
            return self.start_due_heals(now).map(|()| Needs::Nothing);
        }
        // It comes before the heals, so that a stall does not heal a fault that the next one was to overlap.
        if let Some((due, fault)) = self.timeline.next_fault()
            && due <= now
        {
            let id = fault.id;
            self.stalls.delay_fault(self.timeline, id, due);
        }
        self.start_due_heals(now)?;
        self.start_due_faults(now)
    }

    fn start_due_heals(&mut self, now: Time) -> Result<(), Abort> {
        for (due, id) in self.timeline.heal_times() {
            if due > now {
                continue;
            }
            self.timeline.check_heal(id)?;
            let Some(fault) = self.timeline.begin_heal(id) else { continue };
            if self.timeline.is_held(id) {
                self.context.record_action(None, ActionKind::HoldExpired { fault: id });
            }
            self.changes.push(Box::pin(self.faults.heal(fault)));
        }
        Ok(())
    }

    /// Starts the faults in their order, until one has to wait.
    fn start_due_faults(&mut self, now: Time) -> Result<Needs, Abort> {
        let Schedule { context, faults, admission, steady, .. } = *self;
        let timeline = &mut *self.timeline;
        let readiness = steady.readiness;
        while let Some((due, fault)) = timeline.next_fault()
            && due <= now
        {
            let fault = &fault.clone();
            if timeline.waits_for_pause(fault, now) {
                timeline.shift(TICK);
                break;
            }
            for reached in timeline.reach(fault.id) {
                context.emit(EventKind::Admitted(Box::new(planned_span(reached))));
                runbook::announce(context, reached);
            }
            let gates = Gates { context, readiness, admission };
            if !gates.pass(timeline, fault)? {
                continue;
            }
            let id = fault.id;
            let is_due = timeline.turn(fault).is_some_and(|at| at <= now);
            if timeline.waits_for_unplanned(fault) {
                timeline.shift(TICK);
                break;
            }

            // The first fault needs the steady state.
            let is_first = !timeline.has_injected();
            if is_first && self.preflight.is_due(timeline, id, now) {
                return Ok(Needs::Preflight);
            }
            if is_first && !steady.check(timeline, &mut self.wait, id)? {
                self.restart_steady_state(now)?;
                break;
            }
            // A later fault waits for the guards, and for the steady state if the scenario asks for that.
            if !is_first
                && is_due
                && let Some(why) = readiness.objection(timeline.last_change(), now)
            {
                steady.postpone(timeline, &mut self.wait, id, why)?;
                break;
            }
            // It also waits for the evidence about the last fault, which it would hide: its restart of a deaf worker
            // brings the links back, and its errors follow those that may not have ended.
            if is_due && readiness.options.steady.before_each && timeline.active().next().is_none()
            {
                let missing = self.extension.whole_system.missing_for_check(timeline);
                let why = missing.map(|missing| missing.what).or_else(|| {
                    let faults = timeline.spans_to_recover();
                    readiness.time_to_confirm(&faults, timeline.last_change()?, now)?;
                    Some("too few successes show that the errors have ended".into())
                });
                if let Some(why) = why {
                    steady.delay(timeline, &mut self.wait, id, why);
                    break;
                }
            }

            if !is_due {
                timeline.reschedule(id);
            } else if let Some(fault) = timeline.begin_injection(id) {
                self.changes.push(Box::pin(faults.inject(fault)));
            }
        }
        Ok(Needs::Nothing)
    }

    /// After the first fault was postponed, lets the load count from a later start, unless its rate has risen.
    fn restart_steady_state(&mut self, now: Time) -> Result<(), Abort> {
        let rate = self.steady.readiness.rate;
        rate.check_delay(self.timeline.planned(), self.timeline.origin())?;
        if rate.has_risen(now) {
            self.wait.needs_restart = false;
            return Ok(());
        }
        self.timeline.count_from_origin();
        let load = LoadSpan { began: self.timeline.origin(), ended: None };
        self.context.emit(EventKind::LoadMoved(load));
        Ok(())
    }
}
