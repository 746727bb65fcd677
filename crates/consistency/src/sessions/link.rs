//! Converts operations to the steps of sessions, and links each read to the write it read from.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

use super::steps::{History, Kind, NOTHING, Step, key, read, written};
use super::{Outcome, Undecided, explain};
use firedrill_record::history::{Call, Key, Operation, Outcome as End, Process, Reply};

type Writes = HashMap<(Key, i64), u32, RandomState>;

impl<'a> History<'a> {
    /// Builds the history. Returns the outcome as an error if it is already clear.
    pub fn new(operations: &'a [&'a Operation]) -> Result<History<'a>, Outcome> {
        if operations.len() >= (NOTHING / 4) as usize {
            return Err(Outcome::Undecided(Undecided::TooLong(operations.len())));
        }
        let writes = writes(operations)?;
        let finders = finders(operations, &writes);
        let steps = vec![];
        let starts = vec![0];
        let mut history = History { operations, steps, starts, keys: 0, finders };
        history.fill()?;
        history.find(&writes)?;
        Ok(history)
    }

    /// Whether a write happened.
    fn happened(&self, operation: u32) -> bool {
        let o = self.operations[operation as usize];
        o.outcome.is_ok() && may_write(o) || self.finders[operation as usize] != NOTHING
    }

    /// Collects the steps in session order, without linking reads to writes.
    fn fill(&mut self) -> Result<(), Outcome> {
        let mut sessions: BTreeMap<Process, Vec<u32>> = BTreeMap::new();
        for (at, o) in self.operations.iter().enumerate() {
            if matches!(o.call, Call::Read { .. } | Call::Write { .. } | Call::Cas { .. }) {
                sessions.entry(o.process).or_default().push(at as u32);
            }
        }
        let mut keys: HashMap<Key, u32, RandomState> = HashMap::default();
        for session_ops in sessions.values_mut() {
            let at = |place: u32| self.operations[place as usize];
            session_ops.sort_by_key(|place| (at(*place).invoked, at(*place).id));
            check_sequential(session_ops.iter().map(|place| at(*place)))?;
            for place in session_ops.iter().copied() {
                let o = self.operations[place as usize];
                let (reads, writes) = parts(o, self.happened(place));
                let next = keys.len() as u32;
                let key = *keys.entry(key(&o.call)).or_insert(next);
                let session = self.starts.len() as u32 - 1;
                let step = |kind| Step { operation: place, session, key, kind };
                self.steps.extend(reads.then(|| step(Kind::Read(NOTHING))));
                self.steps.extend(writes.then(|| step(Kind::Write)));
                if matches!(o.outcome, End::Unknown(_)) && !o.call.is_read() {
                    self.end();
                }
            }
            self.end();
        }
        self.keys = keys.len();
        Ok(())
    }

    fn end(&mut self) {
        if self.starts.last() != Some(&(self.steps.len() as u32)) {
            self.starts.push(self.steps.len() as u32);
        }
    }

    /// Links each read to the write it read from.
    fn find(&mut self, writes: &Writes) -> Result<(), Outcome> {
        let mut step_of = vec![NOTHING; self.operations.len()];
        for (at, step) in self.steps.iter().enumerate() {
            if step.kind == Kind::Write {
                step_of[step.operation as usize] = at as u32;
            }
        }
        for at in 0..self.steps.len() {
            let step = self.steps[at];
            let o = self.operations[step.operation as usize];
            let (Kind::Read(_), Some(value)) = (step.kind, read(o)) else { continue };
            let write = writes.get(&(key(&o.call), value)).map(|place| step_of[*place as usize]);
            let Some(write) = write else {
                return Err(explain::never_written(self, at as u32, value));
            };
            if self.steps[write as usize].session == step.session && write > at as u32 {
                return Err(explain::read_before_own_write(self, at as u32, write, value));
            }
            self.steps[at].kind = Kind::Read(write);
        }
        Ok(())
    }
}

/// Checks that operations of a process do not overlap. Otherwise they have no order.
fn check_sequential<'a>(session_ops: impl Iterator<Item = &'a Operation>) -> Result<(), Outcome> {
    let mut before: Option<&Operation> = None;
    for o in session_ops {
        if before.and_then(|b| b.returned).is_some_and(|end| end > o.invoked) {
            return Err(Outcome::Undecided(Undecided::Overlap(o.process, o.invoked)));
        }
        before = Some(o);
    }
    Ok(())
}

/// Whether the operation may have written.
fn may_write(o: &Operation) -> bool {
    let failed = matches!(o.outcome, End::Fail(_) | End::Ok(Reply::Swapped(false)));
    written(o).is_some() && !failed
}

/// Whether an operation has a read step and a write step.
fn parts(o: &Operation, happened: bool) -> (bool, bool) {
    match o.call {
        Call::Read { .. } => (matches!(o.outcome, End::Ok(Reply::Value(_))), false),
        Call::Cas { .. } => (happened, happened),
        _ => (false, happened),
    }
}

/// Maps each value to the operation that wrote it.
fn writes(operations: &[&Operation]) -> Result<Writes, Outcome> {
    let mut writes = Writes::default();
    for (place, o) in operations.iter().enumerate() {
        let Some((key, value)) = written(o) else { continue };
        if !may_write(o) {
            continue;
        }
        if writes.insert((key, value), place as u32).is_some() {
            return Err(Outcome::Undecided(Undecided::WrittenTwice(key, value)));
        }
    }
    Ok(writes)
}

/// For each write of unknown outcome that happened, finds an operation that read its value. That operation is known
/// to have happened, either by its outcome or by this same rule.
fn finders(operations: &[&Operation], writes: &Writes) -> Vec<u32> {
    let mut finders = vec![NOTHING; operations.len()];
    let reads = |o: &Operation| o.outcome.is_ok() && (o.call.is_read() || may_write(o));
    for (at, o) in operations.iter().enumerate().filter(|(_, o)| reads(o)) {
        let mut finder = at as u32;
        let mut found = read(o).map(|value| (key(&o.call), value));
        while let Some(place) = found.and_then(|found| writes.get(&found)) {
            let write = operations[*place as usize];
            let known = write.outcome.is_ok() || finders[*place as usize] != NOTHING;
            if known || *place == finder {
                break;
            }
            finders[*place as usize] = finder;
            finder = *place;
            found = read(write).map(|value| (key(&write.call), value));
        }
    }
    finders
}
