//! The stop switch and the entries of running drills, as labels of empty named volumes. Of an engine's objects, only
//! volumes survive `docker system prune`. Labels cannot change, so an entry is replaced by a new volume.

use std::collections::HashMap;

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::{Volume, VolumeCreateRequest};
use bollard::query_parameters::{ListVolumesOptionsBuilder, RemoveVolumeOptions};
use tokio::sync::OnceCell;

use super::engine;
use firedrill_target::api::describe;
use firedrill_target::state_store::{StateStore, StoreError, Stored};

/// Has [`HALT`], or [`DRILL`] followed by an ID.
const KEY_LABEL: &str = "firedrill.state";
const TEXT_LABEL: &str = "firedrill.text";
const HALT: &str = "halt";
const DRILL: &str = "drill-";

#[derive(Debug)]
pub(super) struct EngineStore {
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
        let (api, old) = (self.api().await?, self.find(|other| other == key).await?);
        if let Some(text) = text {
            let name = Some(format!("firedrill-{key}-{:08x}", rand::random::<u32>()));
            let labels = Some(
                [(KEY_LABEL, key), (TEXT_LABEL, text)].map(|(k, v)| (k.into(), v.into())).into(),
            );
            let request = VolumeCreateRequest { name, labels, ..VolumeCreateRequest::default() };
            api.create_volume(request).await.map_err(store_error)?;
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

    fn entries(&self) -> Stored<'_, Vec<String>> {
        Box::pin(async {
            Ok(self.find(|key| key.starts_with(DRILL)).await?.into_iter().map(text).collect())
        })
    }

    fn set_entry<'a>(&'a self, id: &'a str, text: Option<&'a str>) -> Stored<'a, ()> {
        Box::pin(async move { self.set(&format!("{DRILL}{id}"), text).await })
    }
}
