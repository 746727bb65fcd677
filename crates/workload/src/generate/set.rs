//! Sets: inserts of elements that are unique within the drill, and reads of whole sets. A set with [`CAPACITY`]
//! elements is replaced by a new one.

use super::rolling::RollingKeys;
use super::{ModelGenerator, Random};
use firedrill_record::history::{Call, Process};

/// The maximum number of elements that are inserted into one set.
pub(super) const CAPACITY: u32 = 128;

pub(super) struct Sets {
    sets: RollingKeys,
    next: i64,
}

impl Sets {
    pub(super) fn new(keys: u32) -> Self {
        Sets { sets: RollingKeys::new(keys, CAPACITY), next: 0 }
    }
}

impl ModelGenerator for Sets {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        if random.next_is_read() {
            return Call::Elements { key: self.sets.pick(random) };
        }
        let (key, _) = self.sets.add(random);
        self.next += 1;
        Call::Insert { key, element: random.share.value(self.next) }
    }
    fn final_calls(&self) -> Vec<Call> {
        self.sets.used().map(|key| Call::Elements { key }).collect()
    }
}
