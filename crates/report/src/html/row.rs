//! What the parts of the timeline have in common.

use serde::Serialize;

use super::chart::Chart;
use super::lane::Lane;
use firedrill_record::history::FaultSpan;

/// A row of the timeline.
#[derive(Debug, Serialize)]
#[serde(tag = "row", rename_all = "kebab-case")]
pub(super) enum Row {
    Heading { text: String },
    Lane(Lane),
    Chart(Chart),
}

/// From the injection until the heal, or without an end.
pub(super) fn active_time(fault: &FaultSpan) -> Option<(f64, f64)> {
    let healed = fault.healed.as_ref().map_or(f64::INFINITY, |heal| heal.effective.as_secs_f64());
    Some((fault.injected.as_ref()?.effective.as_secs_f64(), healed))
}
