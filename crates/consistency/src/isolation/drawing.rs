//! Converts a cycle of transactions into an explanation that can be drawn.

use super::graph::Label;
use super::proof::{Evidence, Proof, Step};
use super::text;
use crate::explanation::Explanation;
use crate::explanation::cycle::{self, Edge};
use crate::foreign::transactions::{Action, Transactions};

/// The maximum length of a cycle in a drawing.
const CYCLE_LEN_MAX: usize = 24;

/// The maximum number of steps shown for a transaction, and of values shown for a list.
const STEPS: usize = 8;

impl Evidence {
    /// Returns the explanation of a cycle, unless it is too long or refers to an unknown transaction.
    pub fn explanation(&self, history: &Transactions) -> Option<Explanation> {
        let Proof::Cycle { steps: cycle, .. } = &self.proof else { return None };
        if cycle.len() > CYCLE_LEN_MAX {
            return None;
        }
        let transactions = cycle.iter().map(|step| {
            let transaction = history.all().get(step.txn as usize)?;
            Some(cycle::Transaction {
                name: text::transaction(history, step.txn),
                steps: steps(history, step.txn),
                invoked: transaction.invoked,
                returned: transaction.returned,
            })
        });
        let edges = cycle.iter().enumerate().map(|(from, Step { txn, label, dependency })| {
            let to = (from + 1) % cycle.len();
            let reason = format!("T{txn} {} T{}", dependency.describe(history), cycle[to].txn);
            Edge { from, to, kind: kind(*label).into(), reason }
        });
        let transactions = transactions.collect::<Option<Vec<_>>>()?;
        cycle::cycle(self.anomaly.name(), transactions, edges.collect()).map(Explanation::Cycle)
    }
}

fn kind(label: Label) -> &'static str {
    match label {
        Label::Ww => "ww",
        Label::Wr => "wr",
        Label::Rw => "rw",
        Label::Process => "process",
        Label::Time => "realtime",
        Label::Inner => "version",
    }
}

fn steps(history: &Transactions, txn: u32) -> Vec<String> {
    let Some(item) = history.all().get(txn as usize) else { return vec![] };
    let all: Vec<String> = history
        .steps(item)
        .map(|(key, action)| {
            let key = history.key(key);
            let value = |value| history.value(value).to_string();
            match action {
                Action::Append(item) => format!("append {key} {}", value(item)),
                Action::Write(item) => format!("write {key} {}", value(item)),
                Action::Asked => format!("read {key}: ?"),
                Action::Nil => format!("read {key}: nothing"),
                Action::Value(item) => format!("read {key}: {}", value(item)),
                Action::List(all) => {
                    let from = all.len().saturating_sub(STEPS);
                    let last: Vec<String> = all[from..].iter().map(|item| value(*item)).collect();
                    let more = if from > 0 { "... " } else { "" };
                    format!("read {key}: [{more}{}]", last.join(" "))
                }
            }
        })
        .collect();
    let hidden = all.len().saturating_sub(STEPS);
    let more = (hidden > 0).then(|| format!("... and {hidden} more"));
    all.into_iter().take(STEPS).chain(more).collect()
}
