//! Rewrites the addresses of a scenario that name a moved port of its Compose project.
//!
//! `notify`, `setup` and `teardown` keep their addresses, because they also run while the drill's copy does not exist.

use serde_json::Value;

use crate::compose::address_changes::AddressChanges;
use crate::error::{AddressError, ScenarioConflict};
use firedrill_core::secret::Secret;
use firedrill_judge::Spec;
use firedrill_platform::provider::Prepared;
use firedrill_scenario::fault::{Argv, Place, StepKind};
use firedrill_scenario::{ClientSpec, Diagnostic, LeaderQuery, Scenario, Target, clients_mut};

/// A conflict, and its place in the scenario.
type Located = (Place, Box<ScenarioConflict>);

fn at(place: Place, subject: &str) -> impl Fn(AddressError) -> Located {
    move |source| (place, ScenarioConflict::Address { subject: subject.into(), source }.into())
}

/// Whether a scenario can name addresses.
pub(super) fn has_addresses(prepared: &Prepared) -> bool {
    let scenario = &prepared.scenario;
    let client = scenario.client().and_then(|client| client.http());
    client.is_some_and(|http| {
        http.node_access().is_none()
            || http.all_requests().any(|(_, request)| request.url.is_some())
    }) || runs_programs(prepared)
        || !scenario.probes.is_empty()
        || scenario.checks.iter().any(|check| matches!(check.value, Spec::Alert(_)))
}

/// Whether the scenario has programs of the user that may connect to the system.
fn runs_programs(prepared: &Prepared) -> bool {
    let scenario = &prepared.scenario;
    scenario.all_clients().any(|(_, client)| matches!(client.value, ClientSpec::Exec(_)))
        || scenario
            .groups
            .values()
            .any(|g| matches!(g.leader.as_deref(), Some(LeaderQuery::Command(_))))
        || scenario.initialize_and_invariants().iter().any(|command| command.nodes.is_none())
        || scenario.tests.iter().any(|test| test.nodes.is_none())
        || scenario.probes.iter().any(|probe| probe.command.is_some())
        || scenario.checks.iter().any(|check| matches!(check.value, Spec::Exec(_)))
        || prepared.plan.faults.iter().any(|fault| fault.kind().is_command())
}

/// Rewrites the addresses, and pins their ports. Fails if an address cannot follow its port.
pub(super) fn follow(
    prepared: &mut Prepared,
    changes: &mut AddressChanges,
) -> Result<(), Vec<Diagnostic>> {
    let result = check_monitoring(&prepared.scenario, changes);
    let result = result.and_then(|()| rewrite_addresses(&mut prepared.scenario, changes));
    let result = result.and_then(|()| check_faults(prepared, changes));
    result.map_err(|(place, conflict)| {
        vec![prepared.scenario.sources.diagnose(place, conflict.to_string(), None)]
    })?;
    if let Some(conflict) = changes.first_conflict()
        && runs_programs(prepared)
    {
        prepared.notes.push(format!(
            "firedrill cannot see addresses in scripts and variables: the scenario's programs must \
             not use {conflict}"
        ));
    }
    if let Target::Docker(spec) = &mut prepared.scenario.target.value {
        spec.pinned_ports.clone_from(&changes.pinned);
    }
    Ok(())
}

/// Fails if a verdict or a guard would depend on metrics of the user's running project.
fn check_monitoring(scenario: &Scenario, changes: &AddressChanges) -> Result<(), Located> {
    let guards = scenario.guards.iter().filter_map(|guard| guard.abort_when.probe.as_ref());
    let steady = scenario.steady_state.probes.iter().map(|steady| &steady.probe);
    let mut used: Vec<&String> = guards.chain(steady).map(|name| &name.value).collect();
    let mut servers = vec![];
    for check in &scenario.checks {
        match &check.value {
            Spec::Probe(probe) => used.push(&probe.name),
            Spec::Alert(alert) => servers
                .extend(alert.prometheus.as_deref().map(|url| (check.place, "this check", url))),
            _ => {}
        }
    }
    let probes = scenario.probes.iter().filter(|probe| used.contains(&&probe.name.value));
    let probes = probes.filter_map(|probe| probe.prometheus.as_ref());
    servers
        .extend(probes.filter_map(|probe| Some((probe.place, "this probe", probe.url.reveal()?))));
    servers.into_iter().try_for_each(|(place, subject, url)| {
        changes.check_monitoring(url).map_err(at(place, subject))
    })
}

/// Rewrites the addresses in all parts of a scenario that connect to the drill's copy. Stops at the first conflict.
fn rewrite_addresses(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    rewrite_secrets(scenario, changes)?;
    rewrite_commands(scenario, changes)?;
    rewrite_clients(scenario, changes)?;
    rewrite_probes(scenario, changes)?;
    rewrite_checks(scenario, changes)
}

/// Returns the places of the variables of steps that keep their addresses. Only `initialize` and tests that run outside
/// of the nodes follow the ports.
fn unchanged_variables(scenario: &Scenario) -> Vec<Place> {
    let mut places = vec![];
    for (kind, step) in scenario.steps() {
        let follows_ports =
            step.nodes.is_none() && matches!(kind, StepKind::Initialize | StepKind::Test);
        if !follows_ports {
            places.extend(step.env.values().map(|value| value.place));
        }
    }
    places
}

