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
    base path hash version ip host zone timezone address filter pattern format by nonce \
    emoji avatar icon image visibility gid sid uid rid guid etag href timestamp";
/// Words in the names of texts that usually must differ between objects.
const UNIQUE: &str = "name title slug username login sku code reference key identifier";

/// Words in the names of fields that give rights.
const PRIVILEGES: &str = "\
    admin administrator superuser superadmin sudo staff moderator privileged privilege \
    privileges role roles permission permissions scopes authorities";
/// Words in the names of texts that mean nothing to the server.
const ANY_TEXT: &str = "text body content message note notes comment subject description summary";
const NO_EXAMPLE: &str = "the description has no example";
const PERIOD: &str = "a made-up time; the end must be after the start";
/// Words in the names of the two ends of a period.
const STARTS: &str = "start starts begin begins from since checkin";
const ENDS: &str = "end ends until to finish stop due expires expiry expiration checkout";

pub(super) fn is_password(name: &str, schema: &Schema) -> bool {
    let is_named = has_word(name, "password password1 password2 pass passwd pwd passphrase");
    ["string", ""].contains(&schema.kind()) && (is_named || schema.text("format") == "password")
}

pub(super) fn is_privilege(name: &str) -> bool {
    has_word(name, PRIVILEGES) || words(name).first().is_some_and(|word| word == "can")
}

/// The value that gives the fewest rights.
fn least_privilege(schema: &Schema) -> Sample {
    if schema.kind() == "boolean" {
        return Sample::Plain(json!(false));
    }
    let lowest =
        ["none", "guest", "viewer", "read", "user", "member"].into_iter().find_map(|word| {
            let mut choices = items(schema.get("enum")).filter_map(Value::as_str);
            choices.find(|choice| choice.eq_ignore_ascii_case(word))
        });
    let value = if schema.is_number() { json!(0) } else { json!(lowest.unwrap_or("none")) };
    Sample::Guess(value, "choose the value with the fewest rights".into())
}

/// The placeholder for an id that the client chooses.
pub(super) fn id_placeholder(schema: &Schema) -> &'static str {
    let is_short = schema.get("maxLength").as_u64().is_some_and(|most| most < 36);
    if schema.is_number() {
        "{int32}"
    } else if is_short {
        "{id}"
    } else {
        "{uuid}"
    }
}

/// The value of a field with such an id.
pub(super) fn new_id(schema: &Schema) -> Sample {
    let placeholder = id_placeholder(schema);
    let reason = if placeholder != "{uuid}" {
        "a new id for each write; remove it if the server assigns ids".into()
    } else if !schema.text("pattern").is_empty() {
        format!("it must differ in each write, and match {}", schema.text("pattern"))
    } else {
        return Sample::text(placeholder);
    };
    Sample::Guess(json!(placeholder), reason)
}

/// Whether a field takes any text.
pub(super) fn is_free_text(name: &str, schema: &Schema) -> bool {
    let last = words(name).pop().unwrap_or_default();
    takes_value(schema)
        && !has_word(&last, NOT_FREE)
        && !is_password(name, schema)
        && !is_privilege(name)
        && !schema.is_resource_name()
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
            // Enums of Protocol Buffers begin with a value that means "missing".
            !text.is_empty() && !text.contains('{') && !text.ends_with("UNSPECIFIED")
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
    let format = schema.text("format");
    let last = words(name).pop().unwrap_or_default();
    if is_password(name, schema) {
        // Both placeholders are random. The start satisfies rules about kinds of characters.
        let is_short = schema.get("maxLength").as_u64().is_some_and(|most| most < 55);
        return Sample::text(if is_short { "Pw-{id}" } else { "Pw-{id}{uuid}" });
    }
    if is_privilege(name) {
        return least_privilege(schema);
    }
    let has_choices = ["enum", "const"].iter().any(|keyword| !schema.get(keyword).is_null());
    if schema.kind() == "string" && !has_choices {
        if has_word(&last, "secret token") {
            return Sample::Env(variable(name));
        }
        if format == "email" || last == "email" {
            return Sample::text(format!("{unique}@example.com"));
        }
        if format == "uuid" {
            return Sample::text("{uuid}");
        }
        // `code` identifies the object, and `country_code` does not.
        if takes_value(schema)
            && has_word(&last, UNIQUE)
            && (is_free_text(name, schema)
                || words(name).len() == 1
                || has_word(name, "idempotency"))
        {
            return Sample::text(unique);
        }
        if let Some(time) = time(name, schema) {
            return time;
        }
    }
    match example(schema) {
        Some(value) => Sample::Plain(value),
        None if schema.is_number() => number(name, schema),
        None if schema.kind() == "boolean" => Sample::Plain(json!(false)),
        None => text(name, schema),
    }
}

