//! A target that consists of several sites. Each may stop answering.

use firedrill_record::inventory::NodeId;

/// A fact about a site.
#[derive(Debug, Clone)]
pub enum SiteEvent {
    /// Its API server or engine has stopped answering.
    Gone {
        /// Which site, and why.
        reason: String,
        /// When it answered last.
        since: tokio::time::Instant,
        /// Its nodes.
        nodes: Vec<NodeId>,
    },
    /// It answers again, and these of its nodes run.
    Back(Vec<NodeId>),
    /// A remark that limits what the result means.
    Note(String),
}

/// Gets each event before the target acts on it.
pub type SiteObserver = Box<dyn Fn(SiteEvent) + Send + Sync>;
