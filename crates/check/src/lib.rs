//! Checks recorded histories of concurrent clients: linearizability of registers, queues, sets, counters and other
//! objects, isolation levels of transactions, session guarantees, and the measurements of failover drills.
//!
//! A test records the calls of its clients with their results, and then runs a check on the record:
//!
//! ```
//! use std::sync::Mutex;
//! use std::thread;
//! use std::time::Instant;
//!
//! use firedrill_check::check::{Check, Linearizable, Verdict};
//! use firedrill_check::history::{Call, Operation, Outcome, Record, Reply, Time};
//!
//! // The system under test: a register that three clients share.
//! let register = Mutex::new(None);
//!
//! let started_at = Instant::now();
//! let now = || Time(started_at.elapsed().as_nanos() as u64);
//! let history = Mutex::new(vec![]);
//! thread::scope(|clients| {
//!     for client in 0..3 {
//!         let (register, history, now) = (&register, &history, &now);
//!         clients.spawn(move || {
//!             for i in 0..10 {
//!                 let value = i64::from(client * 10 + i);
//!                 let (call, invoked) = (Call::Write { key: 0, value }, now());
//!                 *register.lock().unwrap() = Some(value);
//!                 let reply = Outcome::Ok(Reply::Done);
//!                 let write = Operation::new(client, call, invoked, Some(now()), reply);
//!
//!                 let (call, invoked) = (Call::Read { key: 0 }, now());
//!                 let found = *register.lock().unwrap();
//!                 let reply = Outcome::Ok(Reply::Value(found));
//!                 let read = Operation::new(client, call, invoked, Some(now()), reply);
//!                 history.lock().unwrap().extend([write, read]);
//!             }
//!         });
//!     }
//! });
//!
//! let record = Record::of_operations("register", history.into_inner().unwrap());
//! let finding = Linearizable::default().check(&record);
//! assert_eq!(finding.verdict, Verdict::Pass, "{}", finding.summary);
//! ```
//!
//! A call that timed out is [`Outcome::Unknown`](history::Outcome::Unknown): it may take effect later, or never.
//!
//! - [`check`]: the checks, with examples for sequential models of your own and for transactions.
//! - [`history`]: the record, and readers for histories in other formats ([`history::foreign`]).
//! - [`catalogue`], [`inventory`], [`quantity`]: types that both modules use.
//!
//! The `firedrill` package runs drills, and re-exports all of this under the same names.
//!
//! This package is separate so that other projects can use it in their tests: it needs neither tokio nor the clients of
//! Docker and Kubernetes.
//!
//! # Compatibility
//!
//! This package is a facade: it names the released parts of firedrill's internal crates.
//!
//! Later versions add fields to [`Record`](history::Record) and to the parameters of checks, and variants to
//! [`Spec`](check::Spec). Build such a struct with `..`, and match such an enum with `_`.

pub mod check;
pub mod history;

#[doc(inline)]
pub use firedrill_record::inventory;
#[doc(inline)]
pub use firedrill_text::{catalogue, quantity};
