//! Fills requests with values, and creates the objects that they refer to first.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::endpoint::{Body, Endpoint, Endpoints, FORM, JSON, shape, singular, variables};
use super::request::{Request, Sample};
use super::schema::{Schema, entries, has_word, json_path, words};
use super::values;

/// The most parents of a resource, and the most fields of all its requests. They also end circles.
const PARENTS_MAX: usize = 4;
const FIELDS_MAX: usize = 200;
const DEPTH_MAX: usize = 6;
/// The names of placeholders that firedrill fills itself.
const RESERVED: &str = "id key run value from after user uuid attempt name password token";

/// The requests that create objects, with the fewest parameters first.
#[derive(Default)]
pub(super) struct Creators<'a> {
    /// By the shape of the path of their object.
    by_item: HashMap<String, Endpoint<'a>>,
    by_noun: HashMap<String, Endpoint<'a>>,
}

impl<'a> Creators<'a> {
    pub fn new(endpoints: &Endpoints<'a>) -> Creators<'a> {
        let mut all = Vec::from_iter(
            endpoints
                .all
                .iter()
                .copied()
                .filter(|one| one.method == "post" && one.body().is_some()),
        );
        all.sort_by_key(|one| {
            (has_word(one.path, "admin"), variables(one.path).count(), one.path.len())
        });
        let mut creators = Creators::default();
        for create in all {
            let read = endpoints.read_of(&create).map(|(read, _)| shape(read.path));
            for item in read.into_iter().chain([shape(create.path) + "/{}"]) {
                creators.by_item.entry(item).or_insert(create);
            }
            creators.by_noun.entry(create.noun()).or_insert(create);
        }
        creators
    }
}

/// Builds the requests of one resource.
pub(super) struct Builder<'a> {
    creators: &'a Creators<'a>,
    /// The start of all paths.
    prefix: &'a str,
    /// The requests that create the parents, in order.
    pub prepare: Vec<Request>,
    /// The placeholder of each parameter of a path, by the shape of the path up to it.
    bound: HashMap<String, String>,
    /// The paths of the requests that were begun.
    begun: Vec<&'a str>,
    names: Vec<String>,
    fields_left: usize,
}

impl<'a> Builder<'a> {
    pub fn new(creators: &'a Creators<'a>, prefix: &'a str) -> Builder<'a> {
        let (prepare, bound, begun, names) = Default::default();
        Builder { creators, prefix, prepare, bound, begun, names, fields_left: FIELDS_MAX }
    }

    /// The request that creates an object. `text`: the field that gets `{value}`; without one, it is a parent.
    pub fn create(&mut self, endpoint: &Endpoint<'a>, text: Option<&[&str]>) -> Request {
        self.begun.push(endpoint.path);
        // The longest first, because one request may create what several parameters name.
        for (_, item) in Vec::from_iter(variables(endpoint.path)).into_iter().rev() {
            let creator = self.creators.by_item.get(&shape(item));
            if let Some(creator) = creator.filter(|_| !self.bound.contains_key(&shape(item))) {
                self.add_parent(creator, |this, request| {
                    this.capture_path(creator, request, item, (&Value::Null, None))
                });
            }
        }
        let unique = if text.is_some() { "{value}" } else { "{run}-{key}" };
        let mut request = self.request(endpoint, "");
        let is_table = endpoint.is_of_postgrest();
        if is_table {
            request.add("headers", "Prefer", Sample::text("return=representation"));
        }
        if let Some(Body { media_type, schema }) = endpoint.body() {
            if media_type != FORM && !media_type.starts_with(JSON) {
                request.add("headers", "Content-Type", Sample::text(media_type));
            }
            let body = self.object(&schema, text.unwrap_or_default(), (unique, is_table), 0);
            request.set(if media_type == FORM { "form" } else { "json" }, body);
        }
        request
    }

    /// A request without a body. `query`: its first parameter.
    pub fn request(&self, endpoint: &Endpoint<'a>, query: &str) -> Request {
        let (mut path, mut open) = (String::new(), None);
        let mut done = 0;
        for (name, item) in variables(endpoint.path) {
            path += endpoint.path.get(done..item.len() - name.len() - 2).unwrap_or_default();
            done = item.len();
            let example = || {
                endpoint
                    .parameters()
                    .find(|one| one.name == name)
                    .and_then(|one| values::example(&one.schema))
            };
            path += &self.bound.get(&shape(item)).cloned().unwrap_or_else(|| {
                open = Some(format!("no request creates `{name}`; put in one that exists"));
                example().as_ref().map_or("1".into(), url_text)
            });
        }
        let mut target = format!("{}{path}{}", self.prefix, &endpoint.path[done..]);
        let (mut pairs, mut headers) =
            (Vec::from_iter((!query.is_empty()).then(|| query.to_string())), vec![]);
        for one in endpoint.parameters().filter(|one| one.is_required) {
            match (one.place, values::scalar(one.name, &one.schema, "{uuid}")) {
                ("header", value)
                    if one.name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) =>
                {
                    headers.push((one.name, value))
                }
                ("query", Sample::Plain(value)) => {
                    pairs.push(format!("{}={}", url_text(&one.name.into()), url_text(&value)))
                }
                ("query", _) => open = Some(format!("add the required parameter `{}`", one.name)),
                _ => {}
            }
        }
        if !pairs.is_empty() {
            target += &format!("?{}", pairs.join("&"));
        }
        let mut request = Request::default();
        request.set(
            endpoint.method,
            open.map_or_else(|| Sample::text(&target), |why| Sample::Guess(json!(target), why)),
        );
        headers.into_iter().for_each(|(name, value)| request.add("headers", name, value));
        request
    }

