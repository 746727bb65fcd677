//! The rate of a workload: constant, in stages, or from a file.

mod file;

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer};
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::bounds;
use crate::error::RateError;
use firedrill_record::quantity::{Rate, Span};

pub use file::RateFile;

/// The longest curve, which is the longest load.
const LENGTH_MAX: Duration = Duration::from_secs(24 * 3600);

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
    /// A constant rate.
    hold: Option<Rate>,
    /// The rate at the end, which is reached evenly from the one before.
    ramp: Option<Rate>,
    /// Its duration.
    #[serde(rename = "for", deserialize_with = "bounds::positive_duration")]
    length: Span,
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

    fn of_stages(stages: Vec<RateStage>) -> Result<RatePlan, RateError> {
        let mut corners: Vec<(Duration, Rate)> = vec![];
        for RateStage { hold, ramp, length } in stages {
            let (at, before) =
                corners.last().map_or((Duration::ZERO, None), |(at, rate)| (*at, Some(*rate)));
            let (first, last) = match (hold, ramp) {
                (Some(rate), None) => (rate, rate),
                (None, Some(rate)) => (before.ok_or(RateError::StartsWithRamp)?, rate),
                _ => return Err(RateError::HoldOrRamp),
            };
            corners.extend([(at, first), (at + length.0, last)]);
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
        let (rate, stage) =
            (generator.subschema_for::<Rate>(), generator.subschema_for::<RateStage>());
        let file = generator.subschema_for::<RateFile>();
        json_schema!({"anyOf": [rate, {"type": "array", "minItems": 1, "items": stage}, file]})
    }
}
