//! The operations of a description, in one form for OpenAPI 3 and Swagger 2.

use std::collections::HashMap;

use serde_json::Value;

use super::document::Document;
use super::schema::{Schema, entries, items, words};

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

pub(super) const FORM: &str = "application/x-www-form-urlencoded";
pub(super) const JSON: &str = "application/json";

/// The content whose type is JSON, or else a form.
fn content(all: &Value) -> Option<(&str, &Value)> {
    let find = |is_wanted: fn(&str) -> bool| entries(all).find(|(name, _)| is_wanted(name));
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
                name: one["name"].as_str()?,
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

    /// What it is about, as one word in the singular: `order` for `/shops/{shop}/orders/{id}`.
    pub fn noun(&self) -> String {
        singular(
            self.path
                .rsplit('/')
                .find(|part| !part.is_empty() && !part.contains('{'))
                .unwrap_or("item"),
        )
    }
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

/// A path without the names of its parameters, and without a slash at its end.
pub(super) fn shape(path: &str) -> String {
    let parts = path.split(['{', '}']).zip([false, true].into_iter().cycle());
    String::from_iter(parts.map(|(part, is_name)| if is_name { "{}" } else { part }))
        .trim_end_matches('/')
        .into()
}

/// The parameters of a path, each with the part of the path that ends with it.
pub(super) fn variables(path: &str) -> impl Iterator<Item = (&str, &str)> {
    path.match_indices('}')
        .filter_map(|(end, _)| Some((path[..end].rsplit_once('{')?.1, &path[..=end])))
}

/// All operations, and the reads by what leads to them.
pub(super) struct Endpoints<'a> {
    pub all: Vec<Endpoint<'a>>,
    by_shape: HashMap<(&'static str, String), Endpoint<'a>>,
    reads_by_id: HashMap<&'a str, Endpoint<'a>>,
    /// The reads of one object, by the name of its schema.
    reads_by_answer: HashMap<&'a str, Vec<Endpoint<'a>>>,
}

impl<'a> Endpoints<'a> {
    pub fn new(document: &'a Document) -> Endpoints<'a> {
        let is_valid = |path: &str| {
            path.starts_with('/')
                && !path.contains(|c: char| c.is_whitespace() || c.is_control() || c == '#')
        };
        let paths =
            entries(document.resolve(&document.root["paths"])).filter(|(path, _)| is_valid(path));
        let all = Vec::from_iter(paths.flat_map(|(path, item)| {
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
        }));
        let reads = || all.iter().copied().filter(|one| one.method == "get");
        let mut reads_by_answer = HashMap::<_, Vec<_>>::new();
        for read in reads().filter(|one| shape(one.path).ends_with("{}")) {
            read.answer()
                .name()
                .into_iter()
                .for_each(|name| reads_by_answer.entry(name).or_default().push(read));
        }
        Endpoints {
            by_shape: all.iter().map(|one| ((one.method, shape(one.path)), *one)).collect(),
            reads_by_id: reads()
                .filter_map(|one| Some((one.operation["operationId"].as_str()?, one)))
                .collect(),
            reads_by_answer,
            all,
        }
    }

    pub fn at(&self, method: &'static str, path: &str) -> Option<Endpoint<'a>> {
        self.by_shape.get(&(method, shape(path))).copied()
    }

    /// The read of the object that a request creates, and the `parameters` of the link to it. Links count most, then
    /// paths, and then the schema of the answer.
    pub fn read_of(&self, create: &Endpoint<'a>) -> Option<(Endpoint<'a>, &'a Value)> {
        let answer = create.answer().name();
        let links =
            entries(&create.response()["links"]).map(|(_, link)| create.document.resolve(link));
        let mut linked = links.filter_map(|link| {
            let path =
                || link["operationRef"].as_str()?.strip_prefix("#/paths/")?.strip_suffix("/get");
            let by_path = || {
                self.at("get", &path()?.replace("~1", "/").replace("%7B", "{").replace("%7D", "}"))
            };
            let by_id =
                link["operationId"].as_str().and_then(|id| self.reads_by_id.get(id).copied());
            Some((by_id.or_else(by_path)?, &link["parameters"]))
        });
        let linked =
            linked.find(|(read, _)| read.noun() == create.noun() || read.answer().name() == answer);
        let below = || {
            self.at(
                "get",
                &format!(
                    "{}{}",
                    shape(create.path),
                    if create.method == "put" { "" } else { "/{}" }
                ),
            )
        };
        let by_schema = || {
            let all = self
                .reads_by_answer
                .get(answer?)?
                .iter()
                .filter(|read| read.noun() == create.noun());
            all.min_by_key(|read| variables(read.path).count()).copied()
        };
        linked.or_else(|| Some((below().or_else(by_schema)?, &Value::Null)))
    }
}
