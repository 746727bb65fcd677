//! Finds out, while planning, how an agent on each machine can shape traffic. A short-lived pod tests it, so that
//! planning refuses a fault that would fail in the drill.
//!
//! Invariant: the test pod uses the kernel and runtime of the node's pod, has its own network, and runs for
//! milliseconds. It belongs to a Job, so that the cluster removes it even if firedrill dies.

use std::time::Duration;

use futures::StreamExt;
use kube::api::{DeleteParams, PostParams};
use kube::runtime::watcher::{self, Event, watcher};
use rand::random;
use serde_json::json;
use tokio::time::timeout;

use super::admission::AgentImage;
use super::agent::{OF_NETWORK, PREFIX, Place};
use super::cluster::{Cluster, watch_words, words};
use super::objects::Pod;
use super::pod::{HOPELESS, JOB_LABEL, Sandbox, why};
use super::pod_resources::PodResources;
use firedrill_agent::control::RUN_LABEL;
use firedrill_agent::network::protocol::Shaping;

/// How long a machine may take to answer, including the image pull.
const PATIENCE: Duration = Duration::from_secs(30);
/// The cluster ends a test pod after this many seconds, and removes its Job the same time later.
const KEPT_S: u64 = 60;
/// The name of the test's container, and the file for its answer, which the cluster includes in the pod's status.
const CONTAINER: &str = "agent";
const ANSWER: &str = "/dev/termination-log";

/// Why the test has no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unknown {
    /// The machine does not have the image and cannot pull it, so an agent could not start in a drill either.
    NoImage(String),
    /// Any other reason.
    Other(String),
}

/// Tests how an agent can shape traffic on this machine, in a pod with this sandbox.
pub(super) async fn shaping(
    cluster: &Cluster,
    machine: &str,
    sandbox: &Sandbox,
    image: &AgentImage,
) -> Result<Shaping, Unknown> {
    let name = format!("{PREFIX}planning-{:08x}", random::<u32>());
    let job = serde_json::from_value(job(&name, machine, sandbox, image)).map_err(|e| other(&e))?;
    let jobs = cluster.jobs();
    jobs.create(&PostParams::default(), &job).await.map_err(|e| Unknown::Other(words(&e)))?;
    let said = timeout(PATIENCE, answer(cluster, &name)).await;
    if let Err(e) = jobs.delete(&name, &DeleteParams::background()).await {
        tracing::warn!("job {name} stays for up to {} s: {}", 2 * KEPT_S, words(&e));
    }
    said.unwrap_or_else(|_| Err(other(&format!("no pod ran on {machine} within {PATIENCE:?}"))))
}

fn other(why: &impl ToString) -> Unknown {
    Unknown::Other(why.to_string())
}

fn job(name: &str, machine: &str, sandbox: &Sandbox, image: &AgentImage) -> serde_json::Value {
    let place = Place {
        run: name.to_string(),
        image: image.name.clone(),
        pull_policy: image.pull_policy.clone(),
        lease: image.lease,
        pod: String::new(),
        uid: String::new(),
        command: "agent",
        capabilities: OF_NETWORK,
        joins: None,
    };
    let mut container = place.container(CONTAINER.to_string());
    container["command"] = json!(["/firedrill", "agent-shaping", ANSWER]);
    container["resources"] = PodResources::of_drill(&[], &[]).small().json();
    for input in ["stdin", "stdinOnce"] {
        container[input] = json!(false);
    }
    let secrets: Vec<_> = sandbox.pull_secrets.iter().map(|name| json!({"name": name})).collect();
    let metadata = json!({"labels": {RUN_LABEL: name}});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "labels": {RUN_LABEL: name}},
        "spec": {
            "activeDeadlineSeconds": KEPT_S,
            "ttlSecondsAfterFinished": KEPT_S,
            "backoffLimit": 0,
            "template": {"metadata": metadata, "spec": {
                "nodeName": machine,
                "tolerations": [{"operator": "Exists"}],
                "runtimeClassName": sandbox.runtime_class,
                "hostUsers": sandbox.host_users,
                "imagePullSecrets": secrets,
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "terminationGracePeriodSeconds": 0,
                "containers": [container],
            }},
        },
    })
}

/// Waits for the answer of the test pod.
async fn answer(cluster: &Cluster, job: &str) -> Result<Shaping, Unknown> {
    let of_job = watcher::Config::default().labels(&format!("{JOB_LABEL}={job}"));
    let mut pods = std::pin::pin!(watcher(cluster.pods(), of_job));
    while let Some(event) = pods.next().await {
        match event {
            Ok(Event::Apply(pod) | Event::InitApply(pod)) => {
                if let Some(said) = said_by(&pod) {
                    return said;
                }
            }
            Ok(_) => {}
            Err(e) => return Err(other(&watch_words(&e))),
        }
    }
    Err(other(&"the cluster is not watched any more"))
}

/// The answer of a pod, or `None` if it is not complete yet.
fn said_by(pod: &Pod) -> Option<Result<Shaping, Unknown>> {
    let status = pod.status.as_ref()?;
    let own = status.container_statuses.iter().flatten().find(|status| status.name == CONTAINER);
    let state = own.and_then(|own| own.state.as_ref());
    let silent = || why(state?);
    if let Some(ended) = state.and_then(|state| state.terminated.as_ref()) {
        let said = ended.message.as_deref().and_then(|said| serde_json::from_str(said).ok());
        return said.map(Ok).or_else(|| Some(Err(Unknown::Other(silent()?))));
    }
    let waits = state.and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    if waits.is_some_and(|reason| HOPELESS.contains(&reason)) {
        return Some(Err(Unknown::NoImage(silent()?)));
    }
    // The kubelet rejected the pod.
    (status.phase.as_deref() == Some("Failed")).then(|| {
        let why = status.message.as_deref().unwrap_or("its pod failed, and nobody says why");
        Err(other(&why))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(status: serde_json::Value) -> Option<Result<Shaping, Unknown>> {
        said_by(&serde_json::from_value(json!({"status": status})).unwrap())
    }

    fn of(state: serde_json::Value) -> Option<Result<Shaping, Unknown>> {
        let other = json!({"name": "sidecar", "state": {"running": {}}});
        said(json!({"containerStatuses": [other, {"name": CONTAINER, "state": state}]}))
    }

    #[test]
    fn answer_is_shaping_or_a_reason() {
        assert_eq!(said(json!({"phase": "Pending"})), None);
        assert_eq!(of(json!({"waiting": {"reason": "ContainerCreating"}})), None);
        assert_eq!(of(json!({"running": {}})), None);
        let answer = serde_json::to_string(&Shaping::Nothing("no TAP".into())).unwrap();
        let ended = json!({"terminated": {"exitCode": 0, "message": answer}});
        assert_eq!(of(ended), Some(Ok(Shaping::Nothing("no TAP".into()))));
        let ended = of(json!({"terminated": {"exitCode": 2, "message": "no such command"}}));
        assert!(matches!(ended, Some(Err(Unknown::Other(why))) if why.contains("no such")));
        let waits = of(json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}}));
        assert!(matches!(waits, Some(Err(Unknown::NoImage(why))) if why.contains("not found")));
        let full = said(json!({"phase": "Failed", "message": "too many pods"}));
        assert_eq!(full, Some(Err(other(&"too many pods"))));
    }
}
