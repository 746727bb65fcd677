//! Transactional isolation: finds the anomalies in a history of transactions and the consistency models that they
//! refute, like Elle (Kingsbury & Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB
//! 2020).
//!
//! For registers, some isolation levels are decided exactly (`levels`): the weak levels as in AWDIT (Møldrup &
//! Pavlogiannis, PLDI 2025), snapshot isolation and serializability by a search for the version order.
//!
//! Sound: no execution at a refuted level explains the history. For time limits, see the submodules. Memory is linear
//! in the history, plus up to 256 MiB for the transitive closure (`closure`) and 512 MiB for vector clocks or learned
//! clauses (`levels`).
//!
//! # Algorithm
//!
//! The longest read of a list gives the order of its versions (`list_append`). For registers, the order follows from
//! known facts: a transaction that reads before it writes, and the requirements of the model itself (`rw_register`).
//! With sessions and real time (`order`), this gives the dependencies between transactions.
//!
//! Each anomaly is a cycle of its own kind, found as a strongly connected component of the graph that contains only the
//! dependencies of that kind (`cycles`). Edges connect only adjacent versions, and helper nodes represent instants and
//! versions, so the graph is linear in the size of the history (`graph`).
//!
//! Property tests compare the results with all serial orders, and all orders of snapshots and commits, of small
//! histories with failed and unknown outcomes.
//!
//! The input has compact types of its own ([`Transactions`]): 16 bytes for each step, and lists as ranges of one
//! vector. The check `list-append` converts the transactions of a drill to them, and requires strict serializability.

mod anomaly;
mod closure;
mod cycles;
mod drawing;
mod facts;
mod finding;
mod graph;
mod levels;
mod list_append;
mod list_reads;
mod long_fork;
mod models;
mod numbers;
mod order;
mod proof;
mod requirement;
mod rw_register;
mod text;
mod writes;

#[cfg(test)]
pub(super) mod tests;

pub use anomaly::{Anomalies, Anomaly};
pub use finding::finding;
pub use graph::Label;
pub use levels::Level;
pub use models::{Model, Models};
pub use proof::{Evidence, VerdictReason};
pub use requirement::IsolationRequirement;
pub use rw_register::Assumptions;

use cycles::{Cycle, Found, SearchInput};
use facts::Facts;
use graph::{Edges, Graph};
use list_append::Lists;
use proof::Dependency;
use rw_register::Registers;
use rw_register::Versions;
use writes::Writes;

use crate::foreign::transactions::{Action, Transactions};
use crate::{Budget, Code};

/// The operations of the transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Appends to lists and reads of lists.
    ListAppend,
    /// Writes and reads of registers.
    RwRegister,
}

/// The requirements for a history, and the assumptions for the analysis.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Models that must hold.
    pub models: Models,
    /// Anomalies that must be absent, in addition to those that the models proscribe.
    pub anomalies: Anomalies,
    /// For registers: the assumptions that determine the version order.
    pub assumptions: Assumptions,
    /// For registers: if no anomaly was found, repeat the search with the version order that the models themselves
    /// imply.
    pub conclude: bool,
    /// For registers: report values that no transaction wrote. Such a value may also be the initial one.
    pub thin_air: bool,
    /// The limits of the analysis.
    pub budget: Budget,
}

impl Options {
    /// Requires one model, with all possible conclusions.
    pub fn model(model: Model) -> Options {
        let models: Models = [model].into_iter().collect();
        Options { models, conclude: true, thin_air: true, ..Options::default() }
    }

    fn proscribed(&self) -> Anomalies {
        self.models.proscribed().or(self.anomalies.implying())
    }
}

/// The result for a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// No anomaly contradicts the requirements.
    Valid,
    /// Some anomaly contradicts the requirements.
    Invalid,
    /// The history is not sufficient for a verdict.
    Unknown,
}

/// The result of the analysis.
#[derive(Debug, Clone)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// The proscribed anomalies found, and those that say why the analysis is incomplete.
    pub anomalies: Anomalies,
    /// The weakest models that do not hold.
    pub not: Models,
    /// Models that do not hold because they imply one of those.
    pub also_not: Models,
    /// A few examples of each anomaly, shortest first.
    pub evidence: Vec<Evidence>,
    /// The reason for an unknown verdict, or the extent of the analysis.
    pub why: Option<VerdictReason>,
}

