//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use firedrill_core::wait;
use firedrill_host::command::CommandError;
use firedrill_platform::TargetError;
use firedrill_record::history::MemberStatus;
use firedrill_record::history::file::HistoryError;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Diagnostic;
use firedrill_scenario::fault::FaultError;
use firedrill_scenario::plan::NotAdmitted;
use firedrill_workload::client::ClientError;

/// An error of another crate.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why a drill cannot start, or a file cannot be written.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("cannot read the stored messages: {0}")]
    UnreadableHistory(String),
    #[error("cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot write {}: it is not a regular file; name one", .0.display())]
    NotRegular(PathBuf),
    #[error("cannot write {}: a report would replace this YAML file; name another", .0.display())]
    ReplacesYaml(PathBuf),
    #[error("cannot write {}: a report would replace this record; name another file", .0.display())]
    ReplacesRecord(PathBuf),
    #[error("{}: {source}", path.display())]
    ReadFolder { path: PathBuf, source: io::Error },
    #[error("{}: this folder has no scenario (*.yaml, *.yml)", .0.display())]
    NoScenarios(PathBuf),
    #[error("{run}: {source}")]
    Serialize { run: String, source: serde_json::Error },
    #[error("journal: {0}")]
    Journal(#[from] JournalError),
    #[error("watchdog: {0}")]
    Watchdog(io::Error),
    /// The private folder of the run cannot be written.
    #[error("cannot write to the folder for the secrets of a heal: {0}")]
    PrivateFolder(#[source] io::Error),
    #[error("notify: {0}")]
    Receiver(String),
    #[error("probe {name}: {source}")]
    Probe { name: String, source: Cause },
    #[error("probe {0}: it has no source")]
    ProbeWithoutSource(String),
    #[error("alert {name}: {source}")]
    Alert { name: String, source: Cause },
    #[error(transparent)]
    Report(#[from] firedrill_report::ReportError),
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Runtime(#[from] firedrill_core::runtime::StartError),
}

impl Error {
    pub(crate) fn write(path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::Write { path: path.to_path_buf(), source }
    }
}

/// Why the baseline in this file cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum BaselineError {
    #[error("cannot read the baseline {}: {}", .0.display(), .1)]
    Unreadable(PathBuf, Cause),
    #[error("{} is not a baseline: {}", .0.display(), .1)]
    Malformed(PathBuf, serde_json::Error),
    #[error("the baseline {} has no run, or is of a later version of firedrill", .0.display())]
    Unsupported(PathBuf),
}

/// A scenario or a recorded run that cannot be used, with all errors found.
#[derive(Debug, thiserror::Error)]
#[error("{}", errors.join("\n"))]
pub struct InvalidScenario {
    /// The file's path, as the user gave it.
    pub file: String,
    /// The rendered errors, in the order of their positions.
    pub errors: Vec<String>,
}

impl InvalidScenario {
    /// Rejects a file for a reason that has no line.
    pub fn new(file: &Path, reason: impl std::fmt::Display) -> InvalidScenario {
        let errors = vec![format!("error: {reason}")];
        InvalidScenario { file: file.display().to_string(), errors }
    }

    /// Rejects a scenario because of these diagnostics.
    pub fn from_diagnostics(file: impl AsRef<Path>, all: &[Diagnostic]) -> InvalidScenario {
        let errors = all.iter().map(Diagnostic::render).collect();
        InvalidScenario { file: file.as_ref().display().to_string(), errors }
    }
}

/// Why an action is not taken, or a fault that is not in the plan is not injected. The drill continues.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    /// The fault is invalid, exceeds the blast radius, or is not supported.
    #[error(transparent)]
    NotAdmitted(#[from] NotAdmitted),
    /// The target cannot prepare it.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// A guard or the steady state objects.
    #[error("the system is not ready for a fault: {0}")]
    NotReady(String),
    /// The action does not fit the state of this fault.
    #[error("fault {} {state}", u64::from(*id) + 1)]
    Fault {
        /// The fault's position in the plan.
        id: u32,
        /// What is wrong with it.
        state: &'static str,
    },
    /// The action does not fit the state of the plan.
    #[error("{0}")]
    Plan(&'static str),
    /// The drill takes no further faults.
    #[error("the drill has stopped, or its plan has ended")]
    PlanEnded,
}

/// Why a drill may not start now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{halt}; allow drills again with `firedrill resume{option}`")]
    Halted { halt: String, option: String },
    #[error("{0}; to drill anyway, give --override REASON")]
    Closed(#[from] firedrill_scenario::calendar::Closed),
    #[error("another drill holds {nodes}: {holder}; to wait for it, give --wait DURATION")]
    Locked { nodes: String, holder: String },
    #[error(
        "the dead drill {run} has left behind: {left}; restore that by hand, and then run \
         `firedrill heal --forget {run}{option}`"
    )]
    LeftBehind { run: String, left: String, option: String },
    #[error("cannot read the stop switch and the locks of {scope}: {source}")]
    Store { scope: String, source: firedrill_platform::state_store::StoreError },
    #[error(
        "this account may not read the stop switch of {scope}, so `firedrill halt` could not stop \
         the drill: {why}"
    )]
    SwitchForbidden { scope: String, why: String },
    #[error("preflight: {0}")]
    Preflight(String),
    #[error("interrupted before the drill started")]
    Interrupted,
}

