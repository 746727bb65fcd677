//! The operations of a description, in one form for OpenAPI 3 and Swagger 2.

use std::collections::HashMap;

use serde_json::Value;

use super::document::Document;
use super::schema::{Schema, entries, has_word, items, words};

/// An operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Endpoint<'a> {
    pub document: &'a Document,
    pub method: &'static str,
    pub path: &'a str,
    pub operation: &'a Value,
    path_item: &'a Value,
}

/// A parameter of an operation.
pub(super) struct Parameter<'a> {
    pub name: &'a str,
    /// `path`, `query` or `header`.
    pub place: &'a str,
    pub is_required: bool,
    pub schema: Schema<'a>,
}

/// The body of a request.
pub(super) struct Body<'a> {
    pub media_type: &'a str,
    pub schema: Schema<'a>,
}

/// The object that a body describes, without wrappers such as `data.attributes`.
pub(super) struct Payload<'a> {
    /// The names of the wrappers.
    pub path: Vec<&'a str>,
    pub schema: Schema<'a>,
}

/// Verbs in paths such as `/notes/create` and `/chat.getMessage`.
const CREATE_VERBS: &str = "create add new send insert";
const READ_VERBS: &str = "get info show fetch retrieve";

pub(super) const FORM: &str = "application/x-www-form-urlencoded";
pub(super) const JSON: &str = "application/json";

/// The content whose type is JSON, or else a form.
fn content(all: &Value) -> Option<(&str, &Value)> {
    let find = |is_wanted: fn(&str) -> bool| {
        entries(all).find(|(name, _)| is_wanted(name) && !name.contains('{'))
    };
    let json = find(|name| name.starts_with(JSON)).or(find(|name| name.contains("json")));
    json.or(find(|name| name == "*/*").map(|(_, any)| (JSON, any))).or(find(|name| name == FORM))
}

impl<'a> Endpoint<'a> {
    fn declared(&self) -> impl Iterator<Item = &'a Value> + use<'a> {
        let document = self.document;
        items(&self.operation["parameters"])
            .chain(items(&self.path_item["parameters"]))
            .map(|one| document.resolve(one))
    }

    pub fn parameters(&self) -> impl Iterator<Item = Parameter<'a>> + use<'a> {
        let document = self.document;
        self.declared().filter_map(move |one| {
            Some(Parameter {
                name: one["name"].as_str().filter(|name| !name.contains('{'))?,
                place: one["in"].as_str()?,
                is_required: one["required"] == true,
                schema: Schema::new(document, one.get("schema").unwrap_or(one)),
            })
        })
    }

