//! The file `run.jsonl`, with the facts of a [`Record`] that are not in `history.jsonl`.
//!
//! Programs read the history line by line, so it gets no new kinds of lines. This file does: its readers skip lines
//! that they do not know.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::action::Action;
use super::calls::CallObservation;
use super::cluster::ClusterObservation;
use super::crash_loop::CrashLoop;
use super::deliveries::Subscriptions;
use super::deploys::DeployStep;
use super::disks::DiskObservation;
use super::failing_node::FailingNode;
use super::file::{self, Beginning, Filter, HistoryError};
use super::geography::GeographyFact;
use super::image::Image;
use super::invariant::InvariantResult;
use super::logins::Logins;
use super::mildness::MildFault;
use super::protection::Observation;
use super::runbook::RunbookFact;
use super::scaling::SizeSample;
use super::spared::Spared;
use super::test_programs::TestProgram;
use super::traffic::TrafficObservation;
use super::{NodeEvent, Record, Time, entries, partial};
use crate::inventory::NodeId;
use firedrill_text::quantity::Span;

pub use super::group::{GroupOperation, GroupRecord};
pub use super::node_change::{NodeChange, NodeState};
pub use super::stages::{ShortWait, Stage, Step};

/// The name of the history in a run's folder. After the drill, it ends in `.zst`.
pub const HISTORY_FILE: &str = "history.jsonl";
/// The name of the file with the other facts.
pub const RUN_FILE: &str = "run.jsonl";
/// The notes of runs that have no [`RUN_FILE`].
const NOTES_FILE: &str = "notes.json";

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
    /// See [`Record::tolerated_stall`].
    ToleratedStall(Span),
    /// A fact about a failover.
    Runbook(RunbookFact),
    /// A fact about regions, entries or links.
    Geography(GeographyFact),
    /// The result of an invariant.
    Invariant(InvariantResult),
    /// See [`Record::short_wait`].
    ShortWait(ShortWait),
    /// The state of a program of `tests`.
    Test(TestProgram),
    /// A fact about a pod of a fault.
    Cluster(ClusterObservation),
    /// See [`Record::series`].
    Series(Vec<u32>),
    /// A node keeps dying.
    CrashLoop(CrashLoop),
    /// A node no longer serves.
    FailingNode(FailingNode),
    /// A fault is milder than the real event.
    MildFault(MildFault),
    /// See [`Record::logins`].
    Logins(Logins),
    /// See [`Record::fault_texts`].
    FaultText(u32, String),
    /// See [`Record::images`].
    Image(NodeId, Image),
}

impl Record {
    /// Reads a history, and the other facts from the same folder. The first runs had only the history.
    pub fn read(history: &Path) -> Result<Record, HistoryError> {
        Record::read_rest(history, Beginning::default())
    }

    /// Reads a run that goes on, and calls `inspect` with it. Also returns what need not be parsed again.
    #[doc(hidden)]
    pub fn read_beginning<T>(
        history: &Path,
        inspect: impl FnOnce(&mut Record) -> T,
    ) -> Result<(T, Beginning), HistoryError> {
        let (mut run, bytes) = file::read_rest(history, Beginning::default())?;
        // The other files are read again as a whole, so the beginning lacks them. Operations are too many to copy.
        let operations = std::mem::take(&mut run.operations);
        let of_history = run.clone();
        run.operations = operations;
        run.read_other_files(history)?;
        let result = inspect(&mut run);
        let record = Some(Record { operations: run.operations, ..of_history });
        Ok((result, Beginning { record, bytes }))
    }

    /// Like [`Record::read`], for a history whose beginning has been read before.
    #[doc(hidden)]
    pub fn read_rest(history: &Path, beginning: Beginning) -> Result<Record, HistoryError> {
        let (mut run, _) = file::read_rest(history, beginning)?;
        run.read_other_files(history)?;
        Ok(run)
    }

    fn read_other_files(&mut self, history: &Path) -> Result<(), HistoryError> {
        self.subscriptions = Subscriptions::read(history)?.map(Arc::new);
        self.read_entries(history)
    }

    /// Like [`Record::read`], but keeps the intact part of damaged files. Also returns the first error, if any.
    pub fn read_intact(history: &Path) -> Result<(Record, Option<HistoryError>), HistoryError> {
        let (mut run, damage) = match file::read(history) {
            Ok(record) => (record, None),
            Err(error) => match partial::read(history, &error) {
                Some(record) => (record, Some(error)),
                None => return Err(error),
            },
        };
        let damage = damage.or(run.read_entries(history).err());
        let read = Subscriptions::read(history).map(|all| run.subscriptions = all.map(Arc::new));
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
        if self.calls.slow_faults.is_empty() {
            self.find_slow_faults();
        }
        Ok(())
    }

    /// Runs up to 0.1.5 show only in the description of a fault that it makes calls slow.
    fn find_slow_faults(&mut self) {
        for fault in &self.faults {
            let is_slow = matches!(fault.what.split(' ').next(), Some("delay" | "hold"));
            if is_slow && self.calls.rules.contains_key(&fault.id) {
                self.calls.slow_faults.insert(fault.id);
            }
        }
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
            Entry::Image(node, image) => drop(self.images.insert(node, image)),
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
        let run = Record::read(&history(folder.path())).unwrap();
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
        let beginning = || Record::read_beginning(&path, |_| ()).unwrap().1;
        fs::write(folder.path().join(RUN_FILE), "{\"note\": \"once\"}\n").unwrap();
        append("{\"d\":1}\n{\"d");
        let first = beginning();
        append("\":2}\n");
        let run = Record::read_rest(&path, first).unwrap();
        assert_eq!((run.dropped, run.notes), (vec![Time(1), Time(2)], vec!["once".into()]));

        let second = beginning();
        append("damaged\n");
        let error = Record::read_rest(&path, second).unwrap_err();
        assert_eq!(error.to_string(), Record::read(&path).unwrap_err().to_string());
    }

    #[test]
    fn older_runs_keep_their_notes() {
        let folder = tempfile::tempdir().unwrap();
        let history = history(folder.path());
        assert_eq!(Record::read(&history).unwrap().notes, [""; 0]);
        fs::write(folder.path().join(NOTES_FILE), r#"["a"]"#).unwrap();
        assert_eq!(Record::read(&history).unwrap().notes, ["a"]);
    }
}
