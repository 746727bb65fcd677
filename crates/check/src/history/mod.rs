//! The record of a drill: the operations and their results, the faults, and when all of it happened.
//!
//! [`Record`] is the form in memory, [`file`] the form on disk. A record contains facts only; checks derive the
//! verdicts.

mod detail;
pub mod encoding;
pub mod file;
pub mod foreign;
mod membership;
mod noticed;
mod operation;
mod packed;
mod record;
pub mod run;
mod sample;
mod time;
mod told;
pub mod transactions;
mod wrong;

pub use detail::{Detail, END_OF_PLAN, Timing};
pub use membership::{Members, Membership};
pub use noticed::Noticed;
pub use operation::{
    Call, Key, Message, OPENING_BALANCE, Operation, Outcome, Process, Reply, Stage, Step,
};
pub use record::{
    Change, End, Evidence, FaultSpan, Header, LoadSpan, NodeEvent, NodeEventKind, Record, Standing,
    Steady, WorkloadFacts,
};
pub use sample::{Sample, SampleValue};
pub use time::Time;
