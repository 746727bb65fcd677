//! The sentences about violations that are found during the drill.

use super::log::LogViolation;
use super::register::Limit;
use firedrill_record::history::Key;

/// Describes a log that is wrong.
pub fn log(key: Key, violation: LogViolation) -> String {
    format!("log k{key}: {}", violation.describe())
}

/// Describes a register that is not linearizable.
pub fn register(key: Key) -> String {
    format!("register k{key} is not linearizable: no order of the operations so far is valid")
}

impl Limit {
    /// Describes the limit.
    pub fn describe(self) -> &'static str {
        match self {
            Limit::InFlight => "more than 128 operations are in flight",
            Limit::SetAgain => "a value is set again",
            Limit::States => "too many states are possible at a time",
            Limit::AllStates => "too many states are possible in all registers",
            Limit::Steps => "too many orders are possible",
            Limit::Unknown => "too many outcomes are unknown",
        }
    }
}
