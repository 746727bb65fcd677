//! Reads answers, and finds values in them.
//!
//! Invariant: an answer that lacks the list or the field that a JSONPath names is an error, and not an empty result.
//! Otherwise an error page with status 200 would look like lost data.

use std::collections::BTreeSet;
use std::io::Read;

use flate2::read::MultiGzDecoder;
use jsonpath_rust::parser::model::{self, JpQuery, Segment};
use jsonpath_rust::parser::parse_json_path;
use jsonpath_rust::query::js_path_process;
use memchr::memmem;
use regex::Regex;
use reqwest::Url;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderValue, SET_COOKIE};
use serde_json::Value;

use super::transport::Response;
use super::values::has_foreign_part;
use super::{paths, root_cause};
use crate::error::{AnswerError, Error, HttpError};
use firedrill_core::secret::{REDACTED, is_secret};
use firedrill_core::transcript;
use firedrill_text::shorten;

/// The maximum size of a body, before and after decompression.
pub(super) const BODY_LIMIT: usize = 64 << 20;
/// Of a body that the request does not need, this much is kept, because it may report an error.
const REPORT_LIMIT: usize = 16 << 10;
/// The number of characters of an answer that an error shows.
const EXCERPT_LENGTH: usize = 300;
/// In an answer with credentials, a word of this length may be one.
const TOKEN_LENGTH: usize = 16;

/// A complete answer.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// The URL after redirects.
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    /// Decompressed. Empty if it is long, and the request does not need it.
    pub(super) body: Vec<u8>,
    /// The cookies that the user has after it, if the request has credentials in its answer.
    pub(super) cookies: Option<HeaderValue>,
    pub(super) shown: Shown,
    json: std::sync::OnceLock<Option<Value>>,
}

/// How the transcript has shown an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shown {
    No,
    WithoutValues,
    Whole,
}

impl Answer {
    /// Waits for the whole body, because only then is a request complete.
    pub(super) async fn read(mut response: Response, keeps_body: bool) -> Result<Answer, Error> {
        let mut body = vec![];
        let mut length = 0;
        while let Some(chunk) =
            response.chunk().await.map_err(|e| Error::External(root_cause(&e)))?
        {
            length += chunk.len();
            if keeps_body || length <= REPORT_LIMIT {
                body.extend_from_slice(&chunk)
            } else {
                body.clear()
            }
            if body.len() > BODY_LIMIT {
                return Err(AnswerError::TooLong(BODY_LIMIT).into());
            }
        }
        let headers = std::mem::take(response.message.headers_mut());
        if !body.is_empty() && is_gzip(&headers) {
            // Not on the thread that starts the operations.
            let work = tokio::task::spawn_blocking(move || decompress(&body, BODY_LIMIT));
            body = work
                .await
                .map_err(Error::external)?
                .or_else(|e| if keeps_body { Err(e) } else { Ok(vec![]) })?;
        }
        let status = response.status();
        let url = response.from.url.clone();
        Ok(Answer {
            status,
            url,
            headers,
            body,
            cookies: None,
            shown: Shown::No,
            json: Default::default(),
        })
    }

    /// Adds what firedrill takes from it to the transcript, if that has shown it.
    pub(super) fn show(&self, result: impl FnOnce() -> String) {
        if self.shown != Shown::No {
            transcript::print([format!("  = {}", result())]);
        }
    }

    /// The JSONPath at which it has a text.
    pub(super) fn path_of(&self, text: &str) -> Option<String> {
        paths::of_text(self.json()?, |found| found.contains(text))
    }

    /// The names and values of the cookies that it sets, and then of those that the user has.
    fn cookies(&self) -> impl Iterator<Item = (&str, &str)> {
        let new = self.headers.get_all(SET_COOKIE).into_iter();
        let new = new.filter_map(|header| header.to_str().ok()?.split(';').next());
        let kept = self.cookies.iter().filter_map(|header| header.to_str().ok());
        new.chain(kept.flat_map(|all| all.split(';'))).filter_map(|one| one.trim().split_once('='))
    }

