//! `firedrill check --model`: checks histories recorded by other tools, each file separately.

use std::path::Path;
use std::time::Instant;

use super::hints;
use super::requirements::from_args;
use crate::cli::args::check::{CheckArgs, HistoryFormat, HistoryModel};
use crate::cli::terminal;
use firedrill_consistency::foreign::transactions;
use firedrill_consistency::foreign::{Foreign, ForeignError, Format, Source, Unused};
use firedrill_consistency::isolation::{self, IsolationRequirement};
use firedrill_consistency::messages;
use firedrill_consistency::objects::recorded::Recorded;
use firedrill_consistency::objects::{self, Kind};
use firedrill_consistency::sessions::{Guarantee, Sessions};
use firedrill_consistency::{
    Bank, Budget, Check, Code, Fifo, Finding, Linearizable, Names, Total, Verdict,
};
use firedrill_judge::Spec;
use firedrill_record::history::{Call, Outcome, Record, Reply, file};
use firedrill_record::parallel;
use firedrill_report::RunReport;
use firedrill_runner::InvalidScenario;

/// Checks one history.
pub fn check(
    path: &Path,
    model: HistoryModel,
    args: &CheckArgs,
) -> Result<RunReport, InvalidScenario> {
    let mut source = Source::open(path).map_err(|e| unreadable(path, &e))?;
    let is_drill = match args.format {
        HistoryFormat::Firedrill => true,
        HistoryFormat::Auto => source.is_drill(),
        _ => false,
    };
    let (check, finding, seconds) = match (from_args(path, model, args)?, kind(model)) {
        _ if is_drill => drill(path, model, args)?,
        (Some(required), _) => transactions(path, source, &required, args)?,
        (None, Some(kind)) => object(path, source, kind, args)?,
        (None, None) if model == HistoryModel::Log => logs(path, source, args)?,
        (None, None) => operations(path, source, model, args)?,
    };
    Ok(report(path, check, finding, seconds))
}

fn unreadable(path: &Path, why: &ForeignError) -> InvalidScenario {
    InvalidScenario::new(path, why)
}

/// Rejects a history with an operation that the check does not support.
fn unsupported(path: &Path, why: &str) -> InvalidScenario {
    InvalidScenario::new(path, format!("{}: {why}", path.display()))
}

/// The report of a history, named after its file.
pub fn report(path: &Path, case: &str, finding: Finding, seconds: f64) -> RunReport {
    let file = path.display().to_string();
    let name = path.file_name().map_or(file.clone(), |name| name.to_string_lossy().into_owned());
    RunReport::from_history(&name, &file, case, finding, seconds)
}

