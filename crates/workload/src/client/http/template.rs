//! Texts with placeholders, and the values that replace them.

use std::collections::HashMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::RwLock;
use serde_json::Value;
use sha2::{Digest, Sha256};

use firedrill_record::history::Key;

/// The start of `{base64(TEXT)}`.
const BASE64: &str = "{base64(";

/// Encodes a text for its place in a request.
pub type Encode = fn(&str) -> String;

/// The values that outlast a request, by name and by the key that they belong to, if any.
#[derive(Default)]
pub(super) struct Variables(RwLock<HashMap<String, HashMap<Option<Key>, Value>>>);

impl Variables {
    pub(super) fn all(&self) -> Vec<(String, Option<Key>, Value)> {
        let all = self.0.read();
        let values =
            all.iter().flat_map(|(name, values)| values.iter().map(move |one| (name, one)));
        values.map(|(name, (key, value))| (name.clone(), *key, value.clone())).collect()
    }

    /// Visits the text of each value, without a copy of those that are texts.
    pub(super) fn for_each_text(&self, mut visit: impl FnMut(&str)) {
        for value in self.0.read().values().flat_map(HashMap::values) {
            match value {
                Value::String(text) => visit(text),
                other => visit(&text_of(other)),
            }
        }
    }

    pub(super) fn set(&self, name: &str, key: Option<Key>, value: Value) {
        self.0.write().entry(name.into()).or_default().insert(key, value);
    }

    pub(super) fn remove(&self, name: &str) {
        self.0.write().remove(name);
    }

    /// The name under which a user's own value is kept.
    pub(super) fn name_for_user(name: &str, user: u32) -> String {
        format!("{name}#{user}")
    }

    pub(super) fn get(&self, name: &str, key: Key) -> Option<Value> {
        let all = self.0.read();
        let values = all.get(name)?;
        values.get(&None).or_else(|| values.get(&Some(key))).cloned()
    }
}

/// Does not print the values, which may be secrets.
impl std::fmt::Debug for Variables {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_set().entries(self.0.read().keys()).finish()
    }
}

/// The values that replace placeholders.
#[derive(Debug, Clone, Copy)]
pub(super) struct Placeholders<'a> {
    /// Unique for each operation, also among several runs.
    pub(super) id: u64,
    /// Unique for each attempt of an operation.
    pub(super) attempt: u64,
    /// Below the number of keys.
    pub(super) key: Key,
    /// Below the number of users, if the client has some.
    pub(super) user: Option<u32>,
    /// The values that the session has captured.
    pub(super) session: Option<&'a Variables>,
    /// The arguments of the operation, such as `value`.
    pub(super) arguments: &'a [(&'a str, Value)],
    pub(super) variables: &'a Variables,
}

impl Placeholders<'_> {
    /// A UUID of version 4 that follows from the run and the ID.
    fn uuid(&self) -> String {
        let run = self.variables.get("run", self.key).unwrap_or_default();
        let hash = Sha256::digest(format!("{run}{}", self.id));
        let hex: String = hash[..16].iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }

    /// A large number below 2^31. A hash of that size would repeat, so it counts from a hash of the run.
    fn int32(&self) -> u64 {
        const RANGE: u64 = 500_000_000;
        let run = text_of(&self.variables.get("run", self.key).unwrap_or_default());
        let start =
            Sha256::digest(run)[..4].iter().fold(0, |all, byte| all << 8 | u64::from(*byte));
        let value = text_of(&self.get("value").unwrap_or_default());
        let end = value.rsplit_once('-').map_or("", |(_, end)| end.trim_end_matches('z'));
        match end.parse::<u64>() {
            Ok(element) if value.matches('-').count() == 1 => 2 * RANGE + (start + element) % RANGE,
            _ => RANGE + self.id % RANGE,
        }
    }

    fn get(&self, name: &str) -> Option<Value> {
        let argument = self.arguments.iter().find(|(other, _)| *other == name);
        let of_user = |user| match name {
            "user" => Some(u32::to_string(&user).into()),
            _ => self.variables.get(&Variables::name_for_user(name, user), self.key),
        };
        argument
            .map(|(_, value)| value.clone())
            .or_else(|| self.variables.get(name, self.key))
            .or_else(|| self.session?.get(name, self.key))
            .or_else(|| of_user(self.user?))
            .or_else(|| (name == "attempt").then(|| self.attempt.to_string().into()))
            .or_else(|| (name == "int32").then(|| self.int32().into()))
    }
}

/// A string without its quotes, or any other value as JSON.
pub(super) fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

/// A text with placeholders: `{id}`, `{uuid}`, `{key}`, those of variables, and `{base64(TEXT)}`.
#[derive(Clone, Default)]
pub struct Template(Vec<Part>);

#[derive(Clone)]
enum Part {
    Text(String),
    Id,
    Uuid,
    Key,
    Variable(String, Encode),
    /// A text in base64.
    Base64(Template, Encode),
    /// A whole JSON value, so that a number stays a number.
    Json(String),
}

