//! Converts the texts of requests into templates. Each value is encoded for its place, so that it stays text.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use firedrill_core::secret::Secret;
use firedrill_scenario::Json;
use firedrill_scenario::fault::At;
use firedrill_workload::Error;
use firedrill_workload::client::http::{Encode, Template};

/// The characters that are encoded in a form.
const FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');
/// The characters that are encoded in a segment of a path, or in a query.
const URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'~').remove(b'-').remove(b'.').remove(b'_');

pub(super) fn text(secret: &Secret) -> Result<&str, Error> {
    secret.reveal().ok_or_else(|| Error::UnresolvedSecret(secret.to_string()))
}

pub(super) struct Templates<'a> {
    /// The names of the placeholders, except `id` and `key`.
    pub(super) variables: Vec<&'a str>,
}

impl Templates<'_> {
    pub(super) fn plain(&self, text: &str) -> Template {
        Template::parse(text, &self.variables, [str::to_string; 2])
    }

    pub(super) fn path(&self, path: &str) -> Template {
        let encode = |value: &str| utf8_percent_encode(value, URL).to_string();
        Template::parse(path, &self.variables, [str::to_string, encode])
    }

    /// A JSONPath, whose placeholders are in quotes.
    pub(super) fn json_path(&self, path: &str) -> Template {
        let encode = |value: &str| value.replace('\\', "\\\\").replace('\'', "\\'");
        Template::parse(path, &self.variables, [str::to_string, encode])
    }

    pub(super) fn header(&self, value: &Secret) -> Result<Template, Error> {
        self.field(value, str::to_string)
    }

    /// A text of the scenario with its placeholders, or a secret as it is.
    fn field(&self, secret: &Secret, encode: Encode) -> Result<Template, Error> {
        let value = text(secret)?;
        Ok(match secret.reference() {
            Some(_) => Template::literal(encode(value)),
            None => Template::parse(value, &self.variables, [encode; 2]),
        })
    }

    pub(super) fn form(&self, form: &BTreeMap<String, At<Secret>>) -> Result<Template, Error> {
        let encode: Encode = |text| utf8_percent_encode(text, FORM).to_string();
        form.iter().enumerate().try_fold(Template::default(), |form, (i, (name, value))| {
            let separator = Template::literal(if i == 0 { "" } else { "&" });
            let name = Template::parse(name, &self.variables, [encode; 2]);
            let value = Template::literal("=").then(self.field(value, encode)?);
            Ok(form.then(separator).then(name).then(value))
        })
    }

    pub(super) fn json(&self, json: &Json) -> Result<Template, Error> {
        /// A text as in a JSON string, without the quotes.
        fn inner(text: &str) -> String {
            let quoted = serde_json::Value::from(text).to_string();
            quoted[1..quoted.len() - 1].to_string()
        }
        let quoted = |text| Template::literal("\"").then(text).then(Template::literal("\""));
        let string = |text| quoted(Template::parse(text, &self.variables, [inner; 2]));
        let separator = |i| Template::literal(if i == 0 { "" } else { "," });
        Ok(match json {
            Json::Null => Template::literal("null"),
            Json::Bool(value) => Template::literal(value.to_string()),
            Json::Number(number) => Template::literal(number.to_string()),
            Json::Text(text) => match text.strip_prefix('{').and_then(|t| t.strip_suffix('}')) {
                Some(name) if self.variables.contains(&name) => Template::json(name),
                _ => string(text),
            },
            Json::Secret(secret) => quoted(self.field(secret, inner)?),
            Json::List(items) => {
                let mut list = Template::literal("[");
                for (i, item) in items.iter().enumerate() {
                    list = list.then(separator(i)).then(self.json(item)?);
                }
                list.then(Template::literal("]"))
            }
            Json::Map(fields) => {
                let mut map = Template::literal("{");
                for (i, (name, field)) in fields.iter().enumerate() {
                    let name = string(name).then(Template::literal(":"));
                    map = map.then(separator(i)).then(name).then(self.json(field)?);
                }
                map.then(Template::literal("}"))
            }
        })
    }
}
