//! Records the state in which a run left a container that it ended. The container is started again only if it is
//! still in that state and no other container has replaced it. Otherwise a user or another program has changed it on
//! purpose.

use std::collections::HashMap;
use std::time::Duration;

use bollard::Docker as Api;
use bollard::models::{ContainerInspectResponse, MountPoint, RestartPolicyNameEnum as Policy};
use bollard::query_parameters::{EventsOptionsBuilder, ListContainersOptionsBuilder};
use futures::StreamExt;

use crate::api::engine::{self, containers, inspect};
use crate::discovery::discover::{NUMBER, ONE_OFF, SERVICE};
use crate::error::{Error, ExternalChange};
use firedrill_agent::control::RUN_LABEL;
pub(crate) use firedrill_platform::restore_docker::Left;
use firedrill_platform::restore_docker::PROJECT;

/// Paths that many containers mount without storing data there, such as devices and sockets.
const NO_DATA: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];
/// A run pauses a container within this time after it has recorded that, and holds its lock for longer.
pub(crate) const LONG_PAUSE_MS: i64 = 25_000;
/// How long an engine may take to list its past events.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the current state of a container, or `None` if the container is gone. `crash`: its restart policy will
/// apply.
pub(crate) async fn snapshot(
    api: &Api,
    container: &str,
    crash: bool,
) -> Result<Option<Left>, Error> {
    let Some(inspected) = inspect(api, container).await? else { return Ok(None) };
    let restarts = crash && has_restart_policy(&inspected);
    let started = (!restarts).then(|| started(&inspected));
    // Include stopped containers, because the drill may have ended one a moment ago.
    let all = other_containers(api, container, true).await?;
    let mounts = inspected.mounts.unwrap_or_default();
    let beside =
        all.into_iter().filter(|other| first_shared_storage(&mounts, &other.mounts).is_some());
    Ok(Some(Left { started, beside: beside.map(|other| other.name).collect() }))
}

/// Checks whether the container has been started since then.
pub(crate) async fn restarted(
    left: &Left,
    api: &Api,
    container: &str,
) -> Result<Option<ExternalChange>, Error> {
    let Some(before) = &left.started else { return Ok(None) };
    let current = inspect(api, container).await?.as_ref().map(started);
    let current = current.filter(|current| current != before);
    Ok(current.map(|started_at| ExternalChange::Restarted { started_at }))
}

/// Whether a container was unpaused or started after a run paused it at this time of the engine. An engine keeps only
/// its latest events, so a later pause counts too, and `false` may be wrong.
pub(crate) async fn was_resumed(api: &Api, container: &str, since_ms: Option<i64>) -> bool {
    let Some((since, now)) = since_ms.zip(engine::time(api).await) else { return false };
    let is_later = |time: jiff::Timestamp| time.as_millisecond() > since;
    let start = inspect(api, container).await.ok().flatten().as_ref().map(started);
    if start.and_then(|time| time.parse().ok()).is_some_and(is_later) {
        return true;
    }
    let has_event = async |event, since: i64| {
        let filters = HashMap::from([("container", vec![container]), ("event", vec![event])]);
        let range = [since.min(now.as_millisecond()), now.as_millisecond()];
        let [since, until] = range.map(|ms| format!("{}.{:03}", ms / 1_000, ms % 1_000));
        let options = EventsOptionsBuilder::default().filters(&filters).since(&since).until(&until);
        let mut events = std::pin::pin!(api.events(Some(options.build())));
        matches!(tokio::time::timeout(EVENTS_TIMEOUT, events.next()).await, Ok(Some(Ok(_))))
    };
    has_event("unpause", since).await || has_event("pause", since + LONG_PAUSE_MS).await
}

/// Checks whether another container has replaced a stopped one.
pub(crate) async fn successor(
    api: &Api,
    container: &str,
    name: &str,
    left: Option<&Left>,
) -> Result<Option<ExternalChange>, Error> {
    let Some(inspected) = inspect(api, container).await? else { return Ok(None) };
    let labels = inspected.config.and_then(|config| config.labels).unwrap_or_default();
    let mounts = inspected.mounts.unwrap_or_default();
    let instance = compose_instance(&labels);
    for other in other_containers(api, container, false).await? {
        let has_same_name = other.name == name;
        let is_new = left.is_some_and(|left| !left.beside.contains(&other.name));
        let name = other.name;
        let id = other.id.get(..12).unwrap_or(&other.id).to_string();
        if instance.is_some() && compose_instance(&other.labels) == instance {
            return Ok(Some(ExternalChange::SameService { name, id }));
        }
        if has_same_name {
            return Ok(Some(ExternalChange::SameName { name, id }));
        }
        if is_new && let Some(storage) = first_shared_storage(&mounts, &other.mounts) {
            return Ok(Some(ExternalChange::SameStorage { name, id, storage }));
        }
    }
    Ok(None)
}

