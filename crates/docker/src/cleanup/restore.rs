//! Reverts changes to containers after the runner has died, with the journal as the only input. The watchdog and
//! `firedrill heal` use it. Each step succeeds if the change was never made or is already reverted.
//!
//! A change that does not revert by itself, such as a killed or paused container or a Compose project, is a
//! [`Restore`]. The target returns it before it acts, and the reconciler writes it to the journal. It contains the
//! engine's address and ID, and the state in which the run left the container. If a user has changed the container
//! since, that change stays.
//!
//! A project is removed by its label, because `docker compose down --volumes` would delete existing volumes too.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::time::{Duration, Instant};

use bollard::Docker as Api;
use bollard::models::HostConfig;
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListImagesOptions, ListNetworksOptionsBuilder,
    ListVolumesOptionsBuilder, RemoveImageOptions, RemoveVolumeOptions, StartContainerOptions,
};
use parking_lot::Mutex;

use crate::agents::agent_container::AgentSpec;
use crate::agents::agent_image;
use crate::agents::data_helper;
use crate::agents::helper_container::Helper;
use crate::agents::resource_agents::Access;
use crate::api::PROJECT_PREFIX;
use crate::api::engine::{self, is_already_done, is_not_found};
use crate::cleanup::external_changes;
use crate::cleanup::external_changes::Left;
use crate::cleanup::leftover::project_of;
use crate::cleanup::mounts;
use crate::cleanup::removal::{
    HELPER_STOP_SECS, find_labelled, list_labelled, remove_helpers, remove_labelled, stop_all,
    wait_until_gone,
};
use crate::error::{Error, ExternalChange};
use firedrill_agent::control::RUN_LABEL;
use firedrill_agent::node_process::Limits;
use firedrill_platform::api;
use firedrill_platform::restore_docker::{PROJECT, SWEEP};
pub use firedrill_platform::restore_docker::{Restore, What};

/// How long the engine may take to carry out the last request of a runner that has died. Until then, a change that
/// must be reverted may not be visible yet.
pub(crate) const PENDING_TIMEOUT: Duration = Duration::from_secs(2);
/// A slow engine also carries out requests slowly. Restoring therefore waits for `RESPONSE_TIME_FACTOR` times the
/// engine's slowest response time, but at most `PENDING_TIMEOUT_MAX`: a single slow answer means little, and other
/// steps are waiting.
const RESPONSE_TIME_FACTOR: u32 = 50;
const PENDING_TIMEOUT_MAX: Duration = Duration::from_secs(8);
/// How many seconds the containers of the drill's own project have to end, if they can write to a folder of the host.
/// That data may remain, so they should end cleanly.
const PROJECT_STOP_SECS: i32 = 2;
/// The delay between two polls of the engine.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Carries out this step. Returns `Ok(None)` if there was nothing to do. Blocks, for callers outside async code.
pub fn revert(restore: &Restore) -> Result<Option<String>, Error> {
    api::block_on(|| revert_async(restore)).map_err(Error::runtime)?
}

async fn revert_async(restore: &Restore) -> Result<Option<String>, Error> {
    let api = match &restore.pin {
        Some(pin) => engine::connect_pinned(pin).await?,
        None => engine::connect(restore.engine.as_deref()).await?,
    };
    let result = revert_change(&api, &restore.what).await;
    // The watchdog of a suite may remove a shared copy meanwhile, and the changes of its containers with it.
    if result.is_err()
        && let What::Start { container, .. }
        | What::Unpause { container, .. }
        | What::Limits { container, .. }
        | What::Devices { container, .. } = &restore.what
        && disappears(&api, container).await
    {
        return Ok(None);
    }
    result
}

/// Whether a container is gone soon.
async fn disappears(api: &Api, container: &str) -> bool {
    let gone = async {
        while engine::inspect(api, container).await?.is_some() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok::<_, Error>(())
    };
    matches!(tokio::time::timeout(2 * PENDING_TIMEOUT, gone).await, Ok(Ok(())))
}

