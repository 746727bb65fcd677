//! The other managers of an object: a GitOps tool or an operator that reverts changes, and the last one to change it.
//! Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use kube::api::PatchParams;

/// firedrill's name among the field managers of an object.
const OWN_NAME: &str = "firedrill";
/// The tools, each with the starts of its labels, annotations and field managers.
const TOOLS: [(&str, &[&str]); 2] = [
    ("Argo CD", &["argocd.argoproj.io/", "argocd-"]),
    (
        "Flux",
        &[
            "kustomize.toolkit.fluxcd.io/",
            "helm.toolkit.fluxcd.io/",
            "kustomize-controller",
            "helm-controller",
        ],
    ),
];

/// The parameters for a change of a controller.
pub(crate) fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(OWN_NAME.into()), ..PatchParams::default() }
}

/// The tool or the owner that keeps an object in the state that it has declared.
pub(crate) fn reconciler(object: &ObjectMeta) -> Option<String> {
    let keys =
        [&object.labels, &object.annotations].into_iter().flatten().flat_map(|all| all.keys());
    let names = keys.chain(object.managed_fields.iter().flatten().flat_map(|entry| &entry.manager));
    let has = |start: &&str| names.clone().any(|name| name.starts_with(*start));
    let tool =
        TOOLS.iter().find(|(_, starts)| starts.iter().any(has)).map(|(name, _)| name.to_string());
    let owner =
        object.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
    tool.or_else(|| owner.map(|owner| format!("{} {}", owner.kind, owner.name)))
}

/// Names the other field manager that has last changed this field of the object's `spec`.
pub(crate) fn last_manager(object: &ObjectMeta, field: &str) -> Option<String> {
    let has_field = |entry: &&ManagedFieldsEntry| {
        let fields = entry.fields_v1.as_ref();
        fields.is_some_and(|all| all.0["f:spec"].get(format!("f:{field}")).is_some())
            && entry.manager.as_deref() != Some(OWN_NAME)
    };
    // A change through the subresource `scale` has no time, and is then the only owner of `replicas`.
    let last =
        object.managed_fields.iter().flatten().filter(has_field).max_by_key(|entry| &entry.time);
    Some(format!("field manager {}", last?.manager.as_ref()?))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn tools_and_operators_are_recognised() {
        let owner = json!({"apiVersion": "a/v1", "kind": "Redis", "name": "r", "uid": "u", "controller": true});
        for (object, expected) in [
            (json!({"annotations": {"argocd.argoproj.io/tracking-id": "a"}}), Some("Argo CD")),
            (json!({"managedFields": [{"manager": "helm-controller"}]}), Some("Flux")),
            (json!({"ownerReferences": [owner]}), Some("Redis r")),
            (json!({"managedFields": [{"manager": "helm"}], "labels": {"app": "argocd"}}), None),
        ] {
            assert_eq!(reconciler(&from_value(object).unwrap()).as_deref(), expected);
        }
    }

    #[test]
    fn last_other_manager_of_the_field_is_named() {
        let entry = |manager, field: &str, second| json!({"manager": manager, "time": format!("2026-01-01T00:00:0{second}Z"), "fieldsV1": {"f:spec": {field: {}}}});
        let all = [
            entry("argocd-controller", "f:template", 2),
            entry("helm", "f:template", 1),
            entry("firedrill", "f:template", 3),
            entry("keda", "f:replicas", 4),
        ];
        let found = last_manager(&from_value(json!({"managedFields": all})).unwrap(), "template");
        assert_eq!(found.unwrap(), "field manager argocd-controller");
    }
}
