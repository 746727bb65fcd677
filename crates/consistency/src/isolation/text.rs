//! The sentences about the isolation of transactions.

use super::numbers::{Reader, Readers, WrittenAgain};
use super::proof::{Dependency, Evidence, Fact, Order, Proof, Step, VerdictReason, Version};
use super::{Anomaly, IsolationRequirement, Level, Model, Models, Report, Verdict, Workload};
use crate::describe;
use crate::foreign::transactions::Transactions;
use firedrill_record::history::Time;

/// The maximum number of anomalies described as evidence.
pub const EXAMPLES_MAX: usize = 4;

/// The maximum number of transactions that are listed without an order.
const LISTED: usize = 64;

pub const NO_TRANSACTION: &str = "there was no transaction";

/// Summarizes the report in one line.
pub fn summary(
    history: &Transactions,
    requirement: &IsolationRequirement,
    report: &Report,
) -> String {
    let n = describe::count(history.len(), "transaction");
    let why = report.why.as_ref().map(|why| why.describe(history));
    match report.verdict {
        Verdict::Valid => {
            let extent = why.unwrap_or_else(|| "as far as the reads show".into());
            format!("{}, {extent}", describe_requirement(requirement, history.len(), true))
        }
        Verdict::Unknown => format!("{} ({n})", why.unwrap_or_else(|| "unknown".into())),
        Verdict::Invalid => {
            let names = listed(report.anomalies.iter().map(Anomaly::name));
            format!("{names}: {}", describe_requirement(requirement, history.len(), false))
        }
    }
}

/// Says that the history proves nothing.
pub fn unread(history: &Transactions) -> String {
    let n = describe::count(history.len(), "transaction");
    format!("none of {n} is known to have read anything")
}

/// Says whether this number of transactions meets the requirement.
fn describe_requirement(
    requirement: &IsolationRequirement,
    transactions: usize,
    is_met: bool,
) -> String {
    let n = describe::count(transactions, "transaction");
    let [are, satisfy, contain] = match (transactions, is_met) {
        (1, true) => ["is", "satisfies", "contains no excluded anomaly"],
        (1, false) => ["is not", "does not satisfy", "contains an excluded anomaly"],
        (_, true) => ["are", "satisfy", "contain no excluded anomaly"],
        (_, false) => ["are not", "do not satisfy", "contain an excluded anomaly"],
    };
    let models = match requirement {
        IsolationRequirement::Models(_, options) => options.models,
        IsolationRequirement::Level(level, _) => {
            return format!("{n} {satisfy} {}", level_noun(*level));
        }
        IsolationRequirement::NoLongFork => return format!("{n} {contain}"),
    };
    match models.iter().collect::<Vec<_>>().as_slice() {
        [] => format!("{n} {contain}"),
        [Model::StrongSerializable] => format!("{n} {are} strictly serializable"),
        [Model::Serializable] => format!("{n} {are} serializable"),
        all => format!("{n} {satisfy} {}", listed(all.iter().map(|model| model.name()))),
    }
}

/// Returns the name of a level as a noun.
fn level_noun(level: Level) -> &'static str {
    match level {
        Level::Causal => "causal consistency",
        Level::Serializable => "serializability",
        other => other.name(),
    }
}

/// Lists the violated models, then the evidence, most specific first.
pub fn lines(history: &Transactions, report: &Report) -> Vec<String> {
    let all = |models: Models| listed(models.iter().map(Model::name));
    let mut lines = vec![];
    if !report.not.is_empty() {
        lines.push(format!("the weakest models that do not hold: {}", all(report.not)));
    }
    if !report.also_not.is_empty() {
        lines.push(format!("so these do not hold either: {}", all(report.also_not)));
    }
    let mut listed_anomalies = vec![];
    // One example of each anomaly comes first.
    let (first, again): (Vec<_>, Vec<_>) = report.evidence.iter().partition(|evidence| {
        let new = !listed_anomalies.contains(&evidence.anomaly);
        listed_anomalies.push(evidence.anomaly);
        new
    });
    for evidence in first.into_iter().chain(again).take(EXAMPLES_MAX) {
        lines.push(format!("{}:", evidence.anomaly.describe()));
        lines.extend(evidence.describe(history).iter().map(|line| format!("  {line}")));
    }
    lines
}

