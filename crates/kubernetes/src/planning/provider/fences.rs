//! What the steps `stop` and `start` need from a cluster.

use std::collections::BTreeSet;

use crate::{FaultNeeds, Kind, Survey};
use firedrill_core::condition::{Condition, Life};
use firedrill_platform::Refused;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{Diagnostic, Scenario, plan};

/// All nodes that these steps may select.
pub(super) fn nodes(scenario: &Scenario, survey: &Survey) -> BTreeSet<NodeId> {
    let all = plan::possible_fences(scenario, &survey.inventory());
    all.into_iter().flat_map(|fence| fence.nodes).collect()
}

/// What the steps may do. `None`: they select no pod.
pub(super) fn needs(scenario: &Scenario, survey: &Survey) -> Option<FaultNeeds> {
    let nodes = nodes(scenario, survey);
    if nodes.is_empty() {
        return None;
    }
    Some(FaultNeeds {
        description: "the steps `stop` and `start`".into(),
        condition: Condition { life: Life::Stopped, is_fenced: true, ..Condition::default() },
        nodes: Some(nodes),
    })
}

/// The nodes that have the same controller as this one.
pub(super) fn siblings(survey: &Survey, node: &NodeId) -> BTreeSet<NodeId> {
    let all = survey.nodes().map(|(other, _)| other);
    all.filter(|other| survey.controller_of(other) == survey.controller_of(node)).collect()
}

/// Warns of the tools that would scale the controllers of a step `stop` up again.
pub(super) fn warnings(scenario: &Scenario, survey: &Survey) -> Vec<String> {
    let all = plan::possible_fences(scenario, &survey.inventory());
    let stopped = all.into_iter().filter(|fence| fence.is_stop).flat_map(|fence| fence.nodes);
    stopped.filter_map(|node| survey.manager_warning(&node, "the step `stop`")).collect()
}

/// Fails unless each step selects whole controllers that can be scaled, and that keep their volumes.
pub(super) fn check(scenario: &Scenario, survey: &Survey) -> Result<(), Vec<Diagnostic>> {
    for fence in plan::possible_fences(scenario, &survey.inventory()) {
        for node in &fence.nodes {
            let claims = survey.deleted_claims(node, 0);
            if let Some(id) = survey.controller_of(node)
                && fence.is_stop
                && !claims.is_empty()
            {
                let refused = Refused::for_want(
                    format!(
                        "`stop` scales {id} to zero, and the cluster would then delete \
                         its volumes: {}",
                        claims.join(", ")
                    ),
                    "set its `persistentVolumeClaimRetentionPolicy.whenScaled` to `Retain`",
                );
                return Err(refused.diagnose_at(scenario, fence.place));
            }
            let why = match survey.controller_of(node) {
                Some(id) if id.kind == Kind::DaemonSet => format!("{id} cannot be scaled"),
                Some(_) if siblings(survey, node).is_subset(&fence.nodes) => continue,
                Some(id) => format!("this step selects only a part of {id}"),
                None => format!("the target does not select {node} by its controller"),
            };
            let refused = Refused::for_want(
                format!("`stop` and `start` scale the controller of pods, but {why}"),
                "select `GROUP/all` of a group with `deployment` or `statefulset`, or use `run`",
            );
            return Err(refused.diagnose_at(scenario, fence.place));
        }
    }
    Ok(())
}
