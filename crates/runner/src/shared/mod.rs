//! What drills share with each other and with people: the stop switch, and an entry for each drill, which locks its
//! nodes and lists its lasting changes. A drill uses the store of its machine, and that of its engine or of each
//! of its namespaces.
//!
//! | module | content |
//! |---|---|
//! | `store` | the switch and the entries of one scope |
//! | `machine` | the store in this machine's file system |
//! | `entry` | what an entry says, and whether its drill is dead |
//! | `registration` | writes the entries of a running drill |
//! | `dead_drills` | reverts the changes in an entry |
//! | `handover` | does so before a new drill |
//! | `fences` | the nodes that runbooks have left stopped |
//! | `permit` | decides whether a drill may start, and stops it when it no longer may |
//! | `preflight` | the scenario's own questions before a drill |
//!
//! There is no daemon, so switches and locks are stored at the target (`target::state_store`). Before a drill changes
//! anything, it needs a `Permit`: the calendar, the stop switches, the locks of its nodes, and `preflight`. Its entry
//! mirrors the journal's open changes, so a change is known at the target before it is made, and any machine can revert
//! it. A new drill does that before it is planned, because stopped containers and scaled controllers would change its
//! plan, and again for its permit. Others can write entries, so they are data: only a user's own journal runs commands.

mod dead_drills;
mod entry;
mod fences;
mod handover;
mod machine;
mod permit;
mod registration;
mod store;

pub use dead_drills::{Healed, Healer};
pub use entry::{Change, DrillEntry, State};
pub use fences::Fence;
pub use handover::HandoverRules;
pub(crate) use handover::restore_nodes;
pub(crate) use permit::{Permit, Rules};
pub(crate) use registration::Registration;
pub use registration::RunEntries;
pub use store::{Halt, Store};
