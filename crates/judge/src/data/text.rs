//! The sentences about writes that are read by id, and about a short wait for missing ones.

use crate::describe::count;
use firedrill_record::history::run::ShortWait;

pub fn unread(writes: usize) -> String {
    format!("{} never read back by id", count(writes, "acknowledged write"))
}

/// Follows the summary of a loss.
pub fn other_values(reused: usize, changed: usize) -> String {
    let all = [
        (reused, "given twice, as after a failover with a lagging sequence"),
        (changed, "with a value that the load did not write"),
    ];
    let found = all.into_iter().filter(|(ids, _)| *ids > 0);
    found.map(|(ids, what)| format!("; {} {what}", count(ids, "id"))).collect()
}

pub fn short_wait(missing: usize, reason: &ShortWait) -> String {
    let reason = match reason {
        ShortWait::Failed(check) => format!("{check} has failed"),
        _ => "the drill was stopped".into(),
    };
    format!(
        "{} missing, maybe only in a queue; the wait for that was short, because {reason}",
        count(missing, "acknowledged write")
    )
}

pub const NO_LIST: &str = "only the lists of the model `set` show duplicates";

pub fn duplicates(count: usize, limit: usize) -> String {
    format!("{} stored more than once, allowed {limit}", crate::describe::count(count, "write"))
}
