//! Inspects running containers while planning. It finds faults that would affect more than the node, and other
//! containers that use the node's storage.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::{ContainerInspectResponse, MountPoint, MountType, SystemInfo};
use bollard::query_parameters::InspectContainerOptions;

use super::discover::{self, Which, Zones};
use super::engine::{self, words};
use super::left::{others, same};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Condition, Life};
use firedrill_target::TargetError;

/// Symbolic links in most images, and their targets.
const LINKS: [(&str, &str); 2] = [("/var/run", "/run"), ("/var/lock", "/run/lock")];
/// Folders that the engine mounts into each container.
const SYSTEM: [&str; 3] = ["/dev", "/proc", "/sys"];

/// Explains why a container must not end if the engine would then remove it.
pub(super) fn removed_at_end(container: &str) -> String {
    format!(
        "container {container} was started with `--rm`: when its process ends, the engine removes \
         it and its anonymous volumes; start it without `--rm`"
    )
}

/// Explains why a folder's file system must not be filled.
pub(super) fn not_filled(folder: &str, why: &str) -> String {
    format!(
        "{folder} cannot be filled: {why}, so other containers would also run out of space; mount \
         a separate file system of limited size there, such as a tmpfs"
    )
}

/// The containers of a drill's nodes, as the engine reports them.
#[derive(Debug)]
pub struct Survey {
    nodes: BTreeMap<NodeId, Container>,
}

#[derive(Debug)]
struct Container {
    name: String,
    auto_remove: bool,
    /// Why its writable layer must not be filled. `None`: the layer has a size limit.
    layer: Option<String>,
    mounts: Vec<Storage>,
}

/// A mount of a container.
#[derive(Debug, Default)]
struct Storage {
    at: PathBuf,
    /// Why it must not be filled, if the engine's answers show a reason.
    others: Option<String>,
    /// A description of the storage, and the other containers that write to it.
    shared: Option<(String, BTreeSet<String>)>,
}

/// Reads the nodes' containers from the engine. Changes nothing.
pub async fn survey(
    engine: Option<&str>,
    which: &Which,
    zones: &Zones,
) -> Result<Survey, TargetError> {
    let api = engine::connect(engine).await?;
    let failed = |e: bollard::errors::Error| TargetError::Other(words(&e));
    let host = Host::of(api.info().await.map_err(failed)?);
    let mut nodes = BTreeMap::new();
    for found in discover::find(&api, which, zones).await? {
        let id = &found.state.container;
        let inspected = api.inspect_container(id, None::<InspectContainerOptions>).await;
        let container = Container::of(&api, &host, id, inspected.map_err(failed)?).await;
        nodes.insert(found.node, container.map_err(TargetError::Other)?);
    }
    Ok(Survey { nodes })
}

impl Survey {
    /// Returns why a condition must not be applied to a node, with a remedy.
    pub fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let container = self.nodes.get(node)?;
        let ends = !matches!(condition.life, Life::Running | Life::Paused)
            || condition.load.memory_limit.is_some(); // the kernel may kill what exceeds it
        if ends && container.auto_remove {
            return Some(removed_at_end(&container.name));
        }
        condition.disk.full.keys().find_map(|folder| {
            let why = match container.storage(folder) {
                Some(storage) => storage.others.as_ref(),
                None if SYSTEM.iter().any(|own| Path::new(folder).starts_with(own)) => None,
                None => container.layer.as_ref(),
            };
            Some(not_filled(folder, why?))
        })
    }

    /// Returns further notes for the user about the effects of this drill.
    pub fn notes<'a>(
        &self,
        upcoming: impl Iterator<Item = (&'a NodeId, &'a Condition)>,
    ) -> Vec<String> {
        let mut notes = vec![];
        for (node, condition) in upcoming {
            let Some(container) = self.nodes.get(node) else { continue };
            if container.auto_remove && !condition.is_healthy() {
                let name = &container.name;
                notes.push(format!(
                    "container {name} was started with `--rm`: if its process ends during the \
                     drill, the engine removes it and its anonymous volumes"
                ));
            }
            for folder in condition.disk.full.keys() {
                let shared = container.storage(folder).and_then(|storage| storage.shared.as_ref());
                let Some((what, names)) = shared else { continue };
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                notes.push(format!(
                    "{folder} of {node} is {what}: while it is full, writes also fail in {}",
                    names.join(", ")
                ));
            }
        }
        notes
    }
}

