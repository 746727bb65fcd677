//! The sentences about transactions on lists.

use super::{DrillTransactions, Evidence, Report};
use crate::describe;
use crate::foreign::transactions::Transactions;
use firedrill_record::history::FaultSpan;

pub const NO_TRANSACTION: &str = "there was no transaction";

pub const NO_READ: &str = "no transaction that is known to have happened read anything";

/// Summarizes the report. `fault`: the one during which the first anomaly happened.
pub fn summary(txns: &DrillTransactions, report: &Report, fault: Option<&FaultSpan>) -> String {
    let history = &txns.history;
    let Some(first) = report.evidence.first() else {
        let n = describe::count(txns.possible_count, "transaction");
        let valid = || format!("{n} are strictly serializable as far as their reads tell");
        return report.why.as_ref().map_or_else(valid, |reason| reason.describe(history));
    };
    let during = fault.map(|fault| format!(", during {}", describe::fault(fault)));
    let more = match report.evidence.len() - 1 {
        0 => String::new(),
        1 => " (and 1 more anomaly)".into(),
        more => format!(" (and {more} more anomalies)"),
    };
    format!("{}{}{more}", anomaly(first, &first.describe(history)), during.unwrap_or_default())
}

/// Describes an anomaly, one line each.
pub fn evidence(history: &Transactions, evidence: &Evidence) -> Vec<String> {
    let lines = evidence.describe(history);
    [format!("{}:", anomaly(evidence, &lines))].into_iter().chain(lines).collect()
}

/// Summarizes an anomaly in one line.
fn anomaly(Evidence { anomaly, txns, .. }: &Evidence, lines: &[String]) -> String {
    let name = anomaly.describe();
    match lines {
        [] => name,
        [only] => format!("{name}: {only}"),
        [first, ..] => {
            let n = describe::count(txns.len(), "transaction");
            format!("{name}: {first}, and so on in a cycle of {n}, which no serial order explains")
        }
    }
}
