//! Starts an agent in a container that shares namespaces with a node, and connects to it over the container's attach
//! stream.

use std::collections::HashMap;
use std::time::Duration;

use bollard::Docker as Api;
use bollard::container::LogOutput;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{AttachContainerOptionsBuilder, StartContainerOptions};
use futures::StreamExt;

use super::agent_image::create_container;
use super::engine::{removal, words};
use firedrill_agent::control::{
    AgentConnection, Input, Lines, NODE_LABEL, Protocol, RUN_LABEL, lines,
};

/// The agent to start, and the container that it runs in.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub run: String,
    pub image: String,
    pub lease: Duration,
    /// The node's name.
    pub node: String,
    /// The hidden subcommand to run, and its arguments.
    pub command: Vec<String>,
    /// The node's namespaces that the container joins, and the container's privileges.
    pub host: HostConfig,
}

impl Place {
    /// The base configuration of every agent's container: no capabilities, no new privileges, a read-only file
    /// system.
    pub fn bare() -> HostConfig {
        HostConfig {
            cap_drop: Some(vec!["ALL".into()]),
            security_opt: Some(vec!["no-new-privileges".into()]),
            readonly_rootfs: Some(true),
            auto_remove: Some(true),
            ..HostConfig::default()
        }
    }
}

/// Starts an agent. The error is a message for the user.
pub(super) async fn start<S: Protocol>(
    api: &Api,
    place: &Place,
) -> Result<AgentConnection<S>, String> {
    let id = create(api, place).await?;
    let met = async {
        let (lines, input) = begin(api, &id).await?;
        AgentConnection::handshake(lines, input, place.lease).await.map_err(|e| e.to_string())
    };
    let met = met.await;
    if met.is_err() {
        // A container that has started removes itself when it ends. One that never started must be removed here.
        let _ = api.remove_container(&id, Some(removal())).await;
    }
    met
}

async fn create(api: &Api, place: &Place) -> Result<String, String> {
    let labels = HashMap::from([
        (RUN_LABEL.to_string(), place.run.clone()),
        (NODE_LABEL.to_string(), place.node.clone()),
    ]);
    let lease = format!("{}ms", place.lease.as_millis());
    let mut command = place.command.clone();
    command.extend(["--lease".into(), lease]);
    let body = ContainerCreateBody {
        image: Some(place.image.clone()),
        cmd: Some(command),
        labels: Some(labels),
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        open_stdin: Some(true),
        stdin_once: Some(true),
        host_config: Some(place.host.clone()),
        ..ContainerCreateBody::default()
    };
    let name = format!("firedrill-{}-{}-{:04x}", place.run, place.node, rand::random::<u16>());
    let created = create_container(api, &place.run, &name, body).await;
    created.map_err(|why| format!("cannot create the agent's container: {why}"))
}

async fn begin(api: &Api, id: &str) -> Result<(Lines, Input), String> {
    let options =
        AttachContainerOptionsBuilder::default().stream(true).stdin(true).stdout(true).stderr(true);
    let attached = api.attach_container(id, Some(options.build())).await;
    let attached = attached.map_err(|e| format!("cannot attach to the agent: {}", words(&e)))?;
    let started = api.start_container(id, None::<StartContainerOptions>);
    started.await.map_err(|e| format!("cannot start the agent: {}", words(&e)))?;
    // The agent writes only errors to stderr.
    let said = attached.output.map(|part| match part {
        Ok(LogOutput::StdErr { message }) => {
            Err(String::from_utf8_lossy(&message).trim().to_string())
        }
        Ok(other) => Ok(other.into_bytes()),
        Err(e) => Err(words(&e)),
    });
    Ok((lines(said), attached.input))
}
