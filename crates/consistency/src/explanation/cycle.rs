//! Explains an anomaly as a cycle of transactions that depend on each other (Adya, "Weak Consistency", 1999).

mod text;

use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// A transaction of the explanation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Transaction {
    /// The displayed name.
    pub name: String,
    /// The operations of the transaction, as displayed.
    pub steps: Vec<String>,
    /// The time of invocation, in nanoseconds.
    pub invoked: u64,
    /// The time of return, in nanoseconds; `None`: the outcome is unknown.
    pub returned: Option<u64>,
}

/// A dependency: one transaction must come before another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Edge {
    /// The index of the earlier transaction.
    pub from: usize,
    /// The index of the later transaction.
    pub to: usize,
    /// The kind of dependency: `ww`, `wr`, `rw`, `process`, `realtime`, ...
    pub kind: String,
    /// The reason as a sentence.
    pub reason: String,
}

/// A cycle of dependencies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Cycle {
    /// A one-sentence summary.
    pub sentence: String,
    /// The name of the anomaly, such as `G-single`.
    pub anomaly: String,
    /// The transactions, in input order.
    pub transactions: Vec<Transaction>,
    /// The edges of the cycle: each starts where the previous one ends, and the last returns to the start.
    pub edges: Vec<Edge>,
}

/// Explains a cycle. Returns `None` unless the edges form exactly one cycle that visits each transaction at most
/// once.
pub fn cycle(anomaly: &str, transactions: Vec<Transaction>, edges: Vec<Edge>) -> Option<Cycle> {
    let mut leaves: Vec<Option<usize>> = vec![None; transactions.len()];
    for (place, edge) in edges.iter().enumerate() {
        let slot = leaves.get_mut(edge.from)?;
        if slot.replace(place).is_some() {
            return None;
        }
    }
    let start = edges.first()?.from;
    let mut at = start;
    let mut order = Vec::new();
    while order.len() < edges.len() {
        let edge = edges.get((*leaves.get(at)?)?)?;
        order.push(edge.clone());
        at = edge.to;
        if at == start {
            break;
        }
    }
    if at != start || order.len() != edges.len() {
        return None;
    }
    let names: Vec<&str> = order.iter().map(|e| transactions[e.from].name.as_str()).collect();
    let sentence = text::sentence(anomaly, &names);
    Some(Cycle { sentence, anomaly: anomaly.to_owned(), transactions, edges: order })
}

/// Formats the explanation as text, one line for each edge.
pub fn text(cycle: &Cycle) -> String {
    let mut text = format!("{}\n", cycle.sentence);
    for edge in &cycle.edges {
        let from = &cycle.transactions[edge.from];
        let to = &cycle.transactions[edge.to];
        let _ = writeln!(text, "  {} -{}-> {}: {}", from.name, edge.kind, to.name, edge.reason);
    }
    text
}
