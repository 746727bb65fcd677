//! Decides which folders and files of the host the drill copies, and points the services' mounts at the copies.
//!
//! All copies are below one folder, at the absolute paths of their originals. So mounts that overlap on the host
//! overlap in the same way in the drill.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use serde_json::{Map, Value};

use super::mount::{self, Mount};
use crate::api::used_resources::UsedResources;
use crate::error::ProjectError;
use firedrill_platform::provider::copy_in;

/// The folders with the host's devices and sockets, and the places in them where users keep data.
const SYSTEM_FOLDERS: [&str; 5] = ["/dev", "/proc", "/sys", "/run", "/var/run"];
const DATA_IN_SYSTEM_FOLDERS: [&str; 3] = ["/dev/shm/", "/run/media/", "/run/desktop/"];

/// What a scenario says about the host's folders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sharing {
    /// The paths of `share_folders`, [resolved](resolve).
    pub shared: Vec<PathBuf>,
    /// Whether commands on this machine use the copies.
    pub needs_paths: bool,
}

/// The writable folders and files of the host that a project mounts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HostFolders {
    /// Those that the drill does not share, also if they are missing, each with a service that mounts it.
    pub replaced: BTreeMap<PathBuf, String>,
    /// The outermost of those that exist. Each gets a copy.
    pub copied: BTreeSet<PathBuf>,
    /// The missing ones that become empty folders among the copies. The other missing ones become volumes.
    pub created: BTreeSet<PathBuf>,
    /// The paths of `share_folders` that the project can write to, each with such a service.
    pub shared: BTreeMap<PathBuf, String>,
    /// Whether the engine runs on this machine, so that the paths can be inspected.
    is_local: bool,
}