impl Template {
    /// Parses a text. `variables` are the names of further placeholders; other names in braces are text. The first
    /// function encodes the parts between the placeholders, and the second one the values of variables.
    pub fn parse(text: &str, variables: &[&str], [literal, value]: [Encode; 2]) -> Template {
        if let Some((before, rest)) = text.split_once(BASE64)
            && let Some((inner, after)) = rest.split_once(")}")
        {
            let encoded = Template::parse(inner, variables, [str::to_string; 2]);
            return Template::parse(before, variables, [literal, value])
                .then(Template(vec![Part::Base64(encoded, value)]))
                .then(Template::parse(after, variables, [literal, value]));
        }
        let mut parts = vec![];
        let mut done = 0;
        for (range, name) in firedrill_text::braces::find(text) {
            let part = match name {
                "id" => Part::Id,
                "key" => Part::Key,
                _ if variables.contains(&name) => Part::Variable(name.into(), value),
                // After the variables, because a scenario may capture a value of this name.
                "uuid" => Part::Uuid,
                _ => continue,
            };
            parts.extend([Part::Text(literal(&text[done..range.start])), part]);
            done = range.end;
        }
        parts.push(Part::Text(literal(&text[done..])));
        Template(parts)
    }

    /// A text without placeholders, such as a secret.
    pub fn literal(text: impl Into<String>) -> Template {
        Template(vec![Part::Text(text.into())])
    }

    /// The value of a variable as JSON.
    pub fn json(variable: &str) -> Template {
        Template(vec![Part::Json(variable.into())])
    }

    /// Appends another text.
    #[must_use]
    pub fn then(mut self, other: Template) -> Template {
        self.0.extend(other.0);
        self
    }

    /// Whether it has this variable.
    pub(super) fn uses(&self, variable: &str) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Variable(name, _) if name == variable))
    }

    /// Whether all variables have a value.
    pub(super) fn is_complete(&self, placeholders: Placeholders) -> bool {
        self.0.iter().all(|part| match part {
            Part::Variable(name, _) | Part::Json(name) => placeholders.get(name).is_some(),
            Part::Base64(inner, _) => inner.is_complete(placeholders),
            Part::Text(_) | Part::Id | Part::Uuid | Part::Key => true,
        })
    }

    /// Replaces the placeholders. A variable without a value is an empty text.
    pub(super) fn fill(&self, placeholders: Placeholders) -> String {
        let mut filled = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => filled += text,
                Part::Id => filled += &placeholders.id.to_string(),
                Part::Uuid => filled += &placeholders.uuid(),
                Part::Base64(inner, encode) => {
                    filled += &encode(&BASE64_STANDARD.encode(inner.fill(placeholders)));
                }
                Part::Key => filled += &placeholders.key.to_string(),
                Part::Variable(name, encode) => {
                    filled.extend(placeholders.get(name).map(|value| encode(&text_of(&value))));
                }
                Part::Json(name) => {
                    filled += &placeholders.get(name).unwrap_or_else(|| "".into()).to_string()
                }
            }
        }
        filled
    }
}

impl From<&str> for Template {
    fn from(text: &str) -> Template {
        Template::parse(text, &[], [str::to_string; 2])
    }
}

/// Does not print the text, which may contain secrets.
impl std::fmt::Debug for Template {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        write!(f, "Template({} parts)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_follows_from_the_id_and_base64_has_placeholders() {
        let fill = |text: &str, id, attempt| {
            let variables = &Variables::default();
            let arguments = &[("value", "?>?".into())];
            let values = Placeholders {
                id,
                attempt,
                key: 2,
                user: None,
                session: None,
                arguments,
                variables,
            };
            Template::parse(text, &["value"], [str::to_string, |text| text.replace('/', "%2F")])
                .fill(values)
        };
        let uuid = fill("{uuid}", 7, 1);
        assert_eq!(uuid.split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
        assert!(uuid == fill("{uuid}", 7, 2) && uuid != fill("{uuid}", 8, 1));
        assert_eq!(fill("a={base64({value}{key})}&{key}", 0, 0), "a=Pz4%2FMg==&2");
    }

    #[test]
    fn int32_is_a_json_number_that_follows_from_the_element() {
        let fill = |value: &str, id| -> i32 {
            let variables = &Variables::default();
            let arguments = &[("value", value.into())];
            let key = 0;
            let user = None;
            let session = None;
            let values = Placeholders { id, attempt: id, key, user, session, arguments, variables };
            Template::json("int32").fill(values).parse().unwrap()
        };
        assert_eq!(fill("fd1v0-17", 1) + 1, fill("fd1v3-18z", 1 << 52));
        assert!(fill("fd1v0-t1", 1 << 52) != fill("fd1v0-t2", 7) && fill("", 0) >= 500_000_000);
    }

    #[test]
    fn placeholders_are_replaced_outside_secrets() {
        let variables = Variables::default();
        variables.set("room", Some(3), "{id}b".into());
        let arguments = [("value", Value::from(5))];
        let values = Placeholders {
            id: 7,
            attempt: 8,
            key: 3,
            user: None,
            session: None,
            arguments: &arguments,
            variables: &variables,
        };
        let encode: [Encode; 2] = [|text| text.replace('"', "\\\""), str::to_uppercase];
        let text = Template::parse("{key} \"{id}\" {other} {{room}} {", &["room"], encode);
        let text = text.then(Template::literal(" {id}")).then(Template::json("value"));
        assert_eq!(text.fill(values), "3 \\\"7\\\" {other} {{ID}B} { {id}5");
        assert_eq!(Template::json("password").fill(values), "\"\"");
        assert!(text.is_complete(values) && !text.is_complete(Placeholders { key: 2, ..values }));
    }
}
