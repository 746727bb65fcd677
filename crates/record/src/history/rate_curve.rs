//! The planned rate of a load over time.

use std::time::Duration;

use super::Time;

/// A rate that is linear between its corners, and constant before the first and after the last.
#[derive(Debug, Clone, PartialEq)]
pub struct RateCurve(Vec<Corner>);

#[derive(Debug, Clone, Copy, PartialEq)]
struct Corner {
    at: Time,
    rate: f64,
    /// The operations that are planned from the first corner to this one.
    count: f64,
}

impl RateCurve {
    /// Creates a curve from corners in the order of their times. Two at the same time are a step. `None`: there is
    /// none, or a rate is not positive.
    pub fn new(corners: impl IntoIterator<Item = (Time, f64)>) -> Option<RateCurve> {
        let mut all: Vec<Corner> = vec![];
        for (at, rate) in corners {
            let count = all.last().map_or(0.0, |last| {
                last.count + (last.rate + rate) / 2.0 * at.since(last.at).as_secs_f64()
            });
            all.push(Corner { at, rate, count });
        }
        let is_valid =
            all.is_sorted_by_key(|corner| corner.at) && all.iter().all(|corner| corner.rate > 0.0);
        (is_valid && !all.is_empty()).then_some(RateCurve(all))
    }

    /// The times and rates of its corners.
    pub fn corners(&self) -> impl Iterator<Item = (Time, f64)> {
        self.0.iter().map(|corner| (corner.at, corner.rate))
    }

    /// The same curve, with its rate multiplied from this time on. `None`: the factor is not positive.
    pub fn multiplied(&self, from: Time, factor: f64) -> Option<RateCurve> {
        let rate = self.at(from);
        let before = self.corners().take_while(|(at, _)| *at <= from);
        let after =
            self.corners().skip_while(|(at, _)| *at <= from).map(|(at, rate)| (at, rate * factor));
        RateCurve::new(before.chain([(from, rate), (from, rate * factor)]).chain(after))
    }

    /// The corner with this index, and the change of the rate per second after it.
    fn segment(&self, index: usize) -> (Corner, f64) {
        let corner = self.0[index.saturating_sub(1)];
        let next = self.0.get(index).filter(|next| next.at > corner.at);
        (
            corner,
            next.map_or(0.0, |next| {
                (next.rate - corner.rate) / next.at.since(corner.at).as_secs_f64()
            }),
        )
    }

    /// The rate at a time, in operations per second.
    pub fn at(&self, time: Time) -> f64 {
        let (corner, slope) = self.segment(self.0.partition_point(|corner| corner.at <= time));
        corner.rate + slope * time.since(corner.at).as_secs_f64()
    }

    fn count(&self, until: Time) -> f64 {
        let (corner, slope) = self.segment(self.0.partition_point(|corner| corner.at <= until));
        let seconds = until.as_secs_f64() - corner.at.as_secs_f64();
        corner.count + (corner.rate + slope * seconds / 2.0) * seconds
    }

    /// How many operations are planned in an interval.
    pub fn planned(&self, from: Time, to: Time) -> f64 {
        (self.count(to) - self.count(from)).max(0.0)
    }

    /// The average rate in an interval.
    pub fn mean(&self, from: Time, to: Time) -> f64 {
        if to > from {
            self.planned(from, to) / to.since(from).as_secs_f64()
        } else {
            self.at(from)
        }
    }

    /// The time of the operation with this number. Number 0 starts at the first corner.
    pub fn time_of(&self, number: u64) -> Time {
        let (corner, slope) =
            self.segment(self.0.partition_point(|corner| corner.count <= number as f64));
        let left = number as f64 - corner.count;
        // This form of the quadratic formula also holds without a slope.
        let seconds =
            2.0 * left / (corner.rate + (corner.rate.powi(2) + 2.0 * slope * left).max(0.0).sqrt());
        corner.at + Duration::try_from_secs_f64(seconds).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(at: u64) -> Time {
        Time(at * 1_000_000_000)
    }

    #[test]
    fn starts_follow_ramps_steps_and_surges() {
        let corners =
            [(10, 10.0), (20, 30.0), (20, 5.0), (30, 5.0)].map(|(at, rate)| (second(at), rate));
        let curve = RateCurve::new(corners).unwrap();
        assert_eq!([0, 15, 20, 99].map(|at| curve.at(second(at))), [10.0, 20.0, 5.0, 5.0]);
        assert_eq!(
            [0, 75, 200, 260].map(|number| curve.time_of(number)),
            [10, 15, 20, 32].map(second)
        );
        let surged =
            curve.multiplied(second(15), 2.0).unwrap().multiplied(second(22), 0.5).unwrap();
        assert_eq!(surged.planned(second(10), second(30)), 75.0 + 250.0 + 20.0 + 40.0);
        assert!((0..=75).all(|number| surged.time_of(number) == curve.time_of(number)));
        assert_eq!(RateCurve::new([(second(1), 0.0)]), None);
    }
}
