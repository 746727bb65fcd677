//! Refuses a drill that cannot work because the engine's machine is not firedrill's.

use std::path::Path;
use std::time::Duration;

use bollard::models::{ContainerCreateBody, HostConfig};
use serde_json::json;

use crate::agents::agent_image;
use crate::api::engine;
use crate::cleanup::leftover;
use crate::cleanup::removal::remove_helpers;
use crate::image::this_machine;
use crate::nodes::storage::BACKUPS;
use crate::planning::supported_faults;
use crate::{Compose, Error};
use firedrill_platform::Refused;
use firedrill_scenario::Scenario;

/// The files by which Docker and Podman mark a container.
const CONTAINER_MARKS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The agent is this binary. An engine with another architecture may still emulate it.
pub(super) async fn check_architecture(engine: Option<&str>, binary: &Path) -> Result<(), Refused> {
    let found = async { engine::connect(engine).await.ok()?.version().await.ok()?.arch };
    let Some(other) = found.await.filter(|found| found != this_machine()) else { return Ok(()) };
    supported_faults::shaping(engine, binary).await.map(drop).map_err(|error| Refused {
        why: format!(
            "the engine runs on {other}, and cannot start firedrill's agent for {}: {error}",
            this_machine()
        ),
        help: Some(format!(
            "run firedrill for {other}, on the engine's machine or as a container there"
        )),
    })
}

/// The engine mounts `{backups}` and the copies for `{folder:PATH}` by their paths, which are other folders if
/// firedrill runs in a container.
pub(super) async fn check_temporary_folder(
    engine: Option<&str>,
    binary: &Path,
    (scenario, compose): (&Scenario, &Compose),
) -> Result<(), Refused> {
    let shares_backups = scenario.has_backups()
        && (scenario.has_backups_in_nodes() || compose.model()?.to_string().contains(BACKUPS));
    let is_needed = (shares_backups || compose.sharing.needs_paths)
        && engine::is_local(engine)
        && CONTAINER_MARKS.iter().any(|mark| Path::new(mark).exists());
    let run = leftover::planning_name();
    let parent = std::env::temp_dir();
    let folder = parent.join(format!("firedrill-{run}"));
    if !is_needed || std::fs::create_dir(&folder).is_err() {
        return Ok(());
    }
    let result = try_to_mount(engine, binary, &run, &folder).await;
    let _ = std::fs::remove_dir(&folder);
    match result {
        Err(error) if error.to_string().contains(&*folder.to_string_lossy()) => Err(Refused {
            why: "firedrill runs in a container, so its `{backups}` and `{folder:PATH}` are not \
                  those of the nodes"
                .into(),
            help: Some(format!("start that container with `--volume {0}:{0}`", parent.display())),
        }),
        _ => Ok(()), // the drill reports other errors
    }
}

/// The engine refuses to create a container with a mount of a folder that it does not have.
async fn try_to_mount(
    engine: Option<&str>,
    binary: &Path,
    run: &str,
    folder: &Path,
) -> Result<(), Error> {
    let api = engine::connect(engine).await?;
    let mounts =
        serde_json::from_value(json!([{"Type": "bind", "Source": folder, "Target": BACKUPS}]));
    let body = ContainerCreateBody {
        image: Some(agent_image::ensure(&api, binary, run).await?),
        labels: Some([(firedrill_agent::RUN_LABEL.into(), run.into())].into()),
        host_config: Some(HostConfig { mounts: mounts.ok(), ..HostConfig::default() }),
        ..ContainerCreateBody::default()
    };
    let created = agent_image::create_container(&api, run, &format!("firedrill-{run}"), body).await;
    remove_helpers(&api, run, Duration::ZERO).await?;
    created.map(drop)
}
