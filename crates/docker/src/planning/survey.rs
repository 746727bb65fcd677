//! Inspects running containers while planning. It finds faults that would affect more than the node, and other
//! containers that use the node's storage.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::{ContainerInspectResponse, MountPoint, MountType, SystemInfo};
use bollard::query_parameters::InspectContainerOptions;

use crate::api::engine;
use crate::cleanup::external_changes::{other_containers, shared_storage};
use crate::discovery::discover::{self, Selector, Zones};
use crate::error::{Error, NodeError};
use firedrill_core::condition::{Condition, Life};
use firedrill_record::inventory::NodeId;

/// Symbolic links in most images, and their targets.
const SYMLINKS: [(&str, &str); 2] = [("/var/run", "/run"), ("/var/lock", "/run/lock")];
/// Folders that the engine mounts into each container.
const SYSTEM_FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The containers of a drill's nodes, as the engine reports them.
#[derive(Debug)]
pub struct Survey {
    nodes: BTreeMap<NodeId, Container>,
    /// The selected containers that have exited with code 0, and so are not nodes.
    pub exited: Vec<NodeId>,
    /// The nodes in the host's network.
    pub on_host: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Container {
    name: String,
    auto_remove: bool,
    has_memory_limit: bool,
    /// Why its writable layer must not be filled. `None`: the layer has a size limit.
    layer: Option<String>,
    mounts: Vec<Storage>,
}

/// A mount of a container.
#[derive(Debug, Default)]
struct Storage {
    destination: PathBuf,
    is_tmpfs: bool,
    /// Why it must not be filled, if the engine's answers show a reason.
    why_shared: Option<String>,
    /// A description of the storage, and the other containers that write to it.
    shared: Option<(String, BTreeSet<String>)>,
}

/// Reads the nodes' containers from the engine. Changes nothing.
pub async fn survey(
    engine: Option<&str>,
    selector: &Selector,
    zones: &Zones,
) -> Result<Survey, Error> {
    let api = engine::connect(engine).await?;

    let host = Host::new(api.info().await?);
    let mut nodes = BTreeMap::new();
    let (all, _, exited) = discover::find_all(&api, selector, zones).await?;
    let on_host = all
        .iter()
        .filter(|found| found.state.host_network)
        .map(|found| found.node.clone())
        .collect();
    for found in all {
        let id = &found.state.container;
        let inspected = api.inspect_container(id, None::<InspectContainerOptions>).await;
        let container = Container::new(&api, &host, id, inspected?).await;
        nodes.insert(found.node, container?);
    }
    Ok(Survey { nodes, exited, on_host })
}

impl Survey {
    /// Names a tmpfs that the condition would empty, other than the usual folders of temporary files.
    pub fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let is_temporary = |mount: &Storage| {
            ["/tmp", "/run", "/var/run", "/var/tmp"]
                .map(Path::new)
                .contains(&mount.destination.as_path())
        };
        let mount = self.nodes.get(node)?.mounts.iter().find(|m| m.is_tmpfs && !is_temporary(m))?;
        let ends = !matches!(condition.life, Life::Running | Life::Paused);
        ends.then(|| format!("the tmpfs {}", mount.destination.display()))
    }

    /// Returns why a condition must not be applied to a node, with a remedy.
    pub fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let container = self.nodes.get(node)?;
        let ends = !matches!(condition.life, Life::Running | Life::Paused)
            || condition.load.memory_limit.is_some(); // the kernel may kill what exceeds it
        if ends && container.auto_remove {
            return Some(NodeError::AutoRemove { container: container.name.clone() }.to_string());
        }
        if condition.is_out_of_memory && !container.has_memory_limit {
            return Some(
                NodeError::NoMemoryLimit { container: container.name.clone() }.to_string(),
            );
        }
        condition.disk.full.keys().find_map(|folder| {
            let reason = match container.storage(folder) {
                Some(storage) => storage.why_shared.as_ref(),
                None if SYSTEM_FOLDERS.iter().any(|root| Path::new(folder).starts_with(root)) => {
                    None
                }
                None => container.layer.as_ref(),
            };
            let error =
                NodeError::SharedFileSystem { folder: folder.clone(), reason: reason?.clone() };
            Some(error.to_string())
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
                let Some((volume, names)) = shared else { continue };
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                notes.push(format!(
                    "{folder} of {node} is {volume}: while it is full, writes also fail in {}",
                    names.join(", ")
                ));
            }
        }
        notes
    }
}

