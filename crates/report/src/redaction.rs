//! Removes secrets from a report, and for notifications also what nodes, tests and commands have printed.
//!
//! Invariant: a text quotes such output only after its first line or after one of [`INTRODUCTIONS`], and evidence
//! only after [`OUTPUT_MARK`].

use std::borrow::Cow;

use super::run::RunReport;
use firedrill_consistency::OUTPUT_MARK;
use firedrill_core::secret::scrub;
use firedrill_judge::Code;

/// The words with which an error introduces a log or an answer in its first line.
const INTRODUCTIONS: [&str; 3] =
    ["; the end of its log", "; its last check printed", "; the answer ("];

/// A text without the output that it quotes.
pub fn without_output(text: &str) -> &str {
    let line = text.split_once('\n').map_or(text, |(first, _)| first.trim_end_matches(':'));
    let end = INTRODUCTIONS.iter().filter_map(|words| line.find(words)).min();
    &line[..end.unwrap_or(line.len())]
}

impl RunReport {
    /// Redacts all secrets, because external error messages may quote them.
    #[must_use]
    pub fn scrubbed(mut self) -> RunReport {
        let clean = |text: &mut String| {
            if let Cow::Owned(clean) = scrub(text) {
                *text = clean;
            }
        };
        clean(&mut self.description);
        self.labels.values_mut().chain(&mut self.set).for_each(clean);
        self.known_failure.iter_mut().for_each(|mark| clean(&mut mark.reason));
        self.faults.iter_mut().for_each(|fault| clean(&mut fault.what));
        self.edit_texts(clean);
        self
    }

    /// The report for notifications: without secrets, and without what the system and the tests have answered and
    /// printed.
    #[must_use]
    pub fn for_receivers(self) -> RunReport {
        let mut report = self.scrubbed();
        report.log_lines.clear();
        report.last_log_lines.clear();
        for case in &mut report.cases {
            case.facts.clear();
            case.example.clear();
            case.evidence.retain(|line| !line.starts_with(OUTPUT_MARK));
            // A case from a suite's own report has its name as its object, and its message as its summary.
            if case.code == Code::TestFailed && case.object.as_ref() == Some(&case.name) {
                case.summary = "failed".into();
            }
            // The reason of a drill that did not start continues there.
            if case.code == Code::NoRecord {
                case.evidence.clear();
            }
        }
        report.edit_texts(|text| *text = without_output(text).into());
        report
    }

    /// Changes each text that can quote an error or an output.
    fn edit_texts(&mut self, clean: impl Fn(&mut String) + Copy) {
        self.notes.iter_mut().for_each(clean);
        self.aborted.iter_mut().chain(&mut self.left_behind).for_each(clean);
        self.undelivered.iter_mut().for_each(clean);
        self.published.iter_mut().for_each(|link| clean(&mut link.url));
        self.origin.iter_mut().for_each(|origin| clean(&mut origin.system));
        self.coverage.iter_mut().for_each(|coverage| clean(&mut coverage.system));
        self.log_lines.iter_mut().chain(&mut self.last_log_lines).for_each(clean);
        self.events.iter_mut().for_each(|event| clean(&mut event.what));
        self.not_tested.iter_mut().for_each(|entry| clean(&mut entry.summary));
        for fault in &mut self.faults {
            fault.noticed.iter_mut().for_each(clean);
            for applied in fault.injected.iter_mut().chain(&mut fault.healed) {
                applied.proof.iter_mut().chain(&mut applied.unproven).for_each(clean);
            }
        }
        self.operations
            .iter_mut()
            .flat_map(|o| &mut o.reasons)
            .for_each(|(reason, _)| clean(reason));
        for case in &mut self.cases {
            clean(&mut case.summary);
            case.object.iter_mut().for_each(clean);
            case.evidence
                .iter_mut()
                .chain(&mut case.facts)
                .chain(&mut case.example)
                .for_each(clean);
            case.blame
                .iter_mut()
                .flat_map(|blame| &mut blame.lines)
                .for_each(|(_, text)| clean(text));
        }
    }
}
