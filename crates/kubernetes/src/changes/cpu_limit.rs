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
use firedrill_platform::restore_kubernetes::CPU_ANNOTATION;

/// How long the kubelet may take to apply a change.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A limit and a request, in thousandths of a CPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Millicores {
    limit: u32,
    request: Option<u32>,
}

/// What to do if the kubelet reports that it cannot apply a change now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IfDeferred {
    Fail,
    /// Until [`RESIZE_TIMEOUT`].
    Wait,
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
    resize(pods, &pod, &params, container, Millicores { limit, request }, IfDeferred::Wait).await
}

/// Restores a pod whose limit this run has lowered. Returns whether there was such a pod.
pub(crate) async fn restore(pods: &Api<Pod>, name: &str, run: &str) -> Result<bool, ChangeError> {
    let Some(pod) = read(pods, name).await? else { return Ok(false) };
    let Some(mark) = Mark::of(pod.annotations()).filter(|mark| mark.run == run) else {
        return Ok(false);
    };
    let original = mark.original_millicores;
    let current = ContainerLimits::read(&pod, &mark.container);
    let is_lowered = current.cpu_limit.is_some_and(|limit| mark.lowered_limits.contains(&limit));
    if is_lowered || current.cpu_limit == Some(original.limit) {
        restore_values(pods, &pod, &mark.container, original).await?;
    }
    annotate(pods, &pod, &managers::patch_params(), Value::Null).await.map(|()| true)
}

/// Restores the limit and the request at once, because a LimitRange may bound their ratio.
///
/// If the machine or a quota has no room for the request, that holds back the limit, too. The limit then returns with a
/// lower request. The last patch has the original values in any case, so the kubelet applies them once it has room.
async fn restore_values(
    pods: &Api<Pod>,
    pod: &Pod,
    container: &str,
    original: Millicores,
) -> Result<(), ChangeError> {
    let params = managers::patch_params();
    if resize(pods, pod, &params, container, original, IfDeferred::Fail).await.is_ok() {
        return Ok(());
    }
    if let Some(values) = with_lowest_request(pods, pod, container, original).await
        && let Err(error) = resize(pods, pod, &params, container, values, IfDeferred::Wait).await
    {
        tracing::info!("cannot restore the CPU limit with a lower request: {error}");
    }
    resize(pods, pod, &params, container, original, IfDeferred::Wait).await
}

/// Finds the lowest request that the cluster admits with the original limit, by dry runs. It is at least the request in
/// effect. `None`: only the original request is left, or the limit is back already.
async fn with_lowest_request(
    pods: &Api<Pod>,
    pod: &Pod,
    container: &str,
    original: Millicores,
) -> Option<Millicores> {
    let current = ContainerLimits::read(pod, container);
    if current.is_guaranteed || current.applied_cpu_limit == Some(original.limit) {
        return None;
    }
    let dry_run = PatchParams { dry_run: true, ..managers::patch_params() };
    let mut untried = current.applied_cpu_request?..original.request?;
    let mut request = untried.start;
    let mut lowest = None;
    while !untried.is_empty() {
        let values = Millicores { request: Some(request), ..original };
        if resize(pods, pod, &dry_run, container, values, IfDeferred::Fail).await.is_ok() {
            lowest = Some(values);
            untried.end = request;
        } else {
            untried.start = request + 1;
        }
        request = untried.start.midpoint(untried.end);
    }
    lowest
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
    if_deferred: IfDeferred,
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
        let gives_up = if_deferred == IfDeferred::Fail && limits.pending_reason.is_some();
        if gives_up || Instant::now() >= deadline {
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
