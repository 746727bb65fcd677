//! The parts of a pod's specification that decide what happens to it on a lost machine. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::objects::{Container, Pod, PodSpec, ProbeAction, Toleration, Volume};
use firedrill_text::quantity::Span;

/// The taint of a Kubernetes node whose heartbeats have ended.
const UNREACHABLE_TAINT: &str = "node.kubernetes.io/unreachable";
/// Since this release (1.N), the cluster waits 50 s for a heartbeat, and not 40 s.
const LONGER_GRACE_RELEASE: u32 = 32;

/// The default of `node-monitor-grace-period` in a cluster of this release. 0 stands for an unknown one.
pub(crate) fn default_grace_period(release: u32) -> Span {
    Span::secs(if (1..LONGER_GRACE_RELEASE).contains(&release) { 40 } else { 50 })
}

/// Whether an owner of this kind replaces a pod that is evicted from a lost machine. A StatefulSet and most operators
/// wait until it is gone. Only its own kubelet or a person can bring that about, unless it has no termination `grace`.
pub(crate) fn replaces_evicted_pod(kind: &str, grace: Duration) -> bool {
    grace.is_zero() || ["Deployment", "ReplicaSet", "ReplicationController", "Job"].contains(&kind)
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LossSettings {
    /// How long the pod may stay on an unreachable Kubernetes node. `None`: for ever.
    pub toleration: Option<Duration>,
    /// The ports of the probes that only connect, or use plain HTTP.
    pub plain_probe_ports: BTreeSet<u16>,
    /// The ports of the probes that use TLS or gRPC.
    pub other_probe_ports: BTreeSet<u16>,
    /// Whether only its own processes can answer a probe: one with TLS, gRPC or a command.
    pub has_probe_of_application: bool,
    /// Whether the kubelet starts a killed container again.
    pub restarts_containers: bool,
    /// Whether a volume of the pod outlasts its deletion.
    pub has_persistent_volume: bool,
    /// The names of its PersistentVolumeClaims.
    pub claims: Vec<String>,
    /// The longest one of its containers.
    pub pre_stop_sleep: Option<PreStopSleep>,
}

/// A `preStop` hook in which the kubelet itself sleeps. Unlike a command, it does not end with its container, and the
/// kubelet reports no change of the pod's containers meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PreStopSleep {
    pub container: String,
    pub length: Duration,
}

impl PreStopSleep {
    fn read(container: &Container) -> Option<PreStopSleep> {
        let seconds = container.lifecycle.pointer("/preStop/sleep/seconds")?.as_u64()?;
        let length = Duration::from_secs(seconds);
        if length.is_zero() {
            return None;
        }
        Some(PreStopSleep { container: container.name.clone(), length })
    }
}

impl LossSettings {
    pub fn read(pod: &Pod) -> LossSettings {
        let Some(spec) = &pod.spec else { return LossSettings::default() };
        let mut plain_probe_ports = BTreeSet::new();
        let mut other_probe_ports = BTreeSet::new();
        let mut has_probe_of_application = false;
        for container in spec.containers.iter().chain(sidecars(spec)) {
            for probe in container.readiness_probe.iter().chain(&container.liveness_probe) {
                let port = |action: &Option<ProbeAction>| port_number(container, action.as_ref()?);
                let is_https = probe.http_get.as_ref().is_some_and(|get| get.scheme == "HTTPS");
                let http_ports =
                    if is_https { &mut other_probe_ports } else { &mut plain_probe_ports };
                http_ports.extend(port(&probe.http_get));
                plain_probe_ports.extend(port(&probe.tcp_socket));
                other_probe_ports.extend(port(&probe.grpc));
                has_probe_of_application |=
                    is_https || probe.http_get.is_none() && probe.tcp_socket.is_none();
            }
        }
        let claims: Vec<String> = spec.volumes.iter().filter_map(claim_name).collect();
        let sleeps = spec.containers.iter().chain(sidecars(spec)).filter_map(PreStopSleep::read);
        LossSettings {
            toleration: toleration(spec),
            plain_probe_ports: &plain_probe_ports - &other_probe_ports,
            other_probe_ports,
            has_probe_of_application,
            restarts_containers: spec.restart_policy != "Never",
            has_persistent_volume: !claims.is_empty()
                || spec.volumes.iter().any(|volume| volume.host_path.is_some()),
            claims,
            pre_stop_sleep: sleeps.max_by_key(|sleep| sleep.length),
        }
    }
}

