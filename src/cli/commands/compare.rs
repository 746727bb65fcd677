//! `firedrill compare`: compares two sets of runs of a drill, or of each drill of a suite.

use std::path::PathBuf;

use serde::Serialize;
use serde_json::json;

use super::run_sets::{self, Run, Set};
use crate::cli::args::runs::CompareArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_judge::key_figures::{KeyFigures, Metric};
use firedrill_judge::regression::is_diluted;
use firedrill_report::plural;
use firedrill_report::runs::comparison::{self, Comparison, Difference};
use firedrill_report::runs::verdicts::Verdicts;

/// The comparison of one drill.
#[derive(Serialize)]
struct Compared {
    scenario: String,
    target: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    environment: Option<String>,
    figures: Vec<Comparison>,
    verdicts: Verdicts,
    notes: Vec<String>,
    #[serde(skip)]
    name: String,
    /// The numbers of runs in A and in B.
    #[serde(skip)]
    runs: [usize; 2],
    #[serde(skip)]
    exit: Exit,
}

pub fn compare(args: CompareArgs) -> Result<Exit, CliError> {
    let read = |source: &PathBuf| {
        run_sets::read(std::slice::from_ref(source), &args.runs.out, args.scenario.as_deref())
    };
    let (a, b) = (read(&args.a)?, read(&args.b)?);
    let is_suite = a.len() > 1 || b.len() > 1;
    let Pairs { both, only_in_a, only_in_b } = Pairs::new(a, b);
    let drills: Vec<_> = both.into_iter().map(|(a, b)| compare_drill(a, b)).collect();
    let mut notes = vec![];
    for (letter, sets) in [("A", &only_in_a), ("B", &only_in_b)] {
        notes.extend(sets.iter().map(|set| format!("{}: only {letter} has runs", set.name)));
    }
    let output = match (args.json, &drills[..]) {
        (true, [Compared { figures, verdicts, notes, .. }]) if !is_suite => {
            let document =
                json!({"format": 1, "figures": figures, "verdicts": verdicts, "notes": notes});
            format!("{document:#}\n")
        }
        (true, _) => format!("{:#}\n", json!({"format": 1, "drills": drills, "notes": notes})),
        (false, _) => text(&args, &drills, &notes, is_suite),
    };
    terminal::data(&output)?;
    // A drill that B lacks may be its worst.
    let missing = (!only_in_a.is_empty()).then_some(Exit::Inconclusive);
    Ok(Exit::merge(drills.iter().map(|drill| drill.exit).chain(missing)))
}

fn text(args: &CompareArgs, drills: &[Compared], of_suite: &[String], is_suite: bool) -> String {
    let mut notes = vec![];
    let mut rows = vec![];
    for drill in drills {
        let prefix = if is_suite { format!("{}: ", drill.name) } else { String::new() };
        notes.extend(drill.notes.iter().map(|note| format!("{prefix}{note}")));
        rows.push((is_suite.then_some(drill.name.as_str()), drill.figures.as_slice()));
    }
    notes.extend_from_slice(of_suite);
    let names = [&args.a, &args.b].map(|path| path.display().to_string());
    let side = |at: usize| (names[at].as_str(), drills.iter().map(|drill| drill.runs[at]).sum());
    comparison::text([side(0), side(1)], &rows, &notes)
}

/// The sets of both sides, by drill.
struct Pairs {
    both: Vec<(Set, Set)>,
    only_in_a: Vec<Set>,
    only_in_b: Vec<Set>,
}

impl Pairs {
    /// The only sets of two sides are a pair even if their scenarios differ, and the only sets of a scenario even if
    /// their environments do.
    fn new(mut a: Vec<Set>, mut b: Vec<Set>) -> Pairs {
        if a.len() == 1 && b.len() == 1 {
            return Pairs {
                both: a.into_iter().zip(b).collect(),
                only_in_a: vec![],
                only_in_b: vec![],
            };
        }
        let rules: [fn(&Set, &Set) -> bool; 2] = [
            |a, b| {
                a.scenario == b.scenario && a.target == b.target && a.environment == b.environment
            },
            |a, b| a.scenario == b.scenario,
        ];
        let mut both = vec![];
        for is_pair in rules {
            let mut unpaired = vec![];
            while let Some(set) = a.pop() {
                let partners: Vec<_> = (0..b.len()).filter(|at| is_pair(&set, &b[*at])).collect();
                let has_rival = a.iter().chain(&unpaired).any(|other| is_pair(&set, other));
                match partners[..] {
                    [at] if !has_rival => both.push((set, b.remove(at))),
                    _ => unpaired.insert(0, set),
                }
            }
            a = unpaired;
        }
        both.sort_by(|first, second| first.1.name.cmp(&second.1.name));
        Pairs { both, only_in_a: a, only_in_b: b }
    }
}