async fn revert_change(api: &Api, what: &What) -> Result<Option<String>, Error> {
    match what {
        What::Start { container, name, grace_ms, left } => {
            let timeout = PENDING_TIMEOUT + Duration::from_millis(*grace_ms);
            let is_down = |(runs, _): (bool, bool)| !runs;
            if !wait_for_state(api, container, timeout, is_down).await? {
                let is_lost = engine::inspect(api, container).await?.is_none()
                    && engine::inspect(api, name).await?.is_none();
                return Ok(is_lost.then(|| {
                    format!("could not start {name}: it was removed, and has no replacement")
                }));
            }
            if let Some(reason) = external_change(api, container, name, left.as_ref()).await? {
                return Ok(Some(format!("left {name} unchanged: {reason}")));
            }
            let started = api.start_container(container, None::<StartContainerOptions>).await;
            report_change(started.map(drop), format!("started {name}"))
        }
        What::Unpause { container, name, since_ms } => {
            let is_paused = |(_, paused): (bool, bool)| paused;
            if !wait_for_state(api, container, PENDING_TIMEOUT, is_paused).await? {
                return Ok(None);
            }
            if external_changes::was_resumed(api, container, *since_ms).await {
                return Ok(Some(format!("left {name} unchanged: {}", ExternalChange::Paused)));
            }
            report_change(api.unpause_container(container).await, format!("unpaused {name}"))
        }
        What::Limits { container, name, own: original, set } => {
            restore_limits(api, container, name, original, set.as_ref()).await
        }
        What::Devices { container, name, run, .. } => {
            // A container without a process has no network namespace, and therefore no devices.
            match running_and_paused(api, container).await? {
                Some((true, _)) => remove_devices(api, container, run)
                    .await
                    .map(|output| output.map(|output| format!("{name}: {output}"))),
                Some((false, _)) | None => Ok(None),
            }
        }
        What::Helpers { run, runner } => {
            let timeout = pending_timeout(*runner);
            remove_helpers(api, run, timeout).await
        }
        What::Backups { folder, run } => {
            data_helper::empty_run_folder(api, run, folder).await.map(|()| None)
        }
        What::Project { project, runner } => {
            remove_project(api, project, pending_timeout(*runner)).await
        }
    }
}

/// Returns why a container that the run ended must not be started again: it has been started since, or another
/// container has replaced it.
pub(crate) async fn external_change(
    api: &Api,
    container: &str,
    name: &str,
    left: Option<&Left>,
) -> Result<Option<ExternalChange>, Error> {
    if let Some(left) = left
        && let Some(reason) = external_changes::restarted(left, api, container).await?
    {
        return Ok(Some(reason));
    }
    external_changes::successor(api, container, name, left).await
}

/// Restores a container's limits, with a helper that changes nothing else.
async fn restore_limits(
    api: &Api,
    container: &str,
    name: &str,
    original: &Limits,
    set: Option<&Limits>,
) -> Result<Option<String>, Error> {
    if !matches!(running_and_paused(api, container).await?, Some((true, _))) {
        return Ok(None); // a restarted container has its original limits
    }
    let run = format!("restore-{:08x}", rand::random::<u32>());
    let image = agent_image::ensure(api, Path::new(agent_image::SELF), &run).await?;
    let json = |limits: &Limits| serde_json::to_string(limits).map_err(Error::EncodeLimits);
    let mut command =
        vec!["agent-limits".into(), json(original)?, PENDING_TIMEOUT.as_millis().to_string()];
    command.extend(set.map(json).transpose()?);
    let host = Access::Cgroups.host_config(container);
    let helper = Helper { run: &run, image: &image, name, command, host };
    let result = helper.run(api).await;
    agent_image::release(api, &run).await?;
    match result {
        Ok(kept) if !kept.is_empty() => Ok(Some(format!(
            "restored the limits of {name}, except those that were changed after the run had set \
             them: {kept}"
        ))),
        Ok(_) => Ok(Some(format!("restored the limits of {name}"))),
        // The container has ended in the meantime, and its limits with it.
        Err(_) if !matches!(running_and_paused(api, container).await, Ok(Some((true, _)))) => {
            Ok(None)
        }
        Err(e) => Err(Error::LimitsHelper { container: name.into(), source: e.into() }),
    }
}

