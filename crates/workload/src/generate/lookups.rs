//! Objects that are read by their ids. Each is a set with one element, which is also its key.

use firedrill_record::history::{Call, Key, Outcome, Process};

use super::{ModelGenerator, Random};

/// The number of operations from one lookup to the next. They are evenly spaced, because `recovery` waits for one.
const LOOKUP_INTERVAL: u64 = 4;
/// A quarter of the lookups is of this many latest writes, which a failover is most likely to lose.
const RECENT: usize = 10;

#[derive(Default)]
pub(super) struct Lookups {
    operations: u64,
    writes: u64,
    acknowledged: Vec<Key>,
    /// The number of injections so far, and that of the writes before the latest one.
    injections: u32,
    old_writes: usize,
}

impl ModelGenerator for Lookups {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        self.operations += 1;
        let count = self.acknowledged.len();
        if random.spared.injections != self.injections {
            self.injections = random.spared.injections;
            self.old_writes = count;
        }
        if self.operations.is_multiple_of(LOOKUP_INTERVAL) && count > 0 {
            // New writes avoid a dead server. So half of the lookups stay with the data from before the fault.
            let candidates = match self.operations / LOOKUP_INTERVAL % 4 {
                0 => count.saturating_sub(RECENT)..count,
                1 | 3 if self.old_writes > 0 => 0..self.old_writes,
                _ => 0..count,
            };
            let position = candidates.start + random.below(candidates.len() as u32) as usize;
            return Call::Elements { key: self.acknowledged[position] };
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

#[cfg(test)]
mod tests {
    use super::super::{Application, Generator, Mix, Spared};
    use super::*;
    use crate::Model;
    use firedrill_record::history::Reply;

    #[test]
    fn half_of_the_lookups_stay_with_data_from_before_the_fault() {
        let application = Some(Application { reads_by_id: true, ..Application::default() });
        let mix = Mix { application, ..Mix::for_model(Model::Set) };
        let mut generator = Generator::new(Model::Set, 1, 1, mix);
        let mut looked_up = vec![];
        for number in 0..10_000 {
            let spared = Spared { injections: u32::from(number >= 100), ..Spared::default() };
            let call = generator.next_sparing(0, spared);
            generator.observe(&call, &Outcome::Ok(Reply::Done));
            if let Call::Elements { key } = call {
                looked_up.push(key);
            }
        }
        let old = looked_up.iter().rev().take(1_000).filter(|key| **key <= 75).count();
        assert!((500..520).contains(&old), "{old}");
    }
}
