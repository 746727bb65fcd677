//! Keeps a pod down without deleting it: its containers get images with invalid names, which the kubelet cannot start
//! and does not try to pull. No controller replaces such a pod.
//!
//! Invariant: the invalid name is the original with a suffix, so the pod alone is enough to restore it.
//!
//! Only an annotation marks the pod, because the label of a run marks firedrill's own pods. Rejected: a finalizer that
//! keeps a deleted pod terminating. A person's forced deletion would not remove it, and a forgotten one does harm.

use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::api::cluster::is_missing;
use crate::changes::ownership::Mark;
use crate::error::{ChangeError, Subject};
use crate::objects::pod_loss::sidecars;
use crate::objects::{Container, MARK_ANNOTATION, Pod, managers};
use firedrill_platform::restore_kubernetes::DOWN_SUFFIX;

/// The images to invalidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent<'a> {
    /// None. Only asks whether the cluster would allow it for all.
    DryRun,
    /// That of the container with this name.
    Container(&'a str),
    All,
}

/// Invalidates images of the pod with this name and uid.
pub(crate) async fn invalidate(
    pods: &Api<Pod>,
    (name, uid): (&str, &str),
    run: &str,
    extent: Extent<'_>,
) -> Result<(), ChangeError> {
    let found = read(pods, name).await?;
    let Some(pod) = found.filter(|pod| pod.metadata.uid.as_deref() == Some(uid)) else {
        return Ok(());
    };
    let params = PatchParams { dry_run: extent == Extent::DryRun, ..managers::patch_params() };
    let mark = json!({"run": run}).to_string();
    write(pods, name, &params, patch(&pod, extent, DOWN_SUFFIX, Some(mark))).await
}

/// Restores the images of a pod that this run keeps down. Returns whether there was such a pod.
pub(crate) async fn restore(pods: &Api<Pod>, name: &str, run: &str) -> Result<bool, ChangeError> {
    let Some(pod) = read(pods, name).await? else { return Ok(false) };
    let Some(annotations) = &pod.metadata.annotations else { return Ok(false) };
    let owner = Mark::owner(annotations);
    if owner.map_err(|e| ChangeError::Mark(Subject::Pod(name.into()), e))?.as_deref() != Some(run) {
        return Ok(false);
    }
    write(pods, name, &managers::patch_params(), patch(&pod, Extent::All, "", None))
        .await
        .map(|()| true)
}

/// Uses a list, because a drill's role does not allow `get`.
pub(super) async fn read(pods: &Api<Pod>, name: &str) -> Result<Option<Pod>, ChangeError> {
    let listed = pods.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await;
    let listed = listed.map_err(|e| ChangeError::Api(Subject::Pod(name.into()), e.into()))?;
    Ok(listed.into_iter().next())
}

async fn write(
    pods: &Api<Pod>,
    name: &str,
    params: &PatchParams,
    patch: Value,
) -> Result<(), ChangeError> {
    match pods.patch(name, params, &Patch::Strategic(patch)).await {
        Err(e) if !is_missing(&e) => Err(ChangeError::Api(Subject::Pod(name.into()), e.into())),
        _ => Ok(()),
    }
}

/// A patch that gives running containers their original images with this suffix. The API server rejects it if another
/// pod has the name by now.
fn patch(pod: &Pod, extent: Extent, suffix: &str, mark: Option<String>) -> Value {
    let change = |container: &Container| {
        let image = match extent {
            Extent::Container(name) if name != container.name => container.image.clone(),
            _ => container.image.trim_end_matches(DOWN_SUFFIX).to_string() + suffix,
        };
        json!({"name": container.name, "image": image})
    };
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    json!({
        "metadata": {"uid": pod.metadata.uid, "annotations": {MARK_ANNOTATION: mark}},
        "spec": {
            "containers": containers.map(change).collect::<Vec<_>>(),
            "initContainers": pod.spec.iter().flat_map(sidecars).map(change).collect::<Vec<_>>(),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_changes_only_the_containers_that_keep_running() {
        let pod = serde_json::from_value(json!({"spec": {
            "containers": [{"name": "app", "image": "app:1@firedrill-down"}],
            "initContainers": [
                {"name": "migration", "image": "app:1"},
                {"name": "proxy", "image": "proxy@sha256:ab", "restartPolicy": "Always"},
            ],
        }}))
        .unwrap();
        for suffix in [DOWN_SUFFIX, ""] {
            let expected = json!({
                "containers": [{"name": "app", "image": format!("app:1{suffix}")}],
                "initContainers": [{"name": "proxy", "image": format!("proxy@sha256:ab{suffix}")}],
            });
            assert_eq!(patch(&pod, Extent::All, suffix, None)["spec"], expected);
        }
        let of_app = patch(&pod, Extent::Container("app"), DOWN_SUFFIX, None);
        assert_eq!(of_app["spec"]["initContainers"][0]["image"], "proxy@sha256:ab");
    }
}
