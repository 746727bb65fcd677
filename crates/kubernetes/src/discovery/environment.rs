//! Reads the variables of a container, with the ConfigMaps and Secrets that they come from, for `firedrill new --from`.
//! It leaves out those that the account may not read.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::api::cluster::Cluster;
use crate::api::secrets::{read_config_map, read_secret};
use firedrill_starter::draft::SecretKey;

/// The fields of the same names in a `Component`.
#[derive(Default)]
pub(super) struct Environment {
    pub env: BTreeMap<String, Option<String>>,
    pub secret_variables: BTreeMap<String, SecretKey>,
    pub secrets: BTreeMap<SecretKey, String>,
}

impl Environment {
    /// `pod` is the specification of the container's pod.
    pub async fn read(cluster: &Cluster, pod: &Value, container: &Value) -> Environment {
        let mut environment = Environment::default();
        for secret in secret_names(pod, container) {
            for (key, value) in read_secret(cluster, secret).await.unwrap_or_default() {
                environment.secrets.insert(SecretKey { secret: secret.into(), key }, value);
            }
        }

        // Later sources replace earlier ones, and `env` comes last.
        for source in items(&container["envFrom"]) {
            let prefix = source["prefix"].as_str().unwrap_or_default();
            if let Some(name) = source["configMapRef"]["name"].as_str() {
                for (key, value) in read_config_map(cluster, name).await.unwrap_or_default() {
                    environment.set(format!("{prefix}{key}"), Some(value));
                }
            }
            let mut keys: Vec<SecretKey> = environment.secrets.keys().cloned().collect();
            keys.retain(|key| source["secretRef"]["name"] == key.secret);
            for key in keys {
                environment.set_secret(format!("{prefix}{}", key.key), key);
            }
        }
        for variable in items(&container["env"]) {
            let Some(name) = variable["name"].as_str().map(String::from) else { continue };
            let source = &variable["valueFrom"];
            if let Some((secret, key)) = name_and_key(&source["secretKeyRef"]) {
                environment.set_secret(name, SecretKey { secret: secret.into(), key: key.into() });
            } else if let Some((map, key)) = name_and_key(&source["configMapKeyRef"]) {
                let mut values = read_config_map(cluster, map).await.unwrap_or_default();
                environment.set(name, values.remove(key));
            } else {
                environment.set(name, variable["value"].as_str().map(String::from));
            }
        }
        environment
    }

    fn set(&mut self, variable: String, value: Option<String>) {
        self.secret_variables.remove(&variable);
        self.env.insert(variable, value);
    }

    fn set_secret(&mut self, variable: String, key: SecretKey) {
        self.set(variable.clone(), None);
        if self.secrets.contains_key(&key) {
            self.secret_variables.insert(variable, key);
        }
    }
}

/// The Secrets in the variables of a container, and in the volumes of its pod.
fn secret_names<'a>(pod: &'a Value, container: &'a Value) -> BTreeSet<&'a str> {
    let of_keys = items(&container["env"]).map(|one| &one["valueFrom"]["secretKeyRef"]["name"]);
    let whole = items(&container["envFrom"]).map(|source| &source["secretRef"]["name"]);
    let mounted = items(&pod["volumes"]).map(|volume| &volume["secret"]["secretName"]);
    of_keys.chain(whole).chain(mounted).filter_map(Value::as_str).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn name_and_key(reference: &Value) -> Option<(&str, &str)> {
    reference["name"].as_str().zip(reference["key"].as_str())
}
