//! `firedrill baseline`: writes the figures of a drill's or a suite's runs to a file, and says which check fits them.

use std::fs;
use std::path::Path;

use super::run_sets::{self, Run, Set};
use crate::cli::args::runs::BaselineArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_judge::key_figures::Metric;
use firedrill_judge::regression::noise::{Noise, fitting_tolerances};
use firedrill_judge::regression::{Baseline, ENOUGH_RUNS};
use firedrill_report::{plain, plural};
use firedrill_runner::baseline;

pub fn baseline(args: BaselineArgs) -> Result<Exit, CliError> {
    let sets = run_sets::read(&args.sources, &args.runs.out, args.scenario.as_deref())?;
    // One drill that stays down, such as a known failure, must not keep a suite from its baseline.
    if let Some(run) = sets.iter().find_map(not_recovered)
        && sets.iter().all(|set| set.runs.is_empty() || not_recovered(set).is_some())
    {
        return Err(UsageError::BaselineNotRecovered(run.name.clone()).into());
    }
    let file = &args.output;
    if fs::metadata(file).is_ok_and(|old| old.len() > 0) && baseline::read(file).is_err() {
        return Err(UsageError::FileExists(file.clone()).into());
    }
    let mut whole = Baseline::new([]);
    let mut noises = vec![];
    let mut notes = vec![];
    let mut has_few_runs = false;
    for set in &sets {
        let mut own_notes = set.notes.clone();
        if let Some(run) = not_recovered(set) {
            own_notes.push(format!("the drill is left out, because {} did not recover", run.name));
        } else if !set.runs.is_empty() {
            let own = of_set(set);
            let noise = Noise::of(&own);
            own_notes.extend(too_noisy(&noise, &set.runs[0]));
            has_few_runs |= own.runs.len() < ENOUGH_RUNS;
            noises.push(noise);
            whole.runs.extend(own.runs);
        }
        let prefix = if sets.len() > 1 { format!("{}: ", set.name) } else { String::new() };
        notes.extend(own_notes.iter().map(|note| format!("{prefix}{note}")));
    }
    if has_few_runs {
        notes.push(format!(
            "with fewer than {ENOUGH_RUNS} runs of a drill, the noise is uncertain, and only a \
             doubled figure fails: use `firedrill run --repeat {ENOUGH_RUNS}`"
        ));
    }
    write(&whole, file)?;
    notes.iter().for_each(|note| terminal::say(&format!("note: {}", plain(note))));
    let mut count = plural(whole.runs.len(), "run");
    if sets.len() > 1 {
        count += &format!(" of {}", plural(noises.len(), "drill"));
    }
    terminal::data(&format!("{}: baseline of {count}\n", file.display()))?;
    if let Some(check) = fitting_check(&noises, file) {
        terminal::say(&format!(
            "this check fits these runs, in a scenario next to that file:\n  - {check}"
        ));
    }
    Ok(Exit::Pass)
}

fn not_recovered(set: &Set) -> Option<&Run> {
    set.runs.iter().find(|run| run.figures.get(Metric::Recovery).is_some_and(|time| time.at_least))
}

fn of_set(set: &Set) -> Baseline {
    let mut own = Baseline::new(set.runs.iter().map(|run| (run.name.clone(), run.figures.clone())));
    own.runs.iter_mut().for_each(|run| run.environment.clone_from(&set.environment));
    own
}

/// A note for each figure that is too noisy for its default tolerance. `run` knows the names of the figures.
fn too_noisy(all: &[Noise], run: &Run) -> Vec<String> {
    let describe = |Noise { metric, median, worst, tolerance, .. }: &Noise| {
        format!(
            "{} is too noisy for {tolerance}: median {}, worst {}",
            run.figures.label(*metric),
            metric.format(*median),
            metric.format(*worst)
        )
    };
    all.iter().filter(|noise| noise.exceeds_tolerance()).map(describe).collect()
}

/// The check as YAML. `None`: no figure fits.
fn fitting_check(noises: &[Vec<Noise>], file: &Path) -> Option<String> {
    let tolerances = fitting_tolerances(noises);
    let fields: Vec<_> =
        tolerances.iter().map(|(name, ratio)| format!("{name}: {ratio}")).collect();
    let mut path = file.file_name()?.display().to_string();
    if !path.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
        path = serde_json::Value::from(path).to_string();
    }
    (!fields.is_empty()).then(|| format!("regression: {{baseline: {path}, {}}}", fields.join(", ")))
}

fn write(baseline: &Baseline, file: &Path) -> Result<(), CliError> {
    // One line for each run, for short differences in version control.
    let text = serde_json::to_string(baseline).map_err(CliError::failed)?;
    let text = text.replace("{\"run\":", "\n  {\"run\":") + "\n";
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(file, text)).map_err(|source| CliError::write(file, source))
}
