//! The transactions to explain, with their reads and writes: all that count, or a subset.

use super::super::Checker;
use crate::isolation::writes::NONE;

/// A list of rows of different lengths in one allocation.
#[derive(Debug, Clone)]
pub struct Rows<T> {
    ends: Vec<u32>,
    all: Vec<T>,
}

impl<T> Rows<T> {
    fn new() -> Rows<T> {
        Rows { ends: vec![0], all: vec![] }
    }

    fn push(&mut self, row: impl Iterator<Item = T>) {
        self.all.extend(row);
        self.ends.push(self.all.len() as u32);
    }

    /// Returns the range of a row in the shared list.
    pub fn range(&self, row: u32) -> std::ops::Range<usize> {
        self.ends[row as usize] as usize..self.ends[row as usize + 1] as usize
    }

    /// Returns a row.
    pub fn row(&self, row: u32) -> &[T] {
        &self.all[self.range(row)]
    }

    /// Returns the total number of entries.
    pub fn total(&self) -> usize {
        self.all.len()
    }
}

/// Transactions, numbered by session and by their order in it. Keys have their own numbers.
#[derive(Debug, Clone)]
pub struct Part {
    /// The index of each transaction in the history.
    pub txns: Vec<u32>,
    /// The session of each transaction.
    pub sessions: Vec<u32>,
    /// The index of each key in the history.
    pub keys: Vec<u32>,
    /// For each transaction: the keys it read before writing them, with the writer of the version; [`NONE`] for the
    /// initial version.
    pub reads: Rows<(u32, u32)>,
    /// For each transaction: the keys it wrote, sorted.
    pub written: Rows<u32>,
}

impl Part {
    /// Collects all transactions that count.
    pub fn new(all: &Checker<'_>) -> Part {
        let txns: Vec<u32> = all.sessions.iter().flatten().copied().collect();
        let mut local = vec![NONE; all.init as usize + 1];
        txns.iter().enumerate().for_each(|(i, txn)| local[*txn as usize] = i as u32);
        let mut reads = Rows::new();
        let mut written = Rows::new();
        for txn in &txns {
            let mut row: Vec<_> =
                all.reads(*txn).iter().map(|r| (r.key, local[r.from as usize])).collect();
            row.sort_unstable();
            row.dedup();
            reads.push(row.into_iter());
            written.push(all.written(*txn).iter().copied());
        }
        let numbered = all.sessions.iter().enumerate();
        let sessions =
            numbered.flat_map(|(i, local)| local.iter().map(move |_| i as u32)).collect();
        let keys = (0..all.history.keys() as u32).collect();
        Part { txns, sessions, keys, reads, written }
    }

    /// Returns the number of transactions.
    pub fn len(&self) -> u32 {
        self.txns.len() as u32
    }

    /// Returns a subset of the transactions, given in ascending order. Reads from other transactions are dropped. Any
    /// order that explains all transactions also explains the subset.
    pub fn only(&self, subset: &[u32]) -> Part {
        let place = |txn: u32| subset.binary_search(&txn).ok().map(|i| i as u32);
        let known = |read: &(u32, u32)| match read.1 {
            NONE => Some(*read),
            from => place(from).map(|from| (read.0, from)),
        };
        let mut keys: Vec<u32> =
            subset.iter().flat_map(|t| self.written.row(*t)).copied().collect();
        keys.sort_unstable();
        keys.dedup();
        // Keys that no transaction of the subset wrote cannot cause a contradiction.
        let key = |key: u32| keys.binary_search(&key).ok().map(|i| i as u32);
        let mut reads = Rows::new();
        let mut written = Rows::new();
        for txn in subset {
            let known_reads = self.reads.row(*txn).iter().filter_map(known);
            reads.push(known_reads.filter_map(|(k, from)| Some((key(k)?, from))));
            written.push(self.written.row(*txn).iter().filter_map(|k| key(*k)));
        }
        Part {
            txns: subset.iter().map(|t| self.txns[*t as usize]).collect(),
            sessions: subset.iter().map(|t| self.sessions[*t as usize]).collect(),
            keys: keys.iter().map(|k| self.keys[*k as usize]).collect(),
            reads,
            written,
        }
    }

    /// Whether the previous transaction belongs to the same session.
    pub fn follows(&self, txn: u32) -> bool {
        let txn = txn as usize;
        txn > 0 && self.sessions.get(txn) == self.sessions.get(txn - 1)
    }

    /// Returns the index of a version among all written versions.
    pub fn version(&self, txn: u32, key: u32) -> Option<usize> {
        let place = self.written.row(txn).binary_search(&key).ok()?;
        Some(self.written.range(txn).start + place)
    }
}
