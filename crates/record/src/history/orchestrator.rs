//! Events that an orchestrator reported about a node, each at the time when the orchestrator noticed it.

use serde::{Deserialize, Serialize};

/// An event that an orchestrator reported about a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Noticed {
    /// The orchestrator considers the node not ready.
    NotReady,
    /// The orchestrator considers the node ready again.
    Ready,
    /// The node is no longer a ready endpoint of this service.
    Unlisted(String),
    /// The node is a ready endpoint of this service again.
    Listed(String),
    /// The orchestrator placed the node's replacement on this Kubernetes node.
    Placed(String),
    /// The orchestrator considers this Kubernetes node, which hosts the node, lost.
    MachineLost(String),
    /// This Kubernetes node, which hosts the node, is back.
    MachineBack(String),
    /// The orchestrator restarted the node's process because it did not answer while firedrill had paused it.
    /// Contains how the process ended.
    Restarted(String),
}

impl Noticed {
    /// Describes the event; the text follows the name of the node.
    pub fn describe(&self) -> String {
        match self {
            Noticed::NotReady => "is not ready for the cluster".into(),
            Noticed::Ready => "is ready for the cluster".into(),
            Noticed::Unlisted(service) => format!("left the endpoints of {service}"),
            Noticed::Listed(service) => format!("is among the endpoints of {service}"),
            Noticed::Placed(host) => format!("is placed onto {host}"),
            Noticed::MachineLost(host) => format!("is on {host}, which is not ready"),
            Noticed::MachineBack(host) => format!("is on {host}, which is ready again"),
            Noticed::Restarted(cause) => format!("did not answer, and is restarted ({cause})"),
        }
    }
}
