//! Asks the user before a drill injects faults into a target that others may use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::cli::args::Verbosity;
use crate::cli::args::steering::PermitArgs;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_report::RunReport;
use firedrill_report::ask_text::{self, Impact};
use firedrill_runner::consent::Programs;
use firedrill_runner::shared::HandoverRules;
use firedrill_runner::{InvalidScenario, Overrides, Prepared, not_run};
use firedrill_scenario::GuardSpec;
use firedrill_scenario::plan::{self, PlannedFault};
use firedrill_text::quantity::Span;

const NO_TERMINAL: &str = "error: firedrill has not started this system, and has no terminal to \
                           ask on; nothing was changed. To confirm, add --yes";

/// Where the consent to a drill comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consent {
    /// It is given, or not needed.
    Given,
    /// The user has to answer.
    Ask,
    /// It is needed, but no user can answer.
    Missing,
}

impl Consent {
    /// For a drill of a system that firedrill has not started.
    pub fn for_running_system(yes: bool) -> Consent {
        if yes || terminal::in_ci() {
            Consent::Given
        } else if terminal::can_ask() {
            Consent::Ask
        } else {
            Consent::Missing
        }
    }

    /// For a drill of a system of its own, where the question is only a courtesy to a user at the terminal.
    pub fn for_own_system(yes: bool) -> Consent {
        if !yes && terminal::is_attended() { Consent::Ask } else { Consent::Given }
    }
}

/// `run` runs the scenario's programs in any case. It asks about login programs only if it also asks before the drill.
pub fn programs(yes: bool) -> Programs {
    let ask = |description: &str| {
        terminal::confirm(&firedrill_report::plain(description), "Run this program?")
    };
    match Consent::for_running_system(yes) {
        Consent::Ask => Programs::asking(ask),
        Consent::Given | Consent::Missing => Programs::allowed(true),
    }
}

/// Brings back the scenario's nodes that dead drills have removed. Asks first if `run` asks before the drill.
pub fn restore_nodes(
    file: &Path,
    overrides: &Overrides,
    programs: &Programs,
    permit: &PermitArgs,
    yes: bool,
) -> Result<(), InvalidScenario> {
    let confirm: fn(&str) -> bool = match Consent::for_running_system(yes) {
        Consent::Given => |_| true,
        Consent::Ask => |description| terminal::confirm(description, "Revert that first?"),
        Consent::Missing => |description| {
            terminal::say(&format!("{description}\n{NO_TERMINAL}"));
            false
        },
    };
    let rules = HandoverRules {
        ignores_calendar: permit.override_reason.is_some(),
        wait: permit.wait.unwrap_or_default(),
        confirm,
    };
    crate::cli::runner().restore_nodes(file, overrides, programs, rules)
}

/// Fails if a step of the drill waits for a person.
pub fn needs_nobody(prepared: &Prepared) -> Result<(), CliError> {
    match prepared.scenario.waits_for_person() {
        Some(field) => Err(UsageError::NobodyConfirms(prepared.file.clone(), field).into()),
        None => Ok(()),
    }
}

/// The report of a drill that the user declined.
pub fn declined(prepared: &Prepared) -> RunReport {
    not_run(prepared, "not run: the drill was not confirmed")
}

/// Shows which faults will affect more than local nodes, and asks for confirmation if a user can answer. Calls
/// `declined` before asking, so that the reports are correct even if the program is killed at the prompt. False: the
/// user has declined, or a running system needs a consent that no user can give.
///
/// `until`: what ends the drills, if their plans do not.
pub fn to_drill(
    drills: &[&Prepared],
    until: Option<&str>,
    yes: bool,
    verbosity: Verbosity,
    declined: impl FnOnce() -> Result<(), CliError>,
) -> Result<bool, CliError> {
    let consent = if drills.iter().all(|drill| drill.scenario.target.is_created()) {
        Consent::for_own_system(yes)
    } else {
        Consent::for_running_system(yes)
    };
    let is_shared = |Prepared { scenario, .. }: &Prepared| {
        scenario.target.kind() != firedrill_scenario::TargetKind::Local
            || !scenario.describe_outside_calls().is_empty()
    };
    let shared: Vec<&&Prepared> = drills.iter().filter(|drill| is_shared(drill)).collect();
    if shared.is_empty() || consent == Consent::Given && verbosity.quiet {
        return Ok(true);
    }
    let mut all: Vec<Impact> = vec![];
    for prepared in shared {
        let at = all.iter().position(|summary| summary.file == prepared.file);
        let at = at.unwrap_or(all.len());
        if at == all.len() {
            all.push(summary(prepared, until));
        }
        all[at].runs += 1;
        for fault in &prepared.plan.faults {
            *all[at].faults.entry(fault.fault.clone()).or_default() += 1;
        }
    }
    let description = ask_text::render(&all).trim_end().to_string();
    if consent == Consent::Given {
        terminal::say(&description);
        return Ok(true);
    }
    declined()?;
    if consent == Consent::Missing {
        terminal::say(&format!("{description}\n{NO_TERMINAL}"));
        return Ok(false);
    }
    let question = if drills.len() > 1 { "Run these drills?" } else { "Run this drill?" };
    let agreed = terminal::confirm(&description, question);
    if !agreed {
        terminal::say("nothing was changed");
    }
    Ok(agreed)
}

