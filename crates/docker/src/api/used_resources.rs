//! Lists the resources that an engine's containers use: host ports, folders that they write to, subnets, image
//! names and routes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use bollard::Docker as Api;
use bollard::errors::Error;
use bollard::models::ContainerSummary;
use bollard::query_parameters::{
    InspectContainerOptions, ListContainersOptionsBuilder, ListImagesOptions, ListNetworksOptions,
};

use super::PROJECT_PREFIX;
use crate::api::engine::{containers, is_local};
use crate::api::host::Host;
use crate::api::subnet::overlap;
use firedrill_platform::restore_docker::PROJECT;

/// The maximum number of files to inspect when checking whether a container writes to a folder. A folder with more
/// files counts as written to.
const FILES_MAX: usize = 1_000_000;

/// The kernel gives files the time of its last tick, so they can look this much older than they are.
const FILE_CLOCK_STEP: std::time::Duration = std::time::Duration::from_millis(20);

/// The label with the folder of a container's Compose project.
const WORKING_DIR: &str = "com.docker.compose.project.working_dir";
/// The proxies that take their routes from the labels of containers. Each label starts with the proxy's name.
const PROXIES: [&str; 2] = ["traefik", "caddy"];

/// Resources in use at an engine.
#[derive(Debug, Clone, Default)]
pub(crate) struct UsedResources {
    /// Ports of the host, each with the container that publishes it.
    pub ports: BTreeMap<u16, String>,
    /// Running containers that can write to folders of the host.
    pub writers: Vec<Writer>,
    /// Subnets, each with the name of its network.
    pub subnets: Vec<(String, String)>,
    /// The names of all images.
    pub images: BTreeSet<String>,
    /// The machine that has the ports.
    pub host: Host,
    /// The running containers.
    pub neighbours: Vec<Neighbour>,
    /// Whether Traefik runs on the engine's machine without a container.
    pub has_host_proxy: bool,
}

/// A running container, as programs that watch the engine see it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Neighbour {
    pub name: String,
    /// Its Compose project, and the folder of that.
    pub project: Option<String>,
    pub folder: Option<PathBuf>,
    /// Whether it has labels for a proxy.
    pub has_routes: bool,
    pub is_proxy: bool,
    pub uses_engine: bool,
}

impl Neighbour {
    fn of(name: &str, container: &ContainerSummary) -> Neighbour {
        let labels = container.labels.clone().unwrap_or_default();
        let is_hidden = labels.get("traefik.enable").is_some_and(|value| value == "false");
        let command = container.command.as_deref().unwrap_or_default();
        let mut sources = container.mounts.iter().flatten().filter_map(|it| it.source.as_ref());
        Neighbour {
            name: name.into(),
            project: labels.get(PROJECT).cloned(),
            folder: labels.get(WORKING_DIR).map(|it| fs::canonicalize(it).unwrap_or(it.into())),
            has_routes: !is_hidden && labels.keys().any(|label| is_route(label)),
            is_proxy: is_proxy(&format!("{} {command}", container.image.as_deref().unwrap_or(""))),
            uses_engine: sources.any(|source| is_engine_socket(Path::new(source)))
                || command.contains("providers.docker"),
        }
    }
}

/// Whether a label configures a proxy.
pub(crate) fn is_route(label: &str) -> bool {
    label.split(['.', '_']).next().is_some_and(|first| PROXIES.contains(&first))
}

/// Whether an image or a command names such a proxy. The organisation `traefik` has other images, too.
pub(crate) fn is_proxy(text: &str) -> bool {
    let words = text.split([' ', '"', ':']).filter_map(|word| word.rsplit('/').next());
    words.into_iter().any(|name| PROXIES.iter().any(|proxy| name.starts_with(proxy)))
}

/// Whether a path of the host is an engine's socket, or its usual folder.
pub(crate) fn is_engine_socket(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("docker.sock")
        || name == "podman.sock"
        || ["/run", "/var/run"].map(Path::new).contains(&path)
}

/// Whether a process of this machine that is in no container is Traefik.
fn has_host_proxy() -> bool {
    let is_proxy = |process: PathBuf| {
        let read = |name| fs::read_to_string(process.join(name)).unwrap_or_default();
        let is_in_container =
            || ["docker", "libpod", "kubepods"].iter().any(|it| read("cgroup").contains(it));
        read("comm").trim_end() == "traefik" && !is_in_container()
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path()).any(is_proxy)
}