    /// The body as JSON. JSON lines are an array.
    fn json(&self) -> Option<&Value> {
        let parse = || {
            if is_json_lines(&self.headers) {
                serde_json::Deserializer::from_slice(&self.body).into_iter::<Value>().collect()
            } else {
                serde_json::from_slice(&self.body)
            }
        };
        self.json.get_or_init(|| parse().ok()).as_ref()
    }

    /// Whether it reports an error with a status of success, as GraphQL does.
    pub(super) fn has_only_errors(&self) -> bool {
        self.status / 100 == 2 && has_only_errors(&self.body)
    }

    /// The start of the body for an error, without secrets. `has_credentials`: it may have some that are not known yet.
    pub(super) fn excerpt(&self, has_credentials: bool) -> String {
        excerpt(&self.body, has_credentials)
    }
}

/// Whether a body has GraphQL's `errors`, and no data.
pub(super) fn has_only_errors(body: &[u8]) -> bool {
    let json = memmem::find(body, b"\"errors\"").and_then(|_| serde_json::from_slice(body).ok());
    let Some(Value::Object(fields)) = json else { return false };
    let is_empty = |data: &Value| {
        data.as_object().map_or(data.is_null(), |all| all.values().all(Value::is_null))
    };
    fields.keys().all(|name| ["errors", "data", "extensions"].contains(&name.as_str()))
        && fields.get("errors").is_some_and(is_set)
        && fields.get("data").is_none_or(is_empty)
}

pub(super) fn is_gzip(headers: &HeaderMap) -> bool {
    let name = headers.get(CONTENT_ENCODING).map(|name| name.as_bytes().to_ascii_lowercase());
    matches!(name.as_deref(), Some(b"gzip" | b"x-gzip"))
}

/// Whether the type of a body is that of one JSON value in each line.
pub(super) fn is_json_lines(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    ["ndjson", "jsonl", "json-lines", "stream+json"].iter().any(|name| kind.contains(name))
}

/// Like [`Answer::excerpt`], for any text of a server.
pub(super) fn excerpt(body: &[u8], has_credentials: bool) -> String {
    let text = match serde_json::from_slice(body) {
        Ok(mut json) => {
            redact(&mut json, has_credentials);
            json.to_string()
        }
        Err(_) if has_credentials => hide_long_words(&String::from_utf8_lossy(body)),
        Err(_) => String::from_utf8_lossy(body).into_owned(),
    };
    let text = transcript::mask(&text);
    shorten::text(&text.trim().replace(char::is_control, " "), EXCERPT_LENGTH)
}

fn decompress(body: &[u8], limit: usize) -> Result<Vec<u8>, AnswerError> {
    let mut plain = vec![];
    let read = MultiGzDecoder::new(body).take(limit as u64 + 1).read_to_end(&mut plain);
    read.map_err(|e| AnswerError::InvalidGzip(e.to_string()))?;
    if plain.len() > limit { Err(AnswerError::TooLong(limit)) } else { Ok(plain) }
}

fn redact(json: &mut Value, has_credentials: bool) {
    match json {
        Value::String(text) if has_credentials => *text = hide_long_words(text),
        Value::Array(items) => items.iter_mut().for_each(|item| redact(item, has_credentials)),
        Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| match field {
            Value::String(_) | Value::Number(_) if is_secret(name) => *field = REDACTED.into(),
            _ => redact(field, has_credentials),
        }),
        _ => {}
    }
}

fn hide_long_words(text: &str) -> String {
    let hide = |word| if str::len(word) >= TOKEN_LENGTH { REDACTED } else { word };
    text.split_whitespace().map(hide).collect::<Vec<_>>().join(" ")
}

/// A part of an answer.
#[derive(Debug, Clone)]
pub struct Selector {
    /// As the scenario has it, for errors.
    text: String,
    source: Source,
}

