//! Turns a record into a verdict. Each check is a pure function of a record. The worst verdict decides, and a drill
//! without checks is inconclusive.
//!
//! A scenario selects checks by [`Spec`], and [`judge`] applies all of them to a record. `service` and `timeline`
//! define what the figures mean. Only `exec` has side effects: it starts a program of the user.
//!
//! No verdict depends on a clock or on unseeded randomness, unless the user sets a time limit. So a record can be
//! judged again years later.
//!
//! # Modules
//!
//! - `judge` runs the checks of a record. `validity`, `injection` and `guards` judge the drill itself, and `evidence`
//!   keeps a check of data from passing without a write and a later read.
//! - `claim` has the rule by which a measured range becomes a verdict, and `window` the time of a fault.
//! - Data: `linearizable`, `fifo`, [`objects`], [`sessions`], [`isolation`], [`messages`] and `list_append` decide
//!   consistency models. [`streaming`] does so during a drill, and [`explanation`] draws the results.
//! - Counters, sets, queues and logs of a drill have two checks. `counter`, `set`, `queue` and `log` look for lost,
//!   duplicated or reordered elements, and a system with lagging replicas can pass them. `linearizable` is stricter.
//!   `bank`, `convergence` and `lost_writes` check data, too.
//! - Figures: `recovery`, `availability`, `latency` and `redundancy`. Monitoring: `probe` and `alert`.
//! - [`not_tested`] lists what a pass could not have seen.
//! - Several runs: [`key_figures`] are what they have in common, and [`regression`] compares them by [`statistics`].
//! - The sentences of each check are in its `text.rs`, with snapshots in `wording`.
//!
//! # Figures
//!
//! `service` defines outage and recovery, `load` and `timeline` the phases, and `availability` which operations count.
//! Two kinds of tests compare the figures with a known outage. `figure_tests` generates records. The accuracy tests of
//! the package `firedrill` drill a scripted system a hundred times for each way of failing (silent, failing fast,
//! flapping, slow). They use the real drill in virtual time, which works because a drill takes all its time from tokio.
//!
//! # Use in other tests
//!
//! Checks also work without a drill: a [`Check`] judges any [`Record`], for example one with nothing but the
//! operations of your clients.
//!
//! ```
//! use firedrill_check::check::{Check, Code, Linearizable, Verdict};
//! use firedrill_check::history::{Call, Operation, Outcome, Record, Reply, Time};
//!
//! // Times are in nanoseconds of one clock. Process 0 writes 7 between 10 and 20; process 1 then finds nothing.
//! let write = Call::Write { key: 0, value: 7 };
//! let done = Outcome::Ok(Reply::Done);
//! let write = Operation::new(0, write, Time(10), Some(Time(20)), done);
//! let nothing = Outcome::Ok(Reply::Value(None));
//! let read = Operation::new(1, Call::Read { key: 0 }, Time(30), Some(Time(40)), nothing);
//! let record = Record::of_operations("register", vec![write, read]);
//!
//! let finding = Linearizable::default().check(&record);
//! assert_eq!((finding.verdict, finding.code), (Verdict::Fail, Code::StaleRead));
//! assert!(finding.summary.contains("stale: process 1 found nothing"), "{}", finding.summary);
//! ```
//!
//! If it is unknown whether an operation took effect, its outcome is [`Outcome::Unknown`](crate::history::Outcome):
//! it may take effect at any time after its call, or never. An operation that certainly did not take effect has the
//! outcome `Fail`.
//!
//! Other objects are checked against a sequential model, which can be your own ([`objects::Object`]):
//!
//! ```
//! use firedrill_check::check::Budget;
//! use firedrill_check::check::objects::models::{Counter, CounterCall};
//! use firedrill_check::check::objects::{Answer, Op, search};
//!
//! let op = |call, invoked, returned| Op { call, invoked, returned: Some(returned) };
//! let history = [
//!     op(CounterCall::Add(2), 0, 9),
//!     op(CounterCall::Read(0), 1, 3), // before the addition takes effect
//!     op(CounterCall::Read(2), 4, 6), // after it
//!     op(CounterCall::Read(0), 7, 8),
//! ];
//! let mut budget = Budget::of_steps(1_000_000);
//! // No order explains the history up to the return of operation 3. `GaveUp` means that the budget was too small.
//! assert_eq!(search(&Counter::default(), &history, &mut budget), Answer::No(3));
//! assert_eq!(search(&Counter::default(), &history[..3], &mut budget), Answer::Yes);
//! ```
//!
//! Transactions are checked against an isolation level ([`isolation`]):
//!
//! ```
//! use firedrill_check::check::isolation::{self, Model, Options, Verdict, Workload};
//! use firedrill_check::history::transactions::Transactions;
//!
//! // Each transaction reads the key that the other one writes, and neither sees the other: write skew.
//! let text = r#"
//! {"p":0,"t0":0,"t1":9,"s":"ok","txn":[["r",1,null],["w",2,1]]}
//! {"p":1,"t0":1,"t1":8,"s":"ok","txn":[["r",2,null],["w",1,1]]}
//! "#;
//! let history = Transactions::read(text.as_bytes(), None)?;
//! let verdict = |model| {
//!     isolation::check(&history, Workload::RwRegister, &Options::model(model)).verdict
//! };
//! assert_eq!(verdict(Model::SnapshotIsolation), Verdict::Valid);
//! assert_eq!(verdict(Model::Serializable), Verdict::Invalid);
//! # Ok::<(), firedrill_check::history::foreign::LineError>(())
//! ```

pub mod actions;
mod alert;
mod api_reads;
mod availability;
pub mod backlog;
mod bank;
mod budget;
mod build;
mod claim;
mod client_delay;
mod clients;
mod code;
mod convergence;
mod counter;
pub mod delivery;
mod describe;
mod evidence;
mod exec;
pub mod explanation;
mod fifo;
#[cfg(test)]
mod figure_tests;
mod figures;
mod finding;
#[cfg(test)]
mod fixtures;
mod guards;
mod injection;
pub mod isolation;
mod judge;
#[cfg(test)]
mod judge_tests;
pub mod key_figures;
mod latency;
mod legend;
mod linearizable;
mod linearized;
mod list_append;
mod load;
mod log;
mod lost_writes;
mod mask;
mod member_status;
pub mod messages;
#[cfg(test)]
mod mutation_tests;
mod names;
mod node_deaths;
pub mod not_tested;
pub mod objects;
mod operations;
mod probe;
pub mod protection;
mod queue;
mod recovery;
mod redundancy;
#[cfg(test)]
mod redundancy_tests;
pub mod regression;
mod run_check;
mod saturation;
pub mod scaling;
mod scope;
mod service;
pub mod sessions;
mod set;
pub mod spec;
pub mod statistics;
pub mod streaming;
mod timeline;
mod used;
mod validity;
mod verdict;
mod window;
#[cfg(test)]
mod wording;

pub use bank::{Bank, Total};
pub use budget::Budget;
pub use code::Code;
pub use fifo::Fifo;
pub use finding::{Case, CaseKind, Finding, Judgement};
pub use judge::{judge, judge_all, judge_allowed, judge_run, judge_within};
pub use latency::Timeouts;
pub use linearizable::Linearizable;
pub use names::Names;
pub use run_check::RunCheck;
pub use scope::{Scope, ScopedCheck};
pub use spec::Spec;
pub use verdict::Verdict;
pub use window::ends_by_itself;

use crate::catalogue::{Entry, entries};
use crate::history::Record;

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

/// Lists all checks with their parameters.
pub fn catalogue() -> Vec<Entry> {
    entries::<Spec>()
}
