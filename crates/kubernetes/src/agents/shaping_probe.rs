//! Finds out, while planning, how an agent on each Kubernetes node can shape traffic. A short-lived pod tests it, so
//! that planning refuses a fault that would fail in the drill.
//!
//! Invariant: the test pod uses the kernel and runtime of the node's pod, has its own network, and runs for
//! milliseconds. It belongs to a Job, so that the cluster removes it even if firedrill dies.
//!
//! Only an agent on a Kubernetes node knows what its kernel allows. Only `plan` needs this test: `run` asks the drill's
//! own agents, and needs no permission to create Jobs.

use std::time::Duration;

use futures::StreamExt;
use kube::api::{DeleteParams, PostParams};
use kube::runtime::watcher::{self, Event, watcher};
use rand::random;
use serde_json::json;
use tokio::time::timeout;

use crate::agents::admission::AgentImage;
use crate::agents::agent::{AgentSpec, NAME_PREFIX, NETWORK_CAPABILITIES};
use crate::agents::pod_resources::PodResources;
use crate::api::cluster::Cluster;
use crate::error::{ShapingError, describe_error};
use crate::objects::Pod;
use crate::objects::container_status::StatusReason;
use crate::objects::pod::{IMAGE_PULL_FAILURES, JOB_LABEL, Sandbox};
use firedrill_agent::control::RUN_LABEL;
use firedrill_agent::network::protocol::Shaping;

/// How long a Kubernetes node may take to answer, including the image pull.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// The cluster ends a test pod after this many seconds, and removes its Job the same time later.
const JOB_TTL_SECS: u64 = 60;
/// The name of the test's container, and the file for its answer, which the cluster includes in the pod's status.
const CONTAINER: &str = "agent";
const RESULT_FILE: &str = "/dev/termination-log";
/// What the kernel, containerd and CRI-O say of an image for another architecture.
const WRONG_ARCHITECTURE: [&str; 3] =
    ["exec format error", "no match for platform", "for architecture"];

/// Tests how an agent can shape traffic on this Kubernetes node, in a pod with this sandbox.
pub(crate) async fn shaping(
    cluster: &Cluster,
    machine: &str,
    sandbox: &Sandbox,
    image: &AgentImage,
) -> Result<Shaping, ShapingError> {
    let name = format!("{NAME_PREFIX}planning-{:08x}", random::<u32>());
    let job = serde_json::from_value(job(&name, machine, sandbox, image))
        .map_err(ShapingError::Manifest)?;
    let jobs = cluster.jobs();
    jobs.create(&PostParams::default(), &job).await.map_err(|e| ShapingError::Create(e.into()))?;
    let result = timeout(PROBE_TIMEOUT, wait_for_result(cluster, &name)).await;
    if let Err(e) = jobs.delete(&name, &DeleteParams::background()).await {
        tracing::warn!("job {name} stays for up to {} s: {}", 2 * JOB_TTL_SECS, describe_error(&e));
    }
    result.unwrap_or_else(|_| {
        Err(ShapingError::Timeout { machine: machine.into(), timeout: PROBE_TIMEOUT })
    })
}

fn job(name: &str, machine: &str, sandbox: &Sandbox, image: &AgentImage) -> serde_json::Value {
    let spec = AgentSpec {
        run: name.to_string(),
        image: image.name.clone(),
        pull_policy: image.pull_policy.clone(),
        lease: image.lease,
        pod: String::new(),
        uid: String::new(),
        command: "agent",
        capabilities: NETWORK_CAPABILITIES,
        target_container: None,
        apparmor_profile: None,
    };
    let mut container = spec.container(CONTAINER.to_string());
    container["command"] = json!(["/firedrill", "agent-shaping", RESULT_FILE]);
    container["resources"] = PodResources::for_drill(&[], &[]).small().json();
    container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
    for input in ["stdin", "stdinOnce"] {
        container[input] = json!(false);
    }
    test_job(name, machine, sandbox, container)
}