#[derive(Debug, Clone)]
enum Source {
    /// The query, and each of its beginnings that consists only of names.
    Json(JpQuery, Vec<JpQuery>),
    Header(String),
    Cookie(String),
    Regex(Regex),
    Body,
}

/// A value of an answer that later requests use.
#[derive(Debug, Clone)]
pub struct Capture {
    /// The name of its placeholder.
    pub name: String,
    /// Where the answer has it.
    pub selector: Selector,
    /// Whether to redact it.
    pub is_secret: bool,
}

impl Capture {
    /// Finds its value.
    pub(super) fn find(&self, answer: &Answer) -> Result<Value, HttpError> {
        let value = self.selector.one(answer).and_then(|value| {
            if value.is_object() || value == "" {
                Err(self.selector.not("a number, or a text with content"))
            } else {
                Ok(value)
            }
        });
        value.map_err(|error| HttpError::Capture(self.name.clone(), error))
    }
}

impl Selector {
    /// The matches of a JSONPath.
    pub fn json(path: &str) -> Result<Selector, Error> {
        let query = parse_json_path(path).map_err(Error::external)?;
        let is_name = |s: &&Segment| matches!(s, Segment::Selector(model::Selector::Name(_)));
        let names = query.segments.iter().take_while(is_name).count();
        let parents = (1..=names).map(|n| JpQuery::new(query.segments[..n].to_vec())).collect();
        Ok(Selector { text: path.into(), source: Source::Json(query, parents) })
    }

    /// The values of a header.
    pub fn header(name: &str) -> Selector {
        Selector { text: format!("{{header: {name}}}"), source: Source::Header(name.into()) }
    }

    /// The value of a cookie.
    pub fn cookie(name: &str) -> Selector {
        Selector { text: format!("{{cookie: {name}}}"), source: Source::Cookie(name.into()) }
    }

    /// The matches of a regular expression in the body, or those of its first group.
    pub fn regex(pattern: &str) -> Result<Selector, Error> {
        let source = Source::Regex(Regex::new(pattern).map_err(Error::external)?);
        Ok(Selector { text: format!("{{regex: {pattern}}}"), source })
    }

    /// The lines of the body.
    pub fn body() -> Selector {
        Selector { text: "body".into(), source: Source::Body }
    }

    pub(super) fn text(&self) -> String {
        self.text.clone()
    }

    pub(super) fn is_location(&self) -> bool {
        matches!(&self.source, Source::Header(name) if name.eq_ignore_ascii_case("location"))
    }

    /// Whether the nearest `hasNextPage` on its path is false, as at the end of a GraphQL connection.
    pub(super) fn is_on_last_page(&self, answer: &Answer) -> bool {
        let (Source::Json(_, parents), Some(json)) = (&self.source, answer.json()) else {
            return false;
        };
        let objects = parents.iter().rev().filter_map(|parent| query_json(parent, json).pop());
        let flag = |object: &Value| {
            object["hasNextPage"].as_bool().or(object["pageInfo"]["hasNextPage"].as_bool())
        };
        objects.chain([json]).find_map(flag) == Some(false)
    }

    pub(super) fn is_link(&self) -> bool {
        matches!(&self.source, Source::Header(name) if name.eq_ignore_ascii_case("link"))
    }

    /// All matches except nulls, with arrays replaced by their items. The answer may lack the field or the header.
    pub(super) fn matches(&self, answer: &Answer) -> Result<Vec<Value>, AnswerError> {
        let found = self.find(answer);
        answer.show(|| self.describe(answer, found.as_deref()));
        found
    }

