//! Limits of a drill: guards, blast radius and steady state.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::At;
use crate::sections::probes::SteadyProbe;
use crate::values::bounds;
use firedrill_text::quantity::{Level, Ratio, Span};

/// A condition that aborts the drill.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GuardSpec {
    /// Heal all faults and end the drill as inconclusive when this condition holds.
    pub abort_when: At<Guard>,
    /// The same as `on_no_data` in `abort_when`.
    #[serde(default)]
    pub on_no_data: Option<OnNoData>,
}

/// The condition of a guard: either a minimum `availability`, or a `probe` with limits.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Guard {
    /// Trips if the percentage of successful operations is below this value.
    #[serde(default)]
    pub availability: Option<Ratio>,
    /// Trips if this probe is beyond `above` or `below` or, without them, if its condition does not hold.
    #[serde(default)]
    pub probe: Option<At<String>>,
    /// The maximum figure of the probe.
    #[serde(default)]
    pub above: Option<Level>,
    /// The minimum figure of the probe.
    #[serde(default)]
    pub below: Option<Level>,
    /// How long the condition must last.
    #[serde(rename = "for", deserialize_with = "bounds::positive_duration")]
    pub length: Span,
    /// What to do if the probe has no result for that time. Default: abort.
    #[serde(default)]
    pub on_no_data: Option<OnNoData>,
}

/// What a guard does if its probe has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnNoData {
    /// Start no fault without a result, and end the drill if there is none for the guard's `for`.
    Abort,
    /// Continue without the guard's protection. The report says for how long.
    Continue,
}

impl GuardSpec {
    /// What to do if the probe has no result, if the scenario says so.
    pub fn on_no_data(&self) -> Option<OnNoData> {
        self.abort_when.on_no_data.or(self.on_no_data)
    }
}

/// Which faults wait for the steady state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Before {
    /// Only the first one.
    #[default]
    First,
    /// Each one.
    Each,
}

/// The maximum number of nodes and zones that faults may affect at the same time. Default: no limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BlastRadius {
    /// Maximum number of nodes that faults may affect at the same time.
    pub nodes: Option<u32>,
    /// Maximum number of zones in which faults may affect every node at the same time.
    pub zones: Option<u32>,
    /// Maximum number of nodes of each group that faults may affect at the same time, such as {db: 1}.
    #[serde(default)]
    pub groups: BTreeMap<String, At<u32>>,
}

/// Conditions for injecting the first fault. If they do not hold, nothing is injected, and the drill is inconclusive.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SteadyState {
    /// The time window in which operations are measured. Default: 3s.
    #[serde(deserialize_with = "bounds::positive_duration_with_place")]
    pub window: At<Span>,
    /// Minimum percentage of successful operations. Default: 99%.
    pub success: At<Ratio>,
    /// Minimum percentage of the target rate that the clients reach. Default: 90%.
    pub rate: At<Ratio>,
    /// Maximum time to postpone the faults if the conditions do not hold when the first one is due, because a system
    /// may need time after startup. Default: 30s.
    pub wait: Span,
    /// Probes that must meet their limits as well.
    pub probes: Vec<SteadyProbe>,
    /// Whether all members of the databases must be caught up as well. Default: only if `firedrill explore` searches a
    /// running system.
    pub members: Option<bool>,
    /// Which faults wait for these conditions. Default: first.
    pub before: Before,
}

impl Default for SteadyState {
    fn default() -> Self {
        let success = At::without_place(Ratio::new(0.99));
        let rate = At::without_place(Ratio::new(0.9));
        let window = At::without_place(Span::secs(3));
        SteadyState {
            window,
            success,
            rate,
            wait: Span::secs(30),
            probes: vec![],
            members: None,
            before: Before::First,
        }
    }
}
