//! DNS faults of a node, by the name that is looked up.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

pub use crate::error::InvalidPattern;

/// DNS faults. Names that match no pattern resolve normally.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// The fault for each name pattern. If a name matches several patterns, the strongest fault applies.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<NamePattern, Resolution>,
}

/// A fault of a DNS lookup, from the weakest to the strongest.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Resolution {
    /// The name resolves to this address only. Of two addresses, the higher one counts as stronger.
    Wrong(IpAddr),
    /// The resolver says that the name does not exist (NXDOMAIN).
    NotFound,
    /// The resolver returns an error (SERVFAIL).
    Error,
    /// The resolver does not answer.
    Silence,
}

impl Dns {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        self.names.is_empty()
    }

    /// Combines the faults of both sides. For each pattern, the stronger one applies.
    #[must_use]
    pub fn join(mut self, other: Dns) -> Dns {
        for (pattern, resolution) in other.names {
            let existing = self.names.entry(pattern).or_insert(resolution);
            *existing = resolution.max(*existing);
        }
        self
    }

    /// Returns the fault for this name. The name is case-insensitive and must not end with a dot.
    pub fn resolution(&self, name: &str) -> Option<Resolution> {
        let matching = self.names.iter().filter(|(pattern, _)| pattern.matches(name));
        matching.map(|(_, resolution)| *resolution).max()
    }
}

/// A pattern for DNS names: all names (`*`), all names below a domain (`*.example.com`), or a single name
/// (`db.example.com`).
///
/// Invariant: lower case, without a dot at the end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NamePattern(String);

/// The syntax that [`NamePattern`] accepts, for the schema.
const PATTERN: &str = concat!(
    r"^(\*|(\*\.)?[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?",
    r"(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*)$"
);
/// Maximum length of a label (RFC 1035, section 2.3.4).
const LABEL_MAX: usize = 63;
/// Maximum length of a name as text: 255 bytes in the encoding of the same section.
const NAME_MAX: usize = 253;

impl NamePattern {
    /// Returns the pattern that matches every name.
    pub fn all() -> NamePattern {
        NamePattern("*".into())
    }

    /// Returns the pattern as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if the pattern matches a name, which must not end with a dot.
    pub fn matches(&self, name: &str) -> bool {
        let name = name.as_bytes();
        let pattern = self.0.as_bytes();
        match pattern.strip_prefix(b"*") {
            Some(suffix) => {
                let end = name.len().checked_sub(suffix.len()).and_then(|at| name.get(at..));
                // `*.example.com` does not match `example.com` itself.
                end.is_some_and(|end| end.eq_ignore_ascii_case(suffix))
                    && (suffix.is_empty() || name.len() > suffix.len())
            }
            None => name.eq_ignore_ascii_case(pattern),
        }
    }
}

impl FromStr for NamePattern {
    type Err = InvalidPattern;

    fn from_str(text: &str) -> Result<NamePattern, InvalidPattern> {
        let name = text.strip_prefix("*.").unwrap_or(text);
        let is_name = name.len() <= NAME_MAX && name.split('.').all(is_label);
        if text == "*" || is_name {
            Ok(NamePattern(text.into()))
        } else {
            Err(InvalidPattern(text.into()))
        }
    }
}

/// Returns true if the text is a valid label of a host or service name (`_tcp`).
fn is_label(label: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    let has_outer_hyphen = label.starts_with('-') || label.ends_with('-');
    (1..=LABEL_MAX).contains(&label.len()) && label.chars().all(is_allowed) && !has_outer_hyphen
}

impl TryFrom<String> for NamePattern {
    type Error = InvalidPattern;
    fn try_from(text: String) -> Result<NamePattern, InvalidPattern> {
        text.parse()
    }
}

impl From<NamePattern> for String {
    fn from(pattern: NamePattern) -> String {
        pattern.0
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl JsonSchema for NamePattern {
    fn schema_name() -> Cow<'static, str> {
        "NamePattern".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "pattern": PATTERN,
            "description":
                "which names to affect: all (`*`), all subdomains (`*.example.com`), or one name \
                 (`db.example.com`)",
        })
    }
}

#[cfg(test)]
mod tests;