/// Another container on the same engine.
pub(crate) struct OtherContainer {
    id: String,
    pub name: String,
    labels: HashMap<String, String>,
    pub mounts: Vec<MountPoint>,
}

/// All containers except `container` and firedrill's own.
pub(crate) async fn other_containers(
    api: &Api,
    container: &str,
    include_stopped: bool,
) -> Result<Vec<OtherContainer>, Error> {
    let options = ListContainersOptionsBuilder::default().all(include_stopped).build();
    let all = containers(api, Some(options)).await?;
    let other = all.into_iter().map(|summary| OtherContainer {
        id: summary.id.unwrap_or_default(),
        name: summary
            .names
            .unwrap_or_default()
            .first()
            .map(|n| without_slash(n))
            .unwrap_or_default(),
        labels: summary.labels.unwrap_or_default(),
        mounts: summary.mounts.unwrap_or_default(),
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

fn without_slash(name: &str) -> String {
    name.trim_start_matches('/').to_string()
}

/// The project, service and number of a Compose container. `None` for a one-off container.
fn compose_instance(labels: &HashMap<String, String>) -> Option<[&String; 3]> {
    let one_off = labels.get(ONE_OFF).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let instance = [labels.get(PROJECT)?, labels.get(SERVICE)?, labels.get(NUMBER)?];
    (!one_off).then_some(instance)
}

/// Returns the first storage that both lists of mounts can write to, as text.
pub(crate) fn first_shared_storage(first: &[MountPoint], second: &[MountPoint]) -> Option<String> {
    first.iter().find_map(|mount| second.iter().find_map(|other| shared_storage(mount, other)))
}

/// Returns the storage behind two mounts as text, if it is the same storage and both mounts are writable.
pub(crate) fn shared_storage(mount: &MountPoint, other: &MountPoint) -> Option<String> {
    let writes = |point: &MountPoint| point.rw != Some(false);
    if !writes(mount) || !writes(other) {
        return None;
    }
    let name = |point: &MountPoint| point.name.clone().filter(|name| !name.is_empty());
    if let Some(volume) = name(mount) {
        return (Some(&volume) == name(other).as_ref()).then(|| format!("volume {volume}"));
    }
    let source = mount.source.as_ref().filter(|source| !source.is_empty())?;
    let holds_data = !NO_DATA.iter().any(|prefix| std::path::Path::new(source).starts_with(prefix));
    (holds_data && other.source.as_ref() == Some(source)).then(|| format!("folder {source}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(name: Option<&str>, source: &str, rw: bool) -> MountPoint {
        let name = name.map(String::from);
        let source = Some(source.to_string());
        MountPoint { name, source, rw: Some(rw), ..MountPoint::default() }
    }

    #[test]
    fn only_storage_writable_by_both_is_shared() {
        let volume = |name, rw| mount(Some(name), &format!("/volumes/{name}/_data"), rw);
        let folder = |path, rw| mount(None, path, rw);
        let storage = |a: &MountPoint, b: &MountPoint| shared_storage(a, b).unwrap_or_default();
        assert_eq!(storage(&volume("data", true), &volume("data", true)), "volume data");
        assert_eq!(storage(&volume("data", true), &volume("data", false)), "");
        assert_eq!(storage(&volume("data", true), &volume("other", true)), "");
        assert_eq!(storage(&folder("/srv/db", true), &folder("/srv/db", true)), "folder /srv/db");
        let socket = folder("/var/run/docker.sock", true);
        assert_eq!(storage(&socket, &socket), "");
    }

    #[test]
    fn one_off_container_is_no_instance_of_its_service() {
        let labels = |one_off: &str| {
            let all = [(PROJECT, "p"), (SERVICE, "db"), (NUMBER, "1"), (ONE_OFF, one_off)];
            all.map(|(key, value)| (key.to_string(), value.to_string())).into()
        };
        assert!(compose_instance(&labels("False")).is_some());
        assert!(compose_instance(&labels("True")).is_none());
    }
}
