//! Registers: reads, writes and compare-and-sets. Each value is written to a key at most once, so that a read
//! identifies the write that it observed.

use std::collections::VecDeque;

use super::{ModelGenerator, Random, for_each_key};
use firedrill_record::history::{Call, Key, Outcome, Process, Reply};
use firedrill_text::quantity::Ratio;

/// The number of recent values that are remembered for each register.
const RECENT: usize = 3;

pub(super) struct Registers(Vec<Register>);

#[derive(Default)]
struct Register {
    written: i64,
    /// Values that the register may have now, the most likely one last.
    recent: VecDeque<i64>,
}

impl Register {
    fn next_value(&mut self) -> i64 {
        self.written += 1;
        self.written
    }
    fn remember(&mut self, value: i64) {
        if self.recent.back() == Some(&value) {
            return;
        }
        self.recent.push_back(value);
        if self.recent.len() > RECENT {
            self.recent.pop_front();
        }
    }
    /// Returns a value to compare with. It is mostly the last known value, so that a compare-and-set is likely to
    /// succeed.
    fn guess(&self, random: &mut Random) -> Option<i64> {
        let last = self.recent.len().checked_sub(1)?;
        let back =
            if random.with_probability(Ratio::new(0.8)) { 0 } else { random.below(RECENT as u32) };
        self.recent.get(last.saturating_sub(back as usize)).copied()
    }
}

impl Registers {
    pub(super) fn new(keys: u32) -> Self {
        Registers((0..keys).map(|_| Register::default()).collect())
    }
    fn remember(&mut self, key: Key, value: i64) {
        if let Some(register) = self.0.get_mut(key as usize) {
            register.remember(value);
        }
    }
}

impl ModelGenerator for Registers {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let key = random.below(self.0.len() as u32);
        if random.next_is_read() {
            return Call::Read { key };
        }
        let key = random.unreserved(key, self.0.len() as u32);
        let wants_cas = random.with_probability(random.mix.cas);
        let register = &mut self.0[key as usize];
        let from = if wants_cas { register.guess(random) } else { None };
        let value = random.share.value(register.next_value());
        match from {
            Some(from) => Call::Cas { key, from, to: value },
            None => {
                register.remember(value); // before the answer: other processes may compare with it
                Call::Write { key, value }
            }
        }
    }

    fn observe(&mut self, call: &Call, outcome: &Outcome) {
        match (call, outcome) {
            (Call::Read { key }, Outcome::Ok(Reply::Value(Some(value)))) => {
                self.remember(*key, *value)
            }
            (Call::Write { key, value }, Outcome::Ok(_)) => self.remember(*key, *value),
            (Call::Cas { key, to, .. }, Outcome::Ok(Reply::Swapped(true))) => {
                self.remember(*key, *to)
            }
            _ => {}
        }
    }

    fn final_calls(&self) -> Vec<Call> {
        for_each_key(self.0.len() as u32, |key| Call::Read { key })
    }
}
