//! What a drill observed about the rollout of a version, and about its rollback.

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// A step of a deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeployStep {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// Whether it belongs to the rollback.
    pub is_rollback: bool,
    /// Its start. Nodes that are replaced together have the same one.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// What happened.
    pub fact: DeployFact,
}

impl DeployStep {
    /// Creates a step.
    pub fn new(fault: u32, is_rollback: bool, [from, to]: [Time; 2], fact: DeployFact) -> Self {
        DeployStep { fault, is_rollback, from, to, fact }
    }

    /// The node, if the step has tried to replace one.
    pub fn node(&self) -> Option<&NodeId> {
        match &self.fact {
            DeployFact::Replaced { node, .. }
            | DeployFact::Deferred { node }
            | DeployFact::NotReady { node, .. } => Some(node),
            _ => None,
        }
    }
}

/// The kinds of steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum DeployFact {
    /// The step of `before` with this `name` has run.
    Migration { name: String, error: Option<String> },
    /// The `node` is ready again. `before` and `after` name its versions. `is_same`: they have the same content.
    Replaced { node: NodeId, before: Option<String>, after: String, is_same: bool },
    /// Another fault kept the `node` down or paused. It gets the version when it runs again.
    Deferred { node: NodeId },
    /// The `node` did not become ready. `cause` ends with its log.
    NotReady { node: NodeId, cause: String },
    /// The `node` was ready, and has ended by itself or fails its health check. `cause` ends with its log.
    Died { node: NodeId, cause: String },
    /// Something other than the drill has deleted the pod of the `node`.
    Deleted { node: NodeId },
    /// A controller has ended its rollout: the last of the replaced pods is gone.
    Settled,
    /// The drill has waited between two replacements, so that clients use both versions.
    Pause,
}
