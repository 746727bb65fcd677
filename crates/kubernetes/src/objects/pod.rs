//! The parts of a pod's status that a drill needs. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use crate::objects::annotations;
use crate::objects::container_status::StatusReason;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod_limits::ContainerLimits;
use crate::objects::pod_loss::LossSettings;
use crate::objects::pod_version::PodVersion;
use crate::objects::{ContainerState, ContainerStatus, EphemeralContainer, Pod};
use firedrill_platform::Exit;

/// The API's default grace period, for a pod that does not set one.
pub(crate) const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(30);
/// Reasons for waiting that do not go away: the image is not available.
pub(crate) const IMAGE_PULL_FAILURES: &[&str] =
    &["ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"];
/// The label that holds the name of a pod's Job.
pub(crate) const JOB_LABEL: &str = "batch.kubernetes.io/job-name";

/// The current state of a node's pod. The default stands for a node without a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PodState {
    /// The pod's name and uid. A replacement may have the same name, but has another uid.
    pub pod: String,
    pub uid: String,
    pub namespace: NamespaceId,
    pub labels: BTreeMap<String, String>,
    /// The names of the annotations that may be a controller's.
    pub annotations: BTreeSet<String>,
    /// Whether the pod is being deleted or has ended for good. No agent can join it, and another pod may replace it.
    pub terminating: bool,
    /// Whether it is being deleted with a grace period.
    pub is_draining: bool,
    pub version: PodVersion,
    pub loss: LossSettings,
    /// The controller of a pod that is being deleted, and how many pods it had left then. Only the watch knows this.
    pub removal: Option<(crate::objects::Workload, usize)>,
    /// The pod's termination grace period.
    pub grace: Duration,
    /// The Kubernetes node that the pod runs on. Empty until the pod is scheduled.
    pub machine: String,
    pub machine_addresses: BTreeSet<IpAddr>,
    pub sandbox: Sandbox,
    pub addresses: BTreeSet<IpAddr>,
    /// The pod uses the Kubernetes node's network, so that a network fault would affect the whole Kubernetes node.
    pub host_network: bool,
    /// The pod's containers see each other's processes.
    pub shares_processes: bool,
    /// The name of a volume that is deleted with the pod.
    pub ephemeral_volume: Option<String>,
    /// Whether a controller replaces the pod.
    pub controlled: bool,
    /// The cluster reports the pod as ready.
    pub ready: bool,
    /// The container that runs the node's process.
    pub container: Container,
    /// The limits of that container.
    pub limits: ContainerLimits,
    /// The AppArmor profiles of the containers that have their own, as `appArmorProfile` has them.
    pub apparmor_profiles: BTreeMap<String, serde_json::Value>,
    /// The other containers that run, including init containers.
    pub sidecars: Vec<Container>,
    /// Another container that the cluster had to restart.
    pub restarted: Option<Container>,
    /// The agents in the pod, by container name.
    pub agents: Vec<(String, AgentContainer)>,
}

/// A privileged container without a profile is unconfined. The profile of a whole pod holds for its agents anyway.
fn apparmor_profiles(pod: &Pod) -> BTreeMap<String, serde_json::Value> {
    let mut profiles = BTreeMap::new();
    for container in pod.spec.iter().flat_map(|spec| &spec.containers) {
        let own = &container.security_context["appArmorProfile"];
        if own.is_object() {
            profiles.insert(container.name.clone(), own.clone());
        } else if container.security_context["privileged"] == true {
            profiles.insert(container.name.clone(), serde_json::json!({"type": "Unconfined"}));
        }
    }
    profiles
}

/// Whether no taint keeps the pod off a Kubernetes node.
pub(crate) fn tolerates_each_taint(pod: &Pod) -> bool {
    let mut all = pod.spec.iter().flat_map(|spec| spec.tolerations.iter().flatten());
    all.any(|one| one.key.is_empty() && ["", "NoSchedule"].contains(&one.effect.as_str()))
}

/// How a pod's containers are isolated from the Kubernetes node's kernel.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sandbox {
    /// The runtime class, if it is not the Kubernetes node's default. Such a runtime may use its own kernel.
    pub runtime_class: Option<String>,
    /// `false`: root in the container is not root on the Kubernetes node.
    pub host_users: Option<bool>,
    /// The secrets for pulling the pod's images.
    pub pull_secrets: Vec<String>,
}

