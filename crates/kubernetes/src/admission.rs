//! Checks with dry runs whether the cluster lets agents join a pod.

use std::time::Duration;

use kube::Api;
use kube::api::PatchParams;

use super::agent::{OF_NETWORK, PREFIX, Place};
use super::cluster::{is_forbidden, words};
use super::objects::Pod;
use super::pod::State;
use firedrill_target::Refused;

/// The image of the agents, and their lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentImage {
    /// The image's name.
    pub name: String,
    /// When the kubelet pulls the image: Always, IfNotPresent or Never.
    pub pull_policy: String,
    /// How long an agent keeps its faults without a message from the runner.
    pub lease: Duration,
}

/// Returns an error if the cluster refuses an agent of any necessary kind. `within` has the capabilities of the agent
/// among the node's processes, if one is necessary.
pub(super) async fn refusal(
    pods: &Api<Pod>,
    namespace: &str,
    pod: &State,
    image: &AgentImage,
    of_network: bool,
    within: Option<&'static [&'static str]>,
) -> Option<Refused> {
    let params = PatchParams { dry_run: true, ..PatchParams::default() };
    let kinds = [(of_network.then_some(OF_NETWORK), None), (within, Some(()))];
    let kinds = kinds.into_iter().filter_map(|(capabilities, joins)| Some((capabilities?, joins)));
    for (capabilities, joins) in kinds {
        let place = Place {
            run: "planning".into(),
            image: image.name.clone(),
            pull_policy: image.pull_policy.clone(),
            lease: image.lease,
            pod: pod.pod.clone(),
            uid: pod.uid.clone(),
            command: "agent",
            capabilities,
            joins: joins.map(|()| pod.container.name.clone()),
        };
        let patch = place.patch(format!("{PREFIX}planning"));
        // The drill reports other errors, such as a deleted pod or a webhook that does not support dry runs.
        match pods.patch_ephemeral_containers(&pod.pod, &params, &patch).await {
            Err(e) if is_forbidden(&e) => return Some(explained(&words(&e), namespace)),
            Ok(_) | Err(_) => {}
        }
    }
    None
}

/// The faults that need no agent, and therefore work in every namespace. `kill` works better with one.
const WITHOUT_AGENT: [&str; 14] = [
    "kill",
    "stop",
    "restart",
    "rolling-restart",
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

fn explained(said: &str, namespace: &str) -> Refused {
    let why = format!("the cluster does not let an agent join its pods: {said}");
    let help = match said.contains("PodSecurity") {
        true => format!(
            "an agent needs capabilities that Pod Security withholds there: `kubectl label \
             namespace {namespace} pod-security.kubernetes.io/enforce=privileged --overwrite`, or \
             exempt firedrill's user in the cluster from it (`exemptions.usernames`); these \
             faults need no agent: {}",
            WITHOUT_AGENT.join(", ")
        ),
        false => "an admission controller of the cluster's says so: let it admit ephemeral \
                  containers of the agent's image"
            .to_string(),
    };
    Refused::for_want(why, help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::needs_agent;
    use firedrill_check::inventory::{Inventory, Node};
    use firedrill_scenario::Scenario;
    use firedrill_scenario::plan::conceivable;

    /// The catalogue's own parameters decide which faults need an agent.
    #[test]
    fn list_of_faults_without_agent_is_complete() {
        let node =
            |id: &str| Node { id: id.into(), zone: id.into(), endpoints: Default::default() };
        let inventory = Inventory::new(["n1", "n2", "n3"].map(node).into());
        let needs = |fault: &str, parameters: &str| {
            let text = format!(
                "name: x\ntarget: {{kubernetes: {{statefulset: x, agent_image: x}}}}\nworkload: \
                 {{client: {{http: {{url: 'http://x/'}}}}, model: requests, rate: 9/s}}\nfaults: \
                 [{{at: 1s, for: 1m, inject: {{{fault}: {{{parameters}}}}}}}]\nchecks: \
                 [{{availability: {{at_least: 1%}}}}]\n"
            );
            let scenario = Scenario::parse("x", &text, &[]).ok()?;
            let all = conceivable(&scenario, &inventory);
            (!all.is_empty()).then(|| all.iter().any(|c| needs_agent(&c.condition)))
        };
        for entry in firedrill_scenario::fault::catalogue() {
            let fault = entry.name.as_str();
            let parameters = [
                "nodes: one",
                "",
                "to: 2",
                "zone: n1",
                "nodes: one, key: x",
                "nodes: one, down: 1s",
                "inject: [a], prove: [a], heal: [a]",
            ];
            let needs = parameters.iter().find_map(|given| needs(fault, given)).unwrap_or(true);
            assert_eq!(!needs, WITHOUT_AGENT.contains(&fault), "{fault}");
        }
    }

    #[test]
    fn explains_pod_security_and_webhook_refusals() {
        let pod_security = "pods \"etcd-0\" is forbidden: violates PodSecurity \"baseline:latest\"";
        let refused = explained(pod_security, "db");
        assert!(refused.why.ends_with(pod_security), "{refused:?}");
        let help = refused.help.unwrap();
        assert!(help.contains("namespace db pod-security.kubernetes.io/enforce"), "{help}");
        assert!(help.contains("need no agent: kill, stop, restart"), "{help}");
        let other = explained("admission webhook \"x\" denied the request", "db").help.unwrap();
        assert!(!other.contains("Pod Security") && other.contains("admission"), "{other}");
    }
}
