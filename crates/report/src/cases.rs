//! Cases as text. A failure has labelled lines that lead to its cause, and as much evidence as there is room for.

use std::collections::BTreeSet;

use anstyle::Style;

use crate::layout::{self, BAD, COLUMNS, Colour, DIM, GOOD, WARNING, wrap};
use crate::plain::{one_line, plain};
use crate::{CaseReport, RunReport, Status};
use firedrill_judge::Code;
use firedrill_judge::blame::is_loss;
use firedrill_text::shorten;

const INDENT: &str = "      ";
/// The lines that a summary, a labelled text and a line of a log may have on a short screen.
const SUMMARY_LINES: usize = 6;
const LABELLED_LINES: usize = 4;
const LOG_LINES: usize = 2;
/// The room of each failure, if there are too many for one screen.
const ROOM_MIN: usize = 14;
/// The lines of a failed program that matter more than the nodes' logs.
const OUTPUT_LINES_MIN: usize = 6;

pub(super) fn mark(status: Status) -> (&'static str, Style) {
    match status {
        Status::Pass => ("ok", GOOD),
        Status::Fail => ("FAIL", BAD),
        Status::Inconclusive => ("??", WARNING),
        Status::Skipped => ("skip", DIM),
    }
}

/// `room` is the number of lines that all failures share. With `None`, each failure shows all its evidence.
pub(super) fn render(
    run: &RunReport,
    mut cases: Vec<&CaseReport>,
    room: Option<usize>,
    colour: Colour,
) -> Vec<String> {
    let failures = cases.iter().filter(|case| case.status == Status::Fail).count();
    let mut out = vec![];
    // Next to a failure, the cases without a verdict matter little.
    if room.is_some() && failures > 0 {
        for case in cases.extract_if(.., |case| case.status != Status::Fail) {
            out.extend(head(case, 2, colour));
        }
    }
    let room_per_failure =
        room.map(|room| ROOM_MIN.max(room.saturating_sub(out.len()) / failures.max(1)));
    let mut printed = Printed::default();
    for case in cases {
        let room = if case.status == Status::Fail { room_per_failure } else { None };
        out.extend(render_case(run, case, room, colour, &mut printed));
    }
    out
}

/// The texts of earlier cases, which later ones do not repeat.
#[derive(Default)]
struct Printed<'a> {
    blame_lines: BTreeSet<&'a (String, String)>,
    examples: BTreeSet<&'a [String]>,
    has_logs: bool,
}

/// Renders a case in `room` lines, or in full with `None`.
fn render_case<'a>(
    run: &RunReport,
    case: &'a CaseReport,
    room: Option<usize>,
    colour: Colour,
    printed: &mut Printed<'a>,
) -> Vec<String> {
    let is_short = room.is_some();
    let limit = |lines: usize| if is_short { lines } else { usize::MAX };
    let head = head(case, limit(SUMMARY_LINES), colour);
    let hint = run.explanation(case).map(|entry| entry.hint(INDENT)).unwrap_or_default();

    let mut blame: Part = vec![];
    for line in case.blame.iter().flat_map(|blame| &blame.lines) {
        let (label, text) = line;
        let is_in_summary =
            label == "cause" && case.summary.contains(text.split(" (line").next().unwrap_or(text));
        if !is_in_summary && printed.blame_lines.insert(line) {
            blame.push(labelled(label, text, limit(LABELLED_LINES)));
        }
    }
    let shows_example = is_short && printed.examples.insert(case.example.as_slice());
    let example = if shows_example { example(case) } else { vec![] };
    // The logs belong to the whole run, so only the first failure has them.
    let mut logs: Part = vec![];
    if case.status == Status::Fail && !printed.has_logs {
        printed.has_logs = true;
        for (line, label) in run.log_lines.iter().zip(labels("logs")) {
            logs.push(labelled(label, line, limit(LOG_LINES)));
        }
    }

    let mut parts = [blame, example, evidence(case, is_short), logs];
    let room = room.map_or(usize::MAX, |room| room.saturating_sub(head.len() + hint.len()));
    if case.code == Code::TestFailed && !case.is_of_suite() {
        keep_end_of_output(&mut parts, room);
    }
    [head, fit(parts, room), hint].concat()
}

/// Texts of one or more lines each.
type Part = Vec<Vec<String>>;

/// Drops the first lines of a program's output until all parts fit, because its result is at the end.
fn keep_end_of_output(parts: &mut [Part; 4], room: usize) {
    while parts.iter().flatten().map(Vec::len).sum::<usize>() > room {
        let [_, _, output, logs] = parts;
        if output.len() <= OUTPUT_LINES_MIN && logs.pop().is_some() {
            continue;
        }
        if output.len() <= 1 {
            return;
        }
        output.remove(0);
    }
}

