//! The operations that consistency checks judge, and the interval in which each took effect.

use firedrill_record::history::{Operation, Outcome, Record, Reply, Stage, Time};

/// Later than any other time.
pub const NEVER: Time = Time(u64::MAX);

/// Whether the operation used the system's normal path. Reads of a single replica have no consistency guarantee.
pub fn is_client_operation(o: &Operation) -> bool {
    o.stage != Stage::Replica
}

/// Returns all operations that [used the normal path](is_client_operation).
pub fn client_operations(record: &Record) -> impl Iterator<Item = &Operation> {
    record.operations.iter().filter(|o| is_client_operation(o))
}

/// Returns the reply of an operation that took effect.
pub fn reply(o: &Operation) -> Option<&Reply> {
    match &o.outcome {
        Outcome::Ok(reply) => Some(reply),
        _ => None,
    }
}

/// Whether the operation took effect, or may have.
pub fn may_take_effect(o: &Operation) -> bool {
    !matches!(o.outcome, Outcome::Fail(_))
}

/// Returns the latest time at which it may take effect: its return, or [`NEVER`] if its outcome is unknown.
pub fn latest_effect(o: &Operation) -> Time {
    match o.outcome {
        Outcome::Unknown(_) => NEVER,
        _ => o.returned.unwrap_or(NEVER),
    }
}
