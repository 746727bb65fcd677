//! An outage with the injection or the heal that it belongs to.

use super::outage::{Outage, Symptom};
use super::rule::QUIET;
use crate::spec::Since;
use crate::times::intervals::Intervals;
use firedrill_record::history::Time;

/// An injection or a heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The position of its fault in the record. The steps of a deploy share their ID.
    pub fault: usize,
    pub change: Since,
    /// When it began.
    pub issued: Time,
    /// When an injection was confirmed, or a heal began.
    pub(super) origin: Time,
    /// The end of the `failback` that follows a heal.
    pub failback_end: Option<Time>,
}

/// How an outage counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It began with its owner, and counts from there.
    Direct,
    /// It began later, or ended during a slow injection. Its length is added to the other outages of its owner.
    Further,
    /// It lies in a failback, and counts alone.
    Planned,
    /// It is a later wait, and counts alone.
    Wait,
    /// Its errors are within `success`, but the time until the next operation of their kind may hide an outage.
    Excused,
}

/// An outage with its owner.
#[derive(Debug, Clone, Copy)]
pub struct OwnedOutage {
    pub outage: Outage,
    pub owner: Owner,
    pub role: Role,
}

impl OwnedOutage {
    /// Whether the service may count as up in spite of it.
    pub fn is_slight(&self) -> bool {
        let is_short_wait = self.role == Role::Wait && self.outage.length() < QUIET;
        is_short_wait || self.role == Role::Excused || self.outage.symptom == Symptom::Slowness
    }
}

/// The times of these outages.
pub fn times<'a>(outages: impl Iterator<Item = &'a OwnedOutage>) -> Intervals {
    outages.map(|one| one.outage.start.at..one.outage.end.at).collect()
}