/// Summarises a scenario's faults for the question. The caller counts the runs. `until`: see [`to_drill`].
fn summary(prepared: &Prepared, until: Option<&str>) -> Impact {
    let Prepared { scenario, plan, .. } = prepared;
    let certain = plan.certain_faults();
    let mut victims: Vec<_> =
        certain.iter().map(|fault| describe_planned(fault, until.is_some())).collect();
    let repeated: BTreeSet<_> =
        plan.faults[certain.len()..].iter().map(PlannedFault::what).collect();
    for what in repeated {
        victims.push(format!("{what}: again and again while the tests run"));
    }
    victims.extend(on_demand(prepared));
    Impact {
        scenario: scenario.name.clone(),
        file: prepared.file.clone(),
        runs: 0,
        place: prepared.platform.describe(),
        nodes: plan.inventory.nodes().iter().map(|node| node.id.to_string()).collect(),
        faults: BTreeMap::new(),
        has_open_end: certain.len() < plan.faults.len(),
        victims,
        duration: describe_duration(prepared, until),
        guards: scenario.guards.iter().map(describe_guard).collect(),
        notes: prepared.notes.clone(),
    }
}

/// Describes a fault with its start and its length. `may_end_early`: the drill can end before its plan does.
fn describe_planned(fault: &PlannedFault, may_end_early: bool) -> String {
    let what = fault.what();
    let start = match &fault.gate {
        Some(gate) => gate.to_string(),
        None => format!("at {}", Span(fault.at)),
    };
    if !fault.kind().has_heal() {
        return format!("{what}: {start}");
    }
    let at_most = if may_end_early { "at most " } else { "" };
    format!("{what}: {start}, for {at_most}{}", Span(fault.length))
}

/// Describes how long a drill takes.
fn describe_duration(Prepared { scenario, plan, .. }: &Prepared, until: Option<&str>) -> String {
    if let Some(until) = until {
        return format!("until {until}");
    }
    if scenario.ends_with_tests() {
        return format!("until the tests have ended, which may take {}", scenario.longest_test());
    }
    let has_gates = plan.faults.iter().any(|fault| fault.gate.is_some());
    let waits = if has_gates { ", and the waits" } else { "" };
    let steps = if scenario.has_runbook() { ", and the steps" } else { "" };
    format!("{}{waits}{steps}", Span(plan.load))
}

/// Describes each fault on demand, and those that people may improvise.
pub fn on_demand(prepared: &Prepared) -> Vec<String> {
    let scenario = &prepared.scenario;
    let mut lines = vec![];
    for fault in &scenario.on_demand {
        let what = plan::describe(&fault.inject.value);
        let length = fault.length.unwrap_or(scenario.max_hold);
        lines.push(format!("{what}: on demand as {}, for at most {length}", fault.name));
    }
    let names: Vec<&str> = prepared.improvisable().iter().map(|form| form.name).collect();
    if !names.is_empty() {
        let longest = scenario.max_hold;
        lines.push(format!("{}: improvised, on any node, for at most {longest}", names.join(", ")));
    }
    lines
}

/// Describes the condition of a guard.
pub fn describe_guard(GuardSpec { abort_when: guard, .. }: &GuardSpec) -> String {
    let subject = guard
        .probe
        .as_ref()
        .map_or("availability".into(), |probe| format!("probe {}", probe.value));
    let below = guard
        .availability
        .map(|limit| limit.to_string())
        .or(guard.below.map(|limit| limit.to_string()));
    let limits = [
        below.map(|limit| format!("below {limit}")),
        guard.above.map(|limit| format!("above {limit}")),
    ];
    let limits = limits.into_iter().flatten().reduce(|a, b| format!("{a} or {b}"));
    format!("{subject} is {} for {}", limits.unwrap_or("failing".into()), guard.length)
}
