//! Decides snapshot isolation and serializability of registers with unique values, where sessions keep their order.
//! The reads show which transaction read from which; the version order is open. If an order explains the history, it
//! is replayed as a proof. If none exists, the evidence contains as few transactions as possible.
//!
//! For the cost, see [`search`]. Memory is linear in the history, plus up to 512 MiB for learned clauses.

mod choices;
mod explain;
mod known;
mod order;
mod part;
mod replay;
mod search;
mod shrink;

use super::{Checker, Level};
use crate::Budget;
use crate::isolation::models::Models;
use crate::isolation::{Report, Verdict, VerdictReason};
use known::Known;
use part::Part;
use search::Answer;

/// Decides whether the history satisfies the level.
pub(super) fn check(checker: &Checker<'_>, level: Level, budget: Budget) -> Report {
    let split = level == Level::SnapshotIsolation;
    let part = Part::new(checker);
    let known = Known::new(&part, split);
    let mut left = budget;
    let involved = match search::search(&part, &known, &ranks(checker, &part, &known), &mut left) {
        Answer::Yes(place) if replay::explains(&part, &known, &place) => {
            return Report { why: Some(VerdictReason::Replayed), ..Report::new(Verdict::Valid) };
        }
        Answer::Yes(_) => {
            return Report::unknown(VerdictReason::OrderWrong);
        }
        Answer::GaveUp { keys, open } => {
            let reached = budget.exceeded_limit(&left).describe("steps");
            return Report::unknown(VerdictReason::OrderUnknown { reached, open, keys });
        }
        Answer::No(involved) => involved,
    };
    drop(known);
    let subset = shrink::shrink(&part, &involved, split, &budget);
    let evidence = explain::explain(&subset, &Known::new(&subset, split));
    Report {
        verdict: Verdict::Invalid,
        anomalies: [evidence.anomaly].into_iter().collect(),
        not: [level.model()].into_iter().collect(),
        also_not: Models::default(),
        evidence: vec![evidence],
        why: None,
    }
}

/// Initial ranks of the instants: timestamps if the history has them, otherwise all equal.
fn ranks(checker: &Checker<'_>, part: &Part, known: &Known) -> Vec<u64> {
    let mut rank = vec![0; known.nodes as usize];
    if checker.history.timed() {
        for txn in 0..part.len() {
            let transaction = &checker.history.all()[part.txns[txn as usize] as usize];
            rank[known.begin(txn) as usize] = transaction.invoked;
            rank[known.commit(txn) as usize] = transaction.returned.unwrap_or(transaction.invoked);
        }
    }
    rank
}
