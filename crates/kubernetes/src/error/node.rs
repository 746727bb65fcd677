//! Errors of one node, its pod and its agents. `Member::failed` adds the node's name.

use std::io;
use std::time::Duration;

use tower::BoxError;

use super::{ApiError, ChangeError, IMAGE_HELP, join};
use crate::objects::container_status::StatusReason;
use firedrill_core::condition::Taint;
use firedrill_core::wait::advice;

/// A node is not ready, or cannot have a fault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(
        "pod {pod} has no controller (StatefulSet, Deployment), so that nothing would bring it \
         back once it is deleted"
    )]
    NoController { pod: String },
    #[error(
        "its containers see each other's processes (`shareProcessNamespace`), so an agent cannot \
         select those of one; turn that field off, or use a fault that deletes the pod"
    )]
    SharedProcesses,
    #[error(
        "its pod shares its Kubernetes node's network (`hostNetwork`), so that cutting it off \
         would cut off the Kubernetes node; give it a network of its own"
    )]
    HostNetwork,
    #[error(
        "the pod that takes its place has another name: choose the nodes by their `deployment` \
         or `daemonset`"
    )]
    ReplacementRenamed,
    #[error(
        "clients reach it over the API server, and are within the pod by then: they cannot be cut \
         off from it; run where its address answers, or in the cluster"
    )]
    ClientsForwarded,
    #[error(
        "its calls pass the sidecar `{0}` of a service mesh, where firedrill cannot intercept \
         them; use the fault injection of the mesh, or run the pod without the sidecar"
    )]
    MeshSidecar(String),
    #[error(transparent)]
    NoRollout(RolloutBlocker),
    #[error("Lease {0}: {1}")]
    Lease(String, ApiError),
    #[error("it stands on no Kubernetes node")]
    NotScheduled,
    #[error(
        "firedrill's own pod runs on Kubernetes node {machine}, and could not heal it: run this \
         drill from outside the cluster"
    )]
    HostsRunner { machine: String },
    #[error(
        "taint {taint} would evict firedrill's own pod from Kubernetes node {machine}: give the \
         pod a toleration, as `firedrill manifests cronjob` does"
    )]
    EvictsRunner { taint: Taint, machine: String },
    #[error("firedrill may not change its image, which keeps a pod down: {0}")]
    ImageFixed(ChangeError),
    #[error("its pod has `restartPolicy: Never`, so it would not start again")]
    NoRestart,
    #[error("its machine is lost")]
    MachineLost,
    #[error("no port for it here: {0}")]
    LocalPort(io::Error),

    #[error("it has no pod: nothing took its place after {timeout:?}{}", advice(.timeout))]
    NoReplacement { timeout: Duration },
    #[error("pod {pod}: its container {reason} after {timeout:?}{}", advice(.timeout))]
    ContainerNotStarted { pod: String, reason: StatusReason, timeout: Duration },
    #[error(
        "pod {pod} is not ready after {timeout:?}: see `kubectl describe pod {pod}`{}",
        advice(.timeout)
    )]
    NotReady { pod: String, timeout: Duration },
    #[error(
        "pod {pod}: port {port} accepts no connection after {timeout:?}, although the cluster \
         reports the pod as ready; check the target's `ports` and `ready`{}",
        advice(.timeout)
    )]
    PortClosed { pod: String, port: u16, timeout: Duration },
    #[error("pod {pod} does not end within {timeout:?}")]
    TerminationTimeout { pod: String, timeout: Duration },

    #[error("`{command}` failed: {cause}{}{output}", if .output.is_empty() { "" } else { ":\n" })]
    CommandFailed { command: String, cause: String, code: Option<i64>, output: String },

    #[error("the target names no `agent_image`")]
    NoAgentImage,
    #[error("its container does not run ({0})")]
    ContainerNotRunning(StatusReason),
    #[error("its pod has ended or is being deleted")]
    PodTerminating,
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error("container {container}: {cause}")]
    Sidecar { container: String, cause: AgentError },
    #[error("{}", join(.0))]
    Several(Vec<NodeError>),
}

/// Why a rollout would not replace a controller's pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RolloutBlocker {
    #[error("its controller replaces pods only after they are deleted (OnDelete)")]
    OnDelete,
    #[error("its Deployment is paused: `kubectl rollout resume` it first")]
    Paused,
    #[error("its StatefulSet replaces only the pods from its `partition`; set that to 0")]
    Partition,
    /// Only for a deploy.
    #[error("its controller keeps no revision for a rollback; raise `revisionHistoryLimit`")]
    NoHistory,
}

/// An agent could not be started, or failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgentError {
    #[error("its agent's container is refused: {0}")]
    Rejected(ApiError),
    #[error("its agent cannot be started from image {image}: {message}; {}", IMAGE_HELP)]
    Image { image: String, message: String },
    #[error(
        "its agent does not run within {timeout:?} (image {image}): see `kubectl describe pod \
         {pod}`"
    )]
    StartTimeout { pod: String, image: String, timeout: Duration },
    #[error("pod {pod} was made anew meanwhile")]
    PodReplaced { pod: String },
    #[error("the cluster is not watched any more")]
    WatchEnded,
    #[error("its agent {0}")]
    Exited(StatusReason),
    #[error("its agent's stream: {0}")]
    Attach(ApiError),
    #[error("its agent's stream has no ends")]
    NoStreams,
    #[error("its agent's stream: {0}")]
    Write(io::Error),
    #[error("its agent: {0}")]
    Handshake(BoxError),
    /// A running agent did not carry out a request.
    #[error("{0}")]
    Request(BoxError),
    #[error("{cause}; drill {run} has an agent there")]
    OtherDrill { cause: Box<AgentError>, run: String },
}
