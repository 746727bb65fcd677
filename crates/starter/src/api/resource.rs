//! Pairs a request that creates something with the one that reads it back.

use serde_json::{Value, json};

use super::builder::{Builder, Creators, Filter, Roles};
use super::endpoint::{Endpoint, Endpoints, FORM, shape, variables};
use super::harm::Harm;
use super::ids::id_selector;
use super::request::{Request, Sample};
use super::schema::{Field, Schema, has_word, json_path, words};
use super::values::{id_placeholder, is_free_text};

/// Words in the names of fields that hold what users write.
const PROSE: &str = "text body content message msg note comment title subject";
/// Words in the names of other fields that usually take any text.
const LABELS: &str = "name description summary notes label";

/// Something that a drill can write and read back.
pub(super) struct Resource<'a> {
    pub create: Endpoint<'a>,
    pub read: Endpoint<'a>,
    pub prepare: Vec<Request>,
    pub insert: Request,
    /// The request of `read`.
    pub fetch: Request,
    pub is_list: bool,
    pub harm: Option<Harm>,
    /// The lower, the more likely it works without a change.
    pub cost: usize,
}

/// How an object is read back.
enum Read<'a> {
    /// At its own path, with the parameters of the link there.
    Item(&'a Value),
    /// With a filter of PostgREST.
    Row,
    List,
}

/// The request that reads back what `create` writes. `is_put`: `create` is a PUT with the id in its path.
fn find_read<'a>(
    create: &Endpoint<'a>,
    endpoints: &Endpoints<'a>,
    is_put: bool,
) -> Option<(Endpoint<'a>, Read<'a>)> {
    if let Some((read, link)) = endpoints.read_of(create) {
        // A lookup needs a parameter for the id. The parameters that it shares with the write name the parents.
        let has_id = is_put
            || read.id_parameter().is_some()
            || variables(read.path).any(|(_, part)| !shape(create.path).starts_with(&shape(part)));
        if !has_id {
            return None;
        }
        return Some((read, Read::Item(link)));
    }
    if create.method == "put" {
        return None;
    }
    let read = endpoints.at("get", &create.collection())?;
    let kind = if create.is_of_postgrest() { Read::Row } else { Read::List };
    Some((read, kind))
}

/// The fields of the objects in a read's answer, after the JSONPath of these objects.
fn objects<'a>(read: &Endpoint<'a>, kind: &Read) -> Option<(String, Schema<'a>)> {
    let answer = read.answer();
    match kind {
        Read::Item(_) => Some(("$".into(), answer)),
        _ if answer.kind() == "array" || answer.kind().is_empty() => {
            Some(("$[*]".into(), answer.item()))
        }
        _ => {
            let lists = answer
                .fields()
                .into_iter()
                .filter(|(_, field)| field.kind() == "array" && field.item().kind() == "object");
            let names = format!("data items results {}", read.subject());
            let (path, list) = lists.min_by_key(|(path, _)| !has_word(&path.join(" "), &names))?;
            Some((json_path("$", &path) + "[*]", list.item()))
        }
    }
}

/// The field of the body that gets the value.
struct TextField<'a> {
    path: Vec<&'a str>,
    /// Where a read has it.
    selector: Sample,
    cost: usize,
}

/// Chooses the field with the lowest cost among those that take a free text, and that a read returns. The second
/// argument is the result of [`objects`].
fn text_field<'a>(
    create: &Endpoint<'a>,
    (start, stored): &(String, Schema<'a>),
) -> Option<TextField<'a>> {
    let payload = create.payload()?;
    let is_form = create.body()?.media_type == FORM;
    let required = payload.schema.required();
    let stored = stored.fields();
    let wrappers = format!("data attributes result item {}", create.noun());

    let mut choices = vec![];
    for (inner, field) in payload.schema.fields() {
        let Some(&name) = inner.last() else { continue };
        let is_foreign_key = field.text("description").contains("<fk ");
        if !is_free_text(name, &field) || is_foreign_key {
            continue;
        }
        let is_required = required.contains(inner[0]);
        let path = [&payload.path[..], &inner].concat();
        let is_in_optional_object = inner.len() > 1 && !is_required;
        let is_nested_in_form = is_form && path.len() > 1;
        if is_in_optional_object || is_nested_in_form {
            continue;
        }
        let Some(selector) = text_selector(&path, start, &stored, &wrappers) else { continue };
        let cost = name_cost(name) + usize::from(!is_required) + 3 * selector.guesses().count();
        choices.push(TextField { path, selector, cost });
    }
    choices.into_iter().min_by_key(|choice| choice.cost)
}

