//! Rates of operations (`500/s`) and of bits (`10mbit`).

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;

use super::{ParseError, invalid, notation};

/// A rate of operations (`500/s`, `30/min`, `200 rps`), stored per second: above 0, at most 1,000,000.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate(f64);

const RATE: &str = "a rate above 0 and at most 1000000/s, such as 500/s or 30/m";
const RATE_MAX: u32 = 1_000_000;

/// The intervals of a rate, in seconds.
const INTERVALS: [(&[&str], u32); 3] =
    [(&["s", "sec", "second"], 1), (&["m", "min", "minute"], 60), (&["h", "hr", "hour"], 3600)];
/// What a rate may count: `200 requests/s`.
const COUNTED: &[&str] = &["operations", "ops", "op", "requests", "request", "reqs", "req"];
/// Units that include the second: `200 rps`.
const PER_SECOND: &[&str] = &["rps", "qps", "tps"];

impl Rate {
    /// One operation per second.
    pub const ONE: Rate = Rate(1.0);

    /// Creates a rate of `n` operations per second. Returns `None` if `n` is out of range.
    pub fn per_second_of(n: f64) -> Option<Self> {
        (n > 0.0 && n <= f64::from(RATE_MAX)).then_some(Rate(n))
    }
    /// Returns the operations per second.
    pub fn per_second(self) -> f64 {
        self.0
    }
    /// Returns the time between the scheduled starts of two operations.
    pub fn interval(self) -> Duration {
        Duration::from_secs_f64(1.0 / self.0)
    }

    fn parse(text: &str) -> Option<Rate> {
        let text = text.trim().to_lowercase();
        let per = text.split_once('/').or_else(|| text.split_once(" per "));
        let (number, seconds) = match per {
            Some((number, interval)) => {
                let number = number.trim_end();
                let interval = interval.trim();
                let counted = COUNTED.iter().find_map(|name| number.strip_suffix(name));
                let (_, seconds) = INTERVALS.iter().find(|(names, _)| names.contains(&interval))?;
                (counted.unwrap_or(number), *seconds)
            }
            None => {
                let unit = PER_SECOND.iter().find_map(|name| text.strip_suffix(name));
                (unit.unwrap_or(&text), 1)
            }
        };
        Rate::per_second_of(number.trim().parse::<f64>().ok()? / f64::from(seconds))
    }
}

impl FromStr for Rate {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        Rate::parse(s).map_or_else(|| invalid(RATE, s), Ok)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}/s", (self.0 * 1e6).round() / 1e6)
    }
}

static RATE_PATTERN: LazyLock<String> = LazyLock::new(|| {
    let up_to = |seconds: u32| notation::up_to(u128::from(RATE_MAX) * u128::from(seconds), 1);
    let counted = notation::any_case_of(COUNTED);
    let per = notation::any_case_of(&["per"]);
    let mut all = vec![format!("{}\\s*{}?", up_to(1), notation::any_case_of(PER_SECOND))];
    all.extend(INTERVALS.iter().map(|(names, seconds)| {
        let number = up_to(*seconds);
        let interval = notation::any_case_of(names);
        format!("{number}\\s*{counted}?\\s*(/| {per} )\\s*{interval}")
    }));
    all.join("|")
});

/// A bandwidth in bits per second, in the notation of `tc` (`10mbit`, `512kbit`, `1gbit`, `9600bit`); at least 1
/// bit/s.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bandwidth(u64);

const BANDWIDTH: &str = "a bandwidth above 0 such as 10mbit, 512kbit or 1gbit";
const BANDWIDTH_MAX: u64 = 1_000_000_000_000_000;
const BITS: [(&str, u64); 4] =
    [("bit", 1), ("kbit", 1_000), ("mbit", 1_000_000), ("gbit", 1_000_000_000)];
/// Allowed after a unit, although a bandwidth is always per second.
pub(super) const EACH_SECOND: &[&str] = &["/second", "/sec", "/s"];

impl Bandwidth {
    /// Creates a bandwidth of `bits` per second, at least 1.
    pub fn bits(bits: u64) -> Self {
        Bandwidth(bits.max(1))
    }
    /// Returns the bits per second.
    pub fn bits_per_second(self) -> u64 {
        self.0
    }
}

