//! A request of the scenario that is written, with comments where the description leaves something open.

use serde_json::Value;

use crate::quote;

/// The value of a field.
#[derive(Debug, Clone)]
pub(super) enum Sample {
    /// A number, a text with placeholders, or another scalar.
    Plain(Value),
    /// The environment variable with a secret.
    Env(String),
    /// A value that probably needs a change, and why.
    Guess(Value, String),
    List(Vec<Sample>),
    Object(Vec<(String, Sample)>),
}

impl Sample {
    pub fn text(text: impl Into<String>) -> Sample {
        Sample::Plain(text.into().into())
    }

    pub fn object<const N: usize>(fields: [(&str, Sample); N]) -> Sample {
        Sample::Object(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }

    /// The value for a header or a form, which take only texts.
    pub fn into_text(self) -> Sample {
        let text = |value: Value| if value.is_string() { value } else { value.to_string().into() };
        match self {
            Sample::Plain(value) => Sample::Plain(text(value)),
            Sample::Guess(value, reason) => Sample::Guess(text(value), reason),
            Sample::Env(_) => self,
            Sample::List(_) | Sample::Object(_) => Sample::Guess(
                "".into(),
                "write this list or object as the server expects it".into(),
            ),
        }
    }

    /// Itself and all values in it.
    fn all(&self) -> Vec<&Sample> {
        let inner = match self {
            Sample::List(items) => items.iter().flat_map(Sample::all).collect(),
            Sample::Object(fields) => fields.iter().flat_map(|(_, field)| field.all()).collect(),
            _ => vec![],
        };
        [vec![self], inner].concat()
    }

    pub fn guesses(&self) -> impl Iterator<Item = &String> {
        self.all()
            .into_iter()
            .filter_map(|one| if let Sample::Guess(_, why) = one { Some(why) } else { None })
    }

    pub fn variables(&self) -> impl Iterator<Item = &String> {
        self.all()
            .into_iter()
            .filter_map(|one| if let Sample::Env(name) = one { Some(name) } else { None })
    }

    /// Its YAML on one line.
    fn flow(&self) -> String {
        match self {
            Sample::Plain(value) | Sample::Guess(value, _) => {
                value.as_str().map_or_else(|| value.to_string(), quote)
            }
            Sample::Env(name) => format!("{{env: {name}}}"),
            Sample::List(items) => {
                format!("[{}]", items.iter().map(Sample::flow).collect::<Vec<_>>().join(", "))
            }
            Sample::Object(fields) => {
                let fields =
                    fields.iter().map(|(name, field)| format!("{}: {}", quote(name), field.flow()));
                format!("{{{}}}", fields.into_iter().collect::<Vec<_>>().join(", "))
            }
        }
    }

    /// The lines of a field with this value. Each guess has a line of its own, with its reason.
    pub fn lines(&self, name: &str) -> Vec<String> {
        let name = quote(name);
        let flow = self.flow();
        let indent = |lines: Vec<String>| lines.into_iter().map(|line| format!("  {line}"));
        let is_short = flow.len() < 70 && self.guesses().next().is_none();
        let inner = match self {
            Sample::Object(fields) if !is_short => {
                indent(Sample::of_fields(fields)).collect::<Vec<_>>()
            }
            Sample::List(items) if !is_short => {
                items.iter().flat_map(|item| indent(item.item_lines())).collect()
            }
            _ => return vec![format!("{name}: {flow}{}", self.remark())],
        };
        [vec![format!("{name}:")], inner].concat()
    }

    fn of_fields(fields: &[(String, Sample)]) -> Vec<String> {
        fields.iter().flat_map(|(name, field)| field.lines(name)).collect()
    }

    fn item_lines(&self) -> Vec<String> {
        let lines = match self {
            Sample::Object(fields) if !fields.is_empty() => Sample::of_fields(fields),
            _ => vec![self.flow() + &self.remark()],
        };
        lines
            .iter()
            .enumerate()
            .map(|(i, line)| format!("{} {line}", if i == 0 { '-' } else { ' ' }))
            .collect()
    }

    fn remark(&self) -> String {
        self.guesses().next().map(|why| format!("   # CHECK: {}", comment(why))).unwrap_or_default()
    }
}

/// A text of the description, for a comment or the terminal.
pub(super) fn comment(text: &str) -> String {
    let text = text.replace(|c: char| c.is_control() || c.is_whitespace() || c == '\u{feff}', " ");
    firedrill_text::shorten::text(text.trim(), 160)
}

/// The fields of a request, in their order.
#[derive(Debug, Clone, Default)]
pub(super) struct Request(pub Vec<(String, Sample)>);

impl Request {
    pub fn set(&mut self, field: &str, value: Sample) {
        self.0.push((field.into(), value));
    }

    /// Adds an entry to a field such as `headers`, or replaces it.
    pub fn add(&mut self, field: &str, name: &str, value: Sample) {
        match self.0.iter_mut().find(|(other, _)| other == field) {
            Some((_, Sample::Object(entries))) => {
                entries.retain(|(other, _)| other != name);
                entries.push((name.into(), value));
            }
            _ => self.set(field, Sample::Object(vec![(name.into(), value)])),
        }
    }
}

impl From<Request> for Sample {
    fn from(request: Request) -> Sample {
        Sample::Object(request.0)
    }
}
