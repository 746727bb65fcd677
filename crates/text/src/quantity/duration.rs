//! Durations: `500ms`, `1.5h`, `1m 30s`, and ranges of them: `5s..15s`.
//!
//! humantime only formats them. Its parser reads `1 5s` as 15 s, and refuses `.5s`, `2H` and `10 Seconds`, which
//! scenarios may have.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ParseError, invalid, notation};

/// The names of the units, with their length in nanoseconds.
const UNITS: [(&[&str], u64); 10] = [
    (&["ns", "nsec", "nanos", "nanosecond", "nanoseconds"], 1),
    (&["us", "µs", "μs", "usec", "micros", "microsecond", "microseconds"], 1_000),
    (&["ms", "msec", "millis", "millisecond", "milliseconds"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND),
    (&["h", "hr", "hrs", "hour", "hours"], 3600 * SECOND),
    (&["d", "day", "days"], 86_400 * SECOND),
    (&["w", "wk", "wks", "week", "weeks"], 7 * 86_400 * SECOND),
    (&["M", "month", "months"], 2_630_016 * SECOND),
    (&["y", "yr", "yrs", "year", "years"], 31_557_600 * SECOND),
];
const SECOND: u64 = 1_000_000_000;

/// Parses a sum of numbers with their units, such as `1m 30s`, `1.5h` or `0`. Units ignore letter case, except that
/// `M` is a month and `m` a minute. Parts below a nanosecond are cut off.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    if is_number(rest) && rest.bytes().all(|byte| matches!(byte, b'0' | b'.')) {
        return Some(Duration::ZERO);
    }
    let mut total = 0_u128;
    while !rest.is_empty() {
        let (number, after) = split(rest, |c| c.is_ascii_digit() || c == '.');
        let (name, after) = split(after.trim_start(), char::is_alphabetic);
        total = total.checked_add(amount(number, unit(name)?)?)?;
        rest = after.trim_start();
    }
    let seconds = total / u128::from(SECOND);
    let nanoseconds = total % u128::from(SECOND);
    let parsed = Duration::new(u64::try_from(seconds).ok()?, u32::try_from(nanoseconds).ok()?);
    (!text.trim().is_empty()).then_some(parsed)
}

/// Splits a text before the first character that does not fit.
fn split(text: &str, fits: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !fits(c)).unwrap_or(text.len()))
}

fn unit(name: &str) -> Option<u64> {
    let known = |name: &str| UNITS.iter().find(|(names, _)| names.contains(&name));
    let (_, length) = known(name).or_else(|| known(&name.to_lowercase()))?;
    Some(*length)
}

/// Whether this is a decimal number without a sign or an exponent.
pub(super) fn is_number(text: &str) -> bool {
    text.parse::<f64>().is_ok() && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
}

/// The product of a decimal number and the length of a unit, without rounding errors.
fn amount(number: &str, unit: u64) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = [whole, fraction].concat().parse().ok()?;
    let parts = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some(digits.checked_mul(u128::from(unit))? / parts)
}

/// A regular expression for what [`parse_duration`] accepts, up to `max`. Only the sum of several parts can exceed it.
pub fn duration_pattern(max: Duration) -> String {
    let names = |names: &[&str]| match names {
        [exact @ ("m" | "M"), names @ ..] => format!("({exact}|{})", notation::any_case_of(names)),
        names => notation::any_case_of(names),
    };
    let part = |(spellings, unit): &(&[&str], u64)| {
        format!(
            "({}|{})\\s*{}",
            notation::up_to(max.as_nanos(), (*unit).into()),
            notation::ZERO,
            names(spellings)
        )
    };
    let parts: Vec<String> = UNITS.iter().map(part).collect();
    format!("(({})\\s*)+|{}", parts.join("|"), notation::ZERO)
}

/// A duration (`1s`, `250ms`, `1m 30s`, `1.5h`), from 0 to 24 hours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Span(pub Duration);

const SPAN: &str = "a duration with its unit, at most 24h, such as 500ms, 15s or 2m";
const SPAN_MAX: Duration = Duration::from_secs(24 * 3600);

impl Span {
    /// Creates a duration from milliseconds.
    pub const fn millis(ms: u64) -> Self {
        Span(Duration::from_millis(ms))
    }
    /// Creates a duration from seconds.
    pub const fn secs(s: u64) -> Self {
        Span(Duration::from_secs(s))
    }
}

