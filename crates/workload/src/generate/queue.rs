//! Queues: as many enqueues as dequeues. Each element is unique within the drill.
//!
//! With a backlog, calls come in pairs of an enqueue and a dequeue, in random order. So each queue keeps its length.

use super::{ModelGenerator, Random, for_each_key};
use firedrill_record::history::{Call, Key, Process};
use firedrill_text::quantity::Ratio;

pub(super) struct Queues {
    keys: u32,
    /// The last element that was enqueued in any queue.
    next: i64,
    /// The queue of the second call of a pair, and whether that is the dequeue.
    second: Option<(Key, bool)>,
}

impl Queues {
    pub(super) fn new(keys: u32, backlog: u32) -> Queues {
        Queues { keys, next: backlog.into(), second: None }
    }

    fn draw(&mut self, random: &mut Random) -> (Key, bool) {
        if let Some(second) = self.second.take() {
            return second;
        }
        let key = random.below(self.keys);
        let is_dequeue = random.with_probability(Ratio::new(0.5));
        if random.mix.backlog > 0 {
            self.second = Some((key, !is_dequeue));
        }
        (key, is_dequeue)
    }
}

impl ModelGenerator for Queues {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let (key, is_dequeue) = self.draw(random);
        if is_dequeue {
            return Call::Dequeue { key: random.unreserved(key, self.keys) };
        }
        self.next += 1;
        Call::Enqueue { key, element: random.share.value(self.next) }
    }
    fn final_calls(&self) -> Vec<Call> {
        for_each_key(self.keys, |key| Call::Dequeue { key })
    }
}
