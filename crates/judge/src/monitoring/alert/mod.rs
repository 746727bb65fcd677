//! Judges an alert: whether it fired after each fault, arrived, and was resolved after the heal, each in time.
//!
//! The record has the state of the alert as samples: 1 if an instance is firing, 0 if none is. Those of Prometheus come
//! at intervals, so a change lies between two samples. Notifications come when the state changes, and are exact.

mod step;
mod text;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::claims::claim;
use crate::claims::claim::Evaluation;
use crate::spec;
use crate::spec::AlertUntil;
use crate::times::analysis::Analysis;
use crate::times::outages::Rule;
use crate::times::window::Window;
use crate::{Code, Measurement};
use firedrill_record::history::{FaultSpan, Record, Sample, SampleValue};
use step::{EarlyEnd, Outcome, States, Step};

/// Compares the times of an alert with their limits.
#[derive(Debug)]
pub struct Alert(pub spec::Alert);

/// The result of one step after a fault.
struct StepResult<'a> {
    fault: &'a FaultSpan,
    step: Step,
    limit: Duration,
    evaluation: Evaluation,
    outcome: Outcome,
}

impl spec::Alert {
    /// Like [`spec::Alert::samples`], if checks ask several servers or receivers about the same alert.
    pub fn samples_by_source(&self) -> [String; 3] {
        let url = self.prometheus.as_deref().unwrap_or_default();
        // Without the login and the query, which may be secret.
        let server = url.rsplit('@').next().and_then(|rest| rest.split('?').next()).unwrap_or(url);
        let server = server.split_once("://").map_or(server, |(_, rest)| rest);
        let receiver = self.receiver.as_deref().unwrap_or_default();
        let [state, others, notifications] = self.samples();
        [
            format!("{state} at {server}"),
            format!("{others} at {server}"),
            format!("{notifications} at {receiver}"),
        ]
    }
}

impl Alert {
    /// Measures the record of an analysis.
    pub fn measure(&self, analysis: &Analysis) -> Measurement {
        let record = analysis.record;
        if record.faults.is_empty() {
            return Measurement::new(Code::NoFault, text::NO_FAULT);
        }
        let mut names = self.0.samples();
        for (name, by_source) in names.iter_mut().zip(self.0.samples_by_source()) {
            if record.samples.iter().any(|sample| sample.probe == by_source) {
                *name = by_source;
            }
        }
        let [state, others, notifications] = names;
        let polled = States::from_record(record, &state, true);
        let notified = States::from_record(record, &notifications, false);
        let steps = [
            (Step::Fires, self.0.fires, &polled),
            (Step::Delivered, self.0.delivered, &notified),
            (
                Step::Resolves,
                self.0.resolves,
                self.0.prometheus.as_ref().map_or(&notified, |_| &polled),
            ),
        ];
        let mut results = vec![];
        for fault in &record.faults {
            for (step, limit, states) in steps {
                let Some(limit) = limit.map(|limit| limit.0) else { continue };
                let (evaluation, outcome) =
                    step::measure(record, fault, (step, limit), [states, &polled]);
                results.push(StepResult { fault, step, limit, evaluation, outcome });
            }
        }
        let mut measured = self.summarize(&results, record, &Sample::diagnosis_of(&state));
        let early = Window::all(record)
            .flat_map(|window| [&polled, &notified].map(|all| all.early_end(record, window)));
        let early = early.flatten().filter(|early| match self.0.until {
            AlertUntil::Heal => true,
            AlertUntil::Recovery => early.doubt.is_none() && !follows_recovery(analysis, early),
            AlertUntil::Any => false,
        });
        if let Some(early) = early.min_by_key(|early| early.doubt.is_some()) {
            measured.summary += &text::early_end(&early);
            let evaluation = Evaluation::from(
                early.doubt.map_or(Code::AlertClearedEarly, |_| Code::AlertUnknown),
            );
            if evaluation.rank() > measured.evaluation.rank() {
                measured = Measurement { evaluation, ..measured }.during(Some(early.fault));
            }
        }
        let others: Vec<_> = record.samples.iter().filter(|s| s.probe == others).collect();
        match self.check_other_alerts(record, &others) {
            Some(other) if other.evaluation.rank() > measured.evaluation.rank() => other,
            _ => measured,
        }
    }
}

