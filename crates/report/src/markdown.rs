//! A Markdown summary for GitHub's job summary (`GITHUB_STEP_SUMMARY`) or a comment.

use super::outcome::Outcome;
use super::plain::one_line;
use super::run::{CaseReport, RunReport, Status};
use super::suite::{COLUMNS, Summary};
use super::{plain, text};

/// GitHub drops the whole summary of a step if it has more bytes than this.
pub const GITHUB_LIMIT: usize = 1024 * 1024;
const OMISSION: &str = "\nThis summary is incomplete, because of its size. See the reports.\n";

/// Renders the summary of all runs, then the failed and inconclusive cases of each.
pub fn render(runs: &[RunReport]) -> String {
    render_within(runs, GITHUB_LIMIT)
}

/// Like [`render`], in at most `limit` bytes. Omits whole paragraphs from the end, and says so.
pub fn render_within(runs: &[RunReport], limit: usize) -> String {
    let Some(room) = limit.checked_sub(OMISSION.len()) else { return String::new() };
    let mut out = String::new();
    for paragraph in paragraphs(runs) {
        if out.len() + paragraph.len() > room {
            return out + OMISSION;
        }
        out += &paragraph;
    }
    out
}

fn paragraphs(runs: &[RunReport]) -> Vec<String> {
    let summary = Summary::of(runs);
    let mut out = vec![table(&summary, runs), format!("\n{}\n", escape_cell(&summary.totals))];
    if let Some(time) = &summary.time {
        out.push(format!("\n{time}\n"));
    }
    if let Some(undrilled) = &summary.undrilled {
        out.push(format!("\n{}\n", escape_cell(undrilled)));
    }
    if !summary.causes.is_empty() {
        out.push("\n".into());
    }
    for cause in summary.causes.iter().rev() {
        out.push(format!("- **{}** {}\n", cause.label, escape_cell(&cause.describe())));
    }
    for (row, run) in summary.rows.iter().zip(runs) {
        out.extend(details(run, &row.name));
    }
    out
}

fn table(summary: &Summary, runs: &[RunReport]) -> String {
    let mut out = format!("### firedrill\n\n| {} | seed |\n", COLUMNS.join(" | "));
    out += &format!("|{}\n", "---|".repeat(COLUMNS.len() + 1));
    for (row, run) in summary.rows.iter().zip(runs) {
        let verdict = format!("{} {}", mark(row.outcome), row.outcome.name());
        let mut cells = vec![escape_cell(&row.name), verdict];
        cells.extend(row.figures.iter().map(|figure| escape_cell(figure)));
        cells.push(run.seed.map(|seed| seed.to_string()).unwrap_or_default());
        out += &format!("| {} |\n", cells.join(" | "));
    }
    out
}

fn mark(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Pass => ":white_check_mark:",
        Outcome::KnownFailure => ":warning:",
        Outcome::Fail => ":x:",
        Outcome::Inconclusive => ":grey_question:",
        Outcome::Skipped | Outcome::NotRun => ":fast_forward:",
    }
}

/// How to mark a case in the details. `None`: it is no problem, or the summary has said all about it.
fn problem(run: &RunReport, case: &CaseReport) -> Option<Outcome> {
    match case.status {
        Status::Fail => Some(Outcome::of(run)),
        Status::Inconclusive if !run.not_run && !run.follows_from_early_end(case) => {
            Some(Outcome::Inconclusive)
        }
        _ => None,
    }
}

