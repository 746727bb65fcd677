//! The field `login`: one request, or a list of them.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use crate::error::place::At;

/// One request or several, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login<T> {
    /// The requests.
    pub steps: Vec<At<T>>,
    is_list: bool,
}

impl<T> Default for Login<T> {
    fn default() -> Self {
        Login { steps: vec![], is_list: false }
    }
}

impl<T> Login<T> {
    /// Whether the client does not log in.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// The path of each request in the client's options: `login`, or `login.0` and so on.
    pub fn paths(&self) -> Vec<String> {
        let path = |index| if self.is_list { format!("login.{index}") } else { "login".into() };
        (0..self.steps.len()).map(path).collect()
    }
}

impl<T: Serialize> Serialize for Login<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.steps[..] {
            [only] if !self.is_list => only.serialize(serializer),
            all => all.serialize(serializer),
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Login<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Some(At { value: Written(mut login), place }) =
            Option::<At<Written<T>>>::deserialize(deserializer)?
        else {
            return Ok(Login::default());
        };
        if !login.is_list {
            login.steps.iter_mut().for_each(|only| only.place = place);
        }
        Ok(login)
    }
}

/// A login whose only request does not know its position yet.
struct Written<T>(Login<T>);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Written<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Written(Login::default()))
    }
}

impl<'de, T: DeserializeOwned> Visitor<'de> for Written<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a request, such as `{post: /login}`, or a list of requests")
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self, A::Error> {
        let only = At::without_place(T::deserialize(MapAccessDeserializer::new(map))?);
        Ok(Written(Login { steps: vec![only], is_list: false }))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Self, A::Error> {
        let steps = Vec::deserialize(SeqAccessDeserializer::new(items))?;
        if steps.is_empty() {
            Err(Error::invalid_length(0, &self))
        } else {
            Ok(Written(Login { steps, is_list: true }))
        }
    }
}

impl<T: JsonSchema> JsonSchema for Login<T> {
    fn schema_name() -> Cow<'static, str> {
        "Login".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let one = generator.subschema_for::<T>();
        let list = json_schema!({"type": "array", "items": one, "minItems": 1});
        json_schema!({"anyOf": [one, list, {"type": "null"}]})
    }
}
