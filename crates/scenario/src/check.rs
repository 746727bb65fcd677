//! The entries of `checks`.
//!
//! [`Spec`] is released and exhaustive, so it can get no new variant or field. A new kind of check becomes a variant of
//! [`CheckSpec`] instead. The fields `group`, `of` and `timeouts` are taken out of the tree before it is decoded.

use std::borrow::Cow;
use std::fmt;
use std::sync::LazyLock;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::value::{EnumAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, Error, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value as Json, json};

use crate::fault::{At, Place};
use crate::tree::{Entry, Node, Value};
use firedrill_judge::delivery::MessageCheck;
use firedrill_judge::protection::ProtectionCheck;
use firedrill_judge::regression::RegressionCheck;
use firedrill_judge::scaling::ScalingCheck;
use firedrill_judge::{Scope, Spec, Timeouts, spec};

const GROUP: &str = "The group to check. Default: the nodes of the workload.";
const OF: &str =
    "Check only one kind of operation: a call such as \"insert\", or the name of a request.";

const TIMEOUTS: &str =
    "Whether operations that timed out or found no worker count with the time that they waited.";

/// The checks that can be limited, each with the field and its description.
const SCOPED: [(&str, &str, &str); 5] = [
    ("redundancy", "group", GROUP),
    ("convergence", "group", GROUP),
    ("availability", "of", OF),
    ("latency", "of", OF),
    ("recovery", "of", OF),
];

/// An entry of `checks`. Scenarios contain the check itself, without the name of the variant.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum CheckSpec {
    /// A check of the drill's record, or of a part of it.
    Record(Spec, At<Scope>, Timeouts),
    /// A check of the model `messages`.
    Messages(MessageCheck),
    /// A comparison with earlier runs.
    Regression(RegressionCheck),
    /// A check of the protection of data.
    Protection(ProtectionCheck),
    /// A check of an autoscaler.
    Scaling(ScalingCheck),
}

/// The checks that have no enum of their own, as scenarios contain them.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum SingleCheck {
    /// Recovery time and latency are no worse than in the runs of a baseline.
    Regression(RegressionCheck),
    /// A group grows in time when the rate rises, and shrinks after it.
    Scaling(ScalingCheck),
}

impl CheckSpec {
    /// The name of the check in scenarios and in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            CheckSpec::Record(spec, ..) => spec.name(),
            CheckSpec::Messages(check) => check.name(),
            CheckSpec::Regression(_) => "regression",
            CheckSpec::Scaling(_) => "scaling",
            CheckSpec::Protection(check) => check.name(),
        }
    }

    /// The check of the record. `None`: it is another kind of check.
    pub fn as_record(&self) -> Option<&Spec> {
        match self {
            CheckSpec::Record(spec, ..) => Some(spec),
            _ => None,
        }
    }

    /// Like [`CheckSpec::as_record`], to change the check.
    pub fn as_record_mut(&mut self) -> Option<&mut Spec> {
        match self {
            CheckSpec::Record(spec, ..) => Some(spec),
            _ => None,
        }
    }

    /// The part of the run that it judges.
    pub fn scope(&self) -> &At<Scope> {
        static ALL: LazyLock<At<Scope>> = LazyLock::new(At::default);
        match self {
            CheckSpec::Record(_, scope, _) => scope,
            _ => &ALL,
        }
    }

    pub(super) fn set_options(&mut self, new: (At<Scope>, Timeouts)) {
        if let CheckSpec::Record(_, scope, timeouts) = self {
            (*scope, *timeouts) = new;
        }
    }
}

/// Removes `group`, `of` and `timeouts` from the checks in a scenario's tree, and returns them for each check. Adds the
/// places of invalid `timeouts` to `invalid`.
pub(super) fn take_options(
    root: &mut Node,
    invalid: &mut Vec<Place>,
) -> Vec<(At<Scope>, Timeouts)> {
    let options = |check: &mut Node| {
        let scope = SCOPED.iter().find_map(|(name, field, _)| {
            // Any other value is an empty name, which validation refuses.
            let At { value: text, place } = take_field(check, name, field)?;
            let value = if *field == "of" { Scope::Operation(text) } else { Scope::Group(text) };
            Some(At { value, place })
        });
        let timeouts = match take_field(check, "latency", "timeouts") {
            Some(text) if text.value.eq_ignore_ascii_case("ignore") => Timeouts::Ignore,
            text => {
                let other = text.filter(|text| !text.value.eq_ignore_ascii_case("count"));
                invalid.extend(other.map(|text| text.place));
                Timeouts::Count
            }
        };
        (scope.unwrap_or_default(), timeouts)
    };
    let Value::Map(fields) = &mut root.value else { return vec![] };
    match fields.iter_mut().find(|entry| is_named(entry, "checks")).map(|e| &mut e.value.value) {
        Some(Value::List(checks)) => checks.iter_mut().map(options).collect(),
        _ => vec![],
    }
}

