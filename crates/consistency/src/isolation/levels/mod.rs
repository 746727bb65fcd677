//! Isolation levels of registers with unique values: read committed, read atomic and causal consistency (axioms:
//! Biswas & Enea, "On the Complexity of Checking Transactional Consistency", OOPSLA 2019; algorithm: Møldrup &
//! Pavlogiannis, "AWDIT: An Optimal Weak Database Isolation Tester", PLDI 2025).
//!
//! For these three levels the check is sound and complete. Each axiom orders the commits of some pairs of
//! transactions. The history satisfies the level if and only if these pairs, the sessions and the reads form no
//! cycle. Only pairs that imply all others are collected. For `n` operations the first two levels take n^1.5 steps.
//! The third takes `n` times the number of sessions, and needs one vector clock for each transaction with outstanding
//! reads.
//!
//! Snapshot isolation and serializability depend on the order of all versions, which needs a search (`exact`).

mod axioms;
mod exact;

use super::anomaly::{Anomalies, Anomaly};
use super::cycles;
use super::facts::Facts;
use super::graph::{Edges, Label, Labels};
use super::models::{Model, Models};
use super::proof::{self, Dependency, Evidence, Fact, Proof, VerdictReason};
use super::rw_register::Registers;
use super::writes::{NONE, Writes};
use super::{Report, Verdict, Workload};
use crate::Budget;
use crate::foreign::transactions::{Action, Outcome, Transactions};

/// An isolation level, weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// A transaction never reads a version that was overwritten by a transaction from which it read before.
    ReadCommitted,
    /// A transaction sees either all writes of another one or none.
    ReadAtomic,
    /// A transaction that sees another one also sees everything that the other one had seen.
    Causal,
    /// A transaction reads from one snapshot. Of two concurrent transactions that write the same key, one fails.
    SnapshotIsolation,
    /// Some serial order explains all transactions, and sessions keep their order.
    Serializable,
}

impl Level {
    /// Finds a level by its name.
    pub fn from_name(name: &str) -> Option<Level> {
        Some(match name {
            "read-committed" => Level::ReadCommitted,
            "read-atomic" => Level::ReadAtomic,
            "causal" | "causal-consistency" => Level::Causal,
            "snapshot-isolation" => Level::SnapshotIsolation,
            "serializable" => Level::Serializable,
            _ => return None,
        })
    }

    /// Returns the name.
    pub fn name(self) -> &'static str {
        match self {
            Level::ReadCommitted => "read-committed",
            Level::ReadAtomic => "read-atomic",
            Level::Causal => "causal",
            Level::SnapshotIsolation => "snapshot-isolation",
            Level::Serializable => "serializable",
        }
    }

    /// Whether the level depends on the order of all versions of a key.
    fn is_total(self) -> bool {
        self >= Level::SnapshotIsolation
    }

    fn model(self) -> Model {
        match self {
            Level::ReadCommitted => Model::ReadCommitted,
            Level::ReadAtomic => Model::ReadAtomic,
            Level::Causal => Model::CausalCerone,
            Level::SnapshotIsolation => Model::StrongSessionSnapshotIsolation,
            Level::Serializable => Model::StrongSessionSerializable,
        }
    }
}

/// A read of another transaction's write.
#[derive(Debug, Clone, Copy)]
struct Read {
    key: u32,
    /// The writer. [`Checker::init`]: the initial version.
    from: u32,
}

/// A pair of transactions where the first committed before the second, with the key and the reader that prove it.
type Before = (u32, u32, u32, u32);

struct Checker<'a> {
    history: &'a Transactions,
    /// The index of a virtual transaction that wrote all keys before all others.
    init: u32,
    /// The start of each transaction's external reads.
    offsets: Vec<u32>,
    reads: Vec<Read>,
    /// The start of each transaction's written keys, which are sorted.
    written_offsets: Vec<u32>,
    written: Vec<u32>,
    /// The transactions of each session, in order.
    sessions: Vec<Vec<u32>>,
    /// Whether each transaction counts: it committed, or another one read from it.
    counts: Vec<bool>,
    before: Vec<Before>,
}

