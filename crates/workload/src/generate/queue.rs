//! Queues: as many enqueues as dequeues, so that queues stay short. Each element is unique within the drill.

use super::{ModelGenerator, Random, for_each_key};
use firedrill_record::history::{Call, Process};
use firedrill_record::quantity::Ratio;

pub(super) struct Queues {
    pub(super) keys: u32,
    /// The last element that was enqueued in any queue.
    pub(super) next: i64,
}

impl ModelGenerator for Queues {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let key = random.below(self.keys);
        if random.with_probability(Ratio::new(0.5)) {
            return Call::Dequeue { key: random.unreserved(key, self.keys) };
        }
        self.next += 1;
        Call::Enqueue { key, element: random.share.value(self.next) }
    }
    fn final_calls(&self) -> Vec<Call> {
        for_each_key(self.keys, |key| Call::Dequeue { key })
    }
}
