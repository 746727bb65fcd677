//! The sentences about counters.

use super::{Key, OutOfBounds, describe};

pub const NO_READ: &str = "no counter was ever read";

/// Says that nothing is wrong.
pub fn within_bounds(reads: usize) -> String {
    format!("{} within bounds", describe::count(reads, "read"))
}

/// Describes the first of `invalid` wrong reads.
pub fn summary(key: Key, first: &OutOfBounds, invalid: usize, reads: usize) -> String {
    let OutOfBounds { found, low, high, .. } = first;
    let invalid = describe::count(invalid, "read");
    format!(
        "counter k{key} was {found}, allowed {low} to {high} ({invalid} of {reads} out of bounds)"
    )
}

/// Introduces the read and this many additions.
pub fn heading(additions: usize) -> &'static str {
    match additions {
        0 => "the read:",
        _ => "the read, and the last additions acknowledged before it:",
    }
}
