//! Reports scenarios that cannot run to their receivers, so that a broken scheduled job is noticed.

use std::path::Path;

use futures::future::join_all;
use tokio_util::sync::CancellationToken;

use super::Notifier;
use super::endpoint::Endpoint;
use crate::error::Error;
use crate::{Overrides, read_outline, secrets};
use firedrill_core::runtime::Runtime;
use firedrill_report::RunReport;
use firedrill_report::notify::About;

/// Sends these reports of drills that did not start, and adds name, target and time to them. Blocks.
pub fn not_started(
    reports: Vec<RunReport>,
    overrides: &Overrides,
) -> Result<Vec<RunReport>, Error> {
    if reports.is_empty() {
        return Ok(reports);
    }
    let all = reports.into_iter().map(|report| notify_one(report, overrides));
    let runtime = Runtime::current_thread()?;
    let reports = runtime.block_on(join_all(all));
    runtime.shutdown_background(); // a name lookup may hang
    Ok(reports)
}

async fn notify_one(mut report: RunReport, overrides: &Overrides) -> RunReport {
    let file = Path::new(&report.file);
    let mut outline = read_outline(file, overrides);
    let mut endpoints = vec![];
    let mut unusable = vec![];
    for receiver in &mut outline.notify {
        match secrets::resolve_receiver(&mut receiver.value, &outline.sources, file) {
            Ok(()) => endpoints.push(Endpoint::of(&receiver.value)),
            Err(why) => unusable.push(format!("{}: {why}", receiver.name())),
        }
    }
    report.scenario = outline.name.unwrap_or(report.scenario);
    report.environment.clone_from(&overrides.environment);
    let target = overrides.target.map(|kind| kind.to_string());
    report.target = target.or(outline.target);
    let about = About {
        run: String::new(),
        scenario: report.scenario.clone(),
        target: report.target.clone().unwrap_or_default(),
        labels: outline.labels,
    };
    let mut notifier = Notifier::start(about, endpoints);
    notifier.unusable.extend(unusable);
    notifier.unusable.iter().for_each(|why| tracing::warn!("notification to {why}"));
    notifier.finish(report, &CancellationToken::new()).await
}
