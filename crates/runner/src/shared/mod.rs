//! What drills share with each other and with people: the stop switch, and an entry for each drill, which locks its
//! nodes and lists its lasting changes. A drill uses the store of its machine, and that of its engine or namespace.
//!
//! | module | content |
//! |---|---|
//! | `store` | the switch and the entries of one scope |
//! | `machine` | the store in this machine's file system |
//! | `entry` | what an entry says, and whether its drill is dead |
//! | `registration` | writes the entries of a running drill |
//! | `dead_drills` | reverts the changes in an entry |
//! | `handover` | does so before a new drill |
//! | `permit` | decides whether a drill may start, and stops it when it no longer may |
//! | `preflight` | the scenario's own questions before a drill |

mod dead_drills;
mod entry;
mod handover;
mod machine;
mod permit;
mod registration;
mod store;

pub use dead_drills::{Healed, Healer};
pub use entry::{Change, DrillEntry, State};
pub use handover::HandoverRules;
pub(crate) use handover::restore_nodes;
pub(crate) use permit::{Permit, Rules};
pub(crate) use registration::Registration;
pub use registration::RunEntries;
pub use store::{Halt, Store};
