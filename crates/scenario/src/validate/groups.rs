//! Rules for groups that need no inventory, and for checks that are limited to a group or to a kind of operation.

use std::collections::BTreeSet;

use super::Rules;
use crate::error::GeographyError;
use crate::error::OperationError;
use crate::error::{GroupError, RuleError, ValueError};
use crate::fault::{At, Place};
use crate::values::placeholders::Variable;
use crate::{ClientSpec, Local, Target, Template};
use firedrill_core::condition::Port;
use firedrill_core::model::Model;
use firedrill_judge::delivery::RECEIVE;
use firedrill_judge::{Scope, Spec};

impl Rules<'_> {
    fn refuse_group(&mut self, place: Place, error: GroupError) {
        self.refuse(place, RuleError::Group(error));
    }

    /// Checks what concerns several groups of local nodes.
    pub(super) fn local_groups(&mut self, local: &Local) {
        if local.groups.is_empty() {
            return;
        }
        let command = local.command.iter().flatten().next().map(|first| first.place);
        let fields = [
            ("zones", local.zones.as_ref().map(|at| at.place)),
            ("nodes", local.nodes.as_ref().map(|at| at.place)),
            ("command", command),
            ("ports", Some(local.ports.place)),
            ("peers", Some(local.peers.place)),
            ("bugs", Some(local.bugs.place)),
        ];
        for (field, place) in fields {
            if let Some(place) = place.filter(|place| place.is_known()) {
                self.refuse_group(place, GroupError::FieldWithGroups(field));
            }
        }
        let mut nodes = BTreeSet::new();
        let mut is_too_large = false;
        for (name, members) in local.members() {
            let group = &local.groups[&name];
            let sizes = [
                ("count", group.count.as_ref().map(|at| at.place)),
                ("zones", group.zones.as_ref().map(|at| at.place)),
                ("nodes", group.nodes.as_ref().map(|at| at.place)),
            ];
            if sizes.iter().any(|(_, place)| place.is_some()) {
                self.exactly_one(group.place, &sizes);
            }
            is_too_large |= members.len() > crate::system::targets::LOCAL_NODES_MAX;
            for node in members.into_iter().filter(|node| !nodes.insert(node.clone())) {
                self.refuse_group(group.place, GroupError::DuplicateNode(node.to_string()));
            }
        }
        if !is_too_large && !nodes.is_empty() {
            self.node_count(self.scenario.target.place, nodes.len() as u64);
        }
        self.workload_port(local);
    }

    /// Without `workload.group`, exactly one group must have the workload's port. With regions, each zone may have its
    /// own.
    fn workload_port(&mut self, local: &Local) {
        let Some(workload) = self.scenario.workload.as_ref().filter(|w| w.group.is_none()) else {
            return;
        };
        let port = match (&workload.client.value, workload.http()) {
            (ClientSpec::Exec(_), _) => return,
            (_, Some(http)) => match http.node_access() {
                Some(access) => access.port.unwrap_or("client"),
                None => return,
            },
            _ => "client",
        };
        let groups: Vec<_> = local.groups_with_port(port).into_iter().map(String::from).collect();
        let parts = local
            .parts()
            .into_iter()
            .filter(|(name, _)| groups.iter().any(|own| *name == Some(own)));
        let parts: Vec<_> = parts.map(|(_, part)| part.inventory()).collect();
        let is_shared =
            |zone: &str| parts.iter().filter(|part| part.zones().contains(zone)).count() > 1;
        let has_own_groups =
            !workload.regions.is_empty() && !workload.entry_zones().any(|zone| is_shared(zone));
        let error = match groups.len() {
            0 => GroupError::NoWorkloadPort(port.into()),
            1 => return,
            _ if has_own_groups => return,
            _ => GroupError::AmbiguousWorkload { port: port.into(), groups },
        };
        self.refuse_group(workload.client.place, error);
    }

    /// Checks that `{zone_peers.GROUP}` has a value for each of these nodes.
    pub(super) fn zone_peers(&mut self, nodes: &Local, place: Place, variable: &Variable) {
        let (Target::Local(local), Variable::ZonePeers(group)) =
            (&self.scenario.target.value, variable)
        else {
            return;
        };
        let Some((_, peers)) = local.parts().into_iter().find(|(name, _)| *name == Some(group))
        else {
            return;
        };
        if let Some(zone) = nodes.inventory().zones().difference(&peers.inventory().zones()).next()
        {
            let error =
                GeographyError::NoMemberInZone { group: group.clone(), zone: zone.to_string() };
            self.refuse(place, RuleError::Geography(error));
        }
    }

    /// Checks a placeholder that refers to another group or node.
    pub(super) fn reference(&mut self, template: &At<Template>, variable: &Variable) {
        let Target::Local(local) = &self.scenario.target.value else { return };
        let error = match variable {
            Variable::GroupPeers(name) | Variable::ZonePeers(name)
                if !local.groups.contains_key(name) =>
            {
                let known = local.groups.keys().cloned().collect();
                RuleError::Group(GroupError::Unknown { name: name.clone(), known })
            }
            Variable::NodeAddress { node, port, .. } => {
                let mut parts = local.parts().into_iter().map(|(_, part)| part);
                let template = template.to_string();
                match parts.find(|part| part.inventory().get(node).is_some()) {
                    Some(part) if part.ports.contains(port) => return,
                    Some(part) => {
                        let port = port.clone();
                        let known = part.ports.value;
                        RuleError::UnknownTemplatePort { port, template, known }
                    }
                    None => {
                        let known = local.inventory().ids().map(|id| id.to_string()).collect();
                        let name = node.clone();
                        RuleError::Group(GroupError::UnknownNode { name, template, known })
                    }
                }
            }
            _ => return,
        };
        self.refuse(template.place, error);
    }

    /// Checks the section `groups`, and the names of the target's groups.
    pub(super) fn groups(&mut self) {
        let scenario = self.scenario;
        for (name, place) in scenario.target.group_names() {
            self.names(place, "group", [name].into_iter());
        }
        for (name, group) in &scenario.groups {
            if let Some(At { value: ClientSpec::Http(_), place }) = &group.client {
                self.refuse_group(*place, GroupError::HttpClient);
            }
            group.leader.iter().for_each(|query| self.leader_in_cluster(query));
            let request = group.leader_request();
            if let Some(path) = request.map(|r| &r.path).filter(|path| !path.starts_with('/')) {
                self.refuse(path.place, ValueError::RelativeUrlPath(path.value.clone()).into());
            }
            // The number of the group's own port stands for the first port of local nodes.
            let by_name = group.port.as_ref().filter(|port| matches!(port.value, Port::Name(_)));
            for port in by_name.into_iter().chain(request.and_then(|r| r.port.as_ref())) {
                self.group_port(name, port);
            }
            let needs_port = request.is_some_and(|request| request.port.is_none())
                || group.client.as_ref().is_some_and(|c| !matches!(c.value, ClientSpec::Exec(_)));
            if needs_port && group.port.is_none() {
                let value = Port::Name(scenario.group_port(name));
                self.group_port(name, &At { value, place: group.place });
            }
        }
    }

    fn group_port(&mut self, group: &str, port: &At<Port>) {
        let known: Vec<String> = match (&self.scenario.target.value, &port.value) {
            (Target::Local(_), _) => match self.scenario.local_ports(group) {
                Some(ports) => ports,
                None => return, // planning reports the unknown group
            },
            (_, Port::Number(_)) => return,
            (target, _) => {
                let names = |target| match target {
                    Target::Docker(docker) => docker.ports.into_keys().collect(),
                    Target::Kubernetes(pods) => pods.ports.into_keys().collect(),
                    _ => vec!["client".into()],
                };
                target
                    .platforms()
                    .into_iter()
                    .flat_map(names)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect()
            }
        };
        if !known.contains(&port.to_string()) {
            let error =
                GroupError::UnknownPort { group: group.into(), port: port.to_string(), known };
            self.refuse_group(port.place, error);
        }
    }

    /// Checks that a client serves each check of a group, and that the workload has each kind of operation.
    pub(super) fn scopes(&mut self) {
        let scenario = self.scenario;
        let with_client: Vec<String> = scenario
            .groups
            .iter()
            .filter(|(_, group)| group.client.is_some())
            .map(|(name, _)| name.clone())
            .collect();
        for check in &scenario.checks {
            let At { value: spec, place } = check;
            let place = *place;
            match &spec.scope() {
                Scope::All => self.whole_run_scope(spec, place, &with_client),
                Scope::Group(group) if !with_client.contains(group) => {
                    self.clientless_group_scope(spec, group, place, &with_client);
                }
                Scope::Operation(name) => self.operation_scope(spec, name, place),
                _ => {}
            }
        }
    }

    /// Whether the scenario has a client that cannot poll members, such as `http`.
    fn has_client_without_members(&self) -> bool {
        self.scenario.client().is_some_and(|client| !client.knows_members())
    }

    /// Checks that the workload's client can serve a check of the whole run. `with_client`: the groups with a client.
    fn whole_run_scope(&mut self, spec: &Spec, place: Place, with_client: &[String]) {
        let scenario = self.scenario;
        if matches!(spec, Spec::Convergence(_)) {
            if scenario.has_several_entries() {
                return;
            }
            let http = scenario.client().and_then(|client| client.http());
            if http.is_some_and(|http| !http.operations.is_empty()) {
                self.refuse(place, OperationError::NoReplicaReads.into());
                return;
            }
        }
        let needs_members = matches!(spec, Spec::Redundancy(_) | Spec::Convergence(_));
        // Without a group to suggest, such a check is accepted, and is inconclusive.
        if needs_members && self.has_client_without_members() && !with_client.is_empty() {
            let known = with_client.to_vec();
            let error = GroupError::NoClient { check: spec.name(), group: None, known };
            self.refuse_group(place, error);
        }
    }

    /// Checks that the workload's client can serve a check of a group that has no client of its own.
    fn clientless_group_scope(
        &mut self,
        spec: &Spec,
        group: &str,
        place: Place,
        with_client: &[String],
    ) {
        let is_served = if self.has_client_without_members() {
            matches!(spec, Spec::Redundancy(_))
        } else {
            self.scenario.workload.is_some()
        };
        if !is_served {
            let group = Some(group.to_string());
            let known = with_client.to_vec();
            self.refuse_group(place, GroupError::NoClient { check: spec.name(), group, known });
        }
    }

    /// Checks that the workload, if there is one, has operations of this name.
    fn operation_scope(&mut self, spec: &Spec, name: &str, place: Place) {
        let Some(workload) = &self.scenario.workload else { return };
        let mut known = workload.operations();
        if workload.model == Model::Messages && matches!(spec, Spec::Recovery(_)) {
            known.push(RECEIVE.into());
        }
        let name = name.to_string();
        if !known.contains(&name) {
            self.refuse_group(place, GroupError::UnknownOperation { name, known });
        }
    }
}
