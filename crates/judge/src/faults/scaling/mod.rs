//! The check `scaling`: a group grows in time when the load rises, and shrinks after it.
//!
//! It judges only the recorded sizes, so it works with any autoscaler. A size counts when it was seen, and a limit is
//! missed only if the earlier size was still seen after it.

mod demand;
mod removals;
#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::cmp::Ordering;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::Evaluation;
use crate::claims::requirement::Drill;
use crate::claims::return_time::{Period, Seen};
use crate::{Code, Measurement};
use firedrill_record::history::scaling::{ALL_NODES, GroupSize, Obstacle, SizeSample};
use firedrill_record::history::{FaultKind, LoadClock, RateCurve, Record, Time};
use firedrill_text::quantity::Span;

pub use demand::Demand;

/// A group may have had any size during a longer time without a sample. A node can start and end within that time.
const GAP_MAX: Duration = Duration::from_secs(5);
/// How much longer than a limit the drill observes, so that a sample shows that the limit has passed.
const MARGIN: Duration = Duration::from_secs(2);
/// How long the drill waits for the last nodes to end, to see the requests that fail then. That is twice the default
/// grace period of a pod.
const REMOVAL_LIMIT: Duration = Duration::from_secs(60);

/// The share of the highest rate from which the load counts as at its peak. A replayed curve is at its very highest
/// only for a moment.
const PEAK_SHARE: f64 = 0.9;

/// The parameters of `scaling`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ScalingCheck {
    /// A group, a Compose service, or the name of the target's Deployment or StatefulSet. Default: all nodes.
    #[serde(default = "all_nodes")]
    pub group: String,
    /// How many of its nodes must be ready.
    pub at_least: u32,
    /// The time for that, from the first rise of the rate. If the rate does not rise, from the first fault.
    pub within: Span,
    /// The time in which it must shrink to its earlier size, from the last return of the rate, or from the last heal.
    /// Default: not checked.
    #[serde(default)]
    pub back_within: Option<Span>,
}

fn all_nodes() -> String {
    ALL_NODES.into()
}

/// The samples of a group around a demand.
struct Course<'a> {
    check: &'a ScalingCheck,
    demand: Demand,
    /// The last size before the demand.
    before: &'a GroupSize,
    /// The samples since its start.
    samples: Vec<&'a SizeSample>,
}

impl ScalingCheck {
    /// `None`: the size before the demand is unknown.
    fn course<'a>(&'a self, sizes: &'a [SizeSample], demand: Demand) -> Option<Course<'a>> {
        let own = sizes.iter().filter(|sample| sample.group == self.group);
        let (earlier, samples): (Vec<_>, Vec<_>) = own.partition(|sample| sample.at <= demand.from);
        Some(Course { check: self, demand, before: &earlier.last()?.size, samples })
    }

    /// Until when a drill may have to continue its load, so that this check can decide. `None`: it can already.
    pub fn needs_load_until(&self, sizes: &[SizeSample], demand: Demand) -> Option<Time> {
        let course = self.course(sizes, demand).filter(|course| !course.was_large())?;
        if course.grown().is_none() {
            return Some(demand.from + self.within.0 + MARGIN);
        }
        let (until, limit) = demand.until.zip(self.back_within)?;
        let Some(shrunk) = course.shrunk() else { return Some(until + limit.0 + MARGIN) };
        let ended = course.samples.iter().find(|s| s.at >= shrunk.at && s.size.terminating == 0);
        Some(ended.map_or(shrunk.at + REMOVAL_LIMIT, |ended| ended.at + MARGIN))
    }

    fn judge(&self, record: &Record) -> Measurement {
        let clock = record.clock();
        let curve = record.planned_rate();
        let Some(demand) = Demand::find(curve.as_ref(), record.faults.iter()) else {
            return Measurement::new(Code::Undecided, text::NO_DEMAND);
        };
        let Some(course) =
            self.course(&record.sizes, demand).filter(|course| !course.samples.is_empty())
        else {
            return Measurement::new(Code::Undecided, text::not_observed(self));
        };
        if course.was_large() {
            return Measurement::new(Code::Undecided, text::was_large(&course));
        }
        let mut measured = course.judge_growth(clock);
        if !measured.evaluation.is_violation()
            && let Some(relapse) = course.relapse(curve.as_ref())
        {
            measured.evaluation = Code::NotScaled.into();
            measured.summary += &text::relapse(clock, self, relapse);
        }
        if let Some(limit) = self.back_within
            && course.grown().is_some()
        {
            let back = course.judge_return(limit);
            measured.summary += &text::addition(&back.summary);
            measured.figures.extend(back.figures);
            if back.evaluation.rank() > measured.evaluation.rank() {
                measured.evaluation = back.evaluation;
            }
        }
        if let Some((code, reason)) = course.doubt(record, measured.evaluation) {
            measured.evaluation = code.into();
            measured.summary += reason;
        }
        removals::add(course.describe(clock, measured), record, &course.samples)
    }

