//! Stores a record as JSON lines, with one fact per line, appended during the drill. `docs/history.md` documents the
//! format.
//!
//! Invariant: each line is written by one `write` system call before the caller continues, unless the caller
//! [holds](Writer::hold) the lines of a batch. So the file contains
//! everything that was acknowledged before the runner was killed, because the page cache survives the death of a
//! process. An incomplete last line is ignored. Files that end in `.zst` are compressed with Zstandard.

mod compression;
mod facts;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{File, OpenOptions};
use std::io::{BufRead, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};

pub use super::error::HistoryError;
use super::packed::open;
use super::{
    Call, End, Fact, FaultSpan, Header, LoadSpan, NodeEvent, Operation, Outcome, Process, Record,
    Sample, Stage, Steady, Time, message,
};
use crate::inventory::NodeId;
pub use compression::compress;

/// The version of the format. Readers reject newer versions.
pub const VERSION: u32 = 1;

/// The reason given for an operation that never returned.
const NO_OUTCOME: &str = "no outcome when the record ended";

/// A line of the file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum Line {
    Firedrill {
        version: u32,
        header: Box<Header>,
    },
    #[serde(rename = "i")]
    Invoke(Invoke),
    #[serde(rename = "r")]
    Return(Return),
    #[serde(rename = "d")]
    Dropped(Time),
    Fault(Box<FaultSpan>),
    Node(NodeEvent),
    Sample(Sample),
    Load(LoadSpan),
    Steady(Steady),
    End(End),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Invoke {
    id: u64,
    p: Process,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    n: Option<NodeId>,
    /// The intended start.
    s: Time,
    /// The actual start.
    t: Time,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stage: Option<AtEnd>,
    c: Call,
}

/// The stage of an operation that is not part of the load: a read after the last heal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum AtEnd {
    Load,
    Final,
    Replica(Option<NodeId>),
}

