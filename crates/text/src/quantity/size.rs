//! Amounts of memory, disk space and processors: `256MiB`, `1MiB/s`, `0.5`.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::rate::EACH_SECOND;
use super::{ParseError, invalid, notation};

/// An amount of memory or disk space in bytes (`64MiB`, `1GB`, `512KiB`, `100B`): above 0, at most 1 PiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(u64);

const BYTES: &str = "an amount of bytes above 0 with its unit, such as 256MiB, 1GB or 512KiB";
const BYTES_MAX: u64 = 1 << 50;
/// Sorted by size, largest first: an amount is printed in the first unit that divides it.
const UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("TB", 1_000_000_000_000),
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    ("B", 1),
];

impl Bytes {
    /// Creates an amount of `n` mebibytes, at least 1 byte.
    pub const fn mebibytes(n: u64) -> Self {
        Bytes(if n == 0 { 1 } else { n << 20 })
    }
    /// Creates an amount of `count` bytes, at least 1.
    pub fn of(count: u64) -> Self {
        Bytes(count.max(1))
    }
    /// Returns the number of bytes.
    pub fn count(self) -> u64 {
        self.0
    }
}

/// The names of a unit in lower case: `mib` and, as in Kubernetes, `mi`.
fn names(unit: &str) -> Vec<String> {
    let name = unit.to_lowercase();
    match name.strip_suffix('b') {
        Some("") => vec!["b".into(), "byte".into(), "bytes".into()],
        Some(short) if short.ends_with('i') => vec![short.into(), name],
        _ => vec![name],
    }
}

/// Parses a number with a unit into bytes.
fn amount(text: &str, expected: &'static str) -> Result<u64, ParseError> {
    let lower = text.trim().to_lowercase();
    let (number, unit) = lower.split_at(lower.find(char::is_alphabetic).unwrap_or(lower.len()));
    let number = number.trim();
    let Ok(n) = number.parse::<f64>() else { return invalid(expected, text) };
    let known = UNITS.iter().find(|(name, _)| names(name).iter().any(|name| name == unit));
    match (known, unit) {
        (Some((_, factor)), _) => match n * *factor as f64 {
            bytes if bytes > 0.0 && bytes <= BYTES_MAX as f64 => Ok((bytes as u64).max(1)),
            _ => invalid(expected, text),
        },
        // `512M` is 512 MiB in Docker, and 512 MB in Kubernetes.
        (None, "k" | "m" | "g" | "t") => {
            let unit = unit.to_uppercase();
            invalid(format!("an amount of bytes, `{number}{unit}B` or `{number}{unit}iB`"), text)
        }
        (None, "") if n > 0.0 => {
            invalid(format!("an amount with its unit, `{number}B` or `{number}MiB`"), text)
        }
        _ => invalid(expected, text),
    }
}

static BYTES_PATTERN: LazyLock<String> = LazyLock::new(|| {
    let units = UNITS.iter().map(|(name, factor)| {
        let names = names(name);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        format!(
            "{}\\s*{}",
            notation::up_to(BYTES_MAX.into(), u128::from(*factor)),
            notation::any_case_of(&names)
        )
    });
    units.collect::<Vec<_>>().join("|")
});

impl FromStr for Bytes {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        amount(s, BYTES).map(Bytes)
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let whole = UNITS.iter().find(|(_, factor)| self.0.is_multiple_of(*factor));
        let (unit, factor) = whole.copied().unwrap_or(("B", 1));
        write!(f, "{}{unit}", self.0 / factor)
    }
}

/// Bytes per second (`1MiB/s`): above 0, at most 1 PiB/s.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Throughput(Bytes);

const THROUGHPUT: &str = "bytes a second above 0, such as 1MiB/s or 500kB/s";

impl Throughput {
    /// Returns the bytes per second.
    pub fn bytes_per_second(self) -> u64 {
        self.0.count()
    }
}

