//! The facts of a run that the check needs in addition to its record.

use crate::times::heals::Heals;
use firedrill_record::history::{FaultSpan, Record};

/// The default is for a record without its run.
#[derive(Debug, Default)]
pub struct Context<'a> {
    pub heals: Heals,
    /// The names of the requests of a mix.
    pub requests: &'a [String],
    series: &'a [Vec<u32>],
}

impl<'a> Context<'a> {
    pub fn of(record: &'a Record) -> Context<'a> {
        Context { heals: Heals::of(record), requests: &record.requests, series: &record.series }
    }

    /// Whether two different faults belong to one `every`.
    pub fn are_of_one_series(&self, one: &FaultSpan, other: &FaultSpan) -> bool {
        // The steps of a deploy share their ID.
        if one.id == other.id {
            return false;
        }
        // Older runs show that only by the line. The faults of overrides all have the first one.
        if self.series.is_empty() {
            return one.line > 1 && (one.line, &one.fault) == (other.line, &other.fault);
        }
        let has_both =
            |ids: &Vec<u32>| [one, other].iter().all(|f| ids.binary_search(&f.id).is_ok());
        self.series.iter().any(has_both)
    }
}
