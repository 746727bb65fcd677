//! The record of a drill: the operations and their results, the faults, and when all of it happened.
//!
//! [`Record`] is the form in memory, [`file`](mod@file) and [`run`] are the form on disk. A record contains facts only;
//! checks derive the verdicts.

pub mod action;
pub mod calls;
pub mod cluster;
pub mod crash_loop;
pub mod deliveries;
pub mod deploys;
pub mod disks;
pub mod encoding;
mod entries;
mod error;
mod fact;
pub mod failing_node;
mod fault_kind;
pub mod file;
pub mod geography;
mod group;
mod header;
pub mod image;
pub mod invariant;
pub mod logins;
mod membership;
pub mod message;
pub mod mildness;
mod node_change;
mod node_event;
mod operation;
mod orchestrator;
pub mod packed;
mod partial;
pub mod protection;
mod rate_curve;
mod record;
pub mod run;
pub mod runbook;
mod sample;
pub mod scaling;
mod spans;
pub mod spared;
mod stages;
pub mod test_programs;
mod time;
pub mod traffic;

pub use fact::{Delay, DelaySource, Detail, Fact, FaultMark, ProbeDetail, Timing};
pub use fault_kind::FaultKind;
pub use header::{Header, WorkloadFacts};
pub use membership::{Members, Membership};
pub use node_event::{MemberStatus, NodeEvent, NodeEventKind};
pub use operation::{
    Call, Key, Message, OPENING_BALANCE, Operation, Outcome, Process, Reply, Stage, Step,
};
pub use orchestrator::Noticed;
pub use rate_curve::RateCurve;
pub use record::Record;
pub use sample::{Sample, SampleValue};
pub use spans::{Change, End, Evidence, FaultSpan, LoadSpan, Steady};
pub use time::{LoadClock, Time};
