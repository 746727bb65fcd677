//! Keeps the steps of runbooks away from the zones that are lost. On the real day, nothing would answer there.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::{env, fs, io};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use firedrill_platform::Target;
use firedrill_record::inventory::NodeId;

/// The address that replaces the API server of a lost cluster. Nothing listens there.
pub(super) const LOST_SERVER: &str = "127.0.0.9:1";

const KUBECONFIG: &str = "KUBECONFIG";

#[derive(Default)]
pub(in crate::drill) struct LostZones {
    /// By the ID of their fault.
    losses: Mutex<BTreeMap<u32, Loss>>,
    /// The file in front of `KUBECONFIG`. Later steps keep it, because `kubectl config use-context` writes to it.
    overlay: Mutex<Option<NamedTempFile>>,
}

struct Loss {
    zone: String,
    nodes: Vec<NodeId>,
}

impl LostZones {
    pub fn add(&self, fault: u32, zone: &str, nodes: &[NodeId]) {
        self.losses.lock().insert(fault, Loss { zone: zone.into(), nodes: nodes.into() });
    }

    pub fn remove(&self, fault: u32) {
        self.losses.lock().remove(&fault);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.losses.lock().is_empty()
    }

    /// The lost nodes, each with its zone. `moved`: the current zones of pods, which may have been replaced elsewhere.
    pub(super) fn nodes(&self, moved: &BTreeMap<NodeId, String>) -> BTreeMap<NodeId, String> {
        let mut all = BTreeMap::new();
        for Loss { zone, nodes } in self.losses.lock().values() {
            let lost = nodes.iter().filter(|node| moved.get(*node).is_none_or(|now| now == zone));
            all.extend(lost.map(|node| (node.clone(), zone.clone())));
        }
        all
    }

    /// The names that `kubectl` has for the clusters whose zones are all lost.
    pub(super) fn clusters(&self, target: &dyn Target) -> Vec<String> {
        let Some(platform) = target.orchestrator() else { return vec![] };
        let is_lost = |zone: &String| self.losses.lock().values().any(|loss| loss.zone == *zone);
        let mut all = platform.kubectl_clusters();
        all.retain(|_, zones| zones.iter().all(is_lost));
        all.into_keys().collect()
    }

    /// The environment variables with which `kubectl` cannot reach these clusters. Of several files, the first one that
    /// names a cluster defines it, so no credential is copied.
    pub(super) fn variables(&self, clusters: &[String]) -> io::Result<Vec<(String, OsString)>> {
        let mut overlay = self.overlay.lock();
        let file = match &mut *overlay {
            Some(file) => file,
            None if clusters.is_empty() => return Ok(vec![]),
            none => {
                let file = none.insert(NamedTempFile::with_prefix("firedrill-kubeconfig-")?);
                fs::write(&file, "{apiVersion: v1, kind: Config}")?;
                file
            }
        };
        let mut config: BTreeMap<String, Value> =
            serde_yaml::from_str(&fs::read_to_string(&file)?).map_err(io::Error::other)?;
        let server = format!("https://{LOST_SERVER}");
        let entry = |name| json!({"name": name, "cluster": {"server": server}});
        // A step may have added clusters, as `aws eks update-kubeconfig` does.
        let listed = config.get("clusters").and_then(Value::as_array).into_iter().flatten();
        let added = listed.filter(|cluster| {
            cluster["cluster"]["server"] != server
                && !clusters.iter().any(|name| cluster["name"] == *name)
        });
        let all = clusters.iter().map(entry).chain(added.cloned()).collect();
        config.insert("clusters".into(), all);
        fs::write(&file, json!(config).to_string())?;

        let files = [file.path().into()].into_iter().chain(kubeconfig_files());
        Ok(vec![(KUBECONFIG.into(), env::join_paths(files).map_err(io::Error::other)?)])
    }
}

/// The files that `kubectl` reads.
fn kubeconfig_files() -> Vec<PathBuf> {
    match env::var_os(KUBECONFIG) {
        Some(list) if !list.is_empty() => env::split_paths(&list).collect(),
        _ => env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect::<Vec<_>>(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_that_a_step_has_added_stays() {
        let zones = LostZones::default();
        let servers = |lost: &[String]| {
            zones.variables(lost).unwrap();
            let text = fs::read_to_string(zones.overlay.lock().as_ref().unwrap()).unwrap();
            let config: Value = serde_json::from_str(&text).unwrap();
            let all = config["clusters"].as_array().unwrap().iter();
            all.map(|one| one["cluster"]["server"].as_str().unwrap().to_string())
                .collect::<Vec<_>>()
        };
        let hidden = format!("https://{LOST_SERVER}");
        assert_eq!(servers(&["east".into()]), [hidden.as_str()]);
        let written = "clusters:\n- {name: east, cluster: {server: 'https://east'}}\n\
                       - {name: west, cluster: {server: 'https://west'}}";
        fs::write(zones.overlay.lock().as_ref().unwrap(), written).unwrap();
        assert_eq!(servers(&["east".into()]), [&hidden, "https://west"]);
        assert_eq!(servers(&[]), ["https://west"]);
    }
}
