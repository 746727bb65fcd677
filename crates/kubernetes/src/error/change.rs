//! Errors of changing and restoring Kubernetes nodes and controllers.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::{ApiError, Cause, SetupError, join};
use crate::objects::MARK_ANNOTATION;

/// The object of a change, by name.
#[derive(Debug, Clone)]
pub enum Subject {
    Machine(String),
    MarkedMachines,
    Controller(String),
    Pod(String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Subject::Machine(name) => write!(f, "Kubernetes node {name}"),
            Subject::MarkedMachines => f.write_str("the marked Kubernetes nodes"),
            Subject::Controller(name) => f.write_str(name),
            Subject::Pod(name) => write!(f, "pod {name}"),
        }
    }
}

/// A change of a Kubernetes node or a controller failed. `Clone`, because all nodes that requested it get the result.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChangeError {
    #[error("{0}: {1}")]
    Api(Subject, ApiError),
    #[error("{0}: {1}")]
    Mark(Subject, MarkError),
    /// Each attempt conflicted with another change.
    #[error("{0} is changed by somebody else all the time")]
    Conflict(Subject),
    /// One of the user's `node_commands` failed.
    #[error("{0}")]
    Command(Cause),
    /// `status` is the last status of the condition `Ready`, or the error of reading it.
    #[error("Kubernetes node {machine}: Ready is {} after {timeout:?}", describe_status(.status))]
    Readiness { machine: String, status: Result<String, ApiError>, timeout: Duration },
    #[error(
        "{name}: the rollout is not over within {timeout:?}: {updated} of {replicas} are new, \
         {ready} are ready"
    )]
    RolloutTimeout { name: String, timeout: Duration, updated: i32, replicas: i32, ready: i32 },
    #[error(
        "the container of pod {0} has no CPU limit, and Kubernetes cannot remove one again; give \
         it `resources.limits.cpu`, or use `cpu-stress`"
    )]
    NoCpuLimit(String),
    #[error(
        "pod {pod} is already limited to {cpus} CPUs, so the fault has no effect; lower `cpus`"
    )]
    LimitNotLower { pod: String, cpus: f64 },
    #[error(
        "run {run} has lowered the CPU limit of pod {pod}; if it has ended, use `firedrill heal`"
    )]
    LimitOfOtherRun { pod: String, run: String },
    #[error(
        "the kubelet has not applied the CPU limit and request of pod {pod} within {timeout:?}: \
         {reason}"
    )]
    ResizePending { pod: String, timeout: Duration, reason: String },
    #[error("the history of {0} lacks the revision for a rollback")]
    NoRevision(String),
    #[error("{0} is in the middle of a rollout; start the drill after that")]
    RolloutInProgress(String),
    #[error(
        "cannot find image {image} for the deploy; push it, or correct its name: its pod {reason}"
    )]
    NoImage { image: String, reason: String },
    #[error(
        "{name} was changed after the drill's deploy, so firedrill did not roll it back; it may \
         still have the drill's version, and revision {revision} is the one from before"
    )]
    Overtaken { name: String, revision: i64 },
    #[error(
        "{manager} has changed {name} after the drill's deploy, so firedrill removed only its own \
         fields"
    )]
    Changed { name: String, manager: String },
    #[error(
        "{manager} has reverted the deploy of {name}; suspend its reconciliation for the drill"
    )]
    Reverted { name: String, manager: String },
    #[error("{name} was scaled to {replicas}, and {pods} pods are there")]
    ScaleDownTimeout { name: String, replicas: usize, pods: usize },
    #[error("{}", join(.0))]
    Several(Vec<ChangeError>),
}

fn describe_status(status: &Result<String, ApiError>) -> String {
    status.clone().unwrap_or_else(|e| e.to_string())
}

/// An object's mark or settings do not allow a change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MarkError {
    /// Has the parser's message.
    #[error("its annotation {} cannot be read: {message}", MARK_ANNOTATION)]
    Unreadable { message: String },
    #[error(
        "run {run} changed it, and has not given it back: if that drill is over, `firedrill heal \
         {run} --cluster-of SCENARIO` does"
    )]
    OtherRun { run: String },
    #[error("it has taint {key}={value}:{effect} already, of another value")]
    TaintConflict { key: String, value: String, effect: String },
    #[error("it already has {0} replicas, so the fault has no effect")]
    SameReplicas(i32),
}

/// A journal entry could not be reverted.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RestoreError {
    /// The thread for the requests failed.
    #[error("{0}")]
    Runtime(Cause),
    /// The cluster is unreachable.
    #[error("{0}")]
    Connect(Arc<SetupError>),
    /// The object could not be changed.
    #[error(transparent)]
    Change(#[from] ChangeError),
}
