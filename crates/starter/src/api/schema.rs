//! The schemas of bodies and parameters, with their references and combinations resolved.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::document::Document;

/// How many schemas are combined into one. The limit also ends circles.
const PARTS_MAX: usize = 32;
/// How many fields of an object are searched for nested ones.
const NESTED_MAX: usize = 40;

/// A schema: the parts of its `allOf`, and the first choice of its `oneOf` or `anyOf` that is not null.
#[derive(Debug, Clone)]
pub(super) struct Schema<'a> {
    document: &'a Document,
    parts: Vec<&'a Value>,
}

/// A field of an object or of an object in it, after the names that lead to it.
pub(super) type Field<'a> = (Vec<&'a str>, Schema<'a>);

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

pub(super) fn entries(object: &Value) -> impl Iterator<Item = (&str, &Value)> + Clone {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

impl<'a> Schema<'a> {
    pub fn new(document: &'a Document, schema: &'a Value) -> Schema<'a> {
        let mut parts = vec![schema];
        let mut done = 0;
        while parts.len() < PARTS_MAX
            && let Some(&part) = parts.get(done)
        {
            let target = part["$ref"].as_str().map(|reference| document.at(reference));
            let choice = items(&part["oneOf"])
                .chain(items(&part["anyOf"]))
                .find(|one| one["type"] != "null");
            parts.extend(target.into_iter().chain(items(&part["allOf"])).chain(choice));
            done += 1;
        }
        Schema { document, parts }
    }

    /// The value of a keyword, or null.
    pub fn get(&self, keyword: &str) -> &'a Value {
        self.parts.iter().find_map(|part| part.get(keyword)).unwrap_or(&Value::Null)
    }

    pub fn text(&self, keyword: &str) -> &'a str {
        self.get(keyword).as_str().unwrap_or_default()
    }

    /// Its type, such as `string`. Empty if it is unknown.
    pub fn kind(&self) -> &'a str {
        let kind = self.get("type");
        let listed =
            items(kind).chain([kind]).filter_map(Value::as_str).find(|kind| *kind != "null");
        listed.unwrap_or(if self.get("properties").is_object() { "object" } else { "" })
    }

    pub fn is_number(&self) -> bool {
        ["integer", "number"].contains(&self.kind())
    }

    /// Whether its type suits an id or a cursor.
    pub fn can_be_id(&self) -> bool {
        !["object", "array", "boolean"].contains(&self.kind())
    }

    /// Whether it is an id in the form of a path, such as `notes/7`.
    pub fn is_resource_name(&self) -> bool {
        let description = self.text("description").to_lowercase();
        description.contains("s/{") && has_word(&description, "format form name")
            || description.contains("resource name of")
    }

    /// The reference by which it has a name.
    pub fn name(&self) -> Option<&'a str> {
        self.get("$ref").as_str()
    }

    pub fn item(&self) -> Schema<'a> {
        Schema::new(self.document, self.get("items"))
    }

    pub fn properties(&self) -> BTreeMap<&'a str, Schema<'a>> {
        let all = self.parts.iter().rev().flat_map(|part| entries(&part["properties"]));
        // A name with braces would be taken for a placeholder.
        let all = all.filter(|(name, _)| !name.contains('{'));
        all.map(|(name, schema)| (name, Schema::new(self.document, schema))).collect()
    }

    pub fn required(&self) -> BTreeSet<&'a str> {
        self.parts
            .iter()
            .flat_map(|part| items(&part["required"]))
            .filter_map(Value::as_str)
            .collect()
    }

    /// Its fields, then those of its objects, and then those in `data.attributes`.
    pub fn fields(&self) -> Vec<Field<'a>> {
        let children = |(path, schema): &Field<'a>| {
            let all = schema.properties().into_iter();
            all.map(|(name, field)| ([&path[..], &[name]].concat(), field)).collect::<Vec<_>>()
        };
        let mut all = children(&(vec![], self.clone()));
        let objects = all.iter().filter(|(_, schema)| schema.kind() == "object").take(NESTED_MAX);
        all.extend(objects.flat_map(children).collect::<Vec<_>>());
        let attributes = all.iter().find(|(path, _)| *path == ["data", "attributes"]);
        all.extend(attributes.map(children).unwrap_or_default());
        all
    }
}

/// The JSONPath of a field below `start`, such as `$`.
pub(super) fn json_path(start: &str, names: &[&str]) -> String {
    let step = |name: &&str| {
        if name.starts_with(char::is_alphabetic)
            && name.chars().all(|c| c.is_alphanumeric() || c == '_')
        {
            format!(".{name}")
        } else {
            format!("['{}']", name.replace('\\', "\\\\").replace('\'', "\\'"))
        }
    };
    start.to_string() + &names.iter().map(step).collect::<String>()
}

/// The words of a name in lower case: `projectId` and `project_id` have `project` and `id`.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut text = String::new();
    for c in name.chars() {
        if c.is_uppercase() && text.ends_with(char::is_lowercase) {
            text.push(' ');
        }
        text.push(c);
    }
    let all = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    all.map(str::to_lowercase).collect()
}

/// Whether a name has one of these words, which spaces separate.
pub(super) fn has_word(name: &str, list: &str) -> bool {
    words(name).iter().any(|word| list.split_whitespace().any(|other| other == word))
}
