//! Creates the report of a run by applying checks to its record, after the drill or later.

use std::path::{Path, PathBuf};

use crate::early_judgement::EarlyJudgement;
use crate::error::{Error, InvalidScenario};
use crate::exchanges::Exchanges;
use crate::folder::{self, OriginFile, SCENARIO_FILE};
use crate::prepare::parse_named;
use crate::{assemble, baseline, config, consent};
use firedrill_consistency::explanation::html::html;
use firedrill_core::secret::{files, scrub};
use firedrill_judge::{self as check, Analysis, Budget, CaseKind, Code, Spec};
use firedrill_platform::provider::{Prepared, RunPaths, display_path};
use firedrill_record::history::run::{RUN_FILE, Stage, find_history};
use firedrill_record::history::test_programs::CASE_SEPARATOR;
use firedrill_record::history::{End, Record, encoding};
use firedrill_report::diagnosis::shown_operations;
use firedrill_report::{CaseReport, RunReport, Status};
use firedrill_scenario::{Input, Scenario};

/// What a drill leaves for its report, next to its folder.
pub(crate) struct Drilled {
    pub end: End,
    pub exchanges: Exchanges,
    pub judgement: EarlyJudgement,
}

/// The report of a drill that just ended. It lists everything that the drill left behind, even if the record does
/// not. Also returns the record.
pub(crate) fn after_drill(
    prepared: &Prepared,
    paths: &RunPaths,
    Drilled { end, exchanges, judgement }: &Drilled,
) -> (RunReport, Option<Record>) {
    let history = find_history(&paths.folder);
    let recorded = match &history {
        Some(history) => {
            judgement.read(history).map_err(|e| format!("cannot read the drill's record: {e}"))
        }
        None => Err("the drill wrote no record".to_string()),
    };
    let (mut report, run) = match recorded {
        Ok((run, early)) => {
            let early_cases = early.map(|early| early.cases).unwrap_or_default();
            let report = judge_drill(prepared, &paths.folder, &run, end, &early_cases);
            (report, Some(run))
        }
        Err(reason) => {
            let report = RunReport::aborted(&prepared.scenario.name, &prepared.file, &reason)
                .with_seed(prepared.plan.seed)
                .with_config(prepared.config());
            (report, None)
        }
    };

    let shown = run.as_ref().map(|run| shown_operations(&report, run)).unwrap_or_default();
    let saved = exchanges.save(&paths.folder, &shown);
    let written = write_pages(&mut report, &paths.folder);
    if let Err(e) = saved.and(written) {
        tracing::warn!("{e}");
    }

    report.notes = match &run {
        Some(run) => run.notes.clone(),
        None => crate::traffic::notes(prepared),
    };
    report.left_behind = end.left_behind.clone();
    report.attachment = history.map(|history| display_path(&history));
    (report, run)
}

/// Applies the scenario's checks to the record of a drill. `early_cases`: the results from before the drill's end.
fn judge_drill(
    prepared: &Prepared,
    folder: &Path,
    record: &Record,
    end: &End,
    early_cases: &[check::Case],
) -> RunReport {
    let checks = assemble::checks(&prepared.scenario);
    let accepted = &prepared.scenario.accept;
    let folder = Some(display_path(folder));
    let report = RunReport::judged(record, &checks, accepted, folder, |analysis| {
        check::judge_analyzed(analysis, &checks, Budget::default(), early_cases)
    });
    let report = with_objections(report, &prepared.scenario, prepared.is_trial);
    // If the disk was full, the record does not say how the drill ended.
    if record.end.is_none()
        && let Some(reason) = &end.aborted
    {
        let case = CaseReport::new("drill ended", Status::Inconclusive, reason);
        return report.with_case(case.with_code(Code::Aborted));
    }
    report
}

/// Applies the objections to a pass. `explore`, `inject` and `serve` do not assume that their faults meet traffic.
fn with_objections(report: RunReport, scenario: &Scenario, is_trial: bool) -> RunReport {
    if is_trial || scenario.inject_only { report } else { report.with_objections() }
}

/// Writes an HTML page to `folder` for each check with diagrams, and adds the page's path to the check's evidence.
fn write_pages(report: &mut RunReport, folder: &Path) -> Result<(), Error> {
    for case in report.cases.iter_mut().filter(|case| !case.explanations.is_empty()) {
        let path = folder.join(format!("{}.html", slug(&case.name)));
        let text = render_page(&report.scenario, case);
        files::write(&path, scrub(&text).as_bytes()).map_err(Error::write(&path))?;
        case.evidence.push(format!("diagram: {}", display_path(&path)));
    }
    Ok(())
}

