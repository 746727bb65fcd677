//! GitHub workflow commands, which show a failure at the scenario's line in a pull request:
//! <https://docs.github.com/actions/reference/workflow-commands-for-github-actions>

use super::run::{CaseReport, RunReport, Status};
use super::{plain, suite_names};

/// For each run: an `::error` for each failed case, one `::warning` with the cause if a verdict is missing, one
/// if a trend got worse, and a `::notice` about its `known_failure`.
pub fn render(runs: &[RunReport]) -> String {
    let mut out = String::new();
    for (run, name) in runs.iter().zip(suite_names(runs)) {
        let failed: Vec<&CaseReport> =
            run.cases.iter().filter(|case| case.status == Status::Fail).collect();
        if !run.is_known_failure() {
            for case in &failed {
                let title = format!("{name}: {}", case.name);
                out += &command("error", run, case.line, &title, &details(case));
            }
        }
        if let Some(case) = undecided_case(run) {
            let title = format!("{name}: {}", run.describe_cause(case));
            out += &command("warning", run, case.line, &title, &details(case));
        }
        if let Some(note) = run.known_failure_note() {
            let line = failed.first().and_then(|case| case.line);
            out += &command("notice", run, line, &name, &note);
        }
        if let Some(note) = run.trend_note() {
            out += &command("warning", run, None, &name, &note);
        }
    }
    out
}

/// The inconclusive case from which the others follow.
fn undecided_case(run: &RunReport) -> Option<&CaseReport> {
    let cause = run.cause().filter(|case| case.status == Status::Inconclusive);
    let mut undecided = run.cases.iter().filter(|case| case.status == Status::Inconclusive);
    cause.or_else(|| undecided.find(|case| !run.follows_from_early_end(case)))
}

fn details(case: &CaseReport) -> String {
    let mut lines = vec![case.summary.clone()];
    lines.extend(case.blame.iter().flat_map(|blame| blame.sentences()));
    lines.extend(case.evidence.iter().cloned());
    lines.join("\n")
}

fn command(level: &str, run: &RunReport, line: Option<u32>, title: &str, message: &str) -> String {
    let file = escape_property(&run.file);
    let line = line.map(|line| format!(",line={line}")).unwrap_or_default();
    let title = escape_property(title);
    format!("::{level} file={file}{line},title={title}::{}\n", escape_data(message))
}

fn escape_data(text: &str) -> String {
    plain(text).replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn failure_is_annotated_at_the_checks_line() {
        let out = render(&[fixtures::failed()]);
        let lines: Vec<&str> = out.lines().collect();
        assert_eq!(lines.len(), 2, "{out}");
        assert!(
            lines[0].starts_with(
                "::error file=scenarios/leader-datacenter-loss.yaml,line=31,\
                 title=leader-datacenter-loss%3A recovery::outage 41.2 s, allowed 30 s%0Afault 1"
            ),
            "{out}"
        );
        assert!(lines[1].starts_with("::warning file="), "{out}");
    }

    #[test]
    fn text_cannot_inject_commands() {
        let mut run = fixtures::failed();
        run.cases[4].summary = "x\n::set-env name=A::b".into();
        assert!(
            render(&[run]).lines().all(|l| l.starts_with("::error") || l.starts_with("::warning"))
        );
    }
}