impl Report {
    /// Returns the code of a finding for this report.
    pub(super) fn code(&self) -> Code {
        if self.verdict == Verdict::Valid {
            return Code::Ok;
        }
        // A value that no transaction wrote is reported only if nothing else explains it.
        let is_thin_air = self.anomalies.has(Anomaly::ThinAirRead);
        let thin_air = is_thin_air.then_some(Anomaly::ThinAirRead);
        let first = self.evidence.first().map(|evidence| evidence.anomaly);
        let any = thin_air.or(first).or_else(|| self.anomalies.iter().next());
        any.map_or(Code::Undecided, Anomaly::code)
    }

    fn unknown(why: VerdictReason) -> Report {
        Report { why: Some(why), ..Report::new(Verdict::Unknown) }
    }

    /// Returns a report without anomalies.
    fn new(verdict: Verdict) -> Report {
        Report {
            verdict,
            anomalies: Anomalies::default(),
            not: Models::default(),
            also_not: Models::default(),
            evidence: vec![],
            why: None,
        }
    }
}

/// Checks a history of transactions.
pub fn check(history: &Transactions, workload: Workload, options: &Options) -> Report {
    if let Some(why) = find_foreign_operation(history, workload) {
        return Report::unknown(why);
    }
    let writes = match Writes::new(history) {
        Ok(writes) => writes,
        Err(twice) => return Report::unknown(VerdictReason::WrittenTwice(twice)),
    };
    let order = order_needed(history, options.proscribed());
    match workload {
        Workload::ListAppend => {
            let lists = Lists::new(history, &writes);
            let mut facts = Facts::default();
            lists.facts(&mut facts);
            let preferred = [Label::Ww, Label::Wr, Label::Rw];
            let data = |edges: &mut Edges| lists.edges(edges);
            let (found, empty) = cycles_of(history, order, options, preferred, data);
            let dependency = |a, b, label, key| lists.dependency(a, b, label, key);
            report(options, facts, found, empty, dependency)
        }
        Workload::RwRegister => registers(history, &writes, options, order),
    }
}

fn registers(
    history: &Transactions,
    writes: &Writes,
    options: &Options,
    order: Option<Label>,
) -> Report {
    let registers = Registers::new(history, writes);
    let preferred = [Label::Wr, Label::Ww, Label::Rw];
    let dependency = |a, b, label, key| registers.dependency(a, b, label, key);
    let mut facts = Facts::default();
    registers.facts(options.thin_air, &mut facts);
    let versions =
        Versions::new(&registers, &options.assumptions, Anomaly::CyclicVersions, &mut facts);
    let data = |edges: &mut Edges| registers.edges(&versions, edges);
    let (found, empty) = cycles_of(history, order, options, preferred, data);
    let first = report(options, facts, found, empty, dependency);
    if first.verdict == Verdict::Invalid || !options.conclude {
        return first;
    }
    for (name, assumptions, order) in conclusions(history, options) {
        let mut facts = Facts::default();
        let versions = Versions::new(&registers, &assumptions, name, &mut facts);
        let data = |edges: &mut Edges| registers.edges(&versions, edges);
        let (mut found, _) = cycles_of(history, order, options, preferred, data);
        if let Some(order) = order {
            found.rename_for_order(order);
        }
        let second = report(options, facts, found, false, dependency);
        if second.verdict == Verdict::Invalid {
            return second;
        }
    }
    let found = saturated(&registers, options, preferred);
    if options.budget.clone().is_spent() && found.is_none() {
        return Report::unknown(VerdictReason::TimeEnded);
    }
    found.unwrap_or(first)
}

/// Repeats the search with the version order that the order of transactions implies in any serial order; new versions
/// in turn order more transactions. Returns `None` if there is still no anomaly.
fn saturated(
    registers: &Registers<'_>,
    options: &Options,
    preferred: [Label; 3],
) -> Option<Report> {
    let history = registers.history;
    if !options.models.implied().has(Model::Serializable) {
        return None;
    }
    // The last entry assumes the most. If it finds no anomaly, neither do the others; if it does, a weaker assumption
    // may give a simpler explanation.
    let all = conclusions(history, options);
    let last = saturation(registers, options, preferred, all.last()?)?;
    let others = all.iter().take(all.len() - 1);
    let mut weaker = others.filter_map(|from| saturation(registers, options, preferred, from));
    Some(weaker.next().unwrap_or(last))
}