impl AtEnd {
    fn of(stage: Stage, node: Option<&NodeId>) -> Option<AtEnd> {
        match stage {
            Stage::Load => None,
            Stage::Final => Some(AtEnd::Final),
            Stage::Replica => Some(AtEnd::Replica(node.cloned())),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Return {
    id: u64,
    t: Time,
    o: Outcome,
}

/// Filters a line before it is written, to remove secrets.
pub type Filter = fn(&[u8]) -> Cow<'_, [u8]>;

/// Writes a record during the drill. Can be shared between threads; each call writes one line with one system call.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    file: Mutex<Sink>,
    next_id: AtomicU64,
}

#[derive(Debug)]
struct Sink {
    file: File,
    /// The lines that are not in the file yet.
    lines: Vec<u8>,
    is_held: bool,
    filter: Filter,
    failed: Option<std::io::ErrorKind>,
}

impl Sink {
    fn flush(&mut self) {
        if !self.is_held && self.failed.is_none() {
            self.failed = self.file.write_all(&self.lines).err().map(|e| e.kind());
            self.lines.clear();
        }
    }
}

/// Makes new files readable only by their owner, because a record may reveal a lot about the system.
fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

impl Writer {
    /// Creates the file and writes the header. Fails if the file exists.
    pub fn create(path: &Path, header: &Header) -> Result<Writer, HistoryError> {
        Writer::create_filtered(path, header, |line| line.into())
    }

    /// Like [`Writer::create`], but filters all lines except calls and their results, which the checks need
    /// unchanged.
    pub fn create_filtered(
        path: &Path,
        header: &Header,
        filter: Filter,
    ) -> Result<Writer, HistoryError> {
        let io = |source| HistoryError::Io { path: path.to_path_buf(), source };
        let file = private().append(true).create_new(true).open(path).map_err(io)?;
        let sink = Sink { file, lines: vec![], is_held: false, filter, failed: None };
        let writer =
            Writer { path: path.to_path_buf(), file: Mutex::new(sink), next_id: AtomicU64::new(0) };
        writer.put(&Line::Firedrill { version: VERSION, header: Box::new(header.clone()) });
        match writer.failure() {
            Some(failure) => Err(failure),
            None => Ok(writer),
        }
    }

    fn put(&self, line: &Line) {
        let mut sink = self.file.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if sink.failed.is_some() {
            return; // after a gap, later entries would be misleading
        }
        let start = sink.lines.len();
        sink.failed = serde_json::to_writer(&mut sink.lines, line)
            .err()
            .map(|_| std::io::ErrorKind::InvalidData);
        sink.lines.push(b'\n');
        if !matches!(line, Line::Invoke(_) | Line::Return(Return { o: Outcome::Ok(_), .. })) {
            let line = sink.lines.split_off(start);
            let filtered = (sink.filter)(&line);
            sink.lines.extend_from_slice(&filtered);
        }
        sink.flush();
    }

    /// While `is_held` is true, collects the lines. Writes them together when it is false again.
    pub fn hold(&self, is_held: bool) {
        let mut sink = self.file.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        sink.is_held = is_held;
        sink.flush();
    }

    /// Returns the error that stopped the writer, if any (such as a full disk). Nothing is written after the first
    /// error.
    pub fn failure(&self) -> Option<HistoryError> {
        let sink = self.file.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        sink.failed.map(|kind| HistoryError::Io { path: self.path.clone(), source: kind.into() })
    }

    /// Records the start of an operation and returns its ID.
    pub fn invoked(&self, start: Invocation) -> u64 {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.invoked_as(id, start);
        id
    }
    /// Records the start of an operation with the caller's ID. Do not mix this with [`Writer::invoked`].
    pub fn invoked_as(&self, id: u64, start: Invocation) {
        let Invocation { process, node, intended, invoked, stage, call } = start;
        self.put(&Line::Invoke(Invoke {
            id,
            p: process,
            stage: AtEnd::of(stage, node.as_ref()),
            n: node,
            s: intended,
            t: invoked,
            c: call,
        }));
    }
    /// Records the outcome of an operation. The line is in the file when this function returns.
    pub fn returned(&self, id: u64, at: Time, outcome: Outcome) {
        self.put(&Line::Return(Return { id, t: at, o: outcome }));
    }
    /// Records an operation that could not start because no worker was free.
    pub fn dropped(&self, intended: Time) {
        self.put(&Line::Dropped(intended));
    }
    /// Records the state of a fault. A later line with the same ID replaces earlier ones.
    pub fn fault(&self, span: &FaultSpan) {
        self.put(&Line::Fault(Box::new(span.clone())));
    }
    /// Records an event of a node.
    pub fn node(&self, event: &NodeEvent) {
        self.put(&Line::Node(event.clone()));
    }
    /// Records a sample of a probe.
    pub fn sample(&self, sample: &Sample) {
        self.put(&Line::Sample(sample.clone()));
    }
    /// Records a fact.
    pub fn fact(&self, fact: &Fact) {
        self.put(&Line::Sample(facts::encode(fact)));
    }
    /// Records the start or the end of the load. A later line replaces earlier ones.
    pub fn load(&self, span: LoadSpan) {
        self.put(&Line::Load(span));
    }
    /// Records the measurement of the steady state.
    pub fn steady(&self, steady: Steady) {
        self.put(&Line::Steady(steady));
    }
    /// Records the end of the drill.
    pub fn end(&self, end: &End) {
        self.put(&Line::End(end.clone()));
    }
}

/// The start of an operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Invocation {
    /// The process that invokes it.
    pub process: Process,
    /// The node that receives it first, if the client knows it.
    pub node: Option<NodeId>,
    /// The scheduled start.
    pub intended: Time,
    /// The actual start.
    pub invoked: Time,
    /// The purpose of the operation.
    pub stage: Stage,
    /// The call.
    pub call: Call,
}

/// Reads a history, compressed or not. [`Record::read`] also reads the other files of a run.
pub fn read(path: &Path) -> Result<Record, HistoryError> {
    let text = open(path);
    parse(path, text.map_err(|source| HistoryError::Io { path: path.to_path_buf(), source })?)
}

/// The lines of a growing history that have been read.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Beginning {
    /// `None`: there was no line yet.
    pub(super) record: Option<Record>,
    /// The length of those lines.
    pub(super) bytes: u64,
}

