//! Finds out whether the cluster can pull an image, before a rollout depends on it. The test pod names a program that
//! does not exist, so nothing of the image runs.

use std::time::Duration;

use kube::api::{DeleteParams, PostParams};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::agents::agent::NAME_PREFIX;
use crate::agents::pod_resources::PodResources;
use crate::agents::shaping_probe::test_job;
use crate::api::cluster::Cluster;
use crate::discovery::discover::list_pods;
use crate::error::describe_error;
use crate::objects::pod::{IMAGE_PULL_FAILURES, JOB_LABEL, PodState, read_state};

/// How long a download may take.
pub(crate) const PULL_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the cluster may take to create the pod. A quota or a policy may prevent that.
const CREATE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns why the Kubernetes node of a pod cannot get an image. `None`: it can, or the test is not possible, and the
/// rollout will show it.
pub(crate) async fn missing(cluster: &Cluster, like: &PodState, image: &str) -> Option<String> {
    let name = format!("{NAME_PREFIX}image-{:08x}", rand::random::<u32>());
    let container = json!({
        "name": "image",
        "image": image,
        "imagePullPolicy": like.version.pull_policy,
        "command": ["/firedrill-tests-only-the-image"],
        "resources": PodResources::for_drill(&[], &[]).small().json(),
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": 65534,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    let mut job = test_job(&name, &like.machine, &like.sandbox, container);
    job["spec"]["activeDeadlineSeconds"] = PULL_TIMEOUT.as_secs().into();
    if let Err(e) =
        cluster.jobs().create(&PostParams::default(), &serde_json::from_value(job).ok()?).await
    {
        tracing::warn!("image {image} is not tested before the deploy: {}", describe_error(&e));
        return None;
    }
    let reason = await_pull(cluster, &name).await;
    // Otherwise the Job's own time limits remove it.
    let _ = cluster.jobs().delete(&name, &DeleteParams::background()).await;
    reason
}

async fn await_pull(cluster: &Cluster, job: &str) -> Option<String> {
    let started_at = Instant::now();
    let mut limit = CREATE_TIMEOUT;
    while started_at.elapsed() < limit {
        sleep(POLL_INTERVAL).await;
        let pods = list_pods(cluster, &format!("{JOB_LABEL}={job}"), |_| true).await.ok()?;
        let Some(pod) = pods.first().map(|pod| read_state(pod, None)) else { continue };
        let reason = pod.container.reason.to_string();
        if IMAGE_PULL_FAILURES.iter().any(|failure| reason.contains(failure)) {
            return Some(reason);
        } else if pod.terminating
            || !pod.version.digest.is_empty()
            || reason.contains("ContainerError")
        {
            return None;
        }
        limit = PULL_TIMEOUT;
    }
    None
}