fn saturation(
    registers: &Registers<'_>,
    options: &Options,
    preferred: [Label; 3],
    (_, assumptions, order): &(Anomaly, Assumptions, Option<Label>),
) -> Option<Report> {
    let history = registers.history;
    let order = *order;
    let budget = options.budget;
    let proscribed = options.proscribed();
    // The anomaly exists in any serial order, so use the weakest name.
    let name = match order {
        None => Anomaly::G2Item,
        Some(Label::Process) => Anomaly::G2ItemProcess,
        Some(_) => Anomaly::G2ItemRealtime,
    };
    let mut known = vec![];
    let mut count = 0;
    let rounds = if history.len() <= SMALL_HISTORY { ROUNDS } else { 2 };
    for round in 1..=rounds {
        let mut facts = Facts::default();
        let mut versions = Versions::new(registers, assumptions, name, &mut facts);
        versions.add(registers, &known, name, &mut facts);
        let data = |edges: &mut Edges| registers.edges(&versions, edges);
        let graph = graph_of(history, order, data);
        let input = SearchInput { history, order, proscribed, preferred, budget };
        let mut found = cycles::search(&graph, input);
        if !found.anomalies.is_empty() || !facts.anomalies.is_empty() {
            found.cycles.iter_mut().for_each(|cycle| cycle.anomaly = name);
            if !found.anomalies.is_empty() {
                found.anomalies = [name].into_iter().collect::<Anomalies>();
            }
            let dependency = |a, b, label, key| registers.dependency(a, b, label, key);
            let report = report(options, facts, found, false, dependency);
            return Some(report).filter(|r| r.verdict == Verdict::Invalid);
        }
        if round == rounds {
            return None;
        }
        let (more, pairs) = closure::pairs(registers, &graph, &options.budget)?;
        if more <= count {
            return None;
        }
        known = pairs;
        count = more;
    }
    None
}

/// The maximum number of rounds, and the number of transactions above which there are only two.
const ROUNDS: usize = 16;
const SMALL_HISTORY: usize = 2000;

/// Returns what the required models imply about the version order: the name for a contradiction, the assumptions, and
/// the order of transactions that they rely on.
fn conclusions(
    history: &Transactions,
    options: &Options,
) -> Vec<(Anomaly, Assumptions, Option<Label>)> {
    let models = options.models.implied();
    // These models rule out lost updates, so a transaction that reads and then writes a key replaces what it read.
    if !models.has(Model::UpdateAtomic) && !models.has(Model::RepeatableRead) {
        return vec![];
    }
    let written_only = !options.thin_air;
    let wfr = Assumptions { wfr_keys: true, written_only, ..options.assumptions.clone() };
    let mut all = vec![(Anomaly::GSingleItem, wfr.clone(), None)];
    if models.has(Model::StrongSessionSnapshotIsolation) {
        let stricter = Assumptions { sequential_keys: true, ..wfr.clone() };
        all.push((Anomaly::GSingleItemProcess, stricter, Some(Label::Process)));
    }
    if models.has(Model::StrongSnapshotIsolation) && history.timed() {
        let stricter = Assumptions { linearizable_keys: true, ..wfr };
        all.push((Anomaly::GSingleItemRealtime, stricter, Some(Label::Time)));
    }
    all
}

impl Found {
    /// Renames the anomalies, because the version order was derived from this order.
    fn rename_for_order(&mut self, order: Label) {
        let suffix = if order == Label::Time { "-realtime" } else { "-process" };
        let renamed = |anomaly: Anomaly| {
            let base = anomaly.name().trim_end_matches("-process").trim_end_matches("-realtime");
            Anomaly::from_name(&format!("{base}{suffix}")).unwrap_or(anomaly)
        };
        self.anomalies = self.anomalies.iter().map(renamed).collect();
        self.cycles.iter_mut().for_each(|cycle| cycle.anomaly = renamed(cycle.anomaly));
    }
}

