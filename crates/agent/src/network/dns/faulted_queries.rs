//! Counts the queries for the names of the agent's own lookups to which a fault applied. A resolver can fail or be
//! silent by itself, so the result of a lookup alone proves neither a fault nor its heal.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// By name, in lower case and without the final dot.
static COUNTS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

fn key(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

/// Returns the count for a name. The first call starts to count.
pub(super) fn count(name: &str) -> u64 {
    *COUNTS.lock().entry(key(name)).or_default()
}

/// Records that a fault applied to a query for this name.
pub(super) fn record(name: &str) {
    COUNTS.lock().entry(key(name)).and_modify(|count| *count += 1);
}