/// The state of the container that runs the node's process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Container {
    pub name: String,
    /// Identifies the process: after a restart the id is different.
    pub id: String,
    pub running: bool,
    pub restarts: i32,
    /// How the container ended, or why it does not run.
    pub reason: StatusReason,
    /// How its previous process ended.
    pub last_exit: Option<StatusReason>,
    /// Whether the last exit looks like a requested one: exit code 0, SIGTERM or SIGKILL, and not out of memory.
    pub exit_was_requested: bool,
    /// Whether the container has a liveness probe.
    pub has_liveness_probe: bool,
}

impl PodState {
    /// The names of the containers that run, without the agents.
    pub fn running_containers(&self) -> Vec<String> {
        let all = std::iter::once(&self.container).chain(&self.sidecars);
        all.filter(|container| container.running).map(|container| container.name.clone()).collect()
    }

    /// Whether the process of this earlier state has ended. `current` is the current state of the same node.
    pub fn has_ended(&self, current: &PodState) -> bool {
        let (before, after) = (&self.container, &current.container);
        current.uid != self.uid
            || !after.running
            || after.id != before.id
            || after.restarts != before.restarts
    }
}

impl Container {
    /// Whether the kubelet delays its start, because it has ended before.
    pub fn is_backing_off(&self) -> bool {
        let StatusReason::Waiting(reason) = &self.reason else { return false };
        reason.starts_with("CrashLoopBackOff")
    }

    /// Whether the kernel has ended its current or its previous process for lack of memory.
    pub fn was_oom_killed(&self) -> bool {
        let mut exits = std::iter::once(&self.reason).chain(&self.last_exit);
        exits.any(|exit| exit.exit_cause().contains("(OOMKilled)"))
    }

    /// Whether the cluster may have ended the container because of its liveness probe.
    pub fn may_be_liveness_kill(&self) -> bool {
        self.has_liveness_probe && self.exit_was_requested
    }
}

/// The environment variable of an agent's container that holds its drill's id.
pub(crate) const RUN_VARIABLE: &str = "FIREDRILL_RUN";

/// The state of an agent's container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AgentContainer {
    /// The drill that the agent belongs to.
    pub run: String,
    pub running: bool,
    /// How the agent ended, if it has.
    pub exit_reason: Option<StatusReason>,
}

/// The agent with this container name.
pub(crate) fn find_agent<'a>(state: &'a PodState, name: &str) -> Option<&'a AgentContainer> {
    state.agents.iter().find(|(container, _)| container == name).map(|(_, agent)| agent)
}

/// The id of another drill that has a running agent in the pod.
pub(crate) fn other_drill<'a>(state: &'a PodState, run: &str) -> Option<&'a str> {
    let running = state.agents.iter().filter(|(_, agent)| agent.running);
    running.map(|(_, agent)| agent.run.as_str()).find(|other| !other.is_empty() && *other != run)
}

/// The annotation that names a pod's default container, for kubectl commands without `--container`.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The container that runs the node's process: the one that the scenario names, else the pod's default container,
/// else the one that declares the earliest of `ports`, else one whose readiness probe asks it, else the first.
pub(crate) fn main_container(pod: &Pod, named: Option<&str>, ports: &[u16]) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let exists = |name: &str| spec.containers.iter().any(|container| container.name == name);
    if let Some(name) = named {
        return if exists(name) { Some(name.to_string()) } else { None };
    }
    if let Some(annotations) = &pod.metadata.annotations
        && let Some(name) = annotations.get(DEFAULT_CONTAINER)
        && exists(name)
    {
        return Some(name.clone());
    }
    for port in ports {
        for container in &spec.containers {
            if container.ports.iter().flatten().any(|declared| declared.container_port == *port) {
                return Some(container.name.clone());
            }
        }
    }
    for port in ports {
        for container in &spec.containers {
            let Some(probe) = &container.readiness_probe else { continue };
            if probe.http_get.iter().chain(&probe.tcp_socket).any(|action| action.port == *port) {
                return Some(container.name.clone());
            }
        }
    }
    spec.containers.first().map(|container| container.name.clone())
}

/// Whether a pod has ended for good, such as an evicted one or one of a finished Job. Its containers never start
/// again.
pub(crate) fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

/// Whether a pod has ended for good or is being deleted.
pub(crate) fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some() || has_ended(pod)
}

/// Reasons for waiting that someone has to fix before the container can start.
const PENDING_FAILURES: &[&str] = &[
    "CreateContainerConfigError",
    "CreateContainerError",
    "ErrImageNeverPull",
    "ErrImagePull",
    "ImageInspectError",
    "ImagePullBackOff",
    "InvalidImageName",
    "RegistryUnavailable",
];

