//! Transactions on lists and registers, at several isolation levels.

use std::collections::BTreeMap;

use firedrill_check::check::Budget;
use firedrill_check::check::Verdict;
use firedrill_check::check::isolation::{
    self, IsolationRequirement, Level, Model, Options, Workload,
};
use firedrill_check::history::transactions::{Action, Name, Outcome, Transaction, Transactions};
use firedrill_check::history::{self, Reply};

use crate::history::{End, Event, Rename, Rng, Subject};
use crate::operations::by_name;

/// A value that is never written.
const NEVER: i64 = 77_777;

/// A micro-operation. A read of a register returns no value or one.
#[derive(Debug, Clone)]
pub enum Step {
    Read(i64, Vec<i64>),
    Set(i64, i64),
}

type Call = Vec<Step>;
type State = BTreeMap<i64, Vec<i64>>;

fn call(rng: &mut Rng, state: &mut State, n: i64, set: impl Fn(&mut Vec<i64>, i64)) -> Call {
    let only_reads = rng.one_in(3);
    let mut all = vec![];
    for part in 0..=rng.below(3) as i64 {
        let key = rng.below(3) as i64;
        let values = state.entry(key).or_default();
        if only_reads || rng.one_in(2) {
            all.push(Step::Read(key, values.clone()));
        } else {
            set(values, 10 * n + part);
            all.push(Step::Set(key, 10 * n + part));
        }
    }
    all
}

/// Reads half of a transaction, with known and unknown outcome, and reads an old value after a new one.
fn invalid_sequences() -> Vec<Vec<(Call, End)>> {
    let both = vec![Step::Set(40, 900_001), Step::Set(41, 900_002)];
    let half = vec![Step::Read(40, vec![900_001]), Step::Read(41, vec![])];
    let back = vec![Step::Read(40, vec![900_001]), Step::Read(40, vec![])];
    let unknown = End::Unknown { happened: true };
    vec![
        vec![(both.clone(), End::Ok), (half.clone(), End::Ok)],
        vec![(both.clone(), unknown), (half, End::Ok)],
        vec![(both, End::Ok), (back, End::Ok)],
    ]
}

fn reads(call: &Call) -> bool {
    call.iter().all(|step| matches!(step, Step::Read(..)))
}

fn renamed(call: &Call, key: Rename, value: Rename) -> Option<Call> {
    let one = |step: &Step| match step {
        Step::Read(k, found) => Step::Read(key(*k), found.iter().map(|v| value(*v)).collect()),
        Step::Set(k, v) => Step::Set(key(*k), value(*v)),
    };
    Some(call.iter().map(one).collect())
}

fn corrupted(call: &Call, change: impl Fn(&mut Vec<i64>)) -> Option<Call> {
    let at = call.iter().position(|step| matches!(step, Step::Read(..)))?;
    let mut call = call.clone();
    if let Step::Read(_, found) = &mut call[at] {
        change(found);
    }
    Some(call)
}

/// Converts events to transactions. `lists`: on lists, not registers.
fn transactions(history: &[Event<Call>], lists: bool) -> Transactions {
    let mut all = Transactions::new(true);
    for e in history {
        for step in &e.call {
            let (Step::Read(key, _) | Step::Set(key, _)) = step;
            let key = all.intern(Name::Number(*key));
            let action = match (step, lists) {
                (Step::Set(_, value), true) => Action::Append(*value),
                (Step::Set(_, value), false) => Action::Write(*value),
                (Step::Read(..), _) if e.end != End::Ok => Action::Asked,
                (Step::Read(_, found), true) => Action::List(found),
                (Step::Read(_, found), false) => {
                    found.last().map_or(Action::Nil, |v| Action::Value(*v))
                }
            };
            all.push(key, action);
        }
        let outcome = match e.end {
            End::Ok => Outcome::Ok,
            End::Fail => Outcome::Fail,
            End::Unknown { .. } => Outcome::Info,
        };
        all.add(Transaction::new(e.client, e.from, e.returned(), outcome));
    }
    all
}

/// Append-only lists, strictly serializable.
pub struct Lists;

