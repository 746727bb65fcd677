//! Finds the transaction that wrote a value. Uses a sorted list instead of a hash table, so that no history can cause
//! hash collisions.

use crate::foreign::transactions::{Action, Outcome, Transactions};

/// Marks a missing index.
pub const NONE: u32 = u32::MAX;

/// An append or a write.
#[derive(Debug, Clone, Copy)]
pub struct Write {
    /// The written value.
    pub value: i64,
    /// The index of the transaction.
    pub txn: u32,
    /// The index of the operation within the transaction.
    pub step: u32,
    /// Whether it is the last write of the transaction to this key.
    pub last: bool,
    /// The outcome of the transaction.
    pub outcome: Outcome,
}

/// All writes of a history.
#[derive(Debug)]
pub struct Writes {
    offsets: Vec<u32>,
    /// Sorted by key, then by value.
    pub all: Vec<Write>,
}

/// A value that was written twice to the same key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Twice {
    pub key: u32,
    pub value: i64,
    pub txns: [u32; 2],
}

impl Writes {
    /// Collects the writes. Returns an error if a value is not unique.
    pub fn new(history: &Transactions) -> Result<Writes, Twice> {
        let mut offsets = vec![0_u32; history.keys() + 1];
        let written = |action| match action {
            Action::Append(value) | Action::Write(value) => Some(value),
            _ => None,
        };
        for txn in history.all() {
            for (key, action) in history.steps(txn) {
                offsets[key as usize + 1] += u32::from(written(action).is_some());
            }
        }
        for key in 0..history.keys() {
            offsets[key + 1] += offsets[key];
        }
        let empty = Write { value: 0, txn: 0, step: 0, last: false, outcome: Outcome::Ok };
        let mut all = vec![empty; offsets.last().map_or(0, |end| *end as usize)];
        let mut next = offsets.clone();
        let mut latest = vec![NONE; history.keys()];
        for (number, txn) in history.all().iter().enumerate() {
            let number = number as u32;
            // Iterate backwards: the first write found for a key is the last one.
            let steps = history.steps(txn);
            let len = steps.len();
            for (back, (key, action)) in steps.rev().enumerate() {
                let Some(value) = written(action) else { continue };
                let key = key as usize;
                let last = latest[key] != number;
                latest[key] = number;
                let step = (len - 1 - back) as u32;
                all[next[key] as usize] =
                    Write { value, txn: number, step, last, outcome: txn.outcome };
                next[key] += 1;
            }
        }
        for key in 0..history.keys() {
            let key_writes = &mut all[offsets[key] as usize..offsets[key + 1] as usize];
            key_writes.sort_unstable_by_key(|write| write.value);
            if let Some(pair) = key_writes.windows(2).find(|pair| pair[0].value == pair[1].value) {
                let txns = [pair[0].txn, pair[1].txn];
                return Err(Twice { key: key as u32, value: pair[0].value, txns });
            }
        }
        Ok(Writes { offsets, all })
    }

    /// Returns the range of a key's writes in `all`.
    pub fn range(&self, key: u32) -> std::ops::Range<usize> {
        self.offsets[key as usize] as usize..self.offsets[key as usize + 1] as usize
    }

    /// Returns the index of the write of a value.
    pub fn find(&self, key: u32, value: i64) -> Option<usize> {
        let range = self.range(key);
        let key_writes = &self.all[range.clone()];
        // Try direct indexing first: values are often numbered from 0 or 1.
        let first = key_writes.first()?.value;
        let guess = usize::try_from(value.wrapping_sub(first)).ok();
        if let Some(guess) = guess
            && key_writes.get(guess).is_some_and(|write| write.value == value)
        {
            return Some(range.start + guess);
        }
        let place = key_writes.binary_search_by_key(&value, |write| write.value).ok()?;
        Some(range.start + place)
    }
}