/// Like [`read`], but parses only the lines after a beginning. Also returns the length of all lines.
pub(super) fn read_rest(path: &Path, beginning: Beginning) -> Result<(Record, u64), HistoryError> {
    let failed = |source| HistoryError::Io { path: path.to_path_buf(), source };
    let mut input = open(path).map_err(failed)?;
    let mut known = std::io::Read::take(&mut input, beginning.bytes);
    std::io::copy(&mut known, &mut std::io::sink()).map_err(failed)?;
    let is_whole = beginning.record.is_none();
    match parse_rest(path, input, beginning) {
        // Only a parser that has seen all lines knows the number of the bad one.
        Err(_) if !is_whole => read_rest(path, Beginning::default()),
        result => result,
    }
}

/// Writes a record as the lines of a history. They lack the facts of a run's other files.
pub fn write_lines(record: &Record, out: &mut dyn Write) -> std::io::Result<()> {
    let mut out = std::io::BufWriter::with_capacity(1 << 16, out);
    let mut put = |line: &Line| -> std::io::Result<()> {
        serde_json::to_writer(&mut out, line)?;
        out.write_all(b"\n")
    };
    put(&Line::Firedrill { version: VERSION, header: Box::new(record.header.clone()) })?;
    record.load.iter().try_for_each(|l| put(&Line::Load(*l)))?;
    record.steady.iter().try_for_each(|s| put(&Line::Steady(*s)))?;
    record.faults.iter().try_for_each(|f| put(&Line::Fault(Box::new(f.clone()))))?;
    record.nodes.iter().try_for_each(|n| put(&Line::Node(n.clone())))?;
    record.samples.iter().try_for_each(|s| put(&Line::Sample(s.clone())))?;
    record.facts().iter().try_for_each(|fact| put(&Line::Sample(facts::encode(fact))))?;
    for o in &record.operations {
        put(&Line::Invoke(Invoke {
            id: o.id,
            p: o.process,
            n: o.node.clone(),
            s: o.intended,
            t: o.invoked,
            stage: AtEnd::of(o.stage, o.node.as_ref()),
            c: o.call.clone(),
        }))?;
        if let Some(t) = o.returned {
            put(&Line::Return(Return { id: o.id, t, o: o.outcome.clone() }))?;
        }
    }
    record.dropped.iter().try_for_each(|d| put(&Line::Dropped(*d)))?;
    record.end.iter().try_for_each(|e| put(&Line::End(e.clone())))?;
    out.flush()
}

pub(super) fn parse(path: &Path, input: impl BufRead) -> Result<Record, HistoryError> {
    parse_rest(path, input, Beginning::default()).map(|(record, _)| record)
}

fn parse_rest(
    path: &Path,
    mut input: impl BufRead,
    Beginning { mut record, mut bytes }: Beginning,
) -> Result<(Record, u64), HistoryError> {
    let bad = |line: usize, why: String| HistoryError::Format {
        path: path.to_path_buf(),
        line,
        why: message::sanitize(&why),
    };
    let mut shared = Shared::default();
    let mut text = vec![];
    let mut number = 0;
    loop {
        text.clear();
        let n = input
            .read_until(b'\n', &mut text)
            .map_err(|source| HistoryError::Io { path: path.to_path_buf(), source })?;
        if n == 0 || !text.ends_with(b"\n") {
            break; // skip an incomplete last line, which may end within a character
        }
        number += 1;
        bytes += n as u64;
        let line = serde_json::from_slice(&text).map_err(|e| {
            bad(number, format!("not a line of a history: {}", message::from_json(&e)))
        })?;
        match (&mut record, line) {
            (None, Line::Firedrill { version, header }) => {
                if version > VERSION {
                    return Err(bad(
                        number,
                        format!("history version {version}, known up to {VERSION}"),
                    ));
                }
                record = Some(Record::empty(*header));
            }
            (Some(record), line) => {
                add(record, &mut shared, line).map_err(|why| bad(number, why))?
            }
            (None, _) => {
                return Err(bad(number, "the first line is not a firedrill header".into()));
            }
        }
    }
    let none = || bad(1, "the file is empty: the drill died before it began".into());
    record.map(|record| (shared.ordered(record), bytes)).ok_or_else(none)
}

/// State needed only while reading. Node names and reasons occur in many lines, so each is stored once to save
/// memory. `open` has the operation in flight of each process.
#[derive(Default)]
struct Shared {
    open: HashMap<Process, u64>,
    /// Operations that follow one with a higher ID. A drill writes few of these.
    late: BTreeMap<u64, Operation>,
    nodes: HashSet<NodeId>,
    reasons: HashSet<Arc<str>>,
}

