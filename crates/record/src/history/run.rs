//! A whole run: its [`Record`], and all facts for which the record has no place.
//!
//! Programs build and match the record's types, and read `history.jsonl` line by line, so neither can grow. New kinds
//! of facts go here instead: as a field of [`Run`], and as a line of `run.jsonl`. Readers skip lines that they do not
//! know.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::action::Action;
use super::calls::{CallObservation, Calls};
use super::cluster::ClusterObservation;
use super::crash_loop::CrashLoop;
use super::deliveries::Subscriptions;
use super::deploys::DeployStep;
use super::disks::{DiskFact, DiskObservation};
use super::failing_node::FailingNode;
use super::file::{self, Beginning, Filter, HistoryError};
use super::geography::{Geography, GeographyFact};
use super::invariant::InvariantResult;
use super::logins::Logins;
use super::mildness::MildFault;
use super::protection::{AccessCall, Observation};
use super::runbook::{RunbookFact, Runbooks};
use super::scaling::SizeSample;
use super::spared::Spared;
use super::test_programs::TestProgram;
use super::traffic::{Traffic, TrafficObservation};
use super::{Call, NodeEvent, Outcome, Record, Time, entries, partial};
use crate::inventory::NodeId;
use crate::quantity::Span;

/// The name of the history in a run's folder. After the drill, it ends in `.zst`.
pub const HISTORY_FILE: &str = "history.jsonl";
/// The name of the file with the other facts.
pub const RUN_FILE: &str = "run.jsonl";
/// The notes of runs that have no [`RUN_FILE`].
const NOTES_FILE: &str = "notes.json";

/// All that firedrill recorded about a run.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Run {
    /// The operations, faults, node events and samples.
    pub record: Record,
    /// The stages that the drill reached, each with its start, in order.
    pub stages: Vec<(Time, Stage)>,
    /// The commands of `setup`, `initialize` and `teardown`, in order.
    pub steps: Vec<Step>,
    /// Remarks that limit what the figures mean.
    pub notes: Vec<String>,
    /// The groups of nodes.
    pub groups: Vec<GroupRecord>,
    /// The names of the requests of the model `requests` and of a set that is [read by id](Run::reads_by_id), in the
    /// order of their [kinds](Call::kind).
    pub requests: Vec<String>,
    /// The observations of the subscribers, for the model `messages`.
    pub subscriptions: Option<Subscriptions>,
    /// What the injections changed on each node. Runs of earlier releases do not have this.
    pub changes: Vec<NodeChange>,
    /// What people did during the drill, in order.
    pub actions: Vec<Action>,
    /// What people expect of the faults, by their positions in the plan.
    pub hypotheses: BTreeMap<u32, String>,
    /// Backups, restores, erasures and searches for clear text, in the order of their ends.
    pub protection: Vec<Observation>,
    /// The sizes of the groups, in order, if the rate changes or a check needs them.
    pub sizes: Vec<SizeSample>,
    /// The traffic of the nodes.
    pub traffic: Traffic,
    /// Why the clients did not use the address of their Kubernetes Service, for the whole run or a part of it.
    pub service_imitated: Option<String>,
    /// What the losses of zones left running there.
    pub spared: Vec<Spared>,
    /// Power losses, stalled disks and damaged files, in order.
    pub disks: Vec<DiskObservation>,
    /// The steps of deploys and of their rollbacks, in the order of their ends.
    pub deploys: Vec<DeployStep>,
    /// The calls of nodes to their dependencies.
    pub calls: Calls,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Duration,
    /// The steps of failovers, switchovers and failbacks.
    pub runbooks: Runbooks,
    /// The regions, the entries and the links.
    pub geography: Geography,
    /// The results of the checks `invariant` after the load.
    pub invariants: Vec<InvariantResult>,
    /// Why the final reads have waited only briefly for missing writes.
    pub short_wait: Option<ShortWait>,
    /// The programs of `tests`.
    pub tests: Vec<TestProgram>,
    /// Lost and drained Kubernetes nodes, and pods that did not start again.
    pub cluster: Vec<ClusterObservation>,
    /// For each `every`, the positions of its faults in the plan, in order. Runs up to 0.1.3 do not have this.
    pub series: Vec<Vec<u32>>,
    /// The nodes that kept dying after the last heal. Runs up to 0.1.4 do not have this.
    pub crash_loops: Vec<CrashLoop>,
    /// The nodes that no longer served at the end of the load. Runs up to 0.1.5 do not have this.
    pub failing_nodes: Vec<FailingNode>,
    /// The faults that the target made milder than the real event. Runs up to 0.1.4 do not have this.
    pub mild_faults: Vec<MildFault>,
    /// `None`: the users do not log in, or the run is from 0.1.4 or earlier.
    pub logins: Option<Logins>,
    /// The value of `inject` of each fault by its position, if people could ask for faults. Runs up to 0.1.4 do not
    /// have this.
    pub fault_texts: BTreeMap<u32, String>,
}

