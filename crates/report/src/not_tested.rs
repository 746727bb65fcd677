//! What a run that passed has not tested, and the verdicts that follow from it.

use super::run::{CaseReport, NotTestedReport, RunReport, Status};
use firedrill_judge::Code;
use firedrill_judge::not_tested::{NotTested, NotTestedCode};

impl NotTestedReport {
    /// A few words and the code, if nearly each drill of its kind has this entry.
    pub(crate) fn brief(&self) -> Option<String> {
        let summary = match self.code.as_str() {
            "unsynced-writes" if self.summary.starts_with("a loss of power: `") => {
                "a loss of power, which `power-loss` tests"
            }
            "no-list" => "duplicates, which only a list shows",
            "restore-size" => "a restore of more data",
            _ => return None,
        };
        Some(NotTestedReport { summary: summary.into(), ..self.clone() }.describe())
    }

    /// The sentence, followed by the code.
    pub(crate) fn describe(&self) -> String {
        let accepted = if self.accepted { ", accepted" } else { "" };
        format!("{} ({}{accepted})", self.summary, self.code)
    }
}

impl RunReport {
    /// Sets what the run has not tested. `accepted`: the codes that its scenario accepts.
    #[must_use]
    pub fn with_not_tested(mut self, all: Vec<NotTested>, accepted: &[NotTestedCode]) -> RunReport {
        let all = all.into_iter().map(|entry| NotTestedReport {
            code: entry.code.name().into(),
            accepted: accepted.contains(&entry.code),
            summary: entry.summary,
            objection: entry.objection,
        });
        self.not_tested = all.collect();
        self
    }

    /// Adds a case for each gap that prevents a pass, unless the scenario accepts it.
    #[must_use]
    pub fn with_objections(mut self) -> RunReport {
        for entry in self.not_tested.clone() {
            let Some(code) = entry.objection.filter(|_| !entry.accepted) else { continue };
            let summary = format!(
                "{}; if you mean it, add to the scenario: accept: [{}]",
                entry.summary, entry.code
            );
            let case = CaseReport::new(entry.code, code.verdict().into(), summary);
            self = self.with_case(case.with_code(code));
        }
        self
    }

    /// Adds an inconclusive case if the run has not tested something that its scenario does not accept.
    #[must_use]
    pub fn judged_strictly(self) -> RunReport {
        let open = self.not_tested.iter().filter(|entry| !entry.accepted);
        let codes = open.map(|entry| entry.code.as_str()).collect::<Vec<_>>().join(", ");
        if codes.is_empty() || self.verdict != Status::Pass {
            return self;
        }
        let summary = format!(
            "the drill has not tested everything; extend it, or add to `accept` in the scenario: \
             {codes}"
        );
        let case = CaseReport::new("strict", Status::Inconclusive, summary);
        self.with_case(case.with_code(Code::NotTested))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::html::{self, Page};
    use crate::text::{self, Colour, Detail};
    use crate::{fixtures, json, junit, markdown};

    fn passed(accepted: bool) -> RunReport {
        let code = "unsynced-writes".into();
        let summary = "a loss of power".into();
        let not_tested = vec![NotTestedReport { code, summary, accepted, objection: None }];
        RunReport { not_tested, ..fixtures::passed() }
    }

    #[test]
    fn each_format_shows_the_entries() {
        let runs = [passed(false)];
        let page =
            Page { report: &runs[0], run: None, thresholds: &[], diagnosis: None, warnings: &[] };
        for output in [
            text::render(&runs, Detail::Problems, Colour::No),
            text::render(&runs, Detail::Summary, Colour::No),
            markdown::render(&runs),
            junit::render(&runs).unwrap(),
            json::render(&runs, 0).unwrap(),
            html::page(page).unwrap(),
        ] {
            let is_shown = output.contains("a loss of power") && output.contains("unsynced-writes");
            assert!(is_shown, "{output}");
        }
    }

    #[test]
    fn strict_run_passes_only_with_accepted_entries() {
        assert_eq!(passed(true).judged_strictly(), passed(true));
        let report = passed(false).judged_strictly();
        assert_eq!(report.verdict, Status::Inconclusive);
        assert_eq!(report.deciding_case().unwrap().code, Code::NotTested);
    }
}
