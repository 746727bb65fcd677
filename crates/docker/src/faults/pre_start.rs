//! Runs the hooks `pre_start` of a service before its new container starts, as Compose does: each in a container of its
//! own, with the volumes and the networks of the new one.

use bollard::query_parameters::CreateContainerOptions;
use serde_json::{Value, from_value, json};

use crate::agents::helper_container::run_created;
use crate::api::engine;
use crate::compose::container_copy::Original;
use crate::compose::steps::{items, text, variables};
use crate::error::Error;
use crate::nodes::member::Member;
use crate::nodes::running::RunningTarget;
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::Version;

impl RunningTarget {
    /// Runs the hooks for the new container of a node. Replicas share them: they run for the first one of a version,
    /// and the others wait. Fails with the first hook that fails.
    pub(super) async fn run_pre_start(
        &self,
        member: &Member,
        original: &Original,
        version: &Version,
    ) -> Result<(), Error> {
        let hooks = &original.service["pre_start"];
        let Some(service) = member.service.as_ref().filter(|_| !hooks.is_null()) else {
            return Ok(());
        };
        let replicas = self.members.values().filter(|other| other.service == member.service);
        let mut versions = self.prepared_versions.lock().await;
        let prepared = versions.entry(service.clone()).or_default();
        if replicas.count() > 1 && prepared == version {
            return Ok(());
        }

        let api = &self.context.api;
        let options = &self.context.options;
        let container = json!(engine::inspect(api, &member.container()).await?);
        for hook in items(hooks) {
            let mut body = hook_container(hook, &original.service, &container, version);
            body["Labels"] = json!({RUN_LABEL: options.run});
            let body = from_value(body).map_err(Error::ContainerCopy)?;
            let id = api.create_container(None::<CreateContainerOptions>, body).await?.id;
            for (network, _) in original.networks().into_iter().skip(1) {
                let request = from_value(json!({"Container": id})).map_err(Error::ContainerCopy)?;
                api.connect_network(&network, request).await?;
            }
            run_created(api, &id, options.ready_timeout).await?;
        }
        *prepared = version.clone();
        Ok(())
    }
}

/// The request that creates the container of a hook. `container` is the new one of the service, in the engine's JSON.
fn hook_container(hook: &Value, service: &Value, container: &Value, version: &Version) -> Value {
    let mut env = variables(service);
    env.extend(version.combined().env);
    env.extend(variables(hook));
    let env: Vec<_> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let command: Vec<_> = items(&hook["command"]).filter_map(text).collect();
    json!({
        "Image": text(&hook["image"]).map_or(container["Image"].clone(), Value::from),
        "Cmd": command,
        "Env": env,
        "User": text(&hook["user"]),
        "WorkingDir": text(&hook["working_dir"]),
        "HostConfig": {
            "Privileged": hook["privileged"].as_bool(),
            "VolumesFrom": [container["Id"]],
            "NetworkMode": container["HostConfig"]["NetworkMode"],
        },
    })
}
