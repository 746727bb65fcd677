//! The wording that all formats share.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Exploration, Outcome, Stage, Trial, Weakness};
use firedrill_judge::key_figures::Metric;
use firedrill_report::{Status, plural};
use firedrill_text::quantity::Span;

/// How many inconclusive trials the summary names.
const PROBLEMS_MAX: usize = 5;

/// The outcome of a trial, or the lack of one.
#[derive(Serialize)]
pub(super) struct Entry {
    status: Status,
    pub word: &'static str,
    pub detail: String,
    url: Option<String>,
}

impl Entry {
    pub fn of(trial: &Trial) -> Entry {
        let (status, word, detail) = match &trial.outcome {
            Outcome::Survived { recovery, after_outage, .. } => {
                let time = recovery.map(|time| {
                    if time.at_least {
                        format!("over {}", Metric::Recovery.format(time.value))
                    } else {
                        [(time.value - time.resolution).max(0.0), time.value + time.resolution]
                            .map(|ms| Metric::Recovery.format(ms))
                            .join(" to ")
                    }
                });
                let parts = time.into_iter().chain(after_outage.then(|| "(outage allowed)".into()));
                (Status::Pass, "survived", parts.into_iter().collect::<Vec<_>>().join(" "))
            }
            Outcome::Failed(failures) => (
                Status::Fail,
                "failed",
                failures.iter().map(|f| f.check.as_str()).collect::<Vec<_>>().join(", "),
            ),
            Outcome::Inconclusive(_, reason) => {
                (Status::Inconclusive, "inconclusive", reason.clone())
            }
        };
        Entry { status, word, detail, url: Some(url(&trial.folder)) }
    }

    /// An entry without a trial.
    fn skipped(word: &'static str) -> Entry {
        Entry { status: Status::Skipped, word, detail: String::new(), url: None }
    }
}

/// The page of a run. The prefix keeps a folder's name from being read as a scheme.
pub(super) fn url(folder: &str) -> String {
    format!("./{}/report.html", folder.replace('%', "%25").replace('#', "%23").replace('?', "%3F"))
}

/// The rows that have a fault to try, each with its name and an entry for each column.
pub(super) fn matrix(search: &Exploration) -> Vec<(&String, Vec<Entry>)> {
    let matrix = &search.matrix;
    let searched = search.searched();
    let mut rows = vec![];
    for (row, name) in matrix.rows.iter().enumerate() {
        if !matrix.cells.iter().any(|cell| cell.row == row) {
            continue;
        }
        let mut entries = vec![];
        for column in 0..matrix.columns.len() {
            let cell =
                matrix.cells.iter().position(|cell| cell.row == row && cell.column == column);
            entries.push(match cell {
                Some(cell) => cell_entry(cell, &search.trials, &searched),
                None => Entry::skipped("-"),
            });
        }
        rows.push((name, entries));
    }
    rows
}

/// The outcome of the fault in a cell. It has failed if it ever did on its own, with any duration. Otherwise its trial
/// among the `searched` ones decides.
fn cell_entry(cell: usize, trials: &[Trial], searched: &[&Trial]) -> Entry {
    let has_only_this_fault =
        |trial: &Trial| matches!(&trial.proposal.schedule.steps[..], [step] if step.cell == cell);
    if let Some(failed) =
        trials.iter().find(|trial| has_only_this_fault(trial) && !trial.failures().is_empty())
    {
        return Entry::of(failed);
    }
    let Some(trial) = searched.iter().find(|trial| has_only_this_fault(trial)) else {
        return Entry::skipped("not tried");
    };
    let mut entry = Entry::of(trial);
    if trial.doubt().is_some() {
        entry.detail.clear();
    }
    entry
}

/// One line for each reason why faults are left out.
pub(super) fn exclusions(Exploration { matrix, .. }: &Exploration) -> Vec<String> {
    let mut by_reason: BTreeMap<&String, [Vec<&str>; 2]> = BTreeMap::new();
    for (row, column, reason) in &matrix.exclusions {
        for (names, name) in by_reason
            .entry(reason)
            .or_default()
            .iter_mut()
            .zip([&matrix.rows[*row], &matrix.columns[*column]])
        {
            names.extend(Some(name.as_str()).filter(|name| !names.contains(name)));
        }
    }
    let line = |(reason, [rows, columns]): (&String, [Vec<&str>; 2])| {
        let rows = if rows.len() > 6 { plural(rows.len(), "fault") } else { rows.join("; ") };
        format!("{rows} on {}: {reason}", columns.join(", "))
    };
    by_reason.into_iter().map(line).collect()
}

