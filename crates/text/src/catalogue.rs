//! Lists the entries that a scenario can name, with their parameters. Names come from serde and summaries from the
//! doc comments, both through the JSON Schema of the type.

use schemars::JsonSchema;
use serde_json::Value;

/// An entry that a scenario can name, such as a fault or a check.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Entry {
    /// The name as written in a scenario.
    pub name: String,
    /// A one-line summary.
    pub summary: String,
    /// The parameters, sorted by name.
    pub parameters: Vec<Parameter>,
}

/// A parameter of an [`Entry`].
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Parameter {
    /// The name as written in a scenario.
    pub name: String,
    /// A one-line summary.
    pub summary: String,
    /// Whether the scenario must set it.
    pub required: bool,
}

/// Lists the variants of an externally tagged enum, read from its JSON Schema.
pub fn entries<T: JsonSchema>() -> Vec<Entry> {
    let root = schemars::schema_for!(T).to_value();
    let mut found = vec![];
    for variant in array(&root, "oneOf").iter().chain(array(&root, "anyOf")) {
        let summary = text(variant, "description");
        match (variant.get("properties").and_then(Value::as_object), variant.get("const")) {
            (Some(properties), _) => found.extend(properties.iter().map(|(name, schema)| Entry {
                name: name.clone(),
                summary: summary.clone(),
                parameters: parameters(&root, schema),
            })),
            (None, Some(Value::String(name))) => {
                found.push(Entry { name: name.clone(), summary, parameters: vec![] });
            }
            _ => {
                found.extend(array(variant, "enum").iter().filter_map(Value::as_str).map(|name| {
                    Entry { name: name.into(), summary: summary.clone(), parameters: vec![] }
                }))
            }
        }
    }
    // schemars merges unit variants without a doc comment into one plain list of names.
    let plain = array(&root, "enum").iter().filter_map(Value::as_str);
    found.extend(plain.map(|name| Entry {
        name: name.into(),
        summary: String::new(),
        parameters: vec![],
    }));
    found
}

fn parameters(root: &Value, schema: &Value) -> Vec<Parameter> {
    let reference = schema.get("$ref").and_then(Value::as_str);
    let target = reference.and_then(|r| root.pointer(r.trim_start_matches('#'))).unwrap_or(schema);
    let required = array(target, "required");
    let properties = target.get("properties").and_then(Value::as_object);
    properties
        .into_iter()
        .flatten()
        .map(|(name, schema)| Parameter {
            name: name.clone(),
            summary: text(schema, "description"),
            required: required.iter().any(|r| r.as_str() == Some(name)),
        })
        .collect()
}

fn array<'a>(schema: &'a Value, key: &str) -> &'a [Value] {
    schema.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn text(schema: &Value, key: &str) -> String {
    let text = schema.get(key).and_then(Value::as_str).unwrap_or_default();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
