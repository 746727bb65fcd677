//! Quantities in the notation of scenarios: `500ms`, `5s..15s`, `99%`, `500/s`, `10mbit`, `256MiB`. Each type accepts
//! the usual spellings and has one canonical text, so that scenario, plan and report agree exactly.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;

/// A text that is not a valid quantity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found `{found}`")]
pub struct ParseError {
    /// The accepted notation, with an example. If the text could mean two things, both spellings.
    pub expected: Cow<'static, str>,
    /// The invalid text.
    pub found: String,
}

fn invalid<T>(expected: impl Into<Cow<'static, str>>, found: &str) -> Result<T, ParseError> {
    Err(ParseError { expected: expected.into(), found: found.to_string() })
}

/// Implements serde and JSON Schema through the canonical text.
macro_rules! as_text {
    ($type:ident, $name:literal, $schema:expr) => {
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                s.collect_str(self)
            }
        }
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
                let text = String::deserialize(d)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
        impl JsonSchema for $type {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }
            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
}

mod duration;
mod level;
mod notation;
mod rate;
mod size;

pub use duration::{Span, SpanRange, duration_pattern, parse_duration};
pub use level::Level;
pub use rate::{Bandwidth, Rate};
pub use size::{Bytes, Cpus, Throughput};

/// A fraction from 0 to 1, written as a percentage (`99%`, `99.9%`) or as a fraction (`0.99`).
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Default)]
pub struct Ratio(f64);

const RATIO: &str = "a percentage from 0% to 100%, such as 99%";

impl Ratio {
    /// 0 %.
    pub const NONE: Ratio = Ratio(0.0);
    /// 100 %.
    pub const ALL: Ratio = Ratio(1.0);
    /// Creates a ratio from a fraction. Values outside 0 to 1 are clamped, and NaN becomes 0.
    pub fn new(fraction: f64) -> Self {
        Ratio(if fraction.is_nan() { 0.0 } else { fraction.clamp(0.0, 1.0) })
    }
    /// Rounds down to a hundredth of a percent for display, so that only a full ratio shows as 100%.
    pub fn rounded(self) -> Self {
        Ratio((self.0 * 1e4 + 1e-9).floor() / 1e4)
    }
    /// Returns the fraction, from 0 to 1.
    pub fn fraction(self) -> f64 {
        self.0
    }
}

impl Eq for Ratio {}

#[allow(clippy::derive_ord_xor_partial_ord)]
impl Ord for Ratio {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.0.total_cmp(&other.0) // never NaN: `new` and `from_str` reject it
    }
}

impl FromStr for Ratio {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let text = s.trim();
        let percent = text.strip_suffix('%');
        let number = percent.unwrap_or(text).trim_end().parse::<f64>();
        match (number, percent) {
            (Ok(n), Some(_)) if (0.0..=100.0).contains(&n) => Ok(Ratio(n / 100.0)),
            (Ok(n), None) if (0.0..1.0).contains(&n) => Ok(Ratio(n)),
            (Ok(1.0), None) => invalid("a percentage, `1%` or `100%`", s),
            (Ok(n), None) if (1.0..=100.0).contains(&n) => {
                invalid(format!("a percentage such as `{text}%`, or a fraction below 1"), s)
            }
            _ => invalid(RATIO, s),
        }
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let percent = (self.0 * 100.0 * 1e6).round() / 1e6;
        write!(f, "{percent}%")
    }
}

as_text!(Ratio, "Percentage", {
    let percent = format!("({}|{})\\s*%", notation::up_to(100, 1), notation::ZERO);
    let limits = json!({ "minimum": 0, "exclusiveMaximum": 1 });
    notation::schema(RATIO, &format!("{percent}|0*\\.[0-9]+|0+\\.?"), Some(limits))
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_round_trip() {
        assert_eq!("1m 30s".parse::<Span>().unwrap().to_string(), "1m 30s");
        assert_eq!("5s..15s".parse::<SpanRange>().unwrap().to_string(), "5s..15s");
        assert_eq!("99.9%".parse::<Ratio>().unwrap().to_string(), "99.9%");
        assert_eq!("30/m".parse::<Rate>().unwrap().to_string(), "0.5/s");
        assert_eq!("10mbit".parse::<Bandwidth>().unwrap().to_string(), "10mbit");
    }

    #[test]
    fn percentages_may_be_fractions_unless_they_could_mean_two_things() {
        for text in ["99%", "99 %", " 99.0% ", "0.99"] {
            assert_eq!(text.parse::<Ratio>().unwrap().to_string(), "99%", "{text}");
        }
        let why = |text: &str| text.parse::<Ratio>().unwrap_err().to_string();
        assert_eq!(why("1"), "expected a percentage, `1%` or `100%`, found `1`");
        assert!(why("99").contains("`99%`"), "{}", why("99"));
    }

    #[test]
    fn rounded_ratio_is_100_percent_only_if_full() {
        let rounded = |fraction| Ratio::new(fraction).rounded().to_string();
        assert_eq!(rounded(0.97560976), "97.56%");
        assert_eq!(rounded(0.999999), "99.99%");
        assert_eq!(rounded(1.0), "100%");
        assert_eq!(rounded(0.29), "29%");
    }

    #[test]
    fn out_of_range_quantities_are_rejected_with_an_example() {
        for text in ["5 parsecs", "", "-1s", "9999d"] {
            assert!(text.parse::<Span>().unwrap_err().to_string().contains("such as"), "{text}");
        }
        assert!("15s..5s".parse::<SpanRange>().is_err());
        assert!("101%".parse::<Ratio>().is_err());
        assert!("NaN%".parse::<Ratio>().is_err());
        assert!("0/s".parse::<Rate>().is_err());
        assert!("0mbit".parse::<Bandwidth>().is_err());
    }
}
