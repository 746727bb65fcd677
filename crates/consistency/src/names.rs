//! The names of keys and values, which a record has as numbers. Findings are described with them.

use crate::foreign::names::name_of;
use firedrill_record::history::Record;

/// The names of the keys and values of a history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// The names of the keys, by number.
    pub keys: Vec<String>,
    /// The names of values. They are numbered from `i64::MIN` upwards.
    pub values: Vec<String>,
    /// Whether the registers are locks, which hold 1 while they are taken and 0 while they are free.
    pub are_locks: bool,
}

static NONE: Names = Names { keys: vec![], values: vec![], are_locks: false };

impl Names {
    /// Returns names for a history that has only numbers.
    pub fn none() -> &'static Names {
        &NONE
    }

    /// Returns the name of a value, or its digits.
    pub fn value(&self, value: i64) -> String {
        name_of(value, &self.values)
    }

    /// What each object is called.
    pub(super) fn register(&self) -> &'static str {
        if self.are_locks { "lock" } else { "register" }
    }

    /// Describes a value as the object of `found`.
    pub(super) fn found(&self, value: i64) -> String {
        match (self.are_locks, value) {
            (true, 0) => "it free".into(),
            (true, 1) => "it held".into(),
            _ => self.value(value),
        }
    }

    /// Returns the name of a compare-and-set that takes or releases a lock.
    pub(super) fn lock_call(&self, from: i64, to: i64) -> Option<&'static str> {
        match (self.are_locks, from, to) {
            (true, 0, 1) => Some("acquire"),
            (true, 1, 0) => Some("release"),
            _ => None,
        }
    }
}

/// A record, with the names for its description.
#[derive(Debug, Clone, Copy)]
pub struct NamedRecord<'a> {
    /// The record.
    pub record: &'a Record,
    /// The names of its keys and values.
    pub names: &'a Names,
}

impl<'a> From<&'a Record> for NamedRecord<'a> {
    fn from(record: &'a Record) -> NamedRecord<'a> {
        NamedRecord { record, names: Names::none() }
    }
}