/// Why a pending pod cannot start, if the cluster reports it: the pod cannot be scheduled, or a container cannot be
/// created.
pub(crate) fn pending_reason(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    if status.phase.as_deref() != Some("Pending") {
        return None;
    }
    let describe = |reason: &str, message: Option<&String>| match message {
        Some(message) => format!("{reason}: {}", message.trim()),
        None => reason.to_string(),
    };

    let scheduled = status.conditions.iter().flatten().find(|c| c.type_ == "PodScheduled");
    if let Some(scheduled) = scheduled
        && scheduled.status == "False"
        && let Some(reason) = &scheduled.reason
    {
        return Some(describe(reason, scheduled.message.as_ref()));
    }

    let init_containers = status.init_container_statuses.iter().flatten();
    let containers = status.container_statuses.iter().flatten();
    for container in init_containers.chain(containers) {
        if let Some(state) = &container.state
            && let Some(waiting) = &state.waiting
            && let Some(reason) = &waiting.reason
            && PENDING_FAILURES.contains(&reason.as_str())
        {
            return Some(describe(reason, waiting.message.as_ref()));
        }
    }
    None
}

/// Reads the state of a pod. `container` is the name from the scenario of the container that runs the node's process.
pub(crate) fn read_state(pod: &Pod, container: Option<&str>) -> PodState {
    let spec = pod.spec.clone().unwrap_or_default();
    let status = pod.status.clone().unwrap_or_default();
    let name = main_container(pod, container, &[]).unwrap_or_default();
    let others = read_other_containers(pod, &name);
    let is_done = |other: &Container| !other.running && other.reason.exit() == Some(Exit::Code(0));
    let restarted = others.iter().find(|other| other.restarts > 0 && !is_done(other)).cloned();
    let sidecars = others.into_iter().filter(|other| other.running).collect();
    let ips = status.pod_ips.unwrap_or_default().into_iter().map(|ip| ip.ip);
    let host_ips = status.host_ips.into_iter().flatten().map(|ip| ip.ip).chain(status.host_ip);
    let conditions = status.conditions.unwrap_or_default();
    let agents = status.ephemeral_container_statuses.unwrap_or_default();
    let secrets = spec.image_pull_secrets.into_iter().flatten();
    let agent_specs = spec.ephemeral_containers.unwrap_or_default();
    PodState {
        version: PodVersion::read(pod, &name),
        loss: LossSettings::read(pod),
        is_draining: pod.metadata.deletion_grace_period_seconds > Some(0),
        pod: pod.metadata.name.clone().unwrap_or_default(),
        uid: pod.metadata.uid.clone().unwrap_or_default(),
        namespace: NamespaceId::of(&pod.metadata),
        labels: pod.metadata.labels.clone().unwrap_or_default(),
        annotations: annotations::foreign_names(pod),
        terminating: is_terminating(pod),
        removal: None,
        grace: spec
            .termination_grace_period_seconds
            .map_or(DEFAULT_GRACE_PERIOD, Duration::from_secs),
        machine: spec.node_name.unwrap_or_default(),
        machine_addresses: host_ips.filter_map(|ip| ip.parse().ok()).collect(),
        sandbox: Sandbox {
            runtime_class: spec.runtime_class_name,
            host_users: spec.host_users,
            pull_secrets: secrets.filter_map(|secret| secret.name).collect(),
        },
        addresses: ips.filter_map(|ip| ip.parse().ok()).collect(),
        host_network: spec.host_network.unwrap_or_default(),
        shares_processes: spec.share_process_namespace.unwrap_or_default(),
        ephemeral_volume: spec
            .volumes
            .iter()
            .find(|volume| volume.empty_dir.is_some() || volume.ephemeral.is_some())
            .map(|volume| volume.name.clone()),
        controlled: pod
            .metadata
            .owner_references
            .iter()
            .flatten()
            .any(|owner| owner.controller == Some(true)),
        ready: conditions.iter().any(|c| c.type_ == "Ready" && c.status == "True"),
        limits: ContainerLimits::read(pod, &name),
        apparmor_profiles: apparmor_profiles(pod),
        container: read_main_container(pod, &name),
        sidecars,
        restarted,
        agents: agents
            .iter()
            .map(|found| (found.name.clone(), read_agent(found, &agent_specs)))
            .collect(),
    }
}

