//! Generators, which choose the next call. Each model has its own file.
//!
//! Invariant: a generator is pure and seeded. With the same seed and the same inputs in the same order, it generates
//! the same calls. It has no clock and does no I/O. Its random numbers come from a single ChaCha8 stream.
//!
//! Objects that only grow (sets, lists) are replaced by new ones after some additions, and logs are read from the
//! last reader's position. The size of an answer is therefore bounded, regardless of the duration of the drill.
//! [`Generator::final_calls`] still covers everything that was ever written to. The objects of an application cannot be
//! replaced, and have their own generators.
//!
//! The engine decides when a call is made, and the checks interpret its answer.

mod access;
mod application;
mod bank;
mod counter;
mod list_append;
mod log;
mod lookups;
mod messages;
mod queue;
mod register;
mod requests;
mod rolling;
mod set;

use std::collections::BTreeSet;
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{Model, Share};
use application::{GrowingCounters, GrowingLists};
use firedrill_record::history::{Call, Key, Outcome, Process};
use firedrill_text::quantity::Ratio;
pub use messages::publishers;

/// The share of each kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Mix {
    /// The share of reads among all calls. Queues have no reads and requests have nothing else, so both ignore it.
    pub reads: Ratio,
    /// The share of compare-and-sets among a register's writes. Other models ignore it.
    pub cas: Ratio,
    /// Set if the objects are those of an application, such as rooms. The calls then use exactly the given keys.
    pub application: Option<Application>,
    /// The number of elements that are in the queues when the load begins.
    #[serde(default)]
    pub backlog: u32,
}

/// The arguments that an application's API takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Application {
    /// Whether an addition has an amount. Otherwise it adds 1.
    pub takes_amount: bool,
    /// Whether a read of a log has an offset. Otherwise it returns the whole log.
    pub takes_offset: bool,
    /// Whether a read of a set returns one write by its id.
    #[serde(default)]
    pub reads_by_id: bool,
}

impl Mix {
    /// Returns the default mix for a model: half of the calls are reads, or fewer if a read returns a whole
    /// collection.
    pub fn for_model(model: Model) -> Mix {
        let reads = match model {
            Model::Set => 0.1,
            Model::Log | Model::Bank => 0.3,
            _ => 0.5,
        };
        Mix { reads: Ratio::new(reads), cas: Ratio::new(0.3), application: None, backlog: 0 }
    }
}

/// Generates the calls of one model from random numbers.
trait ModelGenerator: Send {
    fn next(&mut self, random: &mut Random, process: Process) -> Call;
    fn observe(&mut self, _call: &Call, _outcome: &Outcome) {}
    fn final_calls(&self) -> Vec<Call>;
}

/// The random numbers of a generator, and the mix of calls.
struct Random {
    rng: ChaCha8Rng,
    mix: Mix,
    share: Share,
    spared: Spared,
}

/// The objects that a call avoids if it can hide a loss.
#[derive(Debug, Clone, Default)]
pub(crate) struct Spared {
    /// Those that are kept unchanged, the more important one first.
    pub reserved: [Option<Key>; 2],
    /// Those that have such a call in flight, in order.
    pub busy: Vec<Key>,
    /// If it is set, all objects of other shares except these.
    pub released: Option<Arc<BTreeSet<Key>>>,
    /// The number of injections that have begun.
    pub injections: u32,
}

impl Random {
    /// Replaces a spared key with the next free one of all `keys`. If none is free, it spares fewer.
    fn unreserved(&self, key: Key, keys: u32) -> Key {
        let Spared { reserved, busy, released, .. } = &self.spared;
        let candidates = || (key..keys).chain(0..key);

        // First give up the busy keys, then the less important reserved one.
        let free = self
            .first_free(candidates(), reserved, busy)
            .or_else(|| self.first_free(candidates(), reserved, &[]))
            .or_else(|| self.first_free(candidates(), &reserved[..1], &[]));
        if let Some(free) = free {
            return free;
        }

        // With few objects for each share, all give way to the first share.
        if self.share.index > 0
            && let Some(free) = self.first_free(candidates(), &[], &[])
        {
            return free;
        }
        if released.is_none() {
            return key;
        }
        candidates().find(|other| *other > 0).unwrap_or(key)
    }
    /// The first key that this share may use, and that is neither reserved nor busy. `busy` is sorted.
    fn first_free(
        &self,
        mut candidates: impl Iterator<Item = Key>,
        reserved: &[Option<Key>],
        busy: &[Key],
    ) -> Option<Key> {
        let released = self.spared.released.as_ref();
        candidates.find(|key| {
            let is_usable = released.is_none_or(|all| self.share.has(*key) || all.contains(key));
            is_usable && !reserved.contains(&Some(*key)) && busy.binary_search(key).is_err()
        })
    }
    /// Returns a random number below `n`, or 0 if `n` is 0.
    fn below(&mut self, n: u32) -> u32 {
        self.rng.random_range(0..n.max(1))
    }
    fn between(&mut self, low: i64, high: i64) -> i64 {
        self.rng.random_range(low..=high)
    }
    fn with_probability(&mut self, share: Ratio) -> bool {
        self.rng.random_bool(share.fraction())
    }
    fn next_is_read(&mut self) -> bool {
        self.with_probability(self.mix.reads)
    }
}

