//! The arguments of `firedrill check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::cli::limits::{self, Bounds};
use firedrill_judge::Budget;
use firedrill_record::parallel;
use firedrill_text::quantity::{Bytes, Span};

/// Arguments of `check`.
#[derive(Debug, Clone, Args)]
pub struct CheckArgs {
    /// Check these run folders or histories
    #[arg(value_name = "RUN-OR-HISTORY", required = true)]
    pub records: Vec<PathBuf>,
    /// Check histories from other tools as histories of this object, each file separately
    #[arg(long, value_enum, conflicts_with = "scenario")]
    pub model: Option<HistoryModel>,
    /// Read the histories in this format
    #[arg(long, value_enum, default_value = "auto", requires = "model")]
    pub format: HistoryFormat,
    /// Require these consistency models. Of transactions: read-uncommitted to strict-serializable, by Elle's or
    /// Adya's names [default: strict-serializable; of txn: causal]. Of registers: read-your-writes, monotonic-reads,
    /// monotonic-writes, writes-follow-reads, pram, causal [default: linearizable]. Of set and counter: regular,
    /// which checks each read separately, as Jepsen does [default: linearizable]. Of log: linearizable, for histories
    /// without polls
    #[arg(long, value_name = "MODEL", requires = "model", value_delimiter = ',')]
    pub consistency_model: Vec<String>,
    /// Forbid these anomalies in transactions, by Elle's names, such as G2-item; without --consistency-model, check
    /// nothing else
    #[arg(long, value_name = "ANOMALY", requires = "model", value_delimiter = ',')]
    pub anomaly: Vec<String>,
    /// Infer the version order of rw-register with these assumptions, in addition to the consistency models
    #[arg(long, value_enum, requires = "model", value_delimiter = ',')]
    pub assume: Vec<Assumption>,
    /// Give the order in which the transactions of rw-register wrote, if known from elsewhere; number transactions by
    /// their position in the history from 0, such as 0=2,1=1
    #[arg(long, value_name = "TRANSACTION=RANK", requires = "model")]
    #[arg(value_delimiter = ',', value_parser = ranked)]
    pub transaction_order: Vec<(u32, i64)>,
    /// Set the initial value. Of each register: a read of nil then gives no information, as in Knossos [default: no
    /// value, read as nil]. Of a counter, a semaphore or rmw [default: 0]. Of a bank: the total of all accounts
    /// [default: the total of the first read]
    #[arg(long, value_name = "NUMBER", requires = "model", allow_negative_numbers = true)]
    pub initial: Option<i64>,
    /// Allow negative balances in a bank's accounts
    #[arg(long, requires = "model")]
    pub overdrafts: bool,
    /// Remove the smallest element of a priority queue first instead of the greatest
    #[arg(long, requires = "model")]
    pub smallest_first: bool,
    /// Run checks that are programs, even if none of your runs on this machine had them
    #[arg(long)]
    pub allow_commands: bool,
    /// Limit the time for checking a file, such as 30s; undecided checks are then inconclusive, and a file that takes
    /// twice as long, including reading, is abandoned [default: limit the steps of each search, which takes some
    /// seconds and gives the same result on every machine]
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<Span>,
    /// Limit the total memory, histories included, such as 500MB; checks that need more are inconclusive [default:
    /// the machine's memory, with up to 1 GB for searches]
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<Bytes>,
    /// Prove each verdict on linearizability: find and replay a valid order to pass, or show that no order of the
    /// reported operations is valid to fail. For registers, this takes up to three times as long
    #[arg(long)]
    pub prove: bool,
    /// Apply the checks of the scenario in FILE [default: the one in the run's folder]
    #[arg(long, value_name = "FILE")]
    pub scenario: Option<PathBuf>,
    /// Write a page (HTML) and diagrams (SVG) for each failed check to FOLDER. Not available for banks; for logs,
    /// only with --consistency-model linearizable
    #[arg(long, value_name = "FOLDER")]
    pub explain: Option<PathBuf>,
    /// Write a JUnit report to FILE
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write a JSON report to FILE
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
}