/// The name of the check, its finding, and its duration in seconds.
type CheckResult = (&'static str, Finding, f64);

/// Applies a single check to the record of a drill.
fn drill(
    path: &Path,
    model: HistoryModel,
    args: &CheckArgs,
) -> Result<CheckResult, InvalidScenario> {
    let spec = match model {
        HistoryModel::Register | HistoryModel::CasRegister => Spec::Linearizable,
        HistoryModel::Counter => Spec::Counter,
        HistoryModel::Set => Spec::Set,
        HistoryModel::Queue => Spec::Queue(Default::default()),
        HistoryModel::Log if args.consistency_model.is_empty() => Spec::Log,
        HistoryModel::Log => Spec::Linearizable,
        HistoryModel::Bank => Spec::Bank,
        HistoryModel::ListAppend => Spec::ListAppend,
        _ => {
            let models = "register, counter, set, queue, log, bank, list-append";
            return Err(InvalidScenario::new(
                path,
                format!("--model: a firedrill record supports only {models}"),
            ));
        }
    };
    let record = file::read(path).map_err(|e| InvalidScenario::new(path, e))?;
    spec.judges(&record.header.workload).map_err(|why| InvalidScenario::new(path, &why))?;
    let started_at = Instant::now();
    let finding = spec.build_within(args.budget()).check(&record);
    Ok((spec.name(), finding, started_at.elapsed().as_secs_f64()))
}

fn transactions(
    path: &Path,
    source: Source,
    required: &[IsolationRequirement],
    args: &CheckArgs,
) -> Result<CheckResult, InvalidScenario> {
    let format = match args.format {
        HistoryFormat::Auto | HistoryFormat::Firedrill => None,
        HistoryFormat::Jepsen => Some(transactions::Format::Jepsen),
        HistoryFormat::Jsonl => Some(transactions::Format::JsonLines),
        HistoryFormat::Calls => Some(transactions::Format::Calls),
        HistoryFormat::Sessions => Some(transactions::Format::Sessions),
        HistoryFormat::Intervals => {
            return Err(InvalidScenario::new(
                path,
                "--format: intervals cannot represent transactions",
            ));
        }
    };
    let mut read = source.transactions(format).map_err(|e| unreadable(path, &e))?;
    warn_unused(path, read.unused.as_ref());
    if let Some(initial) = args.initial {
        read.set_initial_value(initial);
    }
    let started_at = Instant::now();
    let findings = required.iter().map(|required| isolation::finding(&read, required));
    let none = || Finding::new(Code::NoLimit, hints::NO_MODEL);
    let mut finding = findings.max_by_key(|finding| finding.verdict).unwrap_or_else(none);
    if args.initial.is_none() && finding.code == Code::Phantom {
        finding.evidence.push(hints::OLDER_VALUE.into());
    }
    Ok(("isolation", finding, started_at.elapsed().as_secs_f64()))
}

/// Warns about a field in the file that has no effect, because it may be misspelt.
fn warn_unused(path: &Path, unused: Option<&Unused>) {
    if let Some(unused) = unused {
        terminal::say(&format!("{}:{unused}", path.display()));
    }
}

const ONLY_TRANSACTIONS: &str =
    "--format: sessions can represent only transactions: list-append, rw-register, txn";

/// The object's kind, if the general linearizability search checks it.
fn kind(model: HistoryModel) -> Option<Kind> {
    Some(match model {
        HistoryModel::Stack => Kind::Stack,
        HistoryModel::PriorityQueue => Kind::Priority,
        HistoryModel::Set => Kind::Set,
        HistoryModel::Counter => Kind::Counter,
        HistoryModel::Semaphore => Kind::Semaphore,
        HistoryModel::Rmw => Kind::Rmw,
        HistoryModel::MultiRegister => Kind::Registers,
        HistoryModel::Kv => Kind::Store,
        _ => return None,
    })
}

fn object(
    path: &Path,
    source: Source,
    kind: Kind,
    args: &CheckArgs,
) -> Result<CheckResult, InvalidScenario> {
    let format = match args.format {
        HistoryFormat::Auto | HistoryFormat::Firedrill => None,
        HistoryFormat::Jepsen => Some(objects::Format::Jepsen),
        HistoryFormat::Calls => Some(objects::Format::Calls),
        HistoryFormat::Intervals => Some(objects::Format::Intervals),
        HistoryFormat::Sessions => return Err(InvalidScenario::new(path, ONLY_TRANSACTIONS)),
        HistoryFormat::Jsonl => {
            return Err(InvalidScenario::new(
                path,
                "--format: JSON lines can represent only registers and transactions",
            ));
        }
    };
    let read = source.read_by(|text| objects::read(text, format, Some(kind)));
    let mut read = read.map_err(|e| unreadable(path, &e))?;
    for one in &mut read {
        if one.history.kind() != kind {
            let found = one.history.name();
            let required = kind.name();
            let why = format!(
                "{}: this is a history of a {found}, expected a {required}",
                path.display()
            );
            return Err(InvalidScenario::new(path, &why));
        }
        if args.initial.is_some_and(|initial| !one.history.begin_with(initial)) {
            let why = format!("--initial: a {} has no initial number", kind.name());
            return Err(InvalidScenario::new(path, &why));
        }
        if args.smallest_first && !one.history.smallest_first() {
            let why = format!(
                "--smallest-first: applies only to priority queues, not to a {}",
                kind.name()
            );
            return Err(InvalidScenario::new(path, &why));
        }
    }
    if args.consistency_model == ["regular"] {
        let read = objects::regular(&read).map_err(|why| unsupported(path, &why))?;
        let (check, of) = match kind {
            Kind::Set => (Spec::Set, "set"),
            _ => (Spec::Counter, "counter"),
        };
        return Ok(judge(read, &*check.build_within(args.budget()), of));
    }
    Ok(linearizable(&read, args))
}

/// Checks objects. The finding has the lines of its operations.
fn linearizable(read: &[Recorded], args: &CheckArgs) -> CheckResult {
    let started_at = Instant::now();
    let mut finding = objects::finding(read, args.budget());
    let seconds = started_at.elapsed().as_secs_f64();
    if let Some(object) = read.iter().find(|one| one.key == finding.object) {
        let source = |at: &u64| object.sources.get(usize::try_from(*at).ok()?);
        let lines = finding.operations.iter().filter_map(source).map(|source| source.line as u64);
        finding.operations = lines.collect();
    }
    ("linearizable", finding, seconds)
}

/// Checks the operations as if a drill had recorded them.
fn judge(read: Foreign, check: &dyn Check, of: &str) -> CheckResult {
    let record = Record::of_operations(of, read.operations);
    let started_at = Instant::now();
    let names = Names { keys: read.keys, values: read.values, are_locks: false };
    let mut finding = check.check_named(&record, &names);
    let seconds = started_at.elapsed().as_secs_f64();
    finding.evidence.extend(names.legend(&record, &finding));
    (check.name(), finding, seconds)
}

fn logs(path: &Path, source: Source, args: &CheckArgs) -> Result<CheckResult, InvalidScenario> {
    let format = match args.format {
        HistoryFormat::Auto | HistoryFormat::Firedrill => None,
        HistoryFormat::Jepsen => Some(messages::read::Format::Jepsen),
        HistoryFormat::Jsonl => Some(messages::read::Format::JsonLines),
        _ => return Err(InvalidScenario::new(path, "--format: expected jepsen or jsonl for logs")),
    };
    let read = source.read_by(|text| messages::read::read(text, format));
    let read = read.map_err(|e| unreadable(path, &e))?;
    warn_unused(path, read.unused.as_ref());
    if !args.consistency_model.is_empty() {
        let logs = read.objects().map_err(|why| unsupported(path, &why))?;
        return Ok(linearizable(&logs, args));
    }
    let started_at = Instant::now();
    let finding = messages::finding(&read);
    Ok(("log", finding, started_at.elapsed().as_secs_f64()))
}

/// Checks a history of registers, locks, queues or accounts.
fn operations(
    path: &Path,
    mut source: Source,
    model: HistoryModel,
    args: &CheckArgs,
) -> Result<CheckResult, InvalidScenario> {
    if model == HistoryModel::Queue && has_intervals(&mut source, args) {
        return object(path, source, Kind::Queue, args);
    }
    let format = match args.format {
        HistoryFormat::Auto | HistoryFormat::Firedrill => None,
        HistoryFormat::Jepsen => Some(Format::Jepsen),
        HistoryFormat::Jsonl => Some(Format::JsonLines),
        HistoryFormat::Calls => Some(Format::Calls),
        HistoryFormat::Sessions => return Err(InvalidScenario::new(path, ONLY_TRANSACTIONS)),
        HistoryFormat::Intervals => {
            return Err(InvalidScenario::new(
                path,
                "--format: intervals cannot represent registers or queues",
            ));
        }
    };
    let read = source.operations(format).map_err(|e| unreadable(path, &e))?;
    warn_unused(path, read.unused.as_ref());
    let ChosenCheck { check, of, initial } = choose_check(path, model, read.initial, args)?;
    let has_success = read.operations.iter().any(|o| answered(&o.outcome, initial));
    let record = Record::of_operations(of, read.operations);
    let are_locks = model == HistoryModel::Lock;
    let names = Names { keys: read.keys, values: read.values, are_locks };
    let started_at = Instant::now();
    let mut finding = if has_success {
        check.check_named(&record, &names)
    } else {
        Finding::new(Code::NoSuccess, hints::NO_SUCCESS)
    };
    let seconds = started_at.elapsed().as_secs_f64();
    if of == "register" && !are_locks && args.consistency_model.is_empty() {
        // Lower numbers stand for values that are names, which `--initial` cannot express.
        let lowest_number = i64::MIN.saturating_add_unsigned(names.values.len() as u64);
        if let Some(value) = initial_value(&record, &finding, initial, args.budget())
            && value >= lowest_number
        {
            finding.evidence.push(hints::initial_value(value));
        }
    }
    finding.evidence.extend(names.legend(&record, &finding));
    parallel::dispose(record.operations.len(), record);
    Ok((check.name(), finding, seconds))
}

/// Whether a history is in the format of intervals, according to `--format` or to its first lines.
fn has_intervals(source: &mut Source, args: &CheckArgs) -> bool {
    match args.format {
        HistoryFormat::Auto => objects::is_intervals(source.peek()),
        format => format == HistoryFormat::Intervals,
    }
}

/// The check for a history of operations.
struct ChosenCheck {
    check: Box<dyn Check>,
    /// The model of the record that it judges.
    of: &'static str,
    /// The initial value of registers that it assumes.
    initial: Option<i64>,
}

/// Chooses the check for a model. `recorded_initial`: the initial value of registers according to the history.
fn choose_check(
    path: &Path,
    model: HistoryModel,
    recorded_initial: Option<i64>,
    args: &CheckArgs,
) -> Result<ChosenCheck, InvalidScenario> {
    if model == HistoryModel::Queue {
        let check = Box::new(Fifo { budget: args.budget() });
        return Ok(ChosenCheck { check, of: "queue", initial: None });
    }
    if model == HistoryModel::Bank {
        let total = args.initial.map_or(Total::OfFirst, Total::Known);
        let check = Box::new(Bank { total, overdrafts: args.overdrafts });
        return Ok(ChosenCheck { check, of: "bank", initial: None });
    }
    let stated_initial = args.initial.or(recorded_initial);
    if !args.consistency_model.is_empty() {
        if stated_initial.is_some() {
            let why = "--consistency-model: session guarantees require registers without an \
                       initial value: leave out --initial, and writes of nil";
            return Err(InvalidScenario::new(path, why));
        }
        let guarantees =
            args.consistency_model.iter().filter_map(|name| Guarantee::from_name(name)).collect();
        let check = Box::new(Sessions(guarantees));
        return Ok(ChosenCheck { check, of: "register", initial: None });
    }
    // A lock is free at first.
    let initial = if model == HistoryModel::Lock { Some(0) } else { stated_initial };
    let check = Box::new(Linearizable { initial, ..Linearizable::within(args.budget()) });
    Ok(ChosenCheck { check, of: "register", initial })
}

/// Finds an initial value with which the history is linearizable, because the recorder may have omitted it. The
/// candidate is the first value read, if no operation wrote it.
fn initial_value(
    record: &Record,
    finding: &Finding,
    initial: Option<i64>,
    budget: Budget,
) -> Option<i64> {
    if finding.verdict != Verdict::Fail || initial.is_some() {
        return None;
    }
    let reads = record.operations.iter().filter_map(|o| match (&o.call, &o.outcome) {
        (Call::Read { .. }, Outcome::Ok(Reply::Value(Some(found)))) => Some((o.returned, *found)),
        _ => None,
    });
    let (_, initial) = reads.min()?;
    let sets = |call: &Call| match call {
        Call::Write { value, .. } => *value == initial,
        Call::Cas { to, .. } => *to == initial,
        _ => false,
    };
    if record.operations.iter().any(|o| sets(&o.call)) {
        return None;
    }
    let check = Linearizable {
        initial: Some(initial),
        ..Linearizable::within(budget.without_explanations())
    };
    let judged = check.check(record);
    (judged.verdict == Verdict::Pass).then_some(initial)
}

/// Whether an operation returned a result. If registers have an initial value, a read of nil does not count, because
/// it cannot have read the register.
fn answered(outcome: &Outcome, initial: Option<i64>) -> bool {
    match outcome {
        Outcome::Ok(Reply::Value(None)) => initial.is_none(),
        outcome => outcome.is_ok(),
    }
}
