//! `firedrill check`: checks a recorded run again, offline, without changing its folder.

use std::fs;
use std::path::{Path, PathBuf};

use super::args::Verbosity;
use super::bounded::{self, Over};
use super::check_args::CheckArgs;
use super::exit::Exit;
use super::inputs::Refused;
use super::judged::history_in;
use super::places::{self, OVERRIDES_FILE, SCENARIO_FILE};
use super::{CliError, assemble, config, consent, explained, histories, output, terminal};
use firedrill_check::check::{self, Code, Finding, Spec};
use firedrill_check::history::{encoding, file};
use firedrill_report::RunReport;
use firedrill_scenario::Scenario;

/// Checks all records, prints the results and writes the requested reports. An unreadable record does not stop the
/// others.
pub(super) fn check(mut args: CheckArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    let is_input = |path: &&mut PathBuf| path.as_os_str() == "-";
    args.records.iter_mut().filter(is_input).for_each(|path| *path = "/dev/stdin".into());
    let (mut reports, mut shown, mut refused) = (vec![], Ok(()), false);
    let own = args.clone();
    let told = move |report: RunReport| (output::text(&report, verbosity), report);
    let judge = move |path: &PathBuf| {
        let judged = match own.model {
            Some(model) => histories::judged(path, model, &own),
            None => again(path, &own),
        };
        judged.map(told)
    };
    type Judged = Result<(String, RunReport), Refused>;
    let judged = |path: &PathBuf, result: Result<Judged, Over>| match result {
        Ok(judged) => judged,
        Err(over) => {
            let finding = Finding::new(Code::LimitReached, over.to_string());
            Ok(told(histories::report(path, "judged", finding, 0.0)))
        }
    };
    bounded::each(&args.records, args.bounds(), judge, |path, result| match judged(path, result) {
        Ok((text, report)) => {
            if shown.is_ok() {
                shown = terminal::data(&text).map_err(CliError::from);
            }
            reports.push(report);
        }
        Err(why) => {
            refused = true;
            reports.push(why.told());
        }
    });
    let invalid = refused.then_some(Exit::Invalid);
    let exit = Exit::merge([Exit::of(&reports)].into_iter().chain(invalid));
    let drawn = args.explain.map_or(Ok(()), |folder| explained::all(&mut reports, &folder));
    let written = output::Outputs::new(args.junit, args.json).write(&reports, exit);
    let summed = output::summary(&reports, verbosity);
    Ok(super::worst(exit, shown.and(drawn).and(written).and(summed).err()))
}

/// Checks one recorded run.
fn again(path: &Path, args: &CheckArgs) -> Result<RunReport, Refused> {
    let wrong = |why: &str| Refused::of(path, &format!("{}: {why}", path.display()));
    let (history, folder) = match path.is_dir() {
        true => {
            let none = || wrong("no history.jsonl in this folder; expected the folder of a run");
            (history_in(path).ok_or_else(none)?, path.to_path_buf())
        }
        false => {
            let parent = path.parent().map(Path::to_path_buf).unwrap_or_default();
            (path.to_path_buf(), parent)
        }
    };
    let record = file::read(&history).map_err(|e| {
        let hint = "for a history from another tool, name its data model, such as --model register";
        Refused::of(path, &if path.is_dir() { e.to_string() } else { format!("{e}; {hint}") })
    })?;
    let checks = assemble::checks(&scenario(path, args, &folder)?);
    let own = || {
        let own = CheckArgs { scenario: None, ..args.clone() };
        scenario(path, &own, &folder).ok().map(|own| assemble::checks(&own))
    };
    let refusal = consent::refusal(&folder, own);
    let refuse = |spec: &Spec| if args.allow_commands { None } else { refusal(spec) };
    let judgement = check::judge_allowed(&record, &checks, args.budget(), &refuse);
    let mut report = RunReport::judged(&record, &judgement, Some(places::shown(&folder)));
    report.notes = super::traffic::recorded(&folder);
    Ok(report.with_set(&overrides(&folder)))
}

/// The scenario with the checks to apply: the one from the command line, or else the run's own with its recorded
/// overrides.
fn scenario(record: &Path, args: &CheckArgs, folder: &Path) -> Result<Scenario, Refused> {
    let own = folder.join(SCENARIO_FILE);
    let (path, set): (PathBuf, Vec<(String, String)>) = match &args.scenario {
        Some(path) => (path.clone(), vec![]),
        None => (own, overrides(folder)),
    };
    let text = encoding::read(&path).map_err(|e| {
        let hint = "name the scenario that has the checks: --scenario FILE";
        Refused::of(record, &format!("{}: {e}; {hint}", path.display()))
    })?;
    // The run has a copy of its configuration, so that later changes do not affect the verdict.
    let config = match config::beside(folder, &path) {
        Ok(None) if args.scenario.is_some() => config::find(None, &path),
        found => found,
    };
    let config = config.map_err(|why| Refused::of(record, &why))?;
    Scenario::configured(&path.display().to_string(), &text, config.as_ref(), &set)
        .map_err(|found| Refused::by(record, &found))
}

/// The overrides of the run's scenario. Empty if they cannot be read.
fn overrides(folder: &Path) -> Vec<(String, String)> {
    let text = fs::read_to_string(folder.join(OVERRIDES_FILE)).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}
