//! Turns the result for a history of transactions into the finding of a check.

use super::levels;
use super::long_fork;
use super::numbers::number;
use super::writes::Writes;
use super::{IsolationRequirement, Options, Report, Verdict, VerdictReason, Workload, check, text};
use crate::foreign::transactions::{Action, Outcome, Transactions};
use crate::{Code, Finding};

/// Checks a history against the requirement.
pub fn finding(history: &Transactions, requirement: &IsolationRequirement) -> Finding {
    if history.is_empty() {
        return Finding::new(Code::NoOperations, text::NO_TRANSACTION);
    }
    let report = match requirement {
        IsolationRequirement::Models(workload, options) => by_models(history, *workload, options),
        IsolationRequirement::Level(level, budget) => levels::check(history, *level, budget),
        IsolationRequirement::NoLongFork => return long_fork::finding(history),
    };
    let unread = report.verdict == Verdict::Valid && !is_observed(history);
    let mut finding = if unread {
        Finding::new(Code::NoReads, text::unread(history))
    } else {
        Finding::new(report.code(), text::summary(history, requirement, &report))
    };
    if report.verdict == Verdict::Invalid {
        let explanations =
            report.evidence.iter().filter_map(|evidence| evidence.explanation(history));
        finding = finding
            .with_explanations(explanations.take(text::EXAMPLES_MAX))
            .with_evidence(text::lines(history, &report));
        let first = report.evidence.first();
        let lines = |txn: &u32| number(history, *txn);
        finding.operations = first.map_or(vec![], |first| first.txns.iter().map(lines).collect());
        finding.object =
            first.and_then(|first| first.key()).map(|key| history.key(key).to_string());
    }
    if let Some(VerdictReason::WrittenTwice(twice)) = &report.why {
        finding.operations = twice.txns.map(|txn| number(history, txn)).to_vec();
        finding.object = Some(history.key(twice.key).to_string());
    }
    finding = finding.with_figure("transactions", history.len() as f64);
    finding.with_figure("anomalies", report.anomalies.iter().count() as f64)
}

/// Checks a history against models. Reports values that no transaction wrote only if there is no other anomaly,
/// because others are more informative. Until then such a value counts as the initial version.
fn by_models(history: &Transactions, workload: Workload, options: &Options) -> Report {
    let report = check(history, workload, options);
    let is_done = report.verdict == Verdict::Invalid || options.thin_air;
    if is_done || workload != Workload::RwRegister || !has_thin_air(history) {
        return report;
    }
    let options = Options { thin_air: true, conclude: false, ..options.clone() };
    let thin_air = check(history, workload, &options);
    if thin_air.verdict == Verdict::Invalid { thin_air } else { report }
}

/// Whether some transaction read a value that none wrote.
fn has_thin_air(history: &Transactions) -> bool {
    let Ok(writes) = Writes::new(history) else { return false };
    let mut steps = history.all().iter().flat_map(|txn| history.steps(txn));
    steps.any(|(key, action)| match action {
        Action::Value(value) => writes.find(key, value).is_none(),
        _ => false,
    })
}

/// Whether some successful transaction read anything.
fn is_observed(history: &Transactions) -> bool {
    let reads = |action| matches!(action, Action::Value(_) | Action::Nil | Action::List(_));
    let mut done = history.all().iter().filter(|txn| txn.outcome == Outcome::Ok);
    done.any(|txn| history.steps(txn).any(|(_, action)| reads(action)))
}