impl Subject for Lists {
    type Call = Call;
    type State = State;

    fn call(&self, rng: &mut Rng, state: &mut State, n: i64) -> Call {
        call(rng, state, n, Vec::push)
    }
    fn last(&self, state: &mut State) -> Vec<Call> {
        vec![state.iter().map(|(key, values)| Step::Read(*key, values.clone())).collect()]
    }
    fn judge(&self, history: &[Event<Call>]) -> Verdict {
        let strict = Options::model(Model::StrongSerializable);
        let requirement = IsolationRequirement::Models(Workload::ListAppend, strict);
        isolation::finding(&transactions(history, true), &requirement).verdict
    }
    fn reads(&self, call: &Call) -> bool {
        reads(call)
    }
    fn invalid_sequences(&self) -> Vec<Vec<(Call, End)>> {
        invalid_sequences()
    }
    fn corrupted(&self, call: &Call) -> Option<Call> {
        corrupted(call, |found| found.push(NEVER))
    }
    fn renamed(&self, call: &Call, key: Rename, value: Rename) -> Option<Call> {
        renamed(call, key, value)
    }
}

/// The same lists as the operations of a drill.
pub struct DrillLists;

impl Subject for DrillLists {
    type Call = Call;
    type State = State;

    fn call(&self, rng: &mut Rng, state: &mut State, n: i64) -> Call {
        Lists.call(rng, state, n)
    }
    fn last(&self, state: &mut State) -> Vec<Call> {
        Lists.last(state)
    }
    fn judge(&self, history: &[Event<Call>]) -> Verdict {
        let key = |key: &i64| u32::try_from(*key).unwrap();
        let step = |step: &Step| match step {
            Step::Read(k, _) => history::Step::Read { key: key(k) },
            Step::Set(k, value) => history::Step::Append { key: key(k), value: *value },
        };
        let found = |step: &Step| match step {
            Step::Read(_, found) => Some(found.clone()),
            Step::Set(..) => None,
        };
        let convert = |e: &Event<Call>| {
            let convert = history::Call::Txn { steps: e.call.iter().map(step).collect() };
            let call = (convert, Reply::Txn(e.call.iter().map(found).collect()));
            Event { client: e.client, call, from: e.from, to: e.to, end: e.end }
        };
        by_name("list-append", &history.iter().map(convert).collect::<Vec<_>>())
    }
    fn reads(&self, call: &Call) -> bool {
        reads(call)
    }
    fn invalid_sequences(&self) -> Vec<Vec<(Call, End)>> {
        invalid_sequences()
    }
    fn corrupted(&self, call: &Call) -> Option<Call> {
        Lists.corrupted(call)
    }
    fn renamed(&self, call: &Call, key: Rename, value: Rename) -> Option<Call> {
        renamed(call, key, value)
    }
}

/// Registers, strictly serializable or at `level`.
pub struct Registers {
    pub level: Option<Level>,
}

impl Subject for Registers {
    type Call = Call;
    type State = State;

    fn call(&self, rng: &mut Rng, state: &mut State, n: i64) -> Call {
        call(rng, state, n, |values, value| *values = vec![value])
    }
    fn last(&self, state: &mut State) -> Vec<Call> {
        vec![state.iter().map(|(key, values)| Step::Read(*key, values.clone())).collect()]
    }
    fn judge(&self, history: &[Event<Call>]) -> Verdict {
        let requirement = match self.level {
            Some(level) => IsolationRequirement::Level(level, Budget::default()),
            None => IsolationRequirement::Models(
                Workload::RwRegister,
                Options::model(Model::StrongSerializable),
            ),
        };
        isolation::finding(&transactions(history, false), &requirement).verdict
    }
    fn reads(&self, call: &Call) -> bool {
        reads(call)
    }
    fn invalid_sequences(&self) -> Vec<Vec<(Call, End)>> {
        invalid_sequences()
    }
    fn corrupted(&self, call: &Call) -> Option<Call> {
        corrupted(call, |found| *found = vec![NEVER])
    }
    fn renamed(&self, call: &Call, key: Rename, value: Rename) -> Option<Call> {
        renamed(call, key, value)
    }
}
