//! Errors of a scenario that does not fit this target.

use std::io;

use firedrill_core::condition::Power;

/// This target cannot inject a fault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnsupportedFault {
    #[error(
        "of a pod's limits, firedrill changes only that of its CPUs; use `memory-stress` with \
         `oom: true`, `disk-stall`, or target docker"
    )]
    Limits,
    #[error(
        "its container has no memory limit, so `oom: true` would fill the memory of its Kubernetes \
         node; give it `resources.limits.memory`"
    )]
    NoMemoryLimit,
    #[error("`cpu-limit` needs Kubernetes 1.33 or later, found 1.{0}; use `cpu-stress`")]
    NoResize(u32),
    #[error(
        "the `resizePolicy` of its container restarts it when its CPUs change; set that to \
         `NotRequired`, or use `cpu-stress`"
    )]
    RestartOnResize,
    #[error(
        "this fault needs an agent in the pod, and `agent_image` is not set: build an image with \
         `firedrill image`, and name it in `agent_image`"
    )]
    NoAgentImage,
    #[error(
        "a datacenter that goes dark needs an agent in each pod, and `agent_image` is not set: \
         build an image with `firedrill image` and name it there, or set `how: kill`, which \
         closes the connections"
    )]
    DarkWithoutAgent,
    #[error(
        "without an agent, a pod that stays down is not killed, but shuts down gracefully, and \
         `agent_image` is not set: build an image with `firedrill image` and name it there, or \
         remove `replace: false`"
    )]
    KeptDownWithoutAgent,
    #[error("a controller has one deploy at a time; let them follow each other, or combine them")]
    OverlappingDeploys,
    #[error("{0}")]
    Dependency(String),
    #[error(
        "the Kubernetes API cannot do this to a Kubernetes node: define {} in the target's \
         `node_commands`",
        if *.0 == Power::Cut { "`cut` and `join`" } else { "`kill` and `start`" }
    )]
    NoCommands(Power),
    #[error(
        "the controller is unknown: select the pods by `statefulset`, `deployment` or `daemonset`"
    )]
    NoController,
    #[error("a DaemonSet has one pod on each Kubernetes node, and cannot be scaled")]
    ScaledDaemonSet,
    #[error("this fault changes one controller, but its nodes have several: set `group`")]
    SeveralControllers,
    #[error("port `{0}` has several numbers: give the fault one of them instead of the name")]
    AmbiguousPort(String),
    #[error(
        "the drill has not prepared for this kind of fault, because the scenario has none: \
         add one to `faults`"
    )]
    NotPrepared,
}

/// The name in the clients' URL does not resolve.
#[derive(Debug, thiserror::Error)]
#[error("clients cannot reach `{host}` from here: its name does not resolve ({cause})")]
pub(crate) struct UnresolvedHost {
    pub host: String,
    pub cause: io::Error,
}

impl UnresolvedHost {
    /// What the user can do about it.
    pub const HELP: &str = "the name of a Service resolves only in its cluster: use \
        `run --in-cluster`, give a URL that is reachable from here, or leave out `url` to connect \
        clients directly to the pods' `ports`";
}
