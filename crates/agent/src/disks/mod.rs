//! The disk agent: one process for a run, which owns the file systems of the nodes' data.
//!
//! | module | content |
//! |---|---|
//! | [`protocol`] | its orders |
//! | [`mounts`] | finds and removes its mounts, also after its death |
//! | `requirements` | what a machine lacks |
//! | `disk` | the layers of one data folder |
//! | `image` | ext4 on loop devices, whose copy is what a power loss leaves |
//! | `tracer` | holds back syncs before that copy, and stops the nodes during it |
//! | `syncs` | a FUSE layer that stalls syncs |
//! | `files`, `usage`, `damage` | compare, find and change files |
//!
//! Invariant: no call here can stop or change another file system. The agent only unmounts what [`mounts`] recognises.
//!
//! Invariant: the agent never sends a request to its own FUSE layer. If it were killed meanwhile, that thread would
//! wait for ever, and keep the connection open.
//!
//! Rejected: ext4's shutdown ioctl, which stops whichever file system the descriptor is on; a file system that imitates
//! a page cache, which would hide the behaviour of a real one; ptrace for stalls, which misses io_uring.
//!
//! It runs only if a fault needs it, is the same for local nodes and for Docker, and mounts before the nodes start:
//! ext4 on loop devices for power losses, and a FUSE layer above it for stalls. Just before a power loss, it holds back
//! syncs with ptrace.

#[cfg(feature = "agents")]
mod damage;
#[cfg(feature = "agents")]
mod disk;
#[cfg(feature = "agents")]
mod files;
#[cfg(feature = "agents")]
mod image;
pub mod mounts;
pub mod protocol;
#[cfg(feature = "agents")]
mod requirements;
#[cfg(feature = "agents")]
mod serve;
#[cfg(feature = "agents")]
mod syncs;
#[cfg(feature = "agents")]
mod tracer;
#[cfg(feature = "agents")]
mod usage;

#[cfg(feature = "agents")]
pub use {
    requirements::{enter_parent_mounts, missing},
    serve::serve,
};
