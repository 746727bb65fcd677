//! Holds faults back until the system is ready for them, and ends the drill if that takes too long.

use tokio::time::sleep;

use super::context::Context;
use super::health::Health;
use super::nodes::NodeStates;
use super::readiness::Readiness;
use super::subscribers::Audience;
use super::test_programs::TestPrograms;
use super::timeline::{TICK, Timeline};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::plan::Plan;
use firedrill_workload::client::Driver;

pub(super) struct SteadyGate<'a> {
    pub context: &'a Context,
    pub readiness: &'a Readiness<'a>,
    pub audience: &'a Audience<'a>,
    /// The driver of the workload.
    pub driver: &'a dyn Driver,
    pub nodes: &'a NodeStates,
}

/// What the gate remembers between two checks.
#[derive(Default)]
pub(super) struct Wait {
    /// The fault whose wait was announced last.
    announced: Option<u32>,
    /// Whether the plan's time starts again when the steady state holds.
    pub needs_restart: bool,
}

impl SteadyGate<'_> {
    /// Postpones a fault and all later ones by a tick. `Err`: the fault has waited too long. It waits at least until
    /// the `recovery` checks of earlier faults are decided.
    pub fn postpone(
        &self,
        timeline: &mut Timeline,
        state: &mut Wait,
        id: u32,
        why: String,
    ) -> Result<(), Abort> {
        if timeline.waited() >= self.readiness.longest_wait()
            && self
                .readiness
                .time_to_recover(&timeline.spans_to_recover(), None, self.context.now())
                .is_none()
        {
            return Err(Abort::WaitedTooLong { id, waited: timeline.waited(), objection: why });
        }
        if state.announced.replace(id) != Some(id) {
            self.context.emit(EventKind::Postponed { id, why });
        }
        timeline.postpone(TICK);
        Ok(())
    }

    /// Delays a fault for something that has a time limit of its own.
    pub fn delay(&self, timeline: &mut Timeline, state: &mut Wait, id: u32, why: String) {
        if state.announced.replace(id) != Some(id) {
            self.context.emit(EventKind::Postponed { id, why });
        }
        timeline.shift(TICK);
    }

    /// Whether the first fault may be injected. If there is no steady state yet, or a guard objects, all faults are
    /// postponed. Afterwards the plan's time starts again, as if the load had just begun. `Err`: the maximum waiting
    /// time has passed.
    pub fn check(&self, timeline: &mut Timeline, state: &mut Wait, id: u32) -> Result<bool, Abort> {
        let now = self.context.now();
        let wait = self.readiness.options.steady.wait;
        let mut steady = self.readiness.steady_load(now);
        let load_held = steady.held;

        // Besides the load, the steady state needs the subscribers, the client and the probes.
        let silent = self.audience.without_messages();
        let has_silent_subscribers = silent.is_some();
        let unusable = silent.or_else(|| self.driver.objection());
        let client_objection = if has_silent_subscribers {
            Some("some subscribers are not ready".to_string())
        } else {
            unusable.as_ref().map(ToString::to_string)
        };
        let missed = self.readiness.unsteady_probe(None, now).or(client_objection);
        steady.held &= missed.is_none();
        let dead = self.nodes.dead.lock().clone();
        let all_alive = dead.is_empty();

        // Waiting is of no use after a node has died.
        if !steady.held && all_alive && timeline.waited() < wait {
            if timeline.waited().is_zero() {
                self.context.emit(EventKind::NotSteadyYet { steady, missed, wait });
            }
            timeline.postpone(TICK);
            state.needs_restart = true;
            return Ok(false);
        }
        if steady.held
            && all_alive
            && let Some(why) = self.readiness.guard_objection(now)
        {
            state.needs_restart = true;
            self.postpone(timeline, state, id, why)?;
            return Ok(false);
        }
        if steady.held && state.needs_restart {
            state.needs_restart = false;
            timeline.restart(now, self.readiness.options.steady.window);
            return Ok(false);
        }

        // The wait is over. These two causes have errors of their own.
        if load_held
            && all_alive
            && let Some(unusable) = unusable
        {
            return Err(Abort::failed(unusable));
        }
        if !load_held && all_alive && firedrill_host::open_files::has_run_out() {
            return Err(Abort::OutOfFiles { limit: firedrill_host::open_files::maximum() });
        }

        if self.readiness.has_clients || !self.readiness.options.steady_probes.is_empty() {
            self.context.emit(EventKind::Steady(steady));
        }
        if steady.held && all_alive {
            self.readiness.monitor.receipts.lock().end_steady_state(now);
            return Ok(true);
        }
        let why = if steady.held {
            format!("{} died", dead.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", "))
        } else if load_held {
            missed.unwrap_or_default()
        } else {
            self.readiness.describe_unsteady(&steady)
        };
        Err(Abort::NotSteady { why, is_overdue: all_alive })
    }

    /// Waits for the planned load and the tests, and then for the steady state, unless a mistake in the scenario
    /// prevents that. This replaces the schedule in `firedrill try`.
    pub async fn try_out(
        &self,
        plan: &Plan,
        health: Health<'_>,
        tests: &TestPrograms<'_>,
    ) -> Result<(), Abort> {
        let started_at = self.context.now();
        let mut timeline = Timeline::new(plan, started_at);
        let mut state = Wait::default();
        let mut loaded_at = None;
        loop {
            sleep(TICK).await;
            self.readiness.check_guards(started_at, self.context.now())?;
            health.check()?;
            tests.require_success()?;
            if tests.is_running() || self.context.now() < started_at + plan.load {
                continue;
            }
            // The only sample of a rare probe would be from before the load.
            let Readiness { samples, options, .. } = self.readiness;
            let since = *loaded_at.get_or_insert_with(|| {
                let now = self.context.now();
                samples.request_all();
                now
            });
            let is_old = |name| samples.with(name, |series| !series.has_sample(since));
            if self.context.now() < since + options.steady.wait
                && options.steady_probes.iter().any(|probe| is_old(&probe.name))
            {
                continue;
            }
            let has_mistake = self.has_mistake();
            if has_mistake {
                timeline.postpone(self.readiness.options.steady.wait);
            }
            match self.check(&mut timeline, &mut state, 0) {
                Ok(false) => {}
                Err(Abort::NotSteady { why, .. }) if has_mistake => {
                    return Err(Abort::NotSteady { why, is_overdue: false });
                }
                result => return result.map(drop),
            }
        }
    }

    /// Whether a request or a subscription has never worked, so that more time will hardly help.
    fn has_mistake(&self) -> bool {
        let readiness = self.readiness;
        readiness.monitor.has_failing_kind() && !readiness.steady_load(self.context.now()).held
            || self.audience.without_messages().is_some_and(|error| !error.may_be_early())
            || self.driver.objection().is_some()
    }
}
