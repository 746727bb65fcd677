//! Converts probabilities to netem's parameters so that the resulting share of packets is the requested one. Pure.
//!
//! netem models bursts in two ways. For loss it has a two-state Markov chain, which matches
//! [`Link::correlation`](firedrill_core::condition::Link::correlation) exactly. For the other faults it averages a new
//! random number with the previous average, weighted by the correlation, and compares the result with a threshold.
//! These averages cluster around the middle, so a threshold equal to the share would give a different share. The
//! threshold is therefore the quantile of the averages at that share.

use firedrill_text::quantity::Ratio;

/// The highest correlation passed to netem: at 1, the first packet would decide for all others.
const CORRELATION_MAX: f64 = 0.95;
/// Number of steps in the computed distribution of averages.
const STEPS: usize = 2000;
/// The iteration stops when the distribution changes by less than this.
const TOLERANCE: f64 = 1e-7;

/// A probability in netem's format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Probability {
    /// The event occurs if the random number is at most this; 0 means never.
    pub(super) threshold: u32,
    /// Weight of the previous number in the next one.
    pub(super) correlation: u32,
}

/// Loss in bursts: the probability, per packet, that a burst begins or ends (`gemodel` of `tc-netem`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bursts {
    pub(super) begin: u32,
    pub(super) end: u32,
}

impl Probability {
    pub(super) fn new(share: Ratio, correlation: Ratio) -> Probability {
        let correlation = correlation.fraction().min(CORRELATION_MAX);
        // Shares of 0 and 1 need no random numbers.
        if share == Ratio::NONE || share == Ratio::ALL || correlation == 0.0 {
            return Probability { threshold: to_u32_range(share.fraction()), correlation: 0 };
        }
        let threshold = quantile(share.fraction(), correlation);
        Probability {
            threshold: to_u32_range(threshold).max(1),
            correlation: to_u32_range(correlation),
        }
    }
}

impl Bursts {
    /// Returns `None` if packets are lost independently.
    pub(super) fn new(share: Ratio, correlation: Ratio) -> Option<Bursts> {
        let fraction = share.fraction();
        let repeat_chance = correlation.fraction();
        if share == Ratio::NONE || share == Ratio::ALL || repeat_chance == 0.0 {
            return None;
        }
        let redraw_chance = 1.0 - repeat_chance;
        Some(Bursts {
            begin: to_u32_range(redraw_chance * fraction),
            end: to_u32_range(redraw_chance * (1.0 - fraction)),
        })
    }
}

/// Scales a fraction to the range of netem's random numbers.
fn to_u32_range(fraction: f64) -> u32 {
    (fraction * f64::from(u32::MAX)).round() as u32
}

/// Returns the `share` quantile of the averages `x = (1 - correlation) * uniform + correlation * x` in their
/// stationary distribution, which is computed by iteration to a fixed point.
fn quantile(share: f64, correlation: f64) -> f64 {
    let width = 1.0 - correlation;
    let at = |step: usize| step as f64 / STEPS as f64;
    let mut cdf: Vec<f64> = (0..=STEPS).map(at).collect();
    loop {
        let density = |step: usize| {
            let up_to = interpolate(&cdf, at(step) / correlation);
            (up_to - interpolate(&cdf, (at(step) - width) / correlation)) / width
        };
        let mut next = vec![0.0];
        let mut sum = 0.0;
        let mut last = density(0);
        for step in 1..=STEPS {
            let here = density(step);
            sum += (last + here) / 2.0;
            last = here;
            next.push(sum);
        }
        next.iter_mut().for_each(|value| *value /= sum);
        let change = next.iter().zip(&cdf).map(|(a, b)| (a - b).abs()).fold(0.0, f64::max);
        cdf = next;
        if change < TOLERANCE {
            break;
        }
    }
    let above = cdf.partition_point(|value| *value < share).clamp(1, STEPS);
    let (Some(low), Some(high)) = (cdf.get(above - 1), cdf.get(above)) else { return share };
    let within = if high > low { (share - low) / (high - low) } else { 1.0 };
    (above as f64 - 1.0 + within.clamp(0.0, 1.0)) / STEPS as f64
}

