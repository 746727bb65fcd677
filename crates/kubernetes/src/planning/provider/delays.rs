//! Finds the limits of `recovery` and the faults that the cluster's own delays leave no chance.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{Ports, Survey};
use firedrill_core::condition::{Condition, Power};
use firedrill_platform::Refused;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::Effect;
use firedrill_scenario::forecast::recovery_limits;
use firedrill_scenario::plan::{Plan, PlannedFault};
use firedrill_text::quantity::Span;

/// One warning for each check that a lost machine fails, whatever the system does. `has_commands`: Kubernetes nodes can
/// be switched off.
pub(super) fn warnings(
    (scenario, plan): (&Scenario, &Plan),
    survey: &Survey,
    ports: &Ports,
    has_commands: bool,
) -> Vec<String> {
    let endpoints = endpoints(scenario, survey, ports);
    let loses_machine = |condition: &Condition| match condition.machine.power {
        Power::On => condition.is_silent && !condition.stays_down,
        Power::Off => has_commands,
        Power::Cut => true,
    };
    let lost_endpoints = |effect: Effect| -> BTreeSet<NodeId> {
        let lost = effect.conditions.into_iter().filter(|(_, one)| loses_machine(one));
        lost.map(|(node, _)| node).filter(|node| endpoints.contains(node)).collect()
    };
    let mut warnings = vec![];
    for limit in recovery_limits(scenario, plan) {
        // The share of requests that may fail is too small if even the mildest choice of a fault exceeds it.
        let reason = limit.faults.iter().find_map(|fault| {
            let effects = fault.possible_effects(&plan.inventory).into_iter();
            let lost = effects.map(lost_endpoints).min_by_key(BTreeSet::len)?;
            let share = lost.len() as f64 / endpoints.len().max(1) as f64;
            if lost.is_empty() || share <= 1.0 - limit.success {
                return None;
            }
            let delay = describe_delay(survey, &lost, lost == endpoints, limit.within)?;
            Some(format!("after `{}` at {}, {delay}", fault.fault, Span(fault.at)))
        });
        if let Some(reason) = reason {
            warnings.push(format!(
                "{} cannot pass with `within: {}`: {reason}",
                limit.label,
                Span(limit.within)
            ));
        }
    }
    warnings
}

/// Refuses a `datacenter-loss` that goes dark only by default, and is healed before the cluster notices it.
pub(super) fn check_dark_zones(plan: &Plan, survey: &Survey) -> Result<(), Refused> {
    let grace_period = survey.grace_period();
    let is_dark = |fault: &PlannedFault| {
        let mut effects = fault.possible_effects(&plan.inventory).into_iter();
        effects.any(|effect| effect.conditions.values().any(|condition| condition.is_silent))
    };
    let mut short = plan.faults.iter().filter(|fault| fault.length <= grace_period.0);
    let Some(fault) = short.find(|fault| fault.has_default_how && is_dark(fault)) else {
        return Ok(());
    };
    Err(Refused {
        why: format!(
            "the `datacenter-loss` of line {} lasts {}, but the cluster notices a zone that goes \
             dark only after {grace_period}",
            fault.line,
            Span(fault.length)
        ),
        help: Some(format!(
            "raise `for` above {grace_period}, or set `how: kill`, which ends the pods at once"
        )),
    })
}

/// The nodes to which a Service sends the workload's requests, without trying another one. Empty if they are unknown.
fn endpoints(scenario: &Scenario, survey: &Survey, ports: &Ports) -> BTreeSet<NodeId> {
    let Some(client) = scenario.client().and_then(|client| client.http()) else {
        return BTreeSet::new();
    };
    if survey.entry_point.is_some() || client.url.is_some() {
        return survey.service_nodes();
    }
    let is_backend = |node: &NodeId| ports.of_backend(&ports.groups_of(node), Some(node)).is_some();
    survey.nodes().map(|(node, _)| node).filter(is_backend).collect()
}

/// Describes the delay until no request goes to a lost pod, with its remedy, unless it is within the limit.
fn describe_delay(
    survey: &Survey,
    lost: &BTreeSet<NodeId>,
    is_all: bool,
    within: Duration,
) -> Option<String> {
    let grace_period = survey.grace_period();
    if !is_all {
        return (within <= grace_period.0).then(|| {
            format!(
                "requests go to the lost pods for {grace_period}, until the cluster notices the \
                 loss; raise `within`, or set the target's `node_monitor_grace_period` if your \
                 cluster is faster"
            )
        });
    }
    let Some(toleration) = lost.iter().filter_map(|node| survey.toleration(node)).min() else {
        return Some(
            "no pod serves the workload, and the cluster replaces none; run more replicas".into(),
        );
    };
    let delay = Span(grace_period.0 + toleration);
    (within <= delay.0).then(|| {
        format!(
            "no pod serves the workload for {delay}, until the cluster replaces one; run more \
             replicas, shorten their toleration of `node.kubernetes.io/unreachable`, or raise \
             `within`"
        )
    })
}
