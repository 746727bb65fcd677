//! Checks the data of a history. These checks know nothing of limits, phases or the validity of a drill.
//!
//! - `linearizable`, `fifo`, [`objects`], [`sessions`], [`isolation`], [`messages`] and [`list_append`] decide
//!   consistency models. [`streaming`] does so during a drill, and [`explanation`] draws the results.
//! - Counters, sets, queues and logs of a drill have two checks. [`counter`], [`set`], [`queue`] and [`log`] look for
//!   lost, duplicated or reordered elements, and a system with lagging replicas can pass them. `linearizable` is
//!   stricter. `bank`, [`convergence`] and [`lost_writes`] check data, too.
//! - [`foreign`] reads the histories of other tools. `objects::read` and `messages::read` build on it.
//! - A [`Finding`] is the result of any check. The sentences of each check are in its `text.rs`.

mod backlog;
mod bank;
mod budget;
mod code;
pub mod convergence;
pub mod counter;
pub mod describe;
pub mod explanation;
mod fifo;
mod finding;
pub mod foreign;
pub mod isolation;
pub mod legend;
mod linearizable;
pub mod linearized;
pub mod list_append;
pub mod log;
pub mod lost_writes;
mod mask;
pub mod messages;
pub mod names;
pub mod objects;
pub mod operations;
pub mod queue;
pub mod sessions;
pub mod set;
pub mod streaming;
mod used;
mod verdict;
#[cfg(test)]
mod wording_tests;

pub use bank::{Bank, Total};
pub use budget::Budget;
pub use code::Code;
pub use fifo::Fifo;
pub use finding::{Case, CaseKind, Finding, Judgement, OUTPUT_MARK, quote_output};
pub use linearizable::Linearizable;
pub use names::Names;
pub use verdict::Verdict;

use firedrill_record::history::Record;

/// A check judges a record by one rule.
pub trait Check {
    /// Returns the name of the check in the catalogue.
    fn name(&self) -> &'static str;
    /// Judges a record. Never panics; if the record is not sufficient for a verdict, the result is inconclusive.
    fn check(&self, record: &Record) -> Finding;
    /// Like `check`, for a history whose keys or values have names. Checks that do not support names use the numbers.
    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        let _ = names;
        self.check(record)
    }
}