fn listed<'a>(all: impl Iterator<Item = &'a str>) -> String {
    all.collect::<Vec<_>>().join(", ")
}

/// Names a transaction so that users can find it in the history.
pub fn transaction(history: &Transactions, txn: u32) -> String {
    let Some(transaction_data) = history.all().get(txn as usize) else {
        return "the beginning".into();
    };
    // A history that was not read from a file has no line numbers.
    match transaction_data.line {
        0 => format!(
            "T{txn} (process {} at {})",
            transaction_data.process,
            history.clock.at(Time(transaction_data.invoked))
        ),
        line => format!("T{txn} (process {}, line {line})", transaction_data.process),
    }
}

impl Evidence {
    /// Describes the anomaly, one line each. For a cycle, each line says why one transaction comes before the next.
    pub fn describe(&self, history: &Transactions) -> Vec<String> {
        let name = |txn: u32| transaction(history, txn);
        let indented = |lines: Vec<String>| lines.into_iter().map(|line| format!("  {line}"));
        match &self.proof {
            Proof::Fact { key, fact } => vec![self.fact(history, *key, fact)],
            Proof::Cycle { steps, since } => {
                let mut lines = cycle(history, steps);
                if let Some(Order { first, second, key, steps }) = since {
                    let (first, second) = (name(*first), name(*second));
                    lines.push(format!(
                        "{first} wrote {} before {second}, because",
                        history.key(*key)
                    ));
                    let mut why = cycle(history, steps);
                    why.pop();
                    lines.extend(indented(why));
                }
                lines
            }
            Proof::NeitherFirst(orders) => {
                let [a, b] = [orders[0].first, orders[0].second].map(name);
                let key = history.key(orders[0].key);
                let head =
                    format!("{a} and {b} both wrote {key}, and neither can have done so first:");
                let mut lines = vec![head];
                for Order { first, second, steps, .. } in orders {
                    lines.push(format!(
                        "if {} wrote {key} before {}:",
                        name(*first),
                        name(*second)
                    ));
                    lines.extend(indented(cycle(history, steps)));
                }
                lines
            }
            Proof::NoOrder(keys) => {
                let keys = self::keys(history, keys);
                let head = format!(
                    "no order in which these transactions wrote {keys} explains all of their reads:"
                );
                let more = self.txns.len().saturating_sub(LISTED);
                let more = (more > 0).then(|| format!("and {more} more"));
                let txns = self.txns.iter().take(LISTED).map(|txn| name(*txn));
                [head].into_iter().chain(txns).chain(more).collect()
            }
        }
    }

    fn fact(&self, history: &Transactions, key: u32, fact: &Fact) -> String {
        let key = history.key(key);
        let value = |value: &i64| history.value(*value);
        let names: Vec<String> = self.txns.iter().map(|txn| transaction(history, *txn)).collect();
        let names = names.join(", ");
        let description = match fact {
            Fact::BothAppended(0) => format!("both found {key} empty and appended to it"),
            Fact::BothAppended(1) => {
                format!("both read the first element of {key} and appended to it")
            }
            Fact::BothAppended(n) => {
                format!("both read the first {n} elements of {key} and appended to it")
            }
            Fact::BothWrote(read) => {
                format!("both read {key} = {} and wrote it afterwards", version(history, read))
            }
            Fact::Diverged => {
                format!("two reads of {key}, of which neither continues the other")
            }
            Fact::Twice(item) => format!("a read of {key} has {} twice", value(item)),
            Fact::Failed(item) => {
                format!("a read of {key} has {}, whose transaction failed", value(item))
            }
            Fact::NeverAppended(item) => {
                format!("a read of {key} has {}, which no client appended", value(item))
            }
            Fact::AppendedLater(item) => {
                let item = value(item);
                format!("a read of {key} has {item}, which its own transaction appends later")
            }
            Fact::NotLastAppended(item) => {
                let item = value(item);
                format!("a read of {key} ends with {item}, which is not its writer's last append")
            }
            Fact::BehindLater(item) => {
                format!(
                    "in {key}, {} comes after a value that its writer appended later",
                    value(item)
                )
            }
            Fact::BehindFailed(item) => {
                format!("{} was appended to {key} after a failed append", value(item))
            }
            Fact::ReadFailed(item) => {
                format!("a read of {key} = {}, whose transaction failed", value(item))
            }
            Fact::NeverWritten(item) => {
                format!("a read of {key} = {}, which no client wrote", value(item))
            }
            Fact::WrittenLater(item) => {
                format!("a read of {key} = {}, which its own transaction writes later", value(item))
            }
            Fact::NotLastWritten(item) => {
                let item = value(item);
                format!("a read of {key} = {item}, which is not its transaction's last write")
            }
            Fact::Contradicts => {
                format!("a read of {key} contradicts what its own transaction did before")
            }
            Fact::OwnWriteMissed => {
                return format!("{names} did not read what it had written to {key}");
            }
            Fact::Cyclic(rule, versions) => {
                let all: Vec<String> = versions.iter().map(|item| version(history, item)).collect();
                let all = all.join(", ");
                format!("by {rule}, each of these versions of {key} came before the others: {all}")
            }
        };
        format!("{description} ({names})")
    }
}

