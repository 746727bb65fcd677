//! Reads the values of Secrets and of ConfigMaps.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::Api;
use kube::api::DynamicObject;

use crate::api::cluster::Cluster;

/// The texts of a Secret by their keys. Leaves out binary values.
pub(crate) async fn read_secret(
    cluster: &Cluster,
    name: &str,
) -> Result<BTreeMap<String, String>, kube::Error> {
    let decode = |(key, value): (String, String)| {
        Some((key, String::from_utf8(STANDARD.decode(value).ok()?).ok()?))
    };
    Ok(read_data(cluster.secrets(), name).await?.into_iter().filter_map(decode).collect())
}

/// The texts of a ConfigMap by their keys.
pub(crate) async fn read_config_map(
    cluster: &Cluster,
    name: &str,
) -> Result<BTreeMap<String, String>, kube::Error> {
    read_data(cluster.config_maps(), name).await
}

async fn read_data(
    api: Api<DynamicObject>,
    name: &str,
) -> Result<BTreeMap<String, String>, kube::Error> {
    let data = api.get(name).await?.data["data"].take();
    Ok(serde_json::from_value(data).unwrap_or_default())
}