impl FromStr for Bandwidth {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let text = s.trim().to_lowercase();
        let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
        let number = number.trim();
        let Ok(n) = number.parse::<f64>() else { return invalid(BANDWIDTH, s) };
        let name = EACH_SECOND.iter().find_map(|each| unit.strip_suffix(each)).unwrap_or(unit);
        let factor = BITS.iter().find(|(known, _)| *known == name.trim_end());
        let bits = factor.map(|(_, factor)| n * *factor as f64);
        match (bits, unit) {
            (Some(bits), _) if bits > 0.0 && bits <= BANDWIDTH_MAX as f64 => {
                Ok(Bandwidth::bits(bits as u64))
            }
            (None, "") => invalid(format!("a bandwidth, `{number}kbit` or `{number}mbit`"), s),
            // `tc` reads `mbps` as megabytes, most others as megabits.
            (None, _) => match unit.strip_suffix("bps").or_else(|| name.strip_suffix('b')) {
                Some(prefix @ ("" | "k" | "m" | "g")) => {
                    let bits = format!("`{number}{prefix}bit`");
                    invalid(format!("bits per second, {bits}, or 8 times as many for bytes"), s)
                }
                _ => invalid(BANDWIDTH, s),
            },
            _ => invalid(BANDWIDTH, s),
        }
    }
}

impl fmt::Display for Bandwidth {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let b = self.0;
        match b {
            _ if b.is_multiple_of(1_000_000_000) => write!(f, "{}gbit", b / 1_000_000_000),
            _ if b.is_multiple_of(1_000_000) => write!(f, "{}mbit", b / 1_000_000),
            _ if b.is_multiple_of(1_000) => write!(f, "{}kbit", b / 1_000),
            _ => write!(f, "{b}bit"),
        }
    }
}

static BANDWIDTH_PATTERN: LazyLock<String> = LazyLock::new(|| {
    let each = notation::any_case_of(EACH_SECOND);
    let units = BITS.iter().map(|(name, factor)| {
        let number = notation::up_to(BANDWIDTH_MAX.into(), u128::from(*factor));
        format!("{number}\\s*{}\\s*{each}?", notation::any_case_of(&[name]))
    });
    units.collect::<Vec<_>>().join("|")
});

as_text!(Rate, "Rate", {
    let limits = json!({ "exclusiveMinimum": 0, "maximum": RATE_MAX });
    notation::schema(RATE, &RATE_PATTERN, Some(limits))
});
as_text!(Bandwidth, "Bandwidth", notation::schema(BANDWIDTH, &BANDWIDTH_PATTERN, None));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_read_in_all_usual_spellings() {
        for text in [
            "200",
            "200/s",
            "200/sec",
            "200 rps",
            "200 RPS",
            "200 / Second",
            "12000/min",
            "12000/m",
            "720000/h",
            "200 ops/s",
            "200 requests per second",
            "2e2/s",
        ] {
            assert_eq!(text.parse::<Rate>().unwrap().to_string(), "200/s", "{text}");
        }
        for text in ["", "0", "0/s", "-1/s", "1000001", "200 ops", "200/5s", "200/", "nan", "/s"] {
            let error = text.parse::<Rate>().unwrap_err().to_string();
            assert!(error.contains("such as 500/s"), "{text}: {error}");
        }
    }

    #[test]
    fn bandwidths_are_read_unless_the_unit_may_mean_bytes() {
        for text in ["40kbit", "40 Kbit", "40 kbit/s", "0.04 Mbit/sec", "40000bit"] {
            assert_eq!(text.parse::<Bandwidth>().unwrap().to_string(), "40kbit", "{text}");
        }
        let why = |text: &str| text.parse::<Bandwidth>().unwrap_err().to_string();
        assert_eq!(why("40"), "expected a bandwidth, `40kbit` or `40mbit`, found `40`");
        for text in ["10mbps", "10 Mb/s", "10MB", "10 Mbps"] {
            assert!(why(text).contains("`10mbit`, or 8 times"), "{}", why(text));
        }
        for text in ["0mbit", "mbit", "10 parsecs", "-1mbit", ""] {
            assert!(why(text).contains("such as 10mbit"), "{text}: {}", why(text));
        }
    }
}