impl FromStr for Span {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let text = s.trim();
        match parse_duration(text) {
            Some(duration) if duration <= SPAN_MAX => Ok(Span(duration)),
            Some(_) if text.contains('M') && !text.contains('m') => {
                let minutes = text.replace('M', "m");
                invalid(format!("a duration of at most 24h, `{minutes}` (`M` is a month)"), s)
            }
            None if is_number(text) => {
                invalid(format!("a duration with its unit, `{text}s` or `{text}ms`"), s)
            }
            _ => invalid(SPAN, s),
        }
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}", humantime::format_duration(self.0))
    }
}

/// A duration, or a range from which the plan picks a random duration (`5s`, `5s..15s`; both ends are included).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanRange {
    /// The minimum duration.
    pub low: Span,
    /// The maximum duration; never below `low`.
    pub high: Span,
}

const RANGE: &str =
    "a duration such as 5s, or a range from the shorter to the longer, such as 5s..15s";

impl FromStr for SpanRange {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let (low, high) = s.split_once("..").unwrap_or((s, s));
        match (low.parse::<Span>(), high.parse::<Span>()) {
            (Ok(low), Ok(high)) if low <= high => Ok(SpanRange { low, high }),
            (Err(error), _) | (_, Err(error)) if matches!(error.expected, Cow::Owned(_)) => {
                Err(error) // it names the right spelling
            }
            _ => invalid(RANGE, s),
        }
    }
}

impl fmt::Display for SpanRange {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        if self.low == self.high {
            write!(f, "{}", self.low)
        } else {
            write!(f, "{}..{}", self.low, self.high)
        }
    }
}

static ONE: LazyLock<String> = LazyLock::new(|| duration_pattern(SPAN_MAX));

/// Without a unit, only 0 has a clear meaning.
fn only_zero() -> Option<serde_json::Value> {
    Some(serde_json::json!({ "minimum": 0, "maximum": 0 }))
}

as_text!(Span, "Duration", notation::schema(SPAN, &ONE, only_zero()));
as_text!(
    SpanRange,
    "DurationOrRange",
    notation::schema(RANGE, &format!("({0})(\\s*\\.\\.\\s*({0}))?", *ONE), only_zero())
);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_are_read_in_all_usual_spellings() {
        for (text, expected) in [
            ("5s", "5s"),
            ("5sec", "5s"),
            ("5 Seconds", "5s"),
            ("1.5h", "1h 30m"),
            ("0.3333h", "19m 59s 880ms"),
            ("1m30s", "1m 30s"),
            ("1 M 30 S", "none"),
            ("2MIN", "2m"),
            (".5s", "500ms"),
            ("250 µs", "250us"),
            ("0", "0s"),
            ("24h", "1day"),
            ("1 5s", "none"),
            ("1s 5", "none"),
        ] {
            let parsed = text.parse::<Span>().map_or("none".into(), |span| span.to_string());
            assert_eq!(parsed, expected, "{text}");
        }
        assert_eq!("5s..15s".parse::<SpanRange>().unwrap().to_string(), "5s..15s");
    }

    #[test]
    fn number_without_unit_is_rejected_with_both_spellings() {
        let expected = "expected a duration with its unit, `5s` or `5ms`, found `5`";
        assert_eq!("5".parse::<Span>().unwrap_err().to_string(), expected);
        assert_eq!("5..9s".parse::<SpanRange>().unwrap_err().to_string(), expected);
        let month = "expected a duration of at most 24h, `5m` (`M` is a month), found `5M`";
        assert_eq!("5M".parse::<Span>().unwrap_err().to_string(), month);
        assert_eq!("5M".parse::<SpanRange>().unwrap_err().to_string(), month);
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// Scenarios used to be read by humantime. Only its `1 5s` for 15 s is an error now.
        #[test]
        fn durations_have_the_same_value_as_in_humantime(
            text in r"( ?[0-9]{1,4}(\.[0-9]{1,3})? ?(ns|us|msec|ms|s|sec|m|min|M|h|hours|d|w|months|y)){1,3}",
        ) {
            if let Ok(known) = humantime::parse_duration(&text) {
                prop_assert_eq!(parse_duration(&text), Some(known));
            }
        }
    }
}
