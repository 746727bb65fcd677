//! The privileged containers that mount on a project's volumes, and the removal of their leftover mounts.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::{ContainerSummary, HostConfig};
use bollard::query_parameters::{ListContainersOptionsBuilder, RemoveVolumeOptions};

use crate::agents::agent_container::AgentSpec;
use crate::agents::agent_image;
use crate::agents::helper_container::Helper;
use crate::api::engine::{self, is_anonymous, is_not_found};
use crate::cleanup::removal::remove_helpers;
use crate::discovery::discover::PROJECT;
use crate::error::Error;

/// The label of containers on whose volumes an agent may have mounts.
pub(crate) const LABEL: &str = "firedrill.disks";

/// The container of an agent that mounts: it enters the engine's mount namespace.
pub(crate) fn privileged() -> HostConfig {
    let list = |text: &str| Some(text.split(", ").map(String::from).collect());
    HostConfig {
        // To mount, to stop and inspect the nodes' processes, and to create files for their users.
        cap_add: list(
            "SYS_ADMIN, SYS_CHROOT, SYS_PTRACE, KILL, DAC_OVERRIDE, CHOWN, FOWNER, FSETID, \
             SETUID, SETGID",
        ),
        // Loop devices, their control device, and FUSE.
        device_cgroup_rules: list("b 7:* rw, c 10:237 rw, c 10:229 rw"),
        security_opt: list("no-new-privileges, apparmor=unconfined, label=disable"),
        pid_mode: Some("host".into()),
        userns_mode: Some("host".into()),
        network_mode: Some("none".into()),
        init: Some(false),
        ..AgentSpec::bare()
    }
}

pub(crate) async fn containers(api: &Api, labels: &[&str]) -> Result<Vec<ContainerSummary>, Error> {
    let filters = HashMap::from([("label", labels.to_vec())]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    Ok(engine::containers(api, Some(options)).await?)
}

/// Runs a privileged helper of no run.
pub(crate) async fn run_helper(
    api: &Api,
    binary: &Path,
    run: &str,
    command: Vec<String>,
) -> Result<String, Error> {
    let output = async {
        let image = agent_image::ensure(api, binary, run).await?;
        Helper { run, image: &image, name: "disks", command, host: privileged() }.run(api).await
    };
    let output = output.await;
    remove_helpers(api, run, std::time::Duration::ZERO).await?;
    output
}

/// The volumes of a project on which an agent may have left mounts, with their folders.
pub(crate) async fn volumes_with_mounts(
    api: &Api,
    project: &str,
) -> Result<BTreeMap<String, PathBuf>, Error> {
    let all = containers(api, &[&format!("{PROJECT}={project}"), LABEL]).await?;
    let mut volumes = BTreeMap::new();
    for name in all.into_iter().flat_map(|c| c.mounts).flatten().filter_map(|mount| mount.name) {
        let is_own = is_anonymous(&name) || name.starts_with(&format!("{project}_"));
        if let Ok(volume) = api.inspect_volume(&name).await
            && is_own
        {
            volumes.insert(name, volume.mountpoint.into());
        }
    }
    Ok(volumes)
}

/// Removes such volumes after their containers. If an agent was killed, its mounts prevent that, and a helper removes
/// them first.
pub(crate) async fn remove_volumes(
    api: &Api,
    volumes: BTreeMap<String, PathBuf>,
) -> Result<(), Error> {
    let remove = async |name: &str| api.remove_volume(name, None::<RemoveVolumeOptions>).await;
    let mut busy = vec![];
    for (name, path) in volumes {
        if remove(&name).await.is_err_and(|e| !is_not_found(&e) && !engine::is_already_done(&e)) {
            busy.push((name, path.display().to_string()));
        }
    }
    if busy.is_empty() {
        return Ok(());
    }
    let paths = busy.iter().map(|(_, path)| path.clone());
    let command = ["agent-disks-release".into()].into_iter().chain(paths).collect();
    let run = format!("restore-{:08x}", rand::random::<u32>());
    run_helper(api, Path::new(agent_image::SELF), &run, command).await?;
    for (name, _) in busy {
        remove(&name).await.or_else(|e| if is_not_found(&e) { Ok(()) } else { Err(e) })?;
    }
    Ok(())
}
