//! Errors before a drill has begun: of connecting, finding the nodes, and checking what the cluster allows.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use kube::config::KubeconfigError;
use tower::BoxError;

use super::{ApiError, IMAGE_HELP, JobStartError};
use crate::objects::container_status::StatusReason;
use crate::objects::selection::PodSelector;
use crate::permissions::Permission;
use firedrill_core::runtime::StartError;
use firedrill_platform::restore_kubernetes::Kind;
use firedrill_platform::{Refused, TargetError, api};
use firedrill_record::inventory::NodeId;

/// The faults that need no agent, and therefore work in every namespace. `kill` works better with one.
pub(crate) const AGENTLESS_FAULTS: [&str; 15] = [
    "kill",
    "stop",
    "restart",
    "rolling-restart",
    "deploy",
    "evict",
    "cordon",
    "drain",
    "taint",
    "scale",
    "rollout-restart",
    "machine-off",
    "machine-cut",
    "datacenter-loss",
    "command",
];

const WITHOUT_MACHINES_HELP: &str = "use a fault that changes no Kubernetes node: \
    `datacenter-loss` with `how: cut`, `kill` with `silent: true`, or `evict`";

/// The name of such a fault, with the parameters for which it needs no agent.
fn with_agentless_form(fault: &str) -> &str {
    match fault {
        "kill" => "kill without `silent` and `replace: false`",
        "datacenter-loss" => "datacenter-loss with `how: kill` or `how: nodes`",
        other => other,
    }
}

/// A drill cannot be planned or started. A field `roles` has the YAML of roles with the necessary permissions.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(
        "no Kubernetes cluster to drill: {0}; say where it is with KUBECONFIG, `kubeconfig` and \
         `context`"
    )]
    NoCluster(Box<ConnectError>),
    #[error("{0}")]
    Runtime(StartError),
    #[error("no socket to measure links with: {0}")]
    ProbeSocket(io::Error),
    #[error("cannot read firedrill's own pod {pod}: {cause}")]
    RunnerPodUnreadable { pod: String, cause: ApiError },

    #[error("namespace {0} runs the cluster itself, and is never drilled")]
    SystemNamespace(&'static str),
    /// Has `roles` if a permission is missing.
    #[error("{lookup}: {cause}")]
    Lookup { lookup: Lookup, cause: ApiError, roles: Option<String> },
    #[error("pod {pod} is the one that firedrill runs in: it is never drilled")]
    RunnerPodSelected { pod: String },
    #[error("no pod of namespace {namespace} that lives is called `{pod}`")]
    NoSuchPod { namespace: String, pod: String },
    #[error("no pod in namespace {namespace} {}", describe_selector(.selector))]
    NoPods { namespace: String, selector: PodSelector },
    #[error("two of the selected pods would both be node {0}: select only one of their workloads")]
    DuplicateNode(String),
    #[error("`ports`: `{name}` is none of the groups and nodes: {}", .known.join(", "))]
    UnknownPortOwner { name: String, known: Vec<String> },
    #[error("{kind} {name} {cause}")]
    EntryPoint { kind: &'static str, name: String, cause: EntryPointError },
    #[error("`zones`: {node} is none of the nodes: {}", .nodes.join(", "))]
    UnknownNodeInZones { node: String, nodes: Vec<String> },
    #[error("pod {pod} has no container `{container}`")]
    NoSuchContainer { pod: String, container: String },
    #[error("{node}: pod {pod} is Pending: {reason}")]
    PodPending { node: NodeId, pod: String, reason: String },

    #[error(
        "no pod in namespace {namespace} belongs to {object}; name a deployment, statefulset, \
         daemonset or service{}",
        if .known.is_empty() { String::new() } else { format!(", or {}", .known.join(", or ")) }
    )]
    NoOwnedPods { namespace: String, object: String, known: Vec<String> },
    #[error("no labels tell the pods of {object} from others; name their Service instead")]
    NoSelector { object: String },
    #[error("Secret {name} has no text at the key `{key}`; its keys are {}", .known.join(", "))]
    NoSecretKey { name: String, key: String, known: Vec<String> },
    #[error("this Secret is in namespace {namespace}, which is none of the target's namespaces")]
    ForeignSecret { namespace: String },

    #[error("client `{client}` connects to the pods' port `{port}`: {}", describe_ports(.ports))]
    NoClientPort { client: String, port: String, ports: Vec<String> },

    #[error("whether it is allowed to {action}: {cause}")]
    AccessReview { action: String, cause: ApiError },
    #[error("this drill needs what the cluster does not allow:{}", list(.missing, .namespace))]
    MissingPermissions { missing: Vec<Permission>, namespace: String, roles: String },
    /// `message` is that of the admission controller.
    #[error("the cluster does not let an agent join its pods: {message}")]
    AgentNotAdmitted { namespace: String, message: String },
    #[error("the cluster does not let {fault} change Kubernetes node {machine}: {cause}")]
    MachineChangeRefused { fault: String, machine: String, cause: ApiError },
    #[error(
        "{fault} keeps new pods off Kubernetes nodes, and the descheduler {descheduler} would then \
         evict the pods of all teams from them"
    )]
    Descheduler { fault: String, descheduler: String },
    #[error("{machine} cannot start an agent from {image}: {reason}")]
    AgentImageMissing { machine: String, image: String, reason: StatusReason },
    #[error("{machine} cannot start an agent from {image}, which is for another architecture")]
    AgentArchitecture { machine: String, image: String },

    #[error("a drill in the cluster needs what it does not allow:{}", list(.missing, .namespace))]
    MissingJobPermissions { missing: Vec<Permission>, namespace: String, roles: String },
    #[error(
        "there is no service account {account} in namespace {namespace}, as which it would drill"
    )]
    NoServiceAccount { account: String, namespace: String },
}

