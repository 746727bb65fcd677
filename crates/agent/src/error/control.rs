//! Errors on the runner's side of the agents.

use std::fmt::Debug;
use std::time::Duration;

/// What to do about an image of another version.
pub const UPGRADE: &str = concat!(
    "push the image of this firedrill, and use that tag: \
     `firedrill image --tag REGISTRY/firedrill/agent:",
    env!("CARGO_PKG_VERSION"),
    " --push`"
);

/// Why the runner could not connect to an agent, or why a request to it failed.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The agent's first line did not arrive within this time.
    #[error("the agent sent nothing within {0:?}")]
    NoHello(Duration),
    /// The agent's output ended before its first line.
    #[error("the agent exited immediately")]
    ExitedImmediately,
    /// The agent's first line is not a hello.
    #[error("unexpected first message from the agent, {line:?}: {cause}")]
    InvalidHello {
        /// The line.
        line: String,
        /// The parser's error.
        cause: serde_json::Error,
    },
    /// The agent is another version of firedrill.
    #[error("the agent's version is {found}, expected {expected}; {UPGRADE}")]
    VersionMismatch {
        /// The agent's version.
        found: String,
        /// The runner's version.
        expected: &'static str,
    },
    /// The agent's stream has ended.
    #[error("the connection to the agent was lost")]
    Disconnected,
    /// The answer did not arrive within this time.
    #[error("the agent did not answer within {0:?}")]
    Timeout(Duration),
    /// An error message from the agent, or from the platform that carries its stream.
    #[error("{0}")]
    Remote(String),
    /// The answer does not belong to this kind of order.
    #[error("unexpected answer from the agent: {0:?}")]
    UnexpectedAnswer(Box<dyn Debug + Send + Sync>),
    /// The agent could not read the gateways, without which a node cannot be confined.
    #[error("its agent cannot read the gateways that must stay reachable")]
    NoGateways,
    /// The order to confine the node failed.
    #[error("cannot change its links to other hosts: {0}")]
    Confine(Box<ControlError>),
    /// The order to replace the rules for calls failed.
    #[error("cannot intercept its calls: {0}")]
    Calls(Box<ControlError>),
    /// The order to replace the DNS faults failed.
    #[error("cannot change its DNS faults: {0}")]
    DnsFaults(Box<ControlError>),
    /// The order to replace the link faults failed.
    #[error("cannot change the faults of its links: {0}")]
    LinkFaults(Box<ControlError>),
}

impl ControlError {
    /// Returns the error for an answer that does not belong to the order.
    pub fn unexpected(answer: impl Debug + Send + Sync + 'static) -> ControlError {
        ControlError::UnexpectedAnswer(Box::new(answer))
    }
}
