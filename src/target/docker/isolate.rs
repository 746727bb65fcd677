//! Rewrites the Compose project that the drill creates, so that it shares no volumes, networks, container names,
//! ports or images with anything else. The drill can then run next to the user's project without touching its data.
//!
//! The input is the resolved model of `docker compose config`, in which all paths are absolute and all variables are
//! replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::occupied::{Folder, Occupied};

/// A rewritten project that shares nothing with other projects.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Isolated {
    /// The rewritten model.
    pub model: Value,
    /// Notes for the user before the project starts: the folders that it writes to, and differences from the file.
    pub notes: Vec<String>,
}

/// Rewrites a model. `local`: the engine runs on this machine, so the folders that it mounts can be inspected. Fails
/// with a remedy if the drill could only run on data or in a network that another container is using.
pub(super) fn isolate(
    mut model: Value,
    occupied: &Occupied,
    local: bool,
) -> Result<Isolated, String> {
    let mut rewriting = Rewriting { occupied, local, notes: vec![], folders: BTreeMap::new() };
    let Some(root) = model.as_object_mut() else { return Err("expected a mapping".into()) };
    root.remove("name");
    let mut services = taken(root, "services");
    let (mut volumes, mut networks) = (taken(root, "volumes"), taken(root, "networks"));
    let containers = container_names(&services);
    for (name, service) in &mut services {
        let Some(service) = service.as_object_mut() else { continue };
        join_own(name, service, &containers)?;
        rename(service);
        rewriting.ports(name, service);
        rewriting.mounts(name, service)?;
        rewriting.image(service);
    }
    let used = volumes_in_use(&services);
    for (name, volume) in &mut volumes {
        rewriting.volume(name, volume, used.contains(name))?;
    }
    for (name, network) in &mut networks {
        rewriting.network(name, network, &services)?;
    }
    for folder in rewriting.folders.values() {
        volumes.insert(folder.clone(), json!({}));
    }
    root.insert("services".into(), services.into());
    root.insert("volumes".into(), volumes.into());
    root.insert("networks".into(), networks.into());
    rewriting.notes.sort();
    rewriting.notes.dedup();
    Ok(Isolated { notes: rewriting.notes, model })
}

fn taken(root: &mut Map<String, Value>, key: &str) -> Map<String, Value> {
    match root.remove(key) {
        Some(Value::Object(map)) => map,
        _ => Map::new(),
    }
}

fn text<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a str> {
    map.get(key).and_then(Value::as_str)
}

/// The services that set a container name, by that name.
fn container_names(services: &Map<String, Value>) -> BTreeMap<String, String> {
    let named = |(service, raw): (&String, &Value)| {
        Some((raw.get("container_name")?.as_str()?.to_string(), service.clone()))
    };
    services.iter().filter_map(named).collect()
}

/// Makes a service that joins a container by name join the drill's own service instead. Fails if the container is not
/// part of the drill, because faults in the service's network would affect that container too.
fn join_own(
    name: &str,
    service: &mut Map<String, Value>,
    containers: &BTreeMap<String, String>,
) -> Result<(), String> {
    for key in ["network_mode", "pid", "ipc"] {
        let Some(joined) = text(service, key).and_then(|mode| mode.strip_prefix("container:"))
        else {
            continue;
        };
        let Some(own) = containers.get(joined) else {
            return Err(format!(
                "service `{name}` joins container `{joined}` (`{key}`), which does not belong to \
                 the drill; to drill running containers, use `project:`"
            ));
        };
        let own = format!("service:{own}");
        service.insert(key.into(), own.into());
    }
    let Some(Value::Array(from)) = service.get_mut("volumes_from") else { return Ok(()) };
    for entry in from {
        let Some(rest) = entry.as_str().and_then(|e| e.strip_prefix("container:")) else {
            continue;
        };
        let (joined, mode) = rest.split_once(':').unwrap_or((rest, "rw"));
        *entry = match containers.get(joined) {
            Some(own) => format!("{own}:{mode}").into(),
            None if mode == "ro" => continue,
            None => {
                return Err(format!(
                    "service `{name}` writes to volumes of container `{joined}` (`volumes_from`), \
                     which does not belong to the drill; add `:ro`, or use `project:` to drill \
                     running containers"
                ));
            }
        };
    }
    Ok(())
}

