//! The facts about places: the users' regions, their entries, and the links between zones.

use serde::{Deserialize, Serialize};

use super::{Change, Time};
use crate::inventory::{EntryPoint, NodeId, Region};

/// A line of the record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GeographyFact {
    /// See [`Geography::regions`].
    Regions(Vec<Region>),
    /// One of [`Geography::dropped`].
    Dropped(u32, Time),
    /// One of [`Geography::links`].
    Links(Change),
    /// One of [`Geography::entries`].
    Entry(EntryPoint),
    /// One of [`Geography::separate`].
    Separate(String),
    /// One of [`Geography::avoided`].
    Avoided(NodeId),
    /// One of [`Geography::moved_names`].
    MovedName(String),
}

/// All such facts of a run.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct Geography {
    /// The regions. [`Region::of`] gives that of a process.
    pub regions: Vec<Region>,
    /// The operations that found no worker: the position of the region, and when they were due.
    pub dropped: Vec<(u32, Time)>,
    /// The start of the delays between zones, and then their end.
    pub links: Vec<Change>,
    /// The entries that must have all data at the end. The reads of replicas at their servers show it.
    pub entries: Vec<EntryPoint>,
    /// The entries that answered before the first fault, but without the writes of the others.
    pub separate: Vec<String>,
    /// The nodes that firedrill's balancer avoided because they answered with errors.
    pub avoided: Vec<NodeId>,
    /// The host names that changed their addresses, if the clients followed at once.
    pub moved_names: Vec<String>,
}

impl Geography {
    pub(super) fn add(&mut self, fact: GeographyFact) {
        match fact {
            GeographyFact::Regions(all) => self.regions = all,
            GeographyFact::Dropped(region, due) => self.dropped.push((region, due)),
            GeographyFact::Links(change) => self.links.push(change),
            GeographyFact::Entry(entry) => self.entries.push(entry),
            GeographyFact::Separate(name) => self.separate.push(name),
            GeographyFact::Avoided(node) => self.avoided.push(node),
            GeographyFact::MovedName(name) => self.moved_names.push(name),
        }
    }
}
