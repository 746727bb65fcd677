//! `firedrill plan`: prints which faults a drill would inject, where and when, without running it.

use crate::cli::args::PlanArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::{CliError, runner};
use firedrill_report::plan_text::{self, Head, Row};
use firedrill_runner::consent::Programs;
use firedrill_runner::{InvalidScenario, Overrides, Prepared, traffic};
use firedrill_scenario::plan::PlannedFault;

pub fn plan(args: PlanArgs) -> Result<Exit, CliError> {
    let programs = Programs::allowed(args.allow_commands);
    let file = &args.scenario;
    let overrides = Overrides { is_preview: true, ..args.variation.overrides() };
    let prepared = runner().prepare(file, &overrides, &programs);
    let prepared =
        prepared.and_then(|mut prepared| match prepared.platform.clone().dry_run(&mut prepared) {
            Ok(()) => Ok(prepared),
            Err(errors) => Err(InvalidScenario::from_diagnostics(file, &errors)),
        });
    let Ok(prepared) = prepared.inspect_err(output::print_errors) else { return Ok(Exit::Invalid) };
    let text = if args.json {
        json(&prepared)?
    } else {
        let head = head(&prepared);
        let rows = rows(&prepared);
        plan_text::render(&head, &rows, terminal::stdout_colour())
    };
    terminal::data(&text)?;
    super::warnings::warn(&[&prepared]);
    Ok(Exit::Pass)
}

fn json(prepared: &Prepared) -> Result<String, CliError> {
    let text = serde_json::to_string_pretty(&prepared.plan);
    Ok(text.map_err(CliError::failed)? + "\n")
}

fn head(prepared: &Prepared) -> Head {
    let Prepared { file, scenario, plan, .. } = prepared;
    let nodes = plan.inventory.nodes().iter();
    Head {
        scenario: scenario.name.clone(),
        file: file.clone(),
        target: plan.target.clone(),
        seed: plan.seed,
        digest: plan.digest(),
        nodes: nodes.map(|n| (n.id.to_string(), n.zone.clone())).collect(),
        shaping: prepared.shaping.clone(),
        notes: [
            groups(prepared),
            super::run::confirm::on_demand(scenario).collect(),
            prepared.notes.clone(),
            traffic::notes(prepared),
        ]
        .concat(),
        load: plan.load,
        certain_faults: plan.open_end.map(|end| end.faults),
        real_traffic: scenario.workload.is_none() && scenario.tests.is_empty(),
        probes: scenario.probes.iter().map(|probe| probe.name.to_string()).collect(),
        checks: scenario.checks.iter().map(|c| c.scope().qualify(c.name())).collect(),
    }
}

fn rows(prepared: &Prepared) -> Vec<Row> {
    let row = |fault: &PlannedFault| Row {
        at: fault.at,
        until: fault.end(),
        fault: fault.fault.clone(),
        what: fault.gate.iter().fold(fault.what().into(), |what, gate| format!("{what} ({gate})")),
        line: fault.line,
    };
    prepared.plan.faults.iter().map(row).collect()
}

/// A line for each group, except for those that consist of a node with the same name.
fn groups(prepared: &Prepared) -> Vec<String> {
    let lines = prepared.scenario.members.iter().filter_map(|(name, nodes)| {
        let nodes = Vec::from_iter(nodes.iter().map(|node| node.as_str())).join(", ");
        (nodes != *name).then(|| format!("group {name}: {nodes}"))
    });
    lines.collect()
}
