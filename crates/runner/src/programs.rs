//! Finds the external programs that a scenario needs. Images that `firedrill image` builds contain only firedrill,
//! not even a shell.

use std::path::Path;

use firedrill_judge as check;
use firedrill_scenario::fault::{At, Place, Spec};
use firedrill_scenario::{ClientSpec, LeaderQuery, NodeCommands, Scenario, Target};

/// The first external program that the scenario needs: its position and a description.
pub fn first(scenario: &Scenario) -> Option<(Place, String)> {
    let required = scenario.requires.iter().map(|at| (at.place, format!("it requires `{at}`")));
    let node_commands = match &scenario.target.value {
        Target::Kubernetes(pods) if pods.node_commands != NodeCommands::default() => {
            Some((scenario.target.place, "its `node_commands` are programs".to_string()))
        }
        _ => None,
    };
    let clients = scenario.all_clients().filter(|(_, c)| matches!(c.value, ClientSpec::Exec(_)));
    let client = clients.map(|(_, client)| (client.place, "its client is a program".to_string()));
    let queries = scenario.groups.values().filter_map(|group| match group.leader.as_ref()? {
        At { value: LeaderQuery::Command(argv), place } => Some((*place, argv)),
        _ => None,
    });
    let mut commands = scenario.all_commands();
    commands
        .extend(scenario.setup.iter().chain(&scenario.teardown).flat_map(|step| step.commands()));
    commands.retain(|command| command.nodes.is_none());
    let hooks = commands.iter().map(|command| (command.run.place, &command.run.value));
    let hooks =
        hooks.chain(queries).map(|(place, argv)| (place, format!("it runs `{}`", argv.join(" "))));
    let faults = scenario
        .all_faults()
        .filter(|(_, fault)| matches!(&fault.value, Spec::Command(it) if it.inside.is_none()));
    let faults =
        faults.map(|(place, fault)| (fault.place.or(place), "this fault is a program".to_string()));
    let checks = scenario.record_checks();
    let checks = checks.filter(|check| matches!(check.value, check::Spec::Exec(_)));
    let checks = checks.map(|check| (check.place, "this check is a program".to_string()));
    let probes = scenario.probes.iter().filter_map(|probe| probe.command.as_ref());
    let probes = probes.map(|probe| (probe.place, "this probe is a program".to_string()));
    let rates = scenario.workload.iter().filter_map(|workload| workload.rate.file.as_ref());
    let authorities = scenario.dependencies.values().filter(|one| one.is_decrypted());
    let authorities = authorities.map(|one| (one.place, "it reads an authority".to_string()));
    let all = required
        .chain(authorities)
        .chain(rates.map(|rates| (rates.file.place, format!("it reads `{}`", rates.file.value))))
        .chain(node_commands)
        .chain(probes)
        .chain(client)
        .chain(hooks)
        .chain(faults)
        .chain(checks);
    all.min_by_key(|(place, _)| *place)
}

pub(crate) fn is_installed(program: &str) -> bool {
    if program.contains('/') {
        Path::new(program).exists()
    } else {
        std::env::var_os("PATH")
            .is_some_and(|path| std::env::split_paths(&path).any(|p| p.join(program).is_file()))
    }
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
