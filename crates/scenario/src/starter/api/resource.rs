//! Pairs a request that creates something with the one that reads it back, and ranks such pairs.

use serde_json::{Value, json};

use super::builder::{Builder, Creators, id_selector};
use super::endpoint::{Endpoint, Endpoints, shape, variables};
use super::request::{Request, Sample};
use super::schema::{Schema, has_word, json_path};
use super::values::is_free_text;

/// Words in the names of fields that hold what users write.
const PROSE: &str = "text body content message note comment title subject";
/// Words in the paths of requests that configure a service, or make it call others.
const SETTINGS: &str = "\
    admin hook hooks webhook webhooks key keys token tokens login auth oauth oauth2 session \
    sessions mirror mirrors users accounts invitations emails payments rpc";

/// Something that a drill can write and read back.
pub(super) struct Resource<'a> {
    pub create: Endpoint<'a>,
    pub read: Endpoint<'a>,
    pub prepare: Vec<Request>,
    /// `insert`, and `lookup` or `elements`.
    pub operations: Sample,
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

/// The fields of the objects in a read's answer, after the JSONPath of these objects.
fn objects<'a>(read: &Endpoint<'a>, kind: &Read) -> Option<(String, Schema<'a>)> {
    let answer = read.answer();
    match kind {
        Read::Item(_) => Some(("$".into(), answer)),
        _ if answer.kind() == "array" || answer.kind().is_empty() => {
            Some(("$[*]".into(), answer.item()))
        }
        _ => {
            let (path, list) = answer
                .fields(2)
                .into_iter()
                .find(|(_, field)| field.kind() == "array" && field.item().kind() == "object")?;
            Some((json_path("$", &path) + "[*]", list.item()))
        }
    }
}

/// The field of the body that gets the value, where a read has it, and the cost of that choice.
fn text_field<'a>(
    create: &Endpoint<'a>,
    (start, stored): &(String, Schema<'a>),
) -> Option<(Vec<&'a str>, Sample, usize)> {
    let (body, stored) = (create.body()?.schema, stored.fields(2));
    let (required, has_one_field) = (body.required(), body.properties().len() == 1);
    let choices = body.fields(2).into_iter().filter_map(|(path, field)| {
        let (name, is_required) = (*path.last()?, required.contains(path[0]) || has_one_field);
        (is_free_text(name, &field)
            && (path.len() == 1 || is_required)
            && !field.text("description").contains("<fk "))
        .then_some(())?;
        let selector = match stored
            .iter()
            .find(|(own, _)| *own == path)
            .or(stored.iter().find(|(own, _)| own.last() == Some(&name)))
        {
            Some((own, _)) => Sample::text(json_path(start, own)),
            None if stored.is_empty() => Sample::Guess(
                json!(json_path(start, &path)),
                "the description does not say what this answer has".into(),
            ),
            None => return None,
        };
        let cost = usize::from(!is_required) + 2 * usize::from(!has_word(name, PROSE));
        Some((path, selector, cost))
    });
    choices.min_by_key(|(.., cost)| *cost)
}

impl<'a> Resource<'a> {
    /// `None`: the request creates nothing with a free text, or nothing reads that.
    pub fn of(
        create: Endpoint<'a>,
        endpoints: &Endpoints<'a>,
        creators: &'a Creators<'a>,
        prefix: &'a str,
    ) -> Option<Resource<'a>> {
        let is_put = create.method == "put";
        // A PUT usually changes what a POST has created.
        let collection = shape(create.path).strip_suffix("/{}").map(String::from);
        if create.method == "get"
            || is_put && collection.is_none_or(|path| endpoints.at("post", &path).is_some())
        {
            return None;
        }
        let (read, kind) = match endpoints.read_of(&create) {
            Some((read, link)) => (read, Read::Item(link)),
            None => (
                endpoints.at("get", create.path)?,
                if create.is_of_postgrest() { Read::Row } else { Read::List },
            ),
        };
        let (text, selector, text_cost) = text_field(&create, &objects(&read, &kind)?)?;
        let mut builder = Builder::new(creators, prefix);
        if let Some((name, item)) = variables(create.path).last().filter(|_| is_put) {
            let is_number =
                create.parameters().any(|one| one.name == name && one.schema.kind() == "integer");
            builder.bind(item, if is_number { "{id}" } else { "{uuid}" });
        }
        let (mut insert, mut query) = (builder.create(&create, Some(&text)), String::new());
        match kind {
            Read::Item(link) => {
                builder.capture_path(&create, &mut insert, read.path, (link, Some(&read)))
            }
            Read::Row => query = row_filter(&create, &mut builder, &mut insert, text[0])?,
            Read::List => {}
        }
        let (mut request, is_list) = (builder.request(&read, &query), matches!(kind, Read::List));
        request.set(if is_list { "values" } else { "value" }, selector);
        next_page(&read).filter(|_| is_list).into_iter().for_each(|next| request.set("next", next));
        let name = if is_list { "elements" } else { "lookup" };
        let operations =
            Sample::Object(vec![("insert".into(), insert.into()), (name.into(), request.into())]);
        let all = Sample::List(
            builder.prepare.iter().cloned().map(Sample::from).chain([operations.clone()]).collect(),
        );
        let doubts = [
            has_word(create.path, SETTINGS),
            is_list,
            is_put,
            create.operation["deprecated"] == true,
        ];
        let open = all.guesses().count()
            + all.variables().count()
            + doubts.iter().filter(|is_so| **is_so).count();
        Some(Resource {
            create,
            read,
            operations,
            cost: text_cost + builder.prepare.len() + 5 * open,
            prepare: builder.prepare,
        })
    }
}

/// Selects a row by its key, so that a key that is given twice shows. Without one, by its text.
fn row_filter<'a>(
    create: &Endpoint<'a>,
    builder: &mut Builder<'a>,
    insert: &mut Request,
    text: &str,
) -> Option<String> {
    let columns = create.body()?.schema.properties();
    let keys = Vec::from_iter(
        columns.into_iter().filter(|(_, column)| column.text("description").contains("<pk/>")),
    );
    let (column, value) = match keys[..] {
        [(key, _)] => {
            (key, builder.capture(insert, &create.noun(), id_selector(create, key, false)))
        }
        _ => (text, "{value}".into()),
    };
    column
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || c == '_')
        .then(|| format!("{column}=eq.{value}"))
}

/// How a list leads to its next page.
fn next_page(read: &Endpoint) -> Option<Sample> {
    let parameter = |names: &[&str]| {
        read.parameters()
            .find(|one| one.place == "query" && names.contains(&one.name))
            .map(|one| Sample::text(one.name))
    };
    let fields = read.answer().fields(2);
    let next = fields.iter().find(|(path, _)| path.iter().any(|name| has_word(name, "next")));
    let next = next.map(|(path, field)| (Sample::text(json_path("$", path)), field.text("format")));
    let object = |fields: Vec<(&str, Sample)>| {
        Sample::Object(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
    };
    match (next, parameter(&["cursor", "after", "page_token", "pageToken"])) {
        (Some((url, "uri")), _) => Some(url),
        (Some((token, _)), Some(query)) => Some(object(vec![("token", token), ("query", query)])),
        _ => parameter(&["offset", "skip"])
            .map(|name| ("offset", name))
            .or(parameter(&["page"]).map(|name| ("page", name)))
            .map(|one| object(vec![one])),
    }
}
