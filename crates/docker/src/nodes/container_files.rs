//! Searches the files of a container that are in no volume: those of its own file system, and those in memory.

use std::collections::BTreeSet;
use std::path::Path;

use bollard::Docker as Api;
use bollard::errors::Error as ApiError;
use bollard::models::{ChangeType, FilesystemChange, HostConfig, MountPoint};
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::TryStreamExt;

use crate::agents::data_helper::search_in_container;
use crate::error::Error;
use crate::nodes::member::{Context, Member};
use firedrill_agent::plaintext::{Goal, Marks, Scan, log_files};

/// How many bytes of one path are read into memory.
const DOWNLOAD_MAX: usize = 1 << 30;
/// Kinds of changes, as the engine's API numbers them.
const MODIFIED: ChangeType = ChangeType::_0;
const ADDED: ChangeType = ChangeType::_1;

impl Member {
    /// Searches the files that it has changed, and its tmpfs mounts. Of a container that is down, it searches only
    /// logs.
    pub(crate) async fn search_own_files(
        &self,
        context: &Context,
        marks: &Marks,
    ) -> Result<Scan, Error> {
        let api = &context.api;
        let container = self.container();
        let found = api.inspect_container(&container, None).await?;
        let is_for_logs = matches!(marks.goal(), Goal::LogFiles(_));
        let mounts = found.mounts.unwrap_or_default();
        let host = found.host_config.unwrap_or_default();
        let is_running = found.state.is_some_and(|state| state.running == Some(true));
        let mut scan = Scan::default();
        if !is_running && !is_for_logs {
            return Ok(scan);
        }
        if is_running {
            let folders: Vec<_> = folders_in_memory(&mounts, host)
                .into_iter()
                .map(|path| (format!("{}:{path}", self.id), path))
                .collect();
            let helper = (api, context.options.run.as_str(), context.image.as_str());
            scan = search_in_container(helper, &container, &folders, marks).await?.scan;
        }

        let changes = api.container_changes(&container).await?.unwrap_or_default();
        for path in paths_to_search(&changes, is_for_logs) {
            if is_mounted(path, &mounts) {
                continue;
            }
            let archive = download(api, &container, path).await?;
            let name = format!("{}:{}", self.id, path.parent().unwrap_or(path).display());
            if archive.len() > DOWNLOAD_MAX {
                scan.skip(&name, "it has more than 1 GiB outside volumes");
            }
            scan.search(marks, name.trim_end_matches('/'), &mut archive.as_slice());
        }
        Ok(scan)
    }
}

/// Returns the folders of a container that are in memory.
fn folders_in_memory(mounts: &[MountPoint], host: HostConfig) -> Vec<String> {
    mounts
        .iter()
        .filter(|mount| mount.source.as_deref().is_none_or(str::is_empty))
        .filter_map(|mount| mount.destination.clone())
        .chain(host.tmpfs.unwrap_or_default().into_keys())
        .chain(["/dev/shm".to_string()])
        .collect()
}

fn is_mounted(path: &Path, mounts: &[MountPoint]) -> bool {
    mounts
        .iter()
        .filter_map(|mount| mount.destination.as_ref())
        .any(|mount| path.starts_with(mount))
}

/// Chooses the added paths to search, and then the modified ones. The engine also lists each folder above a change.
fn paths_to_search(changes: &[FilesystemChange], is_for_logs: bool) -> Vec<&Path> {
    let mut added: BTreeSet<&Path> = BTreeSet::new();
    let mut modified = vec![];
    let mut folders: BTreeSet<&Path> = BTreeSet::new();
    for change in changes {
        let path = Path::new(&change.path);
        if change.kind == ADDED {
            added.insert(path);
        } else if change.kind == MODIFIED {
            modified.push(path);
        }
        folders.extend(path.parent());
    }
    let is_chosen = |path: &&Path| {
        if is_for_logs {
            log_files::has_log_name(path) && !folders.contains(path)
        } else if added.contains(path) {
            // A new folder is read as a whole.
            path.parent().is_none_or(|parent| !added.contains(parent))
        } else {
            !folders.contains(path)
        }
    };
    added.iter().copied().chain(modified).filter(is_chosen).collect()
}

/// Downloads a path of a container as a tar archive, which is empty if the path is gone. Stops as soon as it has more
/// than [`DOWNLOAD_MAX`] bytes.
async fn download(api: &Api, container: &str, path: &Path) -> Result<Vec<u8>, Error> {
    let options =
        DownloadFromContainerOptionsBuilder::default().path(&path.to_string_lossy()).build();
    let mut parts = Box::pin(api.download_from_container(container, Some(options)));
    let mut archive = vec![];
    while archive.len() <= DOWNLOAD_MAX {
        match parts.try_next().await {
            Ok(Some(part)) => archive.extend_from_slice(&part),
            Ok(None) | Err(ApiError::DockerResponseServerError { status_code: 404, .. }) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(archive)
}