/// Generates the calls of one drill.
pub struct Generator {
    random: Random,
    calls: Box<dyn ModelGenerator>,
}

impl std::fmt::Debug for Generator {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Generator").field("mix", &self.random.mix).finish_non_exhaustive()
    }
}

impl Generator {
    /// Returns a generator that uses `keys` objects at a time, or the model's minimum if that is higher.
    pub fn new(model: Model, keys: u32, seed: u64, mix: Mix) -> Generator {
        Generator::of_share(model, keys, seed, mix, Share::default())
    }

    /// The same for a share of the load. All shares use the same objects, and no two write the same value.
    pub(crate) fn of_share(
        model: Model,
        keys: u32,
        seed: u64,
        mix: Mix,
        share: Share,
    ) -> Generator {
        let keys = keys.max(model.min_keys());
        let calls: Box<dyn ModelGenerator> = match model {
            Model::Set if mix.application.is_some_and(|api| api.reads_by_id) => {
                Box::new(lookups::Lookups::default())
            }
            Model::Set if mix.application.is_some() => Box::new(GrowingLists::new(keys, false)),
            Model::Log if mix.application.is_some_and(|api| !api.takes_offset) => {
                Box::new(GrowingLists::new(keys, true))
            }
            Model::Counter if mix.application.is_some() => {
                let takes_amount = mix.application.is_some_and(|api| api.takes_amount);
                Box::new(GrowingCounters { keys, max_amount: if takes_amount { 5 } else { 1 } })
            }
            Model::Register => Box::new(register::Registers::new(keys)),
            Model::Counter => Box::new(counter::Counters { keys }),
            Model::Set => Box::new(set::Sets::new(keys)),
            Model::Queue => Box::new(queue::Queues::new(keys, mix.backlog)),
            Model::Log => Box::new(log::Logs::new(keys)),
            Model::Bank => Box::new(bank::Bank { keys }),
            Model::ListAppend => Box::new(list_append::Lists::new(keys)),
            Model::Messages => Box::new(messages::Messages::new(keys)),
            Model::Access => Box::new(access::Credentials::new(keys)),
            Model::Requests => Box::new(requests::Requests { keys }),
        };
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(share.index.into());
        Generator { random: Random { rng, mix, share, spared: Spared::default() }, calls }
    }

    /// Returns the next call for this process.
    pub fn next(&mut self, process: Process) -> Call {
        self.next_sparing(process, Spared::default())
    }

    /// Returns a next call that cannot hide a loss of the spared objects, unless there are no others.
    pub(crate) fn next_sparing(&mut self, process: Process, spared: Spared) -> Call {
        self.random.spared = spared;
        let call = self.calls.next(&mut self.random, process);
        // Otherwise the reserve would have to copy the set for its next change.
        self.random.spared.released = None;
        call
    }

    /// Reports the outcome of a call. This is optional, but makes later calls more useful, for example a
    /// compare-and-set that can succeed, or a log read that starts where the last one ended.
    pub fn observe(&mut self, call: &Call, outcome: &Outcome) {
        self.calls.observe(call, outcome);
    }

    /// Returns the calls that read back everything that was ever written to, after all faults have healed. A
    /// [`Call::Dequeue`] means that the whole queue must be drained.
    pub fn final_calls(&self) -> Vec<Call> {
        self.calls.final_calls()
    }
}

/// Returns one call for each key.
fn for_each_key(keys: u32, call: impl Fn(Key) -> Call) -> Vec<Call> {
    (0..keys).map(call).collect()
}

#[cfg(test)]
mod tests;
