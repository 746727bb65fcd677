//! The entries of `faults`: when to inject a fault, and for how long.

use schemars::JsonSchema;
use serde::Deserialize;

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
    type Error = String;
    fn try_from(raw: RawStep) -> Result<Self, String> {
        let RawStep { at, every, until, from, length, inject, choose } = raw;
        let when = match (at, every, until, from) {
            (Some(at), None, None, None) => When::At(at),
            (Some(_), None, ..) => {
                return Err("`until` and `from` require `every`, not `at`".into());
            }
            (None, Some(every), Some(until), from) => {
                let from = from.unwrap_or_default();
                if from >= until {
                    return Err(format!(
                        "expected `until` after `from`, found `until` {until} and `from` {from}"
                    ));
                }
                When::Every { every, from, until }
            }
            (None, Some(_), None, _) => {
                return Err("missing field `until`, required by `every`".into());
            }
            (Some(_), Some(_), ..) => {
                return Err("expected either `at` or `every`, found both".into());
            }
            (None, None, ..) => return Err("missing field `at` (or `every` and `until`)".into()),
        };
        let faults = match (inject, choose) {
            (Some(fault), None) => vec![fault],
            (None, Some(faults)) if !faults.is_empty() => faults,
            (None, Some(_)) => return Err("expected at least one fault in `choose`".into()),
            (Some(_), Some(_)) => {
                return Err("expected either `inject` or `choose`, found both".into());
            }
            (None, None) => return Err("missing field `inject` (or `choose`)".into()),
        };
        if length.low.0.is_zero() {
            return Err(format!("expected `for` above 0s, found `{length}`"));
        }
        if matches!(when, When::Every { every, .. } if every.low < Span::millis(10)) {
            return Err("expected `every` of at least 10ms".into());
        }
        Ok(Step { when, length, faults })
    }
}
