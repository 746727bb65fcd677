//! Draws at random what happens to a packet, by the probabilities of its link.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rand::{Rng, RngExt};

use firedrill_core::condition::Link;
use firedrill_text::quantity::{Ratio, Span};

/// What happens to a packet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct PacketAction {
    /// It is delivered.
    pub(super) is_delivered: bool,
    /// It is delivered twice.
    pub(super) is_duplicated: bool,
    /// Position of a flipped bit, as a fraction of the frame.
    pub(super) flipped: Option<f64>,
    /// It skips the delay, and overtakes earlier packets.
    pub(super) overtakes: bool,
}

/// Random state of one link.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RandomFaults {
    loss: MarkovChain,
    duplicate: MarkovChain,
    corrupt: MarkovChain,
    reorder: MarkovChain,
}

impl RandomFaults {
    pub(super) fn draw(&mut self, link: &Link, random: &mut impl Rng) -> PacketAction {
        let bursts = link.correlation;
        let flipped = self.corrupt.draw(link.corrupt, bursts, random);
        PacketAction {
            is_delivered: !self.loss.draw(link.loss, bursts, random),
            is_duplicated: self.duplicate.draw(link.duplicate, bursts, random),
            flipped: flipped.then(|| random.random_range(0.0..1.0)),
            overtakes: self.reorder.draw(link.reorder, bursts, random),
        }
    }
}

/// A random event with memory: a two-state Markov chain. With probability `correlation` it repeats the last outcome;
/// otherwise it draws a new one. Consecutive packets therefore have exactly this correlation, and the long-run share
/// stays correct. (Some implementations average a new random number with the old one, which distorts the share.)
#[derive(Debug, Clone, Copy, Default)]
struct MarkovChain {
    last: Option<bool>,
}

impl MarkovChain {
    fn draw(&mut self, share: Ratio, correlation: Ratio, random: &mut impl Rng) -> bool {
        // Shares of 0 and 1 apply at once, whatever the last outcome under another share was.
        if share == Ratio::NONE || share == Ratio::ALL {
            self.last = None;
            return share == Ratio::ALL;
        }
        let occurred = match self.last {
            Some(last) if random.random_bool(correlation.fraction()) => last,
            _ => random.random_bool(share.fraction()),
        };
        self.last = Some(occurred);
        occurred
    }
}

/// The jitter of a link. The delay moves up and down between its bounds, at a new speed in each sweep, so that it is
/// uniform over time. It never decreases faster than time passes, so frames keep their order without waiting for each
/// other. With an independent delay for each frame, frames would have to wait for the slowest one before them, and a
/// busy link would always have the maximum delay.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::network) struct Jitter {
    /// Current share of the jitter, from -1 to 1.
    position: f64,
    is_rising: bool,
    speed: f64,
    last: Option<Instant>,
}

/// Bounds of the speed at which the delay changes, in seconds per second.
const SPEEDS: RangeInclusive<f64> = 0.5..=0.9;
/// After a pause of this many times the jitter, the delay starts at a random point.
const RESTART_AFTER: f64 = 8.0;

