//! Changes that do not revert by themselves. The journal stores them without knowing what they are.

use serde::{Deserialize, Serialize};

use super::{restore_docker, restore_kubernetes};
use crate::docker_client::context_of;
use crate::state_store::Scope;
use firedrill_scenario::TargetKind;

/// A step that reverts a change after the runner has died, with no other information. The step must succeed even if
/// the change was never made.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restore {
    /// Run this command, given as arguments and not as a shell line.
    Command(Vec<String>),
    /// Revert a change on the target's platform.
    Platform(PlatformChange),
}

/// A change on a target's platform, with all that is needed to revert it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlatformChange {
    /// At a Docker engine.
    Docker(restore_docker::Restore),
    /// In a cluster.
    Kubernetes(restore_kubernetes::Restore),
}

impl From<restore_docker::Restore> for Restore {
    fn from(restore: restore_docker::Restore) -> Restore {
        Restore::Platform(PlatformChange::Docker(restore))
    }
}

impl From<restore_kubernetes::Restore> for Restore {
    fn from(restore: restore_kubernetes::Restore) -> Restore {
        Restore::Platform(PlatformChange::Kubernetes(restore))
    }
}

impl PlatformChange {
    /// The kind of target that can revert it.
    pub fn kind(&self) -> TargetKind {
        match self {
            PlatformChange::Docker(_) => TargetKind::Docker,
            PlatformChange::Kubernetes(_) => TargetKind::Kubernetes,
        }
    }

    /// Its engine or its cluster, as [`Scope::platform`] returns it.
    pub fn platform(&self) -> Scope {
        match self {
            PlatformChange::Docker(restore)
                if restore.engine.as_deref().and_then(context_of).is_some() =>
            {
                Scope::Engine(restore.engine.clone())
            }
            PlatformChange::Docker(restore) => Scope::Engine(
                restore.pin.as_ref().map(|pin| pin.host.clone()).or(restore.engine.clone()),
            ),
            PlatformChange::Kubernetes(restore) => {
                Scope::Namespace(restore.cluster.clone()).platform()
            }
        }
    }

    /// The shell command that reverts the change by hand.
    pub fn by_hand(&self) -> String {
        match self {
            PlatformChange::Docker(restore) => restore.by_hand(),
            PlatformChange::Kubernetes(restore) => restore.by_hand(),
        }
    }

    /// Whether the platform may be unavailable for a while, so that a later attempt may succeed without user action.
    /// Such changes do not depend on others.
    pub fn is_worth_retrying(&self) -> bool {
        matches!(self, PlatformChange::Kubernetes(_))
    }
}