    pub fn body(&self) -> Option<Body<'a>> {
        let of_swagger = self.parameters().find(|one| one.place == "body");
        of_swagger.map(|Parameter { schema, .. }| Body { media_type: JSON, schema }).or_else(|| {
            let (media_type, found) =
                content(&self.document.resolve(&self.operation["requestBody"])["content"])?;
            Some(Body { media_type, schema: Schema::new(self.document, &found["schema"]) })
        })
    }

    pub fn payload(&self) -> Option<Payload<'a>> {
        let mut payload = Payload { path: vec![], schema: self.body()?.schema };
        for wrappers in [&format!("data {}", self.noun()), "attributes"] {
            let fields = payload.schema.properties();
            let is_alone = fields.len() == 1;
            // Next to a title, `data` is an ordinary field.
            if fields.keys().any(|name| ["name", "title", "text", "body"].contains(name))
                && !is_alone
            {
                break;
            }
            let wrapper = fields.into_iter().find(|(name, field)| {
                (is_alone || has_noun(&words(name).concat(), wrappers))
                    && !field.properties().is_empty()
            });
            let Some((name, schema)) = wrapper else { break };
            payload.path.push(name);
            payload.schema = schema;
        }
        Some(payload)
    }

    /// The answer after a success.
    pub fn response(&self) -> &'a Value {
        let all = &self.operation["responses"];
        let success = all
            .get("201")
            .or(entries(all).find(|(status, _)| status.starts_with('2')).map(|(_, one)| one));
        self.document.resolve(success.unwrap_or(&all["default"]))
    }

    /// The schema of that answer.
    pub fn answer(&self) -> Schema<'a> {
        let response = self.response();
        let holder = content(&response["content"]).map_or(response, |(_, found)| found);
        Schema::new(self.document, &holder["schema"])
    }

    /// Whether PostgREST serves it. That selects rows with filters in the query.
    pub fn is_of_postgrest(&self) -> bool {
        let has_filter =
            |one: &Value| one["$ref"].as_str().is_some_and(|name| name.contains("/rowFilter."));
        items(&self.path_item["get"]["parameters"]).any(has_filter)
    }

    /// Whether it calls a stored procedure, as `/rpc/rotate` does.
    pub fn is_procedure(&self) -> bool {
        self.path.contains("/rpc/") && !self.claims_to_create()
    }

    /// What it is about, in words: `line items` for `/orders/{order}/lineItems/{id}` and `/shop.addLineItems`.
    pub fn subject(&self) -> String {
        for part in shape(self.path).rsplit(['/', '.', ':']) {
            let mut words = words(part);
            if words.len() > 1
                && part.starts_with("post")
                && words[0] == "post"
                && !part.ends_with('s')
            {
                words.remove(0);
            }
            words.retain(|word| !has_word(word, CREATE_VERBS) && !has_word(word, READ_VERBS));
            if !words.is_empty() {
                return words.join(" ");
            }
        }
        "object".into()
    }

    /// Its subject as one word in the singular.
    pub fn noun(&self) -> String {
        singular(&self.subject())
    }

    /// The shape of its path without a verb at the end: `/notes` for `/notes/create`.
    pub fn collection(&self) -> String {
        let path = shape(self.path);
        match path.rsplit_once('/') {
            Some((start, "create" | "add" | "new" | "get" | "show" | "info")) => start.into(),
            _ => path,
        }
    }

    pub fn ends_with_parameter(&self) -> bool {
        shape(self.path).ends_with("{}")
    }

    /// The first sentence about it, or else its name.
    pub fn summary(&self) -> &'a str {
        let texts =
            ["summary", "description", "operationId"].map(|key| self.operation[key].as_str());
        let text = texts.into_iter().flatten().find(|text| !text.is_empty()).unwrap_or_default();
        text.split(". ").flat_map(str::lines).find(|line| !line.is_empty()).unwrap_or_default()
    }

    /// Whether its summary says that it creates something.
    pub fn claims_to_create(&self) -> bool {
        let summary = self.summary();
        let verb = words(summary).into_iter().next().unwrap_or_default();
        has_noun(summary, "create upsert")
            || has_noun(&verb, CREATE_VERBS)
            || verb == "post" && has_word(summary, "new")
    }

    /// Whether it is a POST, or a PUT that creates something.
    pub fn can_create(&self) -> bool {
        let has_created =
            self.operation["responses"].get("201").is_some() && self.ends_with_parameter();
        self.method == "post" || self.method == "put" && (self.claims_to_create() || has_created)
    }

    /// The parameter of the query by which a read selects one object.
    pub fn id_parameter(&self) -> Option<Parameter<'a>> {
        let noun = self.noun();
        let has_verb = has_word(&shape(self.path), READ_VERBS);
        let is_plural = words(&self.subject()).concat() != noun;
        if is_plural && !has_verb || self.ends_with_parameter() || self.answer().kind() == "array" {
            return None;
        }
        self.parameters().find(|one| {
            let name = words(one.name).concat();
            // The name may abbreviate the noun, as `msgId` does.
            let mut letters = noun.chars();
            let is_id = name
                .strip_suffix("id")
                .is_some_and(|stem| stem.chars().all(|c| letters.any(|other| other == c)));
            one.place == "query" && one.schema.can_be_id() && is_id
        })
    }
}

/// Whether a name has one of these words, with or without the ending of a plural.
pub(super) fn has_noun(name: &str, list: &str) -> bool {
    words(name).iter().any(|word| {
        let stem = singular(word);
        list.split_whitespace().any(|other| other == word || other == stem)
    })
}

pub(super) fn singular(name: &str) -> String {
    let word = words(name).concat();
    match word.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None if ["sses", "xes", "ches", "shes"].iter().any(|end| word.ends_with(end)) => {
            word[..word.len() - 2].into()
        }
        None => word.strip_suffix('s').filter(|stem| !stem.ends_with('s')).unwrap_or(&word).into(),
    }
}

/// A path without the names of its parameters, and without a slash or `.json` at its end.
pub(super) fn shape(path: &str) -> String {
    let parts = path.split(['{', '}']).zip([false, true].into_iter().cycle());
    parts
        .map(|(part, is_name)| if is_name { "{}" } else { part })
        .collect::<String>()
        .trim_end_matches('/')
        .trim_end_matches(".json")
        .into()
}

/// The parameters of a path, each with the part of the path that ends with it.
pub(super) fn variables(path: &str) -> impl Iterator<Item = (&str, &str)> {
    path.match_indices('}')
        .filter_map(|(end, _)| Some((path[..end].rsplit_once('{')?.1, &path[..=end])))
}

fn has_paired_braces(path: &str) -> bool {
    path.matches(['{', '}']).collect::<String>().replace("{}", "").is_empty()
}

