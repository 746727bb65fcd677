//! Finds the id of a new object in the answer to its request.

use serde_json::json;

use super::endpoint::{Endpoint, singular};
use super::request::Sample;
use super::schema::{Field, Schema, entries, has_word, json_path, words};

/// The fields that may fill a parameter such as `{article}`, the most likely first.
const NAMES: &str = "slug login username name id uuid";

/// Where the answer of a request has the value of a parameter. `schema` is that of the parameter.
pub(super) fn id_selector(create: &Endpoint, parameter: &str, schema: Option<&Schema>) -> Sample {
    if create.is_of_postgrest() {
        return Sample::text(json_path("$[0]", &[parameter]));
    }
    if let Some((path, field)) = id_field(create, parameter, schema) {
        return end_of_name(create, &path, &field)
            .unwrap_or_else(|| Sample::text(json_path("$", &path)));
    }
    let mut headers = entries(&create.response()["headers"]);
    if headers.any(|(name, _)| name.eq_ignore_ascii_case("location")) {
        Sample::object([("header", Sample::text("Location"))])
    } else if ["string", "integer"].contains(&create.answer().kind()) {
        Sample::text("$")
    } else {
        let reason = format!("the description does not say where the answer has `{parameter}`");
        Sample::Guess(json!("$.id"), reason)
    }
}

fn id_field<'a>(
    create: &Endpoint<'a>,
    parameter: &str,
    schema: Option<&Schema>,
) -> Option<Field<'a>> {
    let is_number = schema.is_some_and(Schema::is_number);
    let is_uuid = schema.is_some_and(|schema| schema.text("format") == "uuid");
    let mut fields = create.answer().fields();
    fields.retain(|(_, field)| {
        let is_other_type =
            is_number && field.text("format") == "uuid" || is_uuid && field.is_number();
        field.can_be_id() && !is_other_type
    });
    let find = |parent: &str, names: &str| {
        let all = names.split_whitespace().filter_map(|name| {
            fields.iter().find(|(path, _)| {
                path.split_last().is_some_and(|(last, above)| {
                    words(last).concat() == name && singular(&above.concat()) == singular(parent)
                })
            })
        });
        all.min_by_key(|(_, field)| is_number && !field.is_number()).cloned()
    };
    let noun = create.noun();
    let whole = words(parameter).concat();
    let last = words(parameter).pop().unwrap_or_default();
    let ids = format!("id {noun}id uuid uid gid sid pk number key");
    let names = if has_word(&last, "index number") {
        format!("{whole} {last} number index id")
    } else if is_number || is_uuid || last.ends_with("id") || has_word(&last, "pk key") {
        format!("{whole} {last} {ids}")
    } else if has_word(&last, "message msg note comment") {
        // A field of the same name has the text.
        format!("{ids} {NAMES}")
    } else {
        format!("{whole} {last} {NAMES} {ids}")
    };
    // `{owner}` is the name of the object `owner`.
    if whole != noun
        && let Some(field) = find(&whole, NAMES)
    {
        return Some(field);
    }
    ["", "data", "result", "item", &noun].into_iter().find_map(|parent| find(parent, &names))
}

/// Selects `7` of an id such as `notes/7`, because the path of the read already has `notes/`.
fn end_of_name(create: &Endpoint, path: &[&str], field: &Schema) -> Option<Sample> {
    let name = path.last()?;
    let collection = create.collection();
    let collection = collection.rsplit('/').next()?;
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    let start = format!("{collection}/");
    let is_path = field.is_resource_name()
        || ["example", "pattern"].iter().any(|keyword| field.text(keyword).contains(&start));
    if !is_path || !is_plain(name) || !is_plain(collection) {
        return None;
    }
    let pattern = format!(r#""{name}"\s*:\s*"(?:[^"]*/)?{start}([^"/]+)""#);
    Some(Sample::object([("regex", Sample::text(pattern))]))
}
