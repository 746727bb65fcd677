//! Keeps the [exchanges](Exchange) of a drill in memory, until its verdict says which ones the reports need. Only those
//! go to the run's folder, which would otherwise have an answer of the system for each operation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::Error;
use crate::folder;
use firedrill_core::exchange::Exchange;
use firedrill_record::history::Outcome;

const FILE: &str = "exchanges.json";
/// How many of the latest operations are kept: of those that write a value, and of the others.
const LATEST: [usize; 2] = [100_000, 20_000];
/// How many of the slowest operations are kept.
const SLOWEST: usize = 50;
/// How many errors are kept that start a series.
const FIRST_ERRORS: usize = 2_000;
/// A series of errors with one reason ends after this many operations without that reason.
const SERIES_GAP: u64 = 50;

/// The exchanges by the IDs of their operations. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Exchanges(Arc<Mutex<Kept>>);

#[derive(Debug, Default)]
struct Kept {
    latest: [VecDeque<(u64, Exchange)>; 2],
    slowest: BTreeMap<(Reverse<Duration>, u64), Exchange>,
    first_errors: Vec<(u64, Exchange)>,
    /// The last operation with each reason.
    reasons: HashMap<Arc<str>, u64>,
}

impl Exchanges {
    pub(crate) fn add(&self, id: u64, exchange: Exchange, outcome: &Outcome, latency: Duration) {
        let Kept { latest, slowest, first_errors, reasons } = &mut *self.0.lock();
        if let Outcome::Fail(reason) | Outcome::Unknown(reason) = outcome
            && first_errors.len() < FIRST_ERRORS
            && reasons.insert(reason.clone(), id).is_none_or(|last| id.abs_diff(last) > SERIES_GAP)
        {
            first_errors.push((id, exchange.clone()));
        }
        let rank = (Reverse(latency), id);
        let is_slow = slowest.len() < SLOWEST || slowest.keys().next_back() > Some(&rank);
        if outcome.is_ok() && is_slow {
            slowest.insert(rank, exchange.clone());
            (slowest.len() > SLOWEST).then(|| slowest.pop_last());
        }
        let kind = usize::from(exchange.value.is_empty());
        (latest[kind].len() == LATEST[kind]).then(|| latest[kind].pop_front());
        latest[kind].push_back((id, exchange));
    }

    /// Writes those of these operations to a run's folder.
    pub(crate) fn save(&self, folder: &Path, operations: &BTreeSet<u64>) -> Result<(), Error> {
        let Kept { latest, slowest, first_errors, .. } = &*self.0.lock();
        let all = latest.iter().flatten().chain(first_errors).map(|(id, texts)| (id, texts));
        let all = all.chain(slowest.iter().map(|((_, id), texts)| (id, texts)));
        let needed = all.filter(|(id, _)| operations.contains(id));
        let needed: BTreeMap<_, _> = needed.map(|(id, texts)| (id, texts.masked())).collect();
        match serde_json::to_string_pretty(&needed) {
            Ok(text) if !needed.is_empty() => folder::replace(folder, FILE, &text),
            _ => Ok(()),
        }
    }
}

/// The exchanges in a run's folder.
pub(crate) fn read(folder: &Path) -> BTreeMap<u64, Exchange> {
    crate::optional_file::read_or_warn(&folder.join(FILE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::Reply;

    #[test]
    fn early_writes_first_errors_and_slow_operations_outlast_many_reads() {
        let exchanges = Exchanges::default();
        let folder = tempfile::tempdir().unwrap();
        for id in 0..30_000 {
            let value = if id == 100 { "v".into() } else { String::new() };
            let outcome = match id {
                200 | 201 | 300 => Outcome::Fail("status 500".into()),
                _ => Outcome::Ok(Reply::Done),
            };
            let exchange =
                Exchange { value, request: "GET /?token=a".into(), ..Default::default() };
            exchanges.add(id, exchange, &outcome, Duration::from_millis((id == 400).into()));
        }
        exchanges.save(folder.path(), &[100, 101, 200, 201, 300, 400, 29_999].into()).unwrap();
        let kept = read(folder.path());
        assert!(kept.keys().eq(&[100, 200, 300, 400, 29_999]), "{kept:?}");
        assert_eq!(kept[&100].request, "GET /?token=<redacted>");
    }
}
