//! Lists: transactions of one to four steps, each an append or a read (Elle's list-append). Each value is unique for
//! its key. After [`CAPACITY`] appends, a list is replaced by a new one.

use super::rolling::RollingKeys;
use super::{ModelGenerator, Random};
use firedrill_record::history::{Call, Process, Step};

/// The maximum number of values that are appended to one list.
pub(super) const CAPACITY: u32 = 32;

/// The number of lists that one final transaction reads.
const FINAL_READS: usize = 32;

pub(super) struct Lists(RollingKeys);

impl Lists {
    pub(super) fn new(keys: u32) -> Self {
        Lists(RollingKeys::new(keys, CAPACITY))
    }
    fn step(&mut self, random: &mut Random) -> Step {
        if random.next_is_read() {
            return Step::Read { key: self.0.pick(random) };
        }
        let (key, before) = self.0.add(random);
        Step::Append { key, value: random.share.value(before.into()) + 1 }
    }
}

impl ModelGenerator for Lists {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let steps = 1 + random.below(4);
        Call::Txn { steps: (0..steps).map(|_| self.step(random)).collect() }
    }
    fn final_calls(&self) -> Vec<Call> {
        let keys: Vec<_> = self.0.used().collect();
        let reads = |part: &[_]| part.iter().map(|&key| Step::Read { key }).collect();
        keys.chunks(FINAL_READS).map(|part| Call::Txn { steps: reads(part) }).collect()
    }
}
