//! The read cache that the gateways share. It has no copy of the values: an entry is either current, or shows the
//! journal of its key as it was before the first invalidation that it missed.

use std::collections::BTreeMap;

use firedrill_record::history::{Call, Key};

use super::{Millis, NEVER};

/// What a write does to the entry of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CachePolicy {
    /// It removes the entry, so only some reads succeed during an outage.
    Invalidate,
    /// It replaces the entry, so nearly all reads succeed during an outage.
    Refresh,
}

#[derive(Debug)]
pub struct Cache {
    policy: CachePolicy,
    /// Since when each entry is stale.
    entries: BTreeMap<Key, Millis>,
}

impl Cache {
    pub fn new(policy: CachePolicy) -> Cache {
        Cache { policy, entries: BTreeMap::new() }
    }

    /// Returns the time whose data a read gets. `None`: the call has to go to the store.
    pub fn lookup(&self, call: &Call) -> Option<Millis> {
        let key = key(call);
        if call.is_read() { self.entries.get(&key).copied() } else { None }
    }

    /// Notes a call that the store has carried out.
    pub fn update(&mut self, call: &Call, now: Millis, misses_invalidation: bool) {
        let key = key(call);
        if call.is_read() {
            self.entries.insert(key, NEVER);
        } else if misses_invalidation {
            self.entries.entry(key).and_modify(|stale_since| *stale_since = stale_since.min(now));
        } else if self.policy == CachePolicy::Refresh {
            self.entries.insert(key, NEVER);
        } else {
            self.entries.remove(&key);
        }
    }
}

fn key(call: &Call) -> Key {
    match *call {
        Call::Read { key }
        | Call::Write { key, .. }
        | Call::Cas { key, .. }
        | Call::Total { key }
        | Call::Add { key, .. }
        | Call::Elements { key }
        | Call::Insert { key, .. }
        | Call::ReadLog { key, .. }
        | Call::Append { key, .. } => key,
        _ => panic!("the cache does not support {call:?}"),
    }
}