/// Why a drill ends before its plan is complete.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Abort {
    #[error("interrupted")]
    Interrupted,
    #[error("the watchdog died, and may already have reverted the faults")]
    WatchdogLost,
    #[error("the agent of the nodes' disks has ended")]
    DiskAgentLost,
    #[error("{0}")]
    NotDecrypted(String),
    #[error("{0} has failed")]
    StepFailed(String),
    #[error("{step}: cannot find the program `{program}` {place}; install it, or give its path")]
    MissingProgram { step: String, program: String, place: String },
    #[error("nobody has confirmed {0} within its `timeout`")]
    StepUnconfirmed(String),
    #[error("a person healed fault {0} before its failover had ended")]
    FailoverCutShort(u32),
    #[error("the failover of fault {0} has not ended; if it needs more time, raise `max_hold`")]
    FailoverOverdue(u32),
    #[error("cannot write the history: {0}")]
    RecordIncomplete(String),
    #[error("the invariant {name} does not succeed {when} the load, without any fault: {why}")]
    Invariant { name: String, when: &'static str, why: String },
    #[error("{name} does not succeed even without a fault: {why}")]
    Test { name: String, why: String },
    #[error("{}", wait::after_death(node, failure, then))]
    AfterDeath { node: NodeId, failure: String, then: Box<Abort> },
    #[error("initialize: {0}")]
    Initialize(GroupError),
    #[error("group {group}: {error}")]
    Group { group: String, error: GroupError },
    #[error("setup: {0}")]
    Setup(Cause),
    #[error("{}", join(.0.iter().map(|error| format!("teardown: {error}")), "; "))]
    Teardown(Vec<Cause>),
    #[error("probe {name}: {source}")]
    Probe { name: String, source: Cause },
    #[error("probe {name} returns a number, which needs a limit: add {fields}")]
    ProbeWithoutLimit { name: String, fields: &'static str },
    #[error("the workload failed: {0}")]
    Workload(tokio::task::JoinError),
    #[error(
        "{subscribers} subscribers need about {needed} open files, but this process may have only \
         {limit}; raise the hard limit (`ulimit -Hn`), or use fewer subscribers"
    )]
    TooFewFiles { subscribers: u32, needed: u64, limit: u64 },
    #[error(
        "firedrill ran out of its {limit} open files before the first fault; raise the hard limit \
         (`ulimit -Hn`), or lower `rate` or `timeout`"
    )]
    OutOfFiles { limit: u64 },
    #[error(
        "no steady state before the first fault: {why}; nothing was injected{}",
        if *is_overdue { "; if it only needs more time, raise `steady_state.wait`" } else { "" }
    )]
    NotSteady { why: String, is_overdue: bool },
    #[error(
        "fault {} was not injected after waiting for {}: {objection}",
        id + 1,
        seconds(*waited)
    )]
    WaitedTooLong { id: u32, waited: Duration, objection: String },
    #[error(
        "the steady state did not hold in time for fault {0} to meet its planned rate; if the \
         system need not carry that rate, lower `steady_state`"
    )]
    MissedStage(u32),
    #[error(
        "the workload's `url` leads to {address}{}: it answered a GET with status {status}, and no \
         node got that request; nothing was written; correct or remove `url`, or make that server \
         a node",
        owner.as_ref().map(|owner| format!(", which belongs to {owner}")).unwrap_or_default()
    )]
    UrlMissesNodes { address: String, owner: Option<String>, status: u16 },
    #[error(
        "the `exec` client got answers, and no node got a request, so it uses another system; the \
         load was not started; let the client use the addresses that it gets from firedrill"
    )]
    ProgramMissesNodes,
    #[error("the entry {0} has no node with the port `client`; remove it from `regions`")]
    EmptyEntry(String),
    #[error("the change of `links` is not proven: {0}")]
    Links(String),
    #[error("after the last heal, {0}")]
    StillDegraded(String),
    /// The API server or the engine of a site does not answer.
    #[error("{0}, and no command of the scenario has switched it off")]
    SiteLost(String),
    /// A guard, the live checker or a user of the platform has ended the drill, with this finding.
    #[error("{0}")]
    Requested(String),
    /// The journal, the target, a client or the receiver of alerts failed.
    #[error(transparent)]
    Failed(Cause),
}

