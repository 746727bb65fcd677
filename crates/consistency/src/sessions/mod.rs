//! Session guarantees of registers: what a client can rely on while it works with different replicas (Terry, Demers,
//! Petersen, Spreitzer, Theimer & Welch, "Session Guarantees for Weakly Consistent Replicated Data", PDIS 1994). The
//! formal framework follows Burckhardt, "Principles of Eventual Consistency", 2014, and Viotti & Vukolić,
//! "Consistency in Non-Transactional Distributed Storage Systems", ACM Computing Surveys 49(1), 2016.
//!
//! # Definitions
//!
//! A session consists of the operations of one process, in order of invocation. A read *reads from* the write of the
//! value that it returned.
//!
//! An *arbitration* is a total order of all writes that happened. A history satisfies a guarantee if there is an
//! arbitration, and for each read a set of *visible* writes, that explain all reads: each read returns the last
//! visible write of its key in the arbitration, or nothing if no write of the key is visible. A guarantee says which
//! writes must be visible to a read, and which order the arbitration must respect.
//!
//! - `read-your-writes`: the session's earlier writes are visible.
//! - `monotonic-reads`: all writes that the session has read are visible.
//! - `monotonic-writes`: if the session has read a write, the earlier writes of its writer are visible. The
//!   arbitration respects the order of each session's writes.
//! - `writes-follow-reads`: if the session has read a write, the writes that its writer had read before are visible,
//!   and so on transitively. If a session reads a write, the arbitration places that write before the session's later
//!   writes.
//! - `pram`: the first three together.
//! - `causal`: all four together. Every write that precedes the read through any number of sessions and reads is
//!   visible, and the arbitration respects the same order.
//!
//! For every guarantee, the arbitration also respects the order in which a session wrote to one key, and places a
//! successful compare-and-set after the write that it read.
//!
//! # Rationale
//!
//! *The order of a session's writes to a key* is an additional assumption: Terry et al. only require it for
//! monotonic-writes. By their definition, a session that writes 1, then 2, and then reads 1 satisfies
//! read-your-writes, because 2 may be the older version. Users who test a store do not expect that. Measurements from
//! the client's side number the versions in the order of the client's writes, and require that a client which wrote
//! or read version `n` reads no older one (Bermbach & Kuhlenkamp, "Consistency in Distributed Storage Systems", NETYS
//! 2013). Bailis et al. ("Highly Available Transactions", VLDB 2014) require the written value or one that overwrote
//! it. The assumption hides no violation: a history that violates the original definition also violates this one.
//!
//! *The writes that a session has read* matter for monotonic-writes and writes-follow-reads because Terry et al.
//! define both in terms of servers: a server that holds a write also holds the writes that must precede it. A history
//! does not show which server answered. The formal definitions only order the arbitration, and no history of single
//! reads violates them alone. Therefore the check judges what clients see: after a session has read a write, every
//! key must include the writes that precede it. The write itself need not stay visible; that is monotonic-reads.
//!
//! *Combinations*: Brzeziński, Sobaniec & Wawrzyniak ("From Session Causality to Causal Consistency", PDP 2004) show
//! that the first three guarantees together are PRAM, and all four are causal consistency. With a single arbitration
//! for all sessions, both are the convergent variants, which last-writer-wins stores provide. `causal` is causal
//! convergence (CCv in Bouajjani, Enea, Guerraoui & Hamza, "On Verifying Causal Consistency", POPL 2017), and matches
//! the isolation level `causal` with one operation per transaction. It implies their weak causal consistency (CC). It
//! neither implies nor follows from causal memory (CM), where each process may see concurrent writes in its own
//! order. The same holds for `pram` and the memory of Lipton & Sandberg (1988).
//!
//! # Special cases
//!
//! - A read violates every guarantee if its value was never written, was written by a failed operation, or was
//!   written later by the same session.
//! - A write of unknown outcome happened if an operation read from it. The later operations of its process count as
//!   another session, because the write may take effect at any time. (firedrill retires such a process.)
//! - A successful compare-and-set is a read followed by a write; atomicity is not required. An unsuccessful one is
//!   ignored, and so is a read of unknown outcome.
//! - The result is undecided if a value may have been written twice to a key, or if operations of a process overlap.
//! - A register is initially empty.
//!
//! # Complexity
//!
//! The check is sound and complete for these definitions. Each guarantee requires an order for some pairs of writes,
//! and forbids some reads to return nothing. The check collects only the pairs that imply all others. The history
//! satisfies the guarantee if and only if these pairs have no cycle and none of these reads returned nothing.
//!
//! The first two guarantees take linear time. The others take `n` operations times the number of sessions that wrote
//! a key, times a logarithmic factor. Each pair takes 16 bytes, and there are at most as many pairs as steps of time.
//! `causal` and `writes-follow-reads` also need a vector clock for each write with outstanding reads. The result is
//! undecided above 1 GiB of pairs or 512 MiB of clocks. There is no recursion.

mod clocks;
mod cover;
mod cycle;
mod explain;
mod finding;
mod link;
mod reason;
mod require;
mod steps;
mod text;

#[cfg(test)]
mod tests;

pub use finding::Sessions;
pub use reason::{Reason, Undecided};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use firedrill_record::history::Operation;

/// A session guarantee.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// A session sees its own earlier writes.
    ReadYourWrites,
    /// A session continues to see the writes that it has read.
    MonotonicReads,
    /// A session that sees a write also sees the earlier writes of the same writer.
    MonotonicWrites,
    /// A session that sees a write also sees what its writer had read before.
    WritesFollowReads,
    /// Read-your-writes, monotonic-reads and monotonic-writes together.
    Pram,
    /// All four session guarantees together: causal consistency.
    Causal,
}

impl Guarantee {
    /// All guarantees, the basic ones first.
    pub const ALL: [Guarantee; 6] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
        Guarantee::Pram,
        Guarantee::Causal,
    ];

    /// Returns the name.
    pub fn name(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
            Guarantee::Pram => "pram",
            Guarantee::Causal => "causal",
        }
    }

    /// Finds a guarantee by its name.
    pub fn from_name(name: &str) -> Option<Guarantee> {
        Guarantee::ALL.into_iter().find(|guarantee| guarantee.name() == name)
    }
}

/// The result for a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The history satisfies the guarantee.
    Holds,
    /// The history violates the guarantee.
    Violated {
        /// The reasons, which together contradict the guarantee.
        reasons: Vec<Reason>,
        /// The operations in the reasons: ascending indexes into the input.
        operations: Vec<usize>,
    },
    /// There is no verdict, for this reason.
    Undecided(Undecided),
}

impl Outcome {
    /// Returns the number of operations in the reasons.
    fn size(&self) -> usize {
        match self {
            Outcome::Violated { operations, .. } => operations.len(),
            _ => 0,
        }
    }
}

/// Checks the reads, writes and compare-and-sets among these operations; others are ignored. Never panics.
pub fn check(operations: &[&Operation], guarantee: Guarantee) -> Outcome {
    let history = match steps::History::new(operations) {
        Ok(history) => history,
        Err(outcome) => return outcome,
    };
    let found = match require::collect(&history, guarantee) {
        Ok(found) => found,
        Err(why) => return Outcome::Undecided(why),
    };
    if let Some(violation) = explain::missed(&history, guarantee, &found.missed) {
        return violation;
    }
    let cycles = cycle::shortest(found.nodes, &found.edges, &history);
    let violations = cycles.iter().map(|cycle| explain::cycle(&history, guarantee, cycle));
    violations.min_by_key(Outcome::size).unwrap_or(Outcome::Holds)
}
