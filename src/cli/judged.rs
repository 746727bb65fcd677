//! Creates the report of a record by applying its checks, after a drill and offline.

use std::path::{Path, PathBuf};

use super::places::{Places, shown};
use super::prepared::Input;
use super::{assemble, explained};
use firedrill_check::check::{self, Budget, Code, Spec};
use firedrill_check::history::{Record, file};
use firedrill_report::{CaseReport, RunReport, Status};
use firedrill_runner::drill::{Ended, HISTORY_FILE};

/// The report of a drill that just ended. It lists everything that the drill left behind, even if the record does
/// not.
pub(super) fn after_drill(input: &Input, places: &Places, ended: &Ended) -> RunReport {
    let folder = shown(&places.folder);
    let read = history_in(&places.folder).map(|history| file::read(&history));
    let mut report = match read {
        Some(Ok(record)) => {
            let checks = assemble::checks(&input.scenario);
            let report = of(&record, &checks, Some(folder), Budget::default());
            // If the disk was full, the record does not say how the drill ended.
            match (&record.end, &ended.aborted) {
                (None, Some(why)) => {
                    let case = CaseReport::new("drill ended", Status::Inconclusive, why);
                    report.with_case(case.with_code(Code::Aborted))
                }
                _ => report,
            }
        }
        Some(Err(e)) => broke_off(input, &format!("cannot read the drill's record: {e}")),
        None => broke_off(input, "the drill wrote no record"),
    };
    if let Err(why) = explained::pages(&mut report, &places.folder) {
        tracing::warn!("{why}");
    }
    report.notes = super::traffic::recorded(&places.folder);
    report.left_behind = ended.left_behind.clone();
    report.attachment = history_in(&places.folder).map(|history| shown(&history));
    report
}

fn broke_off(input: &Input, why: &str) -> RunReport {
    RunReport::broke_off(&input.scenario.name, &input.file, why)
        .with_seed(input.plan.seed)
        .with_config(input.config())
}

/// Checks a record and returns the report.
pub(super) fn of(
    record: &Record,
    checks: &[(Spec, Option<u32>)],
    folder: Option<String>,
    budget: Budget,
) -> RunReport {
    let judgement = check::judge_within(record, checks, budget);
    RunReport::judged(record, &judgement, folder)
}

/// The history in a run's folder. It is compressed, unless the runner died first.
pub(super) fn history_in(folder: &Path) -> Option<PathBuf> {
    let plain = folder.join(HISTORY_FILE);
    let compressed = folder.join(format!("{HISTORY_FILE}.zst"));
    [compressed, plain].into_iter().find(|path| path.exists())
}
