//! Keeps the facts about a node's calls until the runner takes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::call::Notes;
use firedrill_record::history::Time;
use firedrill_record::history::calls::{CallFact, DependencyCall};
use firedrill_record::inventory::NodeId;

/// How many facts may wait for the runner. Further ones become a gap.
const FACTS_MAX: usize = 200_000;

/// Facts, with times on the clock of their proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// When they were taken.
    pub now: Time,
    /// The facts.
    pub facts: Vec<CallFact>,
}

/// Facts about the calls of a node.
#[derive(Debug, Clone)]
pub struct Report {
    /// The node.
    pub node: NodeId,
    /// The instant from which their times count.
    pub origin: Instant,
    /// The facts.
    pub facts: Vec<CallFact>,
}

impl Report {
    /// The report of a batch that was taken just now.
    pub fn new(node: NodeId, batch: Batch) -> Report {
        Report { node, origin: Instant::now() - batch.now.since(Time::ZERO), facts: batch.facts }
    }
}

#[derive(Debug)]
pub(super) struct Log {
    origin: Instant,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    facts: Vec<CallFact>,
    /// The calls that have not ended, by their numbers.
    open: BTreeMap<u64, Arc<Mutex<Notes>>>,
    count: u64,
    /// The start of the earliest call for which there was no room.
    dropped_since: Option<Time>,
}

impl Default for Log {
    fn default() -> Log {
        Log { origin: Instant::now(), state: Mutex::default() }
    }
}

impl Log {
    pub fn now(&self) -> Time {
        Time::after_start(self.origin.elapsed())
    }

    pub fn note_resets(&self, to: &str, count: u32) {
        let fact = CallFact::Reset { to: to.into(), at: self.now(), count };
        self.state.lock().facts.extend((count > 0).then_some(fact));
    }

    pub fn note(&self, fact: CallFact) {
        let mut state = self.state.lock();
        if state.facts.len() < FACTS_MAX {
            state.facts.push(fact);
        } else if let CallFact::Connection { at, .. } = fact {
            state.dropped_since.get_or_insert(at);
        }
    }

    pub fn note_gap(&self) {
        self.state.lock().facts.push(CallFact::Gap { from: Time::ZERO, until: self.now() });
    }

    /// Returns the number of a call that begins.
    pub fn open(&self, notes: Arc<Mutex<Notes>>) -> u64 {
        let mut state = self.state.lock();
        let number = state.count;
        state.open.insert(number, notes);
        state.count += 1;
        number
    }

    pub fn close(&self, number: u64) {
        let notes = self.state.lock().open.remove(&number);
        self.add(notes.map(|notes| notes.lock().calls(self.now())).unwrap_or_default());
    }

    pub fn add(&self, calls: Vec<DependencyCall>) {
        let mut state = self.state.lock();
        for call in calls {
            if state.facts.len() < FACTS_MAX {
                state.facts.push(CallFact::Call(call))
            } else {
                state.dropped_since = state.dropped_since.into_iter().chain([call.at]).min()
            }
        }
    }

    pub fn take(&self, is_last: bool) -> Batch {
        if is_last {
            let open: Vec<_> = self.state.lock().open.keys().copied().collect();
            open.into_iter().for_each(|number| self.close(number));
        }
        let mut state = self.state.lock();
        let now = self.now();
        let mut facts = std::mem::take(&mut state.facts);
        facts.extend(state.dropped_since.take().map(|from| CallFact::Gap { from, until: now }));
        Batch { now, facts }
    }
}
