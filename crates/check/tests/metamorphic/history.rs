//! Generates valid histories of any object: runs a sequential model, and gives each operation an interval around the
//! time at which it took effect.

use std::fmt::Debug;

use firedrill_check::check::Verdict;

/// A small random number generator (splitmix64).
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % n.max(1)
    }
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }
    pub fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Ok,
    /// It did not happen.
    Fail,
    /// The outcome is unknown to the client. `happened`: whether it took effect.
    Unknown {
        happened: bool,
    },
}

/// An operation: the call with its result, and its start and end.
#[derive(Debug, Clone)]
pub struct Event<C> {
    pub client: u32,
    pub call: C,
    pub from: u64,
    pub to: u64,
    pub end: End,
}

impl<C> Event<C> {
    /// Returns the time of return, if the outcome is known.
    pub fn returned(&self) -> Option<u64> {
        (!matches!(self.end, End::Unknown { .. })).then_some(self.to)
    }
}

pub type History<C> = Vec<Event<C>>;

/// Maps a key or value to another one.
pub type Rename<'a> = &'a dyn Fn(i64) -> i64;

/// An object with a checker for its histories.
pub trait Subject {
    /// A call, including its result if that is known.
    type Call: Clone + Debug;
    type State: Default + Clone;

    /// Makes a random call, with the result of the model. `n` is unique for each call, from 1.
    fn call(&self, rng: &mut Rng, state: &mut Self::State, n: i64) -> Self::Call;
    /// Returns calls for the end of the history, after everything has taken effect, so that the checker has enough
    /// evidence.
    fn last(&self, state: &mut Self::State) -> Vec<Self::Call> {
        let _ = state;
        vec![]
    }
    /// Runs the checker.
    fn judge(&self, history: &[Event<Self::Call>]) -> Verdict;
    /// Whether the call, with this result, left the state unchanged.
    fn reads(&self, call: &Self::Call) -> bool;
    /// Whether the call never changes the state, whatever its result.
    fn is_read_only(&self, call: &Self::Call) -> bool {
        self.reads(call)
    }
    /// Returns the same call with an impossible result.
    fn corrupted(&self, call: &Self::Call) -> Option<Self::Call>;
    /// Returns sequences of calls that are invalid, whatever happened on other keys before.
    fn invalid_sequences(&self) -> Vec<Vec<(Self::Call, End)>> {
        vec![]
    }
    /// Renames the keys and values of a call. Returns `None` if that would change its meaning.
    fn renamed(&self, call: &Self::Call, key: Rename, value: Rename) -> Option<Self::Call>;
    /// Whether operations on different keys are independent.
    fn has_keys(&self) -> bool {
        true
    }
    /// Whether swapping two calls usually makes a history invalid.
    fn is_exact(&self) -> bool {
        true
    }
    /// Whether the order of values matters.
    fn is_ordered(&self) -> bool {
        false
    }
}

/// The distance between the times at which operations take effect.
const EFFECT_SPACING: u64 = 1000;

/// Generates a valid history.
pub fn valid<S: Subject>(subject: &S, rng: &mut Rng) -> History<S::Call> {
    let mut state = S::State::default();
    let mut history: History<S::Call> = vec![];
    let mut clients: Vec<u64> = vec![];
    let count = 4 + rng.below(16);
    let long = 1 + rng.below(5 * EFFECT_SPACING);
    let unknown = 4 + rng.below(8);
    let failed = 6 + rng.below(12);
    for n in 1..=count {
        let at = 10 * EFFECT_SPACING + n * EFFECT_SPACING;
        let (from, to) = (at - rng.below(long), at + rng.below(long));
        let end = match () {
            () if rng.one_in(unknown) => End::Unknown { happened: rng.one_in(2) },
            () if rng.one_in(failed) => End::Fail,
            () => End::Ok,
        };
        let call = match end {
            End::Ok | End::Unknown { happened: true } => subject.call(rng, &mut state, n as i64),
            _ => subject.call(rng, &mut state.clone(), n as i64),
        };
        // Use a free client. After an unknown outcome a client stops.
        let free = clients.iter().position(|until| *until < from);
        let client = free.unwrap_or(clients.len());
        clients.resize(clients.len().max(client + 1), 0);
        clients[client] = if matches!(end, End::Unknown { .. }) { u64::MAX } else { to };
        history.push(Event { client: client as u32, call, from, to, end });
    }
    let mut at = 10 * EFFECT_SPACING + count * EFFECT_SPACING + long + EFFECT_SPACING;
    for call in subject.last(&mut state) {
        let client = clients.len() as u32;
        history.push(Event { client, call, from: at, to: at + 1, end: End::Ok });
        at += 2;
    }
    history
}

/// Appends calls by new clients to a history.
pub fn with<C: Clone>(history: &[Event<C>], calls: &[(C, End)]) -> History<C> {
    let mut all = history.to_vec();
    for (call, end) in calls {
        let from = all.iter().map(|e| e.to).max().unwrap_or(0) + 1;
        let client = 2000 + all.len() as u32;
        all.push(Event { client, call: call.clone(), from, to: from + 1, end: *end });
    }
    all
}
