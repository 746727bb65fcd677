//! Finds the members of a scenario's groups, and gives each member the ports of its groups. Pure.

use std::collections::BTreeMap;

use crate::error::Error;
use crate::{PlannedNode, PortNumber};
use firedrill_record::inventory::{Groups, NodeId};
use firedrill_scenario::{ContainerGroup, ContainerPort, Docker, GroupPort};

impl PlannedNode {
    /// Whether its container has a label, given as `key` or `key=value`.
    fn has_label(&self, label: &str) -> bool {
        match label.split_once('=') {
            Some((key, value)) => self.labels.get(key).is_some_and(|found| found == value),
            None => self.labels.contains_key(label),
        }
    }
}

/// Returns the members of the declared groups, and of each Compose service.
pub(crate) fn members(spec: &Docker, nodes: &[PlannedNode]) -> Result<Groups, Error> {
    let select = |is_member: &dyn Fn(&PlannedNode) -> bool| -> Vec<NodeId> {
        nodes.iter().filter(|node| is_member(node)).map(|node| node.id.clone()).collect()
    };
    let mut groups = Groups::new();
    for node in nodes {
        if let Some(service) = &node.service {
            groups.entry(service.clone()).or_default().push(node.id.clone());
        }
    }
    for (name, group) in &spec.groups {
        let selections = match &group.value {
            ContainerGroup::Labels(labels) => {
                let found = select(&|node| labels.selector.iter().all(|l| node.has_label(l)));
                vec![(labels.selector.join(", "), found)]
            }
            ContainerGroup::Names(names) => {
                let is_named = |node: &PlannedNode, name: &str| {
                    node.id.as_str() == name || node.service.as_deref() == Some(name)
                };
                names.iter().map(|n| (n.value.clone(), select(&|node| is_named(node, n)))).collect()
            }
        };
        if let Some((member, _)) = selections.iter().find(|(_, found)| found.is_empty()) {
            let nodes = nodes.iter().map(|node| node.id.to_string()).collect();
            return Err(Error::UnknownMember {
                group: name.clone(),
                member: member.clone(),
                nodes,
            });
        }
        groups.insert(name.clone(), selections.into_iter().flat_map(|(_, found)| found).collect());
    }
    for members in groups.values_mut() {
        members.sort();
        members.dedup();
    }
    Ok(groups)
}

/// Returns the target's ports and those of the groups. A port for a declared group becomes one for each member.
pub(crate) fn ports(
    spec: &Docker,
    group_ports: Vec<GroupPort>,
    groups: &Groups,
) -> BTreeMap<String, PortNumber> {
    let of_members = |group: &str, number: u16| -> Vec<(String, u16)> {
        groups.get(group).into_iter().flatten().map(|node| (node.to_string(), number)).collect()
    };
    let number = |port: &ContainerPort| match port {
        ContainerPort::Same(number) => PortNumber::Same(*number),
        ContainerPort::ByService(numbers) => {
            let (by_group, others): (Vec<_>, Vec<_>) =
                numbers.clone().into_iter().partition(|(name, _)| spec.groups.contains_key(name));
            let members = by_group.iter().flat_map(|(group, number)| of_members(group, *number));
            PortNumber::Of(members.chain(others).collect())
        }
    };
    let of_groups = group_ports.into_iter().map(|port| {
        (port.name, PortNumber::Of(of_members(&port.group, port.number).into_iter().collect()))
    });
    spec.ports.iter().map(|(name, port)| (name.clone(), number(port))).chain(of_groups).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_scenario::{Scenario, Target};

    fn parse(groups: &str) -> (Docker, Scenario) {
        let text = format!(
            "name: x\ntarget: {{docker: {{project: p, ports: {{client: {{web: 80}}}}, groups: {groups}}}}}\n\
             groups: {{db: {{port: 5432}}}}\nworkload: {{client: http, model: requests, rate: 1/s}}"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        let Target::Docker(spec) = scenario.target.value.clone() else { panic!() };
        (spec, scenario)
    }

    fn nodes() -> Vec<PlannedNode> {
        let node = |(id, service, tier): (&str, &str, &str)| PlannedNode {
            id: id.into(),
            container: None,
            zone: "z".into(),
            service: Some(service.into()),
            labels: [("tier".to_string(), tier.to_string())].into(),
        };
        [("api-1", "api", "web"), ("api-2", "api", "web"), ("pg1", "pg1", "db")].map(node).into()
    }

    #[test]
    fn members_are_services_nodes_or_labels() {
        let (spec, scenario) = parse("{web: [api, api-1], db: {selector: [tier=db]}}");
        let groups = members(&spec, &nodes()).unwrap();
        let names =
            |group: &str| groups[group].iter().map(NodeId::as_str).collect::<Vec<_>>().join(" ");
        assert_eq!(
            ["api", "web", "db", "pg1"].map(names),
            ["api-1 api-2", "api-1 api-2", "pg1", "pg1"]
        );
        let ports = ports(&spec, scenario.numbered_ports(), &groups);
        let of = |all: &[&str], port| {
            PortNumber::Of(all.iter().map(|n| (n.to_string(), port)).collect())
        };
        assert_eq!(ports["client"], of(&["api-1", "api-2"], 80));
        assert_eq!(ports["db/client"], of(&["pg1"], 5432));
    }

    #[test]
    fn member_that_matches_nothing_is_refused() {
        for groups in ["{db: [pg1, pg2]}", "{db: {selector: [tier=cache]}}"] {
            let error = members(&parse(groups).0, &nodes()).unwrap_err().to_string();
            assert!(error.contains("group `db`") && error.contains("api-1, api-2, pg1"), "{error}");
        }
    }
}
