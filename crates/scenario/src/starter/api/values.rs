//! Chooses the values of fields and parameters, from their examples, types and names.

use serde_json::{Value, json};

use super::request::Sample;
use super::schema::{Schema, has_word, items, words};

/// The length that a field must allow for `{value}`.
const VALUE_LENGTH: u64 = 26;
/// Words in the names of texts that have a syntax or a meaning of their own.
const NOT_FREE: &str = "\
    id uuid url uri link email mail phone password secret token key color colour type kind \
    status state role date time at currency country language locale code sha ref branch head \
    base path hash version ip host zone timezone address filter pattern format";
/// Words in the names of texts that usually must differ between objects.
const UNIQUE: &str = "name title slug username login sku code reference key identifier";

/// Whether a field takes any text.
pub(super) fn is_free_text(name: &str, schema: &Schema) -> bool {
    let last = words(name).pop().unwrap_or_default();
    takes_value(schema) && !has_word(&last, NOT_FREE)
}

fn takes_value(schema: &Schema) -> bool {
    let is_slug = ["^[-a-zA-Z0-9_]+$", "^[\\w.@+-]+$", ""].contains(&schema.text("pattern"));
    schema.kind() == "string"
        && ["", "text", "string", "character varying", "markdown", "textarea"]
            .contains(&schema.text("format"))
        && is_slug
        && ["enum", "const"].iter().all(|keyword| schema.get(keyword).is_null())
        && *schema.get("readOnly") != true
        && schema.get("maxLength").as_u64().is_none_or(|most| most >= VALUE_LENGTH)
        && schema.get("minLength").as_u64().is_none_or(|least| least <= 14)
}

/// A value that the description gives. A text with braces would be taken for placeholders.
pub(super) fn example(schema: &Schema) -> Option<Value> {
    let single =
        ["const", "example", "x-example", "default"].into_iter().map(|keyword| schema.get(keyword));
    let listed = ["examples", "enum"].into_iter().flat_map(|keyword| items(schema.get(keyword)));
    let is_usable = |value: &&Value| {
        value.as_str().map_or(value.is_number() || value.is_boolean(), |text| {
            !text.is_empty() && !text.contains('{')
        })
    };
    single.chain(listed).find(is_usable).cloned()
}

/// The name of the environment variable for a secret field.
pub(super) fn variable(name: &str) -> String {
    let name = words(name).join("_").to_uppercase().replace(|c: char| !c.is_ascii(), "_");
    format!("API_{}", name.trim_start_matches("X_").trim_start_matches("API_"))
}

/// The value of a field that is neither an object nor a list. `unique`: a text that differs between requests.
pub(super) fn scalar(name: &str, schema: &Schema, unique: &str) -> Sample {
    let (format, last) = (schema.text("format"), words(name).pop().unwrap_or_default());
    let is = |formats: &str, names: &str| {
        formats.split(',').any(|one| format.starts_with(one))
            || format.is_empty() && has_word(&last, names)
    };
    let is_text = schema.kind() == "string"
        && ["enum", "const"].iter().all(|keyword| schema.get(keyword).is_null());
    match () {
        () if is_text && (format == "password" || has_word(&last, "password secret token")) => {
            return Sample::Env(variable(name));
        }
        () if is_text && is("email", "email") => {
            return Sample::text(format!("{unique}@example.com"));
        }
        () if is_text && format == "uuid" => return Sample::text("{uuid}"),
        () if takes_value(schema)
            && has_word(&last, UNIQUE)
            && (is_free_text(name, schema) || example(schema).is_none()) =>
        {
            return Sample::text(unique);
        }
        () => {}
    }
    let number = |keyword| schema.get(keyword).as_f64();
    let least =
        number("minimum").map(|least| least + f64::from(*schema.get("exclusiveMinimum") == true));
    let least =
        least.or(number("exclusiveMinimum").map(|bound| bound + 1.0)).unwrap_or(1.0).max(1.0);
    let length = |keyword| schema.get(keyword).as_u64().map(|length| length.min(1000) as usize);
    let plain = format!("{:x<1$}", "drill", length("minLength").unwrap_or(0));
    let plain = &plain[..length("maxLength").unwrap_or(usize::MAX).min(plain.len())];
    Sample::Plain(match (example(schema), schema.kind()) {
        (Some(value), _) => value,
        (_, "integer" | "number") => json!(least.min(number("maximum").unwrap_or(least)) as i64),
        (_, "boolean") => json!(false),
        _ if is("date-time,timestamp", "at") => json!("2030-01-01T00:00:00Z"),
        _ if is("date", "date") => json!("2030-01-01"),
        _ if is("time", "") => json!("12:00:00"),
        _ if is("uri,url", "url uri") => json!("https://example.com/"),
        _ if is("decimal,numeric", "price amount") => json!("1"),
        _ if is("color", "color colour") => json!("#336699"),
        _ if is("currency", "currency") => json!("EUR"),
        _ if is_free_text(name, schema) => json!(plain),
        (_, "string") if !schema.text("pattern").is_empty() => {
            return Sample::Guess(
                json!(plain),
                format!("it must match {}", schema.text("pattern")),
            );
        }
        (_, "string") if has_word(&last, NOT_FREE) || !format.is_empty() => {
            return Sample::Guess(json!(plain), "the description has no example".into());
        }
        (_, "string") => json!(plain),
        _ => {
            return Sample::Guess(
                json!(plain),
                "its type is unknown, or defined at another host".into(),
            );
        }
    })
}
