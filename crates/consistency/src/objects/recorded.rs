//! A recorded history of any object: its kind, how it is judged, and how its operations are described.

mod text;

use std::sync::Arc;

use super::contradiction::{Contradiction, NotAll};
use super::evidence::{self, Evidence};
use super::models::*;
use super::monitor::{log, store};
use super::{Answer, Budget, Object, Op, proof, search};
use crate::explanation::{self, Explanation, timeline};
use crate::foreign::names::name_of;

/// The operations on an object, by its kind.
#[derive(Debug, Clone)]
pub enum History {
    /// A stack.
    Stack(Vec<Op<ContainerCall>>),
    /// A first-in-first-out queue.
    Queue(Vec<Op<ContainerCall>>),
    /// A priority queue.
    Priority(Priority, Vec<Op<ContainerCall>>),
    /// A set.
    Set(Vec<Op<SetCall>>),
    /// A counter.
    Counter(Counter, Vec<Op<CounterCall>>),
    /// A semaphore.
    Semaphore(Semaphore, Vec<Op<SemaphoreCall>>),
    /// A lock.
    Mutex(Vec<Op<MutexCall>>),
    /// A register with read-modify-write.
    Rmw(Rmw, Vec<Op<RmwCall>>),
    /// Several registers.
    Registers(Registers, Vec<Op<Vec<Access>>>),
    /// A text in a key-value store.
    Store(Vec<Op<TextCall>>),
    /// A log.
    Log(Vec<Op<LogCall>>),
}

/// The kinds of objects that a history can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the objects'")]
pub enum Kind {
    Stack,
    Queue,
    Priority,
    Set,
    Counter,
    Semaphore,
    Mutex,
    Rmw,
    Registers,
    Store,
    Log,
}

impl Kind {
    /// The name for reports.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Stack => "stack",
            Kind::Queue => "queue",
            Kind::Priority => "priority queue",
            Kind::Set => "set",
            Kind::Counter => "counter",
            Kind::Semaphore => "semaphore",
            Kind::Mutex => "lock",
            Kind::Rmw => "read-modify-write register",
            Kind::Registers => "set of registers",
            Kind::Store => "key-value store",
            Kind::Log => "log",
        }
    }
}

/// The origin of an operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Source {
    /// The process that called it.
    pub process: u64,
    /// The line, starting at 1; 0 if there is none.
    pub line: usize,
}

/// A write that was reported as failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failed {
    /// The written value, with the register that holds it; 0 for objects that are not registers.
    pub value: (i64, i64),
    /// The origin of the operation. For operations of a drill, `line` is the index in the record.
    pub source: Source,
    /// The times of the call and the return.
    pub span: [Option<u64>; 2],
}

/// The evidence for a violation.
#[derive(Debug, Clone, Default)]
pub struct Counterexample {
    /// The operations that prove it: the index of each, and its line of text.
    pub culprits: Vec<(usize, String)>,
    /// Text before the operations.
    pub before: Option<String>,
    /// Text after the operations.
    pub after: Option<String>,
    /// Data for a diagram, if one is possible.
    pub drawn: Option<Explanation>,
    /// The reason why the evidence is not a proof, if one was requested.
    pub defect: Option<&'static str>,
}

/// The history of one object, with the source of each operation.
#[derive(Debug, Clone)]
pub struct Recorded {
    /// The name of the object, if there are several.
    pub key: Option<String>,
    /// The operations.
    pub history: History,
    /// The source of each operation.
    pub sources: Vec<Source>,
    /// The writes that were reported as failed. They are not in `history`.
    pub failed: Vec<Failed>,
    /// The names of values that are not numbers. They are numbered from `i64::MIN` upwards.
    pub names: Arc<[String]>,
    /// The difference between the recorded time of a return and the time stored here.
    pub later: u64,
    /// The faults that were injected during the history.
    pub faults: Vec<timeline::Fault>,
}

impl History {
    /// The kind of the object.
    pub fn kind(&self) -> Kind {
        match self {
            History::Stack(_) => Kind::Stack,
            History::Queue(_) => Kind::Queue,
            History::Priority(..) => Kind::Priority,
            History::Set(_) => Kind::Set,
            History::Counter(..) => Kind::Counter,
            History::Semaphore(..) => Kind::Semaphore,
            History::Mutex(_) => Kind::Mutex,
            History::Rmw(..) => Kind::Rmw,
            History::Registers(..) => Kind::Registers,
            History::Store(_) => Kind::Store,
            History::Log(_) => Kind::Log,
        }
    }

    /// The name of the kind, for reports.
    pub fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// Sets the initial value of the object. Returns false if it cannot have one, or not this one.
    pub fn begin_with(&mut self, value: i64) -> bool {
        match self {
            History::Counter(counter, _) => counter.initial = value,
            History::Rmw(register, _) => register.initial = value,
            History::Registers(registers, _) => registers.initial = Some(value),
            History::Semaphore(semaphore, _) => match u64::try_from(value) {
                Ok(permits) => semaphore.initial = permits,
                Err(_) => return false,
            },
            _ => return false,
        }
        true
    }

