//! The errors of the disk agent.

use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum DriveError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Pattern(#[from] glob::PatternError),
    #[error("`{program}` failed: {output}")]
    Program { program: &'static str, output: String },
    #[error(
        "{} is a link or has another mount, and firedrill changes only data that this run created",
        .0.display()
    )]
    Foreign(PathBuf),
    #[error("the kernel does not count the writes of loop devices; set `iostats` of {0} to 1")]
    NoCounters(String),
    #[error("a canary that was never synced has survived in {0}")]
    CanarySurvived(String),
    #[error(
        "cannot hold back the syncs of thread {thread} with ptrace: {cause}; end its debugger, or \
         set kernel.yama.ptrace_scope below 3"
    )]
    Trace { thread: i32, cause: nix::errno::Errno },
    #[error(
        "{0} syncs with `syncfs`, which does nothing on a disk that is prepared for `disk-stall`; \
         cut its power in a drill without that fault"
    )]
    SyncfsIgnored(String),
    #[error("the nodes are not traced")]
    NotTraced,
    #[error("it has no volume of its own")]
    NoVolume,
    #[error("it has no file with data")]
    NoFiles,
    #[error("no file with data matches `{pattern}`; the largest are {}", .largest.join(", "))]
    NoMatch { pattern: String, largest: Vec<String> },
    #[error("{0} is unchanged after the damage")]
    Unchanged(String),
}

impl From<rustix::io::Errno> for DriveError {
    fn from(errno: rustix::io::Errno) -> DriveError {
        DriveError::Io(errno.into())
    }
}

/// What a machine lacks for a fault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MissingRequirement {
    #[error("it mounts a file system, which needs root, or on Docker an engine that runs as root")]
    Root,
    #[error("it needs the device {path}: {cause}; load the kernel module `{module}`")]
    Device { path: &'static str, module: &'static str, cause: io::Error },
    #[error("it needs the program `{program}` on the nodes' machine; install {package}")]
    Program { program: &'static str, package: &'static str },
    #[error(
        "the nodes' machine has only BusyBox's `{program}`; install {package} there, in \
         `docker:dind` with `apk add {package}`"
    )]
    BusyBox { program: &'static str, package: &'static str },
    #[error(
        "/dev on the nodes' machine has no files for new loop devices; if that is a container, \
         such as `docker:dind`, start it with `--volume /dev:/dev`"
    )]
    LoopFiles,
}