/// Takes as many whole texts as fit. Evidence and logs take turns, because either may have the cause.
fn fit(parts: [Part; 4], room: usize) -> Vec<String> {
    let total: usize = parts.iter().flatten().map(Vec::len).sum();
    let mut left = if total > room { room.saturating_sub(1) } else { room };
    let mut counts = [0; 4];
    let order =
        [(0, usize::MAX), (1, 2), (2, 2), (3, usize::MAX), (1, usize::MAX), (2, usize::MAX)];
    for (part, most) in order {
        while let Some(text) = parts[part].get(counts[part])
            && counts[part] < most
        {
            let Some(rest) = left.checked_sub(text.len()) else { break };
            left = rest;
            counts[part] += 1;
        }
    }
    let taken =
        parts.into_iter().zip(counts).flat_map(|(part, count)| part.into_iter().take(count));
    taken.flatten().chain((total > room).then(|| format!("{INDENT}  ... (-v shows all)"))).collect()
}

fn head(case: &CaseReport, limit: usize, colour: Colour) -> Vec<String> {
    let (mark, style) = mark(case.status);
    let is_problem = matches!(case.status, Status::Fail | Status::Inconclusive);
    let line = match case.line {
        Some(line) if is_problem => format!(" (line {line})"),
        _ => String::new(),
    };
    // The age of a loss mostly measures the final wait, and the labelled lines have its times.
    let has_times =
        limit < usize::MAX && case.blame.as_ref().is_some_and(|all| !all.times_s.is_empty());
    let clauses =
        case.summary.split("; ").filter(|one| !(has_times && one.starts_with("the oldest ")));
    let text = format!(
        "{}: {}{line}",
        one_line(&case.name),
        one_line(&clauses.into_iter().collect::<Vec<_>>().join("; "))
    );
    let mut lines = cut(wrap(INDENT, &text), limit);
    // Add the mark after wrapping, so that colour codes do not count towards the width.
    if let Some(first) = lines.first_mut() {
        *first = format!("{}  {}", colour.paint(style, &format!("{mark:<4}")), first.trim_start());
    }
    lines
}

/// The label of the first text of a part, and then none.
fn labels(first: &str) -> impl Iterator<Item = &str> {
    [first].into_iter().chain(std::iter::repeat(""))
}

fn labelled(label: &str, text: &str, limit: usize) -> Vec<String> {
    cut(wrap(&format!("{INDENT}{label:<10}"), &one_line(text)), limit)
}

fn cut(mut lines: Vec<String>, limit: usize) -> Vec<String> {
    if lines.len() > limit {
        lines.truncate(limit);
        let last =
            lines.pop().map(|line| line.chars().take(COLUMNS - 4).collect::<String>() + " ...");
        lines.extend(last);
    }
    lines
}

/// Cuts long words, too. The link of a trace stays whole.
fn example(case: &CaseReport) -> Part {
    let lines = case.example.iter().zip(labels("example")).map(|(text, label)| {
        let width = COLUMNS - INDENT.len() - 13;
        match (text.starts_with("http"), case.code) {
            (true, _) => labelled(label, text, 1),
            (_, code) if is_loss(code) => {
                labelled(label, &shorten::text(&one_line(text), width), 1)
            }
            _ => {
                let words = text.split_whitespace().map(|word| shorten::text(word, width));
                labelled(label, &words.into_iter().collect::<Vec<_>>().join(" "), 2)
            }
        }
    });
    lines.collect()
}

/// The evidence and the facts of a case that failed or is inconclusive. A short screen leaves out the facts, and the
/// lines that repeat the labelled ones.
fn evidence(case: &CaseReport, is_short: bool) -> Part {
    if !matches!(case.status, Status::Fail | Status::Inconclusive) {
        return vec![];
    }
    let has_time = is_short && case.blame.as_ref().is_some_and(|blame| !blame.times_s.is_empty());
    let mut texts: Vec<&String> =
        case.evidence.iter().filter(|text| **text != case.summary).collect();
    if has_time {
        texts.retain(|text| !repeats_labelled_line(case.code, text));
    }
    if !is_short {
        texts.extend(&case.facts);
    }

    let mut part = vec![];
    for text in texts {
        let text = plain(text).replace('\t', "  ");
        part.extend(text.lines().map(|line| layout::evidence("        ", line)));
    }
    part
}

/// Whether a line of evidence repeats the labelled lines of its case: lost operations, or the times of other faults.
fn repeats_labelled_line(code: Code, line: &str) -> bool {
    match code {
        Code::RecoveryTooSlow | Code::NotRecovered => line.starts_with("fault "),
        _ => is_loss(code) && (line.contains("  process ") || line.starts_with("... and ")),
    }
}