    pub(crate) fn measure(&self, drill: Drill) -> Measurement {
        self.judge(drill.run).about(&self.group)
    }
}

impl Course<'_> {
    /// Whether the group had enough nodes before the demand, or was about to get them.
    fn was_large(&self) -> bool {
        self.before.decided().max(self.before.ready) >= self.check.at_least
    }

    /// The first sample in which a count is high enough. Nodes that a rollout adds for a moment do not count.
    fn first(&self, count: fn(&GroupSize) -> u32) -> Option<&SizeSample> {
        let is_enough = |size: &GroupSize| count(size).min(size.decided()) >= self.check.at_least;
        self.samples.iter().copied().find(|sample| is_enough(&sample.size))
    }

    fn grown(&self) -> Option<&SizeSample> {
        self.first(|size| size.ready)
    }

    /// When the grown group was too small again at the peak of the load: for longer than `within`, or because it shrank
    /// for the rest of a peak.
    fn relapse(&self, curve: Option<&RateCurve>) -> Option<(Time, Time)> {
        let grown_at = self.grown()?.at;
        let Demand { from, until, is_of_rate } = self.demand;
        let curve = if is_of_rate { curve } else { None };
        let peak = curve
            .into_iter()
            .flat_map(RateCurve::corners)
            .filter(|(at, _)| *at >= from)
            .map(|(_, rate)| rate)
            .fold(0.0, f64::max);
        // Without a curve, the whole demand counts as the peak.
        let is_peak = |at: Time| {
            until.is_none_or(|until| at <= until)
                && curve.is_none_or(|curve| curve.at(at) >= PEAK_SHARE * peak)
        };
        let is_too_small = |sample: &SizeSample| {
            sample.at > grown_at && is_peak(sample.at) && sample.size.ready < self.check.at_least
        };

        // A period is a series of too small sizes without a gap. Any other sample is a period of no length.
        let periods = self.samples.chunk_by(|a, b| {
            is_too_small(a) && is_too_small(b) && b.at.since(b.previous_at) <= GAP_MAX
        });
        for period in periods {
            let [first, .., last] = period else { continue };
            let next = self.samples.get(self.samples.partition_point(|s| s.at <= last.at));
            let began_within_peak = is_peak(first.previous_at);
            let lasted_to_end_of_peak = next.is_none_or(|next| !is_peak(next.at));
            let is_intended = last.size.decided() < self.check.at_least;
            let has_shrunk = began_within_peak && lasted_to_end_of_peak && is_intended;
            let limit = if has_shrunk { GAP_MAX } else { self.check.within.0 };
            if last.at.since(first.at) > limit {
                return Some((first.at, last.at));
            }
        }
        None
    }

    /// The sample since which the group has had at most its earlier size.
    fn shrunk(&self) -> Option<&SizeSample> {
        let is_small = |size: &GroupSize| size.decided().max(size.created) <= self.before.decided();
        self.samples.iter().rev().copied().take_while(|sample| is_small(&sample.size)).last()
    }

    /// Judges a change that must come within `limit` after `origin`. `never`: the code if it has not come.
    fn evaluate(
        &self,
        change: Option<&SizeSample>,
        origin: Time,
        limit: Span,
        never: Code,
    ) -> Evaluation {
        let deadline = origin + limit.0;
        let has_gap = self.samples.iter().any(|sample| {
            sample.at.since(sample.previous_at) > GAP_MAX
                && sample.at > origin
                && sample.previous_at < deadline
        });
        let time =
            Period::between(origin, self.end()).time_until_back(limit.0, |_, end| match change {
                Some(change) if has_gap => Seen::back(origin, change.at, ()),
                Some(change) => Seen::back(change.previous_at, change.at, ()),
                None if has_gap => Seen::nothing(Code::TooUncertain, ()),
                None => Seen::not_back(end, Code::TooShort, ()),
            });
        time.claim.judge(change.map_or(never, |_| Code::ScalingTooSlow))
    }

    fn end(&self) -> Time {
        self.samples.last().map_or(self.demand.from, |sample| sample.at)
    }

    fn judge_growth(&self, clock: LoadClock) -> Measurement {
        let from = self.demand.from;
        let within = self.check.within;
        let evaluation = self.evaluate(self.grown(), from, within, Code::NotScaled);
        // Once the autoscaler has asked for enough nodes, only the platform can hold them back.
        let decided = self.first(GroupSize::decided).filter(|sample| sample.at <= from + within.0);
        let of_platform =
            [Obstacle::Quota, Obstacle::SharedQuota, Obstacle::NoRoom, Obstacle::NotStarting];
        let obstacle = self.obstacle(from + within.0, |kind| match decided {
            Some(_) => of_platform.contains(&kind),
            None => kind != Obstacle::MinReplicas,
        });
        let mut measured =
            Measurement::new(evaluation, text::growth(self, evaluation.code(), obstacle));
        let steps = [
            ("decided", self.first(GroupSize::decided)),
            ("scheduled", self.first(|size| size.scheduled)),
            ("ready", self.grown()),
        ];
        measured.evidence.push(text::steps(
            clock,
            self,
            steps.map(|(_, sample)| sample.map(|s| s.at)),
        ));
        for (name, sample) in steps.into_iter().filter_map(|(name, sample)| Some((name, sample?))) {
            measured =
                measured.with_figure(format!("scaling_{name}_ms"), millis(sample.at.since(from)));
        }
        match self.grown() {
            Some(grown) => measured
                .with_figure("scaling_resolution_ms", millis(grown.at.since(grown.previous_at))),
            None => measured,
        }
    }

    fn judge_return(&self, limit: Span) -> Measurement {
        let Some(until) = self.demand.until.filter(|until| *until <= self.end()) else {
            return Measurement::new(Code::TooShort, text::no_return(self));
        };
        let evaluation = self.evaluate(self.shrunk(), until, limit, Code::NotScaledBack);
        let delays = [Obstacle::MissingMetrics, Obstacle::MinReplicas, Obstacle::Policy];
        let obstacle = self.obstacle(until + limit.0, |kind| delays.contains(&kind));
        let measured = Measurement::new(
            evaluation,
            text::shrinking(self, (until, limit), evaluation.code(), obstacle),
        );
        match self.shrunk() {
            Some(shrunk) => measured.with_figure("scaling_back_ms", millis(shrunk.at.since(until))),
            None => measured,
        }
    }

    /// The most specific obstacle at a deadline, or else the latest before it.
    fn obstacle(
        &self,
        deadline: Time,
        is_relevant: impl Fn(Obstacle) -> bool,
    ) -> Option<&(Obstacle, String)> {
        // After the demand has ended, the obstacles to growth are gone.
        let deadline = match self.demand.until {
            Some(until) if is_relevant(Obstacle::MaxReplicas) => until.min(deadline),
            _ => deadline,
        };
        let mut earlier = self.samples.iter().rev().filter(|sample| sample.previous_at <= deadline);
        earlier.find_map(|sample| {
            sample.size.obstacles.iter().filter(|(kind, _)| is_relevant(*kind)).min()
        })
    }

    /// Why a verdict may say nothing about the autoscaler.
    fn doubt(&self, record: &Record, evaluation: Evaluation) -> Option<(Code, &'static str)> {
        let mut scales = record.faults.iter().filter(|fault| fault.kind() == FaultKind::Scale);
        if scales.any(|fault| fault.injected.is_some()) {
            return Some((Code::Undecided, text::SCALED_BY_FAULT));
        }
        let mut obstacles = self.samples.iter().flat_map(|sample| &sample.size.obstacles);
        if evaluation.is_violation() && obstacles.any(|(kind, _)| *kind == Obstacle::SharedQuota) {
            return Some((Code::Undecided, text::SHARED_QUOTA));
        }
        (evaluation.is_met() && removals::ends_in_outage(record))
            .then_some((Code::Undecided, text::ENDS_IN_OUTAGE))
    }

    /// How often the autoscaler changed its direction. The last turn down is expected, and does not count.
    fn reversals(&self) -> usize {
        let sizes =
            std::iter::once(self.before).chain(self.samples.iter().map(|sample| &sample.size));
        let counts: Vec<u32> = sizes.map(GroupSize::decided).collect();
        let mut directions: Vec<Ordering> =
            counts.windows(2).map(|two| two[1].cmp(&two[0])).collect();
        directions.retain(|direction| direction.is_ne());
        directions.dedup();
        directions.pop_if(|last| last.is_lt());
        directions.len().saturating_sub(1)
    }

    fn peak(&self) -> u32 {
        self.samples
            .iter()
            .map(|sample| sample.size.ready.min(sample.size.decided()))
            .max()
            .unwrap_or_default()
    }

    fn describe(&self, clock: LoadClock, measured: Measurement) -> Measurement {
        let mut obstacles: Vec<_> =
            self.samples.iter().flat_map(|s| s.size.obstacles.iter().map(|o| (o, s.at))).collect();
        obstacles.sort_by_key(|((kind, _), at)| (*kind, *at));
        obstacles.dedup_by_key(|((kind, _), _)| *kind);
        obstacles.retain(|((kind, _), _)| {
            !measured.evaluation.is_met() && *kind != Obstacle::MinReplicas
        });
        let obstacles: Vec<_> = obstacles
            .into_iter()
            .map(|(obstacle, at)| text::obstacle_at(clock, obstacle, at))
            .collect();
        measured
            .with_evidence([text::course(self)])
            .with_evidence(obstacles)
            .with_figure("scaling_peak_nodes", self.peak().into())
            .with_figure("scaling_reversals", self.reversals() as f64)
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
