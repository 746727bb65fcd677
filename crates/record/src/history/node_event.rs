//! What happened to a node, and its state as a member.

use serde::{Deserialize, Serialize};

use super::{Noticed, Time};
use crate::inventory::NodeId;

/// An event of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    /// When the event was observed.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// The event.
    pub kind: NodeEventKind,
}

/// The kinds of node events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEventKind {
    /// The process was started.
    Started,
    /// The process accepts connections.
    Ready,
    /// firedrill ended the process.
    Ended(String),
    /// The process ended without firedrill's action; contains how (`exit code 1`, `signal 6`).
    Died(String),
    /// The node was observed to be the leader.
    Leads,
    /// The orchestrator reported this event about the node.
    Noticed(Noticed),
    /// The state of the node as a member of the system. Recorded when it changes, and after the last poll.
    Stands {
        /// The state.
        standing: MemberStatus,
        /// The start of the previous poll; the change happened after it. For the first poll, its own start.
        after: Time,
    },
}

impl NodeEventKind {
    /// Whether the process ended by itself with exit code 0. All targets record that with the same words.
    pub fn is_regular_exit(&self) -> bool {
        matches!(self, NodeEventKind::Died(cause) if cause.starts_with("exit code 0"))
    }
}

/// The state of a member, as the system reports it to a client. Reasons are lower-case fragments for reports, based
/// on the member's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberStatus {
    /// The member is healthy and caught up, so the system has full redundancy from it.
    Full,
    /// The member answers, but is unhealthy or not caught up, for this reason.
    Behind(String),
    /// The member does not answer, or its peers do not know it, for this reason.
    Absent(String),
    /// The state cannot be determined, for this reason.
    Unknown(String),
}

impl MemberStatus {
    /// Formats the state as `full`, `behind: why`, `absent: why` or `unknown: why`.
    pub fn describe(&self) -> String {
        match self {
            MemberStatus::Full => "full".into(),
            MemberStatus::Behind(why) => format!("behind: {why}"),
            MemberStatus::Absent(why) => format!("absent: {why}"),
            MemberStatus::Unknown(why) => format!("unknown: {why}"),
        }
    }
    /// Whether both states are equal, ignoring digits in their reasons.
    pub fn eq_ignoring_digits(&self, other: &MemberStatus) -> bool {
        use MemberStatus::{Absent, Behind, Full, Unknown};
        let without_digits = |reason: &str| reason.replace(|c: char| c.is_ascii_digit(), "");
        match (self, other) {
            (Full, Full) => true,
            (Behind(a), Behind(b)) | (Absent(a), Absent(b)) | (Unknown(a), Unknown(b)) => {
                without_digits(a) == without_digits(b)
            }
            _ => false,
        }
    }
}
