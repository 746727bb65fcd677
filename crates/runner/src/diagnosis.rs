//! Collects what a run's folder has of the system's answers and logs.

use std::path::Path;

use crate::{exchanges, node_logs};
use firedrill_core::secret;
use firedrill_record::history::run::Run;
use firedrill_report::diagnosis::Diagnosis;
use firedrill_report::{RunReport, Status};
use firedrill_scenario::Scenario;

/// Reads them, and adds to the report what the terminal and JUnit show of them.
pub(crate) fn add(
    report: &mut RunReport,
    folder: &Path,
    run: &Run,
    mut scenario: Option<&mut Scenario>,
) -> Diagnosis {
    // The logs of local nodes are redacted after the drill, by the runner or by its watchdog.
    let has_secrets = scenario.as_mut().is_none_or(|scenario| {
        !scenario.secrets().is_empty() || scenario.sources.text().contains(secret::REDACTED)
    });
    let is_redacted = run.record.end.is_some() || !run.record.header.layout().is_local();
    let mut diagnosis = Diagnosis {
        exchanges: exchanges::read(folder),
        trace_url: scenario.as_ref().and_then(|all| Some(all.traces.as_ref()?.url.clone())),
        ..Diagnosis::default()
    };
    if is_redacted || !has_secrets || secret::has_known_secrets() {
        let search = diagnosis.search(report, run);
        diagnosis.logs = node_logs::search(folder, run, &search);
    }
    let shows_logs = scenario.as_ref().is_some_and(|all| all.shows_logs());
    report.add_diagnosis(run, &diagnosis, shows_logs);
    let is_default = scenario.is_some_and(|all| all.show_logs.is_none());
    let needs_logs = report.verdict == Status::Fail || !report.dead_nodes.is_empty();
    let has_logs = run.record.header.layout().abilities().has_containers;
    report.hides_logs = needs_logs && has_logs && is_default && !shows_logs;
    diagnosis
}
