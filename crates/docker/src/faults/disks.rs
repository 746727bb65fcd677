//! The drives of the drill's own Compose project. Their agent mounts its file systems on the folders of the volumes,
//! after Compose has created the containers and before it starts them. So anonymous volumes and the files of images
//! work, too.
//!
//! Rejected: volumes with `device: /dev/loopN`. If the agent died, the engine would mount whatever has that number
//! next.

use std::path::Path;
use std::sync::Arc;

use bollard::Docker as Api;
use bollard::models::HostConfig;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;

use crate::agents::agent_container::{self, AgentSpec};
use crate::api::engine::{self, is_anonymous};
use crate::cleanup::leftover;
use crate::cleanup::mounts::{LABEL, containers, privileged, run_helper};
use crate::discovery::discover::{self, PROJECT, SERVICE};
use crate::error::{Error, NodeError};
use crate::nodes::running::RunningTarget;
use crate::{Compose, Options};
use firedrill_agent::control::DiskAgent;
use firedrill_agent::disks::protocol::{Done, Folder, LEASE, Missing, Order, Processes};
use firedrill_platform::TargetError;
use firedrill_platform::disks::Disks;
use firedrill_platform::handle::Handle;
use firedrill_record::inventory::NodeId;

/// The drives of a target.
#[derive(Debug)]
pub(crate) struct Drives {
    pub handle: Arc<Handle<RunningTarget>>,
    pub agent: Mutex<Option<Arc<DiskAgent>>>,
}

fn needs_mounts(options: &Options) -> bool {
    options.drives.values().any(|drive| drive.needs_mount())
}

/// Labels the services of a project, so that its removal knows of the mounts.
pub(crate) fn label(options: &Options, model: &mut Value) {
    if let Some(services) = model["services"].as_object_mut()
        && needs_mounts(options)
    {
        for service in services.values_mut() {
            service["labels"][LABEL] = "true".into();
        }
    }
}

/// The folders of the nodes that have faults of their drives, each with the name of its volume.
async fn folders(
    api: &Api,
    options: &Options,
    (compose, project): (&Compose, &str),
) -> Result<Vec<(String, Folder)>, TargetError> {
    let services = compose.services()?;
    let mut all = containers(api, &[&format!("{PROJECT}={project}")]).await?;
    all.retain(|container| {
        let name = container.labels.as_ref().and_then(|labels| labels.get(SERVICE));
        !services.iter().any(|service| service.is_one_shot && Some(&service.name) == name)
    });
    let mut mounts = vec![];
    for container in all {
        mounts.extend(container.mounts.into_iter().flatten().map(|m| (container.id.clone(), m)));
    }
    let mut folders = vec![];
    let mut shared = None;
    for found in discover::find(api, &options.selector, &options.zones).await? {
        let Some(faults) = options.drives.get(&found.node).copied() else { continue };
        for (container, mount) in &mounts {
            if container.as_ref() != Some(&found.state.container) || mount.rw != Some(true) {
                continue;
            }
            let Some((volume, name)) = mount.name.clone().zip(mount.destination.clone()) else {
                continue;
            };
            let details = api.inspect_volume(&volume).await.map_err(Error::from)?;
            let is_own =
                is_anonymous(&volume) || details.labels.get(PROJECT).is_some_and(|p| p == project);
            // Another container would keep the file system from before a power loss.
            if mounts.iter().filter(|(_, other)| other.name == mount.name).count() > 1 {
                shared = Some((found.node.clone(), name));
            } else if is_own && details.driver == "local" && details.options.is_empty() {
                let node = found.node.clone();
                let path = details.mountpoint.into();
                folders.push((volume, Folder { node, name, path, faults }));
            }
        }
    }
    if !folders.is_empty() {
        return Ok(folders);
    }
    match (shared, options.drives.keys().next()) {
        (_, None) => Ok(folders),
        (Some((node, path)), _) => {
            Err(TargetError::of_node(&node, NodeError::SharedVolume { path }))
        }
        (None, Some(node)) => Err(TargetError::of_node(node, NodeError::NoOwnVolume)),
    }
}

impl Drives {
    /// Starts the agent, and gives it the volumes of the created containers.
    pub async fn attach(
        &self,
        (api, image): (&Api, &str),
        options: &Options,
        project: (&Compose, &str),
    ) -> Result<(), TargetError> {
        let (volumes, mut folders): (Vec<_>, Vec<_>) =
            folders(api, options, project).await?.into_iter().unzip();
        let mut command = vec!["agent-disks".to_string()];
        let mut host = privileged();
        if needs_mounts(options) {
            command.push("--in-container".into());
        } else {
            let mut binds = vec![];
            for (volume, folder) in volumes.iter().zip(&mut folders) {
                folder.path = format!("/data/{}", binds.len()).into();
                binds.push(format!("{volume}:{}", folder.path.display()));
            }
            host = HostConfig {
                binds: Some(binds),
                cap_add: Some(vec!["DAC_OVERRIDE".into()]),
                network_mode: Some("none".into()),
                ..AgentSpec::bare()
            };
        }
        let run = options.run.clone();
        let image = image.into();
        let node = "disks".into();
        let spec = AgentSpec { run, image, lease: LEASE, node, command, host };
        *self.agent.lock() = Some(Arc::new(agent_container::start(api, &spec).await?));
        self.request(Order::Attach(folders)).await.map(drop)
    }
}

impl Disks for Drives {
    fn request(&self, order: Order) -> BoxFuture<'_, Result<Done, TargetError>> {
        Box::pin(async {
            let agent = self.agent.lock().clone().ok_or(TargetError::NotStarted)?;
            if let Order::Trace(nodes) = &order {
                let target = self.handle.up()?;
                for (node, _) in nodes {
                    target.member(node)?.suspend_tracing().await;
                }
            }
            agent.request(order).await.map_err(TargetError::platform)
        })
    }

    fn is_lost(&self) -> bool {
        self.agent.lock().as_ref().is_some_and(|agent| agent.gone.is_cancelled())
    }

    fn processes(&self, node: &NodeId) -> Result<Processes, TargetError> {
        Ok(Processes::InContainer(self.handle.up()?.member(node)?.container()))
    }
}

/// What the engine's machine lacks. `None`: the engine does not answer.
pub(crate) async fn missing(engine: Option<&str>, binary: &Path) -> Option<Missing> {
    let api = engine::connect(engine).await.ok()?;
    let command = vec!["agent-disks-check".into()];
    let output = run_helper(&api, binary, &leftover::planning_name(), command).await;
    let parse = |output: String| {
        serde_json::from_str(&output).map_err(|_| Error::HelperExited { code: 0, output })
    };
    Some(output.and_then(parse).unwrap_or_else(|error| {
        let reason = Some(NodeError::NoPrivilegedHelper(error).to_string());
        Missing { power: reason.clone(), stall: reason }
    }))
}