/// Renders the diagrams of a check as an HTML page.
pub fn render_page(title: &str, case: &CaseReport) -> String {
    html(&format!("{title}: {}", case.name), &case.summary, &case.explanations)
}

/// Converts a name into a file name made of letters, digits, `-`, `_` and `.`.
pub fn slug(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    let slug: String = name.chars().map(plain).collect();
    slug.trim_start_matches('.').to_string()
}

/// The options for checking a recorded run.
#[derive(Debug, Clone, Default)]
pub struct CheckOptions {
    /// The scenario that has the checks. `None`: that of the run.
    pub scenario: Option<PathBuf>,
    /// Whether checks may run programs that no run of this user on this machine has run.
    pub allow_commands: bool,
    /// Whether checks may run no program at all.
    pub refuse_commands: bool,
    /// The limits of each search.
    pub budget: Budget,
}

impl CheckOptions {
    pub(crate) fn without_commands() -> CheckOptions {
        CheckOptions { refuse_commands: true, ..CheckOptions::default() }
    }
}

/// Checks a recorded run again, without changing its folder. `path`: the folder, or the history in it.
pub fn recorded_run(path: &Path, options: &CheckOptions) -> Result<RunReport, InvalidScenario> {
    let (history, folder) = if path.is_dir() {
        let reason = "no history.jsonl in this folder; expected the folder of a run";
        let missing = || InvalidScenario::new(path, format!("{}: {reason}", path.display()));
        (find_history(path).ok_or_else(missing)?, path)
    } else {
        (path.to_path_buf(), path.parent().unwrap_or(Path::new("")))
    };
    let run = Record::read(&history).map_err(|e| {
        let hint = "for a history from another tool, name its data model, such as --model register";
        InvalidScenario::new(
            path,
            if path.is_dir() { e.to_string() } else { format!("{e}; {hint}") },
        )
    })?;
    if let Some(why) = missing_end(&run, folder) {
        return Err(InvalidScenario::new(path, format!("{}: {why}", folder.display())));
    }
    let mut scenario = scenario(path, options.scenario.as_deref(), folder)?;
    let mut report = judge(&run, folder, Some(&scenario), options);
    crate::diagnosis::add(&mut report, folder, &run, Some(&mut scenario));
    Ok(report)
}

/// Says so if the history has a regular end, but the other facts end before it.
pub(crate) fn missing_end(record: &Record, folder: &Path) -> Option<String> {
    let has_ended = record.end.as_ref().is_some_and(|end| end.aborted.is_none());
    let is_cut = record.stages.iter().all(|(_, stage)| *stage != Stage::Restore);
    (has_ended && is_cut && folder.join(RUN_FILE).exists())
        .then(|| format!("the end of {RUN_FILE} is missing"))
}

/// Applies the checks of a scenario to the run in this folder.
pub(crate) fn judge(
    record: &Record,
    folder: &Path,
    checked: Option<&Scenario>,
    options: &CheckOptions,
) -> RunReport {
    let mut checks = checked.map(assemble::checks).unwrap_or_default();
    if !options.allow_commands {
        consent::refuse_unknown_programs(&mut checks, folder, || recorded_checks(folder, options));
    }
    let judge = |analysis: &Analysis| check::judge_analyzed(analysis, &checks, options.budget, &[]);
    let accepted = checked.map_or(&[][..], |scenario| &scenario.accept);
    let origin = OriginFile::read(folder);
    let mut report = RunReport {
        environment: origin.environment,
        source_folder: origin.source_folder,
        earlier_on_copy: origin.earlier_on_copy,
        notes: record.notes.clone(),
        description: checked.map(|scenario| scenario.description.clone()).unwrap_or_default(),
        origin: folder::origin(folder),
        ..RunReport::judged(record, &checks, accepted, Some(display_path(folder)), judge)
    };
    if origin.is_merged && options.scenario.is_none() {
        restore_lines(&mut report, checks.len(), folder);
    }
    if let Some(scenario) = checked.filter(|_| origin.has_defaults) {
        report = with_objections(report, scenario, origin.is_trial);
    }
    let report = report.with_set(&folder::overrides(folder).unwrap_or_default());
    match checked {
        Some(scenario) if !origin.is_trial => apply_known_failure(report, scenario),
        _ => report,
    }
}

