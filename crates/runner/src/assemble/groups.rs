//! Creates the options of a scenario's groups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::{DriverOptions, make_driver, tls_config};
use crate::drill::groups::{Group, GroupClient, LeaderQuery};
use firedrill_judge::{Scope, Spec};
use firedrill_platform::provider::Prepared;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::ClientFamily;
use firedrill_scenario::{self as scenario, ClientSpec, Scenario};
use firedrill_workload::Model;

/// The time limit of an operation of a group's client.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The embedded store does not separate the data of its clients, so markers need a key that no workload reaches.
const STORE_KEY: u32 = u32::MAX;

/// The options of all groups.
pub(super) fn options(prepared: &Prepared, run: &str) -> Vec<Arc<Group>> {
    let Prepared { scenario, plan, .. } = prepared;
    let selections = scenario.runbook_steps().flat_map(|(.., step)| step.selections());
    let of_steps = selections.flat_map(|nodes| nodes.leaders());
    let leaders: BTreeSet<String> =
        plan.faults.iter().flat_map(|f| f.leaders()).chain(of_steps).flatten().collect();
    let group = |(name, nodes): (&String, &Vec<_>)| {
        let settings = scenario.groups.get(name).map(|at| at.value.clone()).unwrap_or_default();
        let scope = Scope::Group(name.clone());
        let mut checks = scenario.checks.iter().filter(|check| check.scope() == scope);
        Arc::new(Group {
            name: name.clone(),
            nodes: nodes.clone(),
            port: scenario.group_port(name),
            client: settings.client.map(|spec| client(spec.value, format!("{run}-{name}"))),
            leader: settings.leader.map(|query| leader(query.value, scenario.leader_port(name))),
            needs_leader: leaders.contains(name),
            redundancy: redundancy(scenario, Some(name)),
            convergence: checks.any(|check| matches!(check.value, Spec::Convergence(_))),
        })
    };
    scenario.members.iter().map(group).collect()
}

fn client(spec: ClientSpec, run: String) -> GroupClient {
    let name = spec.name();
    let key = if spec == ClientSpec::Store { STORE_KEY } else { 0 };
    let prepare_writes =
        matches!(spec.family(), ClientFamily::Sql | ClientFamily::Web | ClientFamily::Broker);
    let has_password = match &spec {
        ClientSpec::Postgres(client) => client.password.is_some(),
        ClientSpec::Mysql(client) => client.password.is_some(),
        _ => false,
    };
    let options = DriverOptions {
        users: None,
        model: Model::Set,
        keys: 1,
        timeout: TIMEOUT,
        resends: false,
        has_labels: false,
        run,
    };
    GroupClient { name, driver: make_driver(spec, options), prepare_writes, has_password, key }
}

fn leader(query: scenario::LeaderQuery, port: String) -> LeaderQuery {
    match query {
        scenario::LeaderQuery::Command(argv) => LeaderQuery::Command(argv.into()),
        scenario::LeaderQuery::Label(selector) => LeaderQuery::Label(selector),
        scenario::LeaderQuery::Lease(name) => LeaderQuery::Lease(name),
        scenario::LeaderQuery::Http(request) => {
            LeaderQuery::Http { path: request.path.value, port, tls: request.tls.map(tls_config) }
        }
    }
}

/// How long members may take to rejoin after a heal: the maximum of the `redundancy` checks that the client of a group
/// serves, or with `None`, the client of the workload.
pub(super) fn redundancy(scenario: &Scenario, group: Option<&str>) -> Option<Duration> {
    let has_client = |name: &String| scenario.groups.get(name).is_some_and(|g| g.client.is_some());
    let within = scenario.checks.iter().filter_map(|check| {
        let scope = check.scope();
        let server = match &scope {
            Scope::Group(name) if has_client(name) => Some(name.as_str()),
            Scope::Group(_) if !knows_members(scenario) => return None,
            _ => None,
        };
        match &check.value {
            Spec::Redundancy(spec) if server == group => Some(spec.within.0),
            _ => None,
        }
    });
    within.max()
}

fn knows_members(scenario: &Scenario) -> bool {
    scenario.client().is_some_and(|client| client.knows_members())
}

/// The nodes that no client polls, each with the time in which it must carry load again after a heal.
pub(super) fn redundancy_by_load(scenario: &Scenario) -> Vec<(NodeId, Duration)> {
    let has_client = |name: &String| scenario.groups.get(name).is_some_and(|g| g.client.is_some());
    let checks = scenario.checks.iter().filter_map(|check| match (&check.scope(), &check.value) {
        (Scope::Group(name), Spec::Redundancy(spec))
            if !has_client(name) && !knows_members(scenario) =>
        {
            Some(scenario.members.get(name)?.iter().map(|node| (node.clone(), spec.within.0)))
        }
        _ => None,
    });
    checks.flatten().collect()
}

/// The groups whose sizes a drill records, and the checks that need them.
pub(super) fn scaling(scenario: &Scenario) -> crate::drill::scaling::Options {
    let checks: Vec<_> = scenario.scaling_checks().map(|(_, check)| check.clone()).collect();
    let named = scenario.members.keys().chain(checks.iter().map(|check| &check.group));
    let mut groups: Vec<_> =
        named.cloned().collect::<std::collections::BTreeSet<_>>().into_iter().collect();
    if groups.is_empty() {
        groups.push(firedrill_record::history::scaling::ALL_NODES.into());
    }
    groups.retain(|_| scenario.observes_sizes());
    crate::drill::scaling::Options { groups, checks }
}