/// A Job that runs a container once on a Kubernetes node, and then removes itself.
pub(crate) fn test_job(
    name: &str,
    machine: &str,
    sandbox: &Sandbox,
    container: serde_json::Value,
) -> serde_json::Value {
    let secrets: Vec<_> = sandbox.pull_secrets.iter().map(|name| json!({"name": name})).collect();
    let metadata = json!({"labels": {RUN_LABEL: name}});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "labels": {RUN_LABEL: name}},
        "spec": {
            "activeDeadlineSeconds": JOB_TTL_SECS,
            "ttlSecondsAfterFinished": JOB_TTL_SECS,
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
async fn wait_for_result(cluster: &Cluster, job: &str) -> Result<Shaping, ShapingError> {
    let config = watcher::Config::default().labels(&format!("{JOB_LABEL}={job}"));
    let mut pods = std::pin::pin!(watcher(cluster.pods(), config));
    while let Some(event) = pods.next().await {
        match event {
            Ok(Event::Apply(pod) | Event::InitApply(pod)) => {
                if let Some(result) = read_result(&pod) {
                    return result;
                }
            }
            Ok(_) => {}
            Err(e) => return Err(ShapingError::Watch(Box::new(e))),
        }
    }
    Err(ShapingError::WatchEnded)
}

/// The answer of a pod, or `None` if it is not complete yet.
fn read_result(pod: &Pod) -> Option<Result<Shaping, ShapingError>> {
    let status = pod.status.as_ref()?;
    let container =
        status.container_statuses.iter().flatten().find(|status| status.name == CONTAINER);
    let state = container.and_then(|container| container.state.as_ref());
    let status_reason = || StatusReason::from_state(state?);
    let message =
        status_reason().map(|reason| reason.to_string().to_lowercase()).unwrap_or_default();
    if WRONG_ARCHITECTURE.iter().any(|text| message.contains(text)) {
        return Some(Err(ShapingError::Architecture));
    }
    if let Some(ended) = state.and_then(|state| state.terminated.as_ref()) {
        let result = ended.message.as_deref().and_then(|result| serde_json::from_str(result).ok());
        return result.map(Ok).or_else(|| Some(Err(ShapingError::Exited(status_reason()?))));
    }
    let waiting = state.and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    if waiting.is_some_and(|reason| IMAGE_PULL_FAILURES.contains(&reason)) {
        return Some(Err(ShapingError::NoImage(status_reason()?)));
    }
    // The kubelet rejected the pod.
    (status.phase.as_deref() == Some("Failed"))
        .then(|| Err(ShapingError::Rejected(status.message.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_for_status(status: serde_json::Value) -> Option<Result<Shaping, ShapingError>> {
        read_result(&serde_json::from_value(json!({"status": status})).unwrap())
    }

    fn result_for_state(state: serde_json::Value) -> Option<Result<Shaping, ShapingError>> {
        let other = json!({"name": "sidecar", "state": {"running": {}}});
        result_for_status(
            json!({"containerStatuses": [other, {"name": CONTAINER, "state": state}]}),
        )
    }

    #[test]
    fn answer_is_shaping_or_a_reason() {
        assert!(result_for_status(json!({"phase": "Pending"})).is_none());
        assert!(result_for_state(json!({"waiting": {"reason": "ContainerCreating"}})).is_none());
        assert!(result_for_state(json!({"running": {}})).is_none());
        let answer = serde_json::to_string(&Shaping::Nothing("no TAP".into())).unwrap();
        let ended = json!({"terminated": {"exitCode": 0, "message": answer}});
        assert_eq!(result_for_state(ended).unwrap().unwrap(), Shaping::Nothing("no TAP".into()));
        let ended =
            result_for_state(json!({"terminated": {"exitCode": 2, "message": "no such command"}}));
        assert_eq!(
            ended.unwrap().unwrap_err().to_string(),
            "ended with exit code 2: no such command"
        );
        let waiting = result_for_state(
            json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}}),
        );
        let Some(Err(ShapingError::NoImage(reason))) = waiting else { panic!("{waiting:?}") };
        assert_eq!(reason.to_string(), "waits: ErrImagePull: not found");
        let ended = json!({"exitCode": 255, "message": "exec /firedrill: exec format error"});
        let ended = result_for_state(json!({"terminated": ended}));
        assert!(matches!(ended, Some(Err(ShapingError::Architecture))), "{ended:?}");
        let full = result_for_status(json!({"phase": "Failed", "message": "too many pods"}));
        assert_eq!(full.unwrap().unwrap_err().to_string(), "too many pods");
    }
}