/// A running container that can write to a folder on the engine's machine.
#[derive(Debug, Clone)]
pub(crate) struct Writer {
    pub path: PathBuf,
    pub container: String,
    /// Its Compose project, if it has one.
    pub project: Option<String>,
    /// When the container started.
    pub started_at: Option<SystemTime>,
}

impl UsedResources {
    /// Reads the resources in use from the engine.
    pub async fn read(api: &Api, engine: Option<&str>) -> Result<UsedResources, Error> {
        let mut found =
            UsedResources { host: Host::discover(api, engine).await?, ..UsedResources::default() };
        for container in containers(api, None).await? {
            let names = container.names.clone().unwrap_or_default();
            let name = names.first().map_or("", |name| name.trim_start_matches('/')).to_string();
            found.neighbours.push(Neighbour::of(&name, &container));
            let ports = container.ports.into_iter().flatten().filter_map(|port| port.public_port);
            found.ports.extend(ports.map(|port| (port, name.clone())));
            let project = container.labels.unwrap_or_default().remove(PROJECT);
            let mounts = container.mounts.into_iter().flatten();
            let mounts: Vec<_> = mounts.filter(|mount| mount.rw != Some(false)).collect();
            if mounts.is_empty() {
                continue;
            }
            let id = container.id.unwrap_or_default();
            let inspected = api.inspect_container(&id, None::<InspectContainerOptions>).await;
            let started = inspected.ok().and_then(|found| found.state?.started_at);
            let started_at = started.and_then(|text| humantime::parse_rfc3339(&text).ok());
            for mount in mounts {
                let path = match (&mount.name, mount.source) {
                    (Some(volume), source) => match api.inspect_volume(volume).await {
                        Ok(mut volume) => volume.options.remove("device").or(source),
                        Err(_) => source,
                    },
                    (None, source) => source,
                };
                // The listing has an empty source for an anonymous volume, and a device may be `tmpfs` or a share.
                let path = path.filter(|path| path.starts_with('/'));
                found.writers.extend(path.map(|path| Writer {
                    path: path.into(),
                    container: name.clone(),
                    project: project.clone(),
                    started_at,
                }));
            }
        }
        found.has_host_proxy = is_local(engine) && has_host_proxy();
        found.ports.extend(ports_of_stopped_nodes(api).await?);
        for network in api.list_networks(None::<ListNetworksOptions>).await? {
            let name = network.name.unwrap_or_default();
            let subnets = network.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
            let subnets = subnets.into_iter().filter_map(|config| config.subnet);
            found.subnets.extend(subnets.map(|subnet| (subnet, name.clone())));
        }
        let images = api.list_images(None::<ListImagesOptions>).await?;
        found.images = images.into_iter().flat_map(|image| image.repo_tags).collect();
        Ok(found)
    }

    /// Returns the first port of a range that is in use, and the container that publishes it.
    pub fn port_in(&self, range: RangeInclusive<u16>) -> Option<(u16, &str)> {
        let taken = self.ports.range(range).next();
        taken.map(|(port, container)| (*port, container.as_str()))
    }

    /// Returns a container that writes to this folder, or to one above or below it. Many containers mount a folder of
    /// settings or sources as writable but never write to it. On this machine (`local`), a folder therefore counts
    /// only if it has changed since the container started.
    pub fn writer(&self, path: &Path, local: bool) -> Option<&Writer> {
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_path_buf());
        self.writers.iter().find(|writer| {
            let shared = match () {
                () if writer.path.starts_with(&path) => &writer.path,
                () if path.starts_with(&writer.path) => &path,
                () => return false,
            };
            !local || writer.started_at.is_none_or(|started_at| is_modified(shared, started_at))
        })
    }

    /// Names a proxy that watches the engine, on the host or among these containers. Another container of its project
    /// may pass the socket on to it.
    pub fn proxy_among(&self, containers: &[&Neighbour]) -> Option<String> {
        let watches = |proxy: &&&Neighbour| {
            let is_helper =
                |other: &&Neighbour| other.project.is_some() && other.project == proxy.project;
            proxy.uses_engine
                || containers.iter().any(|other| other.uses_engine && is_helper(other))
        };
        match containers.iter().filter(|container| container.is_proxy).find(watches) {
            Some(proxy) => Some(format!("the running container {}", proxy.name)),
            None => self.has_host_proxy.then(|| "the Traefik of this machine".into()),
        }
    }

    /// Returns the network whose subnet overlaps with this one.
    pub fn subnet(&self, subnet: &str) -> Option<&str> {
        let taken = self.subnets.iter().find(|(taken, _)| overlap(taken, subnet) == Some(true));
        taken.map(|(_, network)| network.as_str())
    }

    /// Whether the engine has an image of this name.
    pub fn has_image(&self, name: &str) -> bool {
        self.images.contains(&tagged(name))
    }
}

