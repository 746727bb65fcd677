//! The offset of a node's wall clock, in a readable format: `-10m`, `+1h 30s`.
//!
//! Invariant: each offset has one canonical text, which parses back to the same value. [`ClockSkew::join`] obeys the
//! laws of conditions: commutative, associative, idempotent, with a neutral default, and never smaller in magnitude
//! than either side.
//!
//! Of two offsets the larger one applies. Their sum would not be idempotent.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use firedrill_text::quantity::{ParseError, duration_pattern, parse_duration};

/// An offset that is added to the wall clock of processes, with nanosecond resolution. At most ten years (of 365
/// days) in either direction. The default is zero. Monotonic clocks are not affected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClockSkew {
    nanoseconds: i64,
}

const EXPECTED: &str =
    "a clock offset with sign and unit, at most 10 years, such as -10m or +1h 30s";

impl ClockSkew {
    /// No offset.
    pub const NONE: ClockSkew = ClockSkew { nanoseconds: 0 };
    /// Maximum offset in either direction.
    pub const MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

    /// Returns an offset that puts the clock ahead; `None` if it is out of range.
    pub fn ahead(duration: Duration) -> Option<ClockSkew> {
        let nanoseconds = i64::try_from(duration.as_nanos()).ok()?;
        (duration <= Self::MAX).then_some(ClockSkew { nanoseconds })
    }
    /// Returns an offset that puts the clock behind; `None` if it is out of range.
    pub fn behind(duration: Duration) -> Option<ClockSkew> {
        let ClockSkew { nanoseconds } = Self::ahead(duration)?;
        Some(ClockSkew { nanoseconds: -nanoseconds })
    }
    /// Returns the offset in nanoseconds, positive if the clock is ahead.
    pub fn nanoseconds(self) -> i64 {
        self.nanoseconds
    }
    /// Returns the absolute value of the offset.
    pub fn magnitude(self) -> Duration {
        Duration::from_nanos(self.nanoseconds.unsigned_abs())
    }
    /// Returns true if the offset is zero.
    pub fn is_none(&self) -> bool {
        *self == Self::NONE
    }
    /// Returns the offset with the larger magnitude; if they are equal, the positive one.
    #[must_use]
    pub fn join(self, other: ClockSkew) -> ClockSkew {
        self.max_by_key(other, |skew| (skew.magnitude(), skew))
    }

    fn max_by_key<K: Ord>(self, other: ClockSkew, key: impl Fn(ClockSkew) -> K) -> ClockSkew {
        if key(self) >= key(other) { self } else { other }
    }
}

impl FromStr for ClockSkew {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let text = s.trim();
        let (behind, magnitude) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let duration = parse_duration(magnitude);
        let skew =
            duration.and_then(
                |duration| if behind { Self::behind(duration) } else { Self::ahead(duration) },
            );
        skew.ok_or_else(|| ParseError { expected: EXPECTED.into(), found: s.to_string() })
    }
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let sign = match self.nanoseconds {
            0 => "",
            n if n < 0 => "-",
            _ => "+",
        };
        f.pad(&format!("{sign}{}", humantime::format_duration(self.magnitude())))
    }
}