/// A date or a time. The ends of a period ignore their examples, which are often equal or in the past.
fn time(name: &str, schema: &Schema) -> Option<Sample> {
    let is_end = has_word(name, ENDS);
    let is_period = is_end || has_word(name, STARTS);
    let format = schema.text("format");
    if example(schema).is_some() && (!is_period || format.is_empty()) {
        return example(schema).map(|value| {
            if is_period {
                Sample::Guess(value, "it is only an example".into())
            } else {
                Sample::Plain(value)
            }
        });
    }
    let year = if has_word(name, "birth birthday birthdate born") { 1990 } else { 2030 };
    let step = 1 + u8::from(is_end);
    let kind = if format.is_empty() { words(name).pop()? } else { format.into() };
    let value = match kind.split(' ').next()? {
        "time" if !format.is_empty() => format!("1{step}:00:00"),
        "date-time" | "timestamp" | "at" | "time" => format!("{year}-01-0{step}T00:00:00Z"),
        "date" => format!("{year}-01-0{step}"),
        _ => return None,
    };
    let reason = if is_period { PERIOD } else { NO_EXAMPLE };
    Some(Sample::Guess(json!(value), reason.into()))
}

fn number(name: &str, schema: &Schema) -> Sample {
    let bound = |keyword| schema.get(keyword).as_f64();
    let least =
        bound("minimum").map(|least| least + f64::from(*schema.get("exclusiveMinimum") == true));
    let least = least.or(bound("exclusiveMinimum").map(|bound| bound + 1.0)).unwrap_or(1.0);
    let least = least.max(1.0) + f64::from(has_word(name, ENDS));
    let value = json!(least.min(bound("maximum").unwrap_or(least)) as i64);
    if has_word(name, STARTS) || has_word(name, ENDS) {
        Sample::Guess(value, PERIOD.into())
    } else if has_word(name, NOT_FREE) {
        Sample::Guess(value, NO_EXAMPLE.into())
    } else {
        Sample::Plain(value)
    }
}

/// A text for a field without an example.
fn text(name: &str, schema: &Schema) -> Sample {
    let length = |keyword| schema.get(keyword).as_u64().map(|length| length.min(1000) as usize);
    let mut plain = format!("{:x<1$}", "drill", length("minLength").unwrap_or(0));
    plain.truncate(length("maxLength").unwrap_or(usize::MAX));
    let format = schema.text("format");
    let last = words(name).pop().unwrap_or_default();
    let value = match if format.is_empty() { last.as_str() } else { format } {
        "uri" | "url" => "https://example.com/",
        "decimal" | "numeric" | "price" | "amount" => "1",
        "color" | "colour" => "#336699",
        "currency" => "EUR",
        _ if is_free_text(name, schema) && has_word(&last, ANY_TEXT) => return Sample::text(plain),
        _ => quoted_word(schema.text("description")).unwrap_or(&plain),
    };
    let reason = if schema.kind() != "string" {
        "its type is unknown, or defined at another host".into()
    } else if !schema.text("pattern").is_empty() {
        format!("it must match {}", schema.text("pattern"))
    } else {
        NO_EXAMPLE.into()
    };
    Sample::Guess(json!(value), reason)
}

/// The first word in quotes, as in "'O' for open, 'P' for private".
fn quoted_word(description: &str) -> Option<&str> {
    let mut quoted =
        description.split_whitespace().filter(|word| word.starts_with(['\'', '"', '`']));
    let word = quoted.next()?.trim_matches(|c: char| c.is_ascii_punctuation());
    (!word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || c == '_')).then_some(word)
}
