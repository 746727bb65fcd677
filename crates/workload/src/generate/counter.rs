//! Counters: additions, mostly of positive numbers, and reads of the total.

use super::{ModelGenerator, Random, for_each_key};
use firedrill_record::history::{Call, Process};
use firedrill_text::quantity::Ratio;

pub(super) struct Counters {
    pub(super) keys: u32,
}

impl ModelGenerator for Counters {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let key = random.below(self.keys);
        if random.next_is_read() {
            return Call::Total { key };
        }
        let key = random.unreserved(key, self.keys);
        let amount = random.between(1, 5);
        let down = random.with_probability(Ratio::new(0.2));
        Call::Add { key, delta: if down { -amount } else { amount } }
    }
    fn final_calls(&self) -> Vec<Call> {
        for_each_key(self.keys, |key| Call::Total { key })
    }
}