pub(super) fn verdict(search: &Exploration) -> String {
    let effort =
        format!("{} ({})", plural(search.trials.len(), "trial"), Span::secs(search.seconds as u64));
    match search.verdict() {
        Status::Fail => format!("{} in {effort}.", plural(search.findings.len(), "finding")),
        Status::Pass => format!("Nothing found in {effort}."),
        _ => format!("No verdict after {effort}."),
    }
}

/// How much was tried.
pub(super) fn coverage(search: &Exploration) -> String {
    let searched = search.searched();
    let count = |is_counted: &dyn Fn(&Trial) -> bool| {
        searched.iter().filter(|trial| is_counted(trial)).count()
    };
    let [singles, pairs, mixes] = [Stage::Single, Stage::Pair, Stage::Mix]
        .map(|stage| count(&|trial| trial.proposal.stage == stage));
    let failed = count(&|trial| !trial.failures().is_empty());
    let open = count(&|trial| trial.doubt().is_some());
    let subject = match search.shards[..] {
        [shard] if shard.count > 1 => format!("Shard {}/{} tried", shard.index, shard.count),
        _ => "Tried".into(),
    };
    let cells = plural(search.matrix.cells.len(), "single fault");
    let survived = searched.len() - failed - open;
    let pairs = plural(pairs, "pair");
    let ending = if mixes == 1 { "" } else { "es" };
    let columns = search.matrix.columns.iter().enumerate();
    let spared =
        columns.filter(|(column, _)| search.matrix.cells.iter().all(|cell| cell.column != *column));
    let spared = spared.map(|(_, name)| name.clone()).reduce(|a, b| format!("{a}, {b}"));
    let spared = spared.map(|names| format!(" Left out: {names}.")).unwrap_or_default();
    format!(
        "{subject} {singles} of {cells}, {pairs} and {mixes} mix{ending}: {survived} survived, \
         {failed} failed, {open} inconclusive.{spared}"
    )
}

/// What keeps the search from being complete.
pub(super) fn problems(search: &Exploration) -> Vec<String> {
    let mut all: Vec<_> =
        search.left_behind.iter().map(|left| format!("NOT RESTORED: {left}")).collect();
    all.extend(search.stopped.iter().map(|reason| format!("Stopped: {reason}")));
    let missing =
        search.missing_shards().iter().map(u32::to_string).reduce(|a, b| format!("{a}, {b}"));
    all.extend(missing.map(|shards| format!("Missing shards: {shards}")));
    all.extend(search.unused_checks().iter().map(|check| format!("`{check}` applied to no trial")));
    let unresolved = search.unresolved();
    for trial in unresolved.iter().take(PROBLEMS_MAX) {
        let faults = search.matrix.describe(&trial.proposal.schedule);
        all.push(format!("Inconclusive: {faults}: {}", Entry::of(trial).detail));
    }
    if let more @ 1.. = unresolved.len().saturating_sub(PROBLEMS_MAX) {
        all.push(format!("Inconclusive: {more} more, see the list of trials"));
    }
    all
}

pub(super) fn recurrence(Weakness { reproduced, runs, is_minimal, .. }: &Weakness) -> String {
    match (runs, is_minimal) {
        (1, _) => "seen once, and not repeated".into(),
        (_, true) => format!("reproduced {reproduced} of {runs} times"),
        (_, false) => {
            format!("reproduced {reproduced} of {runs} times; smaller faults may be enough")
        }
    }
}

/// The name of the regression drill of a finding.
pub fn drill_name(scenario: &str, finding: &Weakness) -> String {
    format!("{scenario:.68}-{}", finding.failures[0].code)
}

/// The file of the regression drill of the finding with this index, in the folder of the search.
pub fn drill_file(search: &Exploration, index: usize) -> String {
    let names: Vec<_> = search.findings.iter().map(|f| drill_name(&search.scenario, f)).collect();
    match names[..index].iter().filter(|name| **name == names[index]).count() {
        0 => format!("findings/{}.yaml", names[index]),
        earlier => format!("findings/{}-{}.yaml", names[index], earlier + 1),
    }
}

/// The comment at the top of a regression drill.
pub fn drill_header(finding: &Weakness) -> String {
    let failures = finding
        .failures
        .iter()
        .map(|f| format!("{}: {}", f.check, firedrill_report::plain(&f.summary)));
    let lines = [format!("Found by `firedrill explore`; {}.", recurrence(finding))]
        .into_iter()
        .chain(failures);
    lines
        .flat_map(|line| firedrill_report::wrap("", &line))
        .map(|line| format!("# {line}\n"))
        .collect()
}