/// Checks a history of registers against a level.
pub fn check(history: &Transactions, level: Level, budget: &Budget) -> Report {
    if let Some(why) = super::find_foreign_operation(history, Workload::RwRegister) {
        return Report::unknown(why);
    }
    let writes = match Writes::new(history) {
        Ok(writes) => writes,
        Err(twice) => return Report::unknown(VerdictReason::WrittenTwice(twice)),
    };
    let mut facts = Facts::default();
    Registers::new(history, &writes).facts(true, &mut facts);
    // Non-repeatable reads violate read atomic and stronger levels, which their own axioms detect. Lost updates are
    // allowed up to causal consistency.
    let plain = [Anomaly::G1a, Anomaly::G1b, Anomaly::FutureRead, Anomaly::ThinAirRead].into_iter();
    let lost = level.is_total().then_some(Anomaly::LostUpdate);
    let bad = facts.anomalies.and(plain.chain(lost).collect());
    let facts = facts.examples.into_iter().filter(|fact| bad.has(fact.anomaly));
    let mut evidence: Vec<Evidence> = facts.collect();
    if bad.is_empty() {
        let mut checker = Checker::new(history, &writes);
        if let Some(missed_write) = checker.find_missed_own_write() {
            evidence.push(missed_write);
        } else if level.is_total() {
            return exact::check(&checker, level, *budget);
        } else {
            match checker.check(level, budget) {
                Ok(found) => evidence.extend(found),
                Err(why) => return Report::unknown(why),
            }
        }
    }
    if evidence.is_empty() {
        return Report::new(Verdict::Valid);
    }
    let anomalies: Anomalies = evidence.iter().map(|e| e.anomaly).collect();
    Report {
        verdict: Verdict::Invalid,
        anomalies,
        not: [level.model()].into_iter().collect(),
        also_not: Models::default(),
        evidence,
        why: None,
    }
}

