//! The image and the settings with which a pod runs. Pure.

use crate::objects::Pod;
use firedrill_platform::restore_kubernetes::DOWN_SUFFIX;
use firedrill_platform::versions::fingerprint;

/// The annotation of a template and its pods that names the run whose deploy they have.
pub(crate) const DEPLOYED_BY: &str = "firedrill.deployed-by";

/// What the container of a node's process runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PodVersion {
    pub image: String,
    pub pull_policy: Option<String>,
    /// Empty until the container is created.
    pub digest: String,
    /// A hash of its command and its environment.
    pub settings: String,
    /// Its image, command and environment, as in its specification.
    pub fields: serde_json::Value,
    /// See [`DEPLOYED_BY`].
    pub deployed_by: String,
}

impl PodVersion {
    /// Reads the version of the container with this name.
    pub fn read(pod: &Pod, name: &str) -> PodVersion {
        let mut specs = pod.spec.iter().flat_map(|spec| &spec.containers);
        let Some(spec) = specs.find(|container| container.name == name) else {
            return PodVersion::default();
        };
        let mut statuses =
            pod.status.iter().flat_map(|status| &status.container_statuses).flatten();
        let deployed_by = pod.metadata.annotations.as_ref().and_then(|all| all.get(DEPLOYED_BY));
        let image = spec.image.trim_end_matches(DOWN_SUFFIX);
        PodVersion {
            image: image.into(),
            pull_policy: spec.image_pull_policy.clone(),
            digest: statuses
                .find(|status| status.name == name)
                .map(|status| status.image_id.clone())
                .unwrap_or_default(),
            settings: fingerprint(
                format!("{} {} {}", spec.command, spec.args, spec.env).as_bytes(),
            ),
            fields: serde_json::json!({
                "image": image, "command": spec.command, "env": spec.env,
            }),
            deployed_by: deployed_by.cloned().unwrap_or_default(),
        }
    }
}
