//! The fields `extends` and `environments`, for the schema and for suggestions. They are applied and removed before a
//! scenario is decoded, so only an override can still have one.

use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{Deserialize, Deserializer, Error};

/// A field that a file writes as a `T`, and that no decoded scenario has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied<T>(PhantomData<T>);

impl<'de, T> Deserialize<'de> for Applied<T> {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(Error::custom("--set cannot change this field, because it applies after the merge"))
    }
}

impl<T: JsonSchema> JsonSchema for Applied<T> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> std::borrow::Cow<'static, str> {
        T::schema_name()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}