    fn describe(&self, answer: &Answer, found: Result<&[Value], &AnswerError>) -> String {
        let is_hidden = answer.shown != Shown::Whole
            || transcript::is_secret_name(self.text.trim_end_matches('}'));
        let result = match (found, &self.source, answer.json()) {
            (Err(error), ..) => format!("nothing: {error}"),
            (Ok([]), Source::Json(query, _), Some(json)) if query_json(query, json).is_empty() => {
                let path = paths::of_name(json, query).filter(|path| *path != self.text);
                path.map_or("nothing".into(), |path| format!("nothing; did you mean `{path}`?"))
            }
            (Ok([]), ..) => "nothing".into(),
            _ if is_hidden => REDACTED.into(),
            (Ok([one]), ..) => transcript::mask(&one.to_string()),
            (Ok(all), ..) => {
                format!("{} values: {}", all.len(), transcript::mask(&Value::from(all).to_string()))
            }
        };
        format!("`{}` matches {result}", self.text)
    }

    /// `wants_written`: it should select what firedrill has written.
    fn no_match(&self, answer: &Answer, wants_written: bool) -> AnswerError {
        let hint = match (&self.source, answer.json()) {
            (Source::Json(query, _), Some(json)) => paths::hint(json, query, wants_written),
            (Source::Header(_), _) => {
                let names: Vec<_> = answer.headers.keys().map(|name| name.as_str()).collect();
                format!("; the headers are {}", names.join(", "))
            }
            (Source::Cookie(_), _) => {
                let names: BTreeSet<_> = answer.cookies().map(|(name, _)| name).collect();
                match names.into_iter().collect::<Vec<_>>().join(", ") {
                    names if names.is_empty() => "; the user has no cookie".into(),
                    names => format!("; the cookies are {names}"),
                }
            }
            _ => String::new(),
        };
        AnswerError::NoMatch { selector: self.text(), hint }
    }

    fn find(&self, answer: &Answer) -> Result<Vec<Value>, AnswerError> {
        let text = |bytes| String::from_utf8_lossy(bytes);
        Ok(match &self.source {
            Source::Json(query, _) => {
                let found = query_json(query, answer.json().ok_or(AnswerError::NotJson)?);
                let items = found.into_iter().flat_map(|value| match value {
                    Value::Array(items) => items.as_slice(),
                    other => std::slice::from_ref(other),
                });
                items.filter(|item| !item.is_null()).cloned().collect()
            }
            Source::Header(name) => {
                let values = answer.headers.get_all(name).into_iter();
                values.map(|value| text(value.as_bytes()).into()).collect()
            }
            Source::Cookie(name) => answer
                .cookies()
                .find(|one| one.0 == name)
                .map(|one| one.1.into())
                .into_iter()
                .collect::<Vec<_>>(),
            Source::Regex(pattern) => {
                let value =
                    |found: regex::Captures| Some(found.get(1).or(found.get(0))?.as_str().into());
                pattern.captures_iter(&text(&answer.body)).filter_map(value).collect()
            }
            Source::Body => {
                let body = text(&answer.body);
                body.lines().map(str::trim).filter(|l| !l.is_empty()).map(Value::from).collect()
            }
        })
    }

    /// Like [`Selector::matches`], but the answer must have the list or the field, which may be empty or null.
    pub(super) fn all(&self, answer: &Answer) -> Result<Vec<Value>, AnswerError> {
        let found = self.matches(answer)?;
        // GraphQL and others report errors with status 200, and with null in place of the data.
        let has = |field| answer.json().is_some_and(|json| is_set(&json[field]));
        if has("errors") || found.is_empty() && has("error") {
            return Err(AnswerError::Reported);
        }
        let is_present = match (&self.source, answer.json()) {
            _ if !found.is_empty() => true,
            (Source::Json(query, parents), Some(json)) => has_container(query, parents, json),
            (source, _) => matches!(source, Source::Body | Source::Regex(_)),
        };
        if is_present { Ok(found) } else { Err(self.no_match(answer, true)) }
    }

