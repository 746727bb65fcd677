//! The rate of a workload: constant, in stages, or from a file.

mod captions;
mod file;
mod numbers;
mod table;
#[cfg(test)]
mod tests;
mod times;

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer};
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::error::RateError;
use crate::values::bounds;
use firedrill_text::quantity::{Rate, Span};

pub use file::RateFile;

/// The longest curve, which is the longest load.
const LENGTH_MAX: Duration = Duration::from_secs(24 * 3600);

/// Compiles one of this module's own patterns. A mistyped one fails each test that uses it.
#[expect(clippy::expect_used, reason = "the patterns are constants")]
fn pattern(text: &str) -> regex::Regex {
    regex::Regex::new(text).expect("a valid pattern")
}

/// The planned rate of a workload. After its end, the last rate holds.
#[derive(Debug, Clone, PartialEq)]
pub struct RatePlan {
    /// The times from the start of the load, with their rates. The rate is linear between them. Never empty.
    corners: Vec<(Duration, Rate)>,
    /// The file that has the corners. The caller reads it, and replaces the plan.
    pub file: Option<RateFile>,
}

/// A part of the load. Needs one of `hold` and `ramp`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RateStage {
    /// A constant rate. 0/s counts as 0.1/s.
    hold: Option<StageRate>,
    /// The rate at the end, which is reached evenly from the one before.
    ramp: Option<StageRate>,
    /// Its duration.
    #[serde(rename = "for", deserialize_with = "bounds::positive_duration")]
    length: Span,
}

/// A stage that has one rate. Its error belongs to the stage, so that an invalid rate causes no second one.
#[derive(Deserialize)]
#[serde(try_from = "RateStage")]
struct Stage {
    rate: Rate,
    is_ramp: bool,
    length: Span,
}

impl TryFrom<RateStage> for Stage {
    type Error = RateError;

    fn try_from(RateStage { hold, ramp, length }: RateStage) -> Result<Stage, RateError> {
        let StageRate(rate) = hold.xor(ramp).ok_or(RateError::HoldOrRamp)?;
        Ok(Stage { rate, is_ramp: ramp.is_some(), length })
    }
}

/// A rate that may be zero.
#[derive(Clone, Copy)]
struct StageRate(Rate);

impl<'de> Deserialize<'de> for StageRate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StageRate, D::Error> {
        let text = match serde_json::Value::deserialize(deserializer)? {
            serde_json::Value::String(text) => text,
            other => other.to_string(),
        };
        let unit = text.trim_start_matches(['0', '.']);
        let is_zero = unit != text
            && !unit.starts_with(char::is_numeric)
            && format!("1{unit}").parse::<Rate>().is_ok();
        if is_zero && let Some(least) = Rate::per_second_of(file::RATE_MIN) {
            return Ok(StageRate(least));
        }
        Rate::deserialize(StrDeserializer::new(&text)).map(StageRate)
    }
}

impl JsonSchema for StageRate {
    fn schema_name() -> Cow<'static, str> {
        "StageRate".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [generator.subschema_for::<Rate>(), {"enum": [0, "0/s"]}]})
    }
}

/// How clients repeat an operation that did not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Retries {
    /// The maximum number of further attempts. 1 to 100.
    #[serde(deserialize_with = "bounds::integer::<_, 1, 100>")]
    #[schemars(range(min = 1, max = 100))]
    pub max: u32,
    /// The pause before each. Default: 0s.
    #[serde(default)]
    pub backoff: Span,
    /// Send a write again with the same value and the same `{id}`, so that the system must drop the copies. For the
    /// models `messages`, `set` and `log`. Default: false, so that a write with a new value follows.
    #[serde(default)]
    pub resend: bool,
}

impl RatePlan {
    fn new(corners: Vec<(Duration, Rate)>) -> Result<RatePlan, RateError> {
        match corners.last() {
            None => Err(RateError::Empty),
            Some((end, _)) if *end > LENGTH_MAX => Err(RateError::TooLong(Span(*end))),
            Some(_) => Ok(RatePlan { corners, file: None }),
        }
    }

    /// Reads the content of a file. Rows without a rate are left out.
    pub fn read(file: RateFile, content: impl std::io::Read) -> Result<RatePlan, RateError> {
        Ok(RatePlan { file: Some(file.clone()), ..RatePlan::new(file.corners(content)?)? })
    }

    fn of_stages(stages: Vec<Stage>) -> Result<RatePlan, RateError> {
        let mut corners: Vec<(Duration, Rate)> = vec![];
        for Stage { rate, is_ramp, length } in stages {
            let (at, before) =
                corners.last().map_or((Duration::ZERO, None), |(at, rate)| (*at, Some(*rate)));
            let first = if is_ramp { before.ok_or(RateError::StartsWithRamp)? } else { rate };
            corners.extend([(at, first), (at + length.0, rate)]);
        }
        RatePlan::new(corners)
    }

    /// Its corners, in operations per second.
    pub fn corners(&self) -> impl Iterator<Item = (Duration, f64)> {
        self.corners.iter().map(|(at, rate)| (*at, rate.per_second()))
    }

    /// The rate at the start.
    pub fn first(&self) -> Rate {
        self.corners[0].1
    }

    /// The highest rate, in operations per second.
    pub fn peak(&self) -> f64 {
        self.corners().map(|(_, rate)| rate).fold(0.0, f64::max)
    }

    /// The time of its last corner. Zero: it is constant.
    pub fn length(&self) -> Duration {
        self.corners.last().map(|(at, _)| *at).unwrap_or_default()
    }
}

impl From<Rate> for RatePlan {
    fn from(rate: Rate) -> RatePlan {
        RatePlan { corners: vec![(Duration::ZERO, rate)], file: None }
    }
}

struct PlanVisitor;

impl<'de> Visitor<'de> for PlanVisitor {
    type Value = RatePlan;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a rate such as 500/s, a list of stages, or {file: PATH}")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<RatePlan, E> {
        Rate::deserialize(StrDeserializer::new(text)).map(RatePlan::from)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<RatePlan, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<RatePlan, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<RatePlan, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, stages: A) -> Result<RatePlan, A::Error> {
        RatePlan::of_stages(Vec::deserialize(SeqAccessDeserializer::new(stages))?)
            .map_err(A::Error::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<RatePlan, A::Error> {
        Ok(RatePlan {
            file: Some(RateFile::deserialize(MapAccessDeserializer::new(fields))?),
            ..Rate::ONE.into()
        })
    }
}

impl<'de> Deserialize<'de> for RatePlan {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RatePlan, D::Error> {
        deserializer.deserialize_any(PlanVisitor)
    }
}

impl JsonSchema for RatePlan {
    fn schema_name() -> Cow<'static, str> {
        "RatePlan".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let rate = generator.subschema_for::<Rate>();
        let stage = generator.subschema_for::<RateStage>();
        let file = generator.subschema_for::<RateFile>();
        json_schema!({"anyOf": [rate, {"type": "array", "minItems": 1, "items": stage}, file]})
    }
}
