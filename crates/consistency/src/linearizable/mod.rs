//! Linearizable registers (Herlihy & Wing, "Linearizability: a correctness condition for concurrent objects"): each
//! operation takes effect at one instant between its call and its return.
//!
//! Linearizability is local, so each register is judged separately. By default, a register is unset at first. Failed
//! operations and reads of unknown outcome are ignored. Any other operation of unknown outcome may take effect at
//! any instant after its call, or never. A compare-and-set that found another value is an observation.
//!
//! Counters, sets, logs and queues of a drill have models of their own ([`objects`](super::objects)).
//!
//! # Algorithms
//!
//! firedrill's workload writes each value once, so a read identifies its write. Then `zones` decides in O(n log n),
//! regardless of the number of operations in flight or of unknown outcome, where a search takes minutes or gives up.
//! Property tests compare its conflicts with a search over all orders. Without compare-and-set, `fast_path` suffices.
//!
//! Other clients, and histories of other tools, repeat values. For those, `unset` first looks for values that were read
//! and never written. Then the general [search](super::objects::search()) runs, with bounded time and memory. If it
//! exceeds a bound, the check is inconclusive and reports how far the search got.
//!
//! Memory access limits the speed on a long history. So `gather` first copies the operations of each register together,
//! in one pass on all processors. Then the registers are judged in parallel, and in turns.
//!
//! # Evidence
//!
//! The operations in a finding are judged again by themselves (`explain`). `shrink` reduces them only by steps that
//! keep a correct history correct, and [`explanation`](super::explanation) draws the result.

mod explain;
mod fast_path;
mod gather;
pub(super) mod judge;
mod model;
mod numbers;
mod reason;
#[cfg(test)]
mod search_tests;
mod shrink;
mod text;
mod unset;
mod zones;

use fast_path::{FastVerdict, fast_path};
use gather::{Accesses, Register, gather};
use judge::judge;

use super::linearized::Linearized;
use super::names::NamedRecord;
use super::objects::turns::in_turns;
use super::objects::{Answer, drilled};
use super::operations::{client_operations, reply};
use super::{Budget, Check, Code, Fifo, Finding, Names};
use firedrill_record::history::{Key, Record, Reply};
use firedrill_record::parallel;

/// Checks that every register is linearizable.
#[derive(Debug)]
pub struct Linearizable {
    /// Limits for judging one register; a step tries one operation in a state.
    pub budget: Budget,
    /// The initial value of each register. A read that finds nothing then counts as unanswered. `None`: registers
    /// are unset at first, and a read may find that.
    pub initial: Option<i64>,
}

/// Default step limit for one register.
const STEPS: u64 = 40_000_000;

impl Default for Linearizable {
    fn default() -> Self {
        Linearizable::within(Budget::default())
    }
}

impl Linearizable {
    /// Checks registers that are unset at first, within this budget.
    pub fn within(budget: Budget) -> Linearizable {
        Linearizable { budget: budget.with_default_steps(STEPS), initial: None }
    }
}

impl Check for Linearizable {
    fn name(&self) -> &'static str {
        "linearizable"
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        match record.header.workload.model.as_str() {
            "counter" | "set" | "log" => drilled::finding(record, self.budget),
            "queue" => Fifo { budget: self.budget }.check_named(record, names),
            _ => self.registers(NamedRecord { record, names }),
        }
    }
}

/// The verdict on one register.
struct RegisterResult<'a> {
    operations: usize,
    answer: Answer,
    /// The operations if the register is not linearizable or undecided, else empty. If the register is only read and
    /// written, it may have only the operations that prove the violation.
    register: Register<'a>,
    /// The remaining budget.
    left: Budget,
}

