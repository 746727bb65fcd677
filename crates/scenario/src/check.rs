//! The entries of `checks`.
//!
//! [`Spec`] is released and exhaustive, so it can get no new variant. A new kind of check becomes a variant of
//! [`CheckSpec`] instead.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer};

use firedrill_check::check::Spec;

/// An entry of `checks`. Scenarios contain the check itself, without the name of the variant.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum CheckSpec {
    /// A check of the drill's record.
    Record(Spec),
}

impl CheckSpec {
    /// The name of the check in scenarios and in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            CheckSpec::Record(spec) => spec.name(),
        }
    }

    /// The check of the record. `None`: it is another kind of check.
    pub fn as_record(&self) -> Option<&Spec> {
        match self {
            CheckSpec::Record(spec) => Some(spec),
        }
    }

    /// Like [`CheckSpec::as_record`], to change the check.
    pub fn as_record_mut(&mut self) -> Option<&mut Spec> {
        match self {
            CheckSpec::Record(spec) => Some(spec),
        }
    }
}

// Not `#[serde(untagged)]`, which would lose the position of an error and the suggestion of a similar name.
impl<'de> Deserialize<'de> for CheckSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Spec::deserialize(deserializer).map(CheckSpec::Record)
    }
}

impl JsonSchema for CheckSpec {
    fn schema_name() -> Cow<'static, str> {
        Spec::schema_name()
    }
    fn schema_id() -> Cow<'static, str> {
        Spec::schema_id()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Spec::json_schema(generator)
    }
}
