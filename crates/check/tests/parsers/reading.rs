//! Reads and judges a history in each supported way.

use std::path::Path;

use firedrill_check::check::isolation::{
    self, IsolationRequirement, Level, Model, Options, Workload,
};
use firedrill_check::check::messages;
use firedrill_check::check::sessions::{Guarantee, Sessions};
use firedrill_check::check::{
    Bank, Budget, Check, Fifo, Finding, Linearizable, Spec, Total, judge, objects,
};
use firedrill_check::history::foreign::{self, ForeignError, Source};
use firedrill_check::history::{Operation, Record, file, transactions};

/// The step limit of a search. The short histories here need fewer steps.
const STEPS: u64 = 5_000;

/// How to read a text. `None`: detect the format.
#[derive(Debug, Clone, Copy)]
pub enum Reader {
    Operations(Option<foreign::Format>),
    Transactions(Option<transactions::Format>),
    Object(Option<objects::Format>),
    Logs(Option<messages::read::Format>),
    /// The record of a drill.
    Record,
}

impl Reader {
    pub fn guessed(self) -> Reader {
        match self {
            Reader::Operations(_) => Reader::Operations(None),
            Reader::Transactions(_) => Reader::Transactions(None),
            Reader::Object(_) => Reader::Object(None),
            Reader::Logs(_) => Reader::Logs(None),
            Reader::Record => Reader::Record,
        }
    }
}

/// The result of reading a text.
pub enum ReadResult {
    /// The text is a valid history. Contains the findings of all applicable checks.
    Read(Vec<Finding>),
    /// This line is invalid.
    Invalid { line: usize, message: String },
    /// The file could not be read.
    Unreadable(String),
}

fn from_error(e: ForeignError) -> ReadResult {
    let message = e.to_string();
    match e {
        ForeignError::Text { line, .. } => ReadResult::Invalid { line, message },
        ForeignError::File { .. } => ReadResult::Unreadable(message),
    }
}

/// Reads a file and judges its history.
pub fn read(reader: Reader, path: &Path) -> ReadResult {
    let open = || Source::open(path);
    let read = match reader {
        Reader::Operations(format) => open()
            .and_then(|source| source.operations(format))
            .map(|read| operations(read.operations)),
        Reader::Transactions(format) => {
            open().and_then(|source| source.transactions(format)).map(|read| check_isolation(&read))
        }
        Reader::Object(format) => open()
            .and_then(|source| source.read_by(|text| objects::read(text, format, None)))
            .map(|read| vec![objects::finding(&read, Budget::of_steps(STEPS))]),
        Reader::Logs(format) => open()
            .and_then(|source| source.read_by(|text| messages::read::read(text, format)))
            .map(|read| vec![messages::finding(&read)]),
        Reader::Record => return record(path),
    };
    read.map_or_else(from_error, ReadResult::Read)
}

/// Reads the record of a drill and judges it.
fn record(path: &Path) -> ReadResult {
    match file::read(path) {
        Ok(record) => ReadResult::Read(check_drill(&record)),
        Err(e) => {
            let message = e.to_string();
            match e {
                file::HistoryError::Format { line, .. } => ReadResult::Invalid { line, message },
                file::HistoryError::Io { .. } => ReadResult::Unreadable(message),
            }
        }
    }
}

fn operations(operations: Vec<Operation>) -> Vec<Finding> {
    let record = Record::of_operations("register", operations);
    let budget = Budget::of_steps(STEPS);
    let sessions = Sessions(Guarantee::ALL.to_vec());
    let checks: [&dyn Check; 6] = [
        &Linearizable { budget, initial: None },
        &Linearizable { budget, initial: Some(0) },
        &sessions,
        &Fifo::default(),
        &Bank { total: Total::OfFirst, overdrafts: false },
        &Bank { total: Total::Known(i64::MIN), overdrafts: true },
    ];
    checks.iter().map(|check| check.check(&record)).collect()
}

fn check_isolation(read: &transactions::Transactions) -> Vec<Finding> {
    let strict = Options { thin_air: false, ..Options::model(Model::StrongSerializable) };
    let models = [Workload::ListAppend, Workload::RwRegister]
        .map(|w| IsolationRequirement::Models(w, strict.clone()));
    let levels = [Level::ReadCommitted, Level::ReadAtomic, Level::Causal, Level::SnapshotIsolation];
    let levels = levels.map(|level| IsolationRequirement::Level(level, Budget::default()));
    let all = models.into_iter().chain(levels).chain([IsolationRequirement::NoLongFork]);
    all.map(|requirement| isolation::finding(read, &requirement)).collect()
}

fn check_drill(record: &Record) -> Vec<Finding> {
    const CHECKS: &str = r#"["linearizable", "counter", "set", {"queue": {}}, "log", "bank", "list-append",
        {"convergence": {}}, {"lost-writes": {}}, {"recovery": {"within": "5s"}}, {"redundancy": {"within": "5s"}},
        {"availability": {"at_least": "99%"}}, {"latency": {"p99": "1s"}}, {"node-deaths": {"max": 0}}]"#;
    let specs: Vec<Spec> = serde_json::from_str(CHECKS).unwrap();
    let all: Vec<_> = specs.iter().map(|spec| spec.clone().into()).collect();
    let judgement = judge(record, &all, Budget::default());
    // Checks that do not support the model are not run by `judge`, but must not panic either.
    for spec in specs.iter().filter(|spec| spec.fits(&record.header.workload.model).is_err()) {
        spec.check(record);
    }
    let findings = judgement.cases.into_iter().map(|case| (case.name, case.finding));
    findings
        .filter(|(name, _)| name == &record.header.workload.model || name == "linearizable")
        .map(|(_, finding)| finding)
        .collect()
}
