//! Faults of the nodes' data: power loss, stalled syncs, and damaged files.

use schemars::JsonSchema;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

use super::Nodes;
use super::resources::{PerNodeFault, absolute_folder};
use crate::error::ValueError;
use crate::values::bounds;
use firedrill_core::condition::{Condition, Drive, Life, Stall};
use firedrill_record::history::disks::DamageKind;
use firedrill_text::quantity::Span;

/// Cut the power of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PowerLoss {
    /// The affected nodes.
    pub nodes: Nodes,
}

/// Delay, block or fail the syncs of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskStall {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The delay of each sync. Default: until the heal, or none with `error`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "latency")]
    pub latency: Option<Span>,
    /// Let each sync fail with an I/O error. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub error: bool,
    /// Affect only the files below this folder of a container or pod. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "folder")]
    pub path: Option<String>,
}

impl DiskStall {
    /// What happens to each sync.
    pub fn stall(&self) -> Stall {
        let blocks = self.latency.is_none() && !self.error;
        Stall { latency: self.latency, fails: self.error, blocks }
    }
}

fn folder<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    absolute_folder(String::deserialize(d)?).map(Some).map_err(D::Error::custom)
}

fn latency<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    bounds::positive_duration(d).map(Some)
}

/// Stop nodes, and damage one file of each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Damage {
    /// The affected nodes.
    pub nodes: Nodes,
    /// A pattern of files in the data folder or the volumes, such as `**/*.blk`. Default: those with the drill's data.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "pattern")]
    pub files: Option<String>,
    /// The kind of damage. Default: flip.
    #[serde(default)]
    pub how: DamageKind,
}

fn pattern<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    let pattern = String::deserialize(d)?;
    let reason = match glob::Pattern::new(&pattern) {
        Err(error) => error.msg,
        Ok(_) if pattern.is_empty() => "it is empty",
        Ok(_) if pattern.split('/').any(|part| part == "..") => "`..` leaves the node's data",
        Ok(_) => return Ok(Some(pattern)),
    };
    Err(D::Error::custom(ValueError::InvalidFilePattern { pattern, reason }))
}

pub(super) fn without_power() -> Condition {
    let drive = Drive { is_off: true, ..Drive::default() };
    Condition { life: Life::Killed, drive, ..Condition::default() }
}

impl PerNodeFault for PowerLoss {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("cut the power of {nodes}")
    }
    fn condition(&self) -> Condition {
        without_power()
    }
}

impl PerNodeFault for DiskStall {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        let below = self.path.as_ref().map(|path| format!(" below {path}")).unwrap_or_default();
        let nodes = format!("{nodes}{below}");
        match (self.latency, self.error) {
            (None, false) => format!("block the syncs of {nodes}"),
            (None, true) => format!("fail the syncs of {nodes}"),
            (Some(latency), false) => format!("delay the syncs of {nodes} by {latency}"),
            (Some(latency), true) => format!("fail the syncs of {nodes} after {latency}"),
        }
    }
    fn condition(&self) -> Condition {
        let mut condition = Condition::default();
        match &self.path {
            Some(path) => condition.folder_stalls = [(path.clone(), self.stall())].into(),
            None => condition.drive.stall = self.stall(),
        }
        condition
    }
}

impl PerNodeFault for Damage {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        let verb = match self.how {
            DamageKind::Truncate => "truncate",
            DamageKind::Zero => "zero a block in",
            _ => "flip a bit in",
        };
        let pattern = self.files.as_ref().map(|files| format!(" {files}"));
        format!("{verb} a file{} of {nodes}", pattern.unwrap_or_default())
    }
    fn condition(&self) -> Condition {
        let drive = Drive { is_damaged: true, ..Drive::default() };
        Condition { life: Life::Stopped, drive, ..Condition::default() }
    }
}
