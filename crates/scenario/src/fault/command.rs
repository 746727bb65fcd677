//! Custom faults: the user's commands that inject, prove and heal. Each is an argument list, not a shell line.
//!
//! The reconciler runs them, not the target, because they are the same on every target.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::nodes::Nodes;
use super::selection::Selector;
use super::{Effect, names};
use crate::error::FaultError;
use crate::values::argv::Argv;
use crate::values::braces::replace_placeholders;
use firedrill_core::condition::{Condition, UserCommand};
use firedrill_core::secret::scrub;
use firedrill_text::quantity::Span;

/// Run your own commands as a fault. Each is a program with its arguments. It has the placeholders of a restore;
/// those of a node, such as `{name}` and `{zone}`, need `nodes` or `in`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// Injects the fault.
    pub inject: Argv,
    /// Exits with 0 while the fault is active, and with another code otherwise. Required without `once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prove: Option<Argv>,
    /// Heals the fault. Must also succeed if `inject` never ran or failed halfway. Required without `once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heal: Option<Argv>,
    /// The success of `inject` is the whole event, so there is no `prove`, `heal` or `for`. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub once: bool,
    /// Run the commands once for each of these nodes. Default: run them once in total.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Nodes>,
    /// Like `nodes`, but run the commands in the container or pod of each, which needs `sh` there.
    #[serde(rename = "in", default, skip_serializing_if = "Option::is_none")]
    pub inside: Option<Nodes>,
    /// The time limit of `inject`, and of `heal`. Default: 10m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
}

impl Command {
    /// The nodes of `nodes` or of `in`.
    pub(super) fn selection(&self) -> &Option<Nodes> {
        if self.inside.is_some() { &self.inside } else { &self.nodes }
    }

    pub(super) fn describe(&self, nodes: Option<String>) -> String {
        let line = self.inject.join(" ");
        let line = scrub(&line);
        let preposition = if self.inside.is_some() { "in" } else { "for" };
        nodes.map_or_else(
            || format!("run {line}"),
            |nodes| format!("run {line} {preposition} {nodes}"),
        )
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        match (self.once, &self.prove, &self.heal) {
            (true, None, None) | (false, Some(_), Some(_)) => {}
            (true, ..) => return Err(FaultError::EventWithHeal),
            (false, ..) => return Err(FaultError::CommandWithoutHeal),
        }
        let Some(nodes) = self.selection() else {
            // The condition is stored with the first node, but no node counts as affected.
            let first = selector.inventory.nodes().first();
            let node = first.ok_or(FaultError::NoNodes)?;
            let conditions = [(node.id.clone(), self.condition("", ""))].into();
            return Ok(Effect { what: self.describe(None), victims: vec![], conditions });
        };
        let victims = selector.choose(nodes)?;
        let zone = |name: &str| selector.inventory.get(name).map_or("", |node| node.zone.as_str());
        let conditions = victims
            .iter()
            .map(|node| (node.clone(), self.condition(node.as_str(), zone(node.as_str()))))
            .collect();
        let what = self.describe(Some(names(selector.inventory, &victims)));
        Ok(Effect { what, victims, conditions })
    }

    fn condition(&self, name: &str, zone: &str) -> Condition {
        let values = if name.is_empty() { vec![] } else { vec![("name", name), ("zone", zone)] };
        let fill = |argv: &[String]| replace_placeholders(argv, &values);
        let command = UserCommand {
            inject: fill(&self.inject),
            prove: self.prove.as_deref().map(fill).unwrap_or_default(),
            heal: self.heal.as_deref().map(fill).unwrap_or_default(),
            inside: self.inside.is_some().then(|| name.into()),
            timeout: self.timeout.map(|timeout| timeout.0),
        };
        Condition { commands: BTreeSet::from([command]), ..Condition::default() }
    }
}
