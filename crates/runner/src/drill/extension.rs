//! Keeps the load running after the end of the plan, while a check still lacks its evidence.
//!
//! A sample shows the past, and says nothing about the time until the next one. So the drill continues until the checks
//! of probes have their samples, too.

use std::time::Duration;

use super::context::Context;
use super::probing::Probes;
use super::readiness::Readiness;
use super::scaling::Sizes;
use super::subscribers::Audience;
use super::tail::HANGING;
use super::timeline::Timeline;
use super::traffic::TrafficRecorder;
use super::whole_system::{Missing, WholeSystem};
use firedrill_core::event::EventKind;
use firedrill_judge::{OutageWatch, logins};
use firedrill_record::history::{Fact, Time};
use firedrill_workload::client::Driver;

/// The time that a check `recovery` allows after the plan, in multiples of its limit. The fifth outage fails it.
const WATCH_LIMITS: u32 = 6;

pub(super) struct Extension<'a> {
    pub context: &'a Context,
    pub readiness: &'a Readiness<'a>,
    pub audience: &'a Audience<'a>,
    pub probes: &'a Probes<'a>,
    pub sizes: &'a Sizes<'a>,
    pub traffic: &'a TrafficRecorder<'a>,
    pub whole_system: &'a WholeSystem<'a>,
    /// The driver of the workload.
    pub driver: &'a dyn Driver,
    pub state: State,
}

/// What the extension has seen and done so far.
#[derive(Default)]
pub(super) struct State {
    /// Whether the drill has reported that it waits for the recovery.
    is_announced: bool,
    /// One for each check `recovery`.
    watches: Vec<OutageWatch>,
    observed_at: Time,
    /// Whether the load continues for the watches.
    is_watching: bool,
    /// The part of the system that the drill has last reported to wait for.
    missing: Option<String>,
}

impl State {
    pub fn new(readiness: &Readiness) -> State {
        let watches = readiness.options.recovery.iter().cloned().map(OutageWatch::new).collect();
        State { watches, ..State::default() }
    }
}

