//! The stop switch and the entries of drills, as labels of empty named volumes. Labels cannot change, so an entry is
//! replaced by a new volume.
//!
//! Pruning spares only what a running container uses. So an idle container holds the volume of the switch. Running
//! drills write their entries again.

use std::collections::HashMap;
use std::path::Path;

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::{
    ContainerCreateBody, HostConfig, RestartPolicy, RestartPolicyNameEnum, Volume,
    VolumeCreateRequest,
};
use bollard::query_parameters::{
    ListVolumesOptionsBuilder, RemoveVolumeOptions, StartContainerOptions,
};
use tokio::sync::OnceCell;

use crate::agents::agent_container::AgentSpec;
use crate::agents::agent_image;
use crate::api::engine;
use crate::cleanup::leftover::HALT;
use crate::cleanup::removal;
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::api::describe;
use firedrill_platform::docker_client::context_of;
use firedrill_platform::state_store::{Fenced, Scope, StateStore, StoreError, Stored};

/// Has [`HALT`], or [`DRILL`] followed by an ID.
const KEY_LABEL: &str = "firedrill.state";
const TEXT_LABEL: &str = "firedrill.text";
const DRILL: &str = "drill-";

#[derive(Debug)]
pub(crate) struct EngineStore {
    engine: Option<String>,
    api: OnceCell<Api>,
}

fn store_error(error: ApiError) -> StoreError {
    match error {
        ApiError::DockerResponseServerError { status_code: 403, .. } => {
            StoreError::Forbidden(describe(&error))
        }
        _ => StoreError::Failed(describe(&error)),
    }
}

impl EngineStore {
    pub fn new(engine: Option<String>) -> EngineStore {
        // The settings of the `docker` command may add certificates to its address.
        let default = engine::find(None).ok().map(|address| address.host);
        let engine = engine.filter(|host| Some(host) != default.as_ref());
        EngineStore { engine, api: OnceCell::new() }
    }

    async fn api(&self) -> Result<&Api, StoreError> {
        let api = self.api.get_or_try_init(|| engine::connect(self.engine.as_deref())).await;
        api.map_err(|error| StoreError::Failed(error.to_string()))
    }

    /// The volumes whose key meets the condition.
    async fn find(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Volume>, StoreError> {
        let options =
            ListVolumesOptionsBuilder::new().filters(&HashMap::from([("label", vec![KEY_LABEL])]));
        let listed = self.api().await?.list_volumes(Some(options.build())).await;
        let mut volumes = listed.map_err(store_error)?.volumes.unwrap_or_default();
        volumes.retain(|volume| volume.labels.get(KEY_LABEL).is_some_and(|key| is_wanted(key)));
        Ok(volumes)
    }

    /// Creates the new volume first, so that the key is never missing.
    async fn set(&self, key: &str, text: Option<&str>) -> Result<(), StoreError> {
        let api = self.api().await?;
        let old = self.find(|other| other == key).await?;
        if let Some(text) = text {
            let name = Some(format!("firedrill-{key}-{:08x}", rand::random::<u32>()));
            let labels = Some(
                [(KEY_LABEL, key), (TEXT_LABEL, text)].map(|(k, v)| (k.into(), v.into())).into(),
            );
            let request = VolumeCreateRequest { name, labels, ..VolumeCreateRequest::default() };
            api.create_volume(request).await.map_err(store_error)?;
        }
        if key == HALT && !old.is_empty() {
            let removal = removal::remove_helpers(api, HALT, std::time::Duration::ZERO);
            removal.await.map_err(|error| StoreError::Failed(error.to_string()))?;
        }
        for volume in old {
            match api.remove_volume(&volume.name, None::<RemoveVolumeOptions>).await {
                Err(error) if !engine::is_not_found(&error) => return Err(store_error(error)),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Starts the container that holds the volume of the switch.
async fn hold(api: &Api, volume: &str) -> Result<(), Error> {
    let restart =
        RestartPolicy { name: Some(RestartPolicyNameEnum::ALWAYS), ..RestartPolicy::default() };
    let body = ContainerCreateBody {
        image: Some(agent_image::ensure(api, Path::new(agent_image::SELF), HALT).await?),
        cmd: Some(vec!["agent-idle".into()]),
        labels: Some([(RUN_LABEL.into(), HALT.into())].into()),
        host_config: Some(HostConfig {
            auto_remove: Some(false),
            binds: Some(vec![format!("{volume}:/halt:ro")]),
            network_mode: Some("none".into()),
            restart_policy: Some(restart),
            ..AgentSpec::bare()
        }),
        ..ContainerCreateBody::default()
    };
    let id = agent_image::create_container(api, HALT, volume, body).await?;
    api.start_container(&id, None::<StartContainerOptions>).await?;
    Ok(())
}

fn text(mut volume: Volume) -> String {
    volume.labels.remove(TEXT_LABEL).unwrap_or_default()
}

impl StateStore for EngineStore {
    fn halt(&self) -> Stored<'_, Option<String>> {
        Box::pin(async { Ok(self.find(|key| key == HALT).await?.pop().map(text)) })
    }

    fn set_halt<'a>(&'a self, text: Option<&'a str>) -> Stored<'a, ()> {
        Box::pin(self.set(HALT, text))
    }

    fn protect_halt(&self) -> Stored<'_, ()> {
        Box::pin(async {
            let Some(volume) = self.find(|key| key == HALT).await?.pop() else { return Ok(()) };
            let held = hold(self.api().await?, &volume.name).await;
            held.map_err(|error| StoreError::Failed(error.to_string()))
        })
    }

    fn pinned(&self) -> Scope {
        if self.engine.as_deref().and_then(context_of).is_some() {
            return Scope::Engine(self.engine.clone()); // its address would lack the certificates
        }
        Scope::Engine(engine::find(self.engine.as_deref()).ok().map(|address| address.host))
    }

    fn is_down<'a>(&'a self, fenced: &'a Fenced) -> Stored<'a, bool> {
        Box::pin(async move {
            let Fenced::Container(name) = fenced else { return Ok(false) };
            let found = engine::inspect(self.api().await?, name).await;
            let found = found.map_err(|error| StoreError::Failed(error.to_string()))?;
            Ok(found.and_then(|container| container.state?.running) == Some(false))
        })
    }

    fn entries(&self) -> Stored<'_, Vec<(String, String)>> {
        let entry = |volume: Volume| {
            Some((volume.labels.get(KEY_LABEL)?.strip_prefix(DRILL)?.to_string(), text(volume)))
        };
        Box::pin(
            async move { Ok(self.find(|_| true).await?.into_iter().filter_map(entry).collect()) },
        )
    }

    fn set_entry<'a>(&'a self, id: &'a str, text: Option<&'a str>) -> Stored<'a, ()> {
        Box::pin(async move { self.set(&format!("{DRILL}{id}"), text).await })
    }
}
