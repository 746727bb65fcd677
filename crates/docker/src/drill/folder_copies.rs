//! Gives the drill's own project its copies of the host's folders.
//!
//! A helper container makes them, because firedrill's user often may not read what containers have written, and the
//! engine may be on another machine. They are in a volume of the project, and so are removed or kept with it. Commands
//! on this machine cannot enter a volume, so for them the copies are in the run's temporary folder.

use std::collections::HashMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::{HostConfig, VolumeCreateRequest};
use serde_json::json;

use crate::Options;
use crate::agents::agent_container::AgentSpec;
use crate::agents::data_helper;
use crate::agents::helper_container::Helper;
use crate::compose::isolate::Isolated;
use crate::discovery::discover::PROJECT;
use crate::error::Error;
use firedrill_agent::copy::Order;
use firedrill_core::secret::files;
use firedrill_core::wait;
use firedrill_platform::provider::{copies_in, copy_in};

/// The name of the volume in its project.
const VOLUME: &str = "firedrill-folders";
/// Where the helper has the originals and the copies.
const ORIGINALS: &str = "/originals";
const COPIES: &str = "/copies";

impl Options {
    /// The folder with the copies, if commands on this machine use them.
    pub(crate) fn visible_copies(&self) -> Option<PathBuf> {
        let (compose, _) = self.compose.as_ref()?;
        compose.sharing.needs_paths.then(|| copies_in(&self.data))
    }
}

/// Copies the folders of a project, and points its mounts at the copies. `image`: that of the agents.
pub(super) async fn create(
    api: &Api,
    options: &Options,
    image: &str,
    project: &str,
    isolated: &mut Isolated,
) -> Result<(), Error> {
    let (source, folder) = match options.visible_copies() {
        Some(folder) => {
            create_private(&options.data, &folder).map_err(Error::CopiesFolder)?;
            (folder.display().to_string(), folder)
        }
        None => create_volume(api, project).await?,
    };

    let folders = &mut isolated.folders;
    let originals: Vec<PathBuf> = folders.copied.iter().cloned().collect();
    let mut binds = vec![format!("{source}:{COPIES}")];
    let mut order = Order { destination: COPIES.into(), ..Order::default() };
    for (number, original) in originals.iter().enumerate() {
        let mounted_at = format!("{ORIGINALS}/{number}");
        binds.push(format!("{}:{mounted_at}:ro", original.display()));
        order.trees.push((mounted_at.into(), copy_in(Path::new(COPIES), original)));
    }
    order.empty = folders.empty().map(|path| copy_in(Path::new(COPIES), path)).collect();

    let command = vec!["agent-copy".into(), json!(order).to_string()];
    let helper =
        Helper { run: &options.run, image, name: "copy", command, host: privileges(binds) };
    let output = wait::announce("the copy of the project's folders".into(), helper.run(api)).await;
    let output = output
        .map_err(|error| Error::NoCopy { originals: originals.clone(), source: error.into() })?;
    let special: Vec<usize> =
        serde_json::from_str(&output).map_err(|_| Error::HelperExited { code: 0, output })?;
    for original in special.into_iter().filter_map(|position| originals.get(position)) {
        folders.copied.remove(original);
    }
    folders.redirect(&mut isolated.model, &folder);
    Ok(())
}

/// The volume with the copies of a project, if it has one.
pub(crate) async fn find_volume(api: &Api, project: &str) -> Option<String> {
    api.inspect_volume(&volume_name(project)).await.ok().map(|volume| volume.name)
}

/// Empties that volume, after the project has stopped. While the engine deletes the files of a volume, it answers no
/// request about any volume, which would stall the drills next to this one.
pub(crate) async fn empty(api: &Api, run: &str, image: &str, volume: &str) {
    if let Err(error) = data_helper::empty(api, run, image, volume).await {
        tracing::debug!("the engine must delete the copies: {error}");
    }
}

fn volume_name(project: &str) -> String {
    format!("{project}_{VOLUME}")
}

/// Creates a folder in the run's temporary one. It keeps other users out, as the originals' parents may do.
fn create_private(data: &Path, folder: &Path) -> std::io::Result<()> {
    files::create_folder(folder)?;
    fs::set_permissions(data, Permissions::from_mode(0o700))
}

/// Returns the volume's name, and its folder on the engine's machine.
async fn create_volume(api: &Api, project: &str) -> Result<(String, PathBuf), Error> {
    let labels = [(PROJECT, project), ("com.docker.compose.volume", VOLUME)];
    let request = VolumeCreateRequest {
        name: Some(volume_name(project)),
        labels: Some(HashMap::from(labels.map(|(key, value)| (key.into(), value.into())))),
        ..VolumeCreateRequest::default()
    };
    let volume = api.create_volume(request).await?;
    Ok((volume.name, volume.mountpoint.into()))
}

/// The helper reads the files of all users, and creates files for them.
fn privileges(binds: Vec<String>) -> HostConfig {
    let capabilities = ["DAC_OVERRIDE", "CHOWN", "FOWNER", "FSETID", "SETFCAP"];
    let mut host = HostConfig {
        binds: Some(binds),
        cap_add: Some(capabilities.map(String::from).into()),
        network_mode: Some("none".into()),
        ..AgentSpec::bare()
    };
    // With SELinux, the alternative would be to change the labels of the originals.
    host.security_opt.get_or_insert_default().push("label=disable".into());
    host
}
