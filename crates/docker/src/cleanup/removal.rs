//! Removes containers by their labels.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use bollard::Docker as Api;
use bollard::models::ContainerSummary;
use bollard::query_parameters::{ListContainersOptionsBuilder, StopContainerOptionsBuilder};
use futures::future::join_all;

use crate::agents::agent_image;
use crate::api::engine::{self, force_remove_options, is_already_done, is_not_found};
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;

/// How many seconds a helper has to end by itself. An agent needs little time.
pub(crate) const HELPER_STOP_SECS: i32 = 1;
/// How long the engine may take to remove a container.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between two polls of the engine.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Removes a run's helper containers, then their image. Repeats this until `timeout` is over, because the engine may
/// still be creating a container. Each container first receives a stop request, so that an agent can remove its
/// devices. A container that is already being removed counts as removed.
pub(crate) async fn remove_helpers(
    api: &Api,
    run: &str,
    timeout: Duration,
) -> Result<Option<String>, Error> {
    let label = format!("{RUN_LABEL}={run}");
    let removed = remove_labelled(api, &label, Some(HELPER_STOP_SECS), timeout).await?;
    agent_image::release(api, run).await?;
    Ok((removed > 0).then(|| format!("removed {removed} helper containers of {run}")))
}

/// Removes all containers with a label. `stop_timeout`: how many seconds each may take to end by itself.
pub(crate) async fn remove_labelled(
    api: &Api,
    label: &str,
    stop_timeout: Option<i32>,
    timeout: Duration,
) -> Result<usize, Error> {
    let started_at = Instant::now();
    let mut removed = BTreeSet::new();
    loop {
        let found = find_labelled(api, label).await?;
        if let Some(seconds) = stop_timeout {
            // A container that ended may already have removed itself, so count it here.
            removed.extend(stop_all(api, &found, seconds).await);
        }
        for id in found {
            match api.remove_container(&id, Some(force_remove_options())).await {
                Ok(()) => drop(removed.insert(id)),
                Err(e) if is_not_found(&e) || is_already_done(&e) => {}
                Err(e) => return Err(e.into()),
            }
        }
        if started_at.elapsed() >= timeout {
            return Ok(removed.len());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The IDs of all containers with a label.
pub(crate) async fn find_labelled(api: &Api, label: &str) -> Result<Vec<String>, Error> {
    Ok(list_labelled(api, label).await?.into_iter().filter_map(|summary| summary.id).collect())
}

/// All containers with a label.
pub(crate) async fn list_labelled(api: &Api, label: &str) -> Result<Vec<ContainerSummary>, Error> {
    let filters = HashMap::from([("label", vec![label])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    Ok(engine::containers(api, Some(options)).await?)
}

/// Waits for the containers with a label that another process is removing. They still use their networks and volumes.
pub(crate) async fn wait_until_gone(api: &Api, label: &str) -> Result<(), Error> {
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    while !find_labelled(api, label).await?.is_empty() && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Stops containers at the same time, and kills those that still run after `seconds`. Returns the IDs of those that
/// have ended.
pub(crate) async fn stop_all(api: &Api, ids: &[String], seconds: i32) -> Vec<String> {
    let options = StopContainerOptionsBuilder::default().t(seconds).build();
    let results =
        join_all(ids.iter().map(|id| api.stop_container(id, Some(options.clone())))).await;
    ids.iter().zip(results).filter(|(_, result)| result.is_ok()).map(|(id, _)| id.clone()).collect()
}