/// Where a read returns the text that was written at `path`. `stored`: the fields of the read's objects, which are at
/// the JSONPath `start`. `wrappers`: words in the names of fields that only wrap such an object.
fn text_selector(path: &[&str], start: &str, stored: &[Field], wrappers: &str) -> Option<Sample> {
    let name = *path.last()?;
    if stored.is_empty() {
        let reason = "the description does not say what this answer has";
        return Some(Sample::Guess(json!(json_path(start, path)), reason.into()));
    }
    let texts: Vec<&[&str]> = stored
        .iter()
        .filter(|(_, field)| matches!(field.kind(), "string" | ""))
        .map(|(other, _)| other.as_slice())
        .collect();
    let is_in_other_object = |other: &[&str]| other.len() > 1 && !has_word(other[0], wrappers);

    let same = texts
        .iter()
        .copied()
        .filter(|other| other.last() == Some(&name))
        .min_by_key(|&other| (other != path, is_in_other_object(other)));
    if let Some(same) = same {
        return Some(Sample::text(json_path(start, same)));
    }

    if !is_prose(name) {
        return None;
    }
    let similar = texts.into_iter().find(|&other| {
        !is_in_other_object(other) && other.last().is_some_and(|last| is_prose(last))
    })?;
    let reason = format!("the answer has no `{name}`; this field may have its text");
    Some(Sample::Guess(json!(json_path(start, similar)), reason))
}

/// Whether the whole name of a field is one of [`PROSE`].
fn is_prose(name: &str) -> bool {
    has_word(&words(name).concat(), PROSE)
}

/// The lower, the more likely a field with this name takes any text.
fn name_cost(name: &str) -> usize {
    if is_prose(name) {
        0
    } else if has_word(&words(name).concat(), LABELS) {
        2
    } else if has_word(name, PROSE) || has_word(name, LABELS) {
        3
    } else {
        4
    }
}

impl<'a> Resource<'a> {
    /// `None`: the request creates nothing with a free text, or nothing reads that.
    pub fn of(
        create: Endpoint<'a>,
        endpoints: &Endpoints<'a>,
        creators: &'a Creators<'a>,
        prefix: &'a str,
    ) -> Option<Resource<'a>> {
        let is_put = create.method == "put" && create.ends_with_parameter();
        // A PUT usually changes what a POST has created.
        let has_post = endpoints.at("post", shape(create.path).trim_end_matches("/{}")).is_some();
        let is_creating = create.can_create() || (is_put && !has_post);
        if !is_creating {
            return None;
        }
        let (read, kind) = find_read(&create, endpoints, is_put)?;
        let text = text_field(&create, &objects(&read, &kind)?)?;

        let mut builder = Builder::new(creators, prefix);
        // With a PUT, the client chooses the id.
        if is_put && let Some((name, item)) = variables(create.path).last() {
            let parameter = create.parameters().find(|one| one.name == name);
            builder.bind(item, parameter.map_or("{uuid}", |one| id_placeholder(&one.schema)));
        }
        let is_list = matches!(kind, Read::List);
        let id = match variables(read.path).last() {
            Some((name, _)) if !is_list && read.ends_with_parameter() => name,
            _ => "",
        };
        let mut insert = builder.create(&create, Some(&Roles { text: &text.path, id }));

        let filter = match kind {
            Read::Item(link) => {
                builder.capture_path(&create, &mut insert, read.path, (link, Some(&read)));
                id_filter(&create, &read, &mut builder, &mut insert)
            }
            Read::Row => Some(row_filter(&create, &mut builder, &mut insert, text.path[0])?),
            Read::List => None,
        };
        let mut fetch = builder.request(&read, filter.as_ref());
        fetch.set(if is_list { "values" } else { "value" }, text.selector);
        if is_list && let Some(next) = next_page(&read) {
            fetch.set("next", next);
        }

