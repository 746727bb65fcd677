//! Where an answer has a result, and how to get to its next page.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use crate::error::OperationError;

/// A part of an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// The matches of a JSONPath (RFC 9535).
    Json(String),
    /// The header with this name.
    Header(String),
    /// The value of the cookie with this name.
    Cookie(String),
    /// The matches of a regular expression in the body, or those of its first group.
    Regex(String),
    /// The body as text.
    Body,
}

impl Selector {
    pub(super) fn parse(text: &str) -> Result<Selector, OperationError> {
        match text {
            "body" => Ok(Selector::Body),
            _ if !text.starts_with('$') => Err(OperationError::InvalidSelector(text.into())),
            _ if jsonpath_rust::parser::parse_json_path(text).is_err() => {
                Err(OperationError::InvalidJsonPath(text.into()))
            }
            _ => Ok(Selector::Json(text.into())),
        }
    }
}

impl Serialize for Selector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Selector::Json(path) => serializer.serialize_str(path),
            Selector::Header(name) => serializer.collect_map([("header", name)]),
            Selector::Cookie(name) => serializer.collect_map([("cookie", name)]),
            Selector::Regex(pattern) => serializer.collect_map([("regex", pattern)]),
            Selector::Body => serializer.serialize_str("body"),
        }
    }
}

/// A selector that is written as a text, or a mapping with the fields of `T`.
pub(super) enum Written<T> {
    Text(Selector),
    Map(T),
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Written<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WrittenVisitor(std::marker::PhantomData))
    }
}

struct WrittenVisitor<T>(std::marker::PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for WrittenVisitor<T> {
    type Value = Written<T>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a JSONPath, such as `$.id`, or a mapping, such as `{header: NAME}`")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Written<T>, E> {
        Selector::parse(text).map(Written::Text).map_err(E::custom)
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Written<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map)).map(Written::Map)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SelectorFields {
    /// The name of a header of the answer.
    header: Option<String>,
    /// The name of a cookie that the user has after the answer.
    cookie: Option<String>,
    /// A regular expression for the body. If it has a group, the first one is the value.
    regex: Option<String>,
}

impl<'de> Deserialize<'de> for Selector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Selector, D::Error> {
        let SelectorFields { header, cookie, regex } = match Written::deserialize(deserializer)? {
            Written::Text(selector) => return Ok(selector),
            Written::Map(fields) => fields,
        };
        match (header, cookie, regex) {
            (Some(name), None, None) => Ok(Selector::Header(name)),
            (None, Some(name), None) => Ok(Selector::Cookie(name)),
            (None, None, Some(pattern)) => match regex::Regex::new(&pattern) {
                Ok(_) => Ok(Selector::Regex(pattern)),
                Err(error) => {
                    // The lines before the last one repeat the pattern.
                    let cause = error.to_string().lines().last().unwrap_or_default().to_string();
                    Err(OperationError::InvalidRegex(cause.trim_start_matches("error: ").into()))
                }
            },
            _ => Err(OperationError::NotOneSelector),
        }
        .map_err(D::Error::custom)
    }
}

impl JsonSchema for Selector {
    fn schema_name() -> Cow<'static, str> {
        "AnswerSelector".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A part of the answer: a JSONPath such as `$.id`, `{header: NAME}`, \
                `{cookie: NAME}`, `{regex: PATTERN}`, or `body`.",
            "anyOf": [{"type": "string"}, generator.subschema_for::<SelectorFields>()]
        })
    }
}

/// How to get the next page of a list. The last page has no such value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum NextPage {
    /// The answer has the URL of the next page.
    Url(Selector),
    /// The answer has a token, which the same request sends in a parameter of its query.
    Query {
        /// The token.
        token: Selector,
        /// The name of the parameter.
        query: String,
    },
    /// The answer has a token, which the same request sends in a field of its JSON body.
    Json {
        /// The token.
        token: Selector,
        /// The name of the field.
        json: String,
    },
    /// The request counts the pages, until one is empty.
    Page {
        /// The name of the parameter, in the query or in the JSON body.
        page: String,
    },
    /// The request counts the values so far, until a page is empty.
    Offset {
        /// The name of the parameter, in the query or in the JSON body.
        offset: String,
    },
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NextPageFields {
    /// The header with the URL of the next page, such as `Link`.
    header: Option<String>,
    /// The token for the next page.
    token: Option<Selector>,
    /// The parameter of the query in which to send the token.
    query: Option<String>,
    /// The field of the JSON body in which to send the token, such as `variables.after`.
    json: Option<String>,
    /// The parameter that has the number of the page.
    page: Option<String>,
    /// The parameter that has the number of values to skip.
    offset: Option<String>,
}

impl<'de> Deserialize<'de> for NextPage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NextPage, D::Error> {
        let NextPageFields { header, token, query, json, page, offset } =
            match Written::deserialize(deserializer)? {
                Written::Text(selector) => return Ok(NextPage::Url(selector)),
                Written::Map(fields) => fields,
            };
        match (token, [header, query, json, page, offset]) {
            (None, [Some(name), None, None, None, None]) => {
                Ok(NextPage::Url(Selector::Header(name)))
            }
            (Some(token), [None, Some(query), None, None, None]) => {
                Ok(NextPage::Query { token, query })
            }
            (Some(token), [None, None, Some(json), None, None]) => {
                Ok(NextPage::Json { token, json })
            }
            (None, [None, None, None, Some(page), None]) => Ok(NextPage::Page { page }),
            (None, [None, None, None, None, Some(offset)]) => Ok(NextPage::Offset { offset }),
            _ => Err(D::Error::custom(OperationError::InvalidNext)),
        }
    }
}

impl JsonSchema for NextPage {
    fn schema_name() -> Cow<'static, str> {
        "NextPage".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "The JSONPath of the next page's URL, `{header: Link}`, a token such \
                as `{token: $.end, query: from}`, `{page: NAME}`, or `{offset: NAME}`.",
            "anyOf": [{"type": "string"}, generator.subschema_for::<NextPageFields>()]
        })
    }
}
