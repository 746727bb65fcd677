//! Generates the JSON Schema of scenarios for editors. Uses draft 07, the latest version that the YAML language
//! server supports.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::partial_schema;
use crate::{Config, Scenario};

/// The schema of a scenario file.
pub fn schema() -> Value {
    let mut schema = generate::<Scenario>("A firedrill scenario");
    partial_schema::allow_parts(&mut schema);
    schema
}

/// The schema of a configuration file.
pub fn config_schema() -> Value {
    generate::<Config>("A firedrill configuration")
}

fn generate<T: JsonSchema>(title: &str) -> Value {
    let generator = SchemaSettings::draft07().into_generator();
    let mut schema = generator.into_root_schema_for::<T>().to_value();
    let definitions = schema.get("definitions").cloned().unwrap_or_default();
    allow_bare_names(&mut schema, &definitions);
    allow_quotes(&mut schema);
    if let Some(root) = schema.as_object_mut() {
        root.insert("title".into(), json!(title));
    }
    schema
}

/// Allows a name without parameters if none are required: `- lost-writes` instead of `- lost-writes: {}`.
fn allow_bare_names(schema: &mut Value, definitions: &Value) {
    match schema {
        Value::Object(fields) => {
            let bare: Vec<Value> = match fields.get("oneOf") {
                Some(Value::Array(variants)) => {
                    variants.iter().filter_map(|variant| bare_name(variant, definitions)).collect()
                }
                _ => vec![],
            };
            if let Some(Value::Array(variants)) = fields.get_mut("oneOf") {
                variants.extend(bare);
            }
            fields.values_mut().for_each(|field| allow_bare_names(field, definitions));
        }
        Value::Array(items) => {
            items.iter_mut().for_each(|item| allow_bare_names(item, definitions))
        }
        _ => {}
    }
}

/// Allows numbers and booleans in quotes, and booleans such as `yes` and `ON`.
fn allow_quotes(schema: &mut Value) {
    let is_text = |schema: &Value| schema["type"] == "string";
    let fields = match schema {
        Value::Object(fields) => fields,
        Value::Array(items) => return items.iter_mut().for_each(allow_quotes),
        _ => return,
    };
    let mut kinds = match fields.get("type") {
        Some(Value::Array(kinds)) => kinds.clone(),
        Some(kind @ Value::String(_)) => vec![kind.clone()],
        _ => vec![],
    };
    let quoted = [
        ("integer", r"^\s*[+-]?[0-9_]+\s*$", "a whole number"),
        ("number", r"^\s*[+-]?[0-9_]+(\.[0-9]*)?\s*$", "a number"),
        ("boolean", BOOLEAN, "true or false"),
    ];
    let quoted = quoted.iter().find(|(kind, ..)| kinds.contains(&json!(kind)));
    if let Some((_, pattern, expected)) = quoted
        && !kinds.contains(&json!("string"))
    {
        kinds.push(json!("string"));
        fields.insert("type".into(), json!(kinds));
        fields.insert("pattern".into(), json!(pattern));
        fields.insert("patternErrorMessage".into(), json!(format!("expected {expected}")));
    }
    for (name, field) in fields {
        match field {
            // One of the alternatives already describes the texts.
            Value::Array(all) if name == "anyOf" && all.iter().any(is_text) => {
                all.iter_mut().filter(|one| one["type"] == "object").for_each(allow_quotes);
            }
            _ => allow_quotes(field),
        }
    }
}

const BOOLEAN: &str = "^\\s*([tT][rR][uU][eE]|[yY][eE][sS]|[oO][nN]|[fF][aA][lL][sS][eE]|[nN][oO]\
    |[oO][fF][fF])\\s*$";

fn bare_name(variant: &Value, definitions: &Value) -> Option<Value> {
    let properties = variant.get("properties")?.as_object()?;
    if properties.len() != 1 {
        return None;
    }
    let (name, content) = properties.iter().next()?;
    let reference = content.get("$ref").and_then(Value::as_str);
    let body = match reference.and_then(|r| r.strip_prefix("#/definitions/")) {
        Some(name) => definitions.get(name)?,
        None => content,
    };
    let plain = body.get("type") == Some(&json!("object")) && body.get("required").is_none();
    let mut bare = json!({ "const": name });
    if let Some(description) = variant.get("description") {
        bare["description"] = description.clone();
    }
    plain.then_some(bare)
}
