//! The sentences about objects with a sequential model.

use super::{Place, Recorded};
use crate::budget::Limit;
use crate::describe;

pub const NO_OPERATION: &str = "nothing was read or changed";

pub const NO_SUCCESS: &str = "no operation succeeded";

pub const NO_READ: &str = "no operation that succeeded read anything";

/// Returns the kind of the object, with its key if it has one.
fn name(one: &Recorded) -> String {
    let kind = one.history.name();
    one.key.as_ref().map_or(kind.to_string(), |key| format!("{kind} {key}"))
}

/// Says which operation made the history illegal.
pub fn broken(one: &Recorded, place: &Place) -> String {
    let why = "no order of its operations explains their results";
    format!("{}: {why}, since the one {} returned", name(one), place.describe())
}

/// Labels the description of a write whose value was found.
pub fn failed(write: &str) -> String {
    format!("reported as failed: {write}")
}

/// Counts further objects that are not linearizable.
pub fn more_broken(objects: usize) -> String {
    format!(" (and {} broken)", describe::count(objects, "more object"))
}

/// Says why there is no proof of a violation.
pub fn defect(one: &Recorded, why: &str) -> String {
    format!("{}: {why}", name(one))
}

/// Says which limit the search reached, and how far the history is known to be linearizable.
pub fn undecided(one: &Recorded, reached: &Limit, place: &Place) -> String {
    let name = name(one);
    let reached = reached.describe("steps");
    let place = place.describe();
    let known = "all that returned before the operation";
    format!("{name}: gave up {reached}; {known} {place} is linearizable")
}

impl Place {
    /// Describes the place after the word `operation`.
    fn describe(&self) -> String {
        match self {
            Place::Line(line) => format!("of line {line}"),
            Place::Return(process, end) => format!("of process {process} at {end}"),
            Place::Last => "that came last".into(),
        }
    }
}
