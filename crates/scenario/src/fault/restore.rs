//! Faults that test a backup: a disaster with its restore, and the restore of a copy.
//!
//! Destroying data cannot be reverted, so it is no condition. The drill does it between the injection and the heal.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize};

use super::{Argv, At, Effect, Nodes, Spec, step_list};
use crate::values::bounds;
use firedrill_record::quantity::Span;

/// Kill nodes, destroy their data, restore it, and start them again. `for` delays the restore, and is optional.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Disaster {
    /// The affected nodes.
    pub nodes: Nodes,
    /// A command, or a list of steps.
    pub restore: Restore,
    /// The names of Compose volumes that outlast the disaster, such as an archive. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keep: Vec<String>,
}

/// Restore the latest backup into a second target, and read that copy. Destroys nothing, and needs no `for`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreCopy {
    /// A command, or a list of steps.
    pub run: Restore,
    /// Where the copy is after that.
    pub into: At<CopyTarget>,
    /// A command that removes the copy. Must also succeed if the restore never ran or failed halfway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<At<Argv>>,
}

/// The place of a restored copy.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CopyTarget {
    /// A server at HOST:PORT.
    Address(#[serde(deserialize_with = "bounds::address")] String),
    /// Processes on this machine, which firedrill starts after the restore has filled their `{data}`.
    Local(Box<crate::Local>),
    /// Running containers.
    Docker(Box<crate::Docker>),
    /// Pods.
    Kubernetes(Box<crate::Kubernetes>),
}

impl CopyTarget {
    /// The same as a target. `None`: it is only an address.
    pub fn target(&self) -> Option<crate::Target> {
        match self.clone() {
            CopyTarget::Address(_) => None,
            CopyTarget::Local(local) => Some(crate::Target::Local(*local)),
            CopyTarget::Docker(docker) => Some(crate::Target::Docker(*docker)),
            CopyTarget::Kubernetes(pods) => Some(crate::Target::Kubernetes(*pods)),
        }
    }
}

impl fmt::Display for CopyTarget {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            CopyTarget::Address(address) => address,
            CopyTarget::Local(_) => "local processes",
            CopyTarget::Docker(_) => "other containers",
            CopyTarget::Kubernetes(_) => "other pods",
        })
    }
}

/// Only a description, because a target can have secrets.
impl Serialize for CopyTarget {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The steps of a restore. Never empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Restore(pub Vec<RestoreStep>);

/// A command of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreStep {
    /// Its name in the report. Default: restore.
    #[serde(default = "name_default")]
    pub name: String,
    /// The program with its arguments; not a shell command line. With a placeholder of a node, such as `{data}` or
    /// `{name}`, it runs for each node. A relative path starts in the current folder, or else in that of the scenario.
    pub run: At<Argv>,
    /// Run it in the container or pod of each of these nodes. For a node that is down, a new container has its image,
    /// user, environment and volumes. Default, and for local nodes: on this machine.
    #[serde(rename = "in", default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<At<Nodes>>,
    /// `before-start` or `after-start` of the nodes. Clients use the nodes as soon as they start, but `recovery` counts
    /// until the last step has ended. Default: `before-start`.
    #[serde(default)]
    pub when: RestorePhase,
    /// Repeat it every second until it succeeds. Default: false.
    #[serde(default)]
    pub retry: bool,
    /// The time limit, including all attempts. Default: 1h.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

/// When a step of a restore runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RestorePhase {
    /// While the nodes are down.
    #[default]
    BeforeStart,
    /// When they accept connections again.
    AfterStart,
}

pub(super) fn name_default() -> String {
    "restore".into()
}

pub(crate) fn timeout_default() -> Span {
    Span::secs(3_600)
}

impl<'de> Deserialize<'de> for Restore {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Restore, D::Error> {
        let steps = step_list::read(deserializer, false, |run| {
            let (name, when, timeout) =
                (name_default(), RestorePhase::default(), timeout_default());
            RestoreStep { name, run, nodes: None, when, retry: false, timeout }
        })?;
        Ok(Restore(steps.into_iter().map(|step| step.value).collect()))
    }
}

impl JsonSchema for Restore {
    fn schema_name() -> Cow<'static, str> {
        "Restore".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        step_list::schema::<RestoreStep>(generator, 1)
    }
}

impl RestoreCopy {
    pub(super) fn effect(&self) -> Effect {
        let what = format!("restore a copy into {}", self.into);
        Effect { what, victims: vec![], conditions: Default::default() }
    }
}

impl Spec {
    /// The steps of its restore. Empty if it has none.
    pub fn restore_steps(&self) -> &[RestoreStep] {
        match self {
            Spec::Disaster(disaster) => &disaster.restore.0,
            Spec::RestoreCopy(copy) => &copy.run.0,
            _ => &[],
        }
    }

    /// The steps of its migration. Empty if it has none.
    pub fn migration_steps(&self) -> &[RestoreStep] {
        match self {
            Spec::Deploy(deploy) => deploy.before.as_ref().map_or(&[], |before| &before.0),
            _ => &[],
        }
    }

    /// Whether it needs a duration.
    pub fn needs_length(&self) -> bool {
        !self.is_restore()
            && !matches!(self, Spec::Switchover(_))
            && !matches!(self, Spec::Deploy(deploy) if !deploy.rollback)
    }

    /// Whether it restores a backup.
    pub fn is_restore(&self) -> bool {
        !self.restore_steps().is_empty()
    }

    /// The commands of its steps that run on this machine, to change them. `is_local`: so do the nodes.
    pub fn restore_commands(&mut self, is_local: bool) -> Vec<&mut At<Argv>> {
        let (restore, cleanup) = match self {
            Spec::Disaster(disaster) => (&mut disaster.restore, None),
            Spec::RestoreCopy(copy) => (&mut copy.run, copy.cleanup.as_mut()),
            Spec::Deploy(deploy) => match &mut deploy.before {
                Some(before) => (before, None),
                None => return vec![],
            },
            Spec::Switchover(switchover) => return switchover.steps.local_commands(is_local),
            _ => return vec![],
        };
        let steps = restore.0.iter_mut().filter(|step| is_local || step.nodes.is_none());
        steps.map(|step| &mut step.run).chain(cleanup).collect()
    }
}
