//! The parts of a drill that exist while its clients do.

use super::calls::Calls;
use super::commands::CommandRunner;
use super::entries::Entries;
use super::groups::Systems;
use super::protection::Reads;
use super::reconcile::Reconciler;
use super::subscribers::Audience;

/// The clients, and the parts that use or observe them.
pub(super) struct Clients<'a> {
    pub systems: &'a Systems,
    pub reconciler: Reconciler,
    pub commands: CommandRunner<'a>,
    pub audience: Audience<'a>,
    pub calls: Calls<'a>,
    pub reads: Reads<'a>,
    pub entries: Entries<'a>,
}