impl CheckArgs {
    /// Hard limits for all work on a file. They exceed the search's own timeout, so that it has time to report its
    /// result.
    pub(crate) fn bounds(&self) -> Bounds {
        let time = self.timeout.map(|time| time.0.saturating_mul(2) + Duration::from_secs(1));
        Bounds { time, memory: self.memory.map(Bytes::count) }
    }

    /// Budget for checking a file. Its time starts now.
    pub(crate) fn budget(&self) -> Budget {
        let budget =
            self.timeout.map_or_else(Budget::default, |time| Budget::default().within(time.0));
        // Three quarters of the memory that the history leaves free. The remainder is for allocations that searches
        // do not count.
        let bytes = |memory: Bytes| {
            let left = memory.count().saturating_sub(limits::resident_memory().unwrap_or_default())
                / 4
                * 3;
            usize::try_from(left).unwrap_or(usize::MAX)
        };
        let budget = self.memory.map(bytes).map_or(budget, |bytes| budget.with_memory_limit(bytes));
        let budget = budget.shared_by(parallel::worker_count().min(self.records.len()));
        let is_drawn = self.explain.is_some() || self.json.is_some();
        let budget = if is_drawn { budget } else { budget.without_explanations() };
        if self.prove { budget.with_proofs() } else { budget }
    }
}

/// The object that a history's operations use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum HistoryModel {
    /// Registers: read, write, compare-and-set; linearizable
    Register,
    /// Same as register
    CasRegister,
    /// A lock: acquire, release; linearizable
    #[value(alias = "mutex")]
    Lock,
    /// A FIFO queue in which each element is enqueued once; linearizable
    Queue,
    /// A bank: the total of all accounts is constant, and no balance is negative
    Bank,
    /// A stack: push, pop; linearizable
    Stack,
    /// A priority queue: insert, remove the greatest; linearizable
    PriorityQueue,
    /// A set: add, remove, contains, or read as a whole; linearizable
    Set,
    /// A counter: add, read; linearizable
    Counter,
    /// A semaphore; linearizable
    Semaphore,
    /// A register with atomic read-modify-write; linearizable
    Rmw,
    /// Several registers, with operations that read and write some of them atomically; linearizable
    MultiRegister,
    /// A key-value store of strings: get, put, append; linearizable
    Kv,
    /// Transactions that append to lists and read them; --consistency-model selects the requirement
    ListAppend,
    /// Transactions that read and write registers, with unique values; --consistency-model selects the requirement
    RwRegister,
    /// Transactions as in rw-register, checked for one level: read-committed, read-atomic or causal by the axioms of
    /// Biswas and Enea, whose read committed is stronger than Adya's; or snapshot-isolation or serializable, with
    /// each session in order
    Txn,
    /// Transactions that either write one register once or read several; of two that read the same registers, one
    /// must see all writes that the other sees
    LongFork,
    /// Message logs, such as Kafka's: no acknowledged message is lost, duplicated or reordered
    Log,
}

fn ranked(text: &str) -> Result<(u32, i64), String> {
    let both =
        text.split_once('=').and_then(|(txn, rank)| Some((txn.parse().ok()?, rank.parse().ok()?)));
    both.ok_or_else(|| "a transaction and its rank, such as 3=1".into())
}

/// Assumptions that give the version order of a register, by Elle's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Assumption {
    /// A transaction that reads a key and then writes it writes a later version
    #[value(name = "wfr-keys")]
    Wfr,
    /// Each process sees the versions of a key in increasing order
    #[value(name = "sequential-keys")]
    Sequential,
    /// Each key is linearizable
    #[value(name = "linearizable-keys")]
    Linearizable,
}

/// The file format of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum HistoryFormat {
    /// Detect the format from the beginning of the file
    Auto,
    /// The record of a drill
    Firedrill,
    /// Jepsen's EDN
    Jepsen,
    /// JSON lines
    Jsonl,
    /// One line for each call and each return: `[2] call enq(7)`, `[2] return`; for transactions
    /// `w(key,value,session,txn)`
    Calls,
    /// One line for each operation with its interval, after a line that names the object: `# stack`
    Intervals,
    /// Transactions separated by `-----`, sessions by `=====`: `w key value`, `r key value`
    Sessions,
}
