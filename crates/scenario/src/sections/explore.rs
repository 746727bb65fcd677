//! The section `explore`. The crate `firedrill-explore` checks its names, which depend on the target.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::At;
use firedrill_text::quantity::SpanRange;

/// The faults that `firedrill explore` may choose.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Explore {
    /// Names of faults, or faults with all parameters except their nodes: [kill, {latency: {latency: 1s}}]. Default:
    /// those that the target supports.
    pub faults: Option<At<Vec<At<serde_json::Value>>>>,
    /// The shortest and the longest duration of a fault, from 100ms to 1h. The longest must exceed the time that your
    /// failover takes. Default: 1s..10s, or up to 3 s more than a check allows for the recovery.
    #[serde(rename = "for")]
    pub length: Option<At<SpanRange>>,
    /// The groups, nodes, zones, roles and dependencies that faults may affect: [api, db/leader]. Default: all, except
    /// for outside hosts.
    pub nodes: Option<At<Vec<At<String>>>>,
}