impl Extension<'_> {
    /// Whether the load has to continue.
    pub fn is_needed(&mut self, timeline: &mut Timeline) -> bool {
        self.waits_for_recovery(timeline)
            || self.waits_for_next_outage(timeline)
            || self.waits_for_samples(timeline)
            || self.waits_for_whole_system(timeline)
            || self.waits_for_expiry(timeline)
    }

    /// Notes the outages of the load, before the monitor forgets their operations.
    pub fn follow(&mut self) {
        if self.context.now() >= self.state.observed_at + OutageWatch::REACH / 2 {
            self.observe();
        }
    }

    fn observe(&mut self) {
        let Readiness { monitor, options, .. } = self.readiness;
        let now = self.context.now();
        self.state.observed_at = now;
        let recent = monitor.over_last(now, OutageWatch::REACH);
        let is_calm = recent.ok == recent.all()
            && !monitor.has_in_flight(Time::ZERO..now - HANGING)
            && monitor.receipts.lock().objection(OutageWatch::REACH, now).is_none();
        if self.state.watches.is_empty() || is_calm && !self.state.is_watching {
            return;
        }
        let tail = monitor.tail(now);
        for watch in &mut self.state.watches {
            watch.observe(&tail, monitor.steady_share(options.steady.success));
        }
    }

    /// Whether an outage began after the last heal and may come again, or too few operations have shown the end of one.
    /// That time must not improve an average, so the plan ends before it.
    fn waits_for_next_outage(&mut self, timeline: &mut Timeline) -> bool {
        if timeline.end_of_plan().is_some() && !self.state.is_watching {
            return false;
        }
        self.observe();
        let now = self.context.now();
        let faults = timeline.spans_to_recover();
        let deadline = self.state.watches.iter().filter_map(|watch| watch.deadline(&faults)).max();
        let limit = self.readiness.options.recovery.iter().map(|check| check.within.0).max();
        let end = timeline.end_of_plan().unwrap_or(now);
        let latest = end + limit.unwrap_or_default() * WATCH_LIMITS;
        let mut left = deadline.unwrap_or(now).min(latest).since(now);
        if left.is_zero() && !self.state.watches.iter().any(|watch| watch.has_failed(&faults)) {
            left = self.readiness.time_to_confirm(&faults, end, now).unwrap_or_default();
        }
        if left.is_zero() {
            return false;
        }
        if !self.state.is_watching {
            self.state.is_watching = true;
            self.context.emit(EventKind::Fact(Fact::OutageWatch(now)));
            self.end_plan(timeline, now, left);
        }
        true
    }

    /// Ends the plan at this time, unless it has ended. The load continues for the time that is `left`.
    fn end_plan(&self, timeline: &mut Timeline, at: Time, left: Duration) {
        if self.record_end_of_plan(timeline, at) {
            self.context.emit(EventKind::Observing { remaining: left });
        }
    }

    /// Returns whether the plan has not ended before.
    fn record_end_of_plan(&self, timeline: &mut Timeline, at: Time) -> bool {
        let is_new = timeline.end_plan(at);
        if is_new {
            self.context.emit(EventKind::Fact(Fact::EndOfPlan(at)));
        }
        is_new
    }

    /// Whether a node may still be in a crash loop, or a link is missing. A worker may crash only while it has jobs.
    fn waits_for_whole_system(&mut self, timeline: &mut Timeline) -> bool {
        let Some(Missing { what, remaining }) = self.whole_system.missing(timeline) else {
            return false;
        };
        self.record_end_of_plan(timeline, self.context.now());
        if self.state.missing.replace(what.clone()).as_ref() != Some(&what) {
            self.context.emit(EventKind::NotBackYet { what, remaining });
        }
        true
    }

    /// Whether users were logged out, and it is still unknown whether their sessions would have expired anyway.
    fn waits_for_expiry(&self, timeline: &mut Timeline) -> bool {
        let now = self.context.now();
        let Some(logins) = self.driver.logins(now) else { return false };
        let Some(left) = logins::time_to_decide(&logins, &timeline.spans_to_recover(), now) else {
            return false;
        };
        self.end_plan(timeline, now, left);
        true
    }

    /// Whether the system has not recovered yet, or the subscribers are not back.
    fn waits_for_recovery(&mut self, timeline: &Timeline) -> bool {
        let faults = timeline.spans_to_recover();
        let now = self.context.now();
        let left = self.readiness.time_to_recover(&faults, Some(timeline.end()), now);
        let for_subscribers = timeline.last_heal().and_then(|at| {
            let are_served = self.readiness.unserved_subscribers(now).is_none();
            self.audience.time_to_reconnect(at, are_served)
        });
        let left = left.max(for_subscribers);
        if timeline.end_of_plan().is_some() {
            return false;
        }
        if !self.state.is_announced
            && let Some(left) = left
        {
            self.state.is_announced = true;
            self.context.emit(EventKind::NotRecoveredYet { remaining: left });
        }
        left.is_some() || self.readiness.has_hanging_operations(&faults, timeline.end(), now)
    }

    /// Whether the checks of probes, alerts, scaling or shares lack samples.
    fn waits_for_samples(&self, timeline: &mut Timeline) -> bool {
        let faults = timeline.all_spans();
        let curve = self.readiness.rate.curve();
        let end = timeline.end_of_plan().unwrap_or(self.context.now());
        let left = (self.probes.time_to_observe(&faults, end))
            .max(self.sizes.time_to_scale(&faults, curve.as_ref()))
            .max(self.traffic.time_to_rejoin(&faults, curve.as_ref()))
            .max(self.probes.time_to_probe_tls(timeline.last_change()));
        if let Some(left) = left {
            self.end_plan(timeline, end, left);
        }
        left.is_some()
    }
}
