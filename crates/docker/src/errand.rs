//! Runs a firedrill subcommand in a helper container from the agent's image, then removes the container.

use std::collections::HashMap;

use bollard::Docker as Api;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{LogsOptionsBuilder, StartContainerOptions, WaitContainerOptions};
use futures::{StreamExt, TryStreamExt};

use super::agent_image::create_container;
use super::engine::{removal, words};
use firedrill_agent::control::RUN_LABEL;

/// The subcommand to run, and the container's privileges.
#[derive(Debug)]
pub(super) struct Errand<'a> {
    /// The run that the container belongs to.
    pub run: &'a str,
    pub image: &'a str,
    /// The part of the container's name that describes its purpose.
    pub name: &'a str,
    pub command: Vec<String>,
    pub host: HostConfig,
}

impl Errand<'_> {
    /// Runs the subcommand and waits for its end. Returns its output, or an error if it failed.
    pub async fn go(self, api: &Api) -> Result<String, String> {
        let Errand { run, image, name, command, host } = self;
        let body = ContainerCreateBody {
            image: Some(image.to_string()),
            cmd: Some(command),
            labels: Some(HashMap::from([(RUN_LABEL.to_string(), run.to_string())])),
            host_config: Some(HostConfig { auto_remove: Some(false), ..host }),
            ..ContainerCreateBody::default()
        };
        let name = format!("firedrill-{run}-{name}-{:04x}", rand::random::<u16>());
        let failed = |e: Error| words(&e);
        let id = create_container(api, run, &name, body).await?;
        let ran = async {
            api.start_container(&id, None::<StartContainerOptions>).await.map_err(failed)?;
            let mut ended = std::pin::pin!(api.wait_container(&id, None::<WaitContainerOptions>));
            let code = match ended.next().await {
                Some(Ok(_)) | None => 0,
                Some(Err(Error::DockerContainerWaitError { code, .. })) => code,
                Some(Err(e)) => return Err(failed(e)),
            };
            let log = LogsOptionsBuilder::default().stdout(true).stderr(true).build();
            let log: Vec<_> = api.logs(&id, Some(log)).try_collect().await.map_err(failed)?;
            let said: String = log.iter().map(ToString::to_string).collect();
            let said = said.trim();
            match code {
                0 => Ok(said.to_string()),
                code => Err(format!("it exited with code {code}: {said}")),
            }
        };
        let ran = ran.await;
        let _ = api.remove_container(&id, Some(removal())).await;
        ran
    }
}
