//! What drills share with each other and with people: the stop switch, and an entry for each running drill, which also
//! locks its nodes. A drill uses the store of its machine, and that of its engine or namespace.
//!
//! | module | content |
//! |---|---|
//! | `store` | the switch and the entries of one scope |
//! | `machine` | the store in this machine's file system |
//! | `permit` | decides whether a drill may start, and stops it when it no longer may |
//! | `preflight` | the scenario's own questions before a drill |

mod machine;
mod permit;
pub(crate) mod preflight;
mod store;

pub(crate) use permit::{Permit, Rules, release_after_loss};
pub use store::{DrillEntry, Halt, Store};
