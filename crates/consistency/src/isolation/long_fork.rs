//! Long forks (Sovran et al., "Transactional storage for geo-replicated systems", SOSP 2011; Jepsen's workload of
//! that name). Each key is written once, and transactions read groups of keys. Of two readers of a group, one must
//! have seen everything that the other saw. Snapshot isolation guarantees this; parallel snapshot isolation does not.
//!
//! Runs in O(n log n) comparisons of readers, each linear in the size of the group.

use std::collections::BTreeMap;

use super::numbers::{Reader, Readers, WrittenAgain, number};
use super::text;
use crate::foreign::transactions::{Action, Outcome, Transactions};
use crate::{Code, Finding};

/// Checks a history for long forks.
pub fn finding(history: &Transactions) -> Finding {
    let found = match readers(history) {
        Ok(found) => found,
        Err(again) => {
            let mut finding = Finding::new(Code::Undecided, text::written_again(history, &again))
                .about(history.key(again.key).to_string());
            finding.operations = vec![number(history, again.txn)];
            return finding;
        }
    };
    let code = match &found.first {
        _ if found.groups == 0 => Code::NoReads,
        None => Code::Ok,
        Some(_) => Code::LongFork,
    };
    let mut finding = Finding::new(code, text::readers(&found));
    if found.groups == 0 {
        return finding;
    }
    if let Some((keys, pair)) = &found.first {
        finding =
            finding.about(text::keys(history, keys)).with_evidence(text::fork(history, keys, pair));
        finding.operations = pair.iter().map(|(txn, _)| number(history, *txn)).collect();
    }
    finding.with_figure("readers", found.readers as f64).with_figure("forks", found.forks as f64)
}

/// Collects the readers of groups of keys.
fn readers(history: &Transactions) -> Result<Readers, WrittenAgain> {
    let mut written: BTreeMap<u32, i64> = BTreeMap::new();
    let mut groups: BTreeMap<Vec<u32>, Vec<Reader>> = BTreeMap::new();
    for (number, txn) in history.all().iter().enumerate() {
        let mut read: Vec<(u32, bool)> = vec![];
        for (key, action) in history.steps(txn) {
            let value = match action {
                Action::Write(value) if txn.outcome != Outcome::Fail => Some(value),
                Action::Value(value) if txn.outcome == Outcome::Ok => Some(value),
                _ => None,
            };
            if value.is_some_and(|value| *written.entry(key).or_insert(value) != value) {
                return Err(WrittenAgain { txn: number as u32, key });
            }
            if txn.outcome == Outcome::Ok {
                match action {
                    Action::Value(_) => read.push((key, true)),
                    Action::Nil => read.push((key, false)),
                    _ => {}
                }
            }
        }
        read.sort_unstable();
        read.dedup_by_key(|(key, _)| *key);
        if read.len() > 1 {
            let (keys, seen) = read.into_iter().unzip();
            groups.entry(keys).or_default().push((number as u32, seen));
        }
    }
    let readers = groups.values().map(Vec::len).sum();
    let forks = groups.iter_mut().filter_map(|(keys, all)| Some((keys.clone(), fork(all)?)));
    let forks: Vec<_> = forks.collect();
    let n = forks.len();
    let first = forks.into_iter().next();
    Ok(Readers { readers, groups: groups.len(), forks: n, first })
}

/// Returns two readers that each miss something that the other saw. With the readers sorted by how much they saw, it
/// is enough to compare neighbours: if every reader sees all that the previous one saw, there is no fork.
fn fork(readers: &mut [Reader]) -> Option<[Reader; 2]> {
    readers.sort_by_key(|(_, seen)| seen.iter().filter(|seen| **seen).count());
    let pairs = readers.windows(2).map(|pair| [pair[0].clone(), pair[1].clone()]);
    pairs.into_iter().find(|[less, more]| less.1.iter().zip(&more.1).any(|(a, b)| *a && !*b))
}
