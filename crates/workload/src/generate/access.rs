//! Credentials: grants, revocations, and uses of granted, revoked and no credentials.
//!
//! Some credentials are never revoked. Otherwise new ones would replace those that a fault has lost, before the final
//! reads try them.

use super::{ModelGenerator, Random};
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Call, Key, Outcome, Process};

/// The maximum number of credentials that are never revoked.
const PERMANENT_MAX: usize = 100;
/// The latest revocations, which are tried most often.
const RECENT: usize = 8;
/// The final reads try about twice as many revoked credentials.
const FINAL_REVOKED: usize = 100;

#[derive(Default)]
pub(super) struct Credentials {
    /// How many are granted at a time, in addition to the permanent ones.
    keys: usize,
    last: Key,
    permanent: Vec<Key>,
    granted: Vec<Key>,
    revoked: Vec<Key>,
}

impl Credentials {
    pub(super) fn new(keys: u32) -> Credentials {
        Credentials { keys: keys as usize, ..Credentials::default() }
    }
}

impl ModelGenerator for Credentials {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        let kind = random.below(20);
        let mut index = |all: &[Key]| random.below(all.len() as u32) as usize;
        let pool = match kind {
            0 if !self.granted.is_empty() => {
                let at = index(&self.granted);
                return AccessCall::Revoke(self.granted.swap_remove(at)).into();
            }
            0..=2 if self.granted.len() < self.keys => {
                self.last += 1;
                return AccessCall::Grant(self.last).into();
            }
            0..=4 => &[][..],
            5..=7 => &self.permanent,
            8..=10 => &self.granted,
            11..=15 => &self.revoked[self.revoked.len().saturating_sub(RECENT)..],
            _ => &self.revoked,
        };
        AccessCall::Use(pool.get(index(pool)).copied().unwrap_or(AccessCall::ANONYMOUS)).into()
    }

    fn observe(&mut self, call: &Call, outcome: &Outcome) {
        let is_permanent = |key| {
            (self.permanent.is_empty() || key % 4 == 0) && self.permanent.len() < PERMANENT_MAX
        };
        match (AccessCall::of(call), outcome) {
            (Some(AccessCall::Grant(key)), Outcome::Ok(_)) if is_permanent(key) => {
                self.permanent.push(key)
            }
            (Some(AccessCall::Grant(key)), Outcome::Ok(_))
            | (Some(AccessCall::Revoke(key)), Outcome::Fail(_)) => {
                self.granted.push(key);
            }
            (Some(AccessCall::Revoke(key)), Outcome::Ok(_)) => self.revoked.push(key),
            _ => {}
        }
    }

    fn final_calls(&self) -> Vec<Call> {
        let (old, new) = self.revoked.split_at(self.revoked.len().saturating_sub(FINAL_REVOKED));
        let revoked = old.iter().step_by(old.len().div_ceil(FINAL_REVOKED).max(1)).chain(new);
        let all = [AccessCall::ANONYMOUS]
            .iter()
            .chain(&self.permanent)
            .chain(&self.granted)
            .chain(revoked);
        all.map(|key| AccessCall::Use(*key).into()).collect()
    }
}
