//! Names the pods of a selection and their storage, so that a restored copy can be told from its source.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Which;
use crate::api::cluster;
use crate::discovery::discover;
use crate::objects::selection::{PodSelection, PodSelector, PodSource};
use firedrill_platform::Refused;

/// The selected pods, ready or not, and the claims and folders that they can write to.
pub(super) async fn resources(
    which: &Which,
    selection: &PodSelection,
) -> Result<BTreeSet<String>, Refused> {
    let cluster = cluster::connect(which).await?;
    let mut all = BTreeSet::new();
    for PodSource { namespace, selector, .. } in &selection.sources {
        let cluster = cluster.at(namespace);
        let labels = if let PodSelector::Labels(labels) = selector { labels.as_str() } else { "" };
        let pods = discover::list_pods(&cluster, labels, |pod| selector.selects_listed(pod)).await;
        for pod in pods.map_err(|e| Refused::because(crate::error::describe_error(&e)))? {
            let namespace = cluster.namespace();
            let name = pod.metadata.name.unwrap_or_default();
            all.insert(format!(
                "pod {namespace}/{name} ({})",
                pod.metadata.uid.unwrap_or_default()
            ));
            let whole = cluster.dynamic_api("v1", "Pod", "pods").get_opt(&name).await;
            let whole = whole.map_err(|e| Refused::because(crate::error::describe_error(&e)))?;
            all.extend(whole.iter().flat_map(|pod| storage(&pod.data["spec"], namespace)));
        }
    }
    Ok(all)
}

/// The claims and folders that a pod's containers can write to.
fn storage(spec: &Value, namespace: &str) -> Vec<String> {
    fn list(value: &Value) -> impl Iterator<Item = &Value> {
        value.as_array().into_iter().flatten()
    }
    let is_written = |volume: &&Value| {
        let mut mounts =
            list(&spec["containers"]).flat_map(|container| list(&container["volumeMounts"]));
        mounts.any(|mount| mount["name"] == volume["name"] && mount["readOnly"] != true)
    };
    let name = |volume: &Value| {
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
        let folder = volume["hostPath"]["path"].as_str().or(volume["nfs"]["path"].as_str());
        claim
            .map(|claim| format!("claim {namespace}/{claim}"))
            .or(folder.map(|path| format!("folder {path}")))
    };
    list(&spec["volumes"]).filter(is_written).filter_map(name).collect()
}
