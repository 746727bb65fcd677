//! Searches the files of a container that are in no volume: those of its own file system, and those in memory.

use std::collections::BTreeSet;
use std::path::Path;

use bollard::errors::Error as ApiError;
use bollard::models::ChangeType;
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::TryStreamExt;

use crate::agents::data_helper::search_in_container;
use crate::error::Error;
use crate::nodes::member::{Context, Member};
use firedrill_agent::plaintext::{Goal, Marks, Scan, log_files};

/// How many bytes of one path are read into memory.
const DOWNLOAD_MAX: usize = 1 << 30;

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
        let mut scan = Scan::default();
        if found.state.is_some_and(|state| state.running == Some(true)) {
            let in_memory =
                mounts.iter().filter(|mount| mount.source.as_deref().is_none_or(str::is_empty));
            let in_memory = in_memory.filter_map(|mount| mount.destination.clone());
            let paths = in_memory
                .chain(host.tmpfs.unwrap_or_default().into_keys())
                .chain(["/dev/shm".into()]);
            let folders: Vec<_> = paths.map(|path| (format!("{}:{path}", self.id), path)).collect();
            let helper = (api, context.options.run.as_str(), context.image.as_str());
            scan = search_in_container(helper, &container, &folders, marks).await?.scan;
        } else if !is_for_logs {
            return Ok(scan);
        }
        let changes = api.container_changes(&container).await?.unwrap_or_default();
        let of_kind = |kind| {
            changes
                .iter()
                .filter(move |change| change.kind == kind)
                .map(|change| Path::new(&change.path))
        };
        let added: BTreeSet<_> = of_kind(ChangeType::_1).collect();
        let modified = of_kind(ChangeType::_0);
        let folders: BTreeSet<_> =
            changes.iter().filter_map(|change| Path::new(&change.path).parent()).collect();
        let is_mounted = |path: &Path| {
            mounts.iter().flat_map(|mount| &mount.destination).any(|mount| path.starts_with(mount))
        };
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
        for path in
            added.iter().copied().chain(modified).filter(is_chosen).filter(|path| !is_mounted(path))
        {
            let options = DownloadFromContainerOptionsBuilder::default()
                .path(&path.to_string_lossy())
                .build();
            let mut parts = Box::pin(api.download_from_container(&container, Some(options)));
            let mut archive = vec![];
            while archive.len() <= DOWNLOAD_MAX {
                match parts.try_next().await {
                    Ok(Some(part)) => archive.extend_from_slice(&part),
                    Ok(None)
                    | Err(ApiError::DockerResponseServerError { status_code: 404, .. }) => break,
                    Err(error) => return Err(error.into()),
                }
            }
            let name = format!("{}:{}", self.id, path.parent().unwrap_or(path).display());
            if archive.len() > DOWNLOAD_MAX {
                scan.skip(&name, "it has more than 1 GiB outside volumes");
            }
            scan.search(marks, name.trim_end_matches('/'), &mut archive.as_slice());
        }
        Ok(scan)
    }
}
