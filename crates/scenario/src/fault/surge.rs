//! The fault `surge`, which changes the load instead of a node.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::Effect;
use crate::error::RateError;

/// Multiply the rate of the workload.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Surge {
    /// The factor, above 1 and at most 1000. The factors of overlapping surges multiply.
    #[serde(deserialize_with = "factor")]
    pub factor: f64,
}

// The factor is never NaN.
impl Eq for Surge {}

fn factor<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let factor =
        Some(f64::deserialize(deserializer)?).filter(|factor| *factor > 1.0 && *factor <= 1_000.0);
    factor.ok_or_else(|| serde::de::Error::custom(RateError::Factor))
}

impl Surge {
    pub(super) fn effect(self) -> Effect {
        Effect {
            what: format!("multiply the rate by {}", self.factor),
            victims: vec![],
            conditions: Default::default(),
        }
    }
}