/// Reads the container `name`, which runs the node's process. It has no status while the pod is pending.
fn read_main_container(pod: &Pod, name: &str) -> Container {
    let status = pod
        .status
        .iter()
        .flat_map(|status| status.container_statuses.iter().flatten())
        .find(|status| status.name == name);
    let container = match status {
        Some(status) => read_container(name, status),
        None => Container {
            name: name.to_string(),
            reason: pending_reason(pod).map_or(StatusReason::NotStarted, StatusReason::Waiting),
            ..Container::default()
        },
    };
    let has_liveness_probe = pod
        .spec
        .iter()
        .flat_map(|spec| &spec.containers)
        .any(|spec| spec.name == name && spec.liveness_probe.is_some());
    Container { has_liveness_probe, ..container }
}

/// Reads the containers other than `main_name`, and then the init containers.
fn read_other_containers(pod: &Pod, main_name: &str) -> Vec<Container> {
    let Some(status) = &pod.status else { return vec![] };
    let containers = status.container_statuses.iter().flatten();
    let init_containers = status.init_container_statuses.iter().flatten();
    containers
        .chain(init_containers)
        .filter(|other| other.name != main_name)
        .map(|other| read_container(&other.name, other))
        .collect()
}

fn read_container(name: &str, status: &ContainerStatus) -> Container {
    let state = status.state.clone().unwrap_or_default();
    Container {
        name: name.to_string(),
        id: status.container_id.clone().unwrap_or_default(),
        running: state.running.is_some(),
        restarts: status.restart_count,
        reason: StatusReason::from_state(&state)
            .or_else(|| StatusReason::from_state(status.last_state.as_ref()?))
            .unwrap_or_default(),
        last_exit: status.last_state.as_ref().and_then(StatusReason::from_state),
        exit_was_requested: exit_was_requested(&state)
            .or_else(|| exit_was_requested(status.last_state.as_ref()?))
            .unwrap_or_default(),
        has_liveness_probe: false,
    }
}

/// Whether a container that ended exited with code 0, or because of SIGTERM or SIGKILL.
fn exit_was_requested(state: &ContainerState) -> Option<bool> {
    let ended = state.terminated.as_ref()?;
    let code = ended.signal.filter(|signal| *signal > 0).map_or(ended.exit_code, |s| 128 + s);
    Some(matches!(code, 0 | 137 | 143) && ended.reason.as_deref() != Some("OOMKilled"))
}

