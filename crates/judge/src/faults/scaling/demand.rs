//! The time in which a group needs more nodes.

use firedrill_record::history::{FaultSpan, RateCurve, Time};

/// A rate counts as raised above this multiple of its lowest earlier value, because replayed curves have noise.
const RAISED: f64 = 1.1;
/// It must also have covered this share of the way to the highest rate that follows. So a small wave long before a peak
/// does not start the time.
const SHARE_OF_PEAK: f64 = 0.1;

/// From the first rise of the rate to its last return. If the rate does not rise, from the first injection to the last
/// heal, because the remaining nodes take the load of lost ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Demand {
    /// Its start.
    pub from: Time,
    /// Its end. `None`: it has none.
    pub until: Option<Time>,
    /// Whether the rate causes it, and not a fault.
    pub is_of_rate: bool,
}

impl Demand {
    /// Finds it. `None`: the rate does not rise, and no fault was injected.
    pub fn find<'a>(
        curve: Option<&RateCurve>,
        faults: impl Iterator<Item = &'a FaultSpan> + Clone,
    ) -> Option<Demand> {
        curve.and_then(Demand::of_rate).or_else(|| {
            let injected = faults.filter(|fault| fault.injected.is_some());
            let from =
                injected.clone().filter_map(|f| Some(f.injected.as_ref()?.effective)).min()?;
            let heals: Option<Vec<Time>> =
                injected.map(|f| Some(f.healed.as_ref()?.effective)).collect();
            Some(Demand {
                from,
                until: heals.and_then(|all| all.into_iter().max()),
                is_of_rate: false,
            })
        })
    }

    fn of_rate(curve: &RateCurve) -> Option<Demand> {
        let corners: Vec<(Time, f64)> = curve.corners().collect();
        let mut lowest = f64::INFINITY;
        let first = corners.iter().position(|(_, rate)| {
            lowest = lowest.min(*rate);
            *rate > lowest * RAISED
        })?;
        let peak = corners[first..].iter().map(|(_, rate)| *rate).fold(0.0, f64::max);
        let raised = (lowest * RAISED).max(lowest + SHARE_OF_PEAK * (peak - lowest));
        let first = (first..corners.len()).find(|index| corners[*index].1 > raised)?;
        let start = (1..first).rev().find(|i| corners[i - 1].1 >= corners[*i].1).unwrap_or(0);
        let (from, base) = corners[start];
        let last = corners.iter().rposition(|(_, rate)| *rate > raised)?;
        let (high_at, high) = corners[last];
        let until = corners.get(last + 1).map(|(low_at, low)| {
            high_at + low_at.since(high_at).mul_f64(((high - base) / (high - low)).clamp(0.0, 1.0))
        });
        Some(Demand { from, until, is_of_rate: true })
    }
}