impl Container {
    async fn of(
        api: &Api,
        host: &Host,
        id: &str,
        inspected: ContainerInspectResponse,
    ) -> Result<Container, String> {
        let settings = inspected.host_config.unwrap_or_default();
        let is_limited = settings.storage_opt.is_some_and(|options| options.contains_key("size"));
        let tmpfs = settings.tmpfs.unwrap_or_default().into_keys();
        let mut mounts: Vec<Storage> =
            tmpfs.map(|at| Storage { at: at.into(), ..Storage::default() }).collect();
        let running = others(api, id, false).await?;
        for mount in inspected.mounts.unwrap_or_default() {
            let users = running.iter().filter_map(|other| {
                let what = other.mounts.iter().find_map(|other| same(&mount, other))?;
                Some((what, other.name.clone()))
            });
            let (mut what, mut names) = (None, BTreeSet::new());
            for (shared, name) in users {
                what = Some(shared);
                names.insert(name);
            }
            let others = host.others(api, &mount).await?;
            let at = mount.destination.unwrap_or_default().into();
            mounts.push(Storage { at, others, shared: what.map(|what| (what, names)) });
        }
        Ok(Container {
            name: inspected.name.unwrap_or_default().trim_start_matches('/').to_string(),
            auto_remove: settings.auto_remove.unwrap_or_default(),
            layer: (!is_limited).then(|| "this folder is on the engine's disk".into()),
            mounts,
        })
    }

    /// Returns the mount that contains a folder. `None`: the folder is in the container's writable layer.
    fn storage(&self, folder: &str) -> Option<&Storage> {
        let mut folder = PathBuf::from(folder);
        for (link, to) in LINKS {
            if let Ok(rest) = folder.strip_prefix(link) {
                folder = Path::new(to).join(rest);
            }
        }
        let above = self.mounts.iter().filter(|storage| folder.starts_with(&storage.at));
        above.max_by_key(|storage| storage.at.components().count())
    }
}

/// The engine's host, as far as this machine can inspect it.
struct Host {
    /// The devices of the host's root file system and of the engine's data. Empty: the engine runs on another
    /// machine.
    devices: Vec<u64>,
}

impl Host {
    fn of(info: SystemInfo) -> Host {
        let here = rustix::system::uname();
        let is_here = info.name.as_deref() == here.nodename().to_str().ok();
        let data = info.docker_root_dir.unwrap_or_default();
        let device = |path: &str| std::fs::metadata(path).map(|found| found.dev()).ok();
        match device(&data).filter(|_| is_here) {
            Some(data) => Host { devices: device("/").into_iter().chain([data]).collect() },
            None => Host { devices: vec![] },
        }
    }

    /// Returns why other containers or the host need the file system behind a mount. `None`: they do not, or only an
    /// agent can determine it.
    async fn others(&self, api: &Api, mount: &MountPoint) -> Result<Option<String>, String> {
        let source = mount.source.as_deref().unwrap_or_default();
        let kind = mount.typ.as_ref().map(ToString::to_string).unwrap_or_default();
        if kind == MountType::VOLUME.to_string() {
            let name = mount.name.as_deref().unwrap_or_default();
            let volume = api.inspect_volume(name).await.map_err(|e| words(&e))?;
            let is_plain = volume.driver == "local" && volume.options.is_empty();
            return Ok(is_plain.then(|| format!("volume {name} is a folder on the engine's disk")));
        }
        let device = std::fs::metadata(source).map(|found| found.dev());
        let is_host = device.is_ok_and(|device| self.devices.contains(&device));
        let is_bind = kind == MountType::BIND.to_string();
        Ok((is_bind && is_host).then(|| format!("{source} is on the host's own disk")))
    }
}
