//! Decides whether a serial order explains a small history, by trying all. Written for clarity, not speed.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::foreign::transactions::{Action, Name, Outcome, Transaction, Transactions};
use crate::isolation::Workload;

/// The plan of a transaction, and how the results of its reads are altered.
#[derive(Debug, Clone)]
pub struct Plan {
    /// For each step: whether it writes, the key, and how the result of a read is altered.
    pub steps: Vec<(bool, u32, Corruption)>,
    pub process: u32,
    pub invoked: u64,
    pub took: u64,
    /// When it takes effect, in tenths of its duration.
    pub point: u64,
    pub outcome: Outcome,
    /// Whether it takes effect, if its outcome is unknown.
    pub happens: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Corruption {
    No,
    /// The read misses this number of the latest writes.
    Stale(usize),
    /// The read sees the value of the write with this index.
    Other(usize),
    /// The list is reversed.
    Reversed,
}

fn corruption() -> impl Strategy<Value = Corruption> {
    prop_oneof![
        8 => Just(Corruption::No),
        2 => (1_usize..3).prop_map(Corruption::Stale),
        1 => (0_usize..6).prop_map(Corruption::Other),
        1 => Just(Corruption::Reversed),
    ]
}

fn outcome() -> impl Strategy<Value = Outcome> {
    prop_oneof![8 => Just(Outcome::Ok), 2 => Just(Outcome::Info), 1 => Just(Outcome::Fail)]
}

pub fn plan() -> impl Strategy<Value = Plan> {
    let steps = proptest::collection::vec((any::<bool>(), 0_u32..3, corruption()), 1..4);
    let times = (0_u64..20, 0_u64..12, 0_u64..=10);
    (steps, 0_u32..4, times, outcome(), any::<bool>()).prop_map(
        |(steps, process, (invoked, took, point), outcome, happens)| Plan {
            steps,
            process,
            invoked: invoked * 10,
            took: took * 10,
            point,
            outcome,
            happens,
        },
    )
}

/// Adds a transaction that reads all keys at the end, so that the order of all appends is known.
pub fn with_final_reads(mut plans: Vec<Plan>) -> Vec<Plan> {
    let steps = (0..3).map(|key| (false, key, Corruption::No)).collect();
    let process = 9;
    let invoked = 1000;
    let took = 10;
    let point = 5;
    plans.push(Plan { steps, process, invoked, took, point, outcome: Outcome::Ok, happens: true });
    plans
}

/// A transaction with the results of its reads.
#[derive(Debug, Clone)]
pub struct Txn {
    pub head: Transaction,
    pub steps: Vec<(u32, Step)>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Write(i64),
    /// All values written to the key so far; `None`: unknown.
    Read(Option<Vec<i64>>),
}

/// Runs the plans one after another on a correct system, then alters the results as planned.
pub fn run(plans: &[Plan]) -> Vec<Txn> {
    let mut order: Vec<usize> = (0..plans.len()).collect();
    order.sort_by_key(|i| (plans[*i].invoked + plans[*i].took * plans[*i].point / 10, *i));
    let mut state: BTreeMap<u32, Vec<i64>> = BTreeMap::new();
    let mut done = vec![None; plans.len()];
    let mut next = 0;
    let mut written: BTreeMap<u32, Vec<i64>> = BTreeMap::new();
    for i in order {
        let plan = &plans[i];
        let before = state.clone();
        let mut steps = vec![];
        for (write, key, corruption) in &plan.steps {
            let list = state.entry(*key).or_default();
            if *write {
                next += 1;
                list.push(next);
                written.entry(*key).or_default().push(next);
                steps.push((*key, Step::Write(next), *corruption));
            } else {
                let known = plan.outcome == Outcome::Ok;
                steps.push((*key, Step::Read(known.then(|| list.clone())), *corruption));
            }
        }
        let stays = plan.outcome == Outcome::Ok || plan.outcome == Outcome::Info && plan.happens;
        if !stays {
            state = before;
        }
        done[i] = Some(steps);
    }
    let txns = plans.iter().zip(done).map(|(plan, steps)| {
        let returned = (plan.outcome != Outcome::Info).then_some(plan.invoked + plan.took);
        let head = Transaction::new(plan.process, plan.invoked, returned, plan.outcome);
        let steps = steps.unwrap().into_iter().map(|(key, step, corruption)| {
            let Step::Read(Some(mut values)) = step else { return (key, step) };
            match corruption {
                Corruption::No => {}
                Corruption::Stale(n) => values.truncate(values.len().saturating_sub(n)),
                Corruption::Reversed => values.reverse(),
                Corruption::Other(n) => {
                    let all = written.get(&key).cloned().unwrap_or_default();
                    if let Some(value) = all.get(n) {
                        values.retain(|v| v != value);
                        values.push(*value);
                    }
                }
            }
            (key, Step::Read(Some(values)))
        });
        Txn { head, steps: steps.collect() }
    });
    txns.collect()
}

/// Converts the transactions to a history of this workload.
pub fn history(txns: &[Txn], workload: Workload) -> Transactions {
    let mut all = Transactions::new(true);
    for txn in txns {
        for (key, step) in &txn.steps {
            let key = all.intern(Name::Number(i64::from(*key)));
            let action = match (step, workload) {
                (Step::Write(value), Workload::ListAppend) => Action::Append(*value),
                (Step::Write(value), Workload::RwRegister) => Action::Write(*value),
                (Step::Read(None), _) => Action::Asked,
                (Step::Read(Some(values)), Workload::ListAppend) => Action::List(values),
                (Step::Read(Some(values)), Workload::RwRegister) => match values.last() {
                    Some(value) => Action::Value(*value),
                    None => Action::Nil,
                },
            };
            all.push(key, action);
        }
        all.add(txn.head);
    }
    all
}

/// The order that a serial order must respect.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Constraint {
    Nothing,
    Processes,
    /// The order in which a process started its transactions, even if the previous one had not ended.
    Sessions,
    Time,
}

