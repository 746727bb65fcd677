//! Asks the user before a drill injects faults into a target that others may use.

use std::collections::BTreeMap;

use crate::cli::args::Verbosity;
use crate::cli::{CliError, terminal};
use firedrill_report::RunReport;
use firedrill_report::ask_text::{self, Impact};
use firedrill_runner::consent::Programs;
use firedrill_runner::{Prepared, not_run};
use firedrill_scenario::Target;

/// Whether to ask the user before a drill.
fn asks(yes: bool) -> bool {
    !yes && terminal::is_attended()
}

/// `run` runs the scenario's programs in any case. It asks about login programs only if it also asks before the drill.
pub fn programs(yes: bool) -> Programs {
    let ask = |description: &str| {
        terminal::say(&firedrill_report::plain(description));
        terminal::confirm("Run this program?")
    };
    if asks(yes) { Programs::asking(ask) } else { Programs::allowed(true) }
}

/// The report of a drill that the user declined.
pub fn declined(prepared: &Prepared) -> RunReport {
    not_run(prepared, "not run: the drill was not confirmed")
}

/// Shows which faults will affect targets that are not local, and asks for confirmation if a user can answer. Calls
/// `declined` before asking, so that the reports are correct even if the program is killed at the prompt.
pub fn to_drill(
    drills: &[&Prepared],
    yes: bool,
    verbosity: Verbosity,
    declined: impl FnOnce() -> Result<(), CliError>,
) -> Result<bool, CliError> {
    let asks = asks(yes);
    let shared: Vec<&&Prepared> =
        drills.iter().filter(|i| !matches!(i.scenario.target.value, Target::Local(_))).collect();
    if shared.is_empty() || !asks && verbosity.quiet {
        return Ok(true);
    }
    let mut all: Vec<Impact> = vec![];
    for prepared in shared {
        let at = all.iter().position(|summary| summary.file == prepared.file);
        let at = at.unwrap_or(all.len());
        if at == all.len() {
            all.push(summary(prepared));
        }
        all[at].runs += 1;
        for fault in &prepared.plan.faults {
            *all[at].faults.entry(fault.fault.clone()).or_default() += 1;
        }
    }
    terminal::say(ask_text::render(&all).trim_end());
    if !asks {
        return Ok(true);
    }
    declined()?;
    let question = if drills.len() > 1 { "Run these drills?" } else { "Run this drill?" };
    let agreed = terminal::confirm(question);
    if !agreed {
        terminal::say("nothing was changed");
    }
    Ok(agreed)
}

/// Summarises a scenario's faults for the question. The caller counts the runs.
fn summary(prepared: &Prepared) -> Impact {
    Impact {
        scenario: prepared.scenario.name.clone(),
        file: prepared.file.clone(),
        runs: 0,
        place: prepared.platform.describe(),
        nodes: prepared.plan.inventory.nodes().iter().map(|node| node.id.to_string()).collect(),
        faults: BTreeMap::new(),
        notes: prepared.notes.clone(),
    }
}
