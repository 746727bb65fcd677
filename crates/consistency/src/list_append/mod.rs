//! Checks strict serializability of transactions on append-only lists, like Elle (`check::isolation`).

#[cfg(test)]
mod tests;
mod text;

use super::isolation::{self, Evidence, Model, Options, Report, Workload};
use super::operations::{client_operations, latest_effect, may_take_effect, reply};
use super::{Budget, Check, Code, Finding, describe};
use crate::foreign::transactions::{self, Action, Name, Transaction, Transactions};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Step};

/// Checks the transactions of a drill.
#[derive(Debug, Default)]
pub struct ListAppend {
    /// The limits of the analysis.
    pub budget: Budget,
}

impl Check for ListAppend {
    fn name(&self) -> &'static str {
        "list-append"
    }

    fn check(&self, record: &Record) -> Finding {
        let txns = DrillTransactions::from_record(record);
        if txns.possible_count == 0 {
            return Finding::new(Code::NoOperations, text::NO_TRANSACTION);
        }
        if !txns.reads {
            return Finding::new(Code::NoReads, text::NO_READ);
        }
        let report = txns.analyze(self.budget);
        let first = report.evidence.first();
        let last = first.and_then(|first| txns.operations(first).max_by_key(|o| o.invoked));
        let fault = last.and_then(|o| describe::during(record, o));
        let code = first.map_or_else(|| report.code(), |first| first.anomaly.code());
        let mut finding = Finding::new(code, text::summary(&txns, &report, fault)).during(fault);
        if let Some(first) = first {
            finding.add_operations(txns.operations(first));
            finding.object = first.key().map(|key| txns.history.key(key).to_string());
        }
        let lines = report.evidence.iter().take(MAX_ANOMALIES).flat_map(|anomaly| {
            let operations = describe::operations(record, txns.operations(anomaly));
            text::evidence(&txns.history, anomaly).into_iter().chain(operations)
        });
        let explanations =
            report.evidence.iter().filter_map(|evidence| evidence.explanation(&txns.history));
        finding
            .with_explanations(explanations.take(MAX_ANOMALIES))
            .with_evidence(lines)
            .with_figure("transactions", txns.possible_count as f64)
            .with_figure("anomalies", report.evidence.len() as f64)
    }
}

/// The maximum number of anomalies shown.
const MAX_ANOMALIES: usize = 4;

/// The transactions of a drill in the form that the isolation check needs.
struct DrillTransactions<'a> {
    history: Transactions,
    /// The operation of each transaction.
    operations: Vec<&'a Operation>,
    /// The number of transactions that took effect or may have.
    possible_count: usize,
    /// Whether any successful transaction read something.
    reads: bool,
}

impl<'a> DrillTransactions<'a> {
    fn from_record(record: &'a Record) -> DrillTransactions<'a> {
        let mut history = Transactions::new(true);
        history.clock = record.clock();
        let mut txns =
            DrillTransactions { history, operations: vec![], possible_count: 0, reads: false };
        for o in client_operations(record) {
            let Call::Txn { steps } = &o.call else { continue };
            let results = if let Some(Reply::Txn(results)) = reply(o) { &**results } else { &[] };
            for (at, step) in steps.iter().enumerate() {
                txns.push(step, results.get(at).and_then(Option::as_deref));
            }
            let outcome = match (may_take_effect(o), o.outcome.is_ok()) {
                (false, _) => transactions::Outcome::Fail,
                (true, true) => transactions::Outcome::Ok,
                (true, false) => transactions::Outcome::Info,
            };
            let returned = o.outcome.is_ok().then(|| latest_effect(o).0);
            txns.history.add(Transaction::new(o.process, o.invoked.0, returned, outcome));
            txns.possible_count += usize::from(may_take_effect(o));
            txns.operations.push(o);
        }
        txns
    }

    fn push(&mut self, step: &Step, results: Option<&[i64]>) {
        let (Step::Append { key, .. } | Step::Read { key }) = step;
        let key = self.key(*key);
        let action = match (step, results) {
            (Step::Append { value, .. }, _) => Action::Append(*value),
            (Step::Read { .. }, Some(values)) => Action::List(values),
            (Step::Read { .. }, None) => Action::Asked,
        };
        self.reads |= matches!(action, Action::List(_));
        self.history.push(key, action);
    }

    /// Names a list like the rest of the report does.
    fn key(&mut self, key: Key) -> u32 {
        self.history.intern(Name::Text(format!("k{key}").into()))
    }

    fn analyze(&self, budget: Budget) -> Report {
        let strict = Options { budget, ..Options::model(Model::StrongSerializable) };
        isolation::check(&self.history, Workload::ListAppend, &strict)
    }

    fn operations(&self, anomaly: &Evidence) -> impl Iterator<Item = &'a Operation> {
        anomaly.txns.iter().filter_map(|txn| self.operations.get(*txn as usize).copied())
    }
}
