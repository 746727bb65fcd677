//! Gives each node of a scenario its ports, and chooses those for the workload and for readiness. Pure.

use crate::Ports;
use crate::error::{SetupError, UnsupportedFault};
use firedrill_core::condition::{Condition, Port};
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_scenario::{ContainerPort, GroupPort, Kubernetes, Scenario};

const CLIENT: &str = "client";

/// The ports as far as they are known without the nodes.
pub(super) fn read(scenario: &Scenario, spec: &Kubernetes) -> Ports {
    let mut ports = Ports::default();
    let mut add = |owner: &str, name: &str, number| {
        ports.specific.entry(owner.into()).or_default().insert(name.into(), number);
    };
    for (name, port) in &spec.ports {
        let numbers: Vec<u16> = match port {
            ContainerPort::Same(number) => {
                ports.common.insert(name.clone(), *number);
                vec![*number]
            }
            ContainerPort::ByService(numbers) => {
                numbers.iter().for_each(|(owner, number)| add(owner, name, *number));
                numbers.values().copied().collect()
            }
        };
        let only = numbers.first().filter(|first| numbers.iter().all(|other| other == *first));
        ports.unambiguous.extend(only.map(|number| (name.clone(), *number)));
    }
    for GroupPort { group, name, number } in scenario.numbered_ports() {
        add(&group, &name, number);
    }
    let group = scenario.workload.as_ref().and_then(|workload| workload.group.as_deref());
    let has_entry_point = spec.service.is_some() || spec.ingress.is_some();
    let names = if group.is_some() || has_entry_point {
        vec![]
    } else {
        spec.ports.keys().collect::<Vec<_>>()
    };
    ports.workload = scenario.workload_port(&names);
    ports.workload_group = group.cloned();
    ports
}

/// Adds the members of the groups, and the ready port of each node.
pub(super) fn assign(
    ports: &mut Ports,
    scenario: &Scenario,
    spec: &Kubernetes,
    inventory: &Inventory,
    groups: Groups,
) -> Result<(), SetupError> {
    let owner = |name: String| match inventory.get(&name) {
        // The name may be that of the node's pod. A group with the same name has priority.
        Some(node) if !groups.contains_key(&name) => node.id.to_string(),
        _ => name,
    };
    for (name, numbers) in std::mem::take(&mut ports.specific) {
        ports.specific.entry(owner(name)).or_default().extend(numbers);
    }
    let known = groups.keys().cloned().chain(inventory.ids().map(NodeId::to_string));
    let known: Vec<String> = known.collect();
    // Planning reports an unknown name in the scenario's `groups`, with its position.
    let is_known = |name: &&String| known.contains(name) || scenario.groups.contains_key(*name);
    if let Some(name) = ports.specific.keys().find(|name| !is_known(name)) {
        return Err(SetupError::UnknownPortOwner { name: name.clone(), known });
    }
    ports.groups = groups;
    let ready = |node: &NodeId| Some((node.clone(), ready_port(ports, scenario, spec, node)?));
    ports.ready = inventory.ids().filter_map(ready).collect();
    Ok(())
}

/// The first of these ports that a node has: the one that `ready` names, that of its group, that of the workload, and
/// any that not all pods have.
fn ready_port(ports: &Ports, scenario: &Scenario, spec: &Kubernetes, node: &NodeId) -> Option<u16> {
    let named = &spec.ready.port;
    let all = ports.of_node(node);
    let has_port = |name: &&String| scenario.groups.get(*name).is_some_and(|g| g.port.is_some());
    let groups = ports.groups_of(node);
    let of_groups = groups.iter().filter(has_port).map(|group| scenario.group_port(group));
    let names = named.place.is_known().then(|| named.value.clone()).into_iter().chain(of_groups);
    let names = names.chain([ports.workload.clone().unwrap_or(CLIENT.into())]);
    let mut names = names.chain(all.keys().filter(|n| !ports.common.contains_key(*n)).cloned());
    names.find_map(|name| all.get(&name).copied())
}

/// Fails if no node has the workload's port.
pub(super) fn check_workload(
    scenario: &Scenario,
    ports: &Ports,
    inventory: &Inventory,
) -> Result<(), SetupError> {
    let (Some(client), Some(port)) = (scenario.client(), &ports.workload) else { return Ok(()) };
    if inventory.ids().any(|node| ports.of_backend(&ports.groups_of(node), Some(node)).is_some()) {
        return Ok(());
    }
    let names = ports.all().map(|(name, _)| name).filter(|n| *n != port && !n.contains('/'));
    let ports = names.cloned().collect::<std::collections::BTreeSet<_>>().into_iter().collect();
    Err(SetupError::NoClientPort { client: client.name().into(), port: port.clone(), ports })
}

/// Returns an error if a condition names a port whose number differs between pods.
pub(super) fn ambiguous(ports: &Ports, condition: &Condition) -> Option<UnsupportedFault> {
    condition.links.ports().into_iter().find_map(|port| match port {
        Port::Name(name) if !ports.unambiguous.contains_key(name) => {
            Some(UnsupportedFault::AmbiguousPort(name.clone()))
        }
        Port::Name(_) | Port::Number(_) => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_platform::managed;
    use firedrill_scenario::Target;

    fn assigned(ports: &str) -> Result<Ports, SetupError> {
        let text = format!(
            "name: x\ntarget: {{kubernetes: {{ports: {ports}, groups: {{api: {{deployment: a}}, \
             db: {{statefulset: d}}}}}}}}\ngroups: {{db: {{port: 5432}}}}\n\
             workload: {{client: http, model: requests, rate: 1/s}}"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        let Target::Kubernetes(spec) = &scenario.target.value else { panic!() };
        let inventory = managed::inventory(&["a-1", "d-0"].map(|n| (n.into(), "z".into())));
        let groups = [("api", "a-1"), ("db", "d-0")].map(|(g, n)| (g.into(), vec![n.into()]));
        let mut ports = read(&scenario, spec);
        assign(&mut ports, &scenario, spec, &inventory, groups.into()).map(|()| ports)
    }

    #[test]
    fn each_group_has_its_own_ports() {
        let ports = assigned("{client: {api: 80}}").unwrap();
        assert_eq!(ports.of_node(&"d-0".into()), [("db/client".into(), 5432)].into());
        assert_eq!(ports.ready, [("a-1".into(), 80), ("d-0".into(), 5432)].into());
        assert_eq!(ports.routed(), [80]);
        let is_backend = |group: &str| ports.of_backend(&[group.into()].into(), None).is_some();
        assert_eq!(["api", "db"].map(is_backend), [true, false]);
    }

    #[test]
    fn port_of_an_unknown_group_is_refused() {
        let error = assigned("{client: {lb: 80}}").unwrap_err().to_string();
        assert_eq!(error, "`ports`: `lb` is none of the groups and nodes: api, db, a-1, d-0");
    }
}
