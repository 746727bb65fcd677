//! Banks: small transfers between two different accounts, and atomic reads of all balances.

use super::{ModelGenerator, Random};
use firedrill_record::history::{Call, Process};

pub(super) struct Bank {
    /// The number of accounts, at least two.
    pub(super) keys: u32,
}

impl ModelGenerator for Bank {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        if random.next_is_read() {
            return Call::Balances;
        }
        let from = random.below(self.keys);
        let to = (from + 1 + random.below(self.keys - 1)) % self.keys;
        Call::Transfer { from, to, amount: random.between(1, 5) }
    }
    fn final_calls(&self) -> Vec<Call> {
        vec![Call::Balances]
    }
}