        let prepare = builder.prepare;
        let requests = prepare.iter().chain([&insert, &fetch]).cloned().map(Sample::from);
        // The user can correct a few guesses, so they must not outweigh the kind of object.
        let guesses = Sample::List(requests.collect()).guesses().count().min(4);
        let cost = text.cost
            + guesses
            + prepare.len().max(variables(create.path).count())
            + 3 * usize::from(is_list)
            + 2 * usize::from(is_put)
            + 10 * usize::from(create.operation["deprecated"] == true);
        Some(Resource {
            create,
            read,
            prepare,
            insert,
            fetch,
            is_list,
            harm: Harm::of(&create),
            cost,
        })
    }

    /// Its path for a list of candidates.
    pub fn label(&self) -> String {
        match self.harm {
            Some(harm) => format!("{} ({harm})", self.create.path),
            None => self.create.path.into(),
        }
    }
}

/// Selects an object by the id that `insert` captures. `None`: the read has no id in its query.
fn id_filter<'a>(
    create: &Endpoint<'a>,
    read: &Endpoint<'a>,
    builder: &mut Builder<'a>,
    insert: &mut Request,
) -> Option<Filter<'a>> {
    let parameter = read.id_parameter()?;
    let selector = id_selector(create, parameter.name, Some(&parameter.schema));
    let value = builder.capture(insert, &create.noun(), selector);
    Some(Filter { name: parameter.name, value })
}

/// Selects a row by its key, so that a key that is given twice shows. Without one, by its text.
fn row_filter<'a>(
    create: &Endpoint<'a>,
    builder: &mut Builder<'a>,
    insert: &mut Request,
    text: &'a str,
) -> Option<Filter<'a>> {
    let columns = create.body()?.schema.properties();
    let keys: Vec<_> = columns
        .into_iter()
        .filter(|(_, column)| column.text("description").contains("<pk/>"))
        .collect();
    let (column, value) = match keys[..] {
        [(key, _)] => {
            (key, builder.capture(insert, &create.noun(), id_selector(create, key, None)))
        }
        _ => (text, "{value}".into()),
    };
    column
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || c == '_')
        .then(|| Filter { name: column, value: format!("eq.{value}") })
}

/// How a list leads to its next page: by a URL or a token in its answer, or else by an offset or a page number.
fn next_page(read: &Endpoint) -> Option<Sample> {
    let cursor = query_parameter(read, "cursor after pagetoken nexttoken startcursor", is_token);
    for (path, field) in read.answer().fields() {
        let name = path.join(" ");
        if !has_word(&name, "next") || !is_token(&field) {
            continue;
        }
        let selector = Sample::text(json_path("$", &path));
        let is_url =
            has_word(&format!("{name} {}", field.text("format")), "uri url link links href")
                || field.text("example").contains('?');
        if is_url && !field.is_number() {
            return Some(selector);
        }
        if let Some(query) = cursor {
            return Some(Sample::object([("token", selector), ("query", query)]));
        }
    }
    if let Some(name) = query_parameter(read, "offset skip", is_count) {
        return Some(Sample::object([("offset", name)]));
    }
    let name = query_parameter(read, "page pagenumber", is_count)?;
    Some(Sample::object([("page", name)]))
}

/// The name of the first parameter of the query that has one of these names and a suitable type.
fn query_parameter(read: &Endpoint, names: &str, has_type: fn(&Schema) -> bool) -> Option<Sample> {
    read.parameters()
        .filter(|one| one.place == "query" && has_type(&one.schema))
        .find(|one| has_word(&words(one.name).concat(), names))
        .map(|one| Sample::text(one.name))
}

/// Whether a type suits the token or the URL of a page.
fn is_token(schema: &Schema) -> bool {
    schema.can_be_id() && !schema.text("format").starts_with("date")
}

/// Whether a type suits an offset or the number of a page.
fn is_count(schema: &Schema) -> bool {
    schema.is_number() || schema.kind().is_empty()
}
