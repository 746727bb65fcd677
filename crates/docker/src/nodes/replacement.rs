//! The state of a node whose container the drill replaces.

use std::sync::Arc;

use crate::compose::container_copy::Original;
use crate::discovery::discover::ContainerState;
use firedrill_core::condition::{Condition, Life, Version};

/// What a node's replacements have changed.
#[derive(Debug, Default, Clone)]
pub(crate) struct Replacement {
    /// `None`: the node has its first container.
    pub original: Option<Arc<Original>>,
    /// The version of its container.
    pub version: Version,
    /// Whether a replacement has begun and has not reached the new container.
    pub is_incomplete: bool,
    /// Whether its container is new, and has never been ready.
    pub is_on_trial: bool,
    /// Which hook of its new container has failed, and how.
    pub failed_hook: Option<String>,
    /// The state of the container that a `restart` has stopped in order to recreate it.
    pub recreated: Option<ContainerState>,
}

impl Replacement {
    /// Notes that the node is to return in a new container.
    pub fn request(&mut self, observed: &ContainerState) {
        if observed.running {
            self.recreated = Some(observed.clone());
        }
    }

    /// Whether the node needs a new container now.
    pub fn is_due(&mut self, condition: &Condition, observed: &ContainerState) -> bool {
        // After a restart, a container may have any address.
        self.recreated
            .take_if(|old| old.container != observed.container && !condition.life.has_process());
        let is_requested =
            self.recreated.as_ref().is_some_and(|old| old.container == observed.container);
        condition.life == Life::Running && (is_requested || self.version != condition.version)
    }
}