impl FromStr for Throughput {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        let text = s.trim().to_lowercase();
        match EACH_SECOND.iter().find_map(|each| text.strip_suffix(each)) {
            Some(bytes) => amount(bytes, THROUGHPUT)
                .map(|bytes| Throughput(Bytes(bytes)))
                .map_err(|error| ParseError { found: s.to_string(), ..error }),
            None => invalid(THROUGHPUT, s),
        }
    }
}

impl fmt::Display for Throughput {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}/s", self.0)
    }
}

/// A number of processors (`0.5`, `2`), stored in thousandths: from 0.01, the minimum that Linux allows, to 1024.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cpus(u32);

const CPUS: &str = "an amount of processors from 0.01 to 1024, such as 0.5 or 2";

impl Cpus {
    /// Returns thousandths of a processor.
    pub fn thousandths(self) -> u32 {
        self.0
    }
}

impl FromStr for Cpus {
    type Err = ParseError;
    fn from_str(s: &str) -> Result<Self, ParseError> {
        match s.trim().parse::<f64>() {
            Ok(n) if (0.01..=1024.0).contains(&n) => Ok(Cpus((n * 1000.0).round() as u32)),
            _ => invalid(CPUS, s),
        }
    }
}

impl fmt::Display for Cpus {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}", f64::from(self.0) / 1000.0)
    }
}

as_text!(Bytes, "Bytes", notation::schema(BYTES, &BYTES_PATTERN, None));
as_text!(Throughput, "BytesPerSecond", {
    let pattern = format!("({})\\s*{}", *BYTES_PATTERN, notation::any_case_of(EACH_SECOND));
    notation::schema(THROUGHPUT, &pattern, None)
});

impl Serialize for Cpus {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_f64(f64::from(self.0) / 1000.0)
    }
}

impl<'de> Deserialize<'de> for Cpus {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let number = f64::deserialize(d)?;
        number.to_string().parse().map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for Cpus {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Cpus".into()
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "number", "minimum": 0.01, "maximum": 1024, "description": CPUS,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_round_trip() {
        for text in ["256MiB", "1GB", "1536B", "3KiB", "5kB", "2TiB"] {
            let bytes = text.parse::<Bytes>().unwrap();
            assert_eq!(bytes.to_string().parse::<Bytes>().unwrap(), bytes, "{text}");
        }
        assert_eq!("1.5 GiB".parse::<Bytes>().unwrap().to_string(), "1536MiB");
        assert_eq!("1MiB/s".parse::<Throughput>().unwrap().to_string(), "1MiB/s");
        for text in ["10 MB", "10mb", "10000kB", "10000 KB", "0.01 GB", "10000000 bytes"] {
            assert_eq!(text.parse::<Bytes>().unwrap().to_string(), "10MB", "{text}");
        }
        assert_eq!("512Mi".parse::<Bytes>().unwrap(), Bytes::mebibytes(512));
        assert_eq!("1 MB/sec".parse::<Throughput>().unwrap().to_string(), "1MB/s");
        assert_eq!("0.25".parse::<Cpus>().unwrap().to_string(), "0.25");
        assert_eq!(serde_json::to_string(&"2".parse::<Cpus>().unwrap()).unwrap(), "2.0");
    }

    #[test]
    fn invalid_sizes_are_rejected_with_an_example() {
        let why = |text: &str| text.parse::<Bytes>().unwrap_err().to_string();
        assert_eq!(why("512M"), "expected an amount of bytes, `512MB` or `512MiB`, found `512M`");
        assert_eq!(why("256"), "expected an amount with its unit, `256B` or `256MiB`, found `256`");
        for text in ["0B", "0", "-1MiB", "1 PB", "9999999TiB", "MiB", "NaNMB", ""] {
            assert!(text.parse::<Bytes>().unwrap_err().to_string().contains("such as"), "{text}");
        }
        assert!("1MiB".parse::<Throughput>().is_err() && "0B/s".parse::<Throughput>().is_err());
        assert!("0".parse::<Cpus>().is_err() && "1025".parse::<Cpus>().is_err());
    }
}
