//! What a target knows about the versions that its nodes run.

use futures::future::BoxFuture;
use sha2::{Digest, Sha256};

use crate::TargetError;
use firedrill_core::secret::{is_secret, remember_variable};
use firedrill_record::inventory::NodeId;

/// Shorter values are switches, and would hide parts of other words.
const SECRET_LENGTH_MIN: usize = 4;

/// The versions of the nodes. A node's version is a part of its condition.
pub trait Versions: Send + Sync {
    /// The version that a node runs. `None`: it does not run.
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>>;
}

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
    let mut hash = Sha256::new();
    let mut part = vec![0; 1 << 16];
    while let Ok(length @ 1..) = content.read(&mut part) {
        hash.update(&part[..length]);
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The start of a digest such as `registry/app@sha256:HEX`, as the tools of containers show it.
pub fn short_digest(digest: &str) -> String {
    digest.rsplit(':').next().unwrap_or_default().chars().take(12).collect()
}

/// Hides the passwords among the variables of a container in a quote from its log. The scenario does not know them, and
/// a server that cannot start often prints its settings.
pub fn without_secrets<'a>(
    log: String,
    variables: impl Iterator<Item = (&'a str, &'a str)>,
) -> String {
    let secrets = variables.filter_map(|(name, value)| {
        remember_variable(name, value);
        if is_secret(name) {
            Some(value)
        } else {
            Some(value.split_once("://")?.1.rsplit_once('@')?.0.split_once(':')?.1)
        }
    });
    let secrets: Vec<_> = secrets.filter(|secret| secret.len() >= SECRET_LENGTH_MIN).collect();
    // In such a short quote, even a plain word may be hidden.
    secrets.iter().fold(log, |log, secret| log.replace(secret, "<redacted>"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_log_has_no_password_of_the_container() {
        let env = [
            ("DB_PASSWORD", "hunter2"),
            ("URL", "redis://u:sesame@db"),
            ("MODE", "strict"),
            ("TOKEN", "1"),
        ];
        let log = without_secrets("hunter2 sesame strict 1".into(), env.into_iter());
        assert_eq!(log, "<redacted> <redacted> strict 1");
    }
}
