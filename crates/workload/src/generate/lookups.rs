//! Objects that are read by their ids. Each is a set with one element, which is also its key.

use firedrill_record::history::{Call, Key, Outcome, Process};

use super::{ModelGenerator, Random};

/// The number of operations from one lookup to the next. They are evenly spaced, because `recovery` waits for one.
const LOOKUP_INTERVAL: u64 = 4;
/// Every other lookup is of one of this many latest writes, which a failover is most likely to lose.
const RECENT: usize = 10;

#[derive(Default)]
pub(super) struct Lookups {
    operations: u64,
    writes: u64,
    acknowledged: Vec<Key>,
}

impl ModelGenerator for Lookups {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        self.operations += 1;
        let count = self.acknowledged.len();
        if self.operations.is_multiple_of(LOOKUP_INTERVAL) && count > 0 {
            let is_recent = self.operations.is_multiple_of(2 * LOOKUP_INTERVAL);
            let age = random.below(if is_recent { count.min(RECENT) } else { count } as u32);
            return Call::Elements { key: self.acknowledged[count - 1 - age as usize] };
        }
        self.writes += 1;
        let key = random.share.nth(self.writes) as Key;
        Call::Insert { key, element: key.into() }
    }

    fn observe(&mut self, call: &Call, outcome: &Outcome) {
        if let (Call::Insert { key, .. }, Outcome::Ok(_)) = (call, outcome) {
            self.acknowledged.push(*key);
        }
    }

    fn final_calls(&self) -> Vec<Call> {
        self.acknowledged.iter().map(|&key| Call::Elements { key }).collect()
    }
}
