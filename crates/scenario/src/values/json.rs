//! JSON that is written as YAML, with references to secrets in place of texts.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::Number;

use crate::error::place::At;
use firedrill_core::secret::{Reference, Secret};

/// A JSON value. An object whose only field is `env` or `file`, with a text, is a reference to a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Json {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number.
    Number(Number),
    /// A text.
    Text(String),
    /// A text that is read from the environment or a file.
    Secret(At<Secret>),
    /// An array.
    List(Vec<Json>),
    /// An object.
    Map(BTreeMap<String, Json>),
}

impl Json {
    /// Collects the secrets with their paths: keys and indices, separated by dots.
    pub(crate) fn secrets<'a>(
        &'a mut self,
        path: String,
        found: &mut Vec<(String, &'a mut At<Secret>)>,
    ) {
        match self {
            Json::Null | Json::Bool(_) | Json::Number(_) | Json::Text(_) => {}
            Json::Secret(secret) => found.push((path, secret)),
            Json::List(items) => items
                .iter_mut()
                .enumerate()
                .for_each(|(i, item)| item.secrets(format!("{path}.{i}"), found)),
            Json::Map(fields) => fields
                .iter_mut()
                .for_each(|(name, field)| field.secrets(format!("{path}.{name}"), found)),
        }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Json, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a JSON value")
    }
    fn visit_unit<E: Error>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }
    fn visit_bool<E: Error>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }
    fn visit_u64<E: Error>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Number(value.into()))
    }
    fn visit_i64<E: Error>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Number(value.into()))
    }
    fn visit_f64<E: Error>(self, value: f64) -> Result<Json, E> {
        let number = Number::from_f64(value).map(Json::Number);
        number.ok_or_else(|| E::custom(format!("JSON has no number `{value}`")))
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Json, E> {
        Ok(Json::Text(text.into()))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Json, A::Error> {
        let mut items = vec![];
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        Ok(Json::List(items))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        let mut fields: BTreeMap<String, At<Json>> = BTreeMap::new();
        while let Some((name, value)) = map.next_entry()? {
            fields.insert(name, value);
        }
        if let (1, Some((name, At { value: Json::Text(text), place }))) =
            (fields.len(), fields.first_key_value())
            && let Some(reference) = reference(name, text)
        {
            return Ok(Json::Secret(At {
                value: Secret::from_reference(reference),
                place: *place,
            }));
        }
        Ok(Json::Map(fields.into_iter().map(|(name, field)| (name, field.value)).collect()))
    }
}

fn reference(name: &str, text: &str) -> Option<Reference> {
    match name {
        _ if text.is_empty() => None,
        "env" => Some(Reference::Env(text.into())),
        "file" => Some(Reference::File(text.into())),
        _ => None,
    }
}

impl JsonSchema for Json {
    fn schema_name() -> Cow<'static, str> {
        "Json".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"description": "Any value. {env: NAME} and {file: PATH} are secrets."})
    }
}
