//! The part of a load that one of several generators or regions makes.

use serde::{Deserialize, Serialize};

use firedrill_record::history::{Key, Process};

/// Process numbers are given out in blocks of this size. Clients choose their first node by their number, so
/// successive numbers reach all nodes, and so do the starts of the blocks, because the size is prime.
const BLOCK: u32 = 1009;

/// One of `count` equal parts. The default is the whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Its position, from 0.
    pub index: u32,
    /// The number of all parts.
    pub count: u32,
}

impl Default for Share {
    fn default() -> Share {
        Share { index: 0, count: 1 }
    }
}

impl Share {
    /// Its nth number. No two shares have a number in common.
    pub(crate) fn nth(self, n: u64) -> u64 {
        n * u64::from(self.count) + u64::from(self.index)
    }

    /// The same for the values of calls.
    pub(crate) fn value(self, n: i64) -> i64 {
        self.nth(n.cast_unsigned()).cast_signed()
    }

    /// Its nth process number.
    pub(crate) fn process(self, n: u32) -> Process {
        (n / BLOCK * self.count + self.index) * BLOCK + n % BLOCK
    }

    /// How many of a total it has.
    pub(crate) fn of(self, total: u32) -> u32 {
        total.saturating_sub(self.index).div_ceil(self.count)
    }

    /// Whether this key or subscriber is its own.
    pub(crate) fn has(self, key: Key) -> bool {
        key % self.count == self.index
    }
}
