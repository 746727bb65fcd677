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
pub enum Way {
    Operations(Option<foreign::Format>),
    Transactions(Option<transactions::Format>),
    Object(Option<objects::Format>),
    Logs(Option<messages::read::Format>),
    /// The record of a drill.
    Record,
}

impl Way {
    pub fn guessed(self) -> Way {
        match self {
            Way::Operations(_) => Way::Operations(None),
            Way::Transactions(_) => Way::Transactions(None),
            Way::Object(_) => Way::Object(None),
            Way::Logs(_) => Way::Logs(None),
            Way::Record => Way::Record,
        }
    }
}

/// The result of reading a text.
pub enum Came {
    /// The text is a valid history. Contains the findings of all applicable checks.
    Read(Vec<Finding>),
    /// This line is invalid.
    Wrong { line: usize, told: String },
    /// The file could not be read.
    Unreadable(String),
}

fn refused(e: ForeignError) -> Came {
    let told = e.to_string();
    match e {
        ForeignError::Text { line, .. } => Came::Wrong { line, told },
        ForeignError::File { .. } => Came::Unreadable(told),
    }
}

/// Reads a file and judges its history.
pub fn read(way: Way, path: &Path) -> Came {
    let open = || Source::open(path);
    let read = match way {
        Way::Operations(format) => open()
            .and_then(|source| source.operations(format))
            .map(|read| operations(read.operations)),
        Way::Transactions(format) => {
            open().and_then(|source| source.transactions(format)).map(|read| isolated(&read))
        }
        Way::Object(format) => open()
            .and_then(|source| source.read_by(|text| objects::read(text, format, None)))
            .map(|read| vec![objects::finding(&read, Budget::of_steps(STEPS))]),
        Way::Logs(format) => open()
            .and_then(|source| source.read_by(|text| messages::read::read(text, format)))
            .map(|read| vec![messages::finding(&read)]),
        Way::Record => return record(path),
    };
    read.map_or_else(refused, Came::Read)
}

/// Reads the record of a drill and judges it.
fn record(path: &Path) -> Came {
    match file::read(path) {
        Ok(record) => Came::Read(drilled(&record)),
        Err(e) => {
            let told = e.to_string();
            match e {
                file::HistoryError::Format { line, .. } => Came::Wrong { line, told },
                file::HistoryError::Io { .. } => Came::Unreadable(told),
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

fn isolated(read: &transactions::Transactions) -> Vec<Finding> {
    let strict = Options { thin_air: false, ..Options::model(Model::StrongSerializable) };
    let models = [Workload::ListAppend, Workload::RwRegister]
        .map(|w| IsolationRequirement::Models(w, strict.clone()));
    let levels = [Level::ReadCommitted, Level::ReadAtomic, Level::Causal, Level::SnapshotIsolation];
    let levels = levels.map(|level| IsolationRequirement::Level(level, Budget::default()));
    let all = models.into_iter().chain(levels).chain([IsolationRequirement::NoLongFork]);
    all.map(|wanted| isolation::finding(read, &wanted)).collect()
}

fn drilled(record: &Record) -> Vec<Finding> {
    const CHECKS: &str = r#"["linearizable", "counter", "set", {"queue": {}}, "log", "bank", "list-append", "convergence",
        {"lost-writes": {}}, {"recovery": {"within": "5s"}}, {"redundancy": {"within": "5s"}},
        {"availability": {"at_least": "99%"}}, {"latency": {"p99": "1s"}}, {"node-deaths": {"max": 0}}]"#;
    let specs: Vec<Spec> = serde_json::from_str(CHECKS).unwrap();
    let all: Vec<_> = specs.iter().map(|spec| (spec.clone(), Some(1))).collect();
    let judged = judge(record, &all);
    // Checks that do not support the model are not run by `judge`, but must not panic either.
    for spec in specs.iter().filter(|spec| spec.fits(&record.header.workload.model).is_err()) {
        spec.build().check(record);
    }
    let own = judged.cases.into_iter().map(|case| (case.name, case.finding));
    own.filter(|(name, _)| name == &record.header.workload.model || name == "linearizable")
        .map(|(_, finding)| finding)
        .collect()
}
