//! Reads a check by its name, and gives the schema of all checks.
//!
//! [`Spec`] is released and exhaustive, so its parameters can get no new field. The schema has further fields, but the
//! scenario's parser takes them out of a check before it is read.

use std::borrow::Cow;
use std::fmt;
use std::sync::LazyLock;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::{EnumAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, EnumAccess, Error, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value as Json, json};

use super::{Listed, MessageCheck, ProtectionCheck, RunCheck, Scope, ScopedCheck, Spec};
use crate::spec;
use firedrill_record::quantity::Span;

const GROUP: &str = "The group to check. Default: the nodes of the workload.";
const OF: &str =
    "Check only one kind of operation: a call such as \"insert\", or the name of a request.";

const TIMEOUTS: &str =
    "Whether operations that timed out or found no worker count with the time that they waited.";

const WAIT: &str = "How long after the last heal missing writes are awaited, because a queue may \
                    still hold them. Default: 90s with the clients `http` and `exec`, else 0s.";

const UNTIL: &str = "Until when the alert must keep firing, unless the platform has brought the \
                     nodes back: the `recovery` of the clients, or the `heal`. With `any`, it may \
                     clear at any time. Default: `recovery`, and without an outage, the heal.";

const REGION: &str = "Check only the users of this region. Default: each region by itself.";
/// The checks that hold for each region.
pub const REGIONAL: [&str; 3] = ["availability", "latency", "recovery"];
/// The checks that can be limited, each with the field and its description.
pub const SCOPED: [(&str, &str, &str); 5] = [
    ("redundancy", "group", GROUP),
    ("convergence", "group", GROUP),
    ("availability", "of", OF),
    ("latency", "of", OF),
    ("recovery", "of", OF),
];

/// The error about an unknown variant, which has the names of all variants.
#[derive(Debug, thiserror::Error)]
#[error("expected one of {0:?}")]
struct Variants(&'static [&'static str]);

impl Error for Variants {
    fn custom<T>(_: T) -> Variants {
        Variants(&[])
    }
    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Variants {
        Variants(expected)
    }
}

fn names_in<T: DeserializeOwned>() -> &'static [&'static str] {
    T::deserialize(StrDeserializer::<Variants>::new("")).err().map_or(&[], |variants| variants.0)
}

fn all_names() -> &'static [&'static str] {
    static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let others = [names_in::<MessageCheck>, names_in::<Listed>, names_in::<ProtectionCheck>];
        [names_in::<Spec>(), &others.map(|names| names()).concat()].concat()
    });
    &ALL
}

// Not `#[serde(untagged)]`, which would lose the position of an error and the suggestion of a similar name.
impl<'de> Deserialize<'de> for RunCheck {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("RunCheck", all_names(), ByName)
    }
}

/// Reads the name of a check, and then passes the check to the enum that has this name.
struct ByName;

impl<'de> Visitor<'de> for ByName {
    type Value = RunCheck;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a check")
    }
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<RunCheck, A::Error> {
        let (name, content) = access.variant_seed(ByName)?;
        let check = EnumAccessDeserializer::new(Named::<A> { name, content });
        Ok(if names_in::<Spec>().contains(&name) {
            RunCheck::Record(ScopedCheck::new(Spec::deserialize(check)?, Scope::All, None))
        } else if names_in::<MessageCheck>().contains(&name) {
            RunCheck::Messages(MessageCheck::deserialize(check)?, None)
        } else if names_in::<ProtectionCheck>().contains(&name) {
            RunCheck::Protection(ProtectionCheck::deserialize(check)?, None)
        } else {
            Listed::deserialize(check)?.into()
        })
    }
}

impl<'de> DeserializeSeed<'de> for ByName {
    type Value = &'static str;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<&'static str, D::Error> {
        let name = String::deserialize(deserializer)?;
        let known = all_names().iter().copied().find(|known| *known == name);
        known.ok_or_else(|| D::Error::unknown_variant(&name, all_names()))
    }
}

/// A check whose name has been read.
struct Named<'de, A: EnumAccess<'de>> {
    name: &'static str,
    content: A::Variant,
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Named<'de, A> {
    type Error = A::Error;
    type Variant = A::Variant;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, A::Variant), A::Error> {
        Ok((seed.deserialize(StrDeserializer::new(self.name))?, self.content))
    }
}

impl JsonSchema for RunCheck {
    fn schema_name() -> Cow<'static, str> {
        Spec::schema_name()
    }
    fn schema_id() -> Cow<'static, str> {
        Spec::schema_id()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = Spec::json_schema(generator);
        for variant in variants(&mut schema).into_iter().flatten() {
            for (name, field, description) in SCOPED {
                add_scope_field(generator, variant, name, field, description);
            }
            for name in REGIONAL {
                add_scope_field(generator, variant, name, "region", REGION);
            }
        }

        let timeouts =
            json!({"enum": ["count", "ignore"], "default": "count", "description": TIMEOUTS});
        let mut wait = generator.subschema_for::<Span>().to_value();
        wait["description"] = WAIT.into();
        let until = json!({"enum": ["recovery", "heal", "any"], "description": UNTIL});
        add_field::<spec::Latency>(generator, "timeouts", timeouts);
        add_field::<spec::LostWrites>(generator, "wait", wait);
        add_field::<spec::Alert>(generator, "until", until);

        append_variants(&mut schema, MessageCheck::json_schema(generator));
        append_variants(&mut schema, Listed::json_schema(generator));
        append_variants(&mut schema, ProtectionCheck::json_schema(generator));
        schema
    }
}

/// The variants in the schema of an enum.
fn variants(schema: &mut Schema) -> Option<&mut Vec<Json>> {
    schema.get_mut("oneOf")?.as_array_mut()
}

/// Adds the variants of the enum `other` to those of `schema`.
fn append_variants(schema: &mut Schema, mut other: Schema) {
    if let Some(all) = variants(schema)
        && let Some(others) = variants(&mut other)
    {
        all.append(others);
    }
}

/// The definition that the value of a `$ref` points to.
fn definition<'a>(generator: &'a mut SchemaGenerator, reference: &Json) -> Option<&'a mut Json> {
    let name = reference.as_str()?.rsplit('/').next()?;
    generator.definitions_mut().get_mut(name)
}

/// Adds a field to the definition of the parameters `T`.
fn add_field<T: JsonSchema>(generator: &mut SchemaGenerator, field: &str, property: Json) {
    let schema = generator.subschema_for::<T>();
    if let Some(reference) = schema.get("$ref")
        && let Some(parameters) = definition(generator, reference)
    {
        parameters["properties"][field] = property;
    }
}

/// Adds a string field to the parameters of `variant`, if that is the check `name`.
fn add_scope_field(
    generator: &mut SchemaGenerator,
    variant: &mut Json,
    name: &str,
    field: &str,
    description: &str,
) {
    let property = json!({"type": "string", "description": description});
    if let Some(parameters) = definition(generator, &variant["properties"][name]["$ref"]) {
        parameters["properties"][field] = property;
    } else if variant["const"] == name {
        // A check without parameters is a plain string, which must become an object to have a field.
        let parameters = json!({
            "type": "object",
            "additionalProperties": false,
            "properties": {field: property}
        });
        *variant = json!({
            "description": variant["description"],
            "type": "object",
            "additionalProperties": false,
            "required": [name],
            "properties": {name: parameters}
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::catalogue::entries;

    #[test]
    fn each_check_of_the_schema_can_be_named() {
        let names: Vec<_> = entries::<RunCheck>().into_iter().map(|entry| entry.name).collect();
        assert_eq!(names, all_names());
    }
}
