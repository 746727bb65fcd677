//! `firedrill compare` and `firedrill baseline`, which both work on sets of runs of one scenario.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{history, report};
use crate::cli::args::runs::{BaselineArgs, CompareArgs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_judge::key_figures::{KeyFigures, Metric};
use firedrill_judge::regression::{Baseline, BaselineRun, is_diluted};
use firedrill_record::history::encoding;
use firedrill_report::runs::RunSummary;
use firedrill_report::runs::comparison::{self, Difference};
use firedrill_report::runs::verdicts::Verdicts;
use firedrill_report::{RunReport, Status, json, plain, plural};
use firedrill_runner::{baseline, runs};

/// The noise of fewer runs is too uncertain for `regression` to fail reliably.
const BASELINE_RUNS: usize = 5;

/// Runs under the same conditions, each once.
struct Set {
    runs: Vec<(String, KeyFigures, Status)>,
    /// Remarks on the runs that failed or were left out.
    notes: Vec<String>,
    /// Whether any run was left out.
    is_partial: bool,
}

pub fn compare(args: CompareArgs) -> Result<Exit, CliError> {
    let read = |source: &PathBuf| {
        read_set(std::slice::from_ref(source), &args.runs.out, args.scenario.as_deref())
    };
    let (mut a, mut b) = (read(&args.a)?, read(&args.b)?);
    let mut notes = vec![];
    for (letter, set) in [("A", &a), ("B", &b)] {
        notes.extend(set.notes.iter().map(|note| format!("in {letter}, {note}")));
    }
    let differences = a.runs.iter().zip(&b.runs).take(1).flat_map(|(a, b)| a.1.differences(&b.1));
    let differences = Vec::from_iter(differences);
    let are_unlike = differences.iter().any(|[name, ..]| *name != "scenario");
    notes.extend(
        differences.iter().map(|[name, a, b]| format!("A has {name} `{a}`, but B has `{b}`")),
    );
    // A folder of runs may still contain those of the baseline, and the test needs independent sets.
    let is_shared = |run: &(String, KeyFigures, Status), other: &Set| {
        let is_close = |metric: &Metric, other: &KeyFigures| {
            let [a, b] = [&run.1, other].map(|run| run.get(*metric).map_or(-1.0, |f| f.value));
            (a - b).abs() < 1e-6
        };
        other.runs.iter().any(|r| r.0 == run.0 && Metric::ALL.iter().all(|m| is_close(m, &r.1)))
    };
    let shared = a.runs.iter().filter(|run| is_shared(run, &b)).count();
    if shared > 0 {
        notes.push(format!(
            "A and B share {}, which only the smaller set keeps",
            plural(shared, "run")
        ));
        let (larger, smaller) =
            if a.runs.len() > b.runs.len() { (&mut a, &b) } else { (&mut b, &a) };
        larger.runs.retain(|run| !is_shared(run, smaller));
    }
    let [of_a, of_b] = [&a, &b].map(|set| set.runs.iter().map(|run| &run.1).collect::<Vec<_>>());
    let all = comparison::compare(&of_a, &of_b);
    let step = |runs: &[&KeyFigures]| Some(runs.first()?.get(Metric::Availability)?.resolution);
    if step(&of_a).zip(step(&of_b)).is_some_and(|(a, b)| is_diluted(a, b) || is_diluted(b, a)) {
        notes.push("the loads differ in length, which changes the availability".into());
    }
    let slower_faults = comparison::slower_faults(&of_a, &of_b);
    notes.extend(slower_faults.clone());
    let [verdicts_a, verdicts_b] =
        [&a, &b].map(|set| Vec::from_iter(set.runs.iter().map(|run| run.2)));
    let verdicts = Verdicts::compare(&verdicts_a, &verdicts_b);
    notes.extend(verdicts.describe());
    let names = [&args.a, &args.b].map(|path| path.display().to_string());
    terminal::data(&if args.json {
        let document = serde_json::json!({
            "format": 1, "figures": all, "verdicts": verdicts, "notes": notes,
        });
        format!("{document:#}\n")
    } else {
        comparison::text([(&names[0], of_a.len()), (&names[1], of_b.len())], &all, &notes)
    })?;
    let results = all.iter().map(|comparison| comparison.result).chain([verdicts.result]);
    // The runs that B lacks may be its worst.
    Ok(Exit::merge(results.map(|result| match result {
        Difference::Worse => Exit::Fail,
        _ if all.is_empty() || b.is_partial || are_unlike || !slower_faults.is_empty() => {
            Exit::Inconclusive
        }
        Difference::TooFewRuns => Exit::Inconclusive,
        Difference::Better | Difference::NoDifferenceSeen => Exit::Pass,
    })))
}

pub fn baseline(args: BaselineArgs) -> Result<Exit, CliError> {
    let Set { runs, mut notes, .. } =
        read_set(&args.sources, &args.runs.out, args.scenario.as_deref())?;
    let runs = Vec::from_iter(runs.into_iter().map(|(run, figures, _)| (run, figures)));
    let is_down = |figures: &KeyFigures| figures.get(Metric::Recovery).is_some_and(|f| f.at_least);
    if let Some((run, _)) = runs.iter().find(|(_, figures)| is_down(figures)) {
        return Err(UsageError::BaselineNotRecovered(run.clone()).into());
    }
    let file = &args.output;
    if fs::metadata(file).is_ok_and(|old| old.len() > 0) && baseline::read(file).is_err() {
        return Err(UsageError::FileExists(file.clone()).into());
    }
    if runs.len() < BASELINE_RUNS {
        notes.push(format!(
            "with fewer than {BASELINE_RUNS} runs, the noise is uncertain, and a regression may \
             be inconclusive instead of failing: use `firedrill run --repeat {BASELINE_RUNS}`"
        ));
    }
    let count = plural(runs.len(), "run");
    // One line for each run, for short differences in version control.
    let text = serde_json::to_string(&Baseline::new(runs)).map_err(CliError::failed)?;
    let text = text.replace("{\"run\":", "\n  {\"run\":") + "\n";
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(file, text)).map_err(|source| CliError::write(file, source))?;
    notes.iter().for_each(|note| terminal::say(&format!("note: {}", plain(note))));
    terminal::data(&format!("{}: baseline of {count}\n", file.display()))?;
    Ok(Exit::Pass)
}

