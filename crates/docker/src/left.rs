//! Records the state in which a run left a container that it ended. The container is started again only if it is
//! still in that state and no other container has replaced it. Otherwise a user or another program has changed it on
//! purpose.

use std::collections::HashMap;

use bollard::Docker as Api;
use bollard::models::{ContainerInspectResponse, MountPoint, RestartPolicyNameEnum as Policy};
use bollard::query_parameters::ListContainersOptionsBuilder;

use super::discover::{NUMBER, ONE_OFF, SERVICE};
use super::engine::{containers, inspect, words};
use firedrill_agent::control::RUN_LABEL;
pub(super) use firedrill_target::restore_docker::Left;
use firedrill_target::restore_docker::PROJECT;

/// Paths that many containers mount without storing data there, such as devices and sockets.
const NO_DATA: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

/// Returns the current state of a container, or `None` if the container is gone. `crash`: its restart policy will
/// apply.
pub(super) async fn now(api: &Api, container: &str, crash: bool) -> Result<Option<Left>, String> {
    let Some(inspected) = inspect(api, container).await? else { return Ok(None) };
    let restarts = crash && has_restart_policy(&inspected);
    let started = (!restarts).then(|| started(&inspected));
    // Include stopped containers, because the drill may have ended one a moment ago.
    let all = others(api, container, true).await?;
    let mounts = inspected.mounts.unwrap_or_default();
    let beside = all.into_iter().filter(|other| shared(&mounts, &other.mounts).is_some());
    Ok(Some(Left { started, beside: beside.map(|other| other.name).collect() }))
}

/// Returns a message if the container has been started since then.
pub(super) async fn restarted(
    left: &Left,
    api: &Api,
    container: &str,
) -> Result<Option<String>, String> {
    let Some(before) = &left.started else { return Ok(None) };
    let now = inspect(api, container).await?.as_ref().map(started);
    let now = now.filter(|now| now != before);
    Ok(now.map(|now| {
        format!("it was started again at {now}, and has ended since, not because of the drill")
    }))
}

/// Returns a message if another container has replaced a stopped one.
pub(super) async fn successor(
    api: &Api,
    container: &str,
    name: &str,
    left: Option<&Left>,
) -> Result<Option<String>, String> {
    let Some(inspected) = inspect(api, container).await? else { return Ok(None) };
    let labels = inspected.config.and_then(|config| config.labels).unwrap_or_default();
    let mounts = inspected.mounts.unwrap_or_default();
    let place = place(&labels);
    for other in others(api, container, false).await? {
        let why = if place.is_some() && self::place(&other.labels) == place {
            Some("is now the container of the same service".to_string())
        } else if other.name == name {
            Some("now has the same name".to_string())
        } else if left.is_some_and(|left| !left.beside.contains(&other.name)) {
            shared(&mounts, &other.mounts).map(|what| format!("now writes to the same {what}"))
        } else {
            None
        };
        if let Some(why) = why {
            let id = other.id.get(..12).unwrap_or(&other.id);
            return Ok(Some(format!("container {} ({id}) {why}", other.name)));
        }
    }
    Ok(None)
}

/// Another container on the same engine.
pub(super) struct Other {
    id: String,
    pub name: String,
    labels: HashMap<String, String>,
    pub mounts: Vec<MountPoint>,
}

/// All running containers except `container` and firedrill's own. `ended`: include stopped containers.
pub(super) async fn others(api: &Api, container: &str, ended: bool) -> Result<Vec<Other>, String> {
    let options = ListContainersOptionsBuilder::default().all(ended).build();
    let all = containers(api, Some(options)).await.map_err(|e| words(&e))?;
    let other = all.into_iter().map(|one| Other {
        id: one.id.unwrap_or_default(),
        name: one.names.unwrap_or_default().first().map(|n| bare(n)).unwrap_or_default(),
        labels: one.labels.unwrap_or_default(),
        mounts: one.mounts.unwrap_or_default(),
    });
    Ok(other.filter(|o| o.id != container && !o.labels.contains_key(RUN_LABEL)).collect())
}

fn has_restart_policy(inspected: &ContainerInspectResponse) -> bool {
    let policy = inspected.host_config.as_ref().and_then(|host| host.restart_policy.as_ref());
    let name = policy.and_then(|policy| policy.name);
    name.is_some_and(|name| !matches!(name, Policy::EMPTY | Policy::NO))
}

fn started(inspected: &ContainerInspectResponse) -> String {
    inspected.state.as_ref().and_then(|state| state.started_at.clone()).unwrap_or_default()
}

fn bare(name: &str) -> String {
    name.trim_start_matches('/').to_string()
}

/// The project, service and number of a Compose container. `None` for a one-off container.
fn place(labels: &HashMap<String, String>) -> Option<[&String; 3]> {
    let one_off = labels.get(ONE_OFF).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let place = [labels.get(PROJECT)?, labels.get(SERVICE)?, labels.get(NUMBER)?];
    (!one_off).then_some(place)
}

/// Returns the first storage that both lists of mounts can write to, as text.
pub(super) fn shared(own: &[MountPoint], others: &[MountPoint]) -> Option<String> {
    own.iter().find_map(|own| others.iter().find_map(|other| same(own, other)))
}

/// Returns the storage behind two mounts as text, if it is the same storage and both mounts are writable.
pub(super) fn same(own: &MountPoint, other: &MountPoint) -> Option<String> {
    let writes = |mount: &MountPoint| mount.rw != Some(false);
    if !writes(own) || !writes(other) {
        return None;
    }
    let name = |mount: &MountPoint| mount.name.clone().filter(|name| !name.is_empty());
    if let Some(volume) = name(own) {
        return (Some(&volume) == name(other).as_ref()).then(|| format!("volume {volume}"));
    }
    let source = own.source.as_ref().filter(|source| !source.is_empty())?;
    let holds_data = !NO_DATA.iter().any(|no| std::path::Path::new(source).starts_with(no));
    (holds_data && other.source.as_ref() == Some(source)).then(|| format!("folder {source}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(name: Option<&str>, source: &str, rw: bool) -> MountPoint {
        let (name, source) = (name.map(String::from), Some(source.to_string()));
        MountPoint { name, source, rw: Some(rw), ..MountPoint::default() }
    }

    #[test]
    fn only_storage_writable_by_both_is_shared() {
        let volume = |name, rw| mount(Some(name), &format!("/volumes/{name}/_data"), rw);
        let folder = |path, rw| mount(None, path, rw);
        let shared = |a: &MountPoint, b: &MountPoint| same(a, b).unwrap_or_default();
        assert_eq!(shared(&volume("data", true), &volume("data", true)), "volume data");
        assert_eq!(shared(&volume("data", true), &volume("data", false)), "");
        assert_eq!(shared(&volume("data", true), &volume("other", true)), "");
        assert_eq!(shared(&folder("/srv/db", true), &folder("/srv/db", true)), "folder /srv/db");
        let socket = folder("/var/run/docker.sock", true);
        assert_eq!(shared(&socket, &socket), "");
    }

    #[test]
    fn one_off_container_has_no_project_place() {
        let labels = |one_off: &str| {
            let all = [(PROJECT, "p"), (SERVICE, "db"), (NUMBER, "1"), (ONE_OFF, one_off)];
            all.map(|(key, value)| (key.to_string(), value.to_string())).into()
        };
        assert!(place(&labels("False")).is_some());
        assert!(place(&labels("True")).is_none());
    }
}
