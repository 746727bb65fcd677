//! Asks the user before a drill injects faults into a target that others may use.

use std::collections::BTreeMap;
use std::path::Path;

use super::args::Verbosity;
use super::consent::asks;
use super::prepared::Input;
use super::{CliError, cluster, containers, terminal};
use firedrill_report::ask_text::{self, Struck};
use firedrill_scenario::Target;

/// Shows which faults will affect targets that are not local, and asks for confirmation if a user can answer. Calls
/// `declined` before asking, so that the reports are correct even if the program is killed at the prompt.
pub(super) fn to_drill(
    inputs: &[&Input],
    yes: bool,
    verbosity: Verbosity,
    declined: impl FnOnce() -> Result<(), CliError>,
) -> Result<bool, CliError> {
    let asks = asks(yes);
    let shared: Vec<&&Input> =
        inputs.iter().filter(|i| !matches!(i.scenario.target.value, Target::Local(_))).collect();
    if shared.is_empty() || !asks && verbosity.quiet {
        return Ok(true);
    }
    let mut all: Vec<Struck> = vec![];
    for input in shared {
        let at = all.iter().position(|struck| struck.file == input.file);
        let at = at.unwrap_or(all.len());
        if at == all.len() {
            all.push(struck(input)?);
        }
        all[at].runs += 1;
        for fault in &input.plan.faults {
            *all[at].faults.entry(fault.fault.clone()).or_default() += 1;
        }
    }
    terminal::say(ask_text::render(&all).trim_end());
    if !asks {
        return Ok(true);
    }
    declined()?;
    let question = if inputs.len() > 1 { "Run these drills?" } else { "Run this drill?" };
    let agreed = terminal::confirm(question);
    if !agreed {
        terminal::say("nothing was changed");
    }
    Ok(agreed)
}

/// Summarises a scenario's faults for the question. The caller counts the runs.
fn struck(input: &Input) -> Result<Struck, CliError> {
    let file = Path::new(&input.file);
    let place = match &input.scenario.target.value {
        Target::Local(_) => "this machine".to_string(),
        Target::Docker(spec) => containers::described(spec, file)?,
        Target::Kubernetes(spec) => format!("Kubernetes {}", cluster::described(spec, file)),
    };
    Ok(Struck {
        scenario: input.scenario.name.clone(),
        file: input.file.clone(),
        runs: 0,
        place,
        nodes: input.plan.inventory.nodes().iter().map(|node| node.id.to_string()).collect(),
        faults: BTreeMap::new(),
        notes: input.notes.clone(),
    })
}