/// The paragraphs about one run.
fn details(run: &RunReport, name: &str) -> Vec<String> {
    let name = escape_cell(name);
    let mut out = vec![];
    for case in &run.cases {
        let Some(outcome) = problem(run, case) else { continue };
        let point = format!("{}: {}", escape_cell(&case.name), escape_cell(&case.summary));
        out.push(format!("\n{} **{name}**, {point}\n", mark(outcome)));
        let blame = case.blame.iter().flat_map(|blame| blame.sentences());
        let lines: Vec<_> = blame.chain(case.evidence.iter().cloned()).collect();
        if !lines.is_empty() {
            out.push(code_block("text", &lines.join("\n")));
        }
    }
    let timeline = text::timeline(run);
    if !out.is_empty() && !timeline.is_empty() {
        let timeline = code_block("text", &timeline);
        out.push(format!("\n<details><summary>Timeline</summary>\n{timeline}\n</details>\n"));
    }
    for text in crate::sentences::describe_dead_nodes(run).iter().chain(&run.not_back) {
        out.push(format!("\n:warning: **{name}**, not back: {}\n", escape_cell(text)));
    }
    for entry in &run.not_tested {
        let text = escape_cell(&entry.describe());
        out.push(format!("\n:information_source: **{name}**, not tested: {text}\n"));
    }
    for note in run.repairs.iter().chain(&run.notes) {
        out.push(format!("\n:information_source: **{name}**, {}\n", escape_cell(note)));
    }
    for reason in &run.undelivered {
        out.push(format!("\n:warning: not notified: {}\n", escape_cell(reason)));
    }
    out
}

/// A code block with a fence longer than any run of backticks in the text.
pub(crate) fn code_block(language: &str, text: &str) -> String {
    let text = plain(text);
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("\n{fence}{language}\n{}\n{fence}\n", text.trim_end())
}

/// Escapes text for a table cell.
pub(crate) fn escape_cell(text: &str) -> String {
    let mut out = String::new();
    for c in one_line(text).chars() {
        match c {
            '<' => out += "&lt;",
            '&' => out += "&amp;",
            '|' | '`' | '*' | '_' | '~' | '[' | ']' | '\\' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn a_failed_run_shows_its_evidence() {
        insta::assert_snapshot!(render(&[fixtures::failed(), fixtures::passed()]), @r#"
        ### firedrill

        | drill | verdict | outage | data loss | availability | duration | seed |
        |---|---|---|---|---|---|---|
        | leader-datacenter-loss | :x: fail | - | - | - | 1 min 5 s | 42 |
        | leader-datacenter-loss #2 | :white_check_mark: pass | - | - | - | 1 min 5 s | 42 |

        2 drills: 1 passed, 1 failed

        - **fail** leader-datacenter-loss: recovery: outage 41.2 s, allowed 30 s

        :x: **leader-datacenter-loss**, recovery: outage 41.2 s, allowed 30 s

        ```text
        fault 1 kill n1, n2 (dc1), confirmed at 10.012 s
        no write was acknowledged from 10.012 s to 51.2 s; clients heard `no leader` 9,120 times
        ```

        :grey_question: **leader-datacenter-loss**, latency: 2 operations after it, 100 needed

        <details><summary>Timeline</summary>

        ```text
             0.0 s  load begins
             8.0 s  fault 1: kill n1, n2 (dc1): injected (took 12 ms)
                      n1: connect refused after 0.2 ms
                      n2: connect refused after 0.2 ms
             8.9 s  n3 leads
            23.0 s  fault 1: kill n1, n2 (dc1): healed (took 12 ms)
                      n1: answers after 310 ms
                      n2: answers after 310 ms
        ```

        </details>
        "#);
    }

    #[test]
    fn many_failed_cases_fit_the_limit_of_github() {
        let mut run = fixtures::failed();
        run.cases[4].evidence = vec!["x".repeat(700)];
        run.cases = vec![run.cases[4].clone(); 1700];
        let runs = [run, fixtures::passed()];
        let out = render(&runs);
        assert!(out.len() <= GITHUB_LIMIT && out.ends_with(OMISSION));
        assert!(out.contains("2 drills: 1 passed, 1 failed"));
        assert_eq!(out.matches("```").count() % 2, 0);
        assert_eq!(render_within(&runs, 10), "");
    }

    #[test]
    fn markup_in_text_is_escaped() {
        let mut run = fixtures::failed();
        run.scenario = "a | b <script>".into();
        run.cases[4].evidence = vec!["```".into(), "# no headline".into()];
        let out = render(&[run]);
        assert!(!out.contains("<script>") && out.contains("a \\| b"), "{out}");
        assert!(out.contains("````text\n```\n# no headline\n````"), "{out}");
    }
}
