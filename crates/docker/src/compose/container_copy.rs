//! The configuration of a container that replaces another one, as `compose up` would create it. Pure.
//!
//! Rejected: running Compose. It replaces all containers of a service together, and gives a single new one another
//! number and empty anonymous volumes.

use serde_json::{Map, Value, json};

use crate::api::engine::is_anonymous;
use crate::compose::steps::{InlineFile, items};
use firedrill_core::condition::Release;

/// The settings that a container inherits from its image, each with the keys by which a service sets it. An
/// `entrypoint` also discards the image's command.
const INHERITED: [(&str, &[&str]); 6] = [
    ("Cmd", &["command", "entrypoint"]),
    ("Entrypoint", &["entrypoint"]),
    ("User", &["user"]),
    ("WorkingDir", &["working_dir"]),
    ("Healthcheck", &["healthcheck"]),
    ("StopSignal", &["stop_signal"]),
];

/// A node before its first replacement, in the engine's JSON.
#[derive(Debug)]
pub(crate) struct Original {
    pub container: Value,
    /// The `Config` of its image.
    pub image: Value,
    /// Its service in the Compose model.
    pub service: Value,
    /// The files that Compose has copied into it.
    pub files: Vec<InlineFile>,
}

impl Original {
    /// The request that creates the container. `previous` is the ID of the container whose volumes it takes over.
    pub fn with(&self, release: &Release, previous: &str) -> Value {
        let mut body = self.container["Config"].clone();
        body["Image"] = release.image.clone().map_or(self.container["Image"].clone(), Value::from);
        if release.image.is_some() {
            self.remove_inherited(&mut body);
        }
        if let Some(command) = &release.command {
            body["Cmd"] = json!(command);
        }
        let kept = items(&body["Env"])
            .filter_map(Value::as_str)
            .filter(|entry| !release.env.contains_key(name_of(entry)));
        let added = release.env.iter().map(|(name, value)| format!("{name}={value}"));
        body["Env"] = kept.map(String::from).chain(added).collect();
        if self.is_own_id(&body["Hostname"]) {
            body["Hostname"] = Value::Null;
        }
        let mut host = self.container["HostConfig"].clone();
        let has_anonymous = items(&self.container["Mounts"])
            .any(|mount| mount["Name"].as_str().is_some_and(is_anonymous));
        // A volume that is mounted by its name would outlast the removal of its container.
        if has_anonymous || items(&host["VolumesFrom"]).next().is_some() {
            let is_kept = |mount: &&Value| {
                mount["Type"] != "volume"
                    || mount["Source"].as_str().is_some_and(|name| !name.is_empty())
            };
            host["Mounts"] = items(&host["Mounts"]).filter(is_kept).cloned().collect();
            host["VolumesFrom"] = json!([previous]);
        }
        body["HostConfig"] = host;
        // Engines before version 25 create a container with only one network.
        body["NetworkingConfig"] =
            json!({"EndpointsConfig": self.networks().into_iter().take(1).collect::<Map<_, _>>()});
        body
    }

    /// Leaves only what the service sets, so that the new image provides the rest.
    fn remove_inherited(&self, body: &mut Value) {
        for (setting, keys) in INHERITED {
            if keys.iter().all(|key| self.service[key].is_null()) {
                body[setting] = Value::Null;
            }
        }
        let is_own = |entry: &&Value| {
            let is_set = entry
                .as_str()
                .is_some_and(|entry| !self.service["environment"][name_of(entry)].is_null());
            is_set || !items(&self.image["Env"]).any(|other| other == *entry)
        };
        body["Env"] = items(&body["Env"]).filter(is_own).cloned().collect();
        if let Some(labels) = body["Labels"].as_object_mut() {
            // Compose also puts its own labels on the images that it builds.
            labels.retain(|name, value| {
                name.starts_with("com.docker.compose.")
                    || !self.service["labels"][name].is_null()
                    || self.image["Labels"][name] != *value
            });
        }
    }

    /// Whether the engine has derived this name from the container's ID.
    fn is_own_id(&self, name: &Value) -> bool {
        name.as_str().is_some_and(|name| {
            self.container["Id"].as_str().and_then(|id| id.get(..12)) == Some(name)
        })
    }

    /// Its networks with the settings of its endpoints, the main one first.
    pub fn networks(&self) -> Vec<(String, Value)> {
        let all = self.container["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
        let endpoint = |(name, old): (&String, &Value)| {
            let aliases: Vec<_> =
                items(&old["Aliases"]).filter(|alias| !self.is_own_id(alias)).collect();
            let mut settings = json!({"Aliases": aliases});
            for key in ["IPAMConfig", "Links", "DriverOpts"] {
                settings[key] = old[key].clone();
            }
            (name.clone(), settings)
        };
        let mut all: Vec<_> = all.map(endpoint).collect();
        all.sort_by_key(|(name, _)| self.container["HostConfig"]["NetworkMode"] != **name);
        all
    }
}

fn name_of(variable: &str) -> &str {
    variable.split('=').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn original() -> Original {
        let container = json!({
            "Id": "0123456789abcdef", "Image": "sha256:old",
            "Config": {"Hostname": "0123456789ab", "Cmd": ["serve"], "User": "app", "Image": "app:1",
                "Env": ["VERSION=1", "PORT=80", "MODE=a"], "Labels": {"built": "today", "zone": "a"}},
            "HostConfig": {"NetworkMode": "front", "Mounts": [{"Type": "volume", "Target": "/data"}]},
            "Mounts": [{"Name": "a".repeat(64)}],
            "NetworkSettings": {"Networks": {"back": {}, "front": {"Aliases": ["api", "0123456789ab"]}}},
        });
        let image = json!({"Env": ["VERSION=1", "PORT=80"], "Labels": {"built": "today"}});
        Original {
            container,
            image,
            files: vec![],
            service: json!({"user": "app", "environment": {"PORT": "80"}}),
        }
    }

    #[test]
    fn new_image_provides_what_the_service_does_not_set() {
        let release = serde_json::from_value(json!({"image": "app:2", "env": {"MODE": "b"}}));
        let body = original().with(&release.unwrap(), "previous");
        assert_eq!((&body["Cmd"], &body["User"]), (&Value::Null, &json!("app")));
        assert_eq!(
            (&body["Env"], &body["Labels"]),
            (&json!(["PORT=80", "MODE=b"]), &json!({"zone": "a"}))
        );
        assert_eq!(body["HostConfig"]["Mounts"], json!([]));
        assert_eq!(body["HostConfig"]["VolumesFrom"], json!(["previous"]));
        assert_eq!(body["NetworkingConfig"]["EndpointsConfig"]["front"]["Aliases"], json!(["api"]));
    }

    #[test]
    fn rollback_uses_the_image_that_ran_even_if_its_tag_has_moved() {
        let body = original().with(&Release::default(), "previous");
        assert_eq!((&body["Image"], &body["Cmd"]), (&json!("sha256:old"), &json!(["serve"])));
        assert_eq!((&body["Hostname"], &body["Env"][0]), (&Value::Null, &json!("VERSION=1")));
    }
}
