//! Runs a firedrill subcommand in a helper container from the agent's image, then removes the container.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, HostConfig};
use bollard::query_parameters::{
    LogsOptionsBuilder, RemoveContainerOptionsBuilder, RemoveVolumeOptions, StartContainerOptions,
    WaitContainerOptions,
};
use futures::{StreamExt, TryStreamExt};

use crate::agents::agent_image::create_container;
use crate::api::engine::{inspect, is_anonymous};
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;

/// The subcommand to run, and the container's privileges.
#[derive(Debug)]
pub(crate) struct Helper<'a> {
    /// The run that the container belongs to.
    pub run: &'a str,
    pub image: &'a str,
    /// The part of the container's name that describes its purpose.
    pub name: &'a str,
    pub command: Vec<String>,
    pub host: HostConfig,
}

impl Helper<'_> {
    /// Runs the subcommand and waits for its end. Returns its output, or an error if it failed.
    pub async fn run(self, api: &Api) -> Result<String, Error> {
        let Helper { run, image, name, command, host } = self;
        let body = ContainerCreateBody {
            image: Some(image.to_string()),
            cmd: Some(command),
            host_config: Some(HostConfig { auto_remove: Some(false), ..host }),
            ..ContainerCreateBody::default()
        };
        self::run(api, run, name, body, Duration::MAX).await
    }
}

/// Runs a container of a run until it ends, and removes it. Returns its output. After `limit`, its exit code is -1.
pub(crate) async fn run(
    api: &Api,
    run: &str,
    name: &str,
    body: ContainerCreateBody,
    limit: Duration,
) -> Result<String, Error> {
    let labels = Some(HashMap::from([(RUN_LABEL.to_string(), run.to_string())]));
    let body = ContainerCreateBody { labels, ..body };
    let name = format!("firedrill-{run}-{name}-{:04x}", rand::random::<u16>());

    let id = create_container(api, run, &name, body).await?;
    run_created(api, &id, limit).await
}

/// Like [`run`], for a container that exists.
pub(crate) async fn run_created(api: &Api, id: &str, limit: Duration) -> Result<String, Error> {
    let result = async {
        api.start_container(id, None::<StartContainerOptions>).await?;
        let mut exits = std::pin::pin!(api.wait_container(id, None::<WaitContainerOptions>));
        let Ok(exit) = tokio::time::timeout(limit, exits.next()).await else {
            return Err(Error::HelperExited { code: -1, output: String::new() });
        };
        let code = match exit {
            Some(Ok(_)) | None => 0,
            Some(Err(ApiError::DockerContainerWaitError { code, .. })) => code,
            Some(Err(e)) => return Err(e.into()),
        };
        let log = LogsOptionsBuilder::default().stdout(true).stderr(true).build();
        let log: Vec<_> = api.logs(id, Some(log)).try_collect().await?;
        let logged: String = log.iter().map(ToString::to_string).collect();
        let output = logged.trim().to_string();
        match code {
            0 => Ok(output),
            code => Err(Error::HelperExited { code, output }),
        }
    };
    let result = result.await;
    let _ = remove(api, id).await;
    result
}

/// Removes a container and its anonymous volumes, except those from `VolumesFrom`. The engine's own removal of volumes
/// would delete the data of a replaced node, because it does not count that node as a user of its inherited volumes.
async fn remove(api: &Api, id: &str) -> Result<(), Error> {
    let Some(container) = inspect(api, id).await? else { return Ok(()) };
    let mut volumes = anonymous_volumes(&container);
    let owners = container.host_config.and_then(|host| host.volumes_from).unwrap_or_default();
    for owner in owners {
        match inspect(api, owner.split(':').next().unwrap_or_default()).await? {
            Some(owner) => volumes = &volumes - &anonymous_volumes(&owner),
            None => volumes.clear(), // its successor may have them
        }
    }
    let options = RemoveContainerOptionsBuilder::default().force(true).build();
    api.remove_container(id, Some(options)).await?;
    for volume in volumes {
        api.remove_volume(&volume, None::<RemoveVolumeOptions>).await?;
    }
    Ok(())
}

fn anonymous_volumes(container: &ContainerInspectResponse) -> BTreeSet<String> {
    let names = container.mounts.iter().flatten().filter_map(|mount| mount.name.clone());
    names.filter(|name| is_anonymous(name)).collect()
}
