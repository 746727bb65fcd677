//! What each kind of target does by itself. Planning and judging ask for these abilities, and not for a target's name.
//!
//! A running target hands out its abilities as traits (`firedrill_target::Target`).

use crate::inventory::NodeId;
use crate::inventory::sites::kind_of_name;
pub use crate::inventory::sites::name_of_sites;

/// The abilities of a kind of target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Abilities {
    /// Whether its nodes are containers or pods. Otherwise they are processes that firedrill starts behind its proxies.
    pub has_containers: bool,
    /// Whether controllers replace a node as soon as it ends, and Services route the clients to the nodes.
    pub has_orchestrator: bool,
    /// Whether every node has an agent during a drill, so that no other drill can use any of them.
    pub occupies_all_nodes: bool,
}

/// The kind of the site of a node, or else the name of the target.
pub fn kind_of<'a>(target: &'a str, node: &NodeId) -> &'a str {
    kind_of_name(target, node.as_str())
}

/// Whether controllers replace all these nodes of a target.
pub fn is_orchestrated(target: &str, nodes: &[NodeId]) -> bool {
    let has_orchestrator = |node| Abilities::of(kind_of(target, node)).has_orchestrator;
    Abilities::of(target).has_orchestrator
        || !nodes.is_empty() && nodes.iter().all(has_orchestrator)
}

impl Abilities {
    /// Those of the target that has this name in scenarios, plans and records.
    pub fn of(target: &str) -> Abilities {
        let (has_containers, has_orchestrator, occupies_all_nodes) = match target {
            "docker" => (true, false, true),
            "kubernetes" => (true, true, false),
            sites if sites.starts_with("sites") => (true, false, true),
            _ => (false, false, false),
        };
        Abilities { has_containers, has_orchestrator, occupies_all_nodes }
    }

    /// Whether a crashed process may start again without firedrill. For a container, its restart policy decides.
    pub fn may_restart_crashes(self) -> bool {
        self.has_containers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_site_has_the_abilities_of_its_kind() {
        let sites = [("eu-east", "kubernetes"), ("west", "docker")];
        let target =
            name_of_sites(sites.into_iter().map(|(name, kind)| (name.into(), kind.into())));
        assert_eq!(target, "sites (eu-east: kubernetes, west: docker)");
        let nodes = ["eu-east-db-0", "west-db"].map(NodeId::from);
        assert!(is_orchestrated(&target, &nodes[..1]));
        assert!(!is_orchestrated(&target, &nodes) && !is_orchestrated(&target, &[]));
        assert!(is_orchestrated("kubernetes", &[]));
    }
}