/// The checks of the run's own scenario, whose commands may run again. There are none if the scenario cannot be read,
/// or the options refuse all commands.
fn recorded_checks(folder: &Path, options: &CheckOptions) -> Vec<Spec> {
    match scenario(folder, None, folder) {
        Ok(scenario) if !options.refuse_commands => scenario.all_checks().cloned().collect(),
        _ => vec![],
    }
}

/// Replaces the lines of a merged copy with those that the scenario's checks had in the drill's own result, or with
/// none. The lines of faults and tests come from the record.
fn restore_lines(report: &mut RunReport, checks: usize, folder: &Path) {
    let stored = folder::stored(folder).map(|stored| stored.cases).unwrap_or_default();
    for case in report.cases.iter_mut().filter(|case| case.kind == CaseKind::Check).take(checks) {
        case.line = stored.iter().find(|old| old.name == case.name).and_then(|old| old.line);
    }
}

/// Adds the scenario's `known_failure` to a report, which must have its start and its overrides.
pub(crate) fn apply_known_failure(report: RunReport, scenario: &Scenario) -> RunReport {
    let Some(mark) = &scenario.known_failure else { return report };
    // The mark is about the scenario's own faults.
    if report.is_unplanned() {
        return report;
    }
    let mut names = vec![];
    // The cases of the scenario's checks are first, and in their order.
    let mut kinds = scenario.all_checks().map(Spec::name);
    for case in report.cases.iter().filter(|case| case.kind == CaseKind::Check) {
        let is_marked = match kinds.next() {
            Some(kind) => mark.has_name(kind) || mark.has_name(&case.name),
            None => mark.has_name(&program_of(case, &report)),
        };
        if is_marked {
            names.push(case.name.clone());
        }
    }
    report.with_known_failure(names, &mark.reason, mark.until)
}

/// The name of a program's case: `test e2e` for itself, for `test e2e > login`, and for `test e2e in n1 > login`.
fn program_of(case: &CaseReport, report: &RunReport) -> String {
    let Some((label, _)) = case.name.split_once(CASE_SEPARATOR) else { return case.name.clone() };
    let without_node =
        report.nodes.iter().find_map(|node| label.strip_suffix(&format!(" in {}", node.name)));
    without_node.unwrap_or(label).into()
}

/// The scenario with the checks to apply: the named one, or else that of the run with its recorded overrides.
pub(crate) fn scenario(
    record: &Path,
    named: Option<&Path>,
    folder: &Path,
) -> Result<Scenario, InvalidScenario> {
    let (path, set) = match named {
        Some(path) => (path.to_path_buf(), vec![]),
        None => (
            folder.join(SCENARIO_FILE),
            folder::overrides(folder).map_err(|why| InvalidScenario::new(record, why))?,
        ),
    };
    let text = encoding::read(&path).map_err(|e| {
        let hint = "name the scenario that has the checks: --scenario FILE";
        InvalidScenario::new(record, format!("{}: {e}; {hint}", path.display()))
    })?;
    // The run has a copy of its configuration, so that later changes do not affect the verdict.
    let config = match config::in_folder(folder, &path) {
        Ok(None) if named.is_some() => config::find(None, &path),
        config => config,
    };
    let config = config.map_err(|e| InvalidScenario::new(record, e))?;
    let OriginFile { environment, has_defaults, .. } = OriginFile::read(folder);
    if named.is_some() {
        let mut scenario = parse_named(&path, &text, config.as_ref(), environment.as_deref())
            .map_err(|invalid| InvalidScenario { file: record.display().to_string(), ..invalid })?;
        scenario.environment = environment;
        if !has_defaults {
            scenario.default_checks.clear();
        }
        baseline::load(&mut scenario, &path)?;
        return Ok(scenario);
    }
    let file = path.display().to_string();
    let input = Input {
        config: config.as_ref(),
        overrides: &set,
        predates_defaults: !has_defaults,
        ..Input::new(&file, &text)
    };
    let mut scenario = Scenario::read(&input)
        .map_err(|errors| InvalidScenario::from_diagnostics(record, &errors))?;
    baseline::load_copies(&mut scenario, folder, environment.as_deref());
    Ok(scenario)
}

#[cfg(test)]
mod tests {
    use super::slug;

    #[test]
    fn file_names_are_sanitised() {
        assert_eq!(slug("linearizable 2"), "linearizable-2");
        assert_eq!(slug("../a/b.edn"), "-a-b.edn");
    }
}