impl Linearizable {
    fn registers(&self, named: NamedRecord) -> Finding {
        let NamedRecord { record, names } = named;
        let mut n = 0;
        let mut registers = 0;
        let mut broken = 0;
        let mut undecided = 0;
        let mut first_broken = None;
        let mut first_undecided = None;
        let mut first_unproven = None;
        // Judges at most one register per processor at a time, because a search takes much memory.
        let by_key = gather(record);
        let budget = self.budget.shared_by(parallel::worker_count().min(by_key.len()));
        let mut all: Vec<_> = by_key
            .into_iter()
            .map(|(key, all)| (key, all.len(), Some(all), Register::default()))
            .collect();
        let answers = in_turns(
            budget,
            &mut all,
            |(_, size, ..)| *size,
            |(key, size, all, register), left| match all.take() {
                Some(all) => {
                    let answer;
                    (*size, answer, *register) = self.judge_register(record, *key, all, left);
                    answer
                }
                None => judge(register.ops.clone(), left),
            },
        );
        for ((key, operations, _, register), (answer, left)) in all.into_iter().zip(answers) {
            let result = RegisterResult { operations, answer, register, left };
            n += result.operations;
            registers += usize::from(result.operations > 0);
            match result.answer {
                Answer::Yes => {}
                Answer::Unproven(why) => drop(first_unproven.get_or_insert((key, why))),
                Answer::No(at) => {
                    broken += 1;
                    first_broken.get_or_insert((key, result, at));
                }
                Answer::GaveUp(at) => {
                    undecided += 1;
                    first_undecided.get_or_insert((key, result, at));
                }
            }
        }
        if n == 0 {
            return Finding::new(Code::NoOperations, text::not_used(names));
        }
        let finding = match (first_broken, first_undecided) {
            (Some((key, result, at)), _) => {
                let mut finding = explain::finding(named, key, &result, at, budget);
                if broken > 1 {
                    finding.summary += &text::more_broken(broken - 1, names);
                }
                finding
            }
            (None, Some((key, result, at))) => {
                let mut finding = undecided_finding(named, key, &result, at, budget);
                if registers > 1 {
                    finding.summary += &text::others(registers - undecided, registers);
                }
                finding
            }
            (None, None) if !self.is_observed(record) => {
                Finding::new(Code::NoReads, text::no_read(names))
            }
            (None, None) => Linearized {
                operations: n,
                objects: registers,
                kind: names.register(),
                unproven: first_unproven.map(|(key, why)| (Some(format!("k{key}")), why)),
                is_proven: budget.proves(),
            }
            .finding(),
        };
        finding
            .with_figure("operations", n as f64)
            .with_figure("registers", registers as f64)
            .with_figure("broken_registers", broken as f64)
            .with_figure("undecided_registers", undecided as f64)
    }

    /// Whether any reply reveals the value of a register. If registers have an initial value, an empty reply does
    /// not.
    fn is_observed(&self, record: &Record) -> bool {
        client_operations(record).any(|o| match reply(o) {
            Some(Reply::Value(None)) => self.initial.is_none(),
            Some(Reply::Value(Some(_)) | Reply::Swapped(_)) => true,
            _ => false,
        })
    }

    /// Returns the number of its operations, the answer, and the operations for a further turn or the evidence.
    fn judge_register<'a>(
        &self,
        record: &'a Record,
        key: Key,
        all: Accesses,
        budget: &mut Budget,
    ) -> (usize, Answer, Register<'a>) {
        let (all, verdict) = fast_path(all, self.initial);
        let operations = all.len();
        let (ops, subset) = match verdict {
            FastVerdict::Linearizable if !budget.proves() => {
                return (operations, Answer::Yes, Register::default());
            }
            FastVerdict::Broken(ops, indexes) => {
                (ops.clone(), Some(Register::from_indexes(record, &indexes, ops)))
            }
            FastVerdict::Linearizable | FastVerdict::Undecided => (all.ops().0, None),
        };
        let answer = judge(ops, budget);
        let register = match answer {
            Answer::Yes => Register::default(),
            _ => subset.unwrap_or_else(|| Register::from_record(record, key, self.initial)),
        };
        (operations, answer, register)
    }
}

/// The finding for an undecided register: how far it is known to be linearizable.
fn undecided_finding(
    named: NamedRecord,
    key: Key,
    result: &RegisterResult,
    at: usize,
    budget: Budget,
) -> Finding {
    let reached = budget.exceeded_limit(&result.left);
    let finding = Finding::new(Code::LimitReached, text::undecided(key, &reached, named.names))
        .about(format!("k{key}"));
    let register = &result.register;
    let Some((op, o)) = register.ops.get(at).zip(register.operations.get(at)) else {
        return finding;
    };
    let end = (op.returned, at);
    let returned = register.ops.iter().map(|op| op.returned).enumerate();
    let before = returned.filter(|(i, t)| t.is_some() && (*t, *i) < end).count();
    finding
        .with_evidence([text::known(before, register.ops.len())])
        .with_operations(named, [*o])
        .with_evidence([text::EASIER_HINT.to_string()])
}

#[cfg(test)]
mod tests;