/// Why the final reads have waited only briefly for missing writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ShortWait {
    /// This check had failed.
    Failed(String),
    /// The drill was stopped.
    Stopped,
}

/// What a fault changed on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeChange {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// The node.
    pub node: NodeId,
    /// Its state during the fault. `None`: only its links to the fault's victims changed.
    pub state: Option<NodeState>,
    /// Describes the change.
    pub what: String,
    /// Whether it was killed with `how: dark` or `silent: true`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent: bool,
}

impl NodeChange {
    /// Creates a change.
    pub fn new(fault: u32, node: NodeId, state: Option<NodeState>, what: String) -> NodeChange {
        NodeChange { fault, node, state, what, is_silent: false }
    }
}

/// The state into which a fault puts a node, from the mildest to the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NodeState {
    /// Another fault affects it, such as latency, a limit or a command.
    Degraded,
    /// Some or all of its links are cut.
    CutOff,
    /// Its process does not run, but exists.
    Paused,
    /// It has no process.
    Down,
}

/// A group of nodes, and what its own client has observed. The history has only what the workload's client has.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupRecord {
    /// Its name.
    pub name: String,
    /// Its members.
    pub nodes: Vec<NodeId>,
    /// The name of its own client, if it has one.
    pub client: Option<String>,
    /// The states of its members.
    #[serde(skip)]
    pub events: Vec<NodeEvent>,
    /// Its last write, and the reads of its replicas after that.
    #[serde(skip)]
    pub operations: Vec<GroupOperation>,
}

impl GroupRecord {
    /// Creates a group without observations.
    pub fn new(name: String, nodes: Vec<NodeId>, client: Option<String>) -> GroupRecord {
        GroupRecord { name, nodes, client, events: vec![], operations: vec![] }
    }
}

/// An operation of a group's client, for `convergence`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupOperation {
    /// The node whose replica was read. `None`: the call went through the system.
    pub node: Option<NodeId>,
    /// When it returned.
    pub at: Time,
    /// Its call.
    pub call: Call,
    /// Its outcome.
    pub outcome: Outcome,
}

impl GroupOperation {
    /// Creates an operation.
    pub fn new(node: Option<NodeId>, at: Time, call: Call, outcome: Outcome) -> GroupOperation {
        GroupOperation { node, at, call, outcome }
    }
}

/// A stage of a drill. It lasts until the next one starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Stage {
    /// The commands of `setup` run.
    Setup,
    /// The nodes, agents and clients start.
    Startup,
    /// The commands of `initialize` run. The startup continues afterwards.
    Initialize,
    /// The clients work, and faults are injected and healed.
    Load,
    /// The command of `backup` runs, during the load. Only steps have this stage.
    Backup,
    /// A command of a restore runs, during the load. Only steps have this stage.
    Recovery,
    /// The drill waits for the subscribers to receive the last messages.
    Drain,
    /// The drill waits for the members to catch up.
    CatchUp,
    /// The clients read all data.
    FinalReads,
    /// The clients' data is removed.
    Cleanup,
    /// The target is restored.
    Restore,
    /// The commands of `teardown` run.
    Teardown,
    /// A command of a deploy's `before` runs, during the load. Only steps have this stage.
    Migration,
    /// A command of a runbook runs, during the load. Only steps have this stage.
    Runbook,
    /// The commands of the checks `invariant` run, after the final reads.
    Invariants,
}

/// A command of the scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Step {
    /// The stage to which it belongs.
    pub stage: Stage,
    /// The command line.
    pub command: String,
    /// Its start.
    pub started_at: Time,
    /// Its end. `None`: it still runs, or the runner died first.
    pub ended_at: Option<Time>,
    /// Why it failed, if it did.
    pub error: Option<String>,
    /// The end of its output, if it succeeded and belongs to a backup, a restore or a runbook.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
}

impl Step {
    /// Creates a step that has just started.
    pub fn new(stage: Stage, command: String, started_at: Time) -> Step {
        Step { stage, command, started_at, ended_at: None, error: None, output: String::new() }
    }
}