impl Shared {
    /// Returns the operation with this ID.
    fn find<'a>(&'a mut self, record: &'a mut Record, id: u64) -> Option<&'a mut Operation> {
        match record.operations.binary_search_by_key(&id, |o| o.id) {
            Ok(at) => record.operations.get_mut(at),
            Err(_) => self.late.get_mut(&id),
        }
    }
    fn add(&mut self, record: &mut Record, operation: Operation) {
        match record.operations.last() {
            Some(last) if last.id > operation.id => drop(self.late.insert(operation.id, operation)),
            _ => record.operations.push(operation),
        }
    }
    /// Returns the record with all operations sorted by ID.
    fn ordered(self, mut record: Record) -> Record {
        if !self.late.is_empty() {
            record.operations.extend(self.late.into_values());
            record.operations.sort_unstable_by_key(|o| o.id);
        }
        record
    }
    fn node(&mut self, node: NodeId) -> NodeId {
        match self.nodes.get(&node) {
            Some(known) => known.clone(),
            None => {
                self.nodes.insert(node.clone());
                node
            }
        }
    }
    fn outcome(&mut self, outcome: Outcome) -> Outcome {
        match outcome {
            Outcome::Ok(reply) => Outcome::Ok(reply),
            Outcome::Fail(why) => Outcome::Fail(self.reason(why)),
            Outcome::Unknown(why) => Outcome::Unknown(self.reason(why)),
        }
    }
    fn reason(&mut self, why: Arc<str>) -> Arc<str> {
        match self.reasons.get(&why) {
            Some(known) => known.clone(),
            None => {
                self.reasons.insert(why.clone());
                why
            }
        }
    }
}

fn add(record: &mut Record, shared: &mut Shared, line: Line) -> Result<(), String> {
    match line {
        Line::Firedrill { .. } => return Err("a second header".into()),
        Line::Invoke(Invoke { id, p, n, s, t, stage, c }) => {
            if shared.find(record, id).is_some() {
                return Err(format!("operation {id} is invoked twice"));
            }
            if let Some(before) = shared.open.insert(p, id) {
                let why = format!("process {p} invokes before its operation {before} has returned");
                return Err(why);
            }
            let outcome = shared.outcome(Outcome::Unknown(NO_OUTCOME.into()));
            let (stage, n) = match stage {
                None | Some(AtEnd::Load) => (Stage::Load, n),
                Some(AtEnd::Final) => (Stage::Final, n),
                Some(AtEnd::Replica(node)) => (Stage::Replica, node.or(n)),
            };
            let operation = Operation {
                id,
                process: p,
                node: n.map(|n| shared.node(n)),
                intended: s,
                invoked: t,
                returned: None,
                stage,
                call: c,
                outcome,
            };
            shared.add(record, operation);
        }
        Line::Return(returned) => returns(record, shared, returned)?,
        Line::Dropped(at) => record.dropped.push(at),
        Line::Fault(span) => match record.faults.iter_mut().find(|f| f.id == span.id) {
            Some(known) => *known = *span,
            None => record.faults.push(*span),
        },
        Line::Node(event) => record.nodes.push(event),
        Line::Sample(sample) => match facts::decode(&sample) {
            Some(fact) => record.add_fact(fact),
            None => record.samples.push(sample),
        },
        Line::Load(span) => record.load = Some(span),
        Line::Steady(steady) => record.steady = Some(steady),
        Line::End(end) => record.end = Some(end),
    }
    Ok(())
}

fn returns(record: &mut Record, shared: &mut Shared, line: Return) -> Result<(), String> {
    let Return { id, t, o } = line;
    let outcome = shared.outcome(o);
    let Some(operation) = shared.find(record, id) else {
        return Err(format!("operation {id} returns, and was never invoked"));
    };
    if operation.returned.is_some() {
        return Err(format!("operation {id} returns twice"));
    }
    if t < operation.invoked {
        let end = t.0;
        let begun = operation.invoked.0;
        return Err(format!("operation {id} returns at {end}, before its call at {begun}"));
    }
    operation.returned = Some(t);
    operation.outcome = outcome;
    let process = operation.process;
    shared.open.remove(&process);
    Ok(())
}
