//! The field `for_each` of a request.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Serialize, Serializer};

/// What a request is repeated for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ForEach {
    /// Each of the workload's `keys`.
    pub key: bool,
    /// Each of the client's `users`.
    pub user: bool,
}

impl ForEach {
    /// Whether a request with this repetition has the values that one with `other` has captured. Without `user`, a
    /// request has those of user 0.
    pub(super) fn has_values_of(self, other: ForEach) -> bool {
        self.key || !other.key
    }
}

impl Serialize for ForEach {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.key, self.user) {
            (true, true) => ["key", "user"].serialize(serializer),
            (_, user) => serializer.serialize_str(if user { "user" } else { "key" }),
        }
    }
}

impl<'de> Deserialize<'de> for ForEach {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ForEach, D::Error> {
        deserializer.deserialize_any(ForEachVisitor)
    }
}

struct ForEachVisitor;

impl<'de> Visitor<'de> for ForEachVisitor {
    type Value = ForEach;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("`key`, `user`, or `[key, user]`")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<ForEach, E> {
        let [key, user] = ["key", "user"].map(|name| text.eq_ignore_ascii_case(name));
        let found = (key || user).then_some(ForEach { key, user });
        found.ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<ForEach, A::Error> {
        let mut all =
            items.next_element::<ForEach>()?.ok_or_else(|| Error::invalid_length(0, &self))?;
        while let Some(ForEach { key, user }) = items.next_element()? {
            all = ForEach { key: all.key || key, user: all.user || user };
        }
        Ok(all)
    }
}

impl JsonSchema for ForEach {
    fn schema_name() -> Cow<'static, str> {
        "ForEach".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let one = json_schema!({"enum": ["key", "user"]});
        json_schema!({"anyOf": [one, {"type": "array", "items": one, "minItems": 1}]})
    }
}