fn is_named(entry: &Entry, name: &str) -> bool {
    entry.key.eq_ignore_ascii_case(name)
}

/// Removes a field from a check with this name, and returns its text. That of a list or a map is empty.
fn take_field(check: &mut Node, name: &str, field: &str) -> Option<At<String>> {
    let Value::Map(entries) = &mut check.value else { return None };
    let entry = entries.first_mut().filter(|entry| is_named(entry, name))?;
    let Value::Map(fields) = &mut entry.value.value else { return None };
    let node = fields.remove(fields.iter().position(|entry| is_named(entry, field))?).value;
    let value = if let Value::Scalar { text, .. } = node.value { text } else { String::new() };
    Some(At { value, place: node.place })
}

// Not `#[serde(untagged)]`, which would lose the position of an error and the suggestion of a similar name.
impl<'de> Deserialize<'de> for CheckSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("CheckSpec", NAMES, ByName)
    }
}

/// The names of all checks.
pub(super) const NAMES: &[&str] = &[
    "linearizable",
    "counter",
    "set",
    "queue",
    "log",
    "bank",
    "sessions",
    "list-append",
    "convergence",
    "lost-writes",
    "recovery",
    "redundancy",
    "availability",
    "latency",
    "probe",
    "alert",
    "exec",
    "node-deaths",
    "delivery",
    "reconnect",
    "regression",
    "scaling",
    "data-loss",
    "erasure",
    "revocation",
    "no-plaintext",
];

/// Reads the name of a check, and then passes the check to the enum that has this name.
struct ByName;

impl<'de> Visitor<'de> for ByName {
    type Value = CheckSpec;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a check")
    }
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<CheckSpec, A::Error> {
        let (name, content) = access.variant_seed(ByName)?;
        let check = EnumAccessDeserializer::new(Named::<A> { name, content });
        match name {
            "delivery" | "reconnect" => MessageCheck::deserialize(check).map(CheckSpec::Messages),
            "data-loss" | "erasure" | "revocation" | "no-plaintext" => {
                ProtectionCheck::deserialize(check).map(CheckSpec::Protection)
            }
            "regression" | "scaling" => SingleCheck::deserialize(check).map(|check| match check {
                SingleCheck::Regression(check) => CheckSpec::Regression(check),
                SingleCheck::Scaling(check) => CheckSpec::Scaling(check),
            }),
            _ => Spec::deserialize(check)
                .map(|spec| CheckSpec::Record(spec, At::default(), Timeouts::Count)),
        }
    }
}

impl<'de> DeserializeSeed<'de> for ByName {
    type Value = &'static str;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<&'static str, D::Error> {
        let name = String::deserialize(deserializer)?;
        let known = NAMES.iter().copied().find(|known| *known == name);
        known.ok_or_else(|| D::Error::unknown_variant(&name, NAMES))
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

impl JsonSchema for CheckSpec {
    fn schema_name() -> Cow<'static, str> {
        Spec::schema_name()
    }
    fn schema_id() -> Cow<'static, str> {
        Spec::schema_id()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = Spec::json_schema(generator);
        let variants = schema.get_mut("oneOf").and_then(Json::as_array_mut);
        for variant in variants.into_iter().flatten() {
            for (name, field, description) in SCOPED {
                let property = json!({"type": "string", "description": description});
                let reference = variant["properties"][name]["$ref"].as_str();
                let definition = reference.and_then(|path| path.rsplit('/').next());
                if let Some(fields) =
                    definition.and_then(|d| generator.definitions_mut().get_mut(d))
                {
                    fields["properties"][field] = property;
                } else if variant["const"] == name {
                    let fields = json!({"type": "object", "additionalProperties": false,
                        "properties": {field: property}});
                    *variant = json!({"description": variant["description"], "type": "object",
                        "additionalProperties": false, "required": [name],
                        "properties": {name: fields}});
                }
            }
        }
        let latency = generator.subschema_for::<spec::Latency>();
        let name = latency.get("$ref").and_then(|path| path.as_str()?.rsplit('/').next());
        if let Some(latency) = name.and_then(|name| generator.definitions_mut().get_mut(name)) {
            latency["properties"]["timeouts"] =
                json!({"enum": ["count", "ignore"], "default": "count", "description": TIMEOUTS});
        }
        for mut others in [
            MessageCheck::json_schema(generator),
            SingleCheck::json_schema(generator),
            ProtectionCheck::json_schema(generator),
        ] {
            let [all, others] =
                [&mut schema, &mut others].map(|s| s.get_mut("oneOf")?.as_array_mut());
            all.zip(others).into_iter().for_each(|(all, others)| all.append(others));
        }
        schema
    }
}
