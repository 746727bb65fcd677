//! Reports scenarios that cannot run to their receivers, so that a broken scheduled job is noticed.

use std::path::Path;

use futures::future::join_all;
use tokio_util::sync::CancellationToken;

use super::args::RunArgs;
use super::endpoint::Endpoint;
use super::notify::Notifier;
use super::{CliError, config, secrets};
use firedrill_check::history::encoding;
use firedrill_core::runtime::Runtime;
use firedrill_report::RunReport;
use firedrill_report::notify::About;
use firedrill_scenario::{Outline, TargetKind};

/// Sends these reports of drills that did not start, and adds name, target and time to them.
pub(super) fn notify(reports: Vec<RunReport>, args: &RunArgs) -> Result<Vec<RunReport>, CliError> {
    if reports.is_empty() {
        return Ok(reports);
    }
    let all = reports.into_iter().map(|report| notify_one(report, args));
    let runtime = Runtime::current_thread()?;
    let reports = runtime.block_on(join_all(all));
    runtime.shutdown_background(); // a name lookup may hang
    Ok(reports)
}

async fn notify_one(mut report: RunReport, args: &RunArgs) -> RunReport {
    let (file, variation) = (Path::new(&report.file), &args.variation);
    // A pipe cannot be read again.
    let source = file.is_file().then(|| encoding::read(file).ok()).flatten().unwrap_or_default();
    let config = match variation.config.as_deref() {
        Some(named) if !named.is_file() => None,
        named => config::find(named, file).ok().flatten(),
    };
    let mut outline = Outline::read(&source, config.as_ref(), &variation.set);
    let (mut endpoints, mut unusable) = (vec![], vec![]);
    for receiver in &mut outline.notify {
        match secrets::resolve_receiver(&mut receiver.value, &outline.sources, file) {
            Ok(()) => endpoints.push(Endpoint::of(&receiver.value)),
            Err(why) => unusable.push(format!("{}: {why}", receiver.name())),
        }
    }
    report.scenario = outline.name.unwrap_or(report.scenario);
    let target = variation.target.map(|kind| TargetKind::from(kind).to_string());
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

/// Reports an error that prevents all drills of the command, to receivers and in the metrics. Returns the error.
pub(super) fn of_all(error: CliError, args: &RunArgs) -> CliError {
    let why = error.to_string();
    let files = args.scenarios.iter().flat_map(|path| {
        super::inputs::files(std::slice::from_ref(path)).unwrap_or_else(|_| vec![path.clone()])
    });
    let reports = files.map(|file| {
        let name = file.file_stem().unwrap_or(file.as_os_str()).to_string_lossy();
        RunReport::broke_off(&name, &file.display().to_string(), &why)
    });
    record(reports.collect(), args);
    error
}

/// Reports drills that did not start, to receivers and in the metrics.
pub(super) fn record(reports: Vec<RunReport>, args: &RunArgs) {
    let written = notify(reports, args)
        .and_then(|reports| super::output::update_metrics(args.metrics.clone(), &reports));
    if let Err(e) = written {
        tracing::warn!("{e}");
    }
}
