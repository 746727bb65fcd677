//! Fills requests with values, and creates the objects that they refer to first.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Value, json};

use super::endpoint::{
    Body, Endpoint, Endpoints, FORM, JSON, Parameter, shape, singular, variables,
};
use super::harm::Harm;
use super::ids::id_selector;
use super::request::{Request, Sample};
use super::schema::{Schema, has_word, json_path, words};
use super::values;

/// The most parents of a resource, and the most fields of all its requests. They also end circles.
const PARENTS_MAX: usize = 4;
const FIELDS_MAX: usize = 200;
const DEPTH_MAX: usize = 6;
/// Words in the names of headers that identify the caller.
const CREDENTIALS: &str =
    "authorization auth key apikey token secret password user username cookie session";
/// The names of placeholders that firedrill fills itself.
const RESERVED: &str = "id key run value from after user uuid attempt name password token";

/// The harmless requests that create objects, with the fewest parameters first.
#[derive(Default)]
pub(super) struct Creators<'a> {
    /// By the shape of the path of their object.
    by_item: HashMap<String, Endpoint<'a>>,
    by_noun: HashMap<String, Endpoint<'a>>,
}

impl<'a> Creators<'a> {
    pub fn new(endpoints: &Endpoints<'a>) -> Creators<'a> {
        let mut all: Vec<_> = endpoints
            .all
            .iter()
            .copied()
            .filter(|one| one.can_create() && !one.ends_with_parameter())
            .filter(|one| one.body().is_some() && Harm::of(one).is_none())
            .collect();
        all.sort_by_key(|one| (variables(one.path).count(), one.path.len()));
        let mut creators = Creators::default();
        for create in all {
            let read = endpoints.read_of(&create).map(|(read, _)| shape(read.path));
            for item in read.into_iter().chain([create.collection() + "/{}"]) {
                creators.by_item.entry(item).or_insert(create);
            }
            creators.by_noun.entry(create.noun()).or_insert(create);
        }
        creators
    }
}

/// The field of a write that gets `{value}`, and the one that identifies the object.
pub(super) struct Roles<'a> {
    pub text: &'a [&'a str],
    /// The name of the read's parameter.
    pub id: &'a str,
}

/// A parameter of a query that selects one object.
pub(super) struct Filter<'a> {
    pub name: &'a str,
    pub value: String,
}

/// How the fields of one body are filled.
struct Filling<'a> {
    /// A text that differs between requests.
    unique: &'a str,
    /// The path of the field that gets `{value}`. Empty for a parent.
    text: &'a [&'a str],
    /// The path of the new object.
    payload: &'a [&'a str],
    /// The names that its id may have, separated by spaces.
    ids: String,
    /// A table fills its key and its defaults itself, although they are required.
    is_table: bool,
}

impl Filling<'_> {
    /// Whether a field of the object at `parent` needs a value. `required`: the required fields of that object.
    fn needs(
        &self,
        parent: &[&str],
        required: &BTreeSet<&str>,
        name: &str,
        field: &Schema,
    ) -> bool {
        if required.contains(name) {
            return true;
        }
        // Servers often need a title or a name that their description does not require.
        let is_name = name == "title" || (name == "name" && required.is_empty());
        if is_name && self.payload.starts_with(parent) && values::is_free_text(name, field) {
            return true;
        }
        // JSON:API has the type of an object next to its attributes.
        if parent == ["data"] && name == "type" && self.payload == ["data", "attributes"] {
            return true;
        }
        // If the field were left out, the object would get the privilege.
        values::is_privilege(name) && *field.get("default") == true
    }

    /// Whether the server fills a field itself.
    fn is_generated(&self, field: &Schema) -> bool {
        if *field.get("readOnly") == true {
            return true;
        }
        let is_serial_key = is_own_key(field) && field.is_number();
        let has_default = !field.get("default").is_null();
        self.is_table && (is_serial_key || has_default)
    }

    /// Whether a field may be the id of the new object.
    fn is_id(&self, name: &str, field: &Schema) -> bool {
        let has_id_name = has_word(&words(name).concat(), &self.ids);
        (is_own_key(field) || has_id_name) && field.can_be_id()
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
    /// The placeholder of the id in the body of the write.
    sent_id: Option<&'static str>,
}

