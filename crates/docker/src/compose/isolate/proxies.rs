//! Keeps the drill's copy apart from programs that find containers through the engine, such as Traefik. Such a proxy
//! merges the services of the same name in all projects, so each project would get requests of the other.
//!
//! A copy without a proxy of its own loses its routes. One with a proxy needs them, and no label hides a container from
//! only one of two proxies. So that copy runs only if the engine has no other proxy and no other routes.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use super::folders::binds;
use crate::api::PROJECT_PREFIX;
use crate::api::used_resources::{Neighbour, UsedResources, is_engine_socket, is_proxy, is_route};
use crate::compose::output::as_text;
use crate::error::ProjectError;

const NETWORK_LABEL: &str = "traefik.docker.network";
/// Traefik's setting for containers without that label, as an option and as a variable.
const NETWORK_OPTION: &str = "--providers.docker.network=";
const NETWORK_VARIABLE: &str = "TRAEFIK_PROVIDERS_DOCKER_NETWORK";

/// The drill's copy of a project.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Identity<'a> {
    /// The folder of the Compose file.
    pub folder: &'a Path,
    /// The name of the drill's project. `None`: the drill is only being planned.
    pub project: Option<&'a str>,
}

/// A service that uses the engine, and so sees the containers of all projects.
pub(super) fn engine_user(services: &Map<String, Value>) -> Option<String> {
    let uses_engine = |service: &Value| {
        binds(service).any(|mount| is_engine_socket(Path::new(&mount.source)))
            || service["command"].to_string().contains("providers.docker")
    };
    services.iter().find(|(_, service)| uses_engine(service)).map(|(name, _)| name.clone())
}

/// Hides the services from other proxies, or else fails if those or another copy of the project run.
pub(super) fn keep_apart(
    services: &mut Map<String, Value>,
    networks: &Map<String, Value>,
    used_resources: &UsedResources,
    identity: Identity,
) -> Result<(), ProjectError> {
    let Some(service) = engine_user(services) else {
        services.values_mut().for_each(hide_routes);
        return Ok(());
    };
    // While it is planned, a drill may still wait for the end of another one.
    let others: Vec<&Neighbour> = used_resources
        .neighbours
        .iter()
        .filter(|other| identity.project.is_some() || !is_of_drill(other))
        .collect();
    if let Some(copy) = others.iter().find(|other| other.folder.as_deref() == Some(identity.folder))
    {
        let project = copy.project.clone().unwrap_or_default();
        return Err(ProjectError::OtherCopyRuns { service, project });
    }

    let runs_proxy = |(name, raw): &(&String, &Value)| {
        is_proxy(&format!("{name} {} {} {}", raw["image"], raw["entrypoint"], raw["command"]))
    };
    let Some(proxy) = services.iter().find(runs_proxy).map(|(name, _)| name.clone()) else {
        services.values_mut().for_each(hide_routes);
        return Ok(());
    };
    if let Some(other) = used_resources.proxy_among(&others) {
        return Err(ProjectError::OtherProxyRuns { proxy, other });
    }
    if let Some(other) = others.iter().find(|other| other.has_routes) {
        return Err(ProjectError::OtherRoutesExist { proxy, container: other.name.clone() });
    }
    let names = network_names(networks, identity.project.unwrap_or_default());
    let of_proxy = networks_of(&services[&proxy]);
    for service in services.values_mut() {
        choose_network(service, &of_proxy);
        rename_network(service, &names);
    }
    Ok(())
}

fn is_of_drill(container: &Neighbour) -> bool {
    container.project.as_ref().is_some_and(|project| project.starts_with(PROJECT_PREFIX))
}

/// By default, Traefik also adopts containers without labels.
fn hide_routes(service: &mut Value) {
    if let Some(Value::Object(labels)) = service.get_mut("labels") {
        labels.retain(|label, _| !is_route(label));
    }
    if service.is_object() {
        service["labels"]["traefik.enable"] = "false".into();
    }
}

/// The name of each network in the drill, by its key and by its name in the user's project.
fn network_names(networks: &Map<String, Value>, project: &str) -> BTreeMap<String, String> {
    let mut names = BTreeMap::from([("default".into(), format!("{project}_default"))]);
    for (key, network) in networks {
        let old = [Some(key.as_str()), network["name"].as_str()].into_iter().flatten();
        names.extend(old.map(|name| (name.to_string(), format!("{project}_{key}"))));
    }
    names
}

/// The keys of a service's networks.
fn networks_of(service: &Value) -> Vec<String> {
    match &service["networks"] {
        Value::Object(networks) => networks.keys().cloned().collect(),
        Value::Array(networks) => networks.iter().map(as_text).collect(),
        _ => vec!["default".into()],
    }
}

/// Labels a service that has several networks with one of the proxy. A file of the proxy may name that network, and
/// then has its name in the user's project.
fn choose_network(service: &mut Value, of_proxy: &[String]) {
    let own = networks_of(service);
    if own.len() > 1
        && service["labels"][NETWORK_LABEL].is_null()
        && let Some(shared) = own.into_iter().find(|network| of_proxy.contains(network))
    {
        service["labels"][NETWORK_LABEL] = shared.into();
    }
}

/// Replaces the name of the network in which Traefik reaches a container.
fn rename_network(service: &mut Value, names: &BTreeMap<String, String>) {
    let renamed = |old: &str| {
        // Compose 1 does not print the names `PROJECT_KEY`.
        let by_key = || names.iter().find(|(key, _)| old.ends_with(&format!("_{key}")));
        names.get(old).or_else(|| Some(by_key()?.1)).map_or(old, String::as_str).to_string()
    };
    for (section, key) in [("labels", NETWORK_LABEL), ("environment", NETWORK_VARIABLE)] {
        if let Some(value) = service.get_mut(section).and_then(|all| all.get_mut(key)) {
            *value = renamed(&as_text(value)).into();
        }
    }
    let arguments = service.get_mut("command").and_then(Value::as_array_mut);
    for argument in arguments.into_iter().flatten() {
        if let Some(old) = argument.as_str().and_then(|it| it.strip_prefix(NETWORK_OPTION)) {
            *argument = format!("{NETWORK_OPTION}{}", renamed(old)).into();
        }
    }
}