    /// Whether an answer lacks this value, and has others, as it does if the path is wrong.
    pub(super) fn misses_data(&self, answer: &Answer) -> bool {
        let is_missing = match (&self.source, answer.json()) {
            (Source::Json(query, _), Some(json)) => query_json(query, json).is_empty(),
            _ => self.find(answer).is_ok_and(|found| found.is_empty()),
        };
        is_missing && answer.json().map_or(!answer.body.trim_ascii().is_empty(), has_foreign_part)
    }

    /// The length of the list that the path begins with. It includes items that the rest of the path does not match.
    pub(super) fn list_length(&self, answer: &Answer) -> Option<usize> {
        let (Source::Json(_, parents), json) = (&self.source, answer.json()?) else { return None };
        let list = parents.last().map_or(Some(json), |parent| query_json(parent, json).pop())?;
        Some(list.as_array()?.len())
    }

    /// Like [`Selector::all`], for at most one value.
    pub(super) fn optional(&self, answer: &Answer) -> Result<Option<Value>, AnswerError> {
        self.single(self.all(answer)?)
    }

    /// Exactly one value.
    pub(super) fn one(&self, answer: &Answer) -> Result<Value, AnswerError> {
        match self.optional(answer) {
            Ok(Some(value)) => Ok(value),
            Ok(None) | Err(AnswerError::NoMatch { .. }) => Err(self.no_match(answer, false)),
            Err(error) => Err(error),
        }
    }

    pub(super) fn single(&self, mut found: Vec<Value>) -> Result<Option<Value>, AnswerError> {
        match found.len() {
            0 | 1 => Ok(found.pop()),
            // A page may have several forms, each with a valid token.
            _ if matches!(self.source, Source::Regex(_)) => Ok(found.into_iter().next()),
            _ => Err(AnswerError::SeveralMatches(self.text())),
        }
    }

    /// Exactly one whole number, which may be in a string.
    pub(super) fn integer(&self, answer: &Answer) -> Result<i64, AnswerError> {
        let value = self.one(answer)?;
        let exact = value.as_f64().filter(|n| n.fract() == 0.0 && n.abs() < 2_f64.powi(53));
        let number = value.as_i64().or(exact.map(|n| n as i64));
        number.or_else(|| value.as_str()?.trim().parse().ok()).ok_or_else(|| self.not("an integer"))
    }

    /// The error for a value of another type than expected.
    pub(super) fn not(&self, expected: &'static str) -> AnswerError {
        AnswerError::WrongType { selector: self.text(), expected }
    }
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::String(text) => !text.is_empty(),
        other => *other == true,
    }
}

pub(super) fn query_json<'a>(query: &JpQuery, json: &'a Value) -> Vec<&'a Value> {
    js_path_process(query, json).unwrap_or_default().into_iter().map(|found| found.val).collect()
}

/// Whether an answer without matches has the expected form: the names at the start of the path lead to null, or to a
/// list in which nothing matches.
fn has_container(query: &JpQuery, parents: &[JpQuery], json: &Value) -> bool {
    let mut container = json;
    for parent in parents {
        match query_json(parent, json).first() {
            Some(value) => container = value,
            None => return container.is_null(),
        }
    }
    let searches = matches!(query.segments.get(parents.len()), Some(Segment::Descendant(_)));
    match container {
        // An object without a match is more likely an error than a list of other values.
        Value::Object(fields) => fields.is_empty() || searches || !parents.is_empty(),
        other => other.is_array() || other.is_null(),
    }
}

#[cfg(test)]
impl Answer {
    pub(super) fn of(body: &str, headers: &[(&'static str, &str)]) -> Answer {
        let header =
            |(name, value): &(&str, &str)| (str::parse(name).unwrap(), value.parse().unwrap());
        Answer {
            status: 200,
            url: "http://api/v1/list?from=a&limit=2".parse().unwrap(),
            headers: headers.iter().map(header).collect::<HeaderMap>(),
            body: body.into(),
            cookies: None,
            shown: Shown::No,
            json: Default::default(),
        }
    }
}

#[cfg(test)]
mod tests;
