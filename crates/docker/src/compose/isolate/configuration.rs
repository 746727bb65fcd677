//! Searches the configuration of a service for ports and addresses that do not lead to the drill's copy.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::mount::Mount;
use crate::api::host::{self, Host};
use crate::api::mentions::mentions;
use crate::compose::address_changes::AddressChanges;
use crate::compose::output::as_text;
use crate::error::ServiceConflict;

/// Larger files are data.
const BYTES_MAX: u64 = 256 << 10;
/// How many entries of a mounted folder are inspected, from the top.
const ENTRIES_MAX: usize = 200;
/// The files of a mounted folder that count as configuration.
const EXTENSIONS: [&str; 12] = [
    "cfg",
    "cnf",
    "conf",
    "config",
    "env",
    "ini",
    "json",
    "properties",
    "template",
    "toml",
    "xml",
    "yaml",
];

/// Fails if a service would connect to a moved port. Sets `announced` if only its clients would.
pub(super) fn check_ports(
    name: &str,
    model: &Value,
    changes: &mut AddressChanges,
) -> Result<(), ServiceConflict> {
    if changes.published.iter().all(|published| published.taken_by.is_none()) {
        return Ok(());
    }
    let service = &model["services"][name];
    let host = with_extra_hosts(&changes.host, service);
    let on_host = service["network_mode"] == "host";
    for (source, text) in texts(service, model) {
        for mention in mentions(&text) {
            let Some(conflict) = changes.conflict(mention.port) else { continue };
            let service_conflict =
                ServiceConflict { origin: source.clone(), service: name.into(), conflict };
            if host.matches_mention(&mention, on_host) {
                return Err(service_conflict);
            }
            let line = text[..mention.start].rsplit('\n').next().unwrap_or_default().to_lowercase();
            let is_announced = line.contains("advertis") || line.contains("announce");
            let is_loopback = host::address(mention.host).is_some_and(host::is_loopback);
            if is_announced && (is_loopback || mention.host == "localhost") {
                changes.announced = Some(service_conflict);
            }
        }
    }
    Ok(())
}

/// Fails if a service names an address that the copy does not get.
pub(super) fn check_addresses(
    name: &str,
    model: &Value,
    changes: &AddressChanges,
) -> Result<(), ServiceConflict> {
    let service = &model["services"][name];
    let extra_hosts = ("`extra_hosts`".to_string(), lines(&service["extra_hosts"]).join("\n"));
    let lost = texts(service, model).into_iter().chain([extra_hosts]).find_map(|(source, text)| {
        Some(ServiceConflict {
            origin: source,
            service: name.into(),
            conflict: changes.lost_address(&text)?,
        })
    });
    lost.map_or(Ok(()), Err)
}

/// Adds the names that `extra_hosts` gives to the host.
fn with_extra_hosts(host: &Host, service: &Value) -> Host {
    let mut host = host.clone();
    for entry in lines(&service["extra_hosts"]) {
        let Some((name, address)) = entry.split_once([':', '=']) else { continue };
        if address == "host-gateway" || host.matches_name(address, false) {
            host.names.insert(name.into());
        }
    }
    host
}

/// A text, the items of a list, or the entries of a mapping as `KEY=VALUE`.
fn lines(value: &Value) -> Vec<String> {
    match value {
        Value::Null => vec![],
        Value::Array(items) => items.iter().map(as_text).collect(),
        Value::Object(map) => map.iter().map(|(k, v)| format!("{k}={}", as_text(v))).collect(),
        scalar => vec![as_text(scalar)],
    }
}

/// The configuration of a service, each text with a description of its source.
pub(crate) fn texts(service: &Value, model: &Value) -> Vec<(String, String)> {
    let mut texts = vec![];
    for (key, separator) in [("environment", "\n"), ("entrypoint", " "), ("command", " ")] {
        texts.push((format!("`{key}`"), lines(&service[key]).join(separator)));
    }

    let entries = |key: &str| service[key].as_array().into_iter().flatten();
    let mut paths: Vec<PathBuf> = entries("volumes")
        .filter_map(Mount::parse)
        .filter(|mount| mount.is_folder)
        .map(|mount| mount.source.into())
        .collect();
    // The model defines each config or secret by its content or by a file.
    for key in ["configs", "secrets"] {
        for entry in entries(key) {
            let name = as_text(entry.get("source").unwrap_or(entry));
            let definition = &model[key][&name];
            texts.push((format!("`{key}.{name}`"), lines(&definition["content"]).concat()));
            paths.extend(definition["file"].as_str().map(PathBuf::from));
        }
    }

    for file in paths.iter().flat_map(|path| files(path)) {
        if let Some(settings) = read_settings(&file) {
            texts.push((format!("file {}", file.display()), settings));
        }
    }
    texts
}

/// The text of a file without its comment lines. `None`: it is not a regular file, too large, or unreadable as text.
fn read_settings(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok()?;
    if !metadata.is_file() || metadata.len() > BYTES_MAX {
        return None;
    }
    let text = fs::read_to_string(path).ok()?;
    let settings: Vec<&str> =
        text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
    Some(settings.join("\n"))
}

/// A file, or the configuration files in a folder.
fn files(path: &Path) -> Vec<PathBuf> {
    let mut found = vec![path.to_path_buf()];
    let mut next = 0;
    while next < found.len() && found.len() < ENTRIES_MAX {
        let entries = fs::read_dir(&found[next]).into_iter().flatten().flatten();
        let capacity = ENTRIES_MAX - found.len();
        found.extend(entries.take(capacity).map(|entry| entry.path()));
        next += 1;
    }
    found.retain(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy().replace(".yml", ".yaml");
        let is_known = name.rsplit_once('.').is_some_and(|(_, end)| EXTENSIONS.contains(&end));
        // A mounted source tree contains the Compose files themselves.
        file == path || is_known && !name.contains("compose")
    });
    found
}
