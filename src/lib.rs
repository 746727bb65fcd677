//! firedrill runs failover drills. It injects faults into a replicated system while clients use it, then checks from
//! the clients' history whether the system kept its promises on data and recovery time.
//!
//! Data flows one way: scenario, plan, drill, record, verdict, report. Only [`drill`] and the modules through which
//! it acts ([`target`], [`control`], [`agent`], [`workload`], [`store`]) have side effects; the others are pure
//! functions. `ARCHITECTURE.md` describes the layers, and `tests/tidy.rs` enforces them.

// Without a target or client feature, code that needs no extra crate is still compiled but unused.
#![cfg_attr(not(all(feature = "docker", feature = "kubernetes")), allow(dead_code))]

pub mod agent;
pub mod cli;
pub mod command;
pub mod condition;
#[cfg(feature = "agents")]
pub mod control;
pub mod drill;
pub mod fault;
#[cfg(feature = "docker")]
pub mod image;
/// Image names, the only part of `image` that builds without Docker.
#[cfg(not(feature = "docker"))]
#[path = "image/reference.rs"]
pub mod image;
pub mod notify;
pub mod plan;
pub mod probe;
#[cfg(any(feature = "docker", feature = "kubernetes", feature = "http"))]
mod proxy;
#[cfg(feature = "docker")]
pub mod registry;
pub mod report;
mod runtime;
pub mod scenario;
pub mod secret;
pub mod target;
pub mod workload;

/// The packages that a drill shares with programs that only check histories: `crates/check`.
#[doc(inline)]
pub use firedrill_check::{catalogue, check, history, inventory, parallel, quantity};

/// The built-in system under test, for scenarios that name no other: `crates/store`.
#[doc(inline)]
pub use firedrill_store as store;
