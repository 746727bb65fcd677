//! Requests: each call requests a page, independently of all others.

use super::{Chance, Script};
use firedrill_check::history::{Call, Process};

pub(super) struct Requests {
    pub(super) keys: u32,
}

impl Script for Requests {
    fn next(&mut self, chance: &mut Chance, _: Process) -> Call {
        Call::Read { key: chance.below(self.keys) }
    }
    /// None, because no data was written.
    fn final_calls(&self) -> Vec<Call> {
        vec![]
    }
}
