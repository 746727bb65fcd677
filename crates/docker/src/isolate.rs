//! Rewrites the Compose project that the drill creates, so that it shares no volumes, networks, container names,
//! ports or images with anything else. The drill can then run next to the user's project without touching its data.
//!
//! The input is the resolved model of `docker compose config`, in which all paths are absolute and all variables are
//! replaced.

mod configuration;
mod mount;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::compose_output::as_text;
use super::host;
use super::moves::{Moves, PinnedPorts, Published};
use super::occupied::{Folder, Occupied, tagged};
use super::subnet::subnet_of;
use mount::Mount;

/// The keys of a service's fixed addresses in a network.
const FIXED: [&str; 2] = ["ipv4_address", "ipv6_address"];

/// A rewritten project that shares nothing with other projects.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Isolated {
    /// The rewritten model.
    pub model: Value,
    /// Notes for the user before the project starts: the folders that it writes to, and differences from the file.
    pub notes: Vec<String>,
    /// The ports and addresses that differ from those in the file.
    pub moves: Moves,
    /// Whether a service can write to a folder of the host.
    pub writes_to_host: bool,
}

/// Rewrites a model. `local`: the engine runs on this machine, so the folders that it mounts can be inspected. Fails
/// with a remedy if the drill could only run on data or in a network that another container is using, or would
/// connect to another project.
pub(super) fn isolate(
    mut model: Value,
    occupied: &Occupied,
    pinned: &PinnedPorts,
    local: bool,
) -> Result<Isolated, String> {
    let (host, used) = (occupied.host.clone(), occupied.ports.keys().copied().collect());
    let moves = Moves { host, used, pinned: pinned.clone(), ..Moves::default() };
    let (notes, folders) = Default::default();
    let mut rewriting = Rewriting { occupied, local, notes, folders, moves, writes_to_host: false };
    let Some(root) = model.as_object_mut() else { return Err("expected a mapping".into()) };
    root.remove("name");
    let mut services = taken(root, "services");
    let (mut volumes, mut networks) = (taken(root, "volumes"), taken(root, "networks"));
    let containers = container_names(&services);
    let builds = missing_images(&services, occupied);
    for (name, service) in &mut services {
        let Some(service) = service.as_object_mut() else { continue };
        join_own(name, service, &containers)?;
        rename(service);
        rewriting.ports(name, service);
        rewriting.mounts(name, service)?;
        build_own(service, &builds);
        service.remove("volume_driver");
    }
    let mounts = services.values().filter_map(|s| s.get("volumes")?.as_array()).flatten();
    let mounts: Vec<Mount> = mounts.filter_map(Mount::of).collect();
    for (name, volume) in &mut volumes {
        rewriting.volume(name, volume, &mounts);
    }
    // Only the addresses that services lose. Their configuration may also name a replaced subnet, as a filter.
    let mut dropped = Moves::default();
    for (name, network) in &mut networks {
        dropped.subnets.extend(drop_fixed_addresses(name, network, &mut services));
        rewriting.network(name, network, &services)?;
    }
    for folder in rewriting.folders.values() {
        volumes.insert(folder.clone(), json!({}));
    }
    let names: Vec<String> = services.keys().cloned().collect();
    root.insert("services".into(), services.into());
    root.insert("volumes".into(), volumes.into());
    root.insert("networks".into(), networks.into());
    let Rewriting { mut notes, mut moves, writes_to_host, .. } = rewriting;
    moves.container_names = containers.into_keys().collect();
    for name in &names {
        configuration::check_ports(name, &model, &mut moves)?;
        if !dropped.subnets.is_empty() {
            configuration::check_addresses(name, &model, &dropped)?;
        }
    }
    moves.subnets.append(&mut dropped.subnets);
    notes.sort();
    notes.dedup();
    Ok(Isolated { model, notes, moves, writes_to_host })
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

/// The images that the engine does not have and that services build, each with the service's `build`.
fn missing_images(services: &Map<String, Value>, occupied: &Occupied) -> BTreeMap<String, Value> {
    let build = |service: &Value| {
        let image = service["image"].as_str().filter(|image| !occupied.has_image(image))?;
        Some((tagged(image), service.get("build")?.clone()))
    };
    services.values().filter_map(build).collect()
}

/// Makes each service that uses such an image build it without a name. Compose then names the image after the
/// project, and it is removed with the project.
fn build_own(service: &mut Map<String, Value>, builds: &BTreeMap<String, Value>) {
    if let Some(build) = text(service, "image").and_then(|image| builds.get(&tagged(image))) {
        service.remove("image");
        service.entry("build").or_insert_with(|| build.clone());
    }
    if let Some(Value::Object(build)) = service.get_mut("build") {
        build.remove("tags");
    }
}

/// Removes the fixed addresses in an external network, because its copy cannot have the same subnet. Returns them as
/// subnets, each with the network's name.
fn drop_fixed_addresses(
    name: &str,
    network: &Value,
    services: &mut Map<String, Value>,
) -> Vec<(String, String)> {
    if matches!(network["external"], Value::Null | Value::Bool(false)) {
        return vec![];
    }
    let joined = services.values_mut().filter_map(|s| s.get_mut("networks")?.get_mut(name));
    let joined = joined.filter_map(Value::as_object_mut);
    let fixed = joined.flat_map(|own| FIXED.map(|key| own.remove(key))).flatten();
    let addresses = fixed.filter_map(|address| host::address(address.as_str()?));
    addresses.map(|address| (subnet_of(address), name.to_string())).collect()
}

struct Rewriting<'a> {
    occupied: &'a Occupied,
    local: bool,
    notes: Vec<String>,
    /// Host folders that do not exist, with the volumes that replace them.
    folders: BTreeMap<PathBuf, String>,
    writes_to_host: bool,
    moves: Moves,
}

