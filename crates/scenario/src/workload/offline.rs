//! The field `offline` of a workload: the subscribers that are away during faults.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Unexpected, Visitor};

use crate::values::bounds;
use firedrill_text::quantity::{Ratio, Span};

/// Which further subscribers go offline before each fault.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Offline {
    /// None, and none join after a heal.
    None,
    /// These, also if firedrill sees no cursor or session with which they could resume.
    Some(OfflineUsers),
}

/// The subscribers that go offline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OfflineUsers {
    /// How many further subscribers each room gets, as a share of `subscribers`; default: one. With direct messages,
    /// the share of the recipients who go offline; default: 20%.
    pub share: Option<Ratio>,
    /// How long they stay away. Default: until the other subscribers have recovered after the heal.
    #[serde(rename = "for", deserialize_with = "length")]
    pub length: Option<Span>,
}

fn length<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    bounds::positive_duration(d).map(Some)
}

impl<'de> Deserialize<'de> for Offline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Offline, D::Error> {
        deserializer.deserialize_any(OfflineVisitor)
    }
}

struct OfflineVisitor;

impl<'de> Visitor<'de> for OfflineVisitor {
    type Value = Offline;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("`none`, or a mapping such as `{share: 20%, for: 2m}`")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Offline, E> {
        let is_none = text.eq_ignore_ascii_case("none");
        is_none
            .then_some(Offline::None)
            .ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Offline, A::Error> {
        OfflineUsers::deserialize(MapAccessDeserializer::new(map)).map(Offline::Some)
    }
}

impl JsonSchema for Offline {
    fn schema_name() -> Cow<'static, str> {
        "Offline".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [{"const": "none"}, generator.subschema_for::<OfflineUsers>()]})
    }
}
