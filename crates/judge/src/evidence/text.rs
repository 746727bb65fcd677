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
