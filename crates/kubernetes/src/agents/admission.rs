//! Checks with dry runs whether the cluster lets agents join a pod.

use std::time::Duration;

use kube::Api;
use kube::api::PatchParams;

use crate::agents::agent::{AgentSpec, NAME_PREFIX, NETWORK_CAPABILITIES};
use crate::api::cluster::is_forbidden;
use crate::error::{SetupError, describe_error};
use crate::objects::Pod;
use crate::objects::pod::PodState;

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

/// Returns an error if the cluster refuses an agent of any necessary kind. `process_capabilities` has the capabilities
/// of the agent among the node's processes, if one is necessary.
pub(crate) async fn check_admission(
    pods: &Api<Pod>,
    namespace: &str,
    pod: &PodState,
    image: &AgentImage,
    needs_network_agent: bool,
    process_capabilities: Option<&'static [&'static str]>,
) -> Option<SetupError> {
    let params = PatchParams { dry_run: true, ..PatchParams::default() };
    let kinds = [
        (needs_network_agent.then_some(NETWORK_CAPABILITIES), None),
        (process_capabilities, Some(())),
    ];
    let kinds = kinds
        .into_iter()
        .filter_map(|(capabilities, target_container)| Some((capabilities?, target_container)));
    for (capabilities, target_container) in kinds {
        let spec = AgentSpec {
            run: "planning".into(),
            image: image.name.clone(),
            pull_policy: image.pull_policy.clone(),
            lease: image.lease,
            pod: pod.pod.clone(),
            uid: pod.uid.clone(),
            command: "agent",
            capabilities,
            target_container: target_container.map(|()| pod.container.name.clone()),
            apparmor_profile: target_container
                .and_then(|()| pod.apparmor_profiles.get(&pod.container.name).cloned()),
        };
        let patch = spec.patch(format!("{NAME_PREFIX}planning"));
        // The drill reports other errors, such as a deleted pod or a webhook that does not support dry runs.
        match pods.patch_ephemeral_containers(&pod.pod, &params, &patch).await {
            Err(e) if is_forbidden(&e) => {
                let namespace = namespace.into();
                let message = describe_error(&e);
                return Some(SetupError::AgentNotAdmitted { namespace, message });
            }
            Ok(_) | Err(_) => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::AGENTLESS_FAULTS;
    use crate::needs_agent;
    use firedrill_record::inventory::{Inventory, Node};
    use firedrill_scenario::Scenario;
    use firedrill_scenario::plan::possible_faults;

    /// The catalogue's own parameters decide which faults need an agent.
    #[test]
    fn list_of_faults_without_agent_is_complete() {
        let node =
            |id: &str| Node { id: id.into(), zone: id.into(), endpoints: Default::default() };
        let inventory = Inventory::new(["n1", "n2", "n3"].map(node).into());
        let needs_agent_for = |fault: &str, parameters: &str| {
            let text = format!(
                "name: x\ntarget: {{kubernetes: {{statefulset: x, agent_image: x}}}}\nworkload: \
                 {{client: {{http: {{url: 'http://x/'}}}}, model: requests, rate: 9/s}}\nfaults: \
                 [{{at: 1s, for: 1m, inject: {{{fault}: {{{parameters}}}}}}}]\nchecks: \
                 [{{availability: {{at_least: 1%}}}}]\n"
            );
            let scenario = Scenario::parse("x", &text, &[]).ok()?;
            let all = possible_faults(&scenario, &inventory);
            (!all.is_empty()).then(|| all.iter().any(|c| needs_agent(&c.condition)))
        };
        for entry in firedrill_scenario::fault::catalogue() {
            let fault = entry.name.as_str();
            let parameters = [
                "nodes: one",
                "",
                "to: 2",
                "image: a, rollback_is_safe: true",
                "zone: n1, how: kill",
                "zone: n1",
                "nodes: one, key: x",
                "nodes: one, down: 1s",
                "inject: [a], prove: [a], heal: [a]",
            ];
            let needs_agent_for = parameters
                .iter()
                .find_map(|parameters_text| needs_agent_for(fault, parameters_text))
                .unwrap_or(true);
            assert_eq!(!needs_agent_for, AGENTLESS_FAULTS.contains(&fault), "{fault}");
        }
    }

    #[test]
    fn explains_pod_security_and_webhook_refusals() {
        let refusal = |message: &str, namespace: &str| {
            let namespace = namespace.into();
            let message = message.into();
            firedrill_platform::Refused::from(SetupError::AgentNotAdmitted { namespace, message })
        };
        let pod_security = "pods \"etcd-0\" is forbidden: violates PodSecurity \"baseline:latest\"";
        let refused = refusal(pod_security, "db");
        assert!(refused.why.ends_with(pod_security), "{refused:?}");
        let help = refused.help.unwrap();
        assert!(help.contains("namespace db pod-security.kubernetes.io/enforce"), "{help}");
        assert!(help.contains("kill without `silent` and `replace: false`, stop,"), "{help}");
        assert!(help.contains("datacenter-loss with `how: kill` or `how: nodes`"), "{help}");
        let other = refusal("admission webhook \"x\" denied the request", "db").help.unwrap();
        assert!(!other.contains("Pod Security") && other.contains("admission"), "{other}");
    }
}
