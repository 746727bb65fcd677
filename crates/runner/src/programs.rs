//! Finds the external programs that a scenario needs. Images that `firedrill image` builds contain only firedrill,
//! not even a shell.

use std::path::Path;

use firedrill_judge as check;
use firedrill_scenario::fault::{At, Place, Spec};
use firedrill_scenario::{ClientSpec, LeaderQuery, NodeCommands, Scenario, Target};

/// The first external program or file that the scenario needs: its position and a description.
pub fn first(scenario: &Scenario) -> Option<(Place, String)> {
    let mut needs: Vec<(Place, String)> = vec![];
    for program in &scenario.requires {
        needs.push((program.place, format!("it requires `{program}`")));
    }
    for dependency in scenario.dependencies.values() {
        if dependency.is_decrypted() {
            needs.push((dependency.place, "it reads an authority".into()));
        }
    }
    if let Some(workload) = &scenario.workload
        && let Some(rates) = &workload.rate.file
    {
        needs.push((rates.file.place, format!("it reads `{}`", rates.file.value)));
    }
    if let Target::Kubernetes(pods) = &scenario.target.value
        && pods.node_commands != NodeCommands::default()
    {
        needs.push((scenario.target.place, "its `node_commands` are programs".into()));
    }
    for probe in &scenario.probes {
        if let Some(command) = &probe.command {
            needs.push((command.place, "this probe is a program".into()));
        }
    }
    for (_, client) in scenario.all_clients() {
        if matches!(client.value, ClientSpec::Exec(_)) {
            needs.push((client.place, "its client is a program".into()));
        }
    }
    for (place, command) in local_commands(scenario) {
        needs.push((place, format!("it runs `{command}`")));
    }
    for (place, fault) in scenario.all_faults() {
        if matches!(&fault.value, Spec::Command(command) if command.inside.is_none()) {
            needs.push((fault.place.or(place), "this fault is a program".into()));
        }
    }
    for check in &scenario.checks {
        if matches!(check.value, check::Spec::Exec(_)) {
            needs.push((check.place, "this check is a program".into()));
        }
    }
    needs.into_iter().min_by_key(|(place, _)| *place)
}

/// The command lines of the steps and leader queries that do not run in a node.
fn local_commands(scenario: &Scenario) -> Vec<(Place, String)> {
    let mut commands = scenario.all_commands();
    for step in scenario.setup.iter().chain(&scenario.teardown) {
        commands.extend(step.commands());
    }
    let mut lines = vec![];
    for command in commands {
        if command.nodes.is_none() {
            lines.push((command.run.place, command.run.value.join(" ")));
        }
    }
    for group in scenario.groups.values() {
        if let Some(At { value: LeaderQuery::Command(argv), place }) = &group.leader {
            lines.push((*place, argv.join(" ")));
        }
    }
    lines
}

pub(crate) fn is_installed(program: &str) -> bool {
    if program.contains('/') { Path::new(program).exists() } else { which::which(program).is_ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BARE: &str = "name: x
target: {kubernetes: {selector: app=etcd}}
workload: {client: etcd, model: register, rate: 1/s}
faults: [{at: 1s, for: 1s, inject: {kill: {nodes: one}}}]
checks: [lost-writes]
";

    fn found(text: &str) -> Option<(u32, String)> {
        let scenario = Scenario::parse("s.yaml", text, &[]).unwrap();
        first(&scenario).map(|(place, what)| (place.line, what))
    }

    #[test]
    fn external_programs_are_found_with_their_line() {
        assert_eq!(found(BARE), None);
        let commands = "app=etcd, node_commands: {kill: [a], start: [b]}";
        let fault = "{command: {inject: [a], prove: [b], heal: [c]}}";
        for (line, from, to, what) in [
            (2, "app=etcd", commands, "node_commands"),
            (3, "client: etcd", "client: {exec: {command: [a]}}", "client"),
            (4, "{kill: {nodes: one}}", fault, "fault"),
            (5, "lost-writes", "{exec: {command: [a]}}", "check"),
            (6, "[lost-writes]\n", "[lost-writes]\nsetup: [{run: [a, b]}]\n", "`a b`"),
            (6, "[lost-writes]\n", "[lost-writes]\nteardown: [{run: [a, b]}]\n", "`a b`"),
            (6, "[lost-writes]\n", "[lost-writes]\nrequires: [a]\n", "`a`"),
        ] {
            let (at, description) = found(&BARE.replace(from, to)).unwrap();
            assert!(at == line && description.contains(what), "{to}: line {at}: {description}");
        }
    }
}
