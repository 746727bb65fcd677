//! The sentences about regions and links.

use firedrill_consistency::describe;
use firedrill_record::history::Change;

pub const NO_SUCH_REGION: &str = "the run has no such region";

pub fn proof(change: &Change) -> String {
    match &change.unproven {
        Some(why) => format!("not proven: {why}"),
        None => format!("proven by {}", describe::count(change.evidence.len(), "measurement")),
    }
}
