//! Reverts changes to containers after the runner has died, with the journal as the only input. The watchdog and
//! `firedrill heal` use it. Each step succeeds if the change was never made or is already reverted.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::time::{Duration, Instant};

use bollard::Docker as Api;
use bollard::models::HostConfig;
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListImagesOptions, ListNetworksOptionsBuilder,
    ListVolumesOptionsBuilder, RemoveImageOptions, RemoveVolumeOptions, StartContainerOptions,
    StopContainerOptionsBuilder,
};

use super::attached::Place;
use super::engine::{self, is_absent, is_so_already, removal, words};
use super::errand::Errand;
use super::left::Left;
use super::within::Access;
use super::{agent_image, left};
use firedrill_agent::control::RUN_LABEL;
use firedrill_agent::node_process::Limits;
use firedrill_target::api;
use firedrill_target::restore_docker::{PROJECT, SWEEP};
pub use firedrill_target::restore_docker::{Restore, What};

/// How long the engine may take to carry out the last request of a runner that has died. Until then, a change that
/// must be reverted may not be visible yet.
pub(super) const UNDERWAY: Duration = Duration::from_secs(2);
/// A slow engine also carries out requests slowly. Restoring therefore waits for `ANSWERS` times the engine's slowest
/// response time, but at most `UNDERWAY_MAX`: a single slow answer means little, and other steps are waiting.
const ANSWERS: u32 = 50;
const UNDERWAY_MAX: Duration = Duration::from_secs(8);
/// How many seconds a helper has to end by itself. An agent needs little time.
const ENDING: i32 = 1;
/// The same limit for containers of the drill's own project. Data that they wrote to a host folder remains, so they
/// should end cleanly.
const ENDING_PROJECT: i32 = 2;
/// The delay between two polls of the engine.
const LOOK: Duration = Duration::from_millis(50);

/// Carries out this step. Returns `Ok(None)` if there was nothing to do. Blocks, for callers outside async code.
pub fn revert(restore: &Restore) -> Result<Option<String>, String> {
    api::block_on(|| at_engine(restore))?
}

async fn at_engine(restore: &Restore) -> Result<Option<String>, String> {
    let api = match &restore.pin {
        Some(pin) => engine::connect_pinned(pin).await?,
        None => engine::connect(restore.engine.as_deref()).await.map_err(|e| e.to_string())?,
    };
    match &restore.what {
        What::Start { container, name, grace_ms, left } => {
            let patience = UNDERWAY + Duration::from_millis(*grace_ms);
            let is_down = |(runs, _): (bool, bool)| !runs;
            if !comes_about(&api, container, patience, is_down).await? {
                return Ok(None);
            }
            if let Some(why) = changed(&api, container, name, left.as_ref()).await? {
                return Ok(Some(format!("left {name} unchanged: {why}")));
            }
            let started = api.start_container(container, None::<StartContainerOptions>).await;
            done(started, format!("started {name}"))
        }
        What::Unpause { container, name } => {
            let is_paused = |(_, paused): (bool, bool)| paused;
            if !comes_about(&api, container, UNDERWAY, is_paused).await? {
                return Ok(None);
            }
            done(api.unpause_container(container).await, format!("unpaused {name}"))
        }
        What::Limits { container, name, own, set } => {
            give_back(&api, container, name, own, set.as_ref()).await
        }
        What::Devices { container, name, run, image } => {
            // A container without a process has no network namespace, and therefore no devices.
            match state(&api, container).await? {
                Some((true, _)) => sweep(&api, container, run, image)
                    .await
                    .map(|said| said.map(|said| format!("{name}: {said}"))),
                Some((false, _)) | None => Ok(None),
            }
        }
        What::Helpers { run, runner } => {
            let patience = underway(*runner);
            remove_helpers(&api, run, patience).await
        }
        What::Project { project, runner } => remove_project(&api, project, underway(*runner)).await,
    }
}

/// Returns why a container that the run ended must not be started again: it has been started since, or another
/// container has replaced it.
pub(super) async fn changed(
    api: &Api,
    container: &str,
    name: &str,
    left: Option<&Left>,
) -> Result<Option<String>, String> {
    if let Some(left) = left
        && let Some(why) = left::restarted(left, api, container).await?
    {
        return Ok(Some(why));
    }
    left::successor(api, container, name, left).await
}

