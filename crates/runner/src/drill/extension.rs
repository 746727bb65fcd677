//! Keeps the load running after the end of the plan, while a check still lacks its evidence.
//!
//! A sample shows the past, and says nothing about the time until the next one. So the drill continues until the checks
//! of probes have their samples, too.

use super::context::Context;
use super::probing::Probes;
use super::readiness::Readiness;
use super::scaling::Sizes;
use super::subscribers::Audience;
use super::timeline::Timeline;
use super::traffic::TrafficRecorder;
use firedrill_core::event::EventKind;
use firedrill_record::history::{END_OF_PLAN, Sample, SampleValue};

pub(super) struct Extension<'a> {
    pub context: &'a Context,
    pub readiness: &'a Readiness<'a>,
    pub audience: &'a Audience<'a>,
    pub probes: &'a Probes<'a>,
    pub sizes: &'a Sizes<'a>,
    pub traffic: &'a TrafficRecorder<'a>,
    /// Whether the drill has reported that it waits for the recovery.
    pub is_announced: bool,
}

impl Extension<'_> {
    /// Whether the load has to continue.
    pub fn is_needed(&mut self, timeline: &mut Timeline) -> bool {
        self.waits_for_recovery(timeline) || self.waits_for_samples(timeline)
    }

    /// Whether the system has not recovered yet, or the subscribers are not back.
    fn waits_for_recovery(&mut self, timeline: &Timeline) -> bool {
        let (faults, now) = (timeline.spans_to_recover(), self.context.now());
        let left = self.readiness.time_to_recover(&faults, Some(timeline.end()), now);
        let left =
            left.max(timeline.last_heal().and_then(|at| self.audience.time_to_reconnect(at)));
        let left = left.filter(|_| timeline.end_of_plan().is_none());
        if let Some(left) = left.filter(|_| !std::mem::replace(&mut self.is_announced, true)) {
            self.context.emit(EventKind::NotRecoveredYet { remaining: left });
        }
        left.is_some()
            || timeline.end_of_plan().is_none()
                && self.readiness.has_hanging_operations(&faults, timeline.end(), now)
    }

    /// Whether the checks of probes, alerts, scaling or shares lack samples.
    fn waits_for_samples(&self, timeline: &mut Timeline) -> bool {
        let (faults, curve) = (timeline.all_spans(), self.readiness.rate.curve());
        let end = timeline.end_of_plan().unwrap_or(self.context.now());
        let left = (self.probes.time_to_observe(&faults, end))
            .max(self.sizes.time_to_scale(&faults, curve.as_ref()))
            .max(self.traffic.time_to_rejoin(&faults, curve.as_ref()))
            .max(self.probes.time_to_probe_tls(timeline.last_change()));
        if let Some(left) = left.filter(|_| timeline.end_plan(end)) {
            let (probe, value) = (END_OF_PLAN.into(), SampleValue::Holds);
            self.context.emit(EventKind::Sample(Sample { probe, at: end, returned: end, value }));
            self.context.emit(EventKind::Observing { remaining: left });
        }
        left.is_some()
    }
}
