//! The HTTP status codes that count as success: `201`, `2xx`, `200-399`, or a list of these.

use std::borrow::Cow;
use std::fmt;
use std::ops::RangeInclusive;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

const EXPECTED: &str = "a status, such as `200`, a range, such as `2xx` or `200-399`, or a list";

/// Inclusive ranges of HTTP status codes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusCodes(pub Vec<RangeInclusive<u16>>);

impl Default for StatusCodes {
    /// The successful status codes of RFC 9110.
    fn default() -> StatusCodes {
        StatusCodes(vec![200..=299])
    }
}

/// Parses `200`, `2xx` or `200-399`.
fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let text = text.trim();
    let class = text.strip_suffix("xx").or_else(|| text.strip_suffix("XX"));
    let (first, last) = match class {
        Some(class) => (format!("{class}00"), format!("{class}99")),
        None => {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            (first.trim().to_string(), last.trim().to_string())
        }
    };
    let first = first.parse::<u16>().ok()?;
    let last = last.parse::<u16>().ok()?;
    (100 <= first && first <= last && last <= 599).then_some(first..=last)
}

impl Serialize for StatusCodes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer
            .collect_seq(self.0.iter().map(|range| format!("{}-{}", range.start(), range.end())))
    }
}

impl<'de> Deserialize<'de> for StatusCodes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StatusCodes, D::Error> {
        deserializer.deserialize_any(StatusVisitor)
    }
}

struct StatusVisitor;

impl<'de> Visitor<'de> for StatusVisitor {
    type Value = StatusCodes;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(EXPECTED)
    }
    fn visit_u64<E: Error>(self, status: u64) -> Result<StatusCodes, E> {
        self.visit_str(&status.to_string())
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<StatusCodes, E> {
        let invalid = || E::custom(format!("invalid HTTP status `{text}`: expected {EXPECTED}"));
        range(text).map(|range| StatusCodes(vec![range])).ok_or_else(invalid)
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<StatusCodes, A::Error> {
        let mut all = vec![];
        while let Some(StatusCodes(ranges)) = items.next_element()? {
            all.extend(ranges);
        }
        if all.is_empty() {
            Err(A::Error::custom(format!("expected {EXPECTED}, found an empty list")))
        } else {
            Ok(StatusCodes(all))
        }
    }
}

impl JsonSchema for StatusCodes {
    fn schema_name() -> Cow<'static, str> {
        "StatusCodes".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let one = json_schema!({"type": "integer", "minimum": 100, "maximum": 599});
        let range = json_schema!({
            "type": "string",
            "pattern": "^ *([1-5](xx|XX)|[1-5][0-9][0-9] *(- *[1-5][0-9][0-9])?) *$"
        });
        let list = json_schema!({
            "type": "array",
            "minItems": 1,
            "items": {"anyOf": [one, range]}
        });
        json_schema!({
            "description": "An HTTP status, such as `200`, a range, such as `2xx` or `200-399`, \
                or a list of them.",
            "anyOf": [one, range, list]
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_status_codes_are_accepted() {
        let read = |yaml: &str| serde_yaml::from_str::<StatusCodes>(yaml).map(|codes| codes.0);
        assert_eq!(read("204").unwrap(), [204..=204]);
        assert_eq!(read("200 - 399").unwrap(), [200..=399]);
        assert_eq!(read("2xx").unwrap(), [200..=299]);
        assert_eq!(read("[201, 3XX, 404-410]").unwrap(), [201..=201, 300..=399, 404..=410]);
        for invalid in ["399-200", "99", "6xx", "xx", "200-", "600", "[200, no]", "[]", "{a: 1}"] {
            let error = read(invalid).unwrap_err().to_string();
            assert!(error.contains("a status, such as `200`"), "{invalid}: {error}");
        }
    }
}
