//! Adds dependencies from process order and real-time order.
//!
//! Real-time order has an edge for each pair of transactions where one ended before the other started. To keep the
//! graph linear in size, each end of a transaction has a helper node. Each helper leads to the next, and a
//! transaction depends on the last helper before its start.

use super::graph::{Edges, Label};
use super::writes::NONE;
use crate::foreign::transactions::{Outcome, Transactions};

/// Adds process order. A transaction of unknown outcome may take effect later, so none depends on it.
pub fn processes(history: &Transactions, edges: &mut Edges) {
    let all = history.all();
    let mut order: Vec<u32> = (0..all.len() as u32).collect();
    order.sort_by_key(|i| (all[*i as usize].process, all[*i as usize].invoked, *i));
    for session in order.chunk_by(|a, b| all[*a as usize].process == all[*b as usize].process) {
        if history.timed() {
            chain(history, session, Label::Process, edges);
        } else {
            session.windows(2).for_each(|pair| edges.add(pair[0], pair[1], Label::Process, NONE));
        }
    }
}

/// Adds real-time order.
pub fn real_time(history: &Transactions, edges: &mut Edges) {
    let all = history.all();
    let mut order: Vec<u32> = (0..all.len() as u32).collect();
    if !all.is_sorted_by_key(|t| t.invoked) {
        order.sort_unstable_by_key(|i| all[*i as usize].invoked);
    }
    chain(history, &order, Label::Time, edges);
}

/// Adds an edge for each transaction that ended before another started. `by_invocation` is sorted by start time. At
/// equal times a call comes before a return, so the transactions overlap.
fn chain(history: &Transactions, by_invocation: &[u32], label: Label, edges: &mut Edges) {
    let txn_at = |i: u32| &history.all()[i as usize];
    let ended = by_invocation.iter().filter(|i| txn_at(**i).outcome == Outcome::Ok);
    let mut ended: Vec<(u64, u32)> =
        ended.filter_map(|i| txn_at(*i).returned.map(|at| (at, *i))).collect();
    if !ended.is_sorted() {
        ended.sort_unstable();
    }
    let mut helpers = Vec::with_capacity(ended.len());
    for (_, txn) in &ended {
        let helper = edges.helper();
        edges.add(*txn, helper, label, NONE);
        if let Some(before) = helpers.last() {
            edges.add(*before, helper, Label::Inner, NONE);
        }
        helpers.push(helper);
    }
    let mut before = 0;
    for i in by_invocation {
        let txn = txn_at(*i);
        if txn.outcome == Outcome::Fail {
            continue;
        }
        while ended.get(before).is_some_and(|(at, _)| *at < txn.invoked) {
            before += 1;
        }
        if before > 0 {
            edges.add(helpers[before - 1], *i, Label::Inner, NONE);
        }
    }
}
