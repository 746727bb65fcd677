//! Requests: each call requests a page, independently of all others.

use super::{ModelGenerator, Random};
use firedrill_record::history::{Call, Process};

pub(super) struct Requests {
    pub(super) keys: u32,
}

impl ModelGenerator for Requests {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        Call::Read { key: random.below(self.keys) }
    }
    /// None, because no data was written.
    fn final_calls(&self) -> Vec<Call> {
        vec![]
    }
}
