//! Reports for how long the guards of probes had no result, and so protected nothing.

mod text;

use std::time::Duration;

use crate::Finding;
use firedrill_record::history::{Detail, Record};

/// Describes the guards. `None`: no guard has a probe. A guard that aborts the drill does so itself, so this finding
/// always passes.
pub fn coverage(record: &Record) -> Option<Finding> {
    let details = record.probe_details.iter().filter(|one| one.kind == Detail::Unguarded);
    let guards: Vec<(&str, Duration)> = details.map(|one| (&*one.probe, one.length)).collect();
    let longest = guards.iter().map(|(_, unguarded)| *unguarded).max()?;
    let finding = Finding::pass(text::coverage(&guards));
    Some(finding.with_figure("unguarded_ms", longest.as_secs_f64() * 1e3))
}
