//! Lowers the CPU limit of a running container through the subresource `resize`, and restores it.
//!
//! Invariant: from before the first change until the kubelet has applied the original values again, an annotation of
//! the pod records them. So the pod alone is enough to restore it.

use std::collections::BTreeMap;

use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Duration, Instant, sleep};

use crate::api::cluster::is_missing;
use crate::changes::images::read;
use crate::error::{ChangeError, Subject};
use crate::objects::pod::{PodState, is_terminating};
use crate::objects::pod_limits::ContainerLimits;
use crate::objects::{Pod, managers};
use firedrill_target::restore_kubernetes::CPU_ANNOTATION;

/// How long the kubelet may take to apply a change.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A limit and a request, in thousandths of a CPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Millicores {
    limit: u32,
    request: Option<u32>,
}

/// The value of the annotation.
#[derive(Debug, Serialize, Deserialize)]
struct Mark {
    run: String,
    container: String,
    original_millicores: Millicores,
    /// The limits that the run has set. Any other one comes from another program.
    lowered_limits: Vec<u32>,
}

impl Mark {
    fn of(annotations: &BTreeMap<String, String>) -> Option<Mark> {
        serde_json::from_str(annotations.get(CPU_ANNOTATION)?).ok()
    }
}

/// The run that has lowered the limit of a pod with these annotations.
pub(crate) fn owner(annotations: &BTreeMap<String, String>) -> Option<String> {
    Some(Mark::of(annotations)?.run)
}

/// Sets the limit of the node's container, and waits until it is in effect. With `is_dry_run`, only asks whether the
/// cluster would allow it.
pub(crate) async fn lower(
    pods: &Api<Pod>,
    state: &PodState,
    run: &str,
    limit: u32,
    is_dry_run: bool,
) -> Result<(), ChangeError> {
    let Some(pod) = read(pods, &state.pod).await? else { return Ok(()) };
    let container = &state.container.name;
    let current = ContainerLimits::read(&pod, container);
    let mut mark = match Mark::of(pod.annotations()) {
        Some(mark) if mark.run == run => mark,
        Some(mark) => {
            return Err(ChangeError::LimitOfOtherRun { pod: pod.name_any(), run: mark.run });
        }
        None => {
            let limit = current.cpu_limit.ok_or(ChangeError::NoCpuLimit(pod.name_any()))?;
            Mark {
                run: run.into(),
                container: container.clone(),
                original_millicores: Millicores { limit, request: current.cpu_request },
                lowered_limits: vec![],
            }
        }
    };
    if limit >= mark.original_millicores.limit {
        let cpus = f64::from(mark.original_millicores.limit) / 1000.0;
        return Err(ChangeError::LimitNotLower { pod: pod.name_any(), cpus });
    }
    if !mark.lowered_limits.contains(&limit) {
        mark.lowered_limits.push(limit);
    }

    let request = current.request_under(mark.original_millicores.request, limit);
    let params = PatchParams { dry_run: is_dry_run, ..managers::patch_params() };
    annotate(pods, &pod, &params, json!(json!(mark).to_string())).await?;
    resize(pods, &pod, &params, container, Millicores { limit, request }).await
}

/// Restores a pod whose limit this run has lowered. Returns whether there was such a pod.
pub(crate) async fn restore(pods: &Api<Pod>, name: &str, run: &str) -> Result<bool, ChangeError> {
    let Some(pod) = read(pods, name).await? else { return Ok(false) };
    let Some(mark) = Mark::of(pod.annotations()).filter(|mark| mark.run == run) else {
        return Ok(false);
    };
    let original = mark.original_millicores;
    let current = ContainerLimits::read(&pod, &mark.container);
    let params = managers::patch_params();
    let is_lowered = current.cpu_limit.is_some_and(|limit| mark.lowered_limits.contains(&limit));
    // The kubelet defers a whole change if its machine has no room for the request. So the limit comes first.
    if is_lowered && !current.is_guaranteed && current.cpu_request != original.request {
        let values = Millicores { request: current.cpu_request, ..original };
        resize(pods, &pod, &params, &mark.container, values).await?;
    }
    if is_lowered || current.cpu_limit == Some(original.limit) {
        resize(pods, &pod, &params, &mark.container, original).await?;
    }
    annotate(pods, &pod, &params, Value::Null).await.map(|()| true)
}

/// Removes the annotation without restoring the pod.
pub(crate) async fn unmark(pods: &Api<Pod>, name: &str, run: &str) -> Result<(), ChangeError> {
    match read(pods, name).await? {
        Some(pod) if owner(pod.annotations()).as_deref() == Some(run) => {
            annotate(pods, &pod, &managers::patch_params(), Value::Null).await
        }
        _ => Ok(()),
    }
}

async fn annotate(
    pods: &Api<Pod>,
    pod: &Pod,
    params: &PatchParams,
    value: Value,
) -> Result<(), ChangeError> {
    let patch = json!({"metadata": {"uid": pod.uid(), "annotations": {CPU_ANNOTATION: value}}});
    unless_gone(pod, pods.patch(&pod.name_any(), params, &Patch::Strategic(patch)).await)
}

/// Changes a container, and waits until the kubelet has applied that.
async fn resize(
    pods: &Api<Pod>,
    pod: &Pod,
    params: &PatchParams,
    container: &str,
    values: Millicores,
) -> Result<(), ChangeError> {
    let name = pod.name_any();
    let resources = json!({
        "limits": {"cpu": format!("{}m", values.limit)},
        "requests": {"cpu": values.request.map(|request| format!("{request}m"))},
    });
    let patch = Patch::Strategic(json!({
        "metadata": {"uid": pod.uid()},
        "spec": {"containers": [{"name": container, "resources": resources}]},
    }));
    unless_gone(pod, pods.patch_subresource("resize", &name, params, &patch).await)?;
    if params.dry_run {
        return Ok(());
    }

    let deadline = Instant::now() + RESIZE_TIMEOUT;
    loop {
        let current = read(pods, &name).await?;
        let Some(current) = current.filter(|now| now.uid() == pod.uid() && !is_terminating(now))
        else {
            return Ok(());
        };
        let limits = ContainerLimits::read(&current, container);
        // The kubelet reports a request of zero as none, or as its minimum.
        let has_request = values
            .request
            .is_none_or(|request| request == 0 || limits.applied_cpu_request == Some(request));
        if limits.applied_cpu_limit == Some(values.limit) && has_request {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let reason = limits.pending_reason.unwrap_or("it gives no reason".into());
            return Err(ChangeError::ResizePending { pod: name, timeout: RESIZE_TIMEOUT, reason });
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn unless_gone(pod: &Pod, result: Result<Pod, kube::Error>) -> Result<(), ChangeError> {
    match result {
        Err(e) if !is_missing(&e) => Err(ChangeError::Api(Subject::Pod(pod.name_any()), e.into())),
        _ => Ok(()),
    }
}
