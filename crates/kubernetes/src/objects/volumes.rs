//! Tells whether a persistent volume is local to one Kubernetes node. Pure.

use crate::objects::{NodeRequirement, NodeSelectorTerm, PersistentVolume};

/// The label of a Kubernetes node's host name, which may differ from its own name.
const HOST_NAME_LABEL: &str = "kubernetes.io/hostname";

/// Whether a volume that is in use on this Kubernetes node can be used nowhere else. Drivers of local storage have
/// labels of their own, whose value is the name of the Kubernetes node.
pub(crate) fn is_local(volume: &PersistentVolume, machine: &str) -> bool {
    let names_machine = |NodeRequirement { key, operator, values }: &NodeRequirement| {
        operator == "In" && values.len() == 1 && (key == HOST_NAME_LABEL || values[0] == machine)
    };
    let is_of_machine = |term: &NodeSelectorTerm| {
        term.match_expressions.iter().chain(&term.match_fields).any(names_machine)
    };
    let terms = &volume.spec.node_affinity.required.node_selector_terms;
    matches!(&terms[..], [term] if is_of_machine(term))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_volume_of_one_machine_is_local() {
        for (key, values, expected) in [
            (HOST_NAME_LABEL, &["host-1"][..], true),
            ("topology.topolvm.io/node", &["n1"], true),
            (HOST_NAME_LABEL, &["n1", "n2"], false),
            ("topology.kubernetes.io/zone", &["dc1"], false),
        ] {
            let term =
                json!({"matchExpressions": [{"key": key, "operator": "In", "values": values}]});
            let spec = json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}});
            let volume = serde_json::from_value(json!({"spec": spec})).unwrap();
            assert_eq!(is_local(&volume, "n1"), expected, "{key}: {values:?}");
        }
        assert!(!is_local(&PersistentVolume::default(), "n1"));
    }
}