impl SetupError {
    /// What the user can do about it.
    pub(crate) fn help(&self) -> Option<String> {
        Some(match self {
            SetupError::Lookup { lookup: Lookup::Zones, roles: Some(roles), .. } => format!(
                "label the pods with their zones (`zone_label`), name them in `zones`, or add what \
                 finds the nodes:\n{roles}"
            ),
            SetupError::Lookup { roles: Some(roles), .. } => {
                format!("add what finds the nodes:\n{roles}")
            }
            SetupError::Lookup { lookup: Lookup::Secret(_), .. } => "check its name and the \
                permission to get it, which `firedrill manifests rbac` prints, or write {env: NAME}"
                .into(),
            SetupError::MachineChangeRefused { .. } => WITHOUT_MACHINES_HELP.into(),
            SetupError::Descheduler { .. } => format!(
                "suspend the descheduler for the drill, or set `allow_descheduler: true` in the \
                 target if those teams agree; or {WITHOUT_MACHINES_HELP}"
            ),
            SetupError::PodPending { .. } => "a drill needs every node to be up: have the pod \
                start, remove it, or choose pods without it"
                .into(),
            SetupError::NoClientPort { port, .. } => {
                format!("define it: `ports: {{{port}: 8080}}`")
            }
            SetupError::MissingPermissions { roles, .. } => format!(
                "a role that allows all it needs, to be bound to whoever firedrill is there (or \
                 see `firedrill manifests rbac`):\n{roles}"
            ),
            // Only the API server's message says which admission controller refused.
            SetupError::AgentNotAdmitted { namespace, message }
                if message.contains("PodSecurity") =>
            {
                format!(
                    "an agent needs capabilities that Pod Security withholds there: `kubectl label \
                     namespace {namespace} pod-security.kubernetes.io/enforce=privileged \
                     --overwrite`, or exempt firedrill's user in the cluster from it \
                     (`exemptions.usernames`); these faults need no agent: {}",
                    AGENTLESS_FAULTS.map(with_agentless_form).join(", ")
                )
            }
            SetupError::AgentNotAdmitted { .. } => "an admission controller of the cluster's says \
                so: let it admit ephemeral containers of the agent's image"
                .into(),
            SetupError::AgentImageMissing { .. } => IMAGE_HELP.into(),
            SetupError::AgentArchitecture { .. } => "build the image from the releases for both: \
                `firedrill image --binary AMD64-FILE --binary ARM64-FILE --tag NAME --push`"
                .into(),
            SetupError::MissingJobPermissions { roles, .. } => {
                format!("a role that allows it:\n{roles}")
            }
            SetupError::NoServiceAccount { .. } => "`firedrill manifests rbac SCENARIO | kubectl \
                apply -f -` makes one with the permissions of this scenario; or name another \
                (--service-account)"
                .into(),
            _ => return None,
        })
    }
}

impl From<SetupError> for Refused {
    fn from(error: SetupError) -> Refused {
        Refused { why: error.to_string(), help: error.help() }
    }
}

impl From<SetupError> for TargetError {
    fn from(error: SetupError) -> TargetError {
        match error.help() {
            Some(_) => Refused::from(error).into(),
            None => TargetError::platform(error),
        }
    }
}

