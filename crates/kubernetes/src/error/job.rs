//! Errors of firedrill's Jobs: a drill that runs in the cluster, and the pod that tests traffic shaping.

use std::io;
use std::time::Duration;

use kube::runtime::watcher;

use super::{ApiError, describe_watch_error};
use crate::objects::container_status::StatusReason;

const NO_REASON: &str = "the cluster does not say why";

/// A drill that runs in the cluster could not be monitored or removed.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// The drill's pod could not be found.
    #[error("its pod: {0}")]
    ListPods(ApiError),
    /// The pod of this name could not be read.
    #[error("pod {0}: {1}")]
    GetPod(String, ApiError),
    /// A command in the pod failed.
    #[error("`{command}` in pod {pod}: {cause}")]
    Exec {
        /// The program and its arguments.
        command: String,
        /// The pod's name.
        pod: String,
        /// Why it failed.
        cause: ExecError,
    },
    /// A request to delete an object of the Job of this name failed.
    #[error("job {0} is not removed: {1}")]
    Delete(String, ApiError),
    /// All requests to delete an object failed.
    #[error("{cause}; to remove it: {command}")]
    NotRemoved {
        /// The last failure.
        cause: Box<JobError>,
        /// The kubectl command that removes the Job.
        command: String,
    },
}

/// A command in a pod failed.
#[derive(Debug, thiserror::Error)]
pub enum ExecError {
    #[error("{0}")]
    Api(ApiError),
    #[error("it has no streams")]
    NoStreams,
    #[error("{0}")]
    Read(io::Error),
    #[error("{message} {stderr}")]
    Failed { message: String, stderr: String },
    #[error("its end is not known")]
    NoStatus,
    #[error("not done within {0:?}")]
    Timeout(Duration),
}

/// A drill could not be started in the cluster.
#[derive(Debug, thiserror::Error)]
pub enum JobStartError {
    #[error("no manifest of it: {0}")]
    Manifest(serde_json::Error),
    #[error("{0}")]
    Secret(serde_json::Error),
    #[error("{kind} {name}: {cause}")]
    Create { kind: &'static str, name: String, cause: ApiError },
    /// `event` is the message of the Job's last Event.
    #[error(
        "job {name} has no pod after {timeout:?}: {}{}",
        .event.as_deref().unwrap_or(NO_REASON),
        resources_hint(.event.as_deref().unwrap_or_default())
    )]
    NoPod { name: String, timeout: Duration, event: Option<String> },
    #[error("pod {pod} does not start: {reason}: {}", .message.as_deref().unwrap_or(NO_REASON))]
    PodNotStarted { pod: String, reason: String, message: Option<String> },
    #[error(transparent)]
    Job(#[from] JobError),
    #[error("{cause}; {cleanup}")]
    CleanupFailed { cause: Box<JobStartError>, cleanup: JobError },
}

/// What to do if a ResourceQuota or LimitRange does not admit the drill's pod. Compares the cluster's message, because
/// the Event has no code for this.
fn resources_hint(event: &str) -> &'static str {
    let is_of_resources = ["quota", " usage per "].iter().any(|text| event.contains(text));
    if is_of_resources { "; `--requests` and `--limits` set the resources of its pod" } else { "" }
}

/// The test of traffic shaping has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShapingError {
    #[error("its pod stands on no Kubernetes node yet")]
    NotScheduled,
    #[error("{0}")]
    Manifest(serde_json::Error),
    #[error("{0}")]
    Create(ApiError),
    /// The Kubernetes node does not have the image and cannot pull it, so an agent could not start in a drill either.
    #[error("{0}")]
    NoImage(StatusReason),
    #[error("the image is for another architecture")]
    Architecture,
    #[error("{0}")]
    Exited(StatusReason),
    /// The kubelet rejected the pod, with this message.
    #[error("{}", .0.as_deref().unwrap_or("its pod failed, and nobody says why"))]
    Rejected(Option<String>),
    #[error("{}", describe_watch_error(.0))]
    Watch(Box<watcher::Error>),
    #[error("the cluster is not watched any more")]
    WatchEnded,
    #[error("no pod ran on {machine} within {timeout:?}")]
    Timeout { machine: String, timeout: Duration },
}