impl Alert {
    /// `diagnoses`: the name of the samples that explain why the alert does not fire or arrive.
    fn summarize(&self, results: &[StepResult], record: &Record, diagnoses: &str) -> Measurement {
        let (evaluation, deciding) = claim::combine(results, |result| result.evaluation);
        let cause = deciding.and_then(|result| diagnosis(record, diagnoses, result));
        let mut measured =
            Measurement::new(evaluation, text::summary(&self.0, results, deciding, cause))
                .about(self.0.selector())
                .during(deciding.map(|result| result.fault))
                .with_evidence(results.iter().map(|result| text::describe_step(&self.0, result)));
        for (step, name) in [
            (Step::Fires, "alert_fires_ms"),
            (Step::Delivered, "alert_delivered_ms"),
            (Step::Resolves, "alert_resolves_ms"),
        ] {
            let elapsed = results.iter().filter_map(|result| match result.outcome {
                Outcome::After(elapsed, _) if result.step == step => Some(elapsed),
                _ => None,
            });
            if let Some(elapsed) = elapsed.max() {
                measured = measured.with_figure(name, elapsed.as_secs_f64() * 1e3);
            }
        }
        measured
    }

    /// Returns a measurement if another alert started to fire after the first injection, or may have.
    fn check_other_alerts(&self, record: &Record, samples: &[&Sample]) -> Option<Measurement> {
        if !self.0.no_other_alerts {
            return None;
        }
        let injected = record.faults.iter().filter_map(|f| f.injected.as_ref().map(|c| c.issued));
        let first = injected.min()?;
        let names = |sample: &Sample| match &sample.value {
            SampleValue::Fails(names) => names.split(", ").map(String::from).collect(),
            _ => BTreeSet::new(),
        };
        let has_result = |s: &&Sample| !matches!(s.value, SampleValue::Unknown(_));
        let (before, after) = samples.split_at(samples.partition_point(|s| s.at < first));
        let known: BTreeSet<String> = before.iter().flat_map(|s| names(s)).collect();
        let new = after.iter().find_map(|s| Some((s, names(s).difference(&known).next()?.clone())));
        match new {
            Some((sample, name)) if before.iter().any(has_result) => {
                let summary = text::other(&self.0, &name, record, sample.at);
                Some(Measurement::new(Code::OtherAlert, summary).about(name))
            }
            None if !after.is_empty() && after.iter().all(has_result) => None,
            _ => {
                let unknown = samples.iter().rfind(|sample| !has_result(sample));
                Some(Measurement::new(
                    Code::AlertUnknown,
                    text::others_unknown(record.clock(), unknown.copied()),
                ))
            }
        }
    }
}

/// Whether the fault caused an outage that was over when the alert cleared. An alert about errors, or about a missing
/// leader, is right to end with the failover.
fn follows_recovery(analysis: &Analysis, early: &EarlyEnd) -> bool {
    let Some(outages) = analysis.outages(Rule::default()) else { return false };
    let Some(window) = Window::of(analysis.record, early.fault) else { return false };
    let during = window.injected.issued..early.at;
    let mut own = outages
        .noticeable()
        .filter(|outage| outage.start.at < during.end && during.start < outage.end.at)
        .peekable();
    own.peek().is_some() && own.all(|outage| outage.end.earliest <= during.end)
}

/// Returns the last diagnosis during the fault, if the alert did not fire or arrive.
fn diagnosis<'a>(record: &'a Record, name: &str, result: &StepResult) -> Option<&'a str> {
    match (result.step, &result.outcome) {
        (Step::Fires | Step::Delivered, Outcome::TimedOut(_)) | (_, Outcome::NeverFired) => {}
        _ => return None,
    }
    let healed = result.fault.healed.as_ref()?.issued;
    match &record.samples.iter().rfind(|s| s.probe == name && s.at < healed)?.value {
        SampleValue::Fails(cause) => Some(cause),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
