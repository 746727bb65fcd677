//! Converts a scenario into the selection of its pods, and into what it needs from the cluster.

use crate::clients::entry_point::EntryRequest;
use crate::objects::namespace::NamespaceId;
use crate::planning::survey::Needs;
use crate::{ClientAccess, PodSelection, PodSelector, PodSource, Ports};
use firedrill_scenario::fault::Spec;
use firedrill_scenario::{Kubernetes, LeaderQuery, PodClients, PodSet, Scenario};

pub(super) fn pods(scenario: &Scenario, spec: &Kubernetes, ports: &Ports) -> PodSelection {
    let source = |(group, set): (Option<&str>, PodSet)| {
        let namespace = NamespaceId::new(spec.namespace_of(&set));
        let selector = match (set.statefulset, set.deployment, set.daemonset, set.pods) {
            (Some(name), ..) => PodSelector::StatefulSet(name.value),
            (_, Some(name), ..) => PodSelector::Deployment(name.value),
            (_, _, Some(name), _) => PodSelector::DaemonSet(name.value),
            (.., Some(names)) => PodSelector::Names(names.value),
            // Validation ensures that there is a selector in this case.
            _ => PodSelector::Labels(set.selector.map(|at| at.value).unwrap_or_default()),
        };
        let group = group.map(String::from);
        let ports = ports.of_pod(&group.iter().cloned().collect(), None);
        let of_group = format!("{}/client", group.as_deref().unwrap_or_default());
        let preferred = [&of_group, "client", spec.ready.port.as_str()].into_iter();
        let preferred = preferred.filter_map(|name| ports.get(name));
        let ports = preferred.chain(ports.values()).copied().collect();
        PodSource {
            namespace,
            selector,
            group,
            container: set.container.or(spec.container.clone()),
            ports,
        }
    };
    PodSelection {
        sources: spec.pod_sets().into_iter().map(source).collect(),
        zone_label: spec.zone_label.clone(),
        zones: spec.zones.clone(),
        may_scale_to_zero: scenario.has_runbook(),
    }
}

pub(super) fn needs(scenario: &Scenario, spec: &Kubernetes, ports: &Ports) -> Needs {
    Needs {
        clients: match spec.clients {
            PodClients::Auto => ClientAccess::Auto,
            PodClients::Direct => ClientAccess::Direct,
            PodClients::PortForward => ClientAccess::Forward,
        },
        ports: ports.all().map(|(_, port)| port).collect(),
        entry_point: entry_point(scenario, spec),
        executes: scenario.runs_commands_in_nodes(),
        uses_relays: spec.service.is_some() && spec.agent_image.is_some(),
        judges_scaling: scenario.has_check("scaling"),
        controller_groups: scenario.controller_groups().map(|(_, group)| group).collect(),
        uses_zones: scenario.uses_zones(),
        loses_zones: loses_zones(scenario),
        kills_pods: scenario
            .all_faults()
            .any(|(_, fault)| matches!(fault.value, Spec::Kill(_) | Spec::DatacenterLoss(_))),
        shows_logs: scenario.shows_logs(),
        drains: scenario.all_faults().any(|(_, fault)| matches!(fault.value, Spec::Drain(_))),
        has_agent_image: spec.agent_image.is_some(),
        allows_descheduler: spec.allow_descheduler,
        secrets: super::secrets::used(scenario, spec),
        grace_period: spec.node_monitor_grace_period,
        leases: scenario
            .groups
            .iter()
            .filter_map(|(name, group)| match group.leader.as_deref()? {
                LeaderQuery::Lease(lease) => Some((name.clone(), lease.clone())),
                _ => None,
            })
            .collect(),
    }
}

/// Whether `redundancy` may have to judge nodes by their load, because the client cannot ask them.
pub(super) fn judges_load(scenario: &Scenario) -> bool {
    scenario.has_check("redundancy") && scenario.client().is_some_and(|one| one.http().is_some())
}

pub(super) fn loses_zones(scenario: &Scenario) -> bool {
    scenario.all_faults().any(|(_, fault)| matches!(fault.value, Spec::DatacenterLoss(_)))
}

fn entry_point(scenario: &Scenario, spec: &Kubernetes) -> Option<EntryRequest> {
    let text = spec.service.as_ref().or(spec.ingress.as_ref())?;
    let client = scenario.client()?.http()?;
    let (name, port) = text.split_once(':').map_or((text.as_str(), None), |(n, p)| (n, Some(p)));
    let (namespace, name) = NamespaceId::new(&spec.namespace).resolve(name);
    let host = client.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"));
    Some(EntryRequest {
        is_ingress: spec.ingress.is_some(),
        namespace,
        name: name.into(),
        port: port.map(String::from),
        host: host.map(|(_, value)| value.reveal().unwrap_or_default().into()),
        is_https: client.node_access()?.is_https,
    })
}