impl From<ConnectError> for SetupError {
    fn from(error: ConnectError) -> SetupError {
        SetupError::NoCluster(Box::new(error))
    }
}

impl From<JobStartError> for Refused {
    fn from(error: JobStartError) -> Refused {
        Refused { why: error.to_string(), help: None }
    }
}

/// One indented line for each permission.
fn list(permissions: &[Permission], namespace: &str) -> String {
    permissions
        .iter()
        .map(|permission| format!("\n    {}", permission.describe(namespace)))
        .collect()
}

fn describe_ports(ports: &[String]) -> String {
    match ports {
        [] => "the target has no `ports`".into(),
        ports => format!("`ports` has only {}", ports.join(", ")),
    }
}

fn describe_selector(selector: &PodSelector) -> String {
    match selector {
        PodSelector::Labels(labels) => format!("has the labels `{labels}`"),
        PodSelector::StatefulSet(name) => format!("belongs to StatefulSet {name}"),
        PodSelector::Deployment(name) => format!("belongs to Deployment {name}"),
        PodSelector::DaemonSet(name) => format!("belongs to DaemonSet {name}"),
        PodSelector::Names(names) => format!("is called {}", names.join(", ")),
    }
}

/// What firedrill reads before a drill.
#[derive(Debug, PartialEq, Eq)]
pub enum Lookup {
    Controller(Kind, String),
    Secret(String),
    Pods,
    Zones,
    /// The kind and the name.
    EntryPoint(&'static str, String),
}

impl std::fmt::Display for Lookup {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            Lookup::Controller(kind, name) => write!(f, "{} {name}", kind.name()),
            Lookup::EntryPoint(kind, name) => write!(f, "{kind} {name}"),
            Lookup::Secret(name) => write!(f, "Secret {name}"),
            Lookup::Pods => f.write_str("its pods"),
            Lookup::Zones => f.write_str("the zones of Kubernetes nodes"),
        }
    }
}

/// Why clients cannot use a Service or an Ingress. Each message follows its name.
#[derive(Debug, thiserror::Error)]
pub enum EntryPointError {
    #[error("has no TCP port")]
    NoPorts,
    #[error("has no port `{port}`, only {}", .known.join(", "))]
    UnknownPort { port: String, known: Vec<String> },
    #[error("has several ports: {}; choose one with `service: NAME:PORT`", .0.join(", "))]
    SeveralPorts(Vec<String>),
    #[error("has no endpoints for this port: check its `selector` and its `targetPort`")]
    NoEndpoints,
    #[error("has no address in its status: check that an ingress controller serves its class")]
    NoAddress,
    #[error(
        "has rules for {}: name one host in the client, with `headers: {{Host: NAME}}`",
        .0.join(", ")
    )]
    UnclearHost(Vec<String>),
}

/// Why firedrill cannot connect to a cluster.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The scenario's kubeconfig file is unusable.
    #[error("{}: {cause}", .path.display())]
    File { path: PathBuf, cause: KubeconfigError },
    /// `KUBECONFIG` or the scenario's context is unusable.
    #[error("{}", api::describe(.0))]
    Selection(KubeconfigError),
    /// The default file is unusable, and firedrill does not run in a pod.
    #[error("{0}")]
    NoConfig(KubeconfigError),
    #[error("{0}")]
    Proxy(BoxError),
    #[error("{0}")]
    Client(ApiError),
    #[error(
        "{server}{}: {cause}",
        .proxy.as_ref().map(|host| format!(" (through the proxy {host})")).unwrap_or_default()
    )]
    Unreachable { server: String, proxy: Option<String>, cause: ApiError },
}

/// A login plugin returned no credentials.
#[derive(Debug, thiserror::Error)]
#[error("the login plugin `{program}` {cause}")]
pub(crate) struct LoginError {
    pub program: String,
    pub cause: PluginError,
}

/// How a login plugin failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    /// `hint` is the kubeconfig file's `installHint`.
    #[error(
        "cannot be started: {cause}{}",
        .hint.as_ref().map(|hint| format!("; {}", hint.trim())).unwrap_or_default()
    )]
    Spawn { cause: io::Error, hint: Option<String> },
    #[error("did not end within {0:?}")]
    Timeout(Duration),
    #[error("failed: {0}")]
    Wait(io::Error),
    #[error("ended with {0}")]
    Exit(ExitStatus),
    /// Has no cause, because the parser's error would quote the credentials.
    #[error("printed no ExecCredential")]
    InvalidOutput,
}
