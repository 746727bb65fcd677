//! The ports to which the clients of a drill connect. Pure.

use crate::clients::groups;
use crate::clients::ports::{PortNumber, belongs_to};
use firedrill_platform::provider::Prepared;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{Diagnostic, Docker};

/// The nodes that the workload may use, each with the name of its port there. `None`: the client needs no port.
fn of_workload(spec: &Docker, prepared: &Prepared) -> Option<Vec<(NodeId, String)>> {
    let Prepared { scenario, plan, .. } = prepared;
    let ports = groups::ports(spec, scenario.numbered_ports(), &scenario.members);
    let group = scenario.workload.as_ref()?.group.as_ref();
    let members = group.and_then(|name| scenario.members.get(name.as_str()));
    let nodes: Vec<_> =
        plan.inventory.ids().filter(|n| members.is_none_or(|m| m.contains(n))).collect();
    let has = |node: &NodeId, name: &str| match ports.get(name) {
        Some(PortNumber::Of(numbers)) => numbers.keys().any(|service| belongs_to(service, node)),
        other => other.is_some(),
    };
    let names = spec.ports.keys().filter(|name| nodes.iter().any(|node| has(node, name)));
    let port = scenario.workload_port(&names.into_iter().collect::<Vec<_>>())?;
    Some(nodes.into_iter().filter(|n| has(n, &port)).map(|n| (n.clone(), port.clone())).collect())
}

/// Fails if no node has the port of the workload.
pub(super) fn check(spec: &Docker, prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
    let scenario = &prepared.scenario;
    // Sentinels announce their servers.
    let has_no_port = !spec.ports.contains_key("sentinel")
        && of_workload(spec, prepared).is_some_and(|all| all.is_empty());
    if !has_no_port {
        return Ok(());
    }
    let Some(workload) = &scenario.workload else { return Ok(()) };
    let port = scenario.workload_port(&[]).unwrap_or_default();
    let (owner, service) = match &workload.group {
        Some(group) => (format!("member of {}", group.value), group.as_str()),
        None => ("node".into(), "SERVICE"),
    };
    let message = format!("no {owner} has the port `{port}`, to which the workload connects");
    let help = format!(
        "add `ports: {{{port}: {{{service}: PORT}}}}` to the target, with the port inside the \
         container"
    );
    Err(vec![scenario.sources.diagnose(scenario.target.place, message, Some(help))])
}

/// The ports of the workload, and those at which faults ask for a leader, each as its node and its name.
pub(super) fn needed(spec: &Docker, prepared: &Prepared) -> Vec<(NodeId, String)> {
    let Prepared { scenario, plan, .. } = prepared;
    let mut all = of_workload(spec, prepared).unwrap_or_default();
    let leaders: Vec<_> = plan.faults.iter().flat_map(|fault| fault.leaders()).flatten().collect();
    for (name, group) in scenario.groups.iter().filter(|(name, _)| leaders.contains(name)) {
        if group.leader_request().is_some() || group.leader.is_none() && group.client.is_some() {
            let members = scenario.members.get(name).into_iter().flatten();
            all.extend(members.map(|node| (node.clone(), scenario.leader_port(name))));
        }
    }
    all
}
