//! Why the drill cannot start a copy of a Compose project, or why a scenario would not reach that copy.

use std::net::IpAddr;
use std::ops::Range;
use std::path::PathBuf;

use super::BoxError;

/// How to make a command address the right containers.
const SELECT_BY_LABELS: &str =
    "select the container by its labels, or drill the running project (`project:`)";

/// Why a Compose project cannot be read or isolated.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ProjectError {
    #[error("unexpected output: {0}")]
    InvalidOutput(BoxError),
    #[error("unexpected output: it is empty")]
    EmptyOutput,
    #[error("expected a mapping")]
    NotAMapping,
    #[error("no service has the profile `{profile}`; correct `profiles`")]
    UnknownProfile { profile: String },
    #[error(
        "service `{service}` joins container `{container}` (`{key}`), which does not belong to the \
         drill; to drill running containers, use `project:`"
    )]
    JoinsExternalContainer { service: String, container: String, key: &'static str },
    #[error(
        "service `{service}` writes to volumes of container `{container}` (`volumes_from`), which \
         does not belong to the drill; add `:ro`, or use `project:` to drill running containers"
    )]
    WritesExternalVolumes { service: String, container: String },
    #[error(
        "service `{service}` has a `provider`, whose resources the drill cannot keep apart from \
         yours; give it `provider: !reset null` and an `image` in a second file of `compose`, or \
         use `project:` to drill running containers"
    )]
    HasProvider { service: String },
    #[error(
        "service {service} mounts {path}, which cannot be copied or shared while the running \
         container {container} writes to it; stop that container, mount it with `:ro`, or drill \
         the running containers (`{}`)",
        selecting_key(container, project.as_deref())
    )]
    PathInUse { service: String, path: PathBuf, container: String, project: Option<String> },
    #[error(
        "service {service} can write to all files of the host, of which there can be no copy; \
         mount / with `:ro`, or add `share_folders: [/]` to the target"
    )]
    WritesRoot { service: String },
    #[error(
        "service {service} uses the Docker engine, where it would also find the containers of \
         project {project}, which runs from the same folder; stop that project, or drill it \
         (`project: {project}`)"
    )]
    OtherCopyRuns { service: String, project: String },
    #[error(
        "service {proxy} needs the labels of the drill's containers, so {other} would adopt them \
         too, and send them its own requests; stop it, or use another engine (`context:`)"
    )]
    OtherProxyRuns { proxy: String, other: String },
    #[error(
        "service {proxy} would adopt the running container {container} by its labels, and could \
         send it the drill's requests; stop that container, or use another engine (`context:`)"
    )]
    OtherRoutesExist { proxy: String, container: String },
    #[error("it has no service `{service}`")]
    UnknownService { service: String },
    #[error(
        "service {service} has no value for {setting}; set it as for `docker compose up`, or write \
         {{env: NAME}} in the scenario"
    )]
    NoSetting { service: String, setting: String },
    #[error(
        "services have fixed addresses in network {network} ({subnet}), which overlaps with \
         network {other} of the engine; stop the project that uses that network, or drill it \
         (`project:`)"
    )]
    SubnetInUse { network: String, subnet: String, other: String },
    #[error(transparent)]
    Conflict(#[from] ServiceConflict),
}

/// The scenario setting that drills a container where it runs.
fn selecting_key(container: &str, project: Option<&str>) -> String {
    match project {
        Some(project) => format!("project: {project}"),
        None => format!("containers: [{container}]"),
    }
}

/// A port or address of a Compose file that does not lead to the drill's copy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Conflict {
    #[error(
        "port {port} of the host, which leads to the running container {container} and not to the \
         drill's service `{service}`; stop that project, or drill it (`project:`)"
    )]
    MovedPort { port: u16, container: String, service: String },
    #[error(
        "{address}, but the drill's copy of network {network} has other addresses; use the \
         service's name or a published port, or drill the running project (`project:`)"
    )]
    LostAddress { address: IpAddr, network: String },
}

/// A [`Conflict`] in the configuration of a service.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("{origin} of service `{service}` names {conflict}")]
pub struct ServiceConflict {
    /// The key or the file that contains the address.
    pub(crate) origin: String,
    pub(crate) service: String,
    pub(crate) conflict: Conflict,
}

/// Why a text of a scenario would not reach the drill's copy. The message is the rest of a sentence about that text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum AddressError {
    #[error("names {0}")]
    Conflict(#[from] Conflict),
    #[error("asks a Prometheus outside the Compose file, which may scrape {0}")]
    ExternalPrometheus(Conflict),
    #[error("runs Compose on your own project, not on the drill's copy; {SELECT_BY_LABELS}")]
    ComposeWithoutProject,
    #[error("names the container {name}, which is not in the drill's copy; {SELECT_BY_LABELS}")]
    ExternalContainer { name: String },
    #[error("needs a free port in {range:?}, found none")]
    NoFreePort { range: Range<u16> },
    /// The scenario's parser rejects the rewritten command.
    #[error("{message}")]
    InvalidCommand { message: String },
}

/// Why a scenario cannot run on the drill's copy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ScenarioConflict {
    /// `subject`: the key or the kind of item that contains the address.
    #[error("{subject} {source}")]
    Address { subject: String, source: AddressError },
    /// A program of the user may connect to the address that a service announces.
    #[error(transparent)]
    Announced(ServiceConflict),
}