impl Abort {
    pub fn failed(cause: impl Into<Cause>) -> Abort {
        Abort::Failed(cause.into())
    }
}

/// Why the leader or the members of a group are unknown, or why a command for its nodes failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GroupError {
    #[error("the cold standby {0} has no address before its start; use its name")]
    StandbyWithoutAddress(NodeId),
    #[error("interrupted")]
    Interrupted,
    #[error("no leader is known")]
    NoLeader,
    #[error("firedrill needs a shell in the container, to clean up there after a crash: {0}")]
    NoShell(String),
    #[error("a server refuses to tell its role; {0}")]
    RoleRefused(String),
    #[error(
        "the workload's client finds the leader {0}, which is not in the group; give the group \
         a `client`"
    )]
    LeaderOutside(NodeId),
    #[error("{last} (after {}); nothing was injected{}", seconds(*limit), wait::advice(limit))]
    NotReady { limit: Duration, last: Box<GroupError> },
    #[error("its client finds no healthy member; {node}: {}", describe_status(status))]
    NoMember { node: NodeId, status: MemberStatus },
    #[error(
        "expected status 200 from exactly one member for GET {path}, found {}",
        describe_answers(answers)
    )]
    Answers { path: String, answers: Vec<(NodeId, Result<u16, String>)> },
    #[error("the command printed `{output}`, expected one of {}", join(nodes.iter(), ", "))]
    Printed { output: String, nodes: Vec<NodeId> },
    #[error("expected exactly one pod with the label {selector}, found {count}")]
    Labelled { selector: String, count: usize },
    #[error("Lease {lease} has the holder `{holder}`, which is no pod of the group")]
    Holder { lease: String, holder: String },
    #[error("`{{{0}}}` has no value at this time")]
    NoValue(String),
    #[error("node {node} has no port `{port}`; it has: {}", known.join(", "))]
    NoPort { node: NodeId, port: String, known: Vec<String> },
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Http(#[from] firedrill_http::Error),
    #[error(transparent)]
    Selection(#[from] FaultError),
    #[error(transparent)]
    Target(#[from] TargetError),
}

fn describe_status(status: &MemberStatus) -> &str {
    match status {
        MemberStatus::Full => "caught up",
        MemberStatus::Behind(why) | MemberStatus::Absent(why) | MemberStatus::Unknown(why) => why,
    }
}

fn describe_answers(answers: &[(NodeId, Result<u16, String>)]) -> String {
    let describe = |(node, answer): &(NodeId, Result<u16, String>)| match answer {
        Ok(status) => format!("{node}: status {status}"),
        Err(reason) => format!("{node}: {reason}"),
    };
    join(answers.iter().map(describe), "; ")
}

/// Why a restored copy is not used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    #[error("the copy shares {0} with the source; give it its own")]
    Shares(String),
    #[error(
        "the copy shows a write that the source has just acknowledged, so it is the source or \
         follows it"
    )]
    Follows,
    #[error("the source acknowledges no write, so firedrill cannot tell the copy from it")]
    NoWrite,
    #[error("cannot examine the copy: {0}")]
    Target(#[from] TargetError),
    #[error("cannot read the copy: {0}")]
    Read(String),
    #[error("`cleanup` did not run, because {0}")]
    Kept(Box<CopyError>),
    #[error("cleanup: {0}")]
    Cleanup(GroupError),
    #[error(transparent)]
    Abort(#[from] Abort),
}

/// Why a condition was not applied to a node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error("unknown node {0}")]
    UnknownNode(NodeId),
    #[error("{}", join(.0.iter(), "; "))]
    Commands(Vec<Cause>),
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// Why a fault of a disk is not proven.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    #[error("this target has no disks of its own")]
    NoAgent,
    #[error("the agent of the nodes' disks gave an unexpected answer")]
    UnexpectedAnswer,
    #[error(
        "the kernel wrote to a disk during each of {0} copies, so the power was not cut; use less \
         data, or fewer nodes"
    )]
    Disturbed(u32),
    #[error("{0}: {1}")]
    Node(NodeId, Box<DiskError>),
    #[error(transparent)]
    Target(#[from] TargetError),
}

