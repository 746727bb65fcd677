//! Limits for figures of any kind: `3`, `1%`, `250ms`.

use std::fmt;

use schemars::JsonSchema;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Ratio, Span};

/// A limit for a measured figure: a number, a percentage, or a duration. A figure is compared with the number of a
/// percentage as a fraction (`1%` is 0.01), and with that of a duration in seconds, as Prometheus does.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Level {
    /// A plain number.
    Number(f64),
    /// A fraction, written as a percentage.
    Fraction(f64),
    /// A number of seconds, written as a duration.
    Seconds(f64),
}

const LEVEL: &str = "a number, a percentage or a duration, such as 3, 1% or 250ms";

impl Level {
    /// The figure that stands for infinity in a record.
    pub const INFINITY: f64 = 1e308;

    /// Returns the number to compare figures with.
    pub fn value(self) -> f64 {
        match self {
            Level::Number(value) | Level::Fraction(value) | Level::Seconds(value) => value,
        }
    }

    /// Formats a figure in the unit of this limit.
    pub fn show(self, figure: f64) -> String {
        let short = |value: f64| {
            // Four significant digits.
            let digits = 3 - value.abs().max(1e-9).log10().floor().clamp(-9.0, 9.0) as i32;
            let scale = 10f64.powi(digits.max(0));
            (value * scale).round() / scale
        };
        match self {
            _ if figure >= Level::INFINITY => "infinity".into(),
            _ if figure <= -Level::INFINITY => "-infinity".into(),
            Level::Number(_) => short(figure).to_string(),
            Level::Fraction(_) => format!("{}%", short(figure * 100.0)),
            Level::Seconds(_) if figure.abs() < 1.0 => format!("{} ms", short(figure * 1e3)),
            Level::Seconds(_) => format!("{} s", short(figure)),
        }
    }

    fn parse(text: &str) -> Option<Level> {
        if let Ok(number) = text.trim().parse::<f64>() {
            return number.is_finite().then_some(Level::Number(number));
        }
        if let Some(number) = text.trim().strip_suffix('%') {
            let number: f64 = number.trim().parse().ok()?;
            return number.is_finite().then_some(Level::Fraction(number / 100.0));
        }
        text.parse::<Span>().ok().map(|span| Level::Seconds(span.0.as_secs_f64()))
    }
}

impl From<Ratio> for Level {
    fn from(ratio: Ratio) -> Level {
        Level::Fraction(ratio.fraction())
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Level::Number(value) => write!(f, "{value}"),
            Level::Fraction(value) => write!(f, "{}%", (value * 1e8).round() / 1e6),
            Level::Seconds(value) => {
                let nanos = std::time::Duration::from_secs_f64(value.clamp(0.0, 1e9));
                write!(f, "{}", Span(nanos))
            }
        }
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        match self {
            Level::Number(value) => s.serialize_f64(*value),
            _ => s.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct LevelVisitor;
        impl Visitor<'_> for LevelVisitor {
            type Value = Level;
            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str(LEVEL)
            }
            fn visit_i64<E: Error>(self, value: i64) -> Result<Level, E> {
                Ok(Level::Number(value as f64))
            }
            fn visit_u64<E: Error>(self, value: u64) -> Result<Level, E> {
                Ok(Level::Number(value as f64))
            }
            fn visit_f64<E: Error>(self, value: f64) -> Result<Level, E> {
                if value.is_finite() {
                    Ok(Level::Number(value))
                } else {
                    Err(E::custom(format!("expected {LEVEL}, found `{value}`")))
                }
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Level, E> {
                let invalid = || E::custom(format!("expected {LEVEL}, found `{text}`"));
                Level::parse(text).ok_or_else(invalid)
            }
        }
        d.deserialize_any(LevelVisitor)
    }
}

impl JsonSchema for Level {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Limit".into()
    }
    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let duration = generator.subschema_for::<Span>();
        schemars::json_schema!({
            "description": LEVEL,
            "anyOf": [
                { "type": "number" },
                { "type": "string", "pattern": r"^\s*-?\d+(\.\d+)?\s*%?\s*$" },
                duration,
            ],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_a_number_a_percentage_or_a_duration() {
        let read = |json: &str| serde_json::from_str::<Level>(json);
        assert_eq!(read("3").unwrap(), Level::Number(3.0));
        assert_eq!(read("\"0.5 %\"").unwrap(), Level::Fraction(0.005));
        assert_eq!(read("\"250ms\"").unwrap(), Level::Seconds(0.25));
        for invalid in ["\"many\"", "\"NaN\"", "\"inf%\"", "\"\"", "true"] {
            assert!(read(invalid).unwrap_err().to_string().contains("such as"), "{invalid}");
        }
        for json in ["3.0", "\"0.5%\"", "\"250ms\""] {
            assert_eq!(serde_json::to_string(&read(json).unwrap()).unwrap(), json);
        }
    }

    #[test]
    fn figures_are_shown_in_the_unit_of_the_limit() {
        assert_eq!(Level::Fraction(0.01).show(0.034_567), "3.457%");
        assert_eq!(Level::Seconds(1.0).show(0.25), "250 ms");
        assert_eq!(Level::Seconds(1.0).show(12.5), "12.5 s");
        assert_eq!(Level::Number(3.0).show(2.0), "2");
        assert_eq!(Level::Number(3.0).show(123_456.0), "123456");
    }
}
