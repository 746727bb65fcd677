//! The time axis that all rows of a timeline share. It is divided into intervals of equal length.

use serde::Serialize;

use crate::layout::number;
use firedrill_record::history::{LoadClock, Time};

/// The maximum number of intervals. It bounds the size of a chart.
const INTERVALS_MAX: f64 = 1_500.0;
/// The shortest interval, in seconds.
const STEP_MIN: f64 = 0.05;
/// The maximum number of labels.
const TICKS_MAX: f64 = 12.0;

/// Times are in seconds since the start of the drill.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Axis {
    pub from: f64,
    /// The length of an interval.
    pub step: f64,
    pub intervals: usize,
    /// The length of the last interval, between a half and one and a half steps.
    #[serde(skip)]
    last_step: f64,
    #[serde(skip)]
    pub clock: LoadClock,
}

impl Axis {
    /// An axis that covers these times, with intervals of at least `step`.
    pub fn new(clock: LoadClock, from: f64, to: f64, step: f64) -> Axis {
        let step =
            round_up(step.min((to - from) / 20.0).max((to - from) / INTERVALS_MAX).max(STEP_MIN));
        let from = (from / step).floor() * step;
        let intervals = ((to - from) / step).round().max(1.0);
        let last_step = (to - from - (intervals - 1.0) * step).max(step / 2.0);
        Axis { from, step, intervals: intervals as usize, last_step, clock }
    }

    /// The time that an interval covers.
    pub fn length(&self, interval: usize) -> f64 {
        if interval + 1 == self.intervals { self.last_step } else { self.step }
    }

    pub fn end(&self) -> f64 {
        self.from + self.step * self.intervals as f64
    }

    /// The interval that contains a time, or the nearest one.
    pub fn interval(&self, at: Time) -> usize {
        (((at.as_secs_f64() - self.from) / self.step) as usize).min(self.intervals - 1)
    }

    /// The position of a time, in percent of the width.
    pub fn position(&self, at: f64) -> f64 {
        let share = ((at - self.from) / (self.end() - self.from)).clamp(0.0, 1.0);
        (share * 1e6).round() / 1e4
    }

    /// The position and the text of each label.
    pub fn ticks(&self) -> Vec<(f64, String)> {
        let step = round_up((self.end() - self.from) / TICKS_MAX);
        let from = self.clock.seconds(self.from);
        let times = (0..).map(|n| ((from / step).ceil() + f64::from(n)) * step + 0.0);
        let ticks =
            times.map(|at| (self.position(at - from + self.from), format!("{} s", number(at))));
        ticks.take_while(|(position, _)| *position < 90.0).collect()
    }
}

/// The smallest of 1, 2 and 5 times a power of ten that is at least this positive value.
pub(super) fn round_up(value: f64) -> f64 {
    let power = 10_f64.powi(value.log10().floor() as i32);
    let candidates = [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power);
    candidates.into_iter().find(|round| *round >= value * 0.999_999).unwrap_or(10.0 * power)
}