/// A line of [`RUN_FILE`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Entry {
    /// A stage starts.
    Stage {
        /// Its start.
        at: Time,
        /// The stage.
        name: Stage,
    },
    /// A step starts or ends. The line for its end replaces the one for its start.
    Step(Step),
    /// A note.
    Note(String),
    /// A group. It precedes its observations.
    Group(GroupRecord),
    /// The state of a group's member.
    GroupMember {
        /// The group.
        group: String,
        /// The state.
        event: NodeEvent,
    },
    /// An operation of a group's client.
    GroupOperation {
        /// The group.
        group: String,
        /// The operation.
        operation: GroupOperation,
    },
    /// The names of the requests.
    Requests(Vec<String>),
    /// What an injection changed.
    Changes(Vec<NodeChange>),
    /// An action.
    Action(Action),
    /// The position of a fault in the plan, and its hypothesis.
    Hypothesis(u32, String),
    /// An observation about the protection of data.
    Protection(Observation),
    /// The size of a group.
    Size(SizeSample),
    /// A fact about the traffic.
    Traffic(TrafficObservation),
    /// firedrill imitates the clients' Service, for this reason.
    ServiceImitated(String),
    /// The loss of a zone leaves something running there.
    Spared(Spared),
    /// A fact about a fault of a disk.
    Disk(DiskObservation),
    /// A step of a deploy.
    Deploy(DeployStep),
    /// An observation about calls to dependencies.
    Calls(CallObservation),
    /// See [`Run::tolerated_stall`].
    ToleratedStall(Span),
    /// A fact about a failover.
    Runbook(RunbookFact),
    /// A fact about regions, entries or links.
    Geography(GeographyFact),
    /// The result of an invariant.
    Invariant(InvariantResult),
    /// See [`Run::short_wait`].
    ShortWait(ShortWait),
    /// The state of a program of `tests`.
    Test(TestProgram),
    /// A fact about a pod of a fault.
    Cluster(ClusterObservation),
    /// See [`Run::series`].
    Series(Vec<u32>),
    /// A node keeps dying.
    CrashLoop(CrashLoop),
    /// A node no longer serves.
    FailingNode(FailingNode),
    /// A fault is milder than the real event.
    MildFault(MildFault),
    /// See [`Run::logins`].
    Logins(Logins),
    /// See [`Run::fault_texts`].
    FaultText(u32, String),
}

impl From<Record> for Run {
    fn from(record: Record) -> Run {
        Run {
            record,
            stages: vec![],
            steps: vec![],
            notes: vec![],
            groups: vec![],
            requests: vec![],
            subscriptions: None,
            changes: vec![],
            actions: vec![],
            hypotheses: BTreeMap::new(),
            protection: vec![],
            sizes: vec![],
            traffic: Traffic::default(),
            service_imitated: None,
            spared: vec![],
            disks: vec![],
            deploys: vec![],
            calls: Calls::default(),
            tolerated_stall: Duration::ZERO,
            runbooks: Runbooks::default(),
            geography: Geography::default(),
            invariants: vec![],
            short_wait: None,
            tests: vec![],
            cluster: vec![],
            series: vec![],
            crash_loops: vec![],
            failing_nodes: vec![],
            mild_faults: vec![],
            logins: None,
            fault_texts: BTreeMap::new(),
        }
    }
}

impl Run {
    /// The nodes that did right not to run on a damaged file.
    pub fn refusing_nodes(&self) -> Vec<&NodeId> {
        let is_damaged = |down: &&DiskObservation| {
            let mut same =
                self.disks.iter().filter(|o| (o.fault, &o.node) == (down.fault, &down.node));
            same.any(|other| matches!(other.fact, DiskFact::Damaged { .. }))
        };
        let down = self.disks.iter().filter(|one| matches!(one.fact, DiskFact::Down { .. }));
        down.filter(is_damaged).map(|one| &one.node).collect()
    }

    /// Reads a history, and the other facts from the same folder. Runs of earlier releases have only the history.
    pub fn read(history: &Path) -> Result<Run, HistoryError> {
        Run::read_rest(history, Beginning::default()).map(|(run, _)| run)
    }

    /// Like [`Run::read`], for a history whose beginning has been read before. Also returns the length of its lines.
    #[doc(hidden)]
    pub fn read_rest(history: &Path, beginning: Beginning) -> Result<(Run, u64), HistoryError> {
        let (record, bytes) = file::read_rest(history, beginning)?;
        let mut run = Run::from(record);
        run.subscriptions = Subscriptions::read(history)?;
        run.read_entries(history)?;
        Ok((run, bytes))
    }

