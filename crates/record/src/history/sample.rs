//! The samples of probes: figures of the system that the drill measured besides its own operations.

use serde::{Deserialize, Serialize};

use super::Time;
use firedrill_text::quantity::Level;

/// A sample of a probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// The name of the probe.
    pub probe: String,
    /// When the probe started to measure.
    pub at: Time,
    /// When it had the result.
    pub returned: Time,
    /// The result.
    pub value: SampleValue,
}

/// The start of the name of a probe that asks Prometheus and Alertmanager why an alert does not arrive.
const DIAGNOSIS: &str = "diagnosis of ";

impl Sample {
    /// The name of the probe that diagnoses an alert.
    pub fn diagnosis_of(alert: &str) -> String {
        format!("{DIAGNOSIS}{alert}")
    }

    /// Whether the probe of this name diagnoses an alert.
    pub fn is_diagnosis(probe: &str) -> bool {
        probe.starts_with(DIAGNOSIS)
    }
}

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SampleValue {
    /// A finite number. JSON has no infinity, so 1e308 stands for it.
    Number(f64),
    /// The probed condition holds.
    Holds,
    /// The probed condition does not hold, for this reason.
    Fails(String),
    /// Nothing was measured, for this reason. Such a sample is neither good nor bad.
    Unknown(String),
}

impl SampleValue {
    /// Creates the value of a number. NaN is unknown.
    pub fn number(value: f64) -> SampleValue {
        if value.is_nan() {
            SampleValue::Unknown(format!("the value is {value}"))
        } else {
            SampleValue::Number(value.clamp(-Level::INFINITY, Level::INFINITY))
        }
    }
}
