//! The entries of `faults`: when to inject a fault, and for how long.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ValueError;
use crate::fault::{At, Spec};
use firedrill_check::quantity::{Span, SpanRange};

/// An entry of `faults`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "RawStep")]
pub struct Step {
    /// When to inject the fault.
    pub when: When,
    /// Duration from the confirmed injection to the heal. A range gives a random duration for each injection.
    pub length: SpanRange,
    /// The possible faults. Each injection selects one of them randomly. Never empty.
    pub faults: Vec<At<Spec>>,
}

impl JsonSchema for Step {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        RawStep::schema_name()
    }
    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        RawStep::json_schema(generator)
    }
}

/// The injection times, relative to the beginning of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// A single injection.
    At(Span),
    /// Repeated injections.
    Every {
        /// Pause before each injection, counted from the end of the previous one, or from `from`.
        every: SpanRange,
        /// Earliest time.
        from: Span,
        /// Time by which all faults are healed.
        until: Span,
    },
}

/// Inject a single fault (`at`), or repeated faults (`every` and `until`).
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename = "Step", deny_unknown_fields)]
struct RawStep {
    /// Time of the injection, relative to the beginning of the load.
    at: Option<Span>,
    /// Pause before each injection, counted from the end of the previous fault, or from `from`. A range gives a
    /// random pause each time.
    every: Option<SpanRange>,
    /// Time by which all faults are healed. Required with `every`.
    until: Option<Span>,
    /// Time before which no fault is injected. Only with `every`. Default: 0s.
    from: Option<Span>,
    /// Duration from the confirmed injection to the heal. A range gives a random duration for each injection.
    #[serde(rename = "for")]
    length: SpanRange,
    /// The fault to inject.
    inject: Option<At<Spec>>,
    /// Several possible faults. Each injection selects one of them randomly.
    choose: Option<Vec<At<Spec>>>,
}

impl TryFrom<RawStep> for Step {
    type Error = ValueError;
    fn try_from(raw: RawStep) -> Result<Self, ValueError> {
        let RawStep { at, every, until, from, length, inject, choose } = raw;
        let when = match (at, every, until, from) {
            (Some(at), None, None, None) => When::At(at),
            (Some(_), None, ..) => return Err(ValueError::PeriodWithoutEvery),
            (None, Some(every), Some(until), from) => {
                let from = from.unwrap_or_default();
                if from >= until {
                    return Err(ValueError::EmptyPeriod { from, until });
                }
                When::Every { every, from, until }
            }
            (None, Some(_), None, _) => return Err(ValueError::MissingUntil),
            (Some(_), Some(_), ..) => return Err(ValueError::BothAtAndEvery),
            (None, None, ..) => return Err(ValueError::MissingTime),
        };
        let faults = match (inject, choose) {
            (Some(fault), None) => vec![fault],
            (None, Some(faults)) if !faults.is_empty() => faults,
            (None, Some(_)) => return Err(ValueError::EmptyChoice),
            (Some(_), Some(_)) => return Err(ValueError::BothInjectAndChoose),
            (None, None) => return Err(ValueError::MissingFault),
        };
        if length.low.0.is_zero() {
            return Err(ValueError::ZeroLength(length));
        }
        if matches!(when, When::Every { every, .. } if every.low < Span::millis(10)) {
            return Err(ValueError::IntervalTooShort);
        }
        Ok(Step { when, length, faults })
    }
}
