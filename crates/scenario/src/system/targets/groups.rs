//! The members of groups, as each target lists them.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{EnvValue, LOCAL_NODES_MAX, Local, Ready};
use crate::error::place::{At, Place};
use crate::values::placeholders::{Part, Template, Variable};
use firedrill_core::store_bug::Bug;
use firedrill_record::inventory::Groups;
use firedrill_text::quantity::Span;

/// The zone of local nodes whose group names none.
const DEFAULT_ZONE: &str = "dc1";

/// Local nodes that run the same program. Without `count`, `zones` and `nodes`, there is one node, which has the name
/// of the group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LocalGroup {
    /// The number of nodes, all in zone dc1. The nodes of group `api` are named api1, api2 and so on. Default: one node
    /// with the group's name.
    pub count: Option<At<u32>>,
    /// The number of nodes in each zone. They are named as with `count`, in the order of the zones' names.
    pub zones: Option<At<BTreeMap<String, u32>>>,
    /// The names of the nodes with their zones, such as {pg1: dc1, pg2: dc2}.
    pub nodes: Option<At<BTreeMap<String, String>>>,
    /// The program to run as a node, with its arguments. Default: the embedded store.
    pub command: Option<Vec<At<Template>>>,
    /// Names of the ports on which a node listens. Default: [client]; for the embedded store, [client, peer]. With
    /// [], a node is ready when it runs.
    pub ports: Option<At<Vec<String>>>,
    /// How a node is written in `{peers}`, which is the node's own group, and in `{peers.GROUP}`. Default: the address
    /// of its first port.
    pub peers: Option<At<Template>>,
    /// Environment variables of each node, in addition to those of the target.
    #[serde(default)]
    pub env: BTreeMap<String, EnvValue>,
    /// Bugs to enable in the embedded store.
    #[serde(default)]
    pub bugs: At<Vec<Bug>>,
    /// When a node counts as ready. Default: when its first port accepts connections, within the target's timeout.
    pub ready: Option<Ready>,
    /// How long a node may take to stop before it is killed. Default: as in the target.
    #[serde(default, deserialize_with = "super::optional_stop_timeout")]
    pub stop_timeout: Option<Span>,
}

impl LocalGroup {
    /// The names of the nodes' ports.
    pub fn ports(&self) -> At<Vec<String>> {
        match (&self.ports, &self.command) {
            (Some(ports), _) => ports.clone(),
            (None, Some(_)) => At::without_place(vec!["client".into()]),
            (None, None) => Local::default().ports,
        }
    }

    /// The names of the nodes, with their zones. More than [`LOCAL_NODES_MAX`] are cut off after the first one.
    fn nodes(&self, group: &str, place: Place) -> At<BTreeMap<String, String>> {
        let zones = match (&self.nodes, &self.zones, &self.count) {
            (Some(nodes), ..) => return nodes.clone(),
            (_, Some(zones), _) => zones.clone(),
            (.., Some(count)) => {
                At { value: [(DEFAULT_ZONE.into(), count.value)].into(), place: count.place }
            }
            (None, None, None) => {
                return At { value: [(group.into(), DEFAULT_ZONE.into())].into(), place };
            }
        };
        let each = zones.iter().flat_map(|(zone, count)| (0..*count).map(move |_| zone.clone()));
        let named = (1..).zip(each).map(|(number, zone)| (format!("{group}{number}"), zone));
        At { value: named.take(LOCAL_NODES_MAX + 1).collect(), place: zones.place }
    }

    /// The group as a target of its own, with the defaults of `parent`.
    fn to_local(&self, name: &str, place: Place, parent: &Local) -> Local {
        let ports = self.ports();
        let first = ports.first().cloned().unwrap_or_default();
        let address = Variable::Address { port: first.clone(), part: Part::Whole };
        let peers = match self.command {
            Some(_) if ports.is_empty() => At::without_place(Variable::Name.into()),
            Some(_) => At::without_place(address.into()),
            None => Local::default().peers,
        };
        let mut ready = self.ready.clone().unwrap_or_else(|| parent.ready.clone());
        if !ready.port.place.is_known() {
            ready.port.value = first;
        }
        Local {
            zones: None,
            nodes: Some(self.nodes(name, place)),
            groups: BTreeMap::new(),
            command: self.command.clone(),
            ports: At { place: ports.place.or(place), ..ports },
            peers: self.peers.clone().unwrap_or(peers),
            env: parent.env.clone().into_iter().chain(self.env.clone()).collect(),
            bugs: self.bugs.clone(),
            ready,
            stop_timeout: self.stop_timeout.unwrap_or(parent.stop_timeout),
        }
    }
}

impl Local {
    /// Each group as a target of its own, with its name. Without groups, the target itself.
    pub fn parts(&self) -> Vec<(Option<&str>, Local)> {
        if self.groups.is_empty() {
            return vec![(None, self.clone())];
        }
        let groups = self.groups.iter();
        groups.map(|(name, g)| (Some(name.as_str()), g.to_local(name, g.place, self))).collect()
    }

    /// The nodes of each group.
    pub fn members(&self) -> Groups {
        let members = |(name, part): (Option<&str>, Local)| {
            Some((name?.to_string(), part.inventory().ids().cloned().collect()))
        };
        self.parts().into_iter().filter_map(members).collect()
    }

    /// The groups that have a port of this name.
    pub fn groups_with_port(&self, port: &str) -> Vec<&str> {
        let groups = self.groups.iter().filter(|(_, g)| g.ports().iter().any(|name| name == port));
        groups.map(|(name, _)| name.as_str()).collect()
    }
}

/// The members of a group: Compose services or nodes by name, or the nodes whose containers have some labels.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
#[schemars(untagged)]
pub enum ContainerGroup {
    /// Names of services or nodes.
    Names(Vec<At<String>>),
    /// Labels of containers.
    Labels(LabelSelector),
}

/// Selects nodes by the labels of their containers.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LabelSelector {
    /// Labels that a container must all have, such as [tier=db].
    pub selector: Vec<String>,
}

impl<'de> Deserialize<'de> for ContainerGroup {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct Members;
        impl<'de> Visitor<'de> for Members {
            type Value = ContainerGroup;
            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a list of services, or labels: {selector: [tier=db]}")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<ContainerGroup, A::Error> {
                let names = Vec::deserialize(SeqAccessDeserializer::new(list))?;
                if names.is_empty() {
                    Err(de::Error::custom("expected services, found an empty list"))
                } else {
                    Ok(ContainerGroup::Names(names))
                }
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ContainerGroup, A::Error> {
                let labels = LabelSelector::deserialize(MapAccessDeserializer::new(map))?;
                if labels.selector.is_empty() {
                    Err(de::Error::custom("expected labels, found an empty list"))
                } else {
                    Ok(ContainerGroup::Labels(labels))
                }
            }
        }
        d.deserialize_any(Members)
    }
}
