//! The kinds of targets, and what each does by itself. Plans and records name a target with a text, which only
//! [`TargetLayout`] writes and reads.
//!
//! A running target hands out its abilities as traits (`firedrill_platform::Target`).

use std::borrow::Borrow;
use std::fmt;

use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

/// The kind of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetKind {
    /// Processes on this machine.
    Local,
    /// Containers in a Docker engine.
    Docker,
    /// Pods in a Kubernetes cluster.
    Kubernetes,
    /// A system that firedrill does not run.
    External,
    /// Several clusters, engines and outside services.
    Sites,
}

impl TargetKind {
    fn parse(name: &str) -> Option<TargetKind> {
        TargetKind::deserialize(StrDeserializer::<Error>::new(name)).ok()
    }

    /// What a target of this kind does by itself.
    pub fn abilities(self) -> Abilities {
        match self {
            TargetKind::Local | TargetKind::External => Abilities::default(),
            TargetKind::Docker | TargetKind::Sites => Abilities {
                has_containers: true,
                has_orchestrator: false,
                occupies_all_nodes: true,
            },
            TargetKind::Kubernetes => Abilities {
                has_containers: true,
                has_orchestrator: true,
                occupies_all_nodes: false,
            },
        }
    }
}

impl fmt::Display for TargetKind {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.pad(match self {
            TargetKind::Local => "local",
            TargetKind::Docker => "docker",
            TargetKind::Kubernetes => "kubernetes",
            TargetKind::External => "external",
            TargetKind::Sites => "sites",
        })
    }
}

/// The abilities of a kind of target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Abilities {
    /// Whether its nodes are containers or pods. Otherwise they are processes that firedrill starts behind its proxies.
    pub has_containers: bool,
    /// Whether controllers replace a node as soon as it ends, and Services route the clients to the nodes.
    pub has_orchestrator: bool,
    /// Whether every node has an agent during a drill, so that no other drill can use any of them.
    pub occupies_all_nodes: bool,
}

impl Abilities {
    /// Whether a crashed process may start again without firedrill. For a container, its restart policy decides.
    pub fn may_restart_crashes(self) -> bool {
        self.has_containers
    }
}

/// The kind of a target, and of each of its sites. Its text is `docker`, or `sites (east: kubernetes, west: docker)`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TargetLayout {
    /// `None`: this version does not know it.
    kind: Option<TargetKind>,
    sites: Vec<(String, TargetKind)>,
}

impl TargetLayout {
    /// `sites`: the name and the kind of each.
    pub fn new(kind: TargetKind, sites: Vec<(String, TargetKind)>) -> TargetLayout {
        TargetLayout { kind: Some(kind), sites }
    }

    /// Reads the name of a target in a plan or a record.
    pub fn parse(name: &str) -> TargetLayout {
        let (kind, list) = name.split_once(" (").unwrap_or((name, ""));
        let mut sites = vec![];
        for site in list.trim_end_matches(')').split(", ") {
            if let Some((name, kind)) = site.split_once(": ")
                && let Some(kind) = TargetKind::parse(kind)
            {
                sites.push((name.into(), kind));
            }
        }
        TargetLayout { kind: TargetKind::parse(kind), sites }
    }

    /// The kind of the whole target.
    pub fn kind(&self) -> Option<TargetKind> {
        self.kind
    }

    /// Whether its nodes are processes on the runner's machine.
    pub fn is_local(&self) -> bool {
        self.kind == Some(TargetKind::Local)
    }

    /// The kind of a node's site, or else that of the whole target. The name of a node starts with that of its site.
    pub fn kind_of(&self, node: &impl Borrow<str>) -> Option<TargetKind> {
        let site = self.sites.iter().find(|(site, _)| {
            node.borrow().strip_prefix(site.as_str()).is_some_and(|rest| rest.starts_with('-'))
        });
        site.map(|(_, kind)| *kind).or(self.kind)
    }

    /// The abilities of the whole target.
    pub fn abilities(&self) -> Abilities {
        self.kind.map(TargetKind::abilities).unwrap_or_default()
    }

    /// The abilities of a node's site, or else those of the whole target.
    pub fn abilities_at(&self, node: &impl Borrow<str>) -> Abilities {
        self.kind_of(node).map(TargetKind::abilities).unwrap_or_default()
    }

    /// Whether controllers replace all these nodes.
    pub fn is_orchestrated(&self, nodes: &[impl Borrow<str>]) -> bool {
        if nodes.is_empty() {
            return self.abilities().has_orchestrator;
        }
        nodes.iter().all(|node| self.abilities_at(node).has_orchestrator)
    }
}

impl fmt::Display for TargetLayout {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Some(kind) = self.kind else { return Ok(()) };
        if kind != TargetKind::Sites {
            return write!(f, "{kind}");
        }
        let sites: Vec<String> =
            self.sites.iter().map(|(name, kind)| format!("{name}: {kind}")).collect();
        write!(f, "{kind} ({})", sites.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_site_has_the_abilities_of_its_kind() {
        let name = "sites (eu-east: kubernetes, west: docker)";
        let layout = TargetLayout::parse(name);
        assert_eq!(layout.to_string(), name);
        let nodes = ["eu-east-db-0", "west-db"];
        assert_eq!(layout.kind_of(&nodes[1]), Some(TargetKind::Docker));
        assert!(layout.is_orchestrated(&nodes[..1]));
        assert!(!layout.is_orchestrated(&nodes) && !layout.is_orchestrated(&nodes[..0]));
        assert!(TargetLayout::parse("kubernetes").is_orchestrated(&nodes[..0]));
    }
}
