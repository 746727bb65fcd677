//! Journal entries for changes at a Docker engine. They contain enough to revert the changes by hand, even if
//! firedrill was built without Docker.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::docker_client;
use firedrill_agent::RUN_LABEL;

/// The label with which Compose marks the objects of a project.
pub const PROJECT: &str = "com.docker.compose.project";
/// The subcommand with which a helper removes the devices that an agent left in the helper's network namespace.
pub const SWEEP: &str = "agent-sweep";

/// The limits of a control group: file names and their contents.
type Limits = BTreeMap<String, String>;

/// A step that reverts a change at an engine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The engine's address, if it differs from the one that the environment sets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    /// The engine that the run used. `None` in journals of older releases, which did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<Pin>,
    /// The change to revert.
    pub what: What,
}

/// A change to revert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum What {
    /// Start a container that the run killed or stopped.
    Start {
        /// The container's ID.
        container: String,
        /// The container's name, for messages.
        name: String,
        /// How long the container may take to end after a stop request.
        #[serde(default)]
        grace_ms: u64,
        /// The state in which the run left the container.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        left: Option<Left>,
    },
    /// Unpause a container that the run paused.
    Unpause {
        /// The container's ID.
        container: String,
        /// The container's name, for messages.
        name: String,
        /// When the run paused it, by the engine's clock, in milliseconds since 1970.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        since_ms: Option<i64>,
    },
    /// Restore a container's original limits.
    Limits {
        /// The container's ID.
        container: String,
        /// The container's name, for messages.
        name: String,
        /// The original contents of the files of its control groups.
        own: Limits,
        /// The values that the run writes there. A value that another process has changed since is kept.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        set: Option<Limits>,
    },
    /// Remove the devices that an agent created in a container's network namespace, and left there because it was
    /// killed.
    Devices {
        /// The container's ID.
        container: String,
        /// The container's name, for messages.
        name: String,
        /// The run's ID.
        run: String,
        /// The agent's image, for the command that removes the devices by hand.
        image: String,
    },
    /// Remove the helper containers that the run created, and the image that it loaded for them.
    Helpers {
        /// The run's ID.
        run: String,
        /// The PID of the runner that creates them.
        #[serde(default)]
        runner: u32,
    },
    /// Empty the folder `{backups}`, or that with the copies of the host's folders. Containers may have left files
    /// there that the runner's user cannot remove.
    Backups {
        /// The folder, on the engine's machine.
        folder: PathBuf,
        /// The run's ID.
        run: String,
    },
    /// Remove the Compose project that the drill created: the containers, networks, volumes and images that Compose
    /// created for it. All of them carry the project's name, which is unique. Volumes and networks that existed
    /// before the drill carry a different name or none, and remain.
    Project {
        /// The project's name.
        project: String,
        /// The PID of the runner that starts the project.
        runner: u32,
    },
}

impl std::fmt::Display for What {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            What::Start { name, .. } => write!(f, "stopped container {name}"),
            What::Unpause { name, .. } => write!(f, "paused container {name}"),
            What::Limits { name, .. } => write!(f, "limits of container {name}"),
            What::Devices { name, .. } => write!(f, "network devices in container {name}"),
            What::Helpers { .. } => write!(f, "helper containers and their image"),
            What::Backups { folder, .. } => {
                write!(f, "files of containers in {}", folder.display())
            }
            What::Project { project, .. } => write!(f, "Compose project {project}"),
        }
    }
}

/// Identifies the engine that a run used, by its address and its ID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pin {
    /// The engine's address, as in `DOCKER_HOST`.
    pub host: String,
    /// The folder with the client's certificates, if the run used TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<PathBuf>,
    /// The engine's ID (`docker info`) and its data folder. `None`: the engine has no permanent ID, as with Podman.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

impl Pin {
    /// Returns the Docker client's command for this engine.
    fn client(&self) -> String {
        if docker_client::find(None).is_ok_and(|found| found.is_default && found.host == self.host)
        {
            "docker".into()
        } else {
            let tls = self.certificates.as_ref().map(|folder| {
                let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|f| folder.join(f));
                let [ca, cert, key] = [ca.display(), cert.display(), key.display()];
                format!(" --tlsverify --tlscacert {ca} --tlscert {cert} --tlskey {key}")
            });
            format!("docker --host {}{}", self.host, tls.unwrap_or_default())
        }
    }
}

/// The state of a container when the run ended it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Left {
    /// The engine's start time of the container's process, which differs for each start. `None`: the engine itself
    /// may start the container again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<String>,
    /// The names of the other containers that could write to the same storage at that time.
    #[serde(default)]
    pub beside: BTreeSet<String>,
}

impl Restore {
    /// Returns the shell command that reverts the change by hand.
    pub fn by_hand(&self) -> String {
        let docker = match (&self.pin, &self.engine) {
            (Some(pin), _) => pin.client(),
            (None, Some(engine)) => match crate::docker_client::context_of(engine) {
                Some(name) => format!("docker --context {name}"),
                None => format!("docker --host {engine}"),
            },
            (None, None) => "docker".to_string(),
        };
        match &self.what {
            What::Start { name, .. } => format!("{docker} start {name}"),
            What::Unpause { name, .. } => format!("{docker} unpause {name}"),
            What::Limits { name, .. } => format!("{docker} restart {name}"),
            What::Devices { name, image, .. } => format!(
                "{docker} run --rm --network container:{name} --cap-add NET_ADMIN {image} {SWEEP}"
            ),
            What::Helpers { run, .. } => {
                let theirs = format!("label={RUN_LABEL}={run}");
                format!("{docker} rm --force $({docker} ps --all --quiet --filter {theirs})")
            }
            What::Backups { folder, .. } => {
                format!("as root, delete the run's own files in {}", folder.display())
            }
            What::Project { project, .. } => {
                let label = format!("label={PROJECT}={project}");
                format!(
                    "{docker} rm --force --volumes $({docker} ps --all --quiet --filter {label}); \
                     {docker} network prune --force --filter {label}; \
                     {docker} volume rm $({docker} volume ls --quiet --filter {label})"
                )
            }
        }
    }
}
