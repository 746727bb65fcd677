//! The pod in which firedrill itself runs. A fault of its Kubernetes node could end the drill, and leave no process to
//! heal it.

use kube::api::ListParams;

use crate::api::cluster::Cluster;
use crate::error::{NodeError, SetupError};
use crate::objects::pod_identity::runner_pod_name;
use crate::objects::{PodSpec, Toleration};
use firedrill_core::condition::{Machine, Taint, TaintEffect};

/// The specification of firedrill's own pod. The default stands for a runner outside the drilled namespace.
#[derive(Debug, Default)]
pub(crate) struct RunnerPod(PodSpec);

impl RunnerPod {
    /// Reads the pod, with the permission that finds the nodes.
    pub async fn find(cluster: &Cluster) -> Result<RunnerPod, SetupError> {
        let Some(name) = runner_pod_name(cluster.namespace()) else {
            return Ok(RunnerPod::default());
        };
        let params = ListParams::default().fields(&format!("metadata.name={name}"));
        let pods = cluster
            .pods()
            .list(&params)
            .await
            .map_err(|e| SetupError::RunnerPodUnreadable { pod: name, cause: e.into() })?;
        Ok(RunnerPod(pods.into_iter().find_map(|pod| pod.spec).unwrap_or_default()))
    }

    /// Why a fault of this Kubernetes node would end the runner, if it would. `has_active_command`: a command takes the
    /// Kubernetes node away.
    pub fn fault_blocker(
        &self,
        machine: &str,
        fault: &Machine,
        has_active_command: bool,
    ) -> Option<NodeError> {
        if self.0.node_name.as_deref() != Some(machine) {
            return None;
        }
        if has_active_command {
            return Some(NodeError::HostsRunner { machine: machine.into() });
        }
        let evicts = |taint: &&Taint| {
            let mut tolerations = self.0.tolerations.iter().flatten();
            taint.effect == TaintEffect::NoExecute && !tolerations.any(|t| tolerates(t, taint))
        };
        let taint = fault.taints.iter().find(evicts)?;
        Some(NodeError::EvictsRunner { taint: taint.clone(), machine: machine.into() })
    }
}

/// Whether a toleration keeps a pod on a Kubernetes node with this NoExecute taint, without a time limit.
fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let Toleration { key, operator, value, effect, toleration_seconds } = toleration;
    ["", "NoExecute"].contains(&effect.as_str())
        && (key.is_empty() || *key == taint.key)
        && (operator == "Exists" || *value == taint.value)
        && toleration_seconds.is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn faults_that_would_end_the_runner_are_refused() {
        let taint = Taint { key: "k".into(), value: "v".into(), effect: TaintEffect::NoExecute };
        let tainted = Machine { taints: [taint].into(), ..Machine::default() };
        let pod = |toleration: Value| {
            let spec = json!({"nodeName": "n1", "tolerations": [toleration]});
            RunnerPod(serde_json::from_value(spec).unwrap())
        };
        for (toleration, is_refused) in [
            (json!({"key": "k", "value": "v", "effect": "NoExecute"}), false),
            (json!({"operator": "Exists"}), false),
            (json!({"key": "k", "value": "other"}), true),
            (json!({"key": "k", "operator": "Exists", "effect": "NoSchedule"}), true),
            (json!({"key": "k", "operator": "Exists", "tolerationSeconds": 5}), true),
        ] {
            let pod = pod(toleration.clone());
            assert_eq!(
                pod.fault_blocker("n1", &tainted, false).is_some(),
                is_refused,
                "{toleration}"
            );
            assert!(pod.fault_blocker("n2", &tainted, true).is_none());
            assert!(pod.fault_blocker("n1", &Machine::default(), true).is_some());
        }
    }
}
