//! Labels stand for the elements of sets where `erasure` searches storage, which has too many other numbers. The last
//! letter tells a complete label from the start of a longer one.

use firedrill_record::history::Key;

/// The label of an element. `run` ends with the mark of the run's data.
pub(super) fn label(run: &str, key: Key, element: i64) -> String {
    format!("{run}v{key}-{element}z")
}

/// The element of a label or a number.
#[cfg(any(feature = "etcd", feature = "redis"))]
pub(super) fn element(text: &str) -> Option<i64> {
    text.strip_suffix('z').map_or(Some(text), |label| label.rsplit('-').next())?.parse().ok()
}
