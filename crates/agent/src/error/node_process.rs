//! Errors inside the agent in a node's process namespace. The runner receives their messages.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use super::SkewError;
use firedrill_text::quantity::{Bytes, Throughput};

/// Why an order failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OrderError {
    #[error("its resource limits are not visible to the agent")]
    LimitsNotVisible,
    #[error("cannot fill {folder}: {cause}")]
    Fill { folder: String, cause: DiskError },
    #[error("{folder}: {cause}")]
    InspectFolder { folder: String, cause: DiskError },
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    #[error(transparent)]
    Stress(#[from] StressError),
    #[error(transparent)]
    Trace(#[from] TraceError),
    #[error(transparent)]
    Skew(#[from] SkewError),
}

/// Why the control groups of a node cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// The list of the node's control groups cannot be read.
    #[error("cannot read the node's control groups: {0}")]
    ReadMemberships(io::Error),
    /// This control group is outside the agent's cgroup namespace.
    #[error("its control group {0} is not visible to the agent")]
    NotVisible(String),
    /// The node is in the root group.
    #[error("it has no separate control group")]
    RootGroup,
    /// None of the node's control groups is below this mount point.
    #[error("found no separate control group below {}", .0.display())]
    NotFound(PathBuf),
    /// The kernel lacks the controller for a limit.
    #[error(
        "its control group cannot limit its {resource}: the kernel does not have the controller \
         {controller}"
    )]
    MissingController {
        /// The resource to limit.
        resource: &'static str,
        /// The controller's name.
        controller: &'static str,
    },
    /// No disk supports a throughput limit.
    #[error("this machine has no disk that supports a limit")]
    NoDisk,
    /// The kernel rejected a limit.
    #[error("the kernel rejected `{value}` for {file}: {cause}")]
    Rejected {
        /// The name of the limit's file.
        file: &'static str,
        /// The text that was written.
        value: String,
        /// The error from the system.
        cause: io::Error,
    },
    /// The control group is frozen.
    #[error("the node is frozen, so no process can run in it")]
    Frozen,
    /// A process could not join a control group.
    #[error("{} does not accept more processes: {cause}", folder.display())]
    AddProcess {
        /// The group's folder.
        folder: PathBuf,
        /// The error from the system.
        cause: io::Error,
    },
}

/// Why a file system cannot be filled or inspected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    #[error("cannot open the node's root folder: {0}")]
    OpenRoot(rustix::io::Errno),
    #[error("no such folder: {0}")]
    OpenFolder(rustix::io::Errno),
    #[error("cannot create a file there: {0}")]
    CreateFile(rustix::io::Errno),
    #[error(
        "{free} are free, but `at_most` allows only {at_most} to be filled; mount a separate file \
         system of limited size there"
    )]
    TooMuchFreeSpace { free: Bytes, at_most: Bytes },
    #[error("{}: {cause}", path.display())]
    ReadMounts { path: PathBuf, cause: io::Error },
    #[error("its mount was not found")]
    MountNotFound,
    #[error("{0}")]
    System(rustix::io::Errno),
}

/// Why the stress process does not run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StressError {
    #[error("cannot find the agent's binary: {0}")]
    FindBinary(io::Error),
    #[error("cannot start the stress process: {0}")]
    Spawn(io::Error),
    #[error("the stress process exited immediately")]
    ExitedImmediately,
    #[error("the stress process has no standard input or output")]
    NoPipes,
    #[error("the stress process ended: {0}")]
    Lost(io::Error),
    #[error("the stress process ended ({0}): the node's memory limit is too low for it")]
    OutOfMemory(ExitStatus),
    #[error("the stress process did not allocate its memory within {0:?}")]
    Timeout(Duration),
    #[error(
        "the stress process ended too early ({0}): memory ran out, or another process killed it"
    )]
    EndedEarly(ExitStatus),
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
}

/// Why the read throughput cannot be compared with its limit.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadRateError {
    #[error("a limit of {0} is too low for a short measurement")]
    LimitTooLow(Throughput),
    #[error("a limit of {0} is too high for a short measurement")]
    LimitTooHigh(Throughput),
    #[error("the kernel does not report how much the node reads")]
    NoStatistics,
    #[error("the agent cannot read from a disk that has the limit")]
    OtherDisk,
    #[error("cannot find the agent's binary: {0}")]
    FindBinary(io::Error),
    #[error("cannot start the reading process: {0}")]
    Spawn(io::Error),
    #[error("the reading process exited immediately")]
    ExitedImmediately,
    #[error("the reading process has no standard input or output")]
    NoPipes,
    #[error("the reading process ended")]
    Ended,
    #[error("the reading process ended: {0}")]
    Lost(io::Error),
    /// A line from the reading process that is not a number.
    #[error("{0}")]
    UnexpectedOutput(String),
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
}

/// Why processes cannot be stopped, followed or killed with ptrace.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TraceError {
    #[error("cannot start the thread that stops processes: {0}")]
    StartThread(io::Error),
    #[error("the tracing thread panicked")]
    Panicked,
    #[error("cannot stop process {pid}: {cause}")]
    Stop { pid: i32, cause: nix::errno::Errno },
    #[error("process {pid} did not stop within {timeout:?}")]
    StopTimeout { pid: i32, timeout: Duration },
    #[error("cannot kill process {pid}: {cause}")]
    Kill { pid: i32, cause: nix::errno::Errno },
    #[error("this fault follows system calls, which requires x86_64 nodes, found {0}")]
    Architecture(&'static str),
    #[error("the process that follows its system calls has failed: {0}")]
    Tracer(io::Error),
    /// Has the process and the cause.
    #[error(
        "cannot follow the system calls of {0}; detach its debugger, or allow ptrace on its machine"
    )]
    Follow(String),
    #[error(
        "its memory limit is {limit}, and its machine has only {available} free, so other programs \
         would run out of memory first; lower the limit"
    )]
    LimitTooHigh { limit: Bytes, available: Bytes },
    #[error("process {pid} cannot allocate the memory: {cause}")]
    Allocate { pid: i32, cause: nix::errno::Errno },
    #[error(
        "it has allocated {0} without being killed; limit its swap space, and check that its \
         machine enforces memory limits"
    )]
    Survived(Bytes),
}