    /// Like [`Run::read`], but keeps the intact part of damaged files. Also returns the first error, if there was one.
    pub fn read_intact(history: &Path) -> Result<(Run, Option<HistoryError>), HistoryError> {
        let (record, damage) = match file::read(history) {
            Ok(record) => (record, None),
            Err(error) => match partial::read(history, &error) {
                Some(record) => (record, Some(error)),
                None => return Err(error),
            },
        };
        let mut run = Run::from(record);
        let damage = damage.or(run.read_entries(history).err());
        let read = Subscriptions::read(history).map(|all| run.subscriptions = all);
        Ok((run, damage.or(read.err())))
    }

    fn read_entries(&mut self, history: &Path) -> Result<(), HistoryError> {
        let path = history.with_file_name(RUN_FILE);
        match fs::read(&path) {
            Ok(text) => entries::read(&path, &text[..], |entry| self.add(entry))?,
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                let notes = fs::read(history.with_file_name(NOTES_FILE)).unwrap_or_default();
                self.notes = serde_json::from_slice(&notes).unwrap_or_default();
            }
            Err(source) => return Err(HistoryError::Io { path, source }),
        }
        Ok(())
    }

    fn add(&mut self, entry: Entry) {
        match entry {
            Entry::Stage { at, name } => self.stages.push((at, name)),
            Entry::Step(step) => {
                self.steps.retain(|other| other.started_at != step.started_at);
                self.steps.push(step);
            }
            Entry::Runbook(fact) => self.runbooks.add(fact),
            Entry::Geography(fact) => self.geography.add(fact),
            Entry::Invariant(result) => self.invariants.push(result),
            Entry::ShortWait(reason) => self.short_wait = Some(reason),
            Entry::Test(program) => program.add_to(&mut self.tests),
            Entry::Cluster(observation) => self.cluster.push(observation),
            Entry::Series(faults) => self.series.push(faults),
            Entry::CrashLoop(fact) => self.crash_loops.push(fact),
            Entry::FailingNode(fact) => self.failing_nodes.push(fact),
            Entry::MildFault(fact) => self.mild_faults.push(fact),
            Entry::FaultText(fault, text) => drop(self.fault_texts.insert(fault, text)),
            Entry::Logins(logins) => self.logins = Some(logins),
            Entry::Note(note) => self.notes.push(note),
            Entry::Group(group) => self.groups.push(group),
            Entry::GroupMember { group, event } => {
                self.group(&group).into_iter().for_each(|group| group.events.push(event.clone()));
            }
            Entry::GroupOperation { group, operation } => {
                self.group(&group)
                    .into_iter()
                    .for_each(|group| group.operations.push(operation.clone()));
            }
            Entry::Requests(names) => self.requests = names,
            Entry::Changes(changes) => self.changes.extend(changes),
            Entry::Protection(observation) => self.protection.push(observation),
            Entry::Disk(observation) => self.disks.push(observation),
            Entry::Deploy(step) => self.deploys.push(step),
            Entry::Calls(observation) => self.calls.add(observation),
            Entry::Size(sample) => self.sizes.push(sample),
            Entry::Traffic(observation) => self.traffic.add(observation),
            Entry::ServiceImitated(reason) => self.service_imitated = Some(reason),
            Entry::Spared(spared) => self.spared.push(spared),
            Entry::ToleratedStall(length) => self.tolerated_stall = length.0,
            Entry::Action(action) => self.actions.push(action),
            Entry::Hypothesis(fault, text) => drop(self.hypotheses.insert(fault, text)),
        }
    }

    fn group(&mut self, name: &str) -> Option<&mut GroupRecord> {
        self.groups.iter_mut().find(|group| group.name == name)
    }

    /// Whether each write of a set was read by its id. It then is the only element of a set whose key is that element.
    /// A read with another element has found another value under the id.
    pub fn reads_by_id(&self) -> bool {
        self.record.header.workload.model == "set" && !self.requests.is_empty()
    }

    /// The name of a call, as in the history, or for the model `requests`, the name of its request.
    pub fn operation_name(&self, call: &Call) -> Cow<'_, str> {
        if self.record.header.workload.model == "requests" || self.reads_by_id() {
            let index = call.kind() as usize;
            let unnamed = || format!("request {}", index + 1).into();
            return self.requests.get(index).map_or_else(unnamed, Cow::from);
        }
        if self.record.header.workload.model == "access"
            && let Some(call) = AccessCall::of(call)
        {
            return call.name().into();
        }
        Cow::from(match call {
            Call::Read { .. } => "read",
            Call::Write { .. } => "write",
            Call::Cas { .. } => "cas",
            Call::Add { .. } => "add",
            Call::Total { .. } => "total",
            Call::Insert { .. } => "insert",
            Call::Elements { .. } => "elements",
            Call::Enqueue { .. } => "enqueue",
            Call::Dequeue { .. } => "dequeue",
            Call::Append { .. } if self.record.header.workload.model == "messages" => "publish",
            Call::Append { .. } => "append",
            Call::ReadLog { .. } => "read-log",
            Call::Transfer { .. } => "transfer",
            Call::Balances => "balances",
            Call::Txn { .. } => "txn",
        })
    }
}