impl Container {
    async fn new(
        api: &Api,
        host: &Host,
        id: &str,
        inspected: ContainerInspectResponse,
    ) -> Result<Container, Error> {
        let settings = inspected.host_config.unwrap_or_default();
        let is_limited = settings.storage_opt.is_some_and(|options| options.contains_key("size"));
        let tmpfs = settings.tmpfs.unwrap_or_default().into_keys();
        let mut mounts: Vec<Storage> = tmpfs
            .map(|destination| Storage {
                destination: destination.into(),
                is_tmpfs: true,
                ..Storage::default()
            })
            .collect();
        let running = other_containers(api, id, false).await?;
        for mount in inspected.mounts.unwrap_or_default() {
            let users = running.iter().filter_map(|other| {
                let volume = other.mounts.iter().find_map(|other| shared_storage(&mount, other))?;
                Some((volume, other.name.clone()))
            });
            let mut volume = None;
            let mut names = BTreeSet::new();
            for (shared, name) in users {
                volume = Some(shared);
                names.insert(name);
            }
            let why_shared = host.why_shared(api, &mount).await?;
            let destination = mount.destination.unwrap_or_default().into();
            mounts.push(Storage {
                destination,
                is_tmpfs: mount.typ.is_some_and(|kind| kind == "tmpfs"),
                why_shared,
                shared: volume.map(|volume| (volume, names)),
            });
        }
        Ok(Container {
            name: inspected.name.unwrap_or_default().trim_start_matches('/').to_string(),
            auto_remove: settings.auto_remove.unwrap_or_default(),
            has_memory_limit: settings.memory.is_some_and(|bytes| bytes > 0),
            layer: (!is_limited).then(|| "this folder is on the engine's disk".into()),
            mounts,
        })
    }

    /// Returns the mount that contains a folder. `None`: the folder is in the container's writable layer.
    fn storage(&self, folder: &str) -> Option<&Storage> {
        let mut folder = PathBuf::from(folder);
        for (link, to) in SYMLINKS {
            if let Ok(rest) = folder.strip_prefix(link) {
                folder = Path::new(to).join(rest);
            }
        }
        let parents = self.mounts.iter().filter(|storage| folder.starts_with(&storage.destination));
        parents.max_by_key(|storage| storage.destination.components().count())
    }
}

/// The engine's host, as far as this machine can inspect it.
struct Host {
    /// The devices of the host's root file system and of the engine's data. Empty: the engine runs on another
    /// machine.
    devices: Vec<u64>,
}

impl Host {
    fn new(info: SystemInfo) -> Host {
        let uname = rustix::system::uname();
        let is_local = info.name.as_deref() == uname.nodename().to_str().ok();
        let data = info.docker_root_dir.unwrap_or_default();
        let device = |path: &str| std::fs::metadata(path).map(|found| found.dev()).ok();
        match device(&data) {
            Some(data) if is_local => {
                Host { devices: device("/").into_iter().chain([data]).collect() }
            }
            _ => Host { devices: vec![] },
        }
    }

    /// Returns why other containers or the host need the file system behind a mount. `None`: they do not, or only an
    /// agent can determine it.
    async fn why_shared(&self, api: &Api, mount: &MountPoint) -> Result<Option<String>, Error> {
        let source = mount.source.as_deref().unwrap_or_default();
        let kind = mount.typ.as_ref().map(ToString::to_string).unwrap_or_default();
        if kind == MountType::VOLUME.to_string() {
            let name = mount.name.as_deref().unwrap_or_default();
            let volume = api.inspect_volume(name).await?;
            let is_plain = volume.driver == "local" && volume.options.is_empty();
            return Ok(is_plain.then(|| format!("volume {name} is a folder on the engine's disk")));
        }
        let device = std::fs::metadata(source).map(|found| found.dev());
        let is_host = device.is_ok_and(|device| self.devices.contains(&device));
        let is_bind = kind == MountType::BIND.to_string();
        Ok((is_bind && is_host).then(|| format!("{source} is on the host's own disk")))
    }
}
