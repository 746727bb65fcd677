//! The errors that all targets have in common. Each target wraps those of its own type.

use std::collections::BTreeMap;

use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::Place;
use firedrill_scenario::{Diagnostic, Scenario, TargetKind};

/// An error of a target.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    /// A command in the container of a node has exited with another code than 0.
    #[error("node {node}: {why}")]
    Exited {
        /// The node.
        node: NodeId,
        /// The whole message.
        why: String,
        /// The exit code.
        code: i64,
        /// The end of the command's output.
        output: String,
    },
    /// A node could not be started or did not become ready.
    #[error("node {node}: {why}")]
    Node {
        /// The node.
        node: NodeId,
        /// What happened, the end of the node's log, and the remedy.
        why: String,
    },
    /// This build does not contain the target.
    #[error(
        "this firedrill was built without {}: build it with `cargo build --release`, which \
         includes all targets",
        platform_name(*.0)
    )]
    NotBuilt(TargetKind),
    /// The target is used before [`Target::start`] or after [`Target::stop`].
    #[error("the nodes are not started")]
    NotStarted,
    /// The target has no such node.
    #[error("unknown node `{node}`; the nodes are {}", known.join(", "))]
    UnknownNode {
        /// The name.
        node: NodeId,
        /// The names of the target's nodes.
        known: Vec<String>,
    },
    /// The plan does not match the nodes.
    #[error(
        "the set of nodes changed since planning: planned {}, found {}",
        list_nodes(planned),
        list_nodes(found)
    )]
    NodesChanged {
        /// The zone of each node in the plan.
        planned: BTreeMap<NodeId, String>,
        /// The zone of each node now.
        found: BTreeMap<NodeId, String>,
    },
    /// The API server or the engine of a site does not answer, so nothing has changed there.
    #[error("{0}")]
    SiteGone(String),
    /// The drill cannot run.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// An error of the target's own type.
    #[error(transparent)]
    Platform(Box<dyn std::error::Error + Send + Sync>),
}

fn list_nodes(zones: &BTreeMap<NodeId, String>) -> String {
    let all: Vec<String> = zones.iter().map(|(node, zone)| format!("{node} ({zone})")).collect();
    if all.is_empty() { "none".to_string() } else { all.join(", ") }
}

fn platform_name(kind: TargetKind) -> &'static str {
    match kind {
        TargetKind::Local => "local processes",
        TargetKind::Docker => "Docker",
        TargetKind::Kubernetes => "Kubernetes",
        TargetKind::External => "external systems",
        TargetKind::Sites => "Docker and Kubernetes",
    }
}

impl TargetError {
    /// Creates the error of a node.
    pub fn of_node(node: &NodeId, cause: impl ToString) -> TargetError {
        TargetError::Node { node: node.clone(), why: cause.to_string() }
    }

    /// Wraps an error of the target's own type.
    pub fn platform(error: impl std::error::Error + Send + Sync + 'static) -> TargetError {
        TargetError::Platform(Box::new(error))
    }
}

/// Why the drill cannot run, and the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}{}", help.as_ref().map(|help| format!("\n{help}")).unwrap_or_default())]
pub struct Refused {
    /// The failed request and its answer: a lower-case fragment, possibly with several lines.
    pub why: String,
    /// The remedy, possibly a manifest to apply.
    pub help: Option<String>,
}

impl Refused {
    /// Creates a refusal without a remedy.
    pub fn because(why: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: None }
    }

    /// Creates a refusal with a remedy.
    pub fn for_want(why: impl Into<String>, help: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: Some(help.into()) }
    }

    /// Reports it at the scenario's target.
    pub fn diagnose(self, scenario: &Scenario) -> Vec<Diagnostic> {
        self.diagnose_at(scenario, scenario.target.place)
    }

    /// Reports it at this place of the scenario.
    pub fn diagnose_at(self, scenario: &Scenario, place: Place) -> Vec<Diagnostic> {
        vec![scenario.sources.diagnose(place, self.why, self.help)]
    }

    /// The same refusal, as an error of a drill that has begun.
    pub fn into_error(self) -> TargetError {
        self.into()
    }
}

impl From<TargetError> for Refused {
    fn from(error: TargetError) -> Refused {
        Refused::because(error.to_string())
    }
}

/// Async work could not run for a caller outside async code.
#[derive(Debug, thiserror::Error)]
pub enum BlockOnError {
    /// Its runtime did not start.
    #[error(transparent)]
    Runtime(#[from] firedrill_core::runtime::StartError),
    /// Its thread panicked.
    #[error("the thread of an API call panicked")]
    Panicked,
}

/// The Docker context that the user has selected cannot be used.
#[derive(Debug, thiserror::Error)]
#[error(
    "Docker context `{name}`, which is set in {setting}, cannot be read: {}: {defect}; `docker \
     context ls` lists the contexts",
    file.display()
)]
pub struct ContextError {
    pub(crate) name: String,
    pub(crate) setting: String,
    pub(crate) file: std::path::PathBuf,
    pub(crate) defect: ContextDefect,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ContextDefect {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("it has no address of a Docker engine")]
    NoAddress,
    #[error("it skips TLS verification, which firedrill does not support")]
    Unverified,
}

impl TargetError {
    /// Whether a container lacks the program of a command. Container runtimes report that only in these words.
    pub fn is_missing_program(&self) -> bool {
        const NO_PROGRAM: &str = "executable file not found";
        match self {
            TargetError::Exited { why, output, .. } => {
                why.contains(NO_PROGRAM) || output.contains(NO_PROGRAM)
            }
            TargetError::Node { why, .. } => why.contains(NO_PROGRAM),
            _ => false,
        }
    }
}