/// The ports that the stopped containers of other drills will publish again when their faults are healed, each with
/// the name of its container. The engine lists only those of running containers.
async fn ports_of_stopped_nodes(api: &Api) -> Result<Vec<(u16, String)>, Error> {
    let filters = HashMap::from([
        ("label", vec![PROJECT]),
        ("status", vec!["created", "exited", "restarting"]),
    ]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let mut ports = vec![];
    for container in containers(api, Some(options)).await? {
        let project = container.labels.unwrap_or_default().remove(PROJECT).unwrap_or_default();
        if !project.starts_with(PROJECT_PREFIX) {
            continue;
        }
        let id = container.id.unwrap_or_default();
        // Its drill may have removed it meanwhile.
        let Ok(details) = api.inspect_container(&id, None::<InspectContainerOptions>).await else {
            continue;
        };
        let name = details.name.unwrap_or_default().trim_start_matches('/').to_string();
        let bindings = details.host_config.and_then(|config| config.port_bindings);
        for binding in bindings.unwrap_or_default().into_values().flatten().flatten() {
            if let Some(port) = binding.host_port.and_then(|port| port.parse().ok()) {
                ports.push((port, name.clone()));
            }
        }
    }
    Ok(ports)
}

/// The name of an image with its tag.
pub(crate) fn tagged(name: &str) -> String {
    let last = name.rsplit('/').next().unwrap_or(name);
    if last.contains([':', '@']) { name.into() } else { format!("{name}:latest") }
}

/// Whether anything at or below a path was modified after `started_at`. An entry that cannot be read counts as
/// modified.
fn is_modified(path: &Path, started_at: SystemTime) -> bool {
    let mut pending = vec![path.to_path_buf()];
    let mut visited = 0;
    while let Some(path) = pending.pop() {
        visited += 1;
        let Ok(found) = fs::symlink_metadata(&path) else { return true };
        if visited > FILES_MAX
            || found.modified().is_ok_and(|modified| modified + FILE_CLOCK_STEP >= started_at)
        {
            return true;
        }
        if found.is_dir() {
            let Ok(entries) = fs::read_dir(&path) else { return true };
            pending.extend(entries.flatten().map(|entry| entry.path()));
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_that_is_written_right_after_the_start_counts() {
        let folder = tempfile::tempdir().unwrap();
        let started_at = SystemTime::now();
        fs::write(folder.path().join("data"), "1").unwrap();
        assert!(is_modified(&folder.path().join("data"), started_at));
        assert!(!is_modified(folder.path(), SystemTime::now() + 2 * FILE_CLOCK_STEP));
    }

    #[test]
    fn image_without_a_tag_is_latest() {
        let images = ["a/b:latest", "host:5000/c:1"].map(String::from).into();
        let used_resources = UsedResources { images, ..UsedResources::default() };
        assert!(used_resources.has_image("a/b") && used_resources.has_image("host:5000/c:1"));
        assert!(!used_resources.has_image("host:5000/c") && !used_resources.has_image("a/b:2"));
    }

    #[test]
    fn folder_changed_since_container_start_counts_as_written() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let path = folder.path().canonicalize().unwrap();
        fs::create_dir(&data).unwrap();
        fs::write(data.join("file"), "x").unwrap();
        let day = std::time::Duration::from_secs(86_400);
        let writes = |started_at, mounted: &Path| {
            let container = "db".into();
            let project = None;
            let writer =
                Writer { path: path.clone(), container, project, started_at: Some(started_at) };
            let used_resources =
                UsedResources { writers: vec![writer], ..UsedResources::default() };
            used_resources.writer(mounted, true).is_some()
        };
        assert!(writes(SystemTime::now() - day, &data));
        assert!(!writes(SystemTime::now() + day, &data));
        assert!(!writes(SystemTime::now() - day, Path::new("/usr/share")));
    }
}
