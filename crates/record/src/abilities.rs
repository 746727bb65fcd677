//! What each kind of target does by itself. Planning and judging ask for these abilities, and not for a target's name.
//!
//! A running target hands out its abilities as traits (`firedrill_target::Target`).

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

impl Abilities {
    /// Those of the target that has this name in scenarios, plans and records.
    pub fn of(target: &str) -> Abilities {
        let (has_containers, has_orchestrator, occupies_all_nodes) = match target {
            "docker" => (true, false, true),
            "kubernetes" => (true, true, false),
            _ => (false, false, false),
        };
        Abilities { has_containers, has_orchestrator, occupies_all_nodes }
    }

    /// Whether a crashed process may start again without firedrill. For a container, its restart policy decides.
    pub fn may_restart_crashes(self) -> bool {
        self.has_containers
    }
}