impl DiskError {
    /// The error in a result that is not the expected one.
    pub fn of<T>(result: Result<T, DiskError>) -> DiskError {
        result.err().unwrap_or(DiskError::UnexpectedAnswer)
    }
}

/// Why the clients' data was not removed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CleanupError {
    #[error("the drill failed")]
    DrillFailed,
    #[error("interrupted")]
    Interrupted,
    #[error("the removal failed: {0}")]
    Removal(Cause),
    #[error("the removal took more than {} s", .0.as_secs())]
    Timeout(Duration),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Panic(#[from] tokio::task::JoinError),
}

/// The journal cannot be written or read.
#[derive(Debug, thiserror::Error)]
#[error("journal {}: {why}", path.display())]
pub struct JournalError {
    pub(crate) path: PathBuf,
    pub(crate) why: String,
}

/// Why a change in the journal was not reverted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RevertError {
    /// It is reported once, and then leaves the journal.
    #[error("only a person can finish it")]
    NeedsPerson,
    #[error("cannot kill processes {0}")]
    ProcessesRemain(String),
    #[error("interrupted")]
    Interrupted,
    /// The reason why a command failed, or why the change is not tried (again).
    #[error("{0}")]
    Reported(String),
    #[error(transparent)]
    Tree(#[from] firedrill_host::tree::TreeError),
    #[error(transparent)]
    Target(#[from] TargetError),
}

/// Why the configuration file cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {source}{}", if *is_named { CONFIG_HINT } else { "" })]
pub struct ConfigError {
    pub(crate) name: String,
    pub(crate) source: Cause,
    /// Whether `--config` names it.
    pub(crate) is_named: bool,
}

/// A configuration can refuse drills, but is not where firedrill reads it.
#[derive(Debug, thiserror::Error)]
#[error(
    "its windows, blackouts or preflight would be ignored, because only firedrill.yaml in the \
     current folder is read; name this file or another one with --config"
)]
pub(crate) struct UnreadRules;

/// Why it is unknown whether a configuration can refuse drills.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0}; it may have windows, blackouts or preflight, so repair or remove it, or name another \
     file with --config"
)]
pub(crate) struct UnknownRules(pub Cause);

const CONFIG_HINT: &str = "; --config expects a file with `probes` and `notify` for many scenarios";

/// Why a secret cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("the environment variable {0} is not set")]
    NotSet(String),
    #[error("the value of the environment variable {0} is not valid UTF-8")]
    NotUnicode(String),
    #[error("cannot read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{0} needs a target with `compose`, and is only for what connects to its services")]
    NoCompose(String),
    #[error("{0} needs the target `kubernetes`, and is only for what connects to its pods")]
    NoCluster(String),
    #[error("{0} was removed from this copy of the scenario")]
    Redacted(String),
    #[error("{0} had a secret, which was removed from this copy of the scenario")]
    PartlyRedacted(String),
}

impl SecretError {
    pub fn help(&self) -> String {
        match self {
            SecretError::NotSet(name) => format!("set it: export {name}=..."),
            SecretError::NotUnicode(_) => "set it to UTF-8 text".into(),
            SecretError::Unreadable { .. } => {
                "paths are relative to the folder of the file that contains them".into()
            }
            SecretError::NoCompose(_) | SecretError::NoCluster(_) => {
                "write {env: NAME} or {file: PATH} instead".into()
            }
            SecretError::Redacted(path) => {
                format!("give it with --set '{path}={{env: NAME}}', or write that here")
            }
            SecretError::PartlyRedacted(_) => "write the secret here again".into(),
        }
    }
}

fn join(all: impl Iterator<Item = impl ToString>, separator: &str) -> String {
    all.map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

fn seconds(time: Duration) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_secs(time.as_secs()))
}