impl Serialize for ClockSkew {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ClockSkew {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for ClockSkew {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "ClockSkew".into()
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let offset = duration_pattern(Self::MAX);
        schemars::json_schema!({
            "type": ["string", "number"],
            "pattern": format!("^\\s*[+-]?\\s*({offset})\\s*$"),
            "patternErrorMessage": format!("expected {EXPECTED}"),
            "minimum": 0,
            "maximum": 0,
            "description": EXPECTED,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, TestRunner};

    use super::*;

    fn parsed(text: &str) -> String {
        text.parse::<ClockSkew>().unwrap().to_string()
    }

    #[test]
    fn offset_prints_as_parsed_with_sign() {
        assert_eq!(parsed("-10m"), "-10m");
        assert_eq!(parsed("+1h 30s"), "+1h 30s");
        assert_eq!(parsed(" 5s "), "+5s");
        assert_eq!(parsed("- 1500ms"), "-1s 500ms");
        assert_eq!(parsed("0s"), "0s");
        assert_eq!(parsed("-0s"), "0s");
        assert_eq!(ClockSkew::default().to_string(), "0s");
        assert_eq!("-1s".parse::<ClockSkew>().unwrap().nanoseconds(), -1_000_000_000);
    }

    #[test]
    fn out_of_range_offset_is_refused_with_example() {
        for text in ["", "-", "--5s", "+-5s", "5", "5 parsecs", "11years", "-11years", "1e9s"] {
            let error = text.parse::<ClockSkew>().unwrap_err().to_string();
            assert!(error.contains("such as -10m") && error.contains(text), "{text}: {error}");
        }
        assert!("-3650days".parse::<ClockSkew>().is_ok());
        assert_eq!(ClockSkew::ahead(ClockSkew::MAX + Duration::from_nanos(1)), None);
    }

    /// Generates many small offsets, so that equal magnitudes occur often, and some arbitrary ones.
    fn skew() -> impl Strategy<Value = ClockSkew> {
        let small = (-2..=2_i64).prop_map(|n| n * 1_000_000_000);
        let max = i64::try_from(ClockSkew::MAX.as_nanos()).unwrap();
        prop_oneof![small, -max..=max].prop_map(|nanoseconds| ClockSkew { nanoseconds })
    }

    type Join = fn(ClockSkew, ClockSkew) -> ClockSkew;

    /// Checks that a join function obeys all laws.
    fn obeys_the_laws(join: Join) -> Result<(), String> {
        let mut runner = TestRunner::new(Config { failure_persistence: None, ..Config::default() });
        let laws = runner.run(&(skew(), skew(), skew()), |(a, b, c)| {
            let joined = join(a, b);
            prop_assert_eq!(joined, join(b, a), "commutative");
            prop_assert_eq!(join(joined, c), join(a, join(b, c)), "associative");
            prop_assert_eq!(join(a, a), a, "idempotent");
            prop_assert_eq!(join(a, ClockSkew::default()), a, "neutral default");
            prop_assert!(joined.magnitude() >= a.magnitude().max(b.magnitude()), "never weaker");
            Ok(())
        });
        laws.map_err(|e| e.to_string())
    }

    #[test]
    fn join_obeys_its_laws() {
        obeys_the_laws(ClockSkew::join).unwrap();
    }

    #[test]
    fn broken_joins_are_detected() {
        let broken: [(&str, Join); 4] = [
            ("neutral default", |a, b| a.max(b)), // treats a clock that is behind as weaker
            ("commutative", |a, b| if b.magnitude() > a.magnitude() { b } else { a }),
            ("idempotent", |a, b| ClockSkew {
                nanoseconds: a.nanoseconds / 2 + b.nanoseconds / 2 + 1,
            }),
            (
                "never weaker",
                |a, b| if a == b || b.is_none() { a } else { b.min(a).max(ClockSkew::NONE) },
            ),
        ];
        for (law, join) in broken {
            assert!(obeys_the_laws(join).is_err(), "a join that is not {law} was let pass");
        }
    }

    #[test]
    fn printed_offset_can_be_read_again() {
        for text in ["-10m", "+1h 30s", "5s", "0s"] {
            let skew: ClockSkew = serde_json::from_value(text.into()).unwrap();
            let printed = serde_json::to_value(skew).unwrap();
            assert_eq!(serde_json::from_value::<ClockSkew>(printed).unwrap(), skew);
        }
        assert!(serde_json::from_value::<ClockSkew>(5.into()).is_err());
    }

    proptest! {
        #[test]
        fn skew_survives_formatting(skew in skew()) {
            prop_assert_eq!(skew.to_string().parse::<ClockSkew>().unwrap(), skew);
        }
    }
}