    /// Makes the smallest element come first. Returns false unless the object is a priority queue.
    pub fn smallest_first(&mut self) -> bool {
        let History::Priority(queue, _) = self else { return false };
        queue.smallest_first = true;
        true
    }

    /// Whether any answer reveals the state of the object.
    pub fn is_observed(&self) -> bool {
        fn any<C>(ops: &[Op<C>], observes: impl Fn(&C) -> bool) -> bool {
            ops.iter().any(|op| op.returned.is_some() && observes(&op.call))
        }
        let reveals_element = |call: &ContainerCall| match call {
            ContainerCall::Take(found) | ContainerCall::Peek(found) => *found != Found::Unknown,
            ContainerCall::Put(_) => false,
        };
        match self {
            History::Stack(ops) | History::Queue(ops) | History::Priority(_, ops) => {
                any(ops, reveals_element)
            }
            History::Set(ops) => {
                any(ops, |call| !matches!(call, SetCall::Add(_, None) | SetCall::Remove(_, None)))
            }
            History::Counter(_, ops) => any(ops, |call| !matches!(call, CounterCall::Add(_))),
            History::Semaphore(_, ops) => {
                any(ops, |call| matches!(call, SemaphoreCall::Down(Some(_))))
            }
            History::Mutex(ops) => any(ops, |_| true),
            History::Rmw(_, ops) => any(ops, |call| !matches!(call, RmwCall::Write(_))),
            History::Registers(_, ops) => {
                any(ops, |all| all.iter().any(|one| matches!(one, Access::Read(..))))
            }
            History::Store(ops) => any(ops, |call| matches!(call, TextCall::Get(_))),
            History::Log(ops) => any(ops, |call| !matches!(call, LogCall::Append(_, None))),
        }
    }

    /// Judges the history.
    pub fn judge(&self, budget: &mut Budget) -> Answer {
        match self {
            History::Stack(ops) => judge_stack(ops, budget),
            History::Queue(ops) => judge_queue(ops, budget),
            History::Priority(queue, ops) => judge_priority(*queue, ops, budget),
            History::Set(ops) => judge_set(ops, budget),
            History::Counter(counter, ops) => judge_counter(counter, ops, budget),
            History::Semaphore(semaphore, ops) => search(semaphore, ops, budget),
            History::Mutex(ops) => search(&Mutex, ops, budget),
            History::Rmw(register, ops) => judge_rmw(*register, ops, budget),
            History::Registers(registers, ops) => judge_registers(registers, ops, budget),
            History::Store(ops) => judge_text(ops, budget),
            History::Log(ops) => judge_log(ops, budget),
        }
    }
}

impl Counterexample {
    /// The evidence as lines of text. `operations` formats the operations.
    pub fn lines(
        self,
        operations: impl FnOnce(Vec<(usize, String)>) -> Vec<String>,
    ) -> Vec<String> {
        let lines = operations(self.culprits);
        self.before.into_iter().chain(lines).chain(self.after).collect()
    }
}

impl Recorded {
    /// A single object whose values are numbers.
    pub fn new(history: History, sources: Vec<Source>) -> Recorded {
        Recorded {
            key: None,
            history,
            sources,
            failed: vec![],
            names: Arc::default(),
            later: 0,
            faults: vec![],
        }
    }

    /// The evidence that the history is not linearizable since the return of operation `at`.
    pub fn evidence(&self, at: usize, budget: Budget) -> Counterexample {
        match &self.history {
            History::Stack(ops) => self.shrink_evidence(&Stack, ops, at, judge_stack, budget),
            History::Queue(ops) => self.shrink_evidence(&Queue, ops, at, judge_queue, budget),
            History::Priority(queue, ops) => {
                let judge = |ops: &[_], budget: &mut _| judge_priority(*queue, ops, budget);
                self.shrink_evidence(queue, ops, at, judge, budget)
            }
            History::Set(ops) => {
                let is_read = ops.iter().any(|op| matches!(op.call, SetCall::All(_)));
                match find_set_violation(ops, at) {
                    Some(violation) => {
                        self.contradiction_evidence(ops, Contradiction::Set(violation), budget)
                    }
                    None => self.shrink_evidence(&Set { is_read }, ops, at, judge_set, budget),
                }
            }
            History::Counter(counter, ops) => match find_out_of_bounds(counter, ops) {
                Some(out_of_bounds) => {
                    self.contradiction_evidence(ops, Contradiction::Counter(out_of_bounds), budget)
                }
                None => {
                    let judge = |ops: &[_], budget: &mut _| decide_counter(counter, ops, budget);
                    self.shrink_evidence(counter, ops, at, judge, budget)
                }
            },
            History::Semaphore(semaphore, ops) => self.search_evidence(semaphore, ops, at, budget),
            History::Mutex(ops) => self.search_evidence(&Mutex, ops, at, budget),
            History::Rmw(register, ops) => {
                let judge = |ops: &[_], budget: &mut _| judge_rmw(*register, ops, budget);
                self.shrink_evidence(register, ops, at, judge, budget)
            }
            History::Registers(registers, ops) => {
                let judge = |ops: &[_], budget: &mut _| judge_registers(registers, ops, budget);
                self.shrink_evidence(registers, ops, at, judge, budget)
            }
            History::Log(ops) => match log::find_violation(ops, at) {
                Some(violation) => {
                    self.contradiction_evidence(ops, Contradiction::Log(violation), budget)
                }
                None => self.shrink_evidence(&Log, ops, at, judge_log, budget),
            },
            History::Store(ops) => match store::find_violation(ops, at) {
                Some(violation) => {
                    self.contradiction_evidence(ops, Contradiction::Text(violation), budget)
                }
                None => self.shrink_evidence(&Text, ops, at, judge_text, budget),
            },
        }
    }