fn read_agent(status: &ContainerStatus, specs: &[EphemeralContainer]) -> AgentContainer {
    let state = status.state.clone().unwrap_or_default();
    let spec = specs.iter().find(|agent| agent.name == status.name);
    let mut variables = spec.into_iter().flat_map(|spec| spec.env.iter().flatten());
    AgentContainer {
        run: variables
            .find(|v| v.name == RUN_VARIABLE)
            .and_then(|v| v.value.clone())
            .unwrap_or_default(),
        running: state.running.is_some(),
        exit_reason: state
            .terminated
            .is_some()
            .then(|| StatusReason::from_state(&state).unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(status: serde_json::Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "etcd-1", "uid": "u1", "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "etcd", "uid": "s", "controller": true}
            ]},
            "spec": {"nodeName": "m2", "terminationGracePeriodSeconds": 90, "containers": [{"name": "proxy"}, {"name": "etcd"}]},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn reads_a_running_pod() {
        let status = json!({
            "podIPs": [{"ip": "10.1.0.7"}, {"ip": "fd00::7"}],
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [
                {"name": "etcd", "image": "", "imageID": "", "ready": true, "restartCount": 2,
                 "containerID": "containerd://abc", "state": {"running": {}},
                 "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}},
            ],
            "ephemeralContainerStatuses": [
                {"name": "firedrill-1", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                 "state": {"terminated": {"exitCode": 1, "reason": "Error", "message": "cannot claim\n"}}},
            ],
        });
        let state = read_state(&pod(status), Some("etcd"));
        assert!(state.ready && state.controlled && !state.terminating && !state.host_network);
        assert_eq!((state.machine.as_str(), state.addresses.len()), ("m2", 2));
        assert_eq!(state.grace, Duration::from_secs(90));
        assert!(state.container.running && state.container.restarts == 2);
        assert_eq!(state.container.reason.to_string(), "ended by signal 9 (OOMKilled)");
        let agent = find_agent(&state, "firedrill-1").unwrap();
        assert_eq!(
            agent.exit_reason.as_ref().unwrap().to_string(),
            "ended with exit code 1: cannot claim"
        );
        assert_eq!(other_drill(&state, "r"), None, "nobody's agent runs");
    }

    #[test]
    fn waiting_container_has_a_reason() {
        let waits = json!({"containerStatuses": [
            {"name": "proxy", "image": "", "imageID": "", "ready": false, "restartCount": 0,
             "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 10s"}}},
        ]});
        let state = read_state(&pod(waits), None);
        assert_eq!(state.container.name, "proxy");
        assert_eq!(state.container.reason.to_string(), "waits: CrashLoopBackOff: back-off 10s");
        assert!(!state.container.running);
        assert_eq!(
            super::read_state(&pod(json!({})), None).container.reason.to_string(),
            "has not been started"
        );
    }

    #[test]
    fn stuck_pod_has_a_reason() {
        let unscheduled = json!({"phase": "Pending", "conditions": [
            {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes"},
        ]});
        assert_eq!(
            pending_reason(&pod(unscheduled.clone())).as_deref(),
            Some("Unschedulable: 0/3 nodes")
        );
        let waits = read_state(&pod(unscheduled), None).container.reason.to_string();
        assert_eq!(waits, "waits: Unschedulable: 0/3 nodes");
        let waiting = |reason: &str| {
            let state = json!({"waiting": {"reason": reason}});
            let statuses = json!([{"name": "proxy", "restartCount": 0, "state": state}]);
            pending_reason(&pod(json!({"phase": "Pending", "containerStatuses": statuses})))
        };
        assert_eq!(waiting("ErrImagePull").as_deref(), Some("ErrImagePull"));
        assert_eq!(waiting("ContainerCreating"), None, "it is starting");
    }

    #[test]
    fn finished_pod_is_terminating() {
        let terminating = |phase: &str| read_state(&pod(json!({"phase": phase})), None).terminating;
        let phases = ["Succeeded", "Failed", "Running", "Pending"];
        assert_eq!(phases.map(terminating), [true, true, false, false]);
    }

    #[test]
    fn named_container_wins_over_the_default() {
        let mut pod = pod(json!({}));
        assert_eq!(main_container(&pod, None, &[]).as_deref(), Some("proxy"));
        assert_eq!(main_container(&pod, Some("etcd"), &[]).as_deref(), Some("etcd"));
        assert_eq!(main_container(&pod, Some("nobody"), &[]), None);
        let named = [(DEFAULT_CONTAINER.to_string(), "etcd".to_string())];
        pod.metadata.annotations = Some(named.into());
        assert_eq!(main_container(&pod, None, &[]).as_deref(), Some("etcd"));
    }

    #[test]
    fn readiness_probe_reveals_the_container_of_a_port() {
        let app = json!({"name": "app", "readinessProbe": {"httpGet": {"port": 8080}}});
        let pod: Pod =
            serde_json::from_value(json!({"spec": {"containers": [{"name": "logs"}, app]}}))
                .unwrap();
        assert_eq!(main_container(&pod, None, &[8080]).as_deref(), Some("app"));
    }

    #[test]
    fn finds_agents_of_other_drills() {
        let mut pod = pod(json!({"ephemeralContainerStatuses": [
            {"name": "firedrill-1", "restartCount": 0, "state": {"running": {}}},
        ]}));
        let agents =
            json!([{"name": "firedrill-1", "env": [{"name": RUN_VARIABLE, "value": "first"}]}]);
        pod.spec.as_mut().unwrap().ephemeral_containers = serde_json::from_value(agents).unwrap();
        let state = read_state(&pod, None);
        assert_eq!(other_drill(&state, "second"), Some("first"));
        assert_eq!(other_drill(&state, "first"), None);
    }

    #[test]
    fn default_container_declares_the_port() {
        let declares = |name, port| json!({"name": name, "ports": [{"containerPort": port}]});
        let running = |name| json!({"name": name, "state": {"running": {}}});
        let pod: Pod = serde_json::from_value(json!({
            "spec": {"containers": [declares("metrics", 9100), declares("web", 80)]},
            "status": {
                "containerStatuses": [running("metrics"), running("web")],
                "initContainerStatuses": [{"name": "migration"}, running("proxy")],
            },
        }))
        .unwrap();
        assert_eq!(main_container(&pod, None, &[80, 9100]).as_deref(), Some("web"));
        assert_eq!(main_container(&pod, None, &[81]).as_deref(), Some("metrics"));
        let sidecars = read_state(&pod, Some("web")).sidecars;
        assert_eq!(sidecars.iter().map(|c| &c.name).collect::<Vec<_>>(), ["metrics", "proxy"]);
    }
}