impl Jitter {
    /// Returns the delay of a frame that arrives now. `now` must never decrease.
    pub(in crate::network) fn delay(
        &mut self,
        link: &Link,
        now: Instant,
        random: &mut impl Rng,
    ) -> Duration {
        let Span(latency) = link.latency;
        let Span(jitter) = link.jitter;
        if jitter.is_zero() {
            return latency;
        }
        let elapsed = self.last.map(|last| now.saturating_duration_since(last));
        let elapsed =
            elapsed.map_or(RESTART_AFTER, |elapsed| elapsed.as_secs_f64() / jitter.as_secs_f64());
        self.last = Some(now);
        if elapsed >= RESTART_AFTER {
            self.position = random.random_range(-1.0..=1.0);
            self.is_rising = random.random();
            self.speed = random.random_range(SPEEDS);
        } else {
            self.position +=
                if self.is_rising { elapsed * self.speed } else { -elapsed * self.speed };
        }
        while self.position.abs() > 1.0 {
            self.position = 2.0 * self.position.signum() - self.position;
            self.is_rising = !self.is_rising;
            self.speed = random.random_range(SPEEDS);
        }
        (latency + jitter.mul_f64(1.0 + self.position)).saturating_sub(jitter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    const PACKETS: u32 = 200_000;

    fn losses(loss: f64, correlation: f64) -> Vec<bool> {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        let loss = Ratio::new(loss);
        let correlation = Ratio::new(correlation);
        let link = Link { loss, correlation, ..Link::default() };
        let mut random_faults = RandomFaults::default();
        (0..PACKETS).map(|_| !random_faults.draw(&link, &mut random).is_delivered).collect()
    }

    #[test]
    fn share_holds_for_every_correlation() {
        for correlation in [0.0, 0.25, 0.9] {
            let lost = losses(0.3, correlation).iter().filter(|lost| **lost).count();
            let share = lost as f64 / f64::from(PACKETS);
            assert!((0.28..0.32).contains(&share), "{share} at {correlation}");
        }
    }

    #[test]
    fn certain_outcomes_ignore_earlier_packets() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..100 {
            let mut chain = MarkovChain::default();
            let bursts = Ratio::new(0.5);
            chain.draw(Ratio::new(0.1), bursts, &mut random);
            assert!(chain.draw(Ratio::ALL, bursts, &mut random));
            assert!(!chain.draw(Ratio::NONE, bursts, &mut random));
        }
    }

    #[test]
    fn correlation_repeats_last_outcome() {
        let after_a_loss = |correlation| {
            let losses = losses(0.3, correlation);
            let after: Vec<bool> = losses.windows(2).filter(|w| w[0]).map(|w| w[1]).collect();
            after.iter().filter(|lost| **lost).count() as f64 / after.len() as f64
        };
        // In the Markov chain this probability is correlation + (1 - correlation) x share.
        assert!((0.28..0.32).contains(&after_a_loss(0.0)));
        assert!((0.63..0.67).contains(&after_a_loss(0.5)));
    }

    #[test]
    fn zero_share_never_occurs_and_full_share_always() {
        assert!(losses(0.0, 0.5).iter().all(|lost| !lost));
        assert!(losses(1.0, 0.5).iter().all(|lost| *lost));
    }

    /// Delays in milliseconds of frames that arrive at this interval.
    fn times(latency: u64, jitter: u64, interval: Duration, frames: u32) -> Vec<f64> {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        let latency = Span::millis(latency);
        let jitter = Span::millis(jitter);
        let link = Link { latency, jitter, ..Link::default() };
        let mut jitter_state = Jitter::default();
        let start = Instant::now();
        let mut time =
            |n| jitter_state.delay(&link, start + interval * n, &mut random).as_secs_f64() * 1e3;
        (0..frames).map(&mut time).collect()
    }

    #[test]
    fn jitter_varies_delay_both_ways_and_never_below_zero() {
        for interval in
            [Duration::from_micros(10), Duration::from_millis(1), Duration::from_secs(1)]
        {
            let frames = (10.0 / interval.as_secs_f64()).clamp(1000.0, 1e6) as u32;
            let around = times(50, 20, interval, frames);
            assert!(around.iter().all(|ms| (30.0..=70.0).contains(ms)), "{interval:?}");
            assert!(around.iter().any(|ms| *ms < 35.0) && around.iter().any(|ms| *ms > 65.0));
            let mean = around.iter().sum::<f64>() / around.len() as f64;
            assert!((48.0..52.0).contains(&mean), "{mean} every {interval:?}");
        }
        assert!(times(5, 20, Duration::from_millis(3), 1000).iter().all(|ms| *ms <= 25.0));
        assert!(times(50, 0, Duration::from_millis(3), 1000).iter().all(|ms| *ms == 50.0));
    }

    #[test]
    fn frames_keep_order_without_waiting_for_each_other() {
        for interval in [0.01, 1.0, 7.0, 150.0, 170.0] {
            let times = times(100, 20, Duration::from_secs_f64(interval / 1e3), 20_000);
            assert!(
                times.windows(2).all(|pair| pair[0] <= pair[1] + interval),
                "every {interval} ms"
            );
        }
    }
}
