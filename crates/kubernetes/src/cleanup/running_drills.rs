//! Finds drills that still have agents in a namespace, and asks them to stop. Only a drill can end its agents' faults
//! for good, because it replaces an agent that is gone.
//!
//! So the request is an annotation on its pods. A drill without agents cannot be seen, so the user has to confirm that
//! it has ended.

use std::collections::BTreeMap;

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use crate::api::cluster::{self, Cluster, Which, is_missing};
use crate::discovery::discover::list_pods;
use crate::error::describe_error;
use crate::objects::Pod;
use crate::objects::pod::{is_terminating, read_state};
use firedrill_platform::Refused;
use firedrill_platform::restore_kubernetes::RunningDrills;

/// The annotation of a pod that names the runs that have to stop, separated by commas.
const STOP_ANNOTATION: &str = "firedrill.stop";
/// How long the cluster may take to report that an agent has exited.
const EXIT_REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a drill may take to heal its faults and end its agents.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
/// Pause between lists of the pods.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The names of the pods in which agents run, by run.
type Agents = BTreeMap<String, Vec<String>>;

/// Whether a pod carries a request to stop this run.
pub(crate) fn has_stop_request(pod: &Pod, run: &str) -> bool {
    let runs = pod.metadata.annotations.as_ref().and_then(|all| all.get(STOP_ANNOTATION));
    runs.is_some_and(|runs| runs.split(',').any(|listed_run| listed_run == run))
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
    let pods = cluster.pods();
    let mut found = RunningDrills::default();
    let mut running = match agents(&cluster, only).await {
        Ok(running) => running,
        Err(e) => {
            found.errors.push(format!("cannot look for agents: {}", describe_error(&e)));
            return Ok(found);
        }
    };
    let requested = if stop { running.clone() } else { Agents::new() };
    let runs = requested.keys().map(String::as_str).collect::<Vec<_>>().join(",");
    let mut annotated = vec![];
    for pod in requested.values().flatten() {
        match annotate(&pods, pod, Some(&runs)).await {
            Ok(()) => annotated.push(pod),
            Err(e) => found
                .errors
                .push(format!("cannot ask its drill to stop: pod {pod}: {}", describe_error(&e))),
        }
    }
    let time_limit = lease + if annotated.is_empty() { EXIT_REPORT_TIMEOUT } else { STOP_TIMEOUT };
    let deadline = Instant::now() + time_limit;
    if !running.is_empty() {
        tracing::warn!("agents still run; waiting up to {time_limit:?} for their end");
    }
    while !running.is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        // Without an answer, the agents count as running.
        running = agents(&cluster, only).await.unwrap_or(running);
    }
    for pod in annotated {
        if let Err(e) = annotate(&pods, pod, None).await {
            found.errors.push(format!(
                "cannot remove the annotation {STOP_ANNOTATION}: pod {pod}: {}",
                describe_error(&e)
            ));
        }
    }
    found.stopped = requested.keys().filter(|run| !running.contains_key(*run)).cloned().collect();
    Ok(RunningDrills { running, ..found })
}

async fn agents(cluster: &Cluster, only: Option<&str>) -> Result<Agents, kube::Error> {
    // The status of a deleted pod on a lost Kubernetes node never changes.
    let pods = list_pods(cluster, "", |pod| !is_terminating(pod)).await?;
    let mut agents = Agents::new();
    for pod in pods.iter().map(|pod| read_state(pod, None)) {
        for (_, agent) in pod.agents.iter().filter(|(_, agent)| agent.running) {
            if !agent.run.is_empty() && only.is_none_or(|run| run == agent.run) {
                agents.entry(agent.run.clone()).or_default().push(pod.pod.clone());
            }
        }
    }
    agents.values_mut().for_each(Vec::dedup);
    Ok(agents)
}

/// Sets or removes the request to stop. Ignores a pod that is gone.
async fn annotate(pods: &Api<Pod>, pod: &str, runs: Option<&str>) -> Result<(), kube::Error> {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {STOP_ANNOTATION: runs}}}));
    match pods.patch(pod, &PatchParams::default(), &patch).await {
        Err(e) if !is_missing(&e) => Err(e),
        _ => Ok(()),
    }
}
