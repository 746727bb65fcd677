//! Transactions in findings: their numbers, and the readers that a long fork consists of.

use crate::foreign::transactions::Transactions;

/// A transaction, and whether it saw each key of the group as written.
pub type Reader = (u32, Vec<bool>);

/// The readers of groups of keys.
pub struct Readers {
    pub readers: usize,
    pub groups: usize,
    /// The number of groups with a long fork.
    pub forks: usize,
    /// The keys of the first such group, and two readers that each miss something that the other one saw.
    pub first: Option<(Vec<u32>, [Reader; 2])>,
}

/// A transaction has another value of a key than an earlier one.
pub struct WrittenAgain {
    pub txn: u32,
    pub key: u32,
}

/// Returns the line of a transaction, or its index in a history that was not read from a file.
pub(super) fn number(history: &Transactions, txn: u32) -> u64 {
    let line = history.all().get(txn as usize).map_or(0, |txn| txn.line);
    u64::from(if line == 0 { txn } else { line })
}
