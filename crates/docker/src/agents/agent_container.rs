//! Starts an agent in a container that shares namespaces with a node, and connects to it over the container's attach
//! stream.
//!
//! An order over that stream takes 0.1 ms, while a new container for each fault would take 95 ms. The end of the stream
//! tells the agent that the runner died.

use std::collections::HashMap;
use std::time::Duration;

use bollard::Docker as Api;
use bollard::container::LogOutput;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{AttachContainerOptionsBuilder, StartContainerOptions};
use futures::StreamExt;

use crate::agents::agent_image::create_container;
use crate::api::engine::force_remove_options;
use crate::error::{Error, describe};
use firedrill_agent::control::{
    AgentConnection, Input, Lines, NODE_LABEL, Protocol, RUN_LABEL, lines,
};

/// The agent to start, and the container that it runs in.
#[derive(Debug, Clone)]
pub(crate) struct AgentSpec {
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

impl AgentSpec {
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

/// Gives an agent's container the AppArmor profile of its node. The default profile allows signals and ptrace only
/// towards processes that have the same one.
pub(crate) fn with_profile(mut host: HostConfig, profile: Option<&str>) -> HostConfig {
    if let Some(profile) = profile {
        host.security_opt.get_or_insert_default().push(format!("apparmor={profile}"));
    }
    host
}

/// Starts an agent.
pub(crate) async fn start<S: Protocol>(
    api: &Api,
    spec: &AgentSpec,
) -> Result<AgentConnection<S>, Error> {
    let id = create(api, spec).await?;
    let connection = async {
        let (lines, input) = attach_and_start(api, &id).await?;
        Ok(AgentConnection::handshake(lines, input, spec.lease).await?)
    };
    let connection: Result<_, Error> = connection.await;
    if connection.is_err() {
        // A container that has started removes itself when it ends. One that never started must be removed here.
        let _ = api.remove_container(&id, Some(force_remove_options())).await;
    }
    connection
}

async fn create(api: &Api, spec: &AgentSpec) -> Result<String, Error> {
    let labels = HashMap::from([
        (RUN_LABEL.to_string(), spec.run.clone()),
        (NODE_LABEL.to_string(), spec.node.clone()),
    ]);
    let lease = format!("{}ms", spec.lease.as_millis());
    let mut command = spec.command.clone();
    command.extend(["--lease".into(), lease]);
    let body = ContainerCreateBody {
        image: Some(spec.image.clone()),
        cmd: Some(command),
        labels: Some(labels),
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        open_stdin: Some(true),
        stdin_once: Some(true),
        host_config: Some(spec.host.clone()),
        ..ContainerCreateBody::default()
    };
    let name = format!("firedrill-{}-{}-{:04x}", spec.run, spec.node, rand::random::<u16>());
    let created = create_container(api, &spec.run, &name, body).await;
    created.map_err(|e| Error::CreateAgent(e.into()))
}

async fn attach_and_start(api: &Api, id: &str) -> Result<(Lines, Input), Error> {
    let options =
        AttachContainerOptionsBuilder::default().stream(true).stdin(true).stdout(true).stderr(true);
    let attached = api.attach_container(id, Some(options.build())).await;
    let attached = attached.map_err(|e| Error::AttachAgent(e.into()))?;
    let started = api.start_container(id, None::<StartContainerOptions>);
    started.await.map_err(|e| Error::StartAgent(e.into()))?;
    // The agent writes only errors to stderr.
    let output = attached.output.map(|chunk| match chunk {
        Ok(LogOutput::StdErr { message }) => {
            Err(String::from_utf8_lossy(&message).trim().to_string())
        }
        Ok(other) => Ok(other.into_bytes()),
        Err(e) => Err(describe(&e)),
    });
    Ok((lines(output), attached.input))
}