/// Rewrites URLs, proxies and variables, which a scenario holds as secrets.
fn rewrite_secrets(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    let unchanged = unchanged_variables(scenario);
    for located in scenario.secrets() {
        if located.path.starts_with("notify.") || unchanged.contains(&located.place) {
            continue;
        }
        let path = &located.path;
        let is_address =
            path.ends_with(".url") || path.ends_with(".proxy") || path.contains(".env.");
        if !is_address {
            continue;
        }
        let Some(old) = located.secret.reveal() else { continue };
        let new = changes.follow(old).map_err(at(located.place, path))?;
        if new == old {
            continue;
        }
        if located.secret.reference().is_some() {
            located.secret.resolve(new);
        } else {
            *located.secret = Secret::literal(new);
        }
    }
    Ok(())
}

/// Rewrites the commands of `initialize`, tests and invariants that run outside of the nodes, and the leader queries.
fn rewrite_commands(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    let of_steps = scenario
        .initialize
        .iter_mut()
        .chain(&mut scenario.tests)
        .filter(|step| step.nodes.is_none())
        .flat_map(|step| step.value.run.iter_mut().chain(&mut step.value.until));
    let of_invariants = scenario
        .invariants
        .iter_mut()
        .map(|invariant| &mut invariant.command)
        .filter(|command| command.nodes.is_none())
        .map(|command| &mut command.run);
    for run in of_steps.chain(of_invariants) {
        rewrite_command(&mut run.value, changes).map_err(at(run.place, "this command"))?;
    }
    for query in scenario.groups.values_mut().filter_map(|group| group.value.leader.as_mut()) {
        if let LeaderQuery::Command(argv) = &mut query.value {
            rewrite_command(argv, changes).map_err(at(query.place, "this command"))?;
        }
    }
    Ok(())
}

/// Rewrites the commands of `exec` clients, and checks their variables.
fn rewrite_clients(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    for (_, client) in clients_mut(&mut scenario.workload, &mut scenario.groups) {
        let ClientSpec::Exec(exec) = &mut client.value else { continue };
        // firedrill cannot see where a program of the user connects to.
        if let Some(conflict) = changes.announced.clone() {
            return Err((client.place, ScenarioConflict::Announced(conflict).into()));
        }
        rewrite_command(&mut exec.command, changes).map_err(at(client.place, "this client"))?;
        let env = exec.env.iter().filter_map(|(k, v)| Some(format!("{k}={}\n", v.reveal()?)));
        changes.check(&env.collect::<String>()).map_err(at(client.place, "this client"))?;
    }
    Ok(())
}

/// Rewrites the addresses of TCP probes, and the commands of probes.
fn rewrite_probes(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    for probe in &mut scenario.probes {
        if let Some(tcp) = &mut probe.value.tcp {
            tcp.value.address =
                changes.follow(&tcp.address).map_err(at(tcp.place, "this probe"))?;
        }
        if let Some(probe_command) = &mut probe.value.command {
            rewrite_command(&mut probe_command.value.run.value, changes)
                .map_err(at(probe_command.place, "this probe"))?;
        }
    }
    Ok(())
}

/// Rewrites the servers of `alert` checks. Fails if the command of an `exec` check names a moved port.
fn rewrite_checks(scenario: &mut Scenario, changes: &mut AddressChanges) -> Result<(), Located> {
    for check in &mut scenario.checks {
        // This program runs after the copy is removed, so its addresses cannot follow.
        if let Spec::Exec(exec) = &check.value {
            let line = exec.command.join(" ");
            changes.check_docker_command(&line).map_err(at(check.place, "this check"))?;
            changes.check(&line).map_err(at(check.place, "this check"))?;
        }
        if let Spec::Alert(alert) = &mut check.value
            && let Some(url) = &mut alert.prometheus
        {
            *url = changes.follow(url).map_err(at(check.place, "this check"))?;
        }
    }
    Ok(())
}

/// Whether a command line runs a program in a container, where addresses have another meaning.
fn is_in_container(line: &str) -> bool {
    let arguments: Vec<&str> = line.split_whitespace().collect();
    arguments.iter().any(|argument| argument.starts_with("docker")) && arguments.contains(&"exec")
}

fn rewrite_command(argv: &mut Argv, changes: &mut AddressChanges) -> Result<(), AddressError> {
    changes.check_docker_command(&argv.join(" "))?;
    if is_in_container(&argv.join(" ")) {
        return Ok(());
    }
    let arguments: Vec<String> =
        argv.iter().map(|argument| changes.follow(argument)).collect::<Result<_, _>>()?;
    changes.check(&arguments.join(" "))?;
    *argv = Argv::try_from(arguments)
        .map_err(|e| AddressError::InvalidCommand { message: e.to_string() })?;
    Ok(())
}

/// Fails if the commands of a fault name a moved port. They are part of the plan, which must not depend on the ports.
fn check_faults(prepared: &Prepared, changes: &mut AddressChanges) -> Result<(), Located> {
    for fault in prepared.plan.faults.iter().filter(|fault| fault.kind().is_command()) {
        let effect = serde_json::to_value(&fault.effect).unwrap_or_default();
        for line in command_lines(&effect) {
            let place = Place { line: fault.line, column: 1, width: 1, ..Place::default() };

            changes.check_docker_command(&line).map_err(at(place, "this fault"))?;
            if !is_in_container(&line) {
                changes.check(&line).map_err(at(place, "this fault"))?;
            }
        }
    }
    Ok(())
}

/// Joins each list of texts in a value.
fn command_lines(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) if items.iter().all(Value::is_string) => {
            vec![items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")]
        }
        Value::Array(items) => items.iter().flat_map(command_lines).collect(),
        // Addresses have another meaning in a container.
        Value::Object(map) if map.contains_key("inside") || map.contains_key("in") => vec![],
        Value::Object(map) => map.values().flat_map(command_lines).collect(),
        _ => vec![],
    }
}
