//! The record of a drill or of a test: the operations and their results, the faults, and when all of it happened.
//!
//! [`Record`] is the form in memory, and [`file`](mod@file) reads and writes it. [`foreign`] and [`transactions`] read
//! the histories of other tools.

#[doc(inline)]
pub use firedrill_consistency::foreign::{self, transactions};
#[doc(inline)]
pub use firedrill_record::history::{
    Call, Change, End, Evidence, FaultSpan, Header, Key, LoadClock, LoadSpan, Message, NodeEvent,
    NodeEventKind, Operation, Outcome, Process, Record, Reply, Sample, SampleValue, Stage, Steady,
    Step, Time, WorkloadFacts, file,
};
// The manual refers to these for the entries of `run.jsonl`.
#[doc(inline)]
pub use firedrill_record::history::{
    cluster, deploys, disks, geography, protection, runbook, test_programs,
};
