//! Shrinks a violation: removes transactions as long as nothing explains the rest. The result is minimal or nearly
//! so.
//!
//! Needs a search for each transaction that stays, limited to the remaining ones, and [`TIME_LIMIT`] in total.

use std::time::{Duration, Instant};

use super::known::Known;
use super::part::Part;
use super::search::{Answer, search};
use crate::Budget;
use crate::isolation::writes::NONE;

/// The time limit.
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// The step limit for each search.
const STEPS: u64 = 2_000_000;

/// Shrinks the violation, starting from the transactions that the search found to be `involved`.
pub fn shrink(part: &Part, involved: &[u32], split: bool, budget: &Budget) -> Part {
    let until = budget.proof_deadline(TIME_LIMIT);
    let unexplained = |subset: &[u32]| unexplained(part, subset, split, budget);
    let subset = unexplained(involved).or_else(|| unexplained(&with_chains(part, involved)));
    let subset = subset.unwrap_or_else(|| (0..part.len()).collect());
    // The result depends on the order of removal, so try both directions.
    let results =
        [false, true].map(|backwards| without(subset.clone(), backwards, until, &unexplained));
    let [one, other] = results;
    part.only(if other.len() < one.len() { &other } else { &one })
}

/// Removes as many transactions as possible: half of them at once, then fewer.
fn without(
    mut subset: Vec<u32>,
    backwards: bool,
    until: Instant,
    unexplained: &impl Fn(&[u32]) -> Option<Vec<u32>>,
) -> Vec<u32> {
    let mut size = subset.len().div_ceil(2);
    while size > 0 {
        let mut done = 0;
        let before = subset.len();
        while done < subset.len() && Instant::now() < until {
            let next = subset.len().min(done + size);
            let (from, to) =
                if backwards { (subset.len() - next, subset.len() - done) } else { (done, next) };
            match unexplained(&[&subset[..from], &subset[to..]].concat()) {
                Some(fewer) => subset = fewer,
                None => done = next,
            }
        }
        // After other transactions are removed, those that had to stay may be removable.
        size = if size == 1 && subset.len() < before { 1 } else { size / 2 };
    }
    subset
}

/// Returns a subset of the transactions that nothing explains, or `None` if these have an explanation.
fn unexplained(part: &Part, subset: &[u32], split: bool, budget: &Budget) -> Option<Vec<u32>> {
    let mut found = None;
    let mut next = subset.to_vec();
    loop {
        let restricted = part.only(&next);
        let known = Known::new(&restricted, split);
        let rank = vec![0; known.nodes as usize];
        let answer = search(&restricted, &known, &rank, &mut budget.up_to(STEPS));
        let Answer::No(involved) = answer else { return found };
        let fewer: Vec<u32> = involved.iter().map(|txn| next[*txn as usize]).collect();
        let is_all = fewer.len() == next.len();
        found = Some(std::mem::replace(&mut next, fewer));
        if is_all {
            return found;
        }
    }
}

/// Adds all transactions whose versions the given ones replaced, directly or indirectly.
fn with_chains(part: &Part, subset: &[u32]) -> Vec<u32> {
    let mut all = vec![false; part.txns.len()];
    let mut next = subset.to_vec();
    while let Some(txn) = next.pop() {
        if std::mem::replace(&mut all[txn as usize], true) {
            continue;
        }
        let read = part.reads.row(txn).iter();
        let replaced =
            read.filter(|(key, from)| *from != NONE && part.version(txn, *key).is_some());
        next.extend(replaced.map(|(_, from)| *from));
    }
    (0..part.len()).filter(|txn| all[*txn as usize]).collect()
}