/// Says of each transaction why it precedes the next.
fn cycle(history: &Transactions, steps: &[Step]) -> Vec<String> {
    let next = steps.iter().cycle().skip(1);
    let line = |(step, next): (&Step, &Step)| {
        let [current, next] = [step.txn, next.txn].map(|txn| transaction(history, txn));
        format!("{current} {} {next}", step.dependency.describe(history))
    };
    steps.iter().zip(next).map(line).collect()
}

fn version(history: &Transactions, version: &Version) -> String {
    match version {
        Version::Initial => "nil".into(),
        Version::Value(value) => history.value(*value).to_string(),
        Version::Unknown => "?".into(),
    }
}

impl Dependency {
    /// Connects the names of two transactions.
    pub fn describe(&self, history: &Transactions) -> String {
        let key = |key: u32| history.key(key);
        let value = |value: i64| history.value(value);
        let both = |[one, other]: [Version; 2]| {
            let (one, other) = (version(history, &one), version(history, &other));
            format!("{one}, which came before the {other} that was written by")
        };
        match *self {
            Dependency::Ended => "ended before the start of".into(),
            Dependency::SameProcess => "ran in the same process before".into(),
            Dependency::SameSession => "ran in the same session before".into(),
            Dependency::Appended { key: key_id, values: Some([x, y]), reader, is_read } => {
                let reader = transaction(history, reader);
                let dependency = if is_read { "before" } else { "without" };
                let key_id = key(key_id);
                let x = value(x);
                let y = value(y);
                format!(
                    "appended {x} to {key_id}, which {reader} read {dependency} the {y} appended by"
                )
            }
            Dependency::Appended { key: key_id, .. } => {
                format!("appended to {} before", key(key_id))
            }
            Dependency::AppendRead { key: key_id, value: Some(x) } => {
                format!("appended {} to {}, which was read by", value(x), key(key_id))
            }
            Dependency::AppendRead { key: key_id, .. } => {
                format!("appended to {} an element that was read by", key(key_id))
            }
            Dependency::AppendMissed { key: key_id, value: Some(x) } => {
                format!("read {} without the {} that was appended by", key(key_id), value(x))
            }
            Dependency::AppendMissed { key: key_id, .. } => {
                format!("read {} without an element that was appended by", key(key_id))
            }
            Dependency::ByVersions { key: key_id } => format!("comes by {} before", key(key_id)),
            Dependency::WriteRead { key: key_id, version: Some(read_version) } => {
                let read_version = version(history, &read_version);
                format!("wrote {} = {read_version}, which was read by", key(key_id))
            }
            Dependency::WriteRead { key: key_id, .. } => {
                format!("wrote the {} that was read by", key(key_id))
            }
            Dependency::Wrote { key: key_id, versions } => {
                format!("wrote {} = {}", key(key_id), both(versions))
            }
            Dependency::Read { key: key_id, versions } => {
                format!("read {} = {}", key(key_id), both(versions))
            }
            Dependency::KnownTo { key: key_id, reader } => {
                let reader = reader.map_or_else(String::new, |txn| transaction(history, txn));
                format!(
                    "wrote {}, which {reader} knew when it read the later version by",
                    key(key_id)
                )
            }
            Dependency::ReadOlder { key: key_id } => {
                format!("read an older version of {} than the one by", key(key_id))
            }
            Dependency::Replaced { key: key_id, is_initial: true } => {
                format!("replaced the initial {}, and so wrote it before", key(key_id))
            }
            Dependency::Replaced { key: key_id, .. } => {
                format!(
                    "replaced one of the first versions of {}, and so wrote it before",
                    key(key_id)
                )
            }
            Dependency::Assumed { key: key_id } => format!("wrote {} before", key(key_id)),
        }
    }
}

