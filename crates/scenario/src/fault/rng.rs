//! Seeded random choices with ChaCha8. Each purpose has its own stream, so that adding a fault to the end of a
//! scenario does not change earlier choices.
//!
//! Invariant: the same seed and purpose always give the same values. Sampling is therefore implemented here, because
//! the distributions of `rand` may change between releases.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use firedrill_text::quantity::{Span, SpanRange};

/// A stream of seeded random choices.
pub struct SeededRng(ChaCha8Rng);

impl SeededRng {
    /// The stream for this seed and purpose.
    pub fn new(seed: u64, purpose: &str) -> SeededRng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(fnv1a_64(purpose.as_bytes()));
        SeededRng(rng)
    }

    /// A seed for another stream.
    pub fn seed(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A uniformly distributed integer in `0..bound`. 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound <= 1 {
            return 0;
        }
        // Rejects values from the incomplete last interval, which would bias the result.
        let limit = u64::MAX - u64::MAX % bound;
        loop {
            let number = self.0.next_u64();
            if number < limit {
                return number % bound;
            }
        }
    }

    /// A random item. `None` if there are none.
    pub fn one_of<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len() as u64) as usize)
    }

    /// Shuffles the items (Fisher-Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u64 + 1) as usize);
        }
    }

    /// A random duration in the range, including both ends, in steps of 1 ms.
    pub fn span(&mut self, range: SpanRange) -> Span {
        if range.low == range.high {
            return range.low;
        }
        let low = range.low.0.as_millis() as u64;
        let high = range.high.0.as_millis() as u64;
        Span::millis(low + self.below(high - low + 1)).clamp(range.low, range.high)
    }
}

/// FNV-1a with 64 bits (Fowler, Noll, Vo). Stable and short, but not cryptographically secure.
fn fnv1a_64(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeded_choices_are_stable_across_releases() {
        let mut draw = SeededRng::new(7, "fault/0/nodes");
        let drawn: Vec<u64> = (0..6).map(|_| draw.below(100)).collect();
        assert_eq!(drawn, [97, 30, 49, 30, 97, 84]);
    }

    #[test]
    fn purposes_have_separate_streams() {
        let (mut a, mut b) = (SeededRng::new(7, "a"), SeededRng::new(7, "b"));
        assert_ne!(a.seed(), b.seed());
    }

    #[test]
    fn spans_cover_the_whole_range() {
        let range = SpanRange { low: Span::millis(5), high: Span::millis(8) };
        let mut draw = SeededRng::new(1, "span");
        let drawn: std::collections::BTreeSet<u128> =
            (0..200).map(|_| draw.span(range).0.as_millis()).collect();
        assert_eq!(drawn.into_iter().collect::<Vec<_>>(), [5, 6, 7, 8]);
    }
}