fn claim_name(volume: &Volume) -> Option<String> {
    Some(volume.persistent_volume_claim.as_ref()?["claimName"].as_str()?.into())
}

/// The init containers that keep running.
pub(crate) fn sidecars(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().filter(|container| container.restart_policy == "Always")
}

/// The first toleration that matches decides. Without one, the cluster evicts the pod at once.
fn toleration(spec: &PodSpec) -> Option<Duration> {
    let matches = |Toleration { key, operator, value, effect, .. }: &&Toleration| {
        ["", "NoExecute"].contains(&effect.as_str())
            && ["", UNREACHABLE_TAINT].contains(&key.as_str())
            && (operator == "Exists" || value.is_empty())
    };
    let Some(found) = spec.tolerations.iter().flatten().find(matches) else {
        return Some(Duration::ZERO);
    };
    // The API accepts any number, and a time that far away would overflow.
    let seconds = found.toleration_seconds?.clamp(0, i32::MAX.into());
    Some(Duration::from_secs(seconds.unsigned_abs()))
}

fn port_number(container: &Container, action: &ProbeAction) -> Option<u16> {
    let Some(name) = action.port.as_str() else { return action.port.as_u64()?.try_into().ok() };
    let mut declared = container.ports.iter().flatten();
    declared.find(|port| port.name == name).map(|port| port.container_port)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn settings(spec: Value) -> LossSettings {
        LossSettings::read(&serde_json::from_value(json!({"spec": spec})).unwrap())
    }

    #[test]
    fn first_matching_toleration_decides() {
        let of = |key: &str, seconds: Option<i64>| json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds});
        let not_ready = of("node.kubernetes.io/not-ready", Some(5));
        for (tolerations, expected) in [
            (json!([not_ready, of(UNREACHABLE_TAINT, Some(300))]), Some(300)),
            (json!([of(UNREACHABLE_TAINT, None)]), None),
            (json!([{"operator": "Exists"}, of(UNREACHABLE_TAINT, Some(300))]), None),
            (json!([of(UNREACHABLE_TAINT, Some(-1))]), Some(0)),
            (json!([not_ready]), Some(0)),
        ] {
            let found = settings(json!({"tolerations": tolerations})).toleration;
            assert_eq!(found, expected.map(Duration::from_secs), "{tolerations}");
        }
    }

    #[test]
    fn probes_of_all_running_containers_have_ports() {
        let found = settings(json!({
            "containers": [{
                "ports": [{"name": "http", "containerPort": 80}],
                "readinessProbe": {"httpGet": {"port": "http", "scheme": "HTTP"}},
                "livenessProbe": {"httpGet": {"port": 443, "scheme": "HTTPS"}},
            }],
            "initContainers": [{
                "restartPolicy": "Always",
                "readinessProbe": {"tcpSocket": {"port": 81}},
                "livenessProbe": {"grpc": {"port": 82}},
            }],
        }));
        assert_eq!(found.plain_probe_ports, [80, 81].into());
        assert_eq!(found.other_probe_ports, [82, 443].into());
        assert!(found.has_probe_of_application);
        for (probe, expected) in
            [(json!({"exec": {}}), true), (json!({"tcpSocket": {"port": 1}}), false)]
        {
            let found = settings(json!({"containers": [{"readinessProbe": probe}]}));
            assert_eq!(found.has_probe_of_application, expected);
        }
    }

    #[test]
    fn longest_sleep_of_the_kubelet_counts() {
        let with_hook = |name, hook| json!({"name": name, "lifecycle": {"preStop": hook}});
        let found = settings(json!({"containers": [
            with_hook("proxy", json!({"sleep": {"seconds": 5}})),
            with_hook("app", json!({"sleep": {"seconds": 7}})),
            with_hook("logs", json!({"exec": {"command": ["sleep", "9"]}})),
        ]}));
        let expected = PreStopSleep { container: "app".into(), length: Duration::from_secs(7) };
        assert_eq!(found.pre_stop_sleep, Some(expected));
    }

    #[test]
    fn pod_of_a_stateful_set_stays_unless_it_ends_at_once() {
        let grace = Duration::from_secs(30);
        assert!(replaces_evicted_pod("Deployment", grace));
        assert!(!replaces_evicted_pod("StatefulSet", grace));
        assert!(replaces_evicted_pod("StatefulSet", Duration::ZERO));
    }

    #[test]
    fn grace_period_follows_the_release() {
        assert_eq!([31, 32, 0].map(default_grace_period), [40, 50, 50].map(Span::secs));
    }
}