/// Removes the fixed container name, and adds it as a network alias, so that other services still reach the container
/// by it.
fn rename(service: &mut Map<String, Value>) {
    let Some(Value::String(name)) = service.remove("container_name") else { return };
    if service.contains_key("network_mode") {
        return;
    }
    let mut networks = match service.remove("networks") {
        Some(Value::Object(networks)) => networks,
        Some(Value::Array(names)) => {
            let names = names.iter().filter_map(Value::as_str);
            names.map(|name| (name.to_string(), Value::Null)).collect()
        }
        _ => Map::from_iter([("default".to_string(), Value::Null)]),
    };
    for network in networks.values_mut() {
        if network.is_null() {
            *network = json!({});
        }
        let Some(network) = network.as_object_mut() else { continue };
        let aliases = network.entry("aliases").or_insert_with(|| json!([]));
        if let Some(aliases) = aliases.as_array_mut() {
            aliases.push(name.clone().into());
        }
    }
    service.insert("networks".into(), networks.into());
}

/// The sources of all mounts in services.
fn volumes_in_use(services: &Map<String, Value>) -> BTreeSet<String> {
    let mounts = services.values().filter_map(|s| s.get("volumes")?.as_array()).flatten();
    mounts.filter_map(|mount| Mount::of(mount).map(|mount| mount.source)).collect()
}

/// A mount of a volume or folder, in short or long syntax.
struct Mount {
    source: String,
    target: String,
    is_folder: bool,
    writable: bool,
    /// Whether the engine creates the folder if it is missing.
    creates: bool,
}

impl Mount {
    fn of(value: &Value) -> Option<Mount> {
        match value {
            Value::String(short) => {
                let mut parts = short.splitn(3, ':');
                let (source, target) = (parts.next()?.to_string(), parts.next()?.to_string());
                let writable = !parts.next().unwrap_or("").split(',').any(|mode| mode == "ro");
                let is_folder = source.starts_with(['/', '.', '~']);
                Some(Mount { source, target, is_folder, writable, creates: true })
            }
            Value::Object(long) => {
                let kind = text(long, "type")?;
                let creates = long.get("bind").and_then(|bind| bind.get("create_host_path"));
                Some(Mount {
                    source: text(long, "source")?.to_string(),
                    target: text(long, "target")?.to_string(),
                    is_folder: kind == "bind",
                    writable: long.get("read_only") != Some(&Value::Bool(true)),
                    // Current versions of Compose do not print the default, `true`.
                    creates: creates != Some(&Value::Bool(false)),
                })
                .filter(|_| kind == "bind" || kind == "volume")
            }
            _ => None,
        }
    }
}

struct Rewriting<'a> {
    occupied: &'a Occupied,
    local: bool,
    notes: Vec<String>,
    /// Host folders that do not exist, with the volumes that replace them.
    folders: BTreeMap<PathBuf, String>,
}