    fn search_evidence<O>(
        &self,
        object: &O,
        ops: &[Op<O::Call>],
        at: usize,
        budget: Budget,
    ) -> Counterexample
    where
        O: Object<Call: Describe>,
    {
        self.shrink_evidence(object, ops, at, |ops, budget| search(object, ops, budget), budget)
    }

    fn shrink_evidence<O>(
        &self,
        object: &O,
        ops: &[Op<O::Call>],
        at: usize,
        judge: impl Fn(&[Op<O::Call>], &mut Budget) -> Answer,
        budget: Budget,
    ) -> Counterexample
    where
        O: Object<Call: Describe>,
    {
        let Evidence { culprits, explained, .. } = evidence::find(object, ops, at, judge, budget);
        let before = text::unexplained(culprits.len(), ops.len(), explained);
        let subset: Vec<Op<O::Call>> = culprits.iter().map(|(_, op)| op.clone()).collect();
        let refutation = budget.proves().then(|| proof::refute(object, &subset)).transpose();
        let after = refutation.ok().flatten().map(String::from);
        let calls: Vec<O::Call> = subset.into_iter().map(|op| op.call).collect();
        let drawn = || {
            let operations =
                culprits.iter().map(|(place, op)| self.timeline_operation(*place, op)).collect();
            explanation::drawn(object, &calls, operations, self.faults.clone())
        };
        let drawn = budget.draws().then(drawn).flatten();
        let culprits = culprits.iter().map(|(at, op)| (*at, self.line(*at, op))).collect();
        Counterexample { culprits, before: Some(before), after, drawn, defect: refutation.err() }
    }

    /// The evidence for a contradiction, which needs no search.
    fn contradiction_evidence<C: Describe>(
        &self,
        ops: &[Op<C>],
        contradiction: Contradiction,
        budget: Budget,
    ) -> Counterexample {
        let culprits = contradiction.culprits();
        let drawn = || {
            let operations =
                culprits.iter().filter_map(|at| Some(self.timeline_operation(*at, ops.get(*at)?)));
            let object = NotAll(culprits.len());
            let calls = vec![(); culprits.len()];
            explanation::drawn(&object, &calls, operations.collect(), self.faults.clone())
        };
        let drawn = budget.draws().then(drawn).flatten();
        let line = |at: usize| Some((at, self.line(at, ops.get(at)?)));
        let culprits: Vec<(usize, String)> = culprits.into_iter().filter_map(line).collect();
        let is_misreported =
            !self.observed_failed_writes(culprits.iter().map(|(at, _)| *at)).is_empty();
        let after = Some(contradiction.describe(&|value| self.name(value), is_misreported));
        Counterexample { culprits, before: None, after, drawn, defect: None }
    }

    fn timeline_operation<C: Describe>(&self, place: usize, op: &Op<C>) -> timeline::Operation {
        let Source { process, line } = self.sources.get(place).copied().unwrap_or_default();
        timeline::Operation {
            process,
            label: self.describe_call(&op.call),
            invoked: op.invoked,
            returned: op.returned,
            line: (line > 0).then_some(line),
        }
    }

    /// Describes an operation, given by its index.
    fn line<C: Describe>(&self, place: usize, op: &Op<C>) -> String {
        let Source { process, line } = self.sources.get(place).copied().unwrap_or_default();
        let returned = op.returned.map(|end| end + self.later);
        text::operation(line, process, [Some(op.invoked), returned], &self.describe_call(&op.call))
    }

    /// Describes a write that was reported as failed.
    pub fn failed_line(&self, failed: &Failed) -> String {
        let Source { process, line } = failed.source;
        let write = self.history.write(failed.value, &|value| self.name(value));
        text::operation(line, process, failed.span, &write)
    }

    fn describe_call<C: Describe>(&self, call: &C) -> String {
        call.describe(&|value| self.name(value))
    }

    fn name(&self, value: i64) -> String {
        name_of(value, &self.names)
    }
}
