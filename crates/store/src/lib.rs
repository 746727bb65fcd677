//! A small replicated store that serves as a demo system for drills. Each process is one node.
//!
//! Without bugs it is correct: it provides linearizable reads and writes over Raft, synchronizes its log and votes to
//! disk, and recognizes retried writes. Each [`Bug`] that can be switched on is a real way in which systems lose
//! data.
//!
//! A request passes through these modules: [`protocol`] (the messages of clients), `service` (which node may answer),
//! `propose` or `read_index` (the consensus, each with a `backlog`), and `machine` (the state machine). `feed` serves
//! subscribers, `peer` connects the nodes, `disk` stores the consensus state, and `election_timer` triggers heartbeats
//! and elections. There are no snapshots, log compaction or membership changes: a drill takes minutes, and a restarted
//! node applies the whole log again.
//!
//! Raft is openraft, with its own timers off; `raft` and `election_timer` explain why. The
//! store is a package of its own so that the development profile can optimise it: most processes of a drill are its
//! nodes.

mod accept;
mod backlog;
mod command;
mod consensus;
mod disk;
mod election_timer;
mod error;
mod feed;
mod http;
mod listen;
mod machine;
mod metrics;
mod node;
mod objects;
mod options;
mod peer;
mod peer_server;
mod propose;
pub mod protocol;
mod raft;
mod read_index;
mod replica;
mod service;
mod speculative;

pub use error::{Corruption, DiskError, OptionsError, StoreError};
pub use firedrill_core::store_bug::Bug;
pub use node::serve;
pub use options::{Address, Options};