/// Removes the devices of an agent from a container's network namespace. Returns the removed devices as text, if any.
async fn remove_devices(api: &Api, container: &str, run: &str) -> Result<Option<String>, Error> {
    // Never the image that the entry names. This one is removed with the run's helpers, in the last step.
    let image = agent_image::ensure(api, Path::new(agent_image::SELF), run).await?;
    let host = HostConfig {
        network_mode: Some(format!("container:{container}")),
        cap_add: Some(vec!["NET_ADMIN".into()]),
        ..AgentSpec::bare()
    };
    let helper = Helper { run, image: &image, name: "sweep", command: vec![SWEEP.into()], host };
    let output = helper.run(api).await.map_err(|e| Error::SweepHelper(e.into()))?;
    Ok(Some(output).filter(|output| !output.is_empty()))
}

/// How long to wait for pending requests of this runner. The runner itself has the answers to all its requests.
fn pending_timeout(runner: u32) -> Duration {
    if runner == std::process::id() { Duration::ZERO } else { PENDING_TIMEOUT }
}

/// Whether a container enters a state that must be reverted, within `timeout`. `false` if the container is gone.
async fn wait_for_state(
    api: &Api,
    container: &str,
    timeout: Duration,
    is_reached: impl Fn((bool, bool)) -> bool,
) -> Result<bool, Error> {
    let started_at = Instant::now();
    let mut timeout = timeout;
    loop {
        let requested_at = Instant::now();
        let current = running_and_paused(api, container).await?;
        timeout =
            timeout.max((requested_at.elapsed() * RESPONSE_TIME_FACTOR).min(PENDING_TIMEOUT_MAX));
        match current {
            None => return Ok(false),
            Some(current) if is_reached(current) => return Ok(true),
            Some(_) if started_at.elapsed() >= timeout => return Ok(false),
            Some(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Whether a container runs, and whether it is paused. `None`: the container does not exist.
pub(crate) async fn running_and_paused(
    api: &Api,
    container: &str,
) -> Result<Option<(bool, bool)>, Error> {
    let found = engine::inspect(api, container).await?;
    Ok(found.map(|found| {
        let running_and_paused = found.state.unwrap_or_default();
        (
            running_and_paused.running.unwrap_or_default(),
            running_and_paused.paused.unwrap_or_default(),
        )
    }))
}

fn report_change(
    result: Result<(), bollard::errors::Error>,
    what: String,
) -> Result<Option<String>, Error> {
    match result {
        Ok(()) => Ok(Some(what)),
        Err(e) if is_already_done(&e) || is_not_found(&e) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Stops the containers of the drill's own project ahead of its removal. Ignores errors, because the removal stops them
/// again.
pub(crate) async fn stop_project(api: &Api, project: &str) {
    let label = format!("{PROJECT}={project}");
    if let Ok(containers) = find_labelled(api, &label).await {
        stop_all(api, &containers, time_to_stop(api, &label).await).await;
    }
}

/// How many seconds the containers with a label get to end by themselves. Without a writable folder of the host, all
/// their data is about to be removed.
async fn time_to_stop(api: &Api, label: &str) -> i32 {
    let Ok(containers) = list_labelled(api, label).await else { return PROJECT_STOP_SECS };
    let mut mounts = containers.iter().flat_map(|container| container.mounts.iter().flatten());
    // Only a volume has a name.
    let writes_to_host = mounts.any(|mount| {
        mount.rw != Some(false)
            && mount.name.as_ref().is_none_or(String::is_empty)
            && mount.source.as_ref().is_some_and(|source| !source.is_empty())
    });
    if writes_to_host { PROJECT_STOP_SECS } else { 0 }
}

/// Removes the containers that Compose created for a project, then its networks, volumes and images. Objects that
/// only have the same names remain.
async fn remove_project(
    api: &Api,
    project: &str,
    timeout: Duration,
) -> Result<Option<String>, Error> {
    if !project.starts_with(PROJECT_PREFIX) {
        return Ok(Some(format!("left project {project} unchanged: no drill has created it")));
    }
    let label = format!("{PROJECT}={project}");
    let with_mounts = mounts::volumes_with_mounts(api, project).await?;
    let stop_timeout = Some(time_to_stop(api, &label).await);
    let mut removed = remove_labelled(api, &label, stop_timeout, timeout).await?;
    // The helper of a restore step uses the project's network and volumes.
    removed += remove_project_helpers(api, project).await?;
    wait_until_gone(api, &label).await?;
    mounts::remove_volumes(api, with_mounts).await?;
    removed += remove_networks_and_volumes(api, &label).await?;
    removed += remove_built_images(api, project).await?;
    if removed == 0 {
        return Ok(None);
    }
    let what = "containers, networks, volumes and images";
    Ok(Some(format!("removed {removed} {what} of project {project}")))
}

/// Removes the helper containers of the runs that belong to a project. Returns their number.
async fn remove_project_helpers(api: &Api, project: &str) -> Result<usize, Error> {
    let filters = HashMap::from([("label", vec![RUN_LABEL])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let helpers = engine::containers(api, Some(options)).await?;
    let runs: BTreeSet<String> = helpers
        .into_iter()
        .filter_map(|helper| helper.labels?.remove(RUN_LABEL))
        .filter(|run| project_of(run) == project)
        .collect();
    let mut removed = 0;
    for run in runs {
        let label = format!("{RUN_LABEL}={run}");
        removed += remove_labelled(api, &label, Some(HELPER_STOP_SECS), Duration::ZERO).await?;
    }
    Ok(removed)
}

/// Removes the networks with this label, then the volumes. Returns their number.
async fn remove_networks_and_volumes(api: &Api, label: &str) -> Result<usize, Error> {
    let filters = HashMap::from([("label", vec![label])]);
    let mut removed = 0;
    let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
    let networks = api.list_networks(Some(options)).await?;
    for network in networks.iter().filter_map(|network| network.name.as_deref()) {
        removed += remove_network(api, network).await?;
    }
    let options = ListVolumesOptionsBuilder::default().filters(&filters).build();
    let volumes = api.list_volumes(Some(options)).await?;
    for volume in volumes.volumes.unwrap_or_default() {
        removed +=
            count_removed(api.remove_volume(&volume.name, None::<RemoveVolumeOptions>).await)?;
    }
    Ok(removed)
}

/// Removes a network, and returns the number of removed objects. An engine may have lost count of its endpoints, and
/// then keeps it although it is empty. No command can change that, and it affects no other container.
async fn remove_network(api: &Api, name: &str) -> Result<usize, Error> {
    /// The journal repeats each removal.
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let error = match count_removed(api.remove_network(name).await) {
        Err(error) if error.to_string().contains("has active endpoints") => error,
        result => return result,
    };
    let filters = HashMap::from([("network", vec![name])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    if !engine::containers(api, Some(options)).await?.is_empty() {
        return Err(error);
    }
    if REPORTED.lock().insert(name.into()) {
        tracing::warn!(
            "the engine keeps the empty network {name}, and says that it has active endpoints; \
             after a restart of the engine, remove it with `docker network rm {name}`"
        );
    }
    Ok(0)
}

/// Removes the images that Compose has built for a project. Returns their number.
async fn remove_built_images(api: &Api, project: &str) -> Result<usize, Error> {
    let images = api.list_images(None::<ListImagesOptions>).await?;
    let mut removed = 0;
    for tag in images.iter().flat_map(|image| &image.repo_tags) {
        // Compose names a built image after the project and the service, unless the file sets a name.
        let is_built = tag.strip_prefix(project).is_some_and(|rest| rest.starts_with(['-', '_']));
        if is_built {
            let removal = api.remove_image(tag, None::<RemoveImageOptions>, None).await;
            removed += count_removed(removal.map(drop))?;
        }
    }
    Ok(removed)
}

/// The number of objects that a removal removed: 0 if the object was already gone.
fn count_removed(removal: Result<(), bollard::errors::Error>) -> Result<usize, Error> {
    match removal {
        Ok(()) => Ok(1),
        Err(e) if is_not_found(&e) => Ok(0),
        Err(e) => Err(e.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::mock::{MockResponse, mock_engine};

    const REFUSED: MockResponse =
        (403, r#"{"message":"error while removing network: network n id 1 has active endpoints"}"#);

    #[tokio::test]
    async fn network_that_the_engine_keeps_is_an_error_only_if_a_container_uses_it() {
        let (api, _) = mock_engine(&[REFUSED, (200, "[]")]).await;
        assert_eq!(remove_network(&api, "n").await.unwrap(), 0);
        let (api, _) = mock_engine(&[REFUSED, (200, r#"[{"Id":"1"}]"#)]).await;
        assert!(remove_network(&api, "n").await.is_err());
    }
}
