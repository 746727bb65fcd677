//! Removes secrets from a report.

use std::borrow::Cow;

use super::run::RunReport;
use firedrill_core::secret::scrub;

impl RunReport {
    /// Redacts all known secrets, because external error messages may quote them.
    #[must_use]
    pub fn scrubbed(mut self) -> RunReport {
        let clean = |text: &mut String| {
            if let Cow::Owned(clean) = scrub(text) {
                *text = clean;
            }
        };
        self.labels.values_mut().chain(&mut self.set).for_each(clean);
        self.aborted.iter_mut().chain(&mut self.left_behind).for_each(clean);
        self.undelivered.iter_mut().chain([&mut self.description]).for_each(clean);
        self.published.iter_mut().for_each(|link| clean(&mut link.url));
        self.origin.iter_mut().for_each(|origin| clean(&mut origin.system));
        self.coverage.iter_mut().for_each(|coverage| clean(&mut coverage.system));
        self.known_failure.iter_mut().for_each(|mark| clean(&mut mark.reason));
        self.log_lines.iter_mut().chain(&mut self.last_log_lines).for_each(clean);
        self.events.iter_mut().for_each(|event| clean(&mut event.what));
        self.not_tested.iter_mut().for_each(|entry| clean(&mut entry.summary));
        for fault in &mut self.faults {
            clean(&mut fault.what);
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
        self
    }
}