impl Rewriting<'_> {
    /// Removes a published host port that another container uses, so that the engine chooses a free one.
    fn ports(&mut self, name: &str, service: &mut Map<String, Value>) {
        let Some(Value::Array(ports)) = service.get_mut("ports") else { return };
        for port in ports {
            let published = match &*port {
                Value::Object(long) => match long.get("published") {
                    Some(Value::String(text)) => text.clone(),
                    Some(Value::Number(number)) => number.to_string(),
                    _ => continue,
                },
                Value::String(short) => match short.rsplit(':').nth(1) {
                    Some(published) => published.to_string(),
                    None => continue,
                },
                _ => continue,
            };
            let Some((taken, by)) = self.occupied.port_in(&published) else { continue };
            self.notes.push(format!(
                "port {taken} of the host is used by container {by}: service {name} gets a free \
                 port"
            ));
            match port {
                Value::Object(long) => drop(long.remove("published")),
                other => {
                    let own = other.as_str().and_then(|short| short.rsplit(':').next());
                    *other = own.unwrap_or_default().into();
                }
            }
        }
    }

    /// Replaces a missing host folder with a volume of the drill, because the engine would create the folder and
    /// never remove it. An existing folder is used, unless another container writes to it.
    fn mounts(&mut self, name: &str, service: &mut Map<String, Value>) -> Result<(), String> {
        let Some(Value::Array(mounts)) = service.get_mut("volumes") else { return Ok(()) };
        for value in mounts {
            let Some(mount) = Mount::of(value).filter(|mount| mount.is_folder) else { continue };
            let path = PathBuf::from(&mount.source);
            if self.local && mount.creates && !path.exists() {
                let next = format!("folder-{}", self.folders.len() + 1);
                let volume = self.folders.entry(path).or_insert(next);
                let mode = if mount.writable { "nocopy" } else { "ro,nocopy" };
                *value = format!("{volume}:{}:{mode}", mount.target).into();
            } else if mount.writable {
                self.writes(&format!("service {name}"), &path)?;
            }
        }
        Ok(())
    }

    /// Checks a host folder that the drill will write to. Fails if a running container writes to it too.
    fn writes(&mut self, what: &str, path: &Path) -> Result<(), String> {
        let folder = if self.local { Folder::of(path) } else { Folder::Unseen };
        if folder == Folder::None {
            return Ok(()); // a file, socket or device
        }
        if let Some(writer) = self.occupied.writer(path, self.local) {
            return Err(format!(
                "{what} would write to {}, and so does the running container {}; stop that \
                 container, mount the folder with `:ro`, or drill the running containers (`{}`)",
                path.display(),
                writer.container,
                writer.remedy()
            ));
        }
        if folder != Folder::Empty {
            self.notes.push(format!("{what} writes to {}, which contains data", path.display()));
        }
        Ok(())
    }

    /// Removes the image name from a service that must be built, so that Compose names the image after the project.
    /// The image is then removed with the project.
    fn image(&self, service: &mut Map<String, Value>) {
        let missing = text(service, "image").is_some_and(|image| !self.occupied.has_image(image));
        if missing && service.contains_key("build") {
            service.remove("image");
        }
    }

    fn volume(&mut self, name: &str, volume: &mut Value, used: bool) -> Result<(), String> {
        let Some(volume) = volume.as_object_mut() else { return Ok(()) };
        volume.remove("name");
        let external = volume.remove("external").is_some_and(|value| value != Value::Bool(false));
        if external && used {
            self.notes
                .push(format!("volume {name} is external: the drill uses an empty one instead"));
        }
        let device = volume.get("driver_opts").and_then(|options| options.get("device"));
        match device.and_then(Value::as_str).map(PathBuf::from) {
            Some(device) if used => self.writes(&format!("volume {name}"), &device),
            _ => Ok(()),
        }
    }

    fn network(
        &mut self,
        name: &str,
        network: &mut Value,
        services: &Map<String, Value>,
    ) -> Result<(), String> {
        let Some(network) = network.as_object_mut() else { return Ok(()) };
        let is_builtin = |name: &str| ["host", "none", "bridge"].contains(&name);
        if network.contains_key("external") && text(network, "name").is_some_and(is_builtin) {
            return Ok(());
        }
        network.remove("name");
        if network.remove("external").is_some_and(|value| value != Value::Bool(false)) {
            self.notes.push(format!(
                "network {name} is external: the drill uses a separate network without other \
                 containers"
            ));
        }
        let subnets = network.get("ipam").and_then(|ipam| ipam.get("config")?.as_array());
        let subnets = subnets.into_iter().flatten().filter_map(|one| one.get("subnet")?.as_str());
        let taken = subnets.filter_map(|subnet| Some((subnet, self.occupied.subnet(subnet)?)));
        let Some((subnet, by)) = taken.map(|(s, by)| (s.to_string(), by.to_string())).next() else {
            return Ok(());
        };
        let is_fixed = |service: &Value| {
            let own = service.get("networks").and_then(|networks| networks.get(name));
            own.is_some_and(|own| {
                ["ipv4_address", "ipv6_address"].iter().any(|k| !own[k].is_null())
            })
        };
        if services.values().any(is_fixed) {
            return Err(format!(
                "services have fixed addresses in network {name} ({subnet}), which overlaps with \
                 network {by} of the engine; stop the project that uses that network, or drill it \
                 (`project:`)"
            ));
        }
        network.remove("ipam");
        Ok(())
    }
}

#[cfg(test)]
mod tests;
