//! Why a node cannot be started or changed. Each message follows the node's name.

use std::time::Duration;

use super::Error;
use firedrill_agent::control::ControlError;
use firedrill_platform::TargetError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(transparent)]
    Docker(#[from] Error),
    #[error(transparent)]
    Agent(#[from] ControlError),
    #[error("No such container: {container}")]
    NoContainer { container: String },
    #[error(
        "it has no volume on a disk; give its service one for its data, or give a `disk-stall` a \
         `path`"
    )]
    NoOwnVolume,
    #[error(
        "container {container} has no memory limit, so `oom: true` would fill the memory of its \
         machine; give it one in its Compose file, or with `--memory`"
    )]
    NoMemoryLimit { container: String },
    #[error(
        "it shares the volume at {path} with another container; a fault of its disk needs a volume \
         of its own"
    )]
    SharedVolume { path: String },
    #[error("it needs a privileged container on an engine that runs as root: {0}")]
    NoPrivilegedHelper(Error),
    /// `exit_code` is `None` if its container runs.
    #[error(
        "{}; the end of its log:{log}",
        exit_code.map_or("it did not become ready".into(), |code| format!("it ended (exit code \
            {code})"))
    )]
    Down { exit_code: Option<i64>, log: String },
    /// Holds the exit code and the end of the log.
    #[error("{0}")]
    StartFailed(String),
    #[error("its health check does not pass; the end of its log:{log}")]
    Unhealthy { log: String },
    #[error(
        "container {container} was started with `--rm`: when its process ends, the engine removes \
         it and its anonymous volumes; start it without `--rm`"
    )]
    AutoRemove { container: String },
    #[error(
        "it uses the host's network (`network_mode: host`), so a fault of its network would affect \
         the host; use a fault of its process, or a separate network"
    )]
    HostNetwork,
    #[error(
        "it has exited with code 0, so it cannot have faults; name the services that are nodes in \
         `services`"
    )]
    Completed,
    #[error(
        "it is stopped, so it cannot have faults; if an earlier drill has fenced it, as \
         `firedrill status` shows, let it rejoin first"
    )]
    FoundStopped,
    #[error("it is not running, so it cannot crash")]
    NotRunning,
    #[error("cannot start it again: {0}")]
    ChangedExternally(ExternalChange),
    #[error("container {container} did not {transition} within {timeout:?}")]
    TransitionTimeout { container: String, transition: &'static str, timeout: Duration },
    #[error(
        "its container {container} exited with code {code}; {} (`docker logs {container}`)",
        exit_hint(*code)
    )]
    Exited { container: String, code: i64 },
    #[error(
        "its container is paused, but not by this drill; resume it (`docker unpause {container}`), \
         or select other nodes"
    )]
    Paused { container: String },
    #[error(
        "its pause ended early, and a user or another drill has paused it again; it stays paused"
    )]
    PausedByOthers,
    #[error("not ready after {timeout:?}: {source}{}", firedrill_core::wait::advice(.timeout))]
    NotReady { timeout: Duration, source: NotReady },
    #[error(
        "this machine reaches neither its address nor a published port: publish port {port} \
         (`ports` in the Compose file), on all addresses if the engine is on another host, or run \
         firedrill in a container on that host"
    )]
    UnpublishedPort { port: u16 },
    #[error("cannot run a command in its container: {0}")]
    Execute(bollard::errors::Error),
    /// `code` is `None` after a time-out.
    #[error(
        "`{command}` {}{}{output}",
        code.map_or("did not end in time".into(), |code| format!("exited with code {code}")),
        if .output.is_empty() { "" } else { ":\n" }
    )]
    CommandFailed { command: String, code: Option<i64>, output: String },
    #[error("it has no writable volume; keep its data in one")]
    NoVolume,
    #[error("`{{data}}` needs exactly one writable volume, found [{}]; write the path, and run \
     the command `in` the node", paths.join(", "))]
    NoSingleVolume { paths: Vec<String> },
    #[error(
        "firedrill destroys only data that this run created, and {path} is not in a volume of \
         its own"
    )]
    ForeignVolume { path: String },
    #[error(
        "the running container {container} also uses the volume at {path}; name the volume in \
         `keep`"
    )]
    VolumeInUse { path: String, container: String },
    #[error("only containers that the drill starts on this machine's engine have `{{backups}}`")]
    BackupsNotShared,
    #[error("cannot use the folder for its restored data: {0}")]
    Staging(std::io::Error),
    #[error("unexpected answer from the agent: {answer}")]
    UnexpectedAnswer { answer: String },
    #[error("its original limits could not be recorded")]
    LimitsNotRecorded,
    #[error(
        "{folder} cannot be filled: {reason}, so other containers would also run out of space; \
         mount a separate file system of limited size there, such as a tmpfs"
    )]
    SharedFileSystem { folder: String, reason: String },
}

fn exit_hint(code: i64) -> &'static str {
    match code {
        0 => "if it is supposed to exit, name the other services in `services`",
        _ => "for the reason, see its log",
    }
}

/// Why a node is not ready yet.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotReady {
    #[error("its container {container} exits repeatedly")]
    CrashLoop { container: String },
    #[error(
        "its container {container} is not healthy{}",
        .output.as_ref().map_or(", and has had no check yet".into(), |output| {
            format!("; its last check printed:\n  {output}")
        })
    )]
    Unhealthy { container: String, output: Option<String> },
    /// The node's process ended while its agent started.
    #[error(transparent)]
    NoAgent(Box<TargetError>),
    #[error("its ready port does not accept connections ({address})")]
    PortClosed { address: String },
    #[error(
        "its ready port does not accept connections ({address}); if only some services have a \
         port `{name}`, list them: `ports: {{{name}: {{SERVICE: {port}}}}}`"
    )]
    NamedPortClosed { address: String, name: String, port: u16 },
}

/// Why a container that the run ended must not be started again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExternalChange {
    #[error("it was started again at {started_at}, and has ended since, not because of the drill")]
    Restarted { started_at: String },
    #[error("it was paused again after the drill")]
    Paused,
    #[error("container {name} ({id}) is now the container of the same service")]
    SameService { name: String, id: String },
    #[error("container {name} ({id}) now has the same name")]
    SameName { name: String, id: String },
    #[error("container {name} ({id}) now writes to the same {storage}")]
    SameStorage { name: String, id: String, storage: String },
}
