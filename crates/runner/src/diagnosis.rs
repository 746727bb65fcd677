//! Collects what a run's folder has of the system's answers and logs.

use std::path::Path;

use crate::journal::log_redaction;
use crate::{exchanges, node_logs};
use firedrill_core::secret;
use firedrill_record::history::Record;
use firedrill_report::diagnosis::Diagnosis;
use firedrill_report::{RunReport, Status};
use firedrill_scenario::Scenario;

/// Reads the answers and logs, and adds to the report what the terminal and JUnit show of them.
pub(crate) fn add(
    report: &mut RunReport,
    folder: &Path,
    run: &Record,
    mut scenario: Option<&mut Scenario>,
) -> Diagnosis {
    let may_read_logs = may_read_logs(folder, run, scenario.as_deref_mut());
    let scenario = scenario.as_deref();
    let traces = scenario.and_then(|scenario| scenario.traces.as_ref());
    let mut diagnosis = Diagnosis {
        exchanges: exchanges::read(folder),
        trace_url: traces.map(|traces| traces.url.clone()),
        ..Diagnosis::default()
    };
    if may_read_logs {
        let search = diagnosis.search(report, run);
        diagnosis.logs = node_logs::search(folder, run, &search);
    }
    let shows_logs = scenario.is_some_and(Scenario::shows_logs);
    report.add_diagnosis(run, &diagnosis, shows_logs);

    let is_hidden_by_default =
        !shows_logs && scenario.is_some_and(|scenario| scenario.show_logs.is_none());
    let needs_logs = report.verdict == Status::Fail || !report.dead_nodes.is_empty();
    let has_logs = run.header.layout().abilities().has_containers;
    report.hides_logs = needs_logs && has_logs && is_hidden_by_default;
    diagnosis
}

/// Whether the nodes' logs cannot reveal a secret: they are redacted, or the scenario has none.
fn may_read_logs(folder: &Path, record: &Record, scenario: Option<&mut Scenario>) -> bool {
    let has_secrets = scenario.is_none_or(|scenario| {
        !scenario.secrets().is_empty() || scenario.sources.text().contains(secret::REDACTED)
    });
    // The logs of local nodes are redacted after the drill, by the runner or else by whatever heals it.
    let is_redacted = record.end.is_some() || !record.header.layout().is_local();
    is_redacted || log_redaction::is_done(folder).unwrap_or(!has_secrets)
}
