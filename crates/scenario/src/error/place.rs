//! A value with its position in the scenario, so that errors found later, such as an unknown node during planning,
//! can point to the line.
//!
//! Invariant: the position affects neither equality nor serialisation. Two scenarios with the same values are equal,
//! wherever the values are written.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{self, DeserializeSeed, Deserializer, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

/// The newtype name with which [`At`] asks the deserializer for the position. A deserializer that knows the name
/// returns a sequence of source, line, column, width and value. Others return only the value.
pub const PLACE: &str = "$firedrill::At";

/// A position in the scenario or its overrides. The default means unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// 0 for the scenario file; then follow the configuration file, if there is one, and the overrides. The files that
    /// the scenario extends have higher numbers than all of these.
    pub source: u32,
    /// Line number from 1. 0 means unknown.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
    /// Number of characters to underline, at least 1.
    pub width: u32,
}

impl Place {
    /// Whether the position is known.
    pub fn is_known(self) -> bool {
        self.line > 0
    }
    /// The line in the scenario file, from 1. `None`: in another file or an override, or unknown.
    pub fn file_line(self) -> Option<u32> {
        (self.source == 0 && self.is_known()).then_some(self.line)
    }
    /// This position, or `other` if this one is unknown.
    #[must_use]
    pub fn or(self, other: Place) -> Place {
        if self.is_known() { self } else { other }
    }
}

/// A value with its position.
#[derive(Debug, Clone, Copy, Default)]
pub struct At<T> {
    /// The value.
    pub value: T,
    /// The position.
    pub place: Place,
}

impl<T> At<T> {
    /// A value without a position, such as a default.
    pub fn without_place(value: T) -> Self {
        At { value, place: Place::default() }
    }
}

impl<T: PartialEq> PartialEq for At<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Eq> Eq for At<T> {}

impl<T> Deref for At<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: fmt::Display> fmt::Display for At<T> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T: Serialize> Serialize for At<T> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(s)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for At<T> {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        AtSeed(PhantomData).deserialize(d)
    }
}

/// Reads a value with the given seed, and adds its position.
#[derive(Clone, Copy)]
pub(crate) struct AtSeed<S>(pub S);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for AtSeed<S> {
    type Value = At<S::Value>;
    fn deserialize<D: Deserializer<'de>>(self, d: D) -> Result<Self::Value, D::Error> {
        d.deserialize_newtype_struct(PLACE, self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for AtSeed<S> {
    type Value = At<S::Value>;
    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a value")
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, d: D) -> Result<Self::Value, D::Error> {
        self.0.deserialize(d).map(At::without_place)
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let mut number = || seq.next_element::<u32>().map(Option::unwrap_or_default);
        let place =
            Place { source: number()?, line: number()?, column: number()?, width: number()? };
        let value =
            seq.next_element_seed(self.0)?.ok_or_else(|| de::Error::custom("expected a value"))?;
        Ok(At { value, place })
    }
}

impl<T: JsonSchema> JsonSchema for At<T> {
    fn inline_schema() -> bool {
        T::inline_schema()
    }
    fn schema_name() -> std::borrow::Cow<'static, str> {
        T::schema_name()
    }
    fn schema_id() -> std::borrow::Cow<'static, str> {
        T::schema_id()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}