/// Returns the reason if an operation does not belong to the workload.
fn find_foreign_operation(history: &Transactions, workload: Workload) -> Option<VerdictReason> {
    let fits = |action| match (action, workload) {
        (Action::Append(_) | Action::List(_), Workload::ListAppend) => true,
        (Action::Write(_) | Action::Value(_), Workload::RwRegister) => true,
        (action, _) => matches!(action, Action::Asked | Action::Nil),
    };
    let foreign =
        history.all().iter().find(|t| history.steps(t).any(|(_, action)| !fits(action)))?;
    Some(VerdictReason::OtherOperation(foreign.line, workload))
}

/// Returns the order that the anomalies require besides data dependencies. Real-time order includes process order.
fn order_needed(history: &Transactions, proscribed: Anomalies) -> Option<Label> {
    let proscribes = |suffix| proscribed.iter().any(|a| a.name().ends_with(suffix));
    match (proscribes("-realtime"), proscribes("-process")) {
        (true, _) if history.timed() => Some(Label::Time),
        // Without timestamps, process order is the only known order.
        (true, _) | (_, true) => Some(Label::Process),
        _ => None,
    }
}

/// Searches for cycles of data dependencies and `order`. Also returns whether there was nothing to judge: no anomaly,
/// and no transaction that depends on another.
fn cycles_of(
    history: &Transactions,
    order: Option<Label>,
    options: &Options,
    preferred: [Label; 3],
    data: impl FnOnce(&mut Edges),
) -> (Found, bool) {
    let graph = graph_of(history, order, data);
    let proscribed = options.proscribed();
    let budget = options.budget;
    let input = SearchInput { history, order, proscribed, preferred, budget };
    let found = cycles::search(&graph, input);
    let empty = found.anomalies.is_empty() && has_no_dependencies(&graph, history.len());
    (found, empty)
}

fn graph_of(history: &Transactions, order: Option<Label>, data: impl FnOnce(&mut Edges)) -> Graph {
    let mut edges = Edges::between(history.len());
    data(&mut edges);
    match order {
        Some(Label::Time) => order::real_time(history, &mut edges),
        Some(_) => order::processes(history, &mut edges),
        None => {}
    }
    edges.graph(history.len())
}

/// Whether no transaction depends on another.
fn has_no_dependencies(graph: &Graph, txns: usize) -> bool {
    let mut steps = 0;
    for txn in 0..txns as u32 {
        let mut stack: Vec<u32> = graph.arcs(txn).iter().map(|arc| arc.to).collect();
        while let Some(node) = stack.pop() {
            steps += 1;
            if steps > 1_000_000 {
                return false;
            }
            if !graph.is_txn(node) {
                stack.extend(graph.arcs(node).iter().map(|arc| arc.to));
            } else if node != txn {
                return false;
            }
        }
    }
    true
}

fn report(
    options: &Options,
    facts: Facts,
    found: Found,
    empty: bool,
    dependency: impl Fn(u32, u32, Label, u32) -> Dependency,
) -> Report {
    let all = facts.anomalies.or(found.anomalies);
    let bad = all.and(options.proscribed());
    let mut reportable = bad;
    let mut why = None;
    if empty {
        reportable.add(Anomaly::EmptyTransactionGraph);
        why = Some(VerdictReason::NoDependency);
    }
    if found.gave_up {
        reportable.add(Anomaly::CycleSearchTimeout);
        why = Some(VerdictReason::SearchEnded);
    }
    let verdict = match (bad.is_empty(), reportable.is_empty()) {
        (false, _) => Verdict::Invalid,
        (true, false) => Verdict::Unknown,
        (true, true) => Verdict::Valid,
    };
    let (not, also_not) = match verdict {
        Verdict::Valid => Default::default(),
        _ => models::refuted(all),
    };
    let facts = facts.examples.into_iter().filter(|fact| bad.has(fact.anomaly));
    let cycles = found.cycles.iter().filter(|cycle| bad.has(cycle.anomaly));
    let dependency = |a, b, label, key| match label {
        Label::Time => Dependency::Ended,
        Label::Process => Dependency::SameProcess,
        label => dependency(a, b, label, key),
    };
    let cycles = cycles.map(|Cycle { anomaly, hops }| {
        Evidence::from_cycle(*anomaly, proof::steps(hops, dependency))
    });
    let mut evidence: Vec<Evidence> = facts.chain(cycles).collect();
    evidence.sort_by_key(|e| (e.anomaly, e.txns.len()));
    let why = if verdict == Verdict::Unknown { why } else { None };
    Report { verdict, anomalies: reportable, not, also_not, evidence, why }
}
