//! Finds the workloads of a custom resource, for `firedrill new --from`. It follows their references to their owners,
//! so it needs neither a permission for that resource nor its schema.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};

use crate::api::cluster::Cluster;
use crate::discovery::workloads::{
    FOLLOWER_ROLES, LEADER_ROLES, Workload, is_role, lasting_labels,
};
use crate::error::{Lookup, SetupError};
use firedrill_platform::restore_kubernetes::Kind;

/// The controllers and the pods that an object owns. `kind` is in lower case, such as `clusters.postgresql.cnpg.io` or
/// `cluster`.
pub(super) async fn workloads(
    cluster: &Cluster,
    kind: &str,
    name: &str,
) -> Result<Vec<Workload>, SetupError> {
    let all = ListParams::default();
    let is_named = |owner: &&OwnerReference| owner.name == name && has_kind(owner, kind);
    let mut found = vec![];
    let mut known = BTreeSet::new();

    let pods = cluster.dynamic_api("v1", "Pod", "pods").list(&all).await;
    let pods = pods.map_err(|e| SetupError::Lookup {
        lookup: Lookup::Pods,
        cause: e.into(),
        roles: None,
    })?;
    known.extend(pods.iter().flat_map(custom_owners).map(describe));
    let (own, others): (Vec<_>, Vec<_>) = pods
        .into_iter()
        .filter(|pod| {
            !["Succeeded", "Failed"].iter().any(|end| pod.data["status"]["phase"] == *end)
        })
        .partition(|pod| custom_owners(pod).any(|owner| is_named(&owner)));
    if let Some(owner) = own.first().and_then(|pod| custom_owners(pod).find(is_named)) {
        let Some(selector) = selector(owner, &own, &others) else {
            return Err(SetupError::NoSelector { object: describe(owner) });
        };
        found.push(Workload::of_pods(selector, &own));
    }

    for controller_kind in Kind::ALL {
        // An account may not be allowed to list each kind.
        let Ok(controllers) = cluster.controllers(controller_kind).list(&all).await else {
            continue;
        };
        for controller in controllers {
            known.extend(custom_owners(&controller).map(describe));
            if custom_owners(&controller).any(|owner| is_named(&owner)) {
                found.push(Workload::Controller(controller_kind, controller.name_any()));
            }
        }
    }
    if found.is_empty() {
        return Err(SetupError::NoOwnedPods {
            namespace: cluster.namespace.clone(),
            object: format!("{kind}/{name}"),
            known: known.into_iter().collect(),
        });
    }
    Ok(found)
}

/// The API group of an owner.
fn group(owner: &OwnerReference) -> &str {
    owner.api_version.split_once('/').map_or("", |(group, _)| group)
}

/// The owners of an object that are custom resources. Their API groups have a dot.
fn custom_owners(object: &DynamicObject) -> impl Iterator<Item = &OwnerReference> {
    object.owner_references().iter().filter(|owner| group(owner).contains('.'))
}

/// Names an owner as `--from` takes it.
fn describe(owner: &OwnerReference) -> String {
    format!("{}.{}/{}", owner.kind.to_lowercase(), group(owner), owner.name)
}

/// Whether an owner has this kind, in the singular or the plural, with or without its API group.
fn has_kind(owner: &OwnerReference, kind: &str) -> bool {
    let (resource, named_group) = kind.split_once('.').unwrap_or((kind, group(owner)));
    let singular = owner.kind.to_lowercase();
    let is_same = matches!(resource.strip_prefix(&singular), Some("" | "s" | "es"))
        || singular.strip_suffix('y').is_some_and(|stem| resource == format!("{stem}ies"));
    is_same && named_group == group(owner)
}

/// A selector for an owner's pods in any role that matches none of the `others`. `None`: their labels allow none.
fn selector(
    owner: &OwnerReference,
    own: &[DynamicObject],
    others: &[DynamicObject],
) -> Option<String> {
    let has = |pod: &DynamicObject, (key, value): (&String, &String)| {
        pod.labels().get(key) == Some(value)
    };
    let shared: Vec<_> = lasting_labels(own.first()?)
        .filter(|&label| own.iter().all(|pod| has(pod, label)))
        .filter(|&(key, value)| {
            !is_role((key, value), &LEADER_ROLES) && !is_role((key, value), &FOLLOWER_ROLES)
        })
        .collect();

    // The operator's own labels are enough if one names the owner.
    let mut of_operator = shared.clone();
    of_operator.retain(|(key, _)| {
        key.split_once('/').is_some_and(|(domain, _)| group(owner).ends_with(domain))
    });
    if of_operator.iter().all(|(_, value)| **value != owner.name) {
        of_operator.clear();
    }

    let labels = [of_operator, shared].into_iter().find(|labels| {
        !labels.is_empty() && !others.iter().any(|pod| labels.iter().all(|label| has(pod, *label)))
    })?;
    let labels: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    Some(labels.join(","))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn owner() -> OwnerReference {
        let owner = json!({
            "apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "pg", "uid": "1",
        });
        serde_json::from_value(owner).unwrap()
    }

    fn pod(name: &str, labels: Value) -> DynamicObject {
        serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}})).unwrap()
    }

    #[test]
    fn kind_is_named_as_for_kubectl() {
        for kind in ["clusters.postgresql.cnpg.io", "cluster.postgresql.cnpg.io", "cluster"] {
            assert!(has_kind(&owner(), kind), "{kind}");
        }
        for kind in ["clusters.cluster.x-k8s.io", "poolers", "clusterroles"] {
            assert!(!has_kind(&owner(), kind), "{kind}");
        }
    }

    #[test]
    fn selector_has_no_role_and_matches_no_other_pod() {
        let labels = json!({
            "team": "chat", "cnpg.io/cluster": "pg", "cnpg.io/instanceName": "pg-1",
            "cnpg.io/instanceRole": "primary",
        });
        let own = [pod("pg-1", labels.clone())];
        assert_eq!(selector(&owner(), &own, &[]).unwrap(), "cnpg.io/cluster=pg");
        let pooler = pod("pooler", json!({"cnpg.io/cluster": "pg"}));
        assert_eq!(selector(&owner(), &own, &[pooler]).unwrap(), "cnpg.io/cluster=pg,team=chat");
        assert_eq!(selector(&owner(), &own, &[pod("twin", labels)]), None);
    }
}
