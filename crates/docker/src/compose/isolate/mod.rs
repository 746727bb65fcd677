//! Rewrites the Compose project that the drill creates, so that it shares no volumes, folders, networks, container
//! names, ports, images or routes with anything else. The drill can then run next to the user's project without
//! touching its data.
//!
//! The input is the resolved model of `docker compose config`, in which all paths are absolute and all variables are
//! replaced.
//!
//! Compose reads the result from standard input, so no value of a variable reaches the disk. Rejected: an override
//! file, which cannot remove published ports, nor `external` in all versions of Compose.

pub(crate) mod configuration;
pub(crate) mod folders;
pub(crate) mod mount;
pub(crate) mod proxies;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use crate::api::host;
use crate::api::subnet::subnet_of;
use crate::api::used_resources::{UsedResources, tagged};
use crate::compose::address_changes::{AddressChanges, PinnedPorts, Published};
use crate::compose::output::as_text;
use crate::error::ProjectError;
use folders::{HostFolders, Sharing, host_path};
use mount::Mount;
use proxies::Identity;

/// The keys of a service's fixed addresses in a network.
const FIXED_ADDRESS_KEYS: [&str; 2] = ["ipv4_address", "ipv6_address"];

/// A rewritten project that shares nothing with other projects.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Isolated {
    /// The rewritten model. Its mounts still name the originals of `folders`.
    pub model: Value,
    /// Notes for the user before the project starts: the folders that it writes to, and differences from the file.
    pub notes: Vec<String>,
    /// The ports and addresses that differ from those in the file.
    pub changes: AddressChanges,
    /// The writable folders of the host.
    pub folders: HostFolders,
    /// Whether a service uses the engine, so that no second copy of the project may run.
    pub uses_engine: bool,
    /// Whether a service has a fixed address, which a second copy of the project could not get.
    pub has_fixed_addresses: bool,
}

/// Rewrites a model. `local`: the engine runs on this machine, so the folders that it mounts can be inspected. Fails
/// with a remedy if the drill could only run on data or in a network that another container is using, or would
/// connect to another project.
pub(crate) fn isolate(
    mut model: Value,
    used_resources: &UsedResources,
    pinned: &PinnedPorts,
    sharing: &Sharing,
    identity: Identity,
    local: bool,
) -> Result<Isolated, ProjectError> {
    let host = used_resources.host.clone();
    let used = used_resources.ports.keys().copied().collect();
    let changes =
        AddressChanges { host, used, pinned: pinned.clone(), ..AddressChanges::default() };
    let Some(root) = model.as_object_mut() else { return Err(ProjectError::NotAMapping) };
    root.remove("name");
    let mut services = take_mapping(root, "services");
    let mut volumes = take_mapping(root, "volumes");
    let mut networks = take_mapping(root, "networks");
    // The provider's options may name the user's own database, which its `down` would then delete.
    if let Some((name, _)) = services.iter().find(|(_, service)| !service["provider"].is_null()) {
        return Err(ProjectError::HasProvider { service: name.clone() });
    }
    let folders = HostFolders::find(&services, sharing, used_resources, local)?;
    let uses_engine = proxies::engine_user(&services).is_some();
    proxies::keep_apart(&mut services, &networks, used_resources, identity)?;
    let notes = folders.notes();
    let mut rewriter =
        Rewriter { used_resources, local, notes, new_volumes: BTreeMap::new(), changes };
    let containers = container_names(&services);
    let builds = missing_images(&services, used_resources);
    for (name, service) in &mut services {
        let Some(service) = service.as_object_mut() else { continue };
        join_drill_service(name, service, &containers)?;
        replace_name_with_alias(service);
        rewriter.ports(name, service);
        rewriter.missing_folders(service, &folders);
        build_unnamed(service, &builds);
        service.remove("volume_driver");
    }
    let mounts = services.values().filter_map(|s| s.get("volumes")?.as_array()).flatten();
    let mounts: Vec<Mount> = mounts.filter_map(Mount::parse).collect();
    for (name, volume) in &mut volumes {
        rewriter.volume(name, volume, &mounts);
    }
    // Only the addresses that services lose. Their configuration may also name a replaced subnet, as a filter.
    let mut dropped = AddressChanges::default();
    for (name, network) in &mut networks {
        dropped.subnets.extend(drop_fixed_addresses(name, network, &mut services));
        rewriter.network(name, network, &services)?;
    }
    for volume in rewriter.new_volumes.values() {
        volumes.insert(volume.clone(), json!({}));
    }
    let has_fixed_addresses = networks
        .keys()
        .any(|network| services.values().any(|service| has_fixed_address(service, network)));
    let names: Vec<String> = services.keys().cloned().collect();
    root.insert("services".into(), services.into());
    root.insert("volumes".into(), volumes.into());
    root.insert("networks".into(), networks.into());
    let Rewriter { mut notes, mut changes, .. } = rewriter;
    changes.container_names = containers.into_keys().collect();
    for name in &names {
        configuration::check_ports(name, &model, &mut changes)?;
        if !dropped.subnets.is_empty() {
            configuration::check_addresses(name, &model, &dropped)?;
        }
    }
    changes.subnets.append(&mut dropped.subnets);
    notes.sort();
    notes.dedup();
    Ok(Isolated { model, notes, changes, folders, uses_engine, has_fixed_addresses })
}

