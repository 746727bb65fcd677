//! The list of a restore or a runbook, which is either one command or several steps.

use std::fmt;

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Argv, At, CommandStep};
use crate::error::ProtectionError;

/// Reads the steps. A list of arguments is a single step.
pub(super) fn read<'de, D: Deserializer<'de>>(
    deserializer: D,
    may_be_empty: bool,
) -> Result<Vec<At<CommandStep>>, D::Error> {
    let At { value: items, place } = At::<Vec<At<Item>>>::deserialize(deserializer)?;
    let mut arguments = vec![];
    let mut steps = vec![];
    for At { value, place } in items {
        match value {
            Item::Argument(argument) => arguments.push(argument),
            Item::Step(value) => steps.push(At { value: *value, place }),
        }
    }
    if steps.is_empty() && !(may_be_empty && arguments.is_empty()) {
        let run = At { value: arguments.try_into().map_err(D::Error::custom)?, place };
        steps.push(At { value: CommandStep { run: Some(run), ..CommandStep::default() }, place });
    } else if !arguments.is_empty() {
        return Err(D::Error::custom(ProtectionError::ArgumentsAndSteps));
    }
    for step in &mut steps {
        step.value.timeout = Some(step.timeout());
    }
    Ok(steps)
}

pub(super) fn schema(generator: &mut SchemaGenerator, least: u32) -> Schema {
    let argv = generator.subschema_for::<Argv>();
    let step = generator.subschema_for::<CommandStep>();
    json_schema!({"anyOf": [argv, {"type": "array", "minItems": least, "items": step}]})
}

/// An entry of the list.
enum Item {
    Argument(String),
    Step(Box<CommandStep>),
}

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Item, D::Error> {
        deserializer.deserialize_any(ItemVisitor)
    }
}

struct ItemVisitor;

impl<'de> Visitor<'de> for ItemVisitor {
    type Value = Item;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("an argument in quotes, or a step with `name` and `run`")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Item, E> {
        Ok(Item::Argument(text.into()))
    }
    fn visit_bool<E: Error>(self, value: bool) -> Result<Item, E> {
        Ok(Item::Argument(value.to_string()))
    }
    fn visit_u64<E: Error>(self, value: u64) -> Result<Item, E> {
        Ok(Item::Argument(value.to_string()))
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Item, A::Error> {
        Box::deserialize(MapAccessDeserializer::new(map)).map(Item::Step)
    }
}
