//! The helper container that searches or empties volumes and folders.

use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::HostConfig;
use serde_json::json;

use crate::agents::agent_container::{AgentSpec, with_profile};
use crate::agents::agent_image;
use crate::agents::helper_container::Helper;
use crate::api::engine::special_profile;
use crate::error::Error;
use firedrill_agent::folders::{Examined, refuse_mount};
use firedrill_agent::plaintext::Marks;
use firedrill_host::tree;
use firedrill_platform::provider::{backups_in, copies_in};

/// Searches or empties volumes and folders in a helper container. `mounts` are their names and sources.
pub(crate) async fn examine(
    (api, run, image): (&Api, &str, &str),
    mounts: &[(String, String)],
    marks: &Marks,
    destroys: bool,
) -> Result<Examined, Error> {
    let path = |index| format!("/data/{index}");
    let mode = if destroys { "rw" } else { "ro" };
    let binds =
        mounts.iter().zip(0..).map(|((_, source), i)| format!("{source}:{}:{mode}", path(i)));
    let folders: Vec<_> = mounts.iter().zip(0..).map(|((name, _), i)| (name, path(i))).collect();
    let host = HostConfig {
        binds: Some(binds.collect()),
        cap_add: Some(vec!["DAC_OVERRIDE".into(), "FOWNER".into()]),
        network_mode: Some("none".into()),
        ..AgentSpec::bare()
    };
    run_helper((api, run, image), host, json!([folders, marks, destroys])).await
}

/// Searches folders of a running container that have no source to mount, through its first process. `folders` are their
/// names and paths.
pub(crate) async fn search_in_container(
    helper: (&Api, &str, &str),
    container: &str,
    folders: &[(String, String)],
    marks: &Marks,
) -> Result<Examined, Error> {
    let folders: Vec<_> =
        folders.iter().map(|(name, path)| (name, format!("/proc/1/root{path}"))).collect();
    let host = HostConfig {
        pid_mode: Some(format!("container:{container}")),
        cap_add: Some(vec!["DAC_OVERRIDE".into(), "SYS_PTRACE".into()]),
        network_mode: Some("none".into()),
        ..AgentSpec::bare()
    };
    let inspected = crate::api::engine::inspect(helper.0, container).await?;
    let profile = special_profile(inspected.and_then(|found| found.app_armor_profile));
    let host = with_profile(host, profile.as_deref());
    run_helper(helper, host, json!([folders, marks, false])).await
}

async fn run_helper(
    (api, run, image): (&Api, &str, &str),
    host: HostConfig,
    order: serde_json::Value,
) -> Result<Examined, Error> {
    let command = vec!["agent-data".into(), order.to_string()];
    let helper = Helper { run, image, name: "data", command, host };
    let output = helper.run(api).await?;
    serde_json::from_str(&output).map_err(|_| Error::HelperExited { code: 0, output })
}

/// Empties a run's folder of backups or of copies, with a helper if this user may not remove the files of containers.
/// The removal of the run's data reports mounts.
pub(crate) async fn empty_run_folder(api: &Api, run: &str, folder: &Path) -> Result<(), Error> {
    let data = PathBuf::from(format!("firedrill-{run}"));
    let is_of_run = folder.ends_with(backups_in(&data)) || folder.ends_with(copies_in(&data));
    // In the helper, the folder is a mount in any case, and a link is resolved.
    let is_plain = |path: &Path| !path.is_symlink() && refuse_mount(path).is_ok();
    if !is_of_run || !folder.ancestors().take(2).all(is_plain) {
        return Ok(());
    }
    if tree::remove_contents(folder).is_err_and(|left| left.mounts.is_empty()) {
        let image = agent_image::ensure(api, Path::new(agent_image::SELF), run).await?;
        empty(api, run, &image, &folder.to_string_lossy()).await?;
    }
    Ok(())
}

/// Empties a volume or a folder of the engine's machine, which the run has created.
pub(crate) async fn empty(api: &Api, run: &str, image: &str, source: &str) -> Result<(), Error> {
    let host = HostConfig {
        binds: Some(vec![format!("{source}:/data")]),
        cap_add: Some(vec!["DAC_OVERRIDE".into(), "FOWNER".into()]),
        network_mode: Some("none".into()),
        ..AgentSpec::bare()
    };
    let command = vec!["agent-empty".into(), "/data".into()];
    Helper { run, image, name: "data", command, host }.run(api).await.map(drop)
}