fn read_set(sources: &[PathBuf], out: &Path, scenario: Option<&str>) -> Result<Set, CliError> {
    let mut all = vec![];
    for source in sources {
        all.extend(read_source(source, out)?);
    }
    let mut all = history::of_scenario(all, scenario)?;
    // A copy of a run in another folder is no further evidence.
    let mut seen = BTreeSet::new();
    all.retain(|run| {
        let mut is_new = |name: &String| name.is_empty() || seen.insert(name.clone());
        is_new(&run.run) && is_new(&run.began)
    });
    let figures =
        |run: &RunSummary| Some((run.run.clone(), run.comparable()?.clone(), run.verdict));
    let mut runs: Vec<_> = all.iter().filter_map(figures).collect();
    let varies = KeyFigures::forget_varying_faults(runs.iter_mut().map(|r| &mut r.1).collect());
    let place = sources
        .iter()
        .map(|path| path.display().to_string())
        .take(3)
        .collect::<Vec<_>>()
        .join(", ");
    let Some((first, conditions, _)) = runs.first() else {
        return Err(UsageError::NoComparableRun(place).into());
    };
    for (other, figures, _) in &runs {
        if let Some(difference) = conditions.differences(figures).first() {
            let runs = [first.clone(), other.clone()];
            let difference = difference.map(String::from);
            return Err(UsageError::MixedRuns { runs, difference: Box::new(difference) }.into());
        }
    }
    if let Some(pair) = all.windows(2).find(|pair| pair[0].environment != pair[1].environment) {
        let runs = [pair[0].run.clone(), pair[1].run.clone()];
        let [a, b] = [&pair[0], &pair[1]].map(|run| run.environment.as_deref().unwrap_or("none"));
        let difference = Box::new(["environment", a, b].map(String::from));
        return Err(UsageError::MixedRuns { runs, difference }.into());
    }
    let counts = [
        (all.len() - runs.len(), "left out, because the drill was inconclusive"),
        (all.iter().filter(|run| run.verdict == Status::Fail).count(), "failed a check"),
        (if varies { runs.len() } else { 0 }, "differ in their faults, which adds noise"),
    ];
    let notes = counts.iter().filter(|(count, _)| *count > 0);
    Ok(Set {
        notes: notes.map(|(n, text)| format!("{} {text}", plural(*n, "run"))).collect(),
        is_partial: all.len() > runs.len(),
        runs,
    })
}

/// Reads a run, a folder of runs, a JSON report or a baseline.
fn read_source(source: &Path, out: &Path) -> Result<Vec<RunSummary>, CliError> {
    if let Some(folder) = report::find_run(source, out) {
        return Ok(vec![runs::summary(&folder)]);
    } else if source.is_dir() {
        return history::list(source);
    } else if !source.exists() {
        return Err(UsageError::NoRun { run: source.into(), out: out.into() }.into());
    }
    let text =
        encoding::read(source).map_err(|e| CliError::invalid(CliError::of(source.display(), e)))?;
    if let Ok(document) = serde_json::from_str::<json::Document>(&text) {
        return Ok(document.runs.iter().map(RunSummary::from).collect());
    }
    let summary = |BaselineRun { run, figures, .. }| {
        let scenario = figures.conditions.get("scenario").cloned().unwrap_or_default();
        let key_figures = Some(figures);
        RunSummary { run, key_figures, ..(&RunReport::skipped(&scenario, "", "")).into() }
    };
    let baseline = baseline::read(source).map_err(|_| UsageError::NotRuns(source.into()))?;
    Ok(baseline.runs.into_iter().map(summary).collect())
}