/// Restores a container's limits, with a helper that changes nothing else.
async fn give_back(
    api: &Api,
    container: &str,
    name: &str,
    own: &Limits,
    set: Option<&Limits>,
) -> Result<Option<String>, String> {
    if !matches!(state(api, container).await?, Some((true, _))) {
        return Ok(None); // a restarted container has its original limits
    }
    let run = format!("restore-{:08x}", rand::random::<u32>());
    let image = agent_image::ensure(api, Path::new(agent_image::SELF), &run).await;
    let image = image.map_err(|e| e.to_string())?;
    let json = |limits: &Limits| serde_json::to_string(limits).map_err(|e| e.to_string());
    let mut command = vec!["agent-limits".into(), json(own)?, UNDERWAY.as_millis().to_string()];
    command.extend(set.map(json).transpose()?);
    let host = Access::Groups.to(container);
    let errand = Errand { run: &run, image: &image, name, command, host };
    let went = errand.go(api).await;
    agent_image::release(api, &run).await?;
    match went {
        Ok(kept) if !kept.is_empty() => Ok(Some(format!(
            "restored the limits of {name}, except those that were changed after the run had set \
             them: {kept}"
        ))),
        Ok(_) => Ok(Some(format!("restored the limits of {name}"))),
        // The container has ended in the meantime, and its limits with it.
        Err(_) if !matches!(state(api, container).await, Ok(Some((true, _)))) => Ok(None),
        Err(why) => Err(format!("the helper that restores the limits of {name}: {why}")),
    }
}

/// Removes the devices of an agent from a container's network namespace. Returns the removed devices as text, if any.
async fn sweep(
    api: &Api,
    container: &str,
    run: &str,
    image: &str,
) -> Result<Option<String>, String> {
    // Usually the image still exists, because it is removed together with the run's helpers, in the last step.
    let image = match api.inspect_image(image).await {
        Ok(_) => image.to_string(),
        Err(_) => agent_image::ensure(api, Path::new(agent_image::SELF), run)
            .await
            .map_err(|e| e.to_string())?,
    };
    let host = HostConfig {
        network_mode: Some(format!("container:{container}")),
        cap_add: Some(vec!["NET_ADMIN".into()]),
        ..Place::bare()
    };
    let errand = Errand { run, image: &image, name: "sweep", command: vec![SWEEP.into()], host };
    let said = errand
        .go(api)
        .await
        .map_err(|why| format!("the helper that removes network rules: {why}"))?;
    Ok(Some(said).filter(|said| !said.is_empty()))
}

/// How long to wait for pending requests of this runner. The runner itself has the answers to all its requests.
fn underway(runner: u32) -> Duration {
    if runner == std::process::id() { Duration::ZERO } else { UNDERWAY }
}

/// Whether a container enters a state that must be reverted, within `patience`. `false` if the container is gone.
async fn comes_about(
    api: &Api,
    container: &str,
    patience: Duration,
    so: impl Fn((bool, bool)) -> bool,
) -> Result<bool, String> {
    let (began, mut patience) = (Instant::now(), patience);
    loop {
        let asked = Instant::now();
        let now = state(api, container).await?;
        patience = patience.max((asked.elapsed() * ANSWERS).min(UNDERWAY_MAX));
        match now {
            None => return Ok(false),
            Some(now) if so(now) => return Ok(true),
            Some(_) if began.elapsed() >= patience => return Ok(false),
            Some(_) => tokio::time::sleep(LOOK).await,
        }
    }
}

/// Whether a container runs, and whether it is paused. `None`: the container does not exist.
pub(super) async fn state(api: &Api, container: &str) -> Result<Option<(bool, bool)>, String> {
    let found = engine::inspect(api, container).await?;
    Ok(found.map(|found| {
        let state = found.state.unwrap_or_default();
        (state.running.unwrap_or_default(), state.paused.unwrap_or_default())
    }))
}

fn done(
    result: Result<(), bollard::errors::Error>,
    what: String,
) -> Result<Option<String>, String> {
    match result {
        Ok(()) => Ok(Some(what)),
        Err(e) if is_so_already(&e) || is_absent(&e) => Ok(None),
        Err(e) => Err(words(&e)),
    }
}

