//! Records the sizes of the groups during the load, and keeps the load running until `scaling` can decide.
//!
//! The sizes include pods and containers that are no nodes.

use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use firedrill_core::event::EventKind;
use firedrill_judge::scaling::{Demand, ScalingCheck};
use firedrill_platform::Containers;
use firedrill_record::history::scaling::SizeSample;
use firedrill_record::history::{FaultSpan, RateCurve, Time};

/// The pause between two counts.
const PERIOD: Duration = Duration::from_millis(500);
/// How long a count may take.
const COUNT_LIMIT: Duration = Duration::from_secs(5);
/// After this time, the record repeats an unchanged size. So it also shows each longer time without a count.
const REPETITION: Duration = Duration::from_secs(1);

/// What to observe.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The groups whose sizes are recorded.
    pub groups: Vec<String>,
    /// The checks that the load waits for.
    pub checks: Vec<ScalingCheck>,
}

/// The sizes of a drill's groups.
pub(super) struct Sizes<'a> {
    context: &'a Context,
    containers: Option<&'a dyn Containers>,
    options: &'a Options,
    samples: Mutex<Vec<SizeSample>>,
    /// The start of the last count that succeeded.
    counted_at: Mutex<Option<Time>>,
}

impl<'a> Sizes<'a> {
    pub fn new(
        context: &'a Context,
        containers: Option<&'a dyn Containers>,
        options: &'a Options,
    ) -> Sizes<'a> {
        let (samples, counted_at) = Default::default();
        Sizes { context, containers, options, samples, counted_at }
    }

    /// Counts the nodes once, and records the changes. `is_last`: also records sizes that have not changed.
    pub async fn count(&self, is_last: bool) -> Result<(), String> {
        let groups = &self.options.groups;
        if groups.is_empty() {
            return Ok(());
        }
        let Some(containers) = self.containers else { return Ok(()) };
        let started_at = self.context.now();
        let sizes = tokio::time::timeout(COUNT_LIMIT, containers.group_sizes(groups)).await;
        let sizes = sizes.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let previous_at = self.counted_at.lock().replace(started_at).unwrap_or(started_at);
        let at = self.context.now();
        let mut samples = self.samples.lock();
        for (group, size) in groups.iter().zip(sizes) {
            let last = samples.iter().rfind(|sample| sample.group == *group);
            if !is_last
                && last.is_some_and(|last| last.size == size && at.since(last.at) < REPETITION)
            {
                continue;
            }
            let is_change = last.is_some_and(|last| {
                (last.size.ready, last.size.decided()) != (size.ready, size.decided())
            });
            let sample = SizeSample::new(group.clone(), previous_at, at, size);
            samples.push(sample.clone());
            self.context.emit(EventKind::Size { sample, is_change });
        }
        Ok(())
    }

    /// Counts the nodes until `end`.
    pub async fn follow(&self, end: &CancellationToken) {
        let mut has_failed = false;
        while !self.options.groups.is_empty() {
            let is_last = end.run_until_cancelled(tokio::time::sleep(PERIOD)).await.is_none();
            let result = self.count(is_last).await;
            if let (Err(error), false) = (&result, has_failed) {
                tracing::warn!("cannot count the nodes: {error}");
            }
            has_failed = result.is_err();
            if is_last {
                return;
            }
        }
    }

    /// How much longer the load may have to continue for the checks.
    pub fn time_to_scale(
        &self,
        faults: &[&FaultSpan],
        curve: Option<&RateCurve>,
    ) -> Option<Duration> {
        let demand = Demand::find(curve, faults.iter().copied())?;
        let samples = self.samples.lock();
        let checks = self.options.checks.iter();
        let until = checks.filter_map(|check| check.needs_load_until(&samples, demand)).max()?;
        Some(until.since(self.context.now())).filter(|left| !left.is_zero())
    }
}
