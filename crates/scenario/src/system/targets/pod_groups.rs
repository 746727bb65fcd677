//! The selections of pods in the Kubernetes target, and the Service or Ingress that its clients use.

use std::collections::BTreeSet;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{DEFAULT_NAMESPACE, Kubernetes};
use crate::error::place::At;

/// Pods of one namespace. Set exactly one of `selector`, `statefulset`, `deployment`, `daemonset` and `pods`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PodSet {
    /// Their namespace. Default: that of the target.
    pub namespace: Option<At<String>>,
    /// Label selector of the pods, such as app=etcd.
    pub selector: Option<At<String>>,
    /// Name of the StatefulSet that manages the pods.
    pub statefulset: Option<At<String>>,
    /// Name of the Deployment that manages the pods.
    pub deployment: Option<At<String>>,
    /// Name of the DaemonSet that manages the pods.
    pub daemonset: Option<At<String>>,
    /// Names of the pods.
    pub pods: Option<At<Vec<String>>>,
    /// The container that runs the node's process. Default: as in the target.
    pub container: Option<String>,
}

impl PodSet {
    /// The kind and the name of the controller that it names.
    pub(crate) fn controller(&self) -> Option<(&'static str, &At<String>)> {
        let PodSet { statefulset, deployment, daemonset, .. } = self;
        let all =
            [("statefulset", statefulset), ("deployment", deployment), ("daemonset", daemonset)];
        all.into_iter().find_map(|(kind, name)| Some((kind, name.as_ref()?)))
    }
}

/// The members of a group: one set of pods, or several. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodGroup(pub Vec<PodSet>);

impl<'de> Deserialize<'de> for PodGroup {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct Sets;
        impl<'de> Visitor<'de> for Sets {
            type Value = PodGroup;
            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("pods, such as {deployment: api}, or a list of such selections")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<PodGroup, A::Error> {
                let sets = Vec::deserialize(SeqAccessDeserializer::new(list))?;
                if sets.is_empty() {
                    Err(de::Error::custom("expected pods, found an empty list"))
                } else {
                    Ok(PodGroup(sets))
                }
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<PodGroup, A::Error> {
                PodSet::deserialize(MapAccessDeserializer::new(map)).map(|set| PodGroup(vec![set]))
            }
        }
        d.deserialize_any(Sets)
    }
}

impl JsonSchema for PodGroup {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "PodGroup".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let set = generator.subschema_for::<PodSet>();
        schemars::json_schema!({ "anyOf": [set, {"type": "array", "minItems": 1, "items": set}] })
    }
}

impl Kubernetes {
    /// The pods that the target selects outside its groups. It may select none.
    pub(crate) fn ungrouped(&self) -> PodSet {
        let Kubernetes { selector, statefulset, deployment, daemonset, pods, container, .. } =
            self.clone();
        PodSet { namespace: None, selector, statefulset, deployment, daemonset, pods, container }
    }

    /// The namespace of a selection.
    pub fn namespace_of<'a>(&'a self, set: &'a PodSet) -> &'a str {
        set.namespace.as_deref().unwrap_or(&self.namespace)
    }

    /// The namespaces that a drill may change. The first one is its own, and gets its jobs: that of the target, unless
    /// this is only the default and has no nodes.
    pub fn namespaces(&self) -> Vec<String> {
        let of_nodes = self.pod_sets().into_iter().map(|(_, set)| self.namespace_of(&set).into());
        let mut all: Vec<_> =
            of_nodes.into_iter().collect::<BTreeSet<String>>().into_iter().collect();
        if self.namespace != DEFAULT_NAMESPACE || all.is_empty() || all.contains(&self.namespace) {
            all.retain(|other| *other != self.namespace);
            all.insert(0, self.namespace.clone());
        }
        all
    }

    /// The first of [`Kubernetes::namespaces`].
    pub fn own_namespace(&self) -> String {
        self.namespaces().swap_remove(0)
    }

    /// All selections, each with its group. Those of groups come first.
    pub fn pod_sets(&self) -> Vec<(Option<&str>, PodSet)> {
        let grouped = self.groups.iter().flat_map(|(name, group)| {
            group.0.iter().map(move |set| (Some(name.as_str()), set.clone()))
        });
        let rest = self.ungrouped();
        let is_set = PodSet { container: None, ..rest.clone() } != PodSet::default();
        grouped.chain(is_set.then_some((None, rest))).collect()
    }
}
