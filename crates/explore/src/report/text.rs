//! What the terminal shows before, during and after a search.

use super::sentences::{self, Entry};
use crate::{Exploration, Outcome, Space, Trial};
use firedrill_report::{plain, plural, table, wrap};
use firedrill_text::shell::shell_quote;

/// What a search will try. `in_full`: with each single fault, and the reasons for leaving out others.
pub fn preview(space: &Space, search: &Exploration, in_full: bool) -> String {
    let Exploration { scenario, seed, matrix, .. } = search;
    let groups = space
        .topology
        .groups
        .iter()
        .map(|(name, nodes)| format!("{name} ({})", plural(nodes.len(), "node")));
    let faults = format!(
        "{} for {} each, then pairs and mixes",
        plural(matrix.cells.len(), "single fault"),
        space.lengths.high
    );
    let mut lines = wrap("", &format!("explore {scenario}, seed {seed}"));
    lines.extend(wrap("  groups  ", &groups.into_iter().collect::<Vec<_>>().join(", ")));
    lines.extend(wrap("  faults  ", &faults));
    if in_full {
        let rows = matrix.rows.iter().enumerate().filter_map(|(row, name)| {
            let cells = matrix.cells.iter().filter(|cell| cell.row == row);
            let columns = cells.map(|cell| matrix.columns[cell.column].clone());
            Some(vec![name.clone(), columns.reduce(|a, b| format!("{a}, {b}"))?])
        });
        lines.extend(
            table(&rows.into_iter().collect::<Vec<_>>())
                .lines()
                .map(|line| format!("          {}", line.trim_start())),
        );
        lines
            .extend(sentences::exclusions(search).iter().flat_map(|line| wrap("  omits   ", line)));
    }
    lines.extend(search.notes.iter().flat_map(|note| wrap("  note    ", note)));
    plain(&lines.join("\n"))
}

/// The line for a trial that follows those of the search.
pub fn trial_line(search: &Exploration, trial: &Trial) -> String {
    let Entry { word, detail, .. } = Entry::of(trial);
    let number = search.trials.len() + 1;
    let detail = match trial.outcome {
        Outcome::Survived { recovery: Some(_), counts_from_heal, .. } => {
            format!("{} {detail}", if counts_from_heal { "recovery" } else { "outage" })
        }
        _ => detail,
    };
    let stage = format!("{:?}", trial.proposal.stage).to_lowercase();
    let faults = search.matrix.describe(&trial.proposal.schedule);
    plain(
        format!("trial {number:<3} {stage:<6}  {word:<8}  {faults}: {detail}")
            .trim_end_matches([':', ' ']),
    )
}

/// The findings and the verdict. `folder` has the files of the search.
pub fn result(search: &Exploration, folder: &str) -> String {
    let mut lines = vec![String::new()];
    for (index, finding) in search.findings.iter().enumerate() {
        lines.extend(wrap(
            &format!("finding {}  ", index + 1),
            &search.matrix.describe(&finding.schedule),
        ));
        lines.extend(
            finding
                .failures
                .iter()
                .flat_map(|f| wrap("  FAIL  ", &format!("{}: {}", f.check, f.summary))),
        );
        if finding.drill.contains("<redacted>") {
            lines.push("  before you run its drill, replace each <redacted> in it".into());
        }
        let file = shell_quote(&format!("{folder}/{}", sentences::drill_file(search, index)));
        lines.push(format!("  {}\n  firedrill run {file}\n", sentences::recurrence(finding)));
    }
    lines.extend(super::dependencies::notes(search).iter().flat_map(|note| wrap("note  ", note)));
    lines.extend(sentences::problems(search).iter().flat_map(|problem| wrap("??    ", problem)));
    let verdict = format!(
        "{}: {} {}",
        search.scenario,
        sentences::verdict(search),
        sentences::coverage(search)
    );
    lines.extend(wrap(&format!("{}  ", search.verdict().name().to_uppercase()), &verdict));
    plain(&format!("{}\n  report  {folder}/report.html\n", lines.join("\n")))
}