/// Returns the history in a run's folder. It is compressed, unless the runner died first.
pub fn find_history(folder: &Path) -> Option<PathBuf> {
    let compressed = folder.join(format!("{HISTORY_FILE}.zst"));
    [compressed, folder.join(HISTORY_FILE)].into_iter().find(|path| path.exists())
}

/// Appends to [`RUN_FILE`], each line with one system call.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    file: File,
    filter: Filter,
}

impl Writer {
    /// Creates the file in a run's folder, readable only by its owner. Fails if it exists.
    pub fn create(folder: &Path, filter: Filter) -> Result<Writer, HistoryError> {
        let path = folder.join(RUN_FILE);
        match File::options().append(true).create_new(true).mode(0o600).open(&path) {
            Ok(file) => Ok(Writer { path, file, filter }),
            Err(source) => Err(HistoryError::Io { path, source }),
        }
    }

    /// Appends a line.
    pub fn write(&mut self, entry: &Entry) -> Result<(), HistoryError> {
        let written = serde_json::to_vec(entry).map_err(io::Error::from).and_then(|mut line| {
            line.push(b'\n');
            self.file.write_all(&(self.filter)(&line))
        });
        written.map_err(|source| HistoryError::Io { path: self.path.clone(), source })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(folder: &Path) -> PathBuf {
        let path = folder.join(HISTORY_FILE);
        let record = Record::of_operations("register", vec![]);
        file::write_lines(&record, &mut File::create(&path).unwrap()).unwrap();
        path
    }

    #[test]
    fn unknown_and_incomplete_lines_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = Writer::create(folder.path(), |line| line.into()).unwrap();
        let first = Step::new(Stage::Setup, "a".into(), Time(1));
        let ended = Step { ended_at: Some(Time(2)), ..first.clone() };
        let running = Step::new(Stage::Setup, "b".into(), Time(3));
        writer.write(&Entry::Stage { at: Time(0), name: Stage::Setup }).unwrap();
        writer.file.write_all(b"{\"delivery\": 1}\n").unwrap();
        for step in [&first, &ended, &running] {
            writer.write(&Entry::Step(step.clone())).unwrap();
        }
        writer.file.write_all(b"{\"note\": \"cut o").unwrap();
        let run = Run::read(&history(folder.path())).unwrap();
        assert_eq!(run.stages, [(Time(0), Stage::Setup)]);
        assert_eq!((run.steps, run.notes), (vec![ended, running], vec![]));
    }

    #[test]
    fn rest_of_a_history_completes_its_beginning() {
        let folder = tempfile::tempdir().unwrap();
        let path = history(folder.path());
        let append = |text: &str| {
            File::options().append(true).open(&path).unwrap().write_all(text.as_bytes()).unwrap();
        };
        let beginning = || {
            let (run, bytes) = Run::read_rest(&path, Beginning::default()).unwrap();
            Beginning { record: Some(run.record), bytes }
        };
        append("{\"d\":1}\n{\"d");
        let first = beginning();
        append("\":2}\n");
        assert_eq!(Run::read_rest(&path, first).unwrap().0.record.dropped, [Time(1), Time(2)]);

        let second = beginning();
        append("damaged\n");
        let error = Run::read_rest(&path, second).unwrap_err();
        assert_eq!(error.to_string(), Run::read(&path).unwrap_err().to_string());
    }

    #[test]
    fn older_runs_keep_their_notes() {
        let folder = tempfile::tempdir().unwrap();
        let history = history(folder.path());
        assert_eq!(Run::read(&history).unwrap().notes, [""; 0]);
        fs::write(folder.path().join(NOTES_FILE), r#"["a"]"#).unwrap();
        assert_eq!(Run::read(&history).unwrap().notes, ["a"]);
    }
}