impl Rewriting<'_> {
    /// Replaces a published host port with its pinned port. If it has none, and another container uses it, the engine
    /// chooses a free one.
    fn ports(&mut self, name: &str, service: &mut Map<String, Value>) {
        let Some(Value::Array(entries)) = service.get_mut("ports") else { return };
        for entry in entries {
            // The short syntax is [ADDRESS:]PUBLISHED:TARGET.
            let short = entry.as_str().unwrap_or_default().to_string();
            let mut parts = short.rsplitn(3, ':');
            let (target, published) = (parts.next().unwrap_or_default(), parts.next());
            let address = parts.next();
            let published = entry.get("published").map(as_text).or(published.map(String::from));
            let published = published.unwrap_or_default();
            let (first, last) = published.split_once('-').unwrap_or((&published, &published));
            let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) else {
                continue;
            };
            let bound = address.or(entry["host_ip"].as_str()).and_then(host::address);
            self.moves.host.addresses.extend(bound.filter(|ip| !host::is_loopback(*ip)));
            let ports = first..=last.max(first);
            let taken = self.occupied.port_in(ports.clone());
            let taken_by = taken.map(|(_, by)| by.to_string());
            self.moves.published.push(Published { service: name.into(), ports, taken_by });
            let pinned = self.moves.pinned.get(&first).copied().filter(|_| first == last);
            match taken {
                Some((port, by)) => self.notes.push(format!(
                    "port {port} of the host is used by container {by}: service {name} gets a free \
                     port, and the scenario's addresses follow it"
                )),
                None if pinned.is_none_or(|pinned| pinned == first) => continue,
                None => {}
            }
            let new = pinned.map(|port| port.to_string());
            match (entry, new, address) {
                (Value::Object(long), Some(new), _) => {
                    drop(long.insert("published".into(), new.into()))
                }
                (Value::Object(long), None, _) => drop(long.remove("published")),
                (entry, new, Some(address)) => {
                    *entry = format!("{address}:{}:{target}", new.unwrap_or_default()).into();
                }
                (entry, Some(new), None) => *entry = format!("{new}:{target}").into(),
                (entry, None, None) => *entry = target.into(),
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

    /// Checks a folder or file of the host that the drill will write to. Fails if a running container writes to it too.
    fn writes(&mut self, what: &str, path: &Path) -> Result<(), String> {
        let folder = if self.local { Folder::of(path) } else { Folder::Unseen };
        if folder == Folder::None && !path.is_file() {
            return Ok(()); // a socket or device
        }
        if let Some(writer) = self.occupied.writer(path, self.local) {
            return Err(format!(
                "{what} would write to {}, and so does the running container {}; stop that \
                 container, mount it with `:ro`, or drill the running containers (`{}`)",
                path.display(),
                writer.container,
                writer.remedy()
            ));
        }
        self.writes_to_host |= folder != Folder::None;
        if !matches!(folder, Folder::Empty | Folder::None) {
            self.notes.push(format!("{what} writes to {}, which contains data", path.display()));
        }
        Ok(())
    }

    /// Makes a volume a new, empty one. A driver or its options may lead to existing storage, such as a share or a
    /// folder, so they stay only for memory, and for local storage that no service writes to.
    fn volume(&mut self, name: &str, volume: &mut Value, mounts: &[Mount]) {
        let mut mounts = mounts.iter().filter(|mount| mount.source == name).peekable();
        let is_used = mounts.peek().is_some();
        let is_local = volume["driver"].as_str().is_none_or(|driver| driver == "local");
        let options = &volume["driver_opts"];
        let is_new = options["device"].is_null() || options["type"] == "tmpfs";
        let keeps_driver = is_local && (is_new || mounts.all(|mount| !mount.writable));
        let Some(volume) = volume.as_object_mut() else { return };
        volume.remove("name");
        let external = volume.remove("external").is_some_and(|value| value != Value::Bool(false));
        if !keeps_driver {
            volume.remove("driver");
            volume.remove("driver_opts");
        }
        if is_used && (external || !keeps_driver) {
            let reason = if external { "is external" } else { "has `driver` or `driver_opts`" };
            self.notes.push(format!("volume {name} {reason}: the drill uses an empty one instead"));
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
        if let Some(Value::Object(options)) = network.get_mut("driver_opts") {
            options.remove("com.docker.network.bridge.name");
        }
        if network.remove("external").is_some_and(|value| value != Value::Bool(false)) {
            self.notes.push(format!(
                "network {name} is external: the drill uses a separate network without other \
                 containers and without fixed addresses"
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
            own.is_some_and(|own| FIXED.iter().any(|k| !own[k].is_null()))
        };
        if services.values().any(is_fixed) {
            return Err(format!(
                "services have fixed addresses in network {name} ({subnet}), which overlaps with \
                 network {by} of the engine; stop the project that uses that network, or drill it \
                 (`project:`)"
            ));
        }
        network.remove("ipam");
        self.moves.subnets.push((subnet, name.into()));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