impl<'a> Builder<'a> {
    pub fn new(creators: &'a Creators<'a>, prefix: &'a str) -> Builder<'a> {
        let (prepare, bound, begun, names) = Default::default();
        Builder {
            creators,
            prefix,
            prepare,
            bound,
            begun,
            names,
            fields_left: FIELDS_MAX,
            sent_id: None,
        }
    }

    /// The request that creates an object. Without `roles`, the object is a parent.
    pub fn create(&mut self, endpoint: &Endpoint<'a>, roles: Option<&Roles>) -> Request {
        self.begun.push(endpoint.path);
        // The longest path first, because one request may create what several parameters name.
        for (_, item) in variables(endpoint.path).collect::<Vec<_>>().into_iter().rev() {
            let creator = self.creators.by_item.get(&shape(item));
            if let Some(creator) = creator
                && !self.bound.contains_key(&shape(item))
            {
                self.add_parent(creator, |this, request| {
                    this.capture_path(creator, request, item, (&Value::Null, None))
                });
            }
        }
        let unique = if roles.is_some() { "{value}" } else { "{run}-{key}" };
        let mut request = self.request(endpoint, None);
        let is_table = endpoint.is_of_postgrest();
        if is_table {
            request.add("headers", "Prefer", Sample::text("return=representation"));
        }
        if let Some(Body { media_type, schema }) = endpoint.body() {
            if media_type != FORM && !media_type.starts_with(JSON) {
                request.add("headers", "Content-Type", Sample::text(media_type));
            }
            let id = words(roles.map_or("", |roles| roles.id)).concat();
            let filling = Filling {
                unique,
                text: roles.map_or(&[], |roles| roles.text),
                payload: &endpoint.payload().map(|payload| payload.path).unwrap_or_default(),
                ids: format!("id uuid uid guid {}id {id}", endpoint.noun()),
                is_table,
            };
            match self.object(&schema, &[], &filling) {
                Sample::Object(fields) if media_type == FORM => {
                    for (name, value) in fields {
                        request.add("form", &name, value.into_text());
                    }
                }
                body => request.set(if media_type == FORM { "form" } else { "json" }, body),
            }
        }
        request
    }

    /// A request without a body. `filter`: the first parameter of its query.
    pub fn request(&self, endpoint: &Endpoint<'a>, filter: Option<&Filter>) -> Request {
        let mut doubts = vec![];
        let path = self.fill_path(endpoint, &mut doubts);
        let query = fill_query(endpoint, filter, &mut doubts);
        let target = format!("{}{path}{query}", self.prefix);
        let target = if doubts.is_empty() {
            Sample::text(target)
        } else {
            Sample::Guess(target.into(), doubts.join("; "))
        };

        let mut request = Request::default();
        request.set(endpoint.method, target);
        for header in endpoint.parameters().filter(|one| one.is_required && one.place == "header") {
            if let Some(value) = header_value(&header) {
                request.add("headers", header.name, value);
            }
        }
        request
    }

    /// The path with a placeholder for each bound parameter. Each other one gets an example, and adds a doubt.
    fn fill_path(&self, endpoint: &Endpoint<'a>, doubts: &mut Vec<String>) -> String {
        let mut path = String::new();
        let mut previous_end = 0;
        for (name, item) in variables(endpoint.path) {
            // `item` is the path up to and including `{name}`.
            let start = item.len() - name.len() - "{}".len();
            path += endpoint.path.get(previous_end..start).unwrap_or_default();
            previous_end = item.len();
            if let Some(placeholder) = self.bound.get(&shape(item)) {
                path += placeholder;
                continue;
            }
            doubts.push(format!("put in an existing `{name}`"));
            let parameter = endpoint.parameters().find(|one| one.name == name);
            let example = parameter.and_then(|one| values::example(&one.schema));
            path += &example.as_ref().map_or("1".into(), url_text);
        }
        path + &endpoint.path[previous_end..]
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
            // The answer has the id of the new object, and not those of its parents.
            let is_parent = shape(create.path).starts_with(&shape(part));
            if is_parent || self.bound.contains_key(&shape(part)) {
                continue;
            }
            let linked = link[name].as_str().or(link[format!("path.{name}")].as_str());
            let linked = linked.and_then(|source| source.strip_prefix("$response.body#/"));
            let linked = linked.map(|pointer| {
                Sample::text(json_path("$", &pointer.split('/').collect::<Vec<_>>()))
            });
            let parameter = read.and_then(|read| read.parameters().find(|one| one.name == name));
            let schema = parameter.map(|one| one.schema);
            let selector = linked.unwrap_or_else(|| id_selector(create, name, schema.as_ref()));
            if let Some(id) = self.sent_id
                && read.is_some()
                && matches!(selector, Sample::Guess(..))
            {
                self.bind(part, id);
                continue;
            }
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

    /// The object at a path of the body, with its required fields.
    fn object(&mut self, schema: &Schema<'a>, path: &[&str], filling: &Filling) -> Sample {
        let required = schema.required();
        let is_new_object = filling.payload.starts_with(path);
        let mut fields = vec![];
        for (name, field) in schema.properties() {
            let field_path = [path, &[name]].concat();
            let is_wrapper =
                filling.text.starts_with(&field_path) || filling.payload.starts_with(&field_path);
            let is_needed =
                filling.needs(path, &required, name, &field) && !filling.is_generated(&field);
            let value = if filling.text == field_path {
                Sample::text("{value}")
            } else if is_wrapper {
                self.object(&field, &field_path, filling)
            } else if !is_needed || self.fields_left == 0 {
                continue;
            } else if is_new_object && filling.is_id(name, &field) {
                let is_parent = filling.text.is_empty();
                if !is_parent {
                    self.sent_id = Some(values::id_placeholder(&field));
                }
                values::new_id(&field)
            } else {
                self.value(&field, &field_path, filling)
            };
            fields.push((name.to_string(), value));
        }
        // In a scenario, this would read a file or a variable.
        if let [(name, _)] = &fields[..]
            && (name == "env" || name == "file")
        {
            return Sample::Guess(json!({}), format!("it needs the field `{name}`"));
        }
        Sample::Object(fields)
    }

    fn value(&mut self, schema: &Schema<'a>, path: &[&str], filling: &Filling) -> Sample {
        let name = path.last().copied().unwrap_or_default();
        self.fields_left = self.fields_left.saturating_sub(1);
        match schema.kind() {
            "object" | "array" if path.len() > DEPTH_MAX => {
                Sample::Guess(Value::Null, "its schema is too deep, or contains itself".into())
            }
            "object" if values::is_privilege(name) => {
                Sample::Guess(json!({}), "add the fewest rights that the server accepts".into())
            }
            "array" if values::is_privilege(name) => Sample::List(vec![]),
            _ if values::is_privilege(name) => values::scalar(name, schema, filling.unique),
            "object" => self.object(schema, path, filling),
            "array"
                if !schema.item().required().is_empty()
                    || schema.get("minItems").as_u64() > Some(0) =>
            {
                Sample::List(vec![self.value(&schema.item(), &[path, &[name]].concat(), filling)])
            }
            "array" => Sample::List(vec![]),
            _ => self
                .reference(name, schema)
                .unwrap_or_else(|| values::scalar(name, schema, filling.unique)),
        }
    }

    /// The id of another object, if the field needs one. That object is created first if the API can do so.
    fn reference(&mut self, name: &str, schema: &Schema<'a>) -> Option<Sample> {
        let table = foreign_key(schema, "table");
        // `owner_id` refers to an `owner`.
        let mut parts = words(name);
        let has_id_suffix =
            parts.len() > 1 && parts.pop_if(|last| has_word(last, "id uuid pk ids")).is_some();
        let noun = singular(table.unwrap_or(&parts.concat()));
        let is_id = has_id_suffix || name == "id" || table.is_some();
        let is_link = schema.text("format") == "uri";
        let may_refer =
            is_id || is_link || schema.kind() == "integer" || schema.text("format") == "uuid";
        if !may_refer {
            return None;
        }

        let key = format!("field {noun}");
        if let Some(placeholder) = self.bound.get(&key) {
            return Some(Sample::text(placeholder.clone()));
        }
        if let Some(creator) = self.creators.by_noun.get(&noun) {
            let default_column = if is_link { "url" } else { "id" };
            let column = foreign_key(schema, "column").unwrap_or(default_column);
            let selector = id_selector(creator, column, Some(schema));
            let placeholder =
                self.add_parent(creator, |this, request| this.capture(request, &noun, selector));
            if let Some(placeholder) = placeholder {
                self.bound.insert(key, placeholder.clone());
                return Some(Sample::text(placeholder));
            }
        }
        // A parameter of the path may have captured it.
        if self.names.contains(&noun) {
            return Some(Sample::text(format!("{{{noun}}}")));
        }
        if !is_id {
            return None;
        }
        let first_id = if schema.kind() == "string" { json!("1") } else { json!(1) };
        let value = values::example(schema).unwrap_or(first_id);
        let reason = format!("the drill does not create this {noun}; it may have to exist");
        Some(Sample::Guess(value, reason))
    }
}

/// Whether PostgREST describes a column as a primary key that is not also a foreign key.
fn is_own_key(column: &Schema) -> bool {
    let description = column.text("description");
    description.contains("<pk/>") && !description.contains("<fk ")
}

/// An attribute of `<fk table='users' column='id'/>`, which PostgREST puts in the description of a foreign key.
fn foreign_key<'a>(schema: &Schema<'a>, attribute: &str) -> Option<&'a str> {
    let (_, rest) = schema.text("description").split_once(&format!(" {attribute}='"))?;
    rest.split('\'').next()
}