/// All operations, and the reads by what leads to them.
pub(super) struct Endpoints<'a> {
    pub all: Vec<Endpoint<'a>>,
    by_shape: HashMap<(&'static str, String), Endpoint<'a>>,
    reads_by_id: HashMap<&'a str, Endpoint<'a>>,
    /// The reads of one object, by their noun.
    reads_by_noun: HashMap<String, Vec<Endpoint<'a>>>,
}

impl<'a> Endpoints<'a> {
    pub fn new(document: &'a Document) -> Endpoints<'a> {
        let is_valid = |path: &str| {
            path.starts_with('/')
                && !path.starts_with("//")
                && has_paired_braces(path)
                && !path.contains(|c: char| c.is_whitespace() || c.is_control() || c == '#')
        };
        let paths =
            entries(document.resolve(&document.root["paths"])).filter(|(path, _)| is_valid(path));
        let all: Vec<_> = paths
            .flat_map(|(path, item)| {
                let path_item = document.resolve(item);
                ["get", "post", "put"].into_iter().filter_map(move |method| {
                    Some(Endpoint {
                        document,
                        method,
                        path,
                        operation: document.resolve(path_item.get(method)?),
                        path_item,
                    })
                })
            })
            .collect();
        let reads = || all.iter().copied().filter(|one| one.method == "get");
        let mut reads_by_noun = HashMap::<_, Vec<_>>::new();
        for read in reads().filter(|one| one.ends_with_parameter() || one.id_parameter().is_some())
        {
            reads_by_noun.entry(read.noun()).or_default().push(read);
        }
        Endpoints {
            by_shape: all.iter().map(|one| ((one.method, shape(one.path)), *one)).collect(),
            reads_by_id: reads()
                .filter_map(|one| Some((one.operation["operationId"].as_str()?, one)))
                .collect(),
            reads_by_noun,
            all,
        }
    }

    pub fn at(&self, method: &'static str, path: &str) -> Option<Endpoint<'a>> {
        self.by_shape.get(&(method, shape(path))).copied()
    }

    /// The read of the object that a request creates, and the `parameters` of the link to it. Links count most, then
    /// paths, and then the noun.
    pub fn read_of(&self, create: &Endpoint<'a>) -> Option<(Endpoint<'a>, &'a Value)> {
        if let Some(linked) = self.read_by_link(create) {
            return Some(linked);
        }
        let read = self.read_by_path(create).or_else(|| self.read_by_noun(create))?;
        Some((read, &Value::Null))
    }

    /// The first read with the same noun or answer to which the response links, and the `parameters` of that link.
    fn read_by_link(&self, create: &Endpoint<'a>) -> Option<(Endpoint<'a>, &'a Value)> {
        let answer = create.answer().name();
        for (_, link) in entries(&create.response()["links"]) {
            let link = create.document.resolve(link);
            if let Some(read) = self.link_target(link)
                && (read.noun() == create.noun() || read.answer().name() == answer)
            {
                return Some((read, &link["parameters"]));
            }
        }
        None
    }

    /// The read that a link names by its `operationId`, or else by its `operationRef`.
    fn link_target(&self, link: &Value) -> Option<Endpoint<'a>> {
        if let Some(id) = link["operationId"].as_str()
            && let Some(read) = self.reads_by_id.get(id)
        {
            return Some(*read);
        }
        let escaped =
            link["operationRef"].as_str()?.strip_prefix("#/paths/")?.strip_suffix("/get")?;
        let path = escaped.replace("~1", "/").replace("%7B", "{").replace("%7D", "}");
        self.at("get", &path)
    }

    /// The read at `/notes/{id}`, for `POST /notes` and for `PUT /notes/{id}`.
    fn read_by_path(&self, create: &Endpoint<'a>) -> Option<Endpoint<'a>> {
        let mut path = create.collection();
        let is_item = create.method == "put" && create.ends_with_parameter();
        if !is_item {
            path.push_str("/{}");
        }
        self.at("get", &path)
    }

    /// Of the reads of one object with the same noun, and with the same directory or answer, the first with the fewest
    /// parameters in its path.
    fn read_by_noun(&self, create: &Endpoint<'a>) -> Option<Endpoint<'a>> {
        let answer = create.answer().name();
        let collection = create.collection();
        self.reads_by_noun
            .get(&create.noun())?
            .iter()
            .filter(|read| {
                let is_sibling = directory(&read.collection()) == directory(&collection);
                let has_schema = answer.is_some() && read.answer().name() == answer;
                (is_sibling || has_schema) && read.answer().kind() != "array"
            })
            .min_by_key(|read| variables(read.path).count())
            .copied()
    }
}

/// The start of a path's shape: `/shop` for `/shop/notes` and for `/shop/notes/{}`.
fn directory(path: &str) -> Option<&str> {
    let (start, _) = path.trim_end_matches("/{}").rsplit_once('/')?;
    Some(start)
}