impl Constraint {
    /// Whether `one` must come before `other`.
    pub fn precedes(self, one: (usize, &Txn), other: (usize, &Txn)) -> bool {
        let (a, b) = (&one.1.head, &other.1.head);
        let ended = a.outcome == Outcome::Ok && a.returned.is_some_and(|end| end < b.invoked);
        let started_before = (a.invoked, one.0) < (b.invoked, other.0);
        match self {
            Constraint::Nothing => false,
            Constraint::Processes => a.process == b.process && ended,
            Constraint::Sessions => a.process == b.process && started_before,
            Constraint::Time => ended,
        }
    }
}

/// Whether some serial order explains the history. Failed transactions are excluded; those of unknown outcome are
/// optional.
pub fn explained(txns: &[Txn], workload: Workload, constraint: Constraint) -> bool {
    let all: Vec<&Txn> = txns.iter().filter(|t| t.head.outcome != Outcome::Fail).collect();
    extend(&all, &mut vec![false; all.len()], &BTreeMap::new(), workload, constraint)
}

fn extend(
    all: &[&Txn],
    done: &mut Vec<bool>,
    state: &BTreeMap<u32, Vec<i64>>,
    workload: Workload,
    constraint: Constraint,
) -> bool {
    if all.iter().zip(&*done).all(|(t, done)| *done || t.head.outcome == Outcome::Info) {
        return true;
    }
    for i in 0..all.len() {
        if done[i] {
            continue;
        }
        // All transactions that must come before this one are done.
        let precedes = |j: usize| constraint.precedes((j, all[j]), (i, all[i]));
        if (0..all.len()).any(|j| j != i && !done[j] && precedes(j)) {
            continue;
        }
        let mut after = state.clone();
        let fits = runs(all[i], &mut after, workload);
        done[i] = true;
        if fits && extend(all, done, &after, workload, constraint) {
            return true;
        }
        done[i] = false;
    }
    false
}

/// Whether the transaction, run alone on this state, reads what it recorded. Applies its writes to the state.
pub fn runs(txn: &Txn, state: &mut BTreeMap<u32, Vec<i64>>, workload: Workload) -> bool {
    txn.steps.iter().all(|(key, step)| {
        let list = state.entry(*key).or_default();
        match step {
            Step::Write(value) => {
                list.push(*value);
                true
            }
            Step::Read(None) => true,
            Step::Read(Some(observed)) => match workload {
                Workload::ListAppend => list == observed,
                Workload::RwRegister => list.last() == observed.last(),
            },
        }
    })
}