    /// Gives the parameter at the end of this path a fixed text.
    pub fn bind(&mut self, item: &str, text: &str) {
        self.bound.insert(shape(item), text.into());
    }

    /// Captures the parameters of an object's path that are still open. `link` has the sources of parameters, and
    /// `read` their types.
    pub fn capture_path(
        &mut self,
        create: &Endpoint<'a>,
        request: &mut Request,
        item: &str,
        (link, read): (&Value, Option<&Endpoint<'a>>),
    ) {
        for (name, part) in variables(item) {
            if self.bound.contains_key(&shape(part)) {
                continue;
            }
            let linked = link[name].as_str().or(link[format!("path.{name}")].as_str());
            let linked = linked.and_then(|source| source.strip_prefix("$response.body#/"));
            let linked = linked
                .map(|pointer| Sample::text(json_path("$", &Vec::from_iter(pointer.split('/')))));
            let parameter = read.and_then(|read| read.parameters().find(|one| one.name == name));
            let is_number = parameter.is_some_and(|one| one.schema.kind() == "integer");
            let selector = linked.unwrap_or_else(|| id_selector(create, name, is_number));
            let noun =
                if part.len() >= last_variable_end(item) { create.noun() } else { name.into() };
            let placeholder = self.capture(request, &noun, selector);
            self.bind(part, &placeholder);
        }
    }

    /// Adds a capture with a name of its own, and returns its placeholder.
    pub fn capture(&mut self, request: &mut Request, noun: &str, selector: Sample) -> String {
        let mut name = noun.replace(|c: char| !c.is_ascii_alphanumeric(), "");
        if !name.starts_with(char::is_alphabetic) || has_word(&name, RESERVED) {
            name = format!("new_{name}");
        }
        while self.names.contains(&name) {
            name += "2";
        }
        request.add("capture", &name, selector);
        self.names.push(name.clone());
        format!("{{{name}}}")
    }

    /// Creates a parent before the load. `None`: that would be a circle, or one too many.
    fn add_parent<T>(
        &mut self,
        creator: &Endpoint<'a>,
        capture: impl FnOnce(&mut Self, &mut Request) -> T,
    ) -> Option<T> {
        if self.begun.contains(&creator.path) || self.begun.len() > PARENTS_MAX {
            return None;
        }
        let mut request = self.create(creator, None);
        // The values that are captured only once would be hidden as secrets.
        request.set("for_each", Sample::text("key"));
        let captured = capture(self, &mut request);
        self.prepare.push(request);
        Some(captured)
    }

    /// An object with its required fields, and `{value}` at the path `text`. A table gives its key and its defaults
    /// their values itself, although they are required.
    fn object(
        &mut self,
        schema: &Schema<'a>,
        text: &[&str],
        (unique, is_table): (&str, bool),
        depth: usize,
    ) -> Sample {
        let (required, mut fields) = (schema.required(), vec![]);
        for (name, field) in schema.properties() {
            let rest =
                text.split_first().filter(|(first, _)| **first == name).map(|(_, rest)| rest);
            let is_key = field.text("description").contains("<pk/>")
                && field.kind() == "integer"
                && !field.text("description").contains("<fk ");
            let is_generated = *field.get("readOnly") == true
                || is_table && (is_key || !field.get("default").is_null());
            let value = match rest {
                Some([]) => Sample::text("{value}"),
                Some(rest) => self.object(&field, rest, (unique, is_table), depth + 1),
                None if !required.contains(name) || is_generated || self.fields_left == 0 => {
                    continue;
                }
                None => self.value(name, &field, unique, depth + 1),
            };
            fields.push((name.to_string(), value));
        }
        // In a scenario, this would read a file or a variable.
        if matches!(&fields[..], [(name, _)] if name == "env" || name == "file") {
            return Sample::Guess(json!({}), format!("it needs the field `{}`", fields[0].0));
        }
        Sample::Object(fields)
    }

    fn value(&mut self, name: &str, schema: &Schema<'a>, unique: &str, depth: usize) -> Sample {
        self.fields_left = self.fields_left.saturating_sub(1);
        match schema.kind() {
            "object" | "array" if depth > DEPTH_MAX => {
                Sample::Guess(Value::Null, "its schema is too deep, or contains itself".into())
            }
            "object" => self.object(schema, &[], (unique, false), depth),
            "array"
                if schema.item().kind() == "object"
                    || schema.get("minItems").as_u64() > Some(0) =>
            {
                Sample::List(vec![self.value(name, &schema.item(), unique, depth + 1)])
            }
            "array" => Sample::List(vec![]),
            _ => {
                self.reference(name, schema).unwrap_or_else(|| values::scalar(name, schema, unique))
            }
        }
    }

    /// The id of another object, if the field needs one.
    fn reference(&mut self, name: &str, schema: &Schema<'a>) -> Option<Sample> {
        let attribute = |name: &str| {
            schema.text("description").split_once(&format!(" {name}='"))?.1.split('\'').next()
        };
        let mut parts = words(name);
        let has_id =
            parts.len() > 1 && parts.pop_if(|last| has_word(last, "id uuid pk ids")).is_some();
        let noun = singular(attribute("table").unwrap_or(&parts.concat()));
        let (is_link, key) = (schema.text("format") == "uri", format!("field {noun}"));
        let is_id = has_id || attribute("table").is_some();
        if !(is_id || is_link || schema.kind() == "integer" || schema.text("format") == "uuid") {
            return None;
        }
        if let Some(creator) =
            self.creators.by_noun.get(&noun).filter(|_| !self.bound.contains_key(&key))
        {
            let selector = id_selector(
                creator,
                attribute("column").unwrap_or(if is_link { "url" } else { "id" }),
                false,
            );
            let placeholder =
                self.add_parent(creator, |this, request| this.capture(request, &noun, selector));
            self.bound.extend(placeholder.map(|placeholder| (key.clone(), placeholder)));
        }
        let in_path = || self.names.contains(&noun).then(|| format!("{{{noun}}}"));
        let guess = || {
            let value = values::example(schema).unwrap_or(if schema.kind() == "string" {
                json!("1")
            } else {
                json!(1)
            });
            is_id.then(|| {
                Sample::Guess(
                    value,
                    format!("no request creates this {noun}; it may have to exist"),
                )
            })
        };
        self.bound.get(&key).cloned().or_else(in_path).map(Sample::text).or_else(guess)
    }
}

/// Where the last parameter of a path ends.
fn last_variable_end(path: &str) -> usize {
    path.rfind('}').map_or(0, |at| at + 1)
}

/// A value for a path or a query.
fn url_text(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), String::from);
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._~{}".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// Where the answer of a request has the value of this parameter.
pub(super) fn id_selector(create: &Endpoint, parameter: &str, is_number: bool) -> Sample {
    if create.is_of_postgrest() {
        return Sample::text(json_path("$[0]", &[parameter]));
    }
    let (answer, wanted) = (create.answer(), words(parameter));
    let (last, noun) = (wanted.last().cloned().unwrap_or_default(), create.noun());
    let fields = Vec::from_iter(
        answer
            .fields(2)
            .into_iter()
            .filter(|(_, field)| !["object", "array"].contains(&field.kind())),
    );
    let (by_name, by_number) =
        ("slug login username name id uuid", format!("id {noun}id uuid pk number key"));
    let find = |parents: &[String], names: &str| {
        names.split_whitespace().find_map(|name| {
            let is_at = |path: &[&str]| {
                path.split_last().is_some_and(|(own, above)| {
                    words(own).concat() == name
                        && above.iter().map(|one| words(one).concat()).eq(parents.iter().cloned())
                })
            };
            fields.iter().find(|(path, _)| is_at(path))
        })
    };
    let usual = match last.as_str() {
        "index" | "number" => "number index id",
        _ if is_number || has_word(&last, "id pk uuid key") => &by_number,
        _ => by_name,
    };
    let names = format!("{} {last} {usual}", wanted.concat());
    let inside = || find(&[wanted.concat()], by_name).filter(|_| wanted.concat() != noun);
    let mut wrappers = ["data", "result", "item", &noun].into_iter();
    let found = inside()
        .or_else(|| find(&[], &names))
        .or_else(|| wrappers.find_map(|one| find(&[one.into()], &names)));
    let has_location = entries(&create.response()["headers"])
        .any(|(name, _)| name.eq_ignore_ascii_case("location"));
    match found {
        Some((path, _)) => Sample::text(json_path("$", path)),
        None if has_location => Sample::Object(vec![("header".into(), Sample::text("Location"))]),
        None if ["string", "integer"].contains(&answer.kind()) => Sample::text("$"),
        None => Sample::Guess(
            json!("$.id"),
            format!("the description does not say where the answer has `{parameter}`"),
        ),
    }
}