/// Evaluates a distribution at any point, with linear interpolation between its steps.
fn interpolate(cdf: &[f64], at: f64) -> f64 {
    let at = at.clamp(0.0, 1.0) * STEPS as f64;
    let low = (at as usize).min(STEPS - 1);
    match (cdf.get(low), cdf.get(low + 1)) {
        (Some(a), Some(b)) => a + (b - a) * (at - low as f64),
        _ => 1.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    const PACKETS: u32 = 400_000;

    /// Equivalent of the kernel's `get_crandom`.
    fn occurs(probability: Probability, random: &mut ChaCha8Rng, last: &mut u32) -> bool {
        let fresh: u32 = random.random();
        let answer = if probability.correlation == 0 {
            fresh
        } else {
            let rho = u64::from(probability.correlation) + 1;
            ((u64::from(fresh) * ((1 << 32) - rho) + u64::from(*last) * rho) >> 32) as u32
        };
        *last = answer;
        probability.threshold != 0 && probability.threshold >= answer
    }

    fn outcomes(share: f64, correlation: f64) -> Vec<bool> {
        let probability = Probability::new(Ratio::new(share), Ratio::new(correlation));
        let mut random = ChaCha8Rng::seed_from_u64(7);
        let mut last = 1 << 31;
        (0..PACKETS).map(|_| occurs(probability, &mut random, &mut last)).collect()
    }

    fn share_of(all: &[bool]) -> f64 {
        all.iter().filter(|occurred| **occurred).count() as f64 / all.len() as f64
    }

    #[test]
    fn share_holds_for_every_correlation() {
        for share in [0.01, 0.1, 0.3, 0.5, 0.9] {
            for correlation in [0.0, 0.25, 0.5, 0.9] {
                let found = share_of(&outcomes(share, correlation));
                let slack = 0.1 * share.min(1.0 - share) + 0.005;
                assert!((found - share).abs() < slack, "{found}: {share} at {correlation}");
            }
        }
    }

    #[test]
    fn correlation_groups_events() {
        let after_one = |correlation| {
            let all = outcomes(0.3, correlation);
            let after: Vec<bool> = all.windows(2).filter(|w| w[0]).map(|w| w[1]).collect();
            share_of(&after)
        };
        assert!((0.28..0.32).contains(&after_one(0.0)));
        assert!(after_one(0.5) > 0.45, "{}", after_one(0.5));
        assert!(after_one(0.9) > 0.7, "{}", after_one(0.9));
    }

    #[test]
    fn certain_events_ignore_correlation() {
        for correlation in [0.0, 0.5, 1.0] {
            assert!(outcomes(0.0, correlation).iter().all(|occurred| !occurred));
            assert!(outcomes(1.0, correlation).iter().all(|occurred| *occurred));
            let certain = |share| Bursts::new(share, Ratio::new(correlation));
            assert_eq!((certain(Ratio::NONE), certain(Ratio::ALL)), (None, None));
        }
        assert_eq!(Bursts::new(Ratio::new(0.3), Ratio::NONE), None);
    }

    /// Equivalent of the kernel's `loss_gilb_ell`, where one state loses all packets and the other none.
    #[test]
    fn loss_bursts_have_requested_share_and_length() {
        for (share, correlation) in [(0.3, 0.5), (0.1, 0.25), (0.3, 0.9)] {
            let bursts = Bursts::new(Ratio::new(share), Ratio::new(correlation)).unwrap();
            let mut random = ChaCha8Rng::seed_from_u64(7);
            let mut loses = false;
            let all: Vec<bool> = (0..PACKETS)
                .map(|_| {
                    let lost = loses;
                    let turn = if loses { bursts.end } else { bursts.begin };
                    loses ^= random.random::<u32>() < turn;
                    lost
                })
                .collect();
            assert!((share_of(&all) - share).abs() < 0.02, "{}", share_of(&all));
            let after: Vec<bool> = all.windows(2).filter(|w| w[0]).map(|w| w[1]).collect();
            let expected = correlation + (1.0 - correlation) * share;
            assert!((share_of(&after) - expected).abs() < 0.02, "{}", share_of(&after));
        }
    }
}
