//! Turns the report on a history of logs into the finding of a check.

use super::{Messages, Undecided, Verdict, judge};
use crate::Finding;

/// Judges a history. The finding lists operations by line.
pub fn finding(history: &Messages) -> Finding {
    let (code, report) = judge(history);
    let lines = report.found.iter().flat_map(|found| {
        let head = format!("{}:", found.anomaly.name());
        let description =
            found.describe(history).into_iter().map(|description| format!("  {description}"));
        std::iter::once(head).chain(description)
    });
    let mut finding = Finding::new(code, report.describe(history))
        .with_evidence(lines)
        .with_figure("acknowledged", report.acknowledged as f64)
        .with_figure("read", report.read as f64);
    if let Verdict::Undecided(Undecided::SentTwice { key, lines, .. }) = report.verdict {
        finding.object = Some(history.key(key).to_string());
        finding.operations = lines.map(u64::from).to_vec();
    }
    if let Some(worst) = report.found.iter().find(|found| !found.excused) {
        finding.object = worst.cases.first().map(|case| history.key(case.key()).to_string());
        finding.operations = worst.lines.iter().map(|line| u64::from(*line)).collect();
    }
    finding
}