/// The absolute path without links, as far as it exists.
pub(crate) fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in std::path::absolute(path).unwrap_or_else(|_| path.into()).components() {
        if part == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(part);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

/// The path on the host of a mount's source, which has each `$` twice.
pub(crate) fn host_path(mount: &Mount, is_local: bool) -> PathBuf {
    let path = PathBuf::from(mount.source.replace("$$", "$"));
    if is_local { resolve(&path) } else { path }
}

/// The mounts of the host's paths in a service.
pub(crate) fn binds(service: &Value) -> impl Iterator<Item = Mount> {
    let mounts = service["volumes"].as_array().into_iter().flatten();
    mounts.filter_map(Mount::parse).filter(|mount| mount.is_folder)
}

/// Whether a path is or holds sockets or devices, which cannot be copied.
fn is_special(path: &Path, is_local: bool) -> bool {
    let is_data = DATA_IN_SYSTEM_FOLDERS.iter().any(|it| path.to_string_lossy().starts_with(it));
    SYSTEM_FOLDERS.iter().any(|folder| path.starts_with(folder)) && !is_data
        || is_local && path.metadata().is_ok_and(|found| !found.is_dir() && !found.is_file())
}

impl HostFolders {
    /// Sorts the writable mounts of these services. Fails if a running container writes to one of them.
    pub fn find(
        services: &Map<String, Value>,
        sharing: &Sharing,
        used_resources: &UsedResources,
        is_local: bool,
    ) -> Result<HostFolders, ProjectError> {
        let mut folders = HostFolders { is_local, ..HostFolders::default() };
        let mut existing = BTreeSet::new();
        let mut missing = BTreeSet::new();
        for (service, raw) in services {
            for mount in binds(raw).filter(|mount| mount.writable) {
                let path = host_path(&mount, is_local);
                if is_special(&path, is_local) {
                    continue;
                }
                let is_missing = is_local && path.try_exists().is_ok_and(|exists| !exists);
                if !is_missing {
                    refuse_if_written(service, &path, used_resources, is_local)?;
                }
                let overlaps = |it: &&PathBuf| it.starts_with(&path) || path.starts_with(it);
                for shared in sharing.shared.iter().filter(overlaps) {
                    folders.shared.entry(shared.clone()).or_insert_with(|| service.clone());
                }
                if folders.is_shared(&path) {
                    continue;
                }
                if path.parent().is_none() {
                    return Err(ProjectError::WritesRoot { service: service.clone() });
                }
                if !is_missing {
                    existing.insert(path.clone());
                } else if mount.creates {
                    missing.insert(path.clone());
                }
                folders.replaced.entry(path).or_insert_with(|| service.clone());
            }
        }

        let is_inner = |path: &Path| path.ancestors().skip(1).any(|it| existing.contains(it));
        folders.copied = existing.iter().filter(|path| !is_inner(path)).cloned().collect();
        missing.retain(|path| sharing.needs_paths || is_inner(path));
        folders.created = missing;
        Ok(folders)
    }

    /// Whether the drill uses the original of a path.
    pub fn is_shared(&self, path: &Path) -> bool {
        path.ancestors().any(|folder| self.shared.contains_key(folder))
    }

    /// Whether a path has a counterpart among the copies.
    pub fn has_copy(&self, path: &Path) -> bool {
        let is_copy = |folder: &Path| self.copied.contains(folder) || self.created.contains(folder);
        !self.is_shared(path) && path.ancestors().any(is_copy)
    }

    /// The folders among the copies that get no contents: missing ones, and those that their shared original hides.
    pub fn empty(&self) -> impl Iterator<Item = &PathBuf> {
        let is_hidden = |path: &&PathBuf| {
            self.is_local && !path.is_file() && path.parent().is_some_and(|it| self.has_copy(it))
        };
        self.created.iter().chain(self.shared.keys().filter(is_hidden))
    }

    /// Tells the user what the drill does with the folders.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = vec![];
        if !self.copied.is_empty() {
            let paths: Vec<_> = self.copied.iter().map(|path| path.display().to_string()).collect();
            notes.push(format!("the drill uses its own copy of {}", paths.join(", ")));
        }
        for (path, service) in &self.shared {
            notes.push(format!("service {service} writes to your own {}", path.display()));
        }
        notes
    }

    /// Points the mounts of a model at the copies in the folder `copies` of the engine's machine.
    pub fn redirect(&self, model: &mut Value, copies: &Path) {
        let services = model["services"].as_object_mut().into_iter().flat_map(Map::values_mut);
        for mounts in services.filter_map(|service| service.get_mut("volumes")?.as_array_mut()) {
            let targets: Vec<PathBuf> = mounts.iter().filter_map(mount::target).collect();
            let mut added = vec![];
            for value in mounts.iter_mut() {
                let Some(mount) = Mount::parse(value).filter(|it| it.is_folder) else { continue };
                let path = host_path(&mount, self.is_local);
                if is_special(&path, self.is_local) {
                    continue;
                }
                added.extend(self.inner_mounts(&mount, &path, &targets, copies));
                if self.has_copy(&path) {
                    mount::set_source(value, &escaped(&copy_in(copies, &path)));
                }
            }
            mounts.extend(added);
        }
    }

    /// The further mounts that a mount of `path` needs: shared folders inside a copy, or else copies inside an
    /// original. `targets`: those of all mounts of its service.
    fn inner_mounts(
        &self,
        mount: &Mount,
        path: &Path,
        targets: &[PathBuf],
        copies: &Path,
    ) -> Vec<Value> {
        let mut inner: Vec<(&PathBuf, PathBuf)> = vec![];
        if !self.has_copy(path) {
            inner.extend(self.copied.iter().map(|copied| (copied, copy_in(copies, copied))));
        }
        let is_in_copy = |shared: &&PathBuf| shared.parent().is_some_and(|it| self.has_copy(it));
        inner.extend(self.shared.keys().filter(is_in_copy).map(|it| (it, it.clone())));

        let outer = Path::new(&mount.target);
        let mode = if mount.writable { "rw" } else { "ro" };
        let mut added = vec![];
        for (original, source) in inner {
            let Ok(rest) = original.strip_prefix(path) else { continue };
            let target = outer.join(escaped(rest));
            let hides = |other: &PathBuf| target.starts_with(other) && !outer.starts_with(other);
            if original != path && !targets.iter().any(hides) {
                added.push(format!("{}:{}:{mode}", escaped(&source), target.display()).into());
            }
        }
        added
    }
}

/// A path as the model has it.
fn escaped(path: &Path) -> String {
    path.to_string_lossy().replace('$', "$$")
}

/// A copy of data that is being written may be inconsistent, and a shared folder would have two writers.
fn refuse_if_written(
    service: &str,
    path: &Path,
    used_resources: &UsedResources,
    is_local: bool,
) -> Result<(), ProjectError> {
    let Some(writer) = used_resources.writer(path, is_local) else { return Ok(()) };
    Err(ProjectError::PathInUse {
        service: service.into(),
        path: path.into(),
        container: writer.container.clone(),
        project: writer.project.clone(),
    })
}
