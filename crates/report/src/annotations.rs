//! GitHub workflow commands, which show a failure at the scenario's line in a pull request:
//! <https://docs.github.com/actions/reference/workflow-commands-for-github-actions>

use super::run::{RunReport, Status};
use super::{plain, suite_names};

/// One line for each failed (`::error`) or inconclusive (`::warning`) case.
pub fn render(runs: &[RunReport]) -> String {
    let mut out = String::new();
    for (run, name) in runs.iter().zip(suite_names(runs)) {
        for case in &run.cases {
            let level = match case.status {
                Status::Fail => "error",
                Status::Inconclusive => "warning",
                Status::Pass | Status::Skipped => continue,
            };
            let line = case.line.map(|line| format!(",line={line}")).unwrap_or_default();
            let file = escape_property(&run.file);
            let title = escape_property(&format!("{name}: {}", case.name));
            let mut message = vec![case.summary.clone()];
            message.extend(case.blame.iter().flat_map(|blame| blame.sentences()));
            message.extend(case.evidence.iter().cloned());
            let message = escape_data(&message.join("\n"));
            out += &format!("::{level} file={file}{line},title={title}::{message}\n");
        }
    }
    out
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
