//! Turns a record into a verdict. Each check is a pure function of a record. The worst verdict decides, and a drill
//! without checks is inconclusive.
//!
//! A scenario selects checks by [`Spec`], and [`judge`] applies a list of them to the record of a drill.
//! Only `exec` has side effects: it starts a program of the user.
//!
//! No verdict depends on a clock or on unseeded randomness, unless the user sets a time limit. So a record can be
//! judged again years later.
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

pub use firedrill_consistency::{
    Bank, Budget, Case, CaseKind, Check, Code, Fifo, Finding, Judgement, Linearizable, Names,
    Total, Verdict, explanation, isolation, messages, objects, sessions, streaming,
};
pub use firedrill_judge::{RunCheck, Scope, Spec, delivery, judge, protection, spec};

use crate::catalogue::{Entry, entries};

/// Lists all checks with their parameters.
pub fn catalogue() -> Vec<Entry> {
    entries::<Spec>()
}