impl VerdictReason {
    /// Describes the reason.
    pub fn describe(&self, history: &Transactions) -> String {
        match self {
            VerdictReason::OtherOperation(line, workload) => {
                let known = match workload {
                    Workload::ListAppend => "appends to lists and reads of lists",
                    Workload::RwRegister => "writes and reads of registers",
                };
                format!("line {line} has an operation other than {known}")
            }
            VerdictReason::WrittenTwice(twice) => {
                let [a, b] = twice.txns.map(|txn| transaction(history, txn));
                let key = history.key(twice.key);
                let value = history.value(twice.value);
                format!("{a} and {b} both write {value} to {key}")
            }
            VerdictReason::NoDependency => {
                "no transaction depends on another one, so nothing can be checked".into()
            }
            VerdictReason::SearchEnded => "the search for cycles reached its limit".into(),
            VerdictReason::TimeEnded => {
                "the time limit passed before the analysis was complete".into()
            }
            VerdictReason::ClocksTooLarge(sessions, most) => {
                format!("the clocks of {sessions} sessions need over {most} MiB")
            }
            VerdictReason::OrderUnknown { reached, open, keys } => {
                format!("gave up {reached}: {open} of {keys} keys have no known order of versions")
            }
            VerdictReason::OrderWrong => {
                "the order that was found does not explain the reads".into()
            }
            VerdictReason::Replayed => {
                "and an order that explains them was found and replayed".into()
            }
        }
    }
}

/// Summarizes the readers of groups of keys.
pub fn readers(found: &Readers) -> String {
    let readers = describe::count(found.readers, "reader");
    let groups = describe::count(found.groups, "group");
    match &found.first {
        _ if found.groups == 0 => "no transaction read several keys".into(),
        None => format!("{readers} of {groups} of keys saw the writes in one order"),
        Some(_) => {
            "long-fork: two readers of the same keys each miss a write that the other one saw"
                .into()
        }
    }
}

/// Says which of the keys two readers saw written.
pub fn fork(history: &Transactions, all: &[u32], pair: &[Reader; 2]) -> [String; 2] {
    pair.each_ref().map(|(txn, seen)| {
        let [seen, missed] = [true, false].map(|is_seen| {
            let matching = all.iter().zip(seen).filter(|(_, seen)| **seen == is_seen);
            keys(history, &matching.map(|(key, _)| *key).collect::<Vec<_>>())
        });
        let txn = transaction(history, *txn);
        match (seen.is_empty(), missed.is_empty()) {
            (true, _) => format!("{txn} did not see the writes of {missed}"),
            (_, true) => format!("{txn} saw the writes of {seen}"),
            _ => format!("{txn} saw the writes of {seen}, but not of {missed}"),
        }
    })
}

/// Lists the names of keys.
pub fn keys(history: &Transactions, keys: &[u32]) -> String {
    let names: Vec<String> = keys.iter().map(|key| history.key(*key).to_string()).collect();
    names.join(", ")
}

/// Says that the history is not one for this check.
pub fn written_again(history: &Transactions, again: &WrittenAgain) -> String {
    let txn = transaction(history, again.txn);
    let key = history.key(again.key);
    format!("{txn} has a second value of {key}, but each key must be written only once")
}
