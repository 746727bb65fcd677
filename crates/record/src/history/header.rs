//! What a record says about its drill before the first operation.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::abilities::TargetLayout;
use crate::inventory::Inventory;
use firedrill_text::quantity::{Rate, Span};

/// The description of a drill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The unique name of the run, which is also the name of its folder.
    pub run: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The path of the scenario file, as given by the user.
    pub file: String,
    /// The path of the configuration file. `None`: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// The labels that the user gave.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The seed of the plan.
    pub seed: u64,
    /// A digest of the plan. Equal plans have equal digests.
    pub plan_digest: String,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// The version of firedrill.
    pub version: String,
    /// The start of the drill (time zero) by the wall clock, as RFC 3339 in UTC.
    pub began: String,
    /// The nodes.
    pub inventory: Inventory,
    /// The workload.
    pub workload: WorkloadFacts,
}

impl Header {
    /// The kind of its target, and of each site.
    #[doc(hidden)]
    pub fn layout(&self) -> TargetLayout {
        TargetLayout::parse(&self.target)
    }
}

/// The configuration of the clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WorkloadFacts {
    /// The name of the client (`store`, `etcd`, `exec`).
    pub client: String,
    /// The name of the model (`register`, `counter`, ...).
    pub model: String,
    /// The maximum number of operations in flight.
    pub workers: u32,
    /// The offered rate.
    pub rate: Rate,
    /// The number of objects.
    pub keys: u32,
    /// How long a client waits for a reply.
    pub timeout: Span,
}

/// The name of the client and of the model in the record of a drill without a workload.
const NONE: &str = "none";

impl Default for WorkloadFacts {
    fn default() -> WorkloadFacts {
        WorkloadFacts {
            client: String::new(),
            model: String::new(),
            workers: 0,
            rate: Rate::ONE,
            keys: 0,
            timeout: Span::default(),
        }
    }
}

impl WorkloadFacts {
    /// Describes a drill on real traffic, without clients of its own.
    pub fn none() -> WorkloadFacts {
        WorkloadFacts { client: NONE.into(), model: NONE.into(), ..WorkloadFacts::default() }
    }

    /// Whether the drill had clients.
    pub fn has_clients(&self) -> bool {
        self.client != NONE
    }
}
