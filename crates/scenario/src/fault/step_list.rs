//! Reads the lists of steps. Each list answers an unknown field with the fields that it takes itself.

use std::fmt;

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Argv, At, CommandStep, StepKind};
use crate::error::place::AtSeed;
use crate::error::{ProtectionError, ValueError};
use firedrill_text::quantity::Span;

/// The default time limit of the steps around the load.
const SHORT_TIMEOUT: Span = Span::secs(60);

type Steps = Vec<At<CommandStep>>;

pub(crate) fn setup<'de, D: Deserializer<'de>>(d: D) -> Result<Steps, D::Error> {
    short_steps(d, StepKind::Setup)
}

pub(crate) fn initialize<'de, D: Deserializer<'de>>(d: D) -> Result<Steps, D::Error> {
    short_steps(d, StepKind::Initialize)
}

pub(crate) fn teardown<'de, D: Deserializer<'de>>(d: D) -> Result<Steps, D::Error> {
    short_steps(d, StepKind::Teardown)
}

pub(crate) fn tests<'de, D: Deserializer<'de>>(d: D) -> Result<Steps, D::Error> {
    ListSeed(AtSeed(StepSeed(StepKind::Test))).deserialize(d)
}

fn short_steps<'de, D: Deserializer<'de>>(d: D, kind: StepKind) -> Result<Steps, D::Error> {
    let mut steps = ListSeed(AtSeed(StepSeed(kind))).deserialize(d)?;
    for step in &mut steps {
        step.value.timeout.get_or_insert(SHORT_TIMEOUT);
    }
    Ok(steps)
}

/// Reads a restore, a migration or a runbook. A list of arguments is a single step.
pub(super) fn read<'de, D: Deserializer<'de>>(d: D, kind: StepKind) -> Result<Steps, D::Error> {
    let At { value: items, place } = AtSeed(ListSeed(AtSeed(ItemSeed(kind)))).deserialize(d)?;
    let may_be_empty = kind == StepKind::Runbook;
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

#[derive(Clone, Copy)]
struct ItemSeed(StepKind);

impl<'de> DeserializeSeed<'de> for ItemSeed {
    type Value = Item;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Item, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ItemSeed {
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
        StepSeed(self.0).visit_map(map).map(|step| Item::Step(step.into()))
    }
}

#[derive(Clone, Copy)]
struct StepSeed(StepKind);

impl<'de> DeserializeSeed<'de> for StepSeed {
    type Value = CommandStep;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<CommandStep, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for StepSeed {
    type Value = CommandStep;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "a mapping with {}", self.0.fields().join(", "))
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<CommandStep, A::Error> {
        CommandStep::deserialize(MapAccessDeserializer::new(InList { inner: map, kind: self.0 }))
    }
}

/// The fields of a step, or the seed of one field's name, in a list of this kind.
struct InList<T> {
    inner: T,
    kind: StepKind,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for InList<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        self.inner.next_key_seed(InList { inner: seed, kind: self.kind })
    }
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.inner.next_value_seed(seed)
    }
}

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for InList<K> {
    type Value = K::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<K::Value, D::Error> {
        let name = String::deserialize(deserializer)?;
        let field = self.inner.deserialize(StrDeserializer::<D::Error>::new(&name));
        field.map_err(|_| {
            let list = self.kind.label();
            let known = self.kind.fields();
            Error::custom(ValueError::UnknownStepField { name, list, known })
        })
    }
}

/// Reads each entry of a list with the given seed.
struct ListSeed<S>(S);

impl<'de, S: DeserializeSeed<'de> + Copy> DeserializeSeed<'de> for ListSeed<S> {
    type Value = Vec<S::Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de, S: DeserializeSeed<'de> + Copy> Visitor<'de> for ListSeed<S> {
    type Value = Vec<S::Value>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a list")
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| list.next_element_seed(self.0).transpose()).collect()
    }
}
