//! The list of a restore or a runbook, which is either one command or several steps.

use std::fmt;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Argv, At};
use crate::error::ProtectionError;

/// Reads the steps. `of_command` creates the only one from a list of arguments.
pub(super) fn read<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
    may_be_empty: bool,
    of_command: fn(At<Argv>) -> T,
) -> Result<Vec<At<T>>, D::Error> {
    let At { value: items, place } = At::<Vec<At<Item<T>>>>::deserialize(deserializer)?;
    let (mut arguments, mut steps) = (vec![], vec![]);
    for At { value, place } in items {
        match value {
            Item::Argument(argument) => arguments.push(argument),
            Item::Step(value) => steps.push(At { value, place }),
        }
    }
    if steps.is_empty() && !(may_be_empty && arguments.is_empty()) {
        let run = At { value: arguments.try_into().map_err(D::Error::custom)?, place };
        steps.push(At { value: of_command(run), place });
    } else if !arguments.is_empty() {
        return Err(D::Error::custom(ProtectionError::ArgumentsAndSteps));
    }
    Ok(steps)
}

pub(super) fn schema<T: JsonSchema>(generator: &mut SchemaGenerator, least: u32) -> Schema {
    let (argv, step) = (generator.subschema_for::<Argv>(), generator.subschema_for::<T>());
    json_schema!({"anyOf": [argv, {"type": "array", "minItems": least, "items": step}]})
}

/// An entry of the list.
enum Item<T> {
    Argument(String),
    Step(T),
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Item<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Item<T>, D::Error> {
        deserializer.deserialize_any(ItemVisitor(PhantomData))
    }
}

struct ItemVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ItemVisitor<T> {
    type Value = Item<T>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("an argument in quotes, or a step with `name` and `run`")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Item<T>, E> {
        Ok(Item::Argument(text.into()))
    }
    fn visit_bool<E: Error>(self, value: bool) -> Result<Item<T>, E> {
        Ok(Item::Argument(value.to_string()))
    }
    fn visit_u64<E: Error>(self, value: u64) -> Result<Item<T>, E> {
        Ok(Item::Argument(value.to_string()))
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Item<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map)).map(Item::Step)
    }
}