fn take_mapping(root: &mut Map<String, Value>, key: &str) -> Map<String, Value> {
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
fn join_drill_service(
    name: &str,
    service: &mut Map<String, Value>,
    containers: &BTreeMap<String, String>,
) -> Result<(), ProjectError> {
    for key in ["network_mode", "pid", "ipc"] {
        let Some(joined) = text(service, key).and_then(|mode| mode.strip_prefix("container:"))
        else {
            continue;
        };
        let Some(target) = containers.get(joined) else {
            return Err(ProjectError::JoinsExternalContainer {
                service: name.into(),
                container: joined.into(),
                key,
            });
        };
        let mode = format!("service:{target}");
        service.insert(key.into(), mode.into());
    }
    let Some(Value::Array(from)) = service.get_mut("volumes_from") else { return Ok(()) };
    for entry in from {
        let Some(rest) = entry.as_str().and_then(|e| e.strip_prefix("container:")) else {
            continue;
        };
        let (joined, mode) = rest.split_once(':').unwrap_or((rest, "rw"));
        *entry = match containers.get(joined) {
            Some(target) => format!("{target}:{mode}").into(),
            None if mode == "ro" => continue,
            None => {
                return Err(ProjectError::WritesExternalVolumes {
                    service: name.into(),
                    container: joined.into(),
                });
            }
        };
    }
    Ok(())
}

/// Removes the fixed container name, and adds it as a network alias, so that other services still reach the container
/// by it.
fn replace_name_with_alias(service: &mut Map<String, Value>) {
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
        _ => [("default".to_string(), Value::Null)].into_iter().collect::<Map<_, _>>(),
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
fn missing_images(
    services: &Map<String, Value>,
    used_resources: &UsedResources,
) -> BTreeMap<String, Value> {
    let build = |service: &Value| {
        let image = service["image"].as_str().filter(|image| !used_resources.has_image(image))?;
        Some((tagged(image), service.get("build")?.clone()))
    };
    services.values().filter_map(build).collect()
}

/// Makes each service that uses such an image build it without a name. Compose then names the image after the
/// project, and it is removed with the project.
fn build_unnamed(service: &mut Map<String, Value>, builds: &BTreeMap<String, Value>) {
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
    let fixed = joined
        .flat_map(|attachment| FIXED_ADDRESS_KEYS.map(|key| attachment.remove(key)))
        .flatten();
    let addresses = fixed.filter_map(|address| host::address(address.as_str()?));
    addresses.map(|address| (subnet_of(address), name.to_string())).collect()
}

struct Rewriter<'a> {
    used_resources: &'a UsedResources,
    local: bool,
    notes: Vec<String>,
    /// Host folders that do not exist, with the volumes that replace them.
    new_volumes: BTreeMap<PathBuf, String>,
    changes: AddressChanges,
}

impl Rewriter<'_> {
    /// Replaces a published host port with its pinned port. If it has none, and another container uses it, the engine
    /// chooses a free one.
    fn ports(&mut self, name: &str, service: &mut Map<String, Value>) {
        let Some(Value::Array(entries)) = service.get_mut("ports") else { return };
        for entry in entries {
            // The short syntax is [ADDRESS:]PUBLISHED:TARGET.
            let short = entry.as_str().unwrap_or_default().to_string();
            let mut parts = short.rsplitn(3, ':');
            let target = parts.next().unwrap_or_default();
            let published = parts.next();
            let address = parts.next();
            let published = entry.get("published").map(as_text).or(published.map(String::from));
            let published = published.unwrap_or_default();
            let (first, last) = published.split_once('-').unwrap_or((&published, &published));
            let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) else {
                continue;
            };
            let bound = address.or(entry["host_ip"].as_str()).and_then(host::address);
            self.changes.host.addresses.extend(bound.filter(|ip| !host::is_loopback(*ip)));
            let ports = first..=last.max(first);
            let in_use = self.used_resources.port_in(ports.clone());
            let taken_by = in_use.map(|(_, owner)| owner.to_string());
            self.changes.published.push(Published { service: name.into(), ports, taken_by });
            let pinned =
                if first == last { self.changes.pinned.get(&first).copied() } else { None };
            match in_use {
                Some((port, owner)) => self.notes.push(format!(
                    "port {port} of the host is used by container {owner}: service {name} gets a \
                     free port, and the scenario's addresses follow it"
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
    /// never remove it.
    fn missing_folders(&mut self, service: &mut Map<String, Value>, folders: &HostFolders) {
        let Some(Value::Array(mounts)) = service.get_mut("volumes") else { return };
        for value in mounts {
            let Some(mount) = Mount::parse(value).filter(|mount| mount.is_folder) else { continue };
            let path = host_path(&mount, self.local);
            let is_missing = self.local && path.try_exists().is_ok_and(|exists| !exists);
            if is_missing && mount.creates && !folders.has_copy(&path) && !folders.is_shared(&path)
            {
                let next = format!("folder-{}", self.new_volumes.len() + 1);
                let volume = self.new_volumes.entry(path).or_insert(next);
                let mode = if mount.writable { "nocopy" } else { "ro,nocopy" };
                *value = format!("{volume}:{}:{mode}", mount.target).into();
            }
        }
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

    /// Makes a network private to the project. If one of its subnets is in use, the engine chooses the addresses
    /// instead. That fails if a service has a fixed address in the network.
    fn network(
        &mut self,
        name: &str,
        network: &mut Value,
        services: &Map<String, Value>,
    ) -> Result<(), ProjectError> {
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

        let Some((subnet, owner)) = self.first_subnet_in_use(network) else { return Ok(()) };
        if services.values().any(|service| has_fixed_address(service, name)) {
            return Err(ProjectError::SubnetInUse { network: name.into(), subnet, other: owner });
        }
        network.remove("ipam");
        self.changes.subnets.push((subnet, name.into()));
        Ok(())
    }

    /// The first subnet of a network that overlaps with an existing network, and the name of that one.
    fn first_subnet_in_use(&self, network: &Map<String, Value>) -> Option<(String, String)> {
        for config in network.get("ipam")?.get("config")?.as_array()? {
            if let Some(subnet) = config["subnet"].as_str()
                && let Some(owner) = self.used_resources.subnet(subnet)
            {
                return Some((subnet.to_string(), owner.to_string()));
            }
        }
        None
    }
}

/// Whether a service has a fixed address in the network of this name.
fn has_fixed_address(service: &Value, network: &str) -> bool {
    let attachment = &service["networks"][network];
    FIXED_ADDRESS_KEYS.iter().any(|key| !attachment[key].is_null())
}

#[cfg(test)]
mod tests;