impl<'a> Checker<'a> {
    fn new(history: &'a Transactions, writes: &Writes) -> Checker<'a> {
        let all = history.all();
        let mut counts: Vec<bool> = all.iter().map(|t| t.outcome == Outcome::Ok).collect();
        let mut offsets = vec![0];
        let mut reads = vec![];
        let mut written_offsets = vec![0];
        let mut written = vec![];
        let init = all.len() as u32;
        let mut last_writer = vec![NONE; history.keys()];
        for (number, txn) in all.iter().enumerate() {
            let number = number as u32;
            if txn.outcome != Outcome::Fail {
                for (key, action) in history.steps(txn) {
                    let from = match action {
                        Action::Write(_) => {
                            if last_writer[key as usize] != number {
                                last_writer[key as usize] = number;
                                written.push(key);
                            }
                            continue;
                        }
                        Action::Value(value) => match writes.find(key, value) {
                            Some(write) => writes.all[write].txn,
                            None => continue,
                        },
                        Action::Nil => init,
                        _ => continue,
                    };
                    if last_writer[key as usize] == number {
                        continue;
                    }
                    if from != init {
                        counts[from as usize] = true;
                    }
                    reads.push(Read { key, from });
                }
            }
            let from = written_offsets.last().map_or(0, |from| *from as usize);
            written[from..].sort_unstable();
            offsets.push(reads.len() as u32);
            written_offsets.push(written.len() as u32);
        }
        let mut order: Vec<u32> = (0..all.len() as u32).collect();
        order.retain(|i| counts[*i as usize]);
        order.sort_by_key(|i| (all[*i as usize].process, all[*i as usize].invoked, *i));
        let same = |a: &u32, b: &u32| all[*a as usize].process == all[*b as usize].process;
        let sessions = order.chunk_by(same).map(<[u32]>::to_vec).collect();
        let before = vec![];
        Checker {
            history,
            init,
            offsets,
            reads,
            written_offsets,
            written,
            sessions,
            counts,
            before,
        }
    }

    fn reads(&self, txn: u32) -> &[Read] {
        let txn = txn as usize;
        &self.reads[self.offsets[txn] as usize..self.offsets[txn + 1] as usize]
    }

    /// Returns the keys that a transaction wrote. Empty for the virtual initial transaction, which wrote all.
    fn written(&self, txn: u32) -> &[u32] {
        if txn == self.init {
            return &[];
        }
        let txn = txn as usize;
        &self.written[self.written_offsets[txn] as usize..self.written_offsets[txn + 1] as usize]
    }

    /// Checks that a transaction reads its own latest write.
    fn find_missed_own_write(&self) -> Option<Evidence> {
        let mut last_write: Vec<(u32, i64)> = vec![(NONE, 0); self.history.keys()];
        for (number, txn) in self.history.all().iter().enumerate() {
            let number = number as u32;
            for (key, action) in self.history.steps(txn) {
                let is_missed = match action {
                    Action::Write(value) => {
                        last_write[key as usize] = (number, value);
                        false
                    }
                    Action::Value(value) => {
                        last_write[key as usize].0 == number && last_write[key as usize].1 != value
                    }
                    Action::Nil => last_write[key as usize].0 == number,
                    _ => false,
                };
                if is_missed {
                    let proof = Proof::Fact { key, fact: Fact::OwnWriteMissed };
                    return Some(Evidence {
                        anomaly: Anomaly::Internal,
                        txns: vec![number],
                        proof,
                    });
                }
            }
        }
        None
    }

    fn check(&mut self, level: Level, budget: &Budget) -> Result<Option<Evidence>, VerdictReason> {
        // A cycle of sessions and reads violates every level. The algorithms below also rely on its absence.
        if let Some(cycle) = self.cycle() {
            return Ok(Some(cycle));
        }
        self.before = match level {
            Level::ReadCommitted => self.read_committed(),
            Level::ReadAtomic => self.read_atomic(),
            _ => self.causal(budget)?,
        };
        Ok(self.cycle())
    }

    /// Returns a cycle of the known dependencies, if any.
    fn cycle(&self) -> Option<Evidence> {
        let nodes = self.init as usize + 1;
        let mut edges = Edges::between(nodes);
        for session in &self.sessions {
            edges.add(self.init, session[0], Label::Process, NONE);
            session.windows(2).for_each(|pair| edges.add(pair[0], pair[1], Label::Process, NONE));
        }
        for txn in 0..self.init {
            for read in self.reads(txn) {
                edges.add(read.from, txn, Label::Wr, read.key);
            }
        }
        for (a, b, key, _) in &self.before {
            edges.add(*a, *b, Label::Ww, *key);
        }
        let graph = edges.graph(nodes);
        let labels = Labels(0).or(Label::Process.set()).or(Label::Wr.set()).or(Label::Ww.set());
        let hops = cycles::shortest(&graph, labels)?;
        let dependency = |a, b, label, key| match label {
            Label::Process => Dependency::SameSession,
            Label::Wr => Dependency::WriteRead { key, version: None },
            _ => {
                let proof =
                    self.before.iter().find(|before| (before.0, before.1, before.2) == (a, b, key));
                Dependency::KnownTo { key, reader: proof.map(|(.., reader)| *reader) }
            }
        };
        let data = hops.iter().any(|h| h.label == Label::Ww);
        let anomaly = if data { Anomaly::CommitOrderCycle } else { Anomaly::G1cProcess };
        let mut evidence = Evidence::from_cycle(anomaly, proof::steps(&hops, dependency));
        evidence.txns.retain(|txn| *txn != self.init);
        Some(evidence)
    }
}