/// Where the last parameter of a path ends.
fn last_variable_end(path: &str) -> usize {
    path.rfind('}').map_or(0, |at| at + 1)
}

/// The query with the filter and the required parameters, including its `?`. Empty if there are none. Each value that
/// is made up or missing adds a doubt.
fn fill_query(endpoint: &Endpoint, filter: Option<&Filter>, doubts: &mut Vec<String>) -> String {
    let pair = |name: &str, value: &str| format!("{}={value}", url_text(&name.into()));
    let mut pairs = vec![];
    if let Some(filter) = filter {
        pairs.push(pair(filter.name, &filter.value));
    }
    for parameter in endpoint.parameters().filter(|one| one.is_required && one.place == "query") {
        let name = parameter.name;
        if filter.is_some_and(|filter| filter.name == name) {
            continue;
        }
        match values::scalar(name, &parameter.schema, "{uuid}") {
            Sample::Plain(value) => pairs.push(pair(name, &url_text(&value))),
            Sample::Guess(value, _) => {
                pairs.push(pair(name, &url_text(&value)));
                doubts.push(format!("the value of `{name}` is made up"));
            }
            _ => doubts.push(format!("add the required parameter `{name}`")),
        }
    }
    if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
}

/// A value for a path or a query.
fn url_text(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), String::from);
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~{}".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(encode).collect()
}

/// The value of a required header. `None`: the client sets it, or its name is invalid.
fn header_value(header: &Parameter) -> Option<Sample> {
    let name = header.name.to_lowercase();
    let is_valid =
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if !is_valid || ["accept", "content-type", "content-length", "host"].contains(&name.as_str()) {
        return None;
    }
    Some(if has_word(header.name, "idempotency request correlation") {
        Sample::text("{uuid}")
    } else if has_word(header.name, CREDENTIALS) {
        Sample::Env(values::variable(header.name))
    } else {
        values::scalar(header.name, &header.schema, "{uuid}").into_text()
    })
}
