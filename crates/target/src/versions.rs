//! What a target knows about the versions that its nodes run.

use sha2::{Digest, Sha256};

use crate::TargetError;
use firedrill_record::inventory::NodeId;

/// The version that a node runs now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningVersion {
    /// Its name for people.
    pub name: String,
    /// The same for equal programs with equal settings. It is not recorded, because it depends on secrets.
    pub fingerprint: String,
    /// Whether it has a release of this drill.
    pub is_deployed: bool,
}

/// Why a controller has not replaced all its nodes.
#[derive(Debug)]
pub enum RolloutError {
    /// A new instance of this node does not become ready. The cause ends with its log.
    NotReady(NodeId, String),
    /// The rollout has stopped for a reason that says nothing about the version.
    Other(TargetError),
}

/// A hash of everything that a reader returns.
pub fn fingerprint(mut content: impl std::io::Read) -> String {
    let (mut hash, mut part) = (Sha256::new(), vec![0; 1 << 16]);
    while let Ok(length @ 1..) = content.read(&mut part) {
        hash.update(&part[..length]);
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The start of a digest such as `registry/app@sha256:HEX`, as the tools of containers show it.
pub fn short_digest(digest: &str) -> String {
    digest.rsplit(':').next().unwrap_or_default().chars().take(12).collect()
}
