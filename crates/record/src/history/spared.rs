//! What the loss of a zone leaves running there. A fault ends only nodes, while a real loss also ends the other pods
//! and containers of the zone.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use firedrill_text::shorten;

/// How many things a sentence names.
const LISTED_MAX: usize = 5;

/// Something that the nodes call or name, and that is not a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Spared {
    /// The lost zone.
    pub zone: String,
    /// What it is, such as `Deployment db in namespace data`.
    pub name: String,
    /// Whether it is known to run in that zone. Otherwise firedrill could not see where it runs.
    pub is_certain: bool,
    /// How to include it in the drill, with the YAML for that.
    pub remedy: String,
}

impl Spared {
    /// Creates a fact; see the fields.
    pub fn new(zone: &str, name: String, is_certain: bool, remedy: String) -> Spared {
        Spared { zone: zone.into(), name, is_certain, remedy }
    }
}

/// Names these things with their zones, and says how to include them. `None`: there are none.
pub fn describe(all: &[Spared]) -> Option<String> {
    let things: BTreeSet<_> =
        all.iter().map(|one| (!one.is_certain, &one.name, &one.remedy)).collect();
    let describe = |(is_unknown, name, remedy): (bool, &String, &String)| {
        let zones = all.iter().filter(|one| one.name == *name).map(|one| &one.zone);
        let zones = shorten::list(zones.into_iter().collect::<BTreeSet<_>>(), LISTED_MAX);
        format!("{name} {} in {zones} ({remedy})", if is_unknown { "may run" } else { "runs" })
    };
    (!things.is_empty()).then(|| shorten::list(things.into_iter().map(describe), LISTED_MAX))
}