/// Compares the runs of one drill in B with those in A.
fn compare_drill(mut a: Set, mut b: Set) -> Compared {
    let mut notes = vec![];
    for (letter, set) in [("A", &a), ("B", &b)] {
        notes.extend(set.notes.iter().map(|note| format!("in {letter}, {note}")));
    }
    let differences = match (a.runs.first(), b.runs.first()) {
        (Some(a), Some(b)) => a.figures.differences(&b.figures),
        _ => vec![],
    };
    let are_unlike = differences.iter().any(|[name, ..]| *name != "scenario");
    for [name, in_a, in_b] in differences {
        notes.push(format!("A has {name} `{in_a}`, but B has `{in_b}`"));
    }
    notes.extend(separate(&mut a, &mut b));

    let figures_a: Vec<_> = a.runs.iter().map(|run| &run.figures).collect();
    let figures_b: Vec<_> = b.runs.iter().map(|run| &run.figures).collect();
    let figures = comparison::compare(&figures_a, &figures_b);
    if let Some(resolution_a) = availability_resolution(&figures_a)
        && let Some(resolution_b) = availability_resolution(&figures_b)
        && (is_diluted(resolution_a, resolution_b) || is_diluted(resolution_b, resolution_a))
    {
        notes.push("the loads differ in length, which changes the availability".into());
    }
    let slower_faults = comparison::slower_faults(&figures_a, &figures_b);
    notes.extend(slower_faults.clone());

    let verdicts_a: Vec<_> = a.runs.iter().map(|run| run.verdict).collect();
    let verdicts_b: Vec<_> = b.runs.iter().map(|run| run.verdict).collect();
    let verdicts = Verdicts::compare(&verdicts_a, &verdicts_b);
    notes.extend(verdicts.describe());

    // The runs that B lacks may be its worst.
    let has_doubt = figures.is_empty() || b.is_partial || are_unlike || !slower_faults.is_empty();
    let results = figures.iter().map(|comparison| comparison.result).chain([verdicts.result]);
    let exit = Exit::merge(results.map(|result| match result {
        Difference::Worse => Exit::Fail,
        _ if has_doubt => Exit::Inconclusive,
        Difference::TooFewRuns => Exit::Inconclusive,
        Difference::Better | Difference::NoDifferenceSeen => Exit::Pass,
    }));
    let runs = [a.runs.len(), b.runs.len()];
    let Set { scenario, target, environment, name, .. } = b;
    Compared { scenario, target, environment, figures, verdicts, notes, name, runs, exit }
}

/// The share of one operation in the availability of the first run. A longer load has a smaller one.
fn availability_resolution(runs: &[&KeyFigures]) -> Option<f64> {
    let availability = runs.first()?.get(Metric::Availability)?;
    Some(availability.resolution)
}

/// Removes the runs that both sets have from the larger one, and returns a note if there are any. A folder of runs may
/// still contain those of the baseline, and the test needs independent sets.
fn separate(a: &mut Set, b: &mut Set) -> Option<String> {
    let is_same = |a: &Run, b: &Run| {
        let is_close = |metric: &Metric| {
            let [a, b] = [a, b].map(|run| run.figures.get(*metric).map_or(-1.0, |f| f.value));
            (a - b).abs() < 1e-6
        };
        a.name == b.name && Metric::ALL.iter().all(is_close)
    };
    let (larger, smaller) = if a.runs.len() > b.runs.len() { (a, b) } else { (b, a) };
    let before = larger.runs.len();
    larger.runs.retain(|run| !smaller.runs.iter().any(|other| is_same(run, other)));
    let shared = before - larger.runs.len();
    (shared > 0).then(|| {
        format!("A and B share {}, which only the smaller set keeps", plural(shared, "run"))
    })
}
