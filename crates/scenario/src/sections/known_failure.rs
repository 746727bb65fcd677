//! The mark of a drill that is known to fail.

use std::collections::BTreeMap;
use std::fmt;

use jiff::civil::Date;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::fault::At;
use firedrill_judge::Spec;

/// A defect that the team knows.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KnownFailure {
    /// The check that fails, or a list of them. `availability` means all checks of that kind. A name from the report,
    /// such as `availability of insert` or `test e2e`, means only that one.
    #[serde(deserialize_with = "names")]
    #[schemars(schema_with = "names_schema")]
    pub check: At<Vec<At<String>>>,
    /// What the defect is, and where it is tracked.
    pub reason: At<String>,
    /// The last day on which the mark holds, in UTC, such as 2027-03-01. Default: it does not expire.
    #[serde(default, deserialize_with = "date")]
    #[schemars(with = "Option<String>")]
    pub until: Option<Date>,
}

impl KnownFailure {
    /// Whether the mark has this name.
    pub fn has_name(&self, name: &str) -> bool {
        self.check.iter().any(|own| own.value == name)
    }
}

/// The names of these checks in a report, in their order.
pub(crate) fn case_names(checks: &[At<Spec>]) -> Vec<String> {
    let mut counts = BTreeMap::new();
    let mut names = vec![];
    for check in checks {
        let name = check.case_name();
        let count = counts.entry(name.clone()).or_insert(0);
        *count += 1;
        names.push(if *count > 1 { format!("{name} {count}") } else { name });
    }
    names
}

/// Reads one name, or a list of them.
fn names<'de, D: Deserializer<'de>>(d: D) -> Result<At<Vec<At<String>>>, D::Error> {
    let At { value: Names(value), place } = At::deserialize(d)?;
    Ok(At { value, place })
}

struct Names(Vec<At<String>>);

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        d.deserialize_any(NamesVisitor)
    }
}

struct NamesVisitor;

impl<'de> Visitor<'de> for NamesVisitor {
    type Value = Names;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("the name of a check, or a list of them")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Names, E> {
        Ok(Names(vec![At::without_place(name.into())]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Names, A::Error> {
        let names = Vec::deserialize(SeqAccessDeserializer::new(list))?;
        if names.is_empty() {
            return Err(Error::custom("expected the name of a check, found an empty list"));
        }
        Ok(Names(names))
    }
}

fn names_schema(_: &mut SchemaGenerator) -> Schema {
    let list = json_schema!({"type": "array", "minItems": 1, "items": {"type": "string"}});
    json_schema!({"anyOf": [{"type": "string"}, list]})
}

/// Reads a day. A time of day is refused, because it would be ignored.
fn date<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Date>, D::Error> {
    let Some(text) = Option::<String>::deserialize(d)? else { return Ok(None) };
    match text.parse::<Date>() {
        Ok(date) if date.to_string() == text => Ok(Some(date)),
        _ => Err(Error::custom(format!("expected a date such as 2027-03-01, found `{text}`"))),
    }
}
