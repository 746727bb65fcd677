//! Code that runs next to a node, and the runner's side of it. It applies conditions and measures its own work. It does
//! not decide which faults to inject, or when.
//!
//! | module | content |
//! |---|---|
//! | [`proxy`] | injects faults into the links between local nodes, in user space |
//! | [`calls`] | injects faults into the calls to dependencies, and records them |
//! | [`disks`] | the agent that owns the nodes' data: power loss, stalled syncs, damaged files |
//! | `copy` | copies the folders of the host for a drill's own Compose project |
//! | `conversation` | the line protocol that all agents speak, with its lease |
//! | `network` | the agent in a node's network namespace: link and DNS faults |
//! | `node_process` | the agent in a node's process namespace: resources, disks, syncs, clocks, pauses |
//! | `relay` | forwards the clients' connections to a Kubernetes Service |
//! | `control` | the runner's side of the agents: sends orders, and proves their effect |
//! | `error` | all errors, and their messages |
//!
//! `copy`, `conversation`, `network`, `node_process`, `relay`, `control` and most of `disks` need the feature `agents`.
//! Only the agents need privileges. They are separate processes, so that each has only those for its own faults.
//!
//! The crate has no `unsafe` code: rustix, nix and tappers make the system calls.

pub mod calls;
#[cfg(feature = "agents")]
pub mod control;
#[cfg(feature = "agents")]
pub mod conversation;
#[cfg(feature = "agents")]
pub mod copy;
pub mod disks;
mod error;
pub mod folders;
#[cfg(feature = "agents")]
pub mod network;
#[cfg(feature = "agents")]
pub mod node_process;
pub mod plaintext;
pub mod proxy;
#[cfg(feature = "agents")]
pub mod relay;

pub use error::{AgentError, KernelOperation};

/// Label of everything that firedrill creates in a container engine or a cluster. The value is the run ID.
pub const RUN_LABEL: &str = "firedrill.run";
