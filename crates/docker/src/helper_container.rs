//! Runs a firedrill subcommand in a helper container from the agent's image, then removes the container.

use std::collections::HashMap;

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{LogsOptionsBuilder, StartContainerOptions, WaitContainerOptions};
use futures::{StreamExt, TryStreamExt};

use super::agent_image::create_container;
use super::engine::force_remove_options;
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;

/// The subcommand to run, and the container's privileges.
#[derive(Debug)]
pub(super) struct Helper<'a> {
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
            labels: Some(HashMap::from([(RUN_LABEL.to_string(), run.to_string())])),
            host_config: Some(HostConfig { auto_remove: Some(false), ..host }),
            ..ContainerCreateBody::default()
        };
        let name = format!("firedrill-{run}-{name}-{:04x}", rand::random::<u16>());

        let id = create_container(api, run, &name, body).await?;
        let result = async {
            api.start_container(&id, None::<StartContainerOptions>).await?;
            let mut exits = std::pin::pin!(api.wait_container(&id, None::<WaitContainerOptions>));
            let code = match exits.next().await {
                Some(Ok(_)) | None => 0,
                Some(Err(ApiError::DockerContainerWaitError { code, .. })) => code,
                Some(Err(e)) => return Err(e.into()),
            };
            let log = LogsOptionsBuilder::default().stdout(true).stderr(true).build();
            let log: Vec<_> = api.logs(&id, Some(log)).try_collect().await?;
            let logged: String = log.iter().map(ToString::to_string).collect();
            let output = logged.trim().to_string();
            match code {
                0 => Ok(output),
                code => Err(Error::HelperExited { code, output }),
            }
        };
        let result = result.await;
        let _ = api.remove_container(&id, Some(force_remove_options())).await;
        result
    }
}
