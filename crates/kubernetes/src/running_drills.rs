//! Finds drills that still have agents in a namespace, and asks them to stop. Only a drill can end its agents' faults
//! for good, because it replaces an agent that is gone.

use std::collections::BTreeMap;

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use super::cluster::{self, Cluster, Which, is_missing, words};
use super::discover::listed;
use super::objects::Pod;
use super::pod::{is_over, state};
use firedrill_target::Refused;
use firedrill_target::restore_kubernetes::RunningDrills;

/// The annotation of a pod that names the runs that have to stop, separated by commas.
const STOP: &str = "firedrill.stop";
/// How long the cluster may take to report that an agent has exited.
const REPORTED: Duration = Duration::from_secs(5);
/// How long a drill may take to heal its faults and end its agents.
const STOPPING: Duration = Duration::from_secs(90);
/// Pause between lists of the pods.
const LOOK: Duration = Duration::from_secs(1);

/// The names of the pods in which agents run, by run.
type Agents = BTreeMap<String, Vec<String>>;

/// Whether a pod carries a request to stop this run.
pub(super) fn asks_to_stop(pod: &Pod, run: &str) -> bool {
    let runs = pod.metadata.annotations.as_ref().and_then(|all| all.get(STOP));
    runs.is_some_and(|runs| runs.split(',').any(|own| own == run))
}

/// Waits until no agent runs, or until those of a killed drill would have ended with their `lease`. `only`: ignores
/// all other runs. `stop`: asks the drills to stop, and waits for that.
pub async fn running_drills(
    which: &Which,
    only: Option<&str>,
    lease: Duration,
    stop: bool,
) -> Result<RunningDrills, Refused> {
    let cluster = cluster::connect(which).await?;
    let (pods, mut found) = (cluster.pods(), RunningDrills::default());
    let mut running = match agents(&cluster, only).await {
        Ok(running) => running,
        Err(e) => {
            found.errors.push(format!("cannot look for agents: {}", words(&e)));
            return Ok(found);
        }
    };
    let requested = if stop { running.clone() } else { Agents::new() };
    let runs = requested.keys().map(String::as_str).collect::<Vec<_>>().join(",");
    let mut annotated = vec![];
    for pod in requested.values().flatten() {
        match annotate(&pods, pod, Some(&runs)).await {
            Ok(()) => annotated.push(pod),
            Err(why) => found.errors.push(format!("cannot ask its drill to stop: {why}")),
        }
    }
    let patience = lease + if annotated.is_empty() { REPORTED } else { STOPPING };
    let deadline = Instant::now() + patience;
    if !running.is_empty() {
        tracing::warn!("agents still run; waiting up to {patience:?} for their end");
    }
    while !running.is_empty() && Instant::now() < deadline {
        sleep(LOOK).await;
        // Without an answer, the agents count as running.
        running = agents(&cluster, only).await.unwrap_or(running);
    }
    for pod in annotated {
        if let Err(why) = annotate(&pods, pod, None).await {
            found.errors.push(format!("cannot remove the annotation {STOP}: {why}"));
        }
    }
    found.stopped = requested.keys().filter(|run| !running.contains_key(*run)).cloned().collect();
    Ok(RunningDrills { running, ..found })
}

async fn agents(cluster: &Cluster, only: Option<&str>) -> Result<Agents, kube::Error> {
    // The status of a deleted pod on a lost machine never changes.
    let pods = listed(cluster, "", |pod| !is_over(pod)).await?;
    let mut agents = Agents::new();
    for pod in pods.iter().map(|pod| state(pod, None)) {
        for (_, agent) in pod.helpers.iter().filter(|(_, agent)| agent.running) {
            if !agent.run.is_empty() && only.is_none_or(|run| run == agent.run) {
                agents.entry(agent.run.clone()).or_default().push(pod.pod.clone());
            }
        }
    }
    agents.values_mut().for_each(Vec::dedup);
    Ok(agents)
}

/// Sets or removes the request to stop. Ignores a pod that is gone.
async fn annotate(pods: &Api<Pod>, pod: &str, runs: Option<&str>) -> Result<(), String> {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {STOP: runs}}}));
    match pods.patch(pod, &PatchParams::default(), &patch).await {
        Err(e) if !is_missing(&e) => Err(format!("pod {pod}: {}", words(&e))),
        _ => Ok(()),
    }
}
