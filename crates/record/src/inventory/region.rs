//! Where users are, and where they enter the system.

use serde::{Deserialize, Serialize};

use super::NodeId;

/// A place with users. It is outside all zones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Region {
    /// Its name.
    pub name: String,
    /// The entries that its users try, in order.
    pub entries: Vec<EntryPoint>,
}

impl Region {
    /// Creates a region.
    pub fn new(name: String, entries: Vec<EntryPoint>) -> Region {
        Region { name, entries }
    }

    /// The region of the process, publisher or subscriber with this number. They take turns.
    pub fn of(all: &[Region], number: u32) -> Option<&Region> {
        all.get((number as usize).checked_rem(all.len())?)
    }

    /// The entries of all regions, each once.
    pub fn all_entries(all: &[Region]) -> Vec<&EntryPoint> {
        let mut entries: Vec<_> = all.iter().flat_map(|region| &region.entries).collect();
        entries.sort_by_key(|entry| &entry.name);
        entries.dedup();
        entries
    }
}

/// A way into the system: the workload's nodes in a zone, or a URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EntryPoint {
    /// The zone or the URL.
    pub name: String,
    /// Its servers, as operations name them. A URL is its own only server.
    pub servers: Vec<NodeId>,
}

impl EntryPoint {
    /// Creates an entry.
    pub fn new(name: impl Into<String>, servers: Vec<NodeId>) -> EntryPoint {
        EntryPoint { name: name.into(), servers }
    }

    /// An entry whose only server has its name.
    pub fn single(name: &str) -> EntryPoint {
        EntryPoint::new(name, vec![name.into()])
    }

    /// Whether this name of an entry or of a server is a URL.
    pub fn is_url(name: &str) -> bool {
        name.contains("://")
    }
}
