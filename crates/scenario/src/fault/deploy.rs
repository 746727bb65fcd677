//! The fault `deploy`. Its effect is the condition after the whole rollout; the drill applies that node by node.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

use super::{Argv, At, Effect, Nodes, Restore, RestorePhase, Selector, names};
use crate::error::{DeployError, FaultError};
use firedrill_core::condition::{Condition, Release, Version};
use firedrill_text::quantity::Span;

/// The `pause` of a deploy that has none.
const PAUSE: Span = Span::secs(5);

/// Replace nodes with another version, and keep their data. The heal is the rollback.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Deploy {
    /// The nodes to replace, in the order of their names. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Nodes>,
    /// Short for `nodes: GROUP/all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
    /// The new image of containers or pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<At<String>>,
    /// The new program with its arguments. For local nodes, they have the same placeholders as in the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<At<Argv>>,
    /// Environment variables to add or change. They are part of the plan, so keep secrets in the target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, At<String>>,
    /// The time between a node's readiness and the next replacement, in which clients use both versions. Default: 5s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause: Option<Span>,
    /// Replace all nodes together. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_once: bool,
    /// Return to the old version after `for`. With false, `for` is optional. Default: true.
    #[serde(default = "yes")]
    pub rollback: bool,
    /// Confirms that the old version can run on what the new one leaves. Required on Kubernetes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rollback_is_safe: bool,
    /// A migration before the first replacement: a command, or a list of steps as in a restore, without `when`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "migration")]
    pub before: Option<Restore>,
}

fn yes() -> bool {
    true
}

fn migration<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Restore>, D::Error> {
    let mut migration = Restore::read(d, super::StepKind::Migration)?;
    if migration.0.iter().any(|step| step.when == Some(RestorePhase::AfterStart)) {
        return Err(D::Error::custom(DeployError::LateMigration));
    }
    for step in migration.0.iter_mut().filter(|step| step.name() == super::restore::DEFAULT_NAME) {
        step.value.name = Some("migration".into());
    }
    Ok(Some(migration))
}

impl Deploy {
    /// The nodes that it replaces.
    pub fn selection(&self) -> Nodes {
        let of_group = self.group.clone().map(|name| Nodes::InGroup(name, Box::new(Nodes::All)));
        self.nodes.clone().or(of_group).unwrap_or(Nodes::All)
    }

    /// The group whose members it all replaces; the inner `None` stands for all nodes. `None`: it replaces only some.
    pub fn whole_group(&self) -> Option<Option<&str>> {
        match &self.nodes {
            None | Some(Nodes::All) => Some(self.group.as_ref().map(|name| name.as_str())),
            Some(Nodes::InGroup(name, nodes)) if **nodes == Nodes::All => Some(Some(name)),
            Some(_) => None,
        }
    }

    /// The time after each replacement.
    pub fn pause(&self) -> Duration {
        self.pause.unwrap_or(PAUSE).0
    }

    /// What it changes.
    pub fn release(&self) -> Release {
        Release {
            image: self.image.as_ref().map(|image| image.value.clone()),
            command: self.command.as_ref().map(|argv| argv.to_vec()),
            env: self.env.iter().map(|(name, text)| (name.clone(), text.value.clone())).collect(),
        }
    }

    pub(super) fn describe(&self, nodes: &str) -> String {
        let command = self.command.as_ref().map(|_| "another command".to_string());
        let variables = self.env.keys().map(|name| format!("${name}"));
        let parts = self.image.iter().map(ToString::to_string).chain(command).chain(variables);
        let how = if self.at_once { " at once" } else { "" };
        format!("deploy {} to {nodes}{how}", parts.into_iter().collect::<Vec<_>>().join(", "))
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let victims = selector.choose(&self.selection())?;
        let version = Version([(0, self.release())].into());
        let condition = Condition { version, ..Condition::default() };
        let conditions = victims.iter().map(|node| (node.clone(), condition.clone())).collect();
        Ok(Effect {
            what: self.describe(&names(selector.inventory, &victims)),
            victims,
            conditions,
        })
    }
}