/// Removes a run's helper containers, then their image. Repeats this until `patience` is over, because the engine may
/// still be creating a container. Each container first receives a stop request, so that an agent can remove its
/// devices. A container that is already being removed counts as removed.
pub(super) async fn remove_helpers(
    api: &Api,
    run: &str,
    patience: Duration,
) -> Result<Option<String>, String> {
    let label = format!("{RUN_LABEL}={run}");
    let removed = remove_labelled(api, &label, Some(ENDING), patience).await?;
    agent_image::release(api, run).await?;
    Ok((removed > 0).then(|| format!("removed {removed} helper containers of {run}")))
}

/// Removes the containers that Compose created for a project, then its networks, volumes and images. Objects that
/// only have the same names remain.
async fn remove_project(
    api: &Api,
    project: &str,
    patience: Duration,
) -> Result<Option<String>, String> {
    let label = format!("{PROJECT}={project}");
    let mut removed = remove_labelled(api, &label, Some(ENDING_PROJECT), patience).await?;
    let filters = HashMap::from([("label", vec![label.as_str()])]);
    let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
    let networks = api.list_networks(Some(options)).await.map_err(|e| words(&e))?;
    for network in networks.iter().filter_map(|network| network.id.as_deref()) {
        removed += gone(api.remove_network(network).await)?;
    }
    let options = ListVolumesOptionsBuilder::default().filters(&filters).build();
    let volumes = api.list_volumes(Some(options)).await.map_err(|e| words(&e))?;
    for volume in volumes.volumes.unwrap_or_default() {
        removed += gone(api.remove_volume(&volume.name, None::<RemoveVolumeOptions>).await)?;
    }
    // Compose names a built image after the project and the service, unless the file sets a name.
    let all = api.list_images(None::<ListImagesOptions>).await.map_err(|e| words(&e))?;
    let built = |tag: &&String| {
        let rest = tag.strip_prefix(project);
        rest.is_some_and(|rest| rest.starts_with(['-', '_']))
    };
    for tag in all.iter().flat_map(|image| &image.repo_tags).filter(built) {
        let image = api.remove_image(tag, None::<RemoveImageOptions>, None).await;
        removed += gone(image.map(drop))?;
    }
    let what = "containers, networks, volumes and images";
    Ok((removed > 0).then(|| format!("removed {removed} {what} of project {project}")))
}

/// The number of objects that a removal removed: 0 if the object was already gone.
fn gone(removal: Result<(), bollard::errors::Error>) -> Result<usize, String> {
    match removal {
        Ok(()) => Ok(1),
        Err(e) if is_absent(&e) => Ok(0),
        Err(e) => Err(words(&e)),
    }
}

/// Removes all containers with a label. `ending`: how many seconds each may take to end by itself.
async fn remove_labelled(
    api: &Api,
    label: &str,
    ending: Option<i32>,
    patience: Duration,
) -> Result<usize, String> {
    let filters = HashMap::from([("label", vec![label])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let (began, mut removed) = (Instant::now(), BTreeSet::new());
    loop {
        let found = engine::containers(api, Some(options.clone())).await.map_err(|e| words(&e))?;
        let found: Vec<String> = found.into_iter().filter_map(|one| one.id).collect();
        if let Some(seconds) = ending {
            let stop = StopContainerOptionsBuilder::default().t(seconds).build();
            let stopped = found.iter().map(|id| api.stop_container(id, Some(stop.clone())));
            let stopped = futures::future::join_all(stopped).await;
            // A container that ended may already have removed itself, so count it here.
            let ended = found.iter().zip(stopped).filter(|(_, stopped)| stopped.is_ok());
            removed.extend(ended.map(|(id, _)| id.clone()));
        }
        for id in found {
            match api.remove_container(&id, Some(removal())).await {
                Ok(()) => drop(removed.insert(id)),
                Err(e) if is_absent(&e) || is_so_already(&e) => {}
                Err(e) => return Err(words(&e)),
            }
        }
        if began.elapsed() >= patience {
            return Ok(removed.len());
        }
        tokio::time::sleep(LOOK).await;
    }
}
