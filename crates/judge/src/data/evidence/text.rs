//! The sentences about missing evidence.

use crate::describe;
use firedrill_record::history::{FaultSpan, Key};

pub const NO_WRITE: &str = "no write was acknowledged, so the reads prove nothing";

pub const NO_READ: &str = "no read succeeded after the first acknowledged write";

/// Says that the effect of a fault on the data is unknown.
pub fn no_read_after(fault: &FaultSpan) -> String {
    format!("no read succeeded after the injection of {}", describe::fault(fault))
}

/// Says that an object may lack writes.
pub fn unread(key: Key) -> String {
    format!("k{key} was not read after its last acknowledged write")
}

pub const NO_FINAL_READ: &str = "a final read failed, so nothing shows what the system has kept";

pub const UNKNOWN_DEQUEUES: &str = "an acknowledged element never came out: it was either lost, or \
                                    taken by a dequeue of unknown outcome; raise `timeout` above \
                                    the outage, or use the model `log`";

/// Says that no total shows whether a fault has lost additions.
pub fn unknown_additions(fault: &FaultSpan) -> String {
    format!(
        "additions of unknown outcome may hide a loss by {}; raise `keys` or `timeout`, or use \
         the model `set`",
        describe::fault(fault)
    )
}
