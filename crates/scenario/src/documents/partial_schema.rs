//! Adapts the schema of scenarios to files that are only a part of one: bases, files with `extends`, and environments.
//!
//! In a mapping that is merged, no field is required, and each may be `null`. Such types get a second definition. The
//! entries of lists are not merged, so they keep theirs.

use serde_json::{Map, Value, json};

const DEFINITIONS: &str = "#/definitions/";
const PREFIX: &str = "Partial";

/// Makes the fields of the schema optional, except for a drill that is complete in itself.
pub fn allow_parts(schema: &mut Value) {
    let mut definitions = schema["definitions"].as_object().cloned().unwrap_or_default();
    let whole = json!({"required": schema["required"], "properties": schema["properties"]});
    relax(schema, &mut definitions);
    schema["definitions"] = definitions.into();
    schema["if"] = json!({
        "not": {"required": ["extends"]},
        "anyOf": [{"required": ["faults"]}, {"required": ["tests"]}],
    });
    schema["then"] = whole;
    schema["then"]["properties"]["environments"] = true.into();

    let removal =
        json!({"type": "object", "maxProperties": 1, "additionalProperties": {"type": "null"}});
    let check = &mut schema["properties"]["checks"]["anyOf"][0]["items"];
    *check = json!({"anyOf": [check, removal]});

    let mut fields = schema["properties"].as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| !["extends", "environments", "name"].contains(&name.as_str()));
    for (name, field) in &mut fields {
        *field = json!({"$ref": format!("#/properties/{name}")});
    }
    schema["properties"]["environments"]["anyOf"][0]["additionalProperties"] =
        json!({"type": ["object", "null"], "properties": fields, "additionalProperties": false});
}

/// Changes a schema so that it accepts any part of its value. Adds the definitions that it then refers to.
fn relax(schema: &mut Value, definitions: &mut Map<String, Value>) {
    let Value::Object(schema) = schema else { return };
    if let Some(Value::String(reference)) = schema.get_mut("$ref") {
        let name = reference.trim_start_matches(DEFINITIONS);
        *reference = format!("{DEFINITIONS}{}", partial_definition(name, definitions));
    }
    for keyword in ["allOf", "anyOf", "oneOf"] {
        for alternative in
            schema.get_mut(keyword).and_then(Value::as_array_mut).into_iter().flatten()
        {
            relax(alternative, definitions);
        }
    }
    // Without their required fields, several alternatives can match.
    if let Some(alternatives) = schema.remove("oneOf") {
        schema.insert("anyOf".into(), alternatives);
    }
    schema.remove("required");
    if let Some(Value::Object(fields)) = schema.get_mut("properties") {
        fields.values_mut().for_each(|field| relax_field(field, definitions));
    }
    if let Some(entry @ Value::Object(_)) = schema.get_mut("additionalProperties") {
        relax_field(entry, definitions);
    }
}

/// Like [`relax`], and allows `null`.
fn relax_field(field: &mut Value, definitions: &mut Map<String, Value>) {
    relax(field, definitions);
    let Value::Object(inner) = field else { return };
    let mut outer = Map::new();
    for keyword in ["description", "default"] {
        outer.extend(inner.remove_entry(keyword));
    }
    outer.insert("anyOf".into(), json!([inner, {"type": "null"}]));
    *field = outer.into();
}

/// The name of the definition for the parts of a type. For a type without fields, that is its own.
fn partial_definition(name: &str, definitions: &mut Map<String, Value>) -> String {
    let partial_name = format!("{PREFIX}{name}");
    if definitions.contains_key(&partial_name) {
        return partial_name;
    }
    let mut definition = definitions.get(name).cloned().unwrap_or_default();
    if !definition.to_string().contains("\"properties\"") {
        return name.into();
    }
    // This entry ends the recursion for a type that contains itself.
    definitions.insert(partial_name.clone(), Value::Null);
    relax(&mut definition, definitions);
    definitions.insert(partial_name.clone(), definition);
    partial_name
}
