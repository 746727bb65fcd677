//! Rewrites the addresses of a scenario that name a moved port of its Compose project.
//!
//! `notify`, `setup` and `teardown` keep their addresses, because they also run while the drill's copy does not exist.

use serde_json::Value;

use crate::Moves;
use firedrill_check::check::Spec;
use firedrill_core::secret::Secret;
use firedrill_scenario::fault::{Argv, Place};
use firedrill_scenario::{ClientSpec, Diagnostic, Scenario, Target};
use firedrill_target::provider::Prepared;

/// Whether a scenario can name addresses. If not, Compose need not read the project again.
pub(super) fn has_addresses(prepared: &Prepared) -> bool {
    let scenario = &prepared.scenario;
    let client = scenario.client().map(|client| &client.value);
    matches!(client, Some(ClientSpec::Http(http)) if http.to_nodes().is_none())
        || runs_programs(prepared)
        || !scenario.probes.is_empty()
        || scenario.checks.iter().any(|check| matches!(check.value, Spec::Alert(_)))
}

/// Whether the scenario has programs of the user that may connect to the system.
fn runs_programs(prepared: &Prepared) -> bool {
    let scenario = &prepared.scenario;
    matches!(scenario.client().map(|client| &client.value), Some(ClientSpec::Exec(_)))
        || scenario.probes.iter().any(|probe| probe.command.is_some())
        || scenario.checks.iter().any(|check| matches!(check.value, Spec::Exec(_)))
        || prepared.plan.faults.iter().any(|fault| fault.fault == "command")
}

/// Rewrites the addresses, and pins their ports. Fails if an address cannot follow its port.
pub(super) fn follow(prepared: &mut Prepared, mut moves: Moves) -> Result<(), Vec<Diagnostic>> {
    let followed = monitoring(&prepared.scenario, &moves);
    let followed = followed.and_then(|()| addresses(&mut prepared.scenario, &mut moves));
    let followed = followed.and_then(|()| faults(prepared, &mut moves));
    followed.map_err(|(place, why)| vec![prepared.scenario.sources.diagnose(place, why, None)])?;
    if let Some(conflict) = moves.first_conflict().filter(|_| runs_programs(prepared)) {
        prepared.notes.push(format!(
            "firedrill cannot see addresses in scripts and variables: the scenario's programs must \
             not use {conflict}"
        ));
    }
    if let Target::Docker(spec) = &mut prepared.scenario.target.value {
        spec.pinned_ports = moves.pinned;
    }
    Ok(())
}

/// Fails if a verdict or a guard would depend on metrics of the user's running project.
fn monitoring(scenario: &Scenario, moves: &Moves) -> Result<(), (Place, String)> {
    let guards = scenario.guards.iter().filter_map(|guard| guard.abort_when.probe.as_ref());
    let steady = scenario.steady_state.probes.iter().map(|steady| &steady.probe);
    let mut used: Vec<&String> = guards.chain(steady).map(|name| &name.value).collect();
    let mut servers = vec![];
    for check in &scenario.checks {
        match &check.value {
            Spec::Probe(probe) => used.push(&probe.name),
            Spec::Alert(alert) => {
                servers.extend(alert.prometheus.as_deref().map(|url| (check.place, "check", url)))
            }
            _ => {}
        }
    }
    let probes = scenario.probes.iter().filter(|probe| used.contains(&&probe.name.value));
    let probes = probes.filter_map(|probe| probe.prometheus.as_ref());
    servers.extend(probes.filter_map(|probe| Some((probe.place, "probe", probe.url.reveal()?))));
    servers.into_iter().try_for_each(|(place, what, url)| {
        moves.check_monitoring(url).map_err(|why| (place, format!("this {what} {why}")))
    })
}

fn addresses(scenario: &mut Scenario, moves: &mut Moves) -> Result<(), (Place, String)> {
    let at = |place: Place, what: &str| {
        let what = what.to_string();
        move |why: String| (place, format!("{what} {why}"))
    };
    for held in scenario.secrets().into_iter().filter(|held| !held.path.starts_with("notify.")) {
        let path = &held.path;
        let is_address =
            path.ends_with(".url") || path.ends_with(".proxy") || path.contains(".env.");
        let Some(old) = held.secret.reveal().filter(|_| is_address) else { continue };
        let new = moves.follow(old).map_err(at(held.place, path))?;
        match held.secret.reference() {
            _ if new == old => {}
            Some(_) => held.secret.resolve(new),
            None => *held.secret = Secret::literal(new),
        }
    }
    if let Some(client) = scenario.workload.as_mut().map(|workload| &mut workload.client)
        && let ClientSpec::Exec(exec) = &mut client.value
    {
        // firedrill cannot see where a program of the user connects to.
        if let Some(why) = moves.announced.clone() {
            return Err((client.place, why));
        }
        command(&mut exec.command, moves).map_err(at(client.place, "this client"))?;
        let env = exec.env.iter().filter_map(|(k, v)| Some(format!("{k}={}\n", v.reveal()?)));
        moves.check(&env.collect::<String>()).map_err(at(client.place, "this client"))?;
    }
    for probe in &mut scenario.probes {
        if let Some(tcp) = &mut probe.value.tcp {
            tcp.value.address = moves.follow(&tcp.address).map_err(at(tcp.place, "this probe"))?;
        }
        if let Some(own) = &mut probe.value.command {
            command(&mut own.value.run.value, moves).map_err(at(own.place, "this probe"))?;
        }
    }
    for check in &mut scenario.checks {
        // This program runs after the copy is removed, so its addresses cannot follow.
        if let Spec::Exec(exec) = &check.value {
            let line = exec.command.join(" ");
            let checked = moves.check_docker_command(&line).and_then(|()| moves.check(&line));
            checked.map_err(at(check.place, "this check"))?;
        }
        if let Spec::Alert(alert) = &mut check.value
            && let Some(url) = &mut alert.prometheus
        {
            *url = moves.follow(url).map_err(at(check.place, "this check"))?;
        }
    }
    Ok(())
}

/// Whether a command line runs a program in a container, where addresses have another meaning.
fn is_in_container(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    words.iter().any(|word| word.starts_with("docker")) && words.contains(&"exec")
}

fn command(argv: &mut Argv, moves: &mut Moves) -> Result<(), String> {
    moves.check_docker_command(&argv.join(" "))?;
    if is_in_container(&argv.join(" ")) {
        return Ok(());
    }
    let words: Vec<String> =
        argv.iter().map(|word| moves.follow(word)).collect::<Result<_, _>>()?;
    moves.check(&words.join(" "))?;
    *argv = words.try_into()?;
    Ok(())
}

/// Fails if the commands of a fault name a moved port. They are part of the plan, which must not depend on the ports.
fn faults(prepared: &Prepared, moves: &mut Moves) -> Result<(), (Place, String)> {
    for fault in prepared.plan.faults.iter().filter(|fault| fault.fault == "command") {
        let effect = serde_json::to_value(&fault.effect).unwrap_or_default();
        for line in command_lines(&effect) {
            let place = Place { line: fault.line, column: 1, width: 1, ..Place::default() };
            let refused = |why| (place, format!("this fault {why}"));
            moves.check_docker_command(&line).map_err(refused)?;
            if !is_in_container(&line) {
                moves.check(&line).map_err(refused)?;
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
        Value::Object(map) => map.values().flat_map(command_lines).collect(),
        _ => vec![],
    }
}
