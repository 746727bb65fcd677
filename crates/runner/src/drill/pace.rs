//! The planned rate of the load, and the fault `surge`, which multiplies it.
//!
//! A rate that changes is a `RateCurve`. The engine schedules its starts by it, and the record has it
//! (`Record::planned_rate`), from which the checks know the offered load at each time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::context::Context;
use super::monitor::Monitor;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_judge::scaling::Demand;
use firedrill_record::history::{Change, Evidence, Fact, RateCurve, Time};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::plan::PlannedFault;
use firedrill_text::quantity::Rate;
use firedrill_workload::engine::{Pace, Retries};
use firedrill_workload::remote::RemoteLoad;

/// How long the operations are counted to prove a change, at least, unless the surge is shorter.
const PROOF_WINDOW: Duration = Duration::from_secs(1);
/// How many operations must be planned in that time.
const PROOF_OPERATIONS: f64 = 20.0;
/// The longest such time.
const PROOF_LIMIT: Duration = Duration::from_secs(30);
/// The shortest such time.
const PROOF_MIN: Duration = Duration::from_millis(100);
/// By which share the operations may differ from the plan.
const TOLERANCE: f64 = 0.15;

/// A load whose rate can change, or whose clients retry.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The rates by the time since the start of the load.
    pub corners: Vec<(Duration, f64)>,
    /// How clients retry.
    pub retries: Retries,
}

/// The rate of a load that has started.
pub(super) struct LoadRate<'a> {
    context: &'a Context,
    monitor: &'a Monitor,
    /// The load generators, if they make the load.
    remote: Option<Arc<RemoteLoad>>,
    /// The rate without a `pace`.
    constant: Rate,
    pub pace: Option<Arc<Pace>>,
    /// The factors of the active surges.
    surges: Mutex<BTreeMap<u32, f64>>,
}

impl<'a> LoadRate<'a> {
    pub fn new(
        context: &'a Context,
        monitor: &'a Monitor,
        remote: Option<Arc<RemoteLoad>>,
        constant: Rate,
    ) -> LoadRate<'a> {
        LoadRate { context, monitor, remote, constant, pace: None, surges: Mutex::default() }
    }

    /// Records the planned rate of a load that starts at this time.
    pub fn start(&mut self, options: &Options, start: Time) {
        let corners = options.corners.iter().map(|(at, rate)| (start + *at, *rate));
        let Some(curve) = RateCurve::new(corners) else { return };
        curve
            .corners()
            .for_each(|(at, rate)| self.context.emit(EventKind::Fact(Fact::RateCorner(at, rate))));
        self.pace = Some(Arc::new(Pace::new(curve, options.retries)));
    }

    /// The planned rate over time, with the surges so far. `None`: it is constant.
    pub fn curve(&self) -> Option<RateCurve> {
        self.pace.as_ref().map(|pace| pace.curve())
    }

    /// The operations per second that were planned in the time before `now`.
    pub fn planned(&self, now: Time, window: Duration) -> f64 {
        let constant = self.constant.per_second();
        self.pace.as_ref().map_or(constant, |pace| pace.mean(now - window, now))
    }

    /// Whether the stages have raised the rate by now. The time before is then no warm-up.
    pub fn has_risen(&self, now: Time) -> bool {
        Demand::find(self.curve().as_ref(), [].iter()).is_some_and(|demand| demand.from < now)
    }

    /// Fails if a fault meets a lower rate than planned, because the plan's time now starts at `origin`.
    pub fn check_delay(&self, faults: &[PlannedFault], origin: Time) -> Result<(), Abort> {
        let Some(curve) = self.curve() else { return Ok(()) };
        let start = curve.corners().next().map_or(origin, |(at, _)| at);
        let rate =
            |fault: &PlannedFault, from: Time| curve.mean(from + fault.at, from + fault.end());
        let mut faults = faults.iter();
        let easier =
            faults.find(|fault| rate(fault, origin) < (1.0 - TOLERANCE) * rate(fault, start));
        easier.map_or(Ok(()), |fault| Err(Abort::MissedStage(fault.id + 1)))
    }

    /// Starts a surge of this length. Its proof ends before its heal is due, because the heal waits for it.
    pub async fn begin_surge(
        &self,
        id: u32,
        factor: f64,
        length: Duration,
        change: Change,
    ) -> Change {
        self.surges.lock().insert(id, factor);
        let limit = length.saturating_sub(Pace::LEAD).clamp(PROOF_MIN, PROOF_LIMIT);
        self.multiply_rate(factor, limit, change).await
    }

    /// How long before the end of an active fault its heal must start.
    pub fn heal_lead(&self, id: u32) -> Duration {
        if self.surges.lock().contains_key(&id) { Pace::LEAD } else { Duration::ZERO }
    }

    /// Completes the heal of a fault, if it is a surge.
    pub async fn end_surge(&self, id: u32, change: Change) -> Change {
        let Some(factor) = self.surges.lock().remove(&id) else { return change };
        self.multiply_rate(1.0 / factor, PROOF_LIMIT, change).await
    }

    /// Changes the rate, and counts the operations that start after that, at most for `limit`.
    async fn multiply_rate(&self, factor: f64, limit: Duration, change: Change) -> Change {
        let Some(pace) = self.pace.as_ref() else { return change };
        let effective = pace.multiply(self.context.now(), factor);
        self.remote.iter().for_each(|remote| remote.follow(&pace.curve()));
        self.context.emit(EventKind::Fact(Fact::RateFactor(effective, factor)));
        // Generators report their starts later.
        self.context.clock.sleep_until(effective + self.monitor.lag()).await;
        let from = self.context.now();
        let before = pace.started();
        let deadline = effective + limit;
        let (measured, is_proven, is_empty) = loop {
            let pause =
                self.context.clock.sleep_until(deadline.min(self.context.now() + PROOF_WINDOW));
            let is_stopped = self.context.unless_stopped(pause).await.is_err();
            let now = self.context.now();
            let started = (pace.started() - before) as f64;
            let planned = pace.mean(from, now) * now.since(from).as_secs_f64();
            // After a surge, workers may still be busy, so fewer operations also show that it has ended.
            let excess = if factor > 1.0 { planned - started } else { started - planned };
            let is_proven = excess <= TOLERANCE * planned + 1.0;
            let is_decided =
                planned >= PROOF_OPERATIONS && (is_proven || now.since(from) >= 3 * PROOF_WINDOW);
            if is_stopped || is_decided || now >= deadline {
                let seconds = now.since(from).as_secs_f64();
                break (
                    format!(
                        "{started} of {planned:.0} planned operations started within {seconds:.1} s"
                    ),
                    is_proven,
                    factor > 1.0 && started == 0.0,
                );
            }
        };
        let unproven = if is_proven {
            is_empty.then(|| format!("{measured}; raise `for` or `factor`"))
        } else {
            Some(format!("{measured}; are there enough `workers`?"))
        };
        let evidence = vec![Evidence { node: NodeId::new("clients"), measured }];
        Change { effective, measured: self.context.now(), evidence, unproven, ..change }
    }
}
