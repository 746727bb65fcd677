//! Finds the next page of a list.
//!
//! Invariant: all pages come from the service itself. Of a URL in an answer, only the path and the query are used. So
//! credentials reach no other host, and a server behind a proxy may announce its own address.

use reqwest::Url;
use serde_json::Value;

use super::answer::{Answer, Selector};
use super::template::text_of;
use crate::error::AnswerError;

/// How to get the next page of a list.
#[derive(Debug, Clone)]
pub enum NextPage {
    /// The answer has its URL.
    Url(Selector),
    /// The answer has a token for this parameter of the query.
    Query(Selector, String),
    /// The answer has a token for this field of the JSON body.
    Json(Selector, String),
    /// This parameter counts the pages, until one is empty.
    Number(String),
    /// This parameter counts the values so far, until a page is empty.
    Offset(String),
}

/// How the request for a later page differs from that for the first.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Page {
    Url(Url),
    Query(String, String),
    Json(String, Value),
    /// Adds to a parameter of the query or the JSON body, which is 0 if the request lacks it.
    Count(String, u64),
}

impl NextPage {
    /// The page after this answer. `None`: it is the last one.
    pub(super) fn after(&self, answer: &Answer) -> Result<Option<Page>, AnswerError> {
        let (NextPage::Url(selector) | NextPage::Query(selector, _) | NextPage::Json(selector, _)) =
            self
        else {
            return Ok(None);
        };
        if selector.is_on_last_page(answer) {
            return Ok(None);
        }
        let mut found = selector.matches(answer)?;
        if selector.is_link() {
            let links = found.iter().filter_map(|header| next_link(header.as_str()?));
            found = links.take(1).map(Value::from).collect();
        }
        let Some(value) = selector.single(found)?.filter(|v| *v != "" && *v != false) else {
            return Ok(None);
        };
        Ok(Some(match self {
            NextPage::Query(_, name) => Page::Query(name.clone(), text_of(&value)),
            NextPage::Json(_, name) => Page::Json(name.clone(), value),
            _ => {
                let url = value.as_str().filter(|text| text.contains(['/', '?']));
                let url = url.and_then(|url| answer.url.join(url).ok());
                Page::Url(url.ok_or_else(|| AnswerError::NextIsNoUrl(selector.text()))?)
            }
        }))
    }
}

/// The target with the relation `next` in a header `Link` (RFC 8288).
fn next_link(header: &str) -> Option<&str> {
    header.split('<').skip(1).find_map(|link| {
        let (target, parameters) = link.split_once('>')?;
        let mut parameters = parameters.split(';').filter_map(|text| text.split_once('='));
        let (_, relations) =
            parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("rel"))?;
        let mut relations = relations.split([' ', '"', ',']);
        relations.any(|relation| relation.eq_ignore_ascii_case("next")).then_some(target)
    })
}

impl Page {
    /// Turns the request for the first page into that for this one.
    pub(super) fn apply(&self, url: &mut Url, body: &mut Option<String>) {
        match self {
            Page::Url(next) => {
                url.set_path(next.path());
                url.set_query(next.query());
            }
            Page::Query(name, token) => {
                let pairs = url.query().unwrap_or_default().split('&');
                let others = pairs.filter(|pair| pair.split('=').next() != Some(name.as_str()));
                let others = others.collect::<Vec<_>>().join("&");
                url.set_query(Some(&others));
                url.query_pairs_mut().append_pair(name, token);
            }
            Page::Count(name, count) => {
                let json: Option<Value> =
                    body.as_ref().and_then(|body| serde_json::from_str(body).ok());
                let add = |first: &str| first.parse().unwrap_or(0_u64).saturating_add(*count);
                let field = json.as_ref().and_then(|json| {
                    field_path(json, name)
                        .into_iter()
                        .try_fold(json, |parent, name| parent.get(name))
                });
                let page = match field {
                    Some(first) => Page::Json(name.clone(), add(&text_of(first)).into()),
                    None => {
                        let first = url.query_pairs().find(|(other, _)| other == name);
                        Page::Query(name.clone(), add(&first.unwrap_or_default().1).to_string())
                    }
                };
                page.apply(url, body);
            }
            Page::Json(name, token) => {
                let json = body.as_ref().and_then(|body| serde_json::from_str(body).ok());
                let mut json = Value::Object(json.unwrap_or_default());
                let path = field_path(&json, name);
                *path.into_iter().fold(&mut json, |parent, name| {
                    if !parent.is_object() {
                        *parent = Value::Null;
                    }
                    &mut parent[name]
                }) = token.clone();
                *body = Some(json.to_string());
            }
        }
    }
}

/// The names that lead to a field. Dots separate them, if the first one is an object of the body or GraphQL's
/// `variables`. Otherwise they are a part of the name, as in `page.token`.
fn field_path<'a>(body: &Value, name: &'a str) -> Vec<&'a str> {
    let parts: Vec<_> = name.strip_prefix("$.").unwrap_or(name).split('.').collect();
    let is_nested = body[parts[0]].is_object() || parts[0] == "variables" || name.starts_with("$.");
    if is_nested && body.get(name).is_none() { parts } else { vec![name] }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follow(next: &NextPage, body: &str, link: &str) -> Option<String> {
        let answer = Answer::of(body, &[("link", link)]);
        let mut url = answer.url.clone();
        let mut body = Some(r#"{"n":2}"#.to_string());
        next.after(&answer).unwrap()?.apply(&mut url, &mut body);
        Some(if matches!(next, NextPage::Json(..)) { body? } else { url.into() })
    }

    #[test]
    fn next_page_is_always_at_the_same_server() {
        let end = || Selector::json("$.end").unwrap();
        let url = NextPage::Url(end());
        let link = NextPage::Url(Selector::header("Link"));
        let elsewhere = r#"{"end": "https://me:pw@other.invalid:1/v1/list?p=2"}"#;
        assert_eq!(follow(&url, elsewhere, "").unwrap(), "http://api/v1/list?p=2");
        assert_eq!(follow(&url, r#"{"end": "?p=3"}"#, "").unwrap(), "http://api/v1/list?p=3");
        let links = r#"</a?x=1,2>; rel="prev", <//other.invalid/b>; title=t; rel="next last""#;
        assert_eq!(follow(&link, "", links).unwrap(), "http://api/b");
        assert_eq!(follow(&link, "", "</a>; rel=prev"), None);
        let query = NextPage::Query(end(), "from".into());
        let token = r#"{"end": "t&1"}"#;
        assert_eq!(follow(&query, token, "").unwrap(), "http://api/v1/list?limit=2&from=t%261");
        let json = NextPage::Json(end(), "from".into());
        assert_eq!(follow(&json, r#"{"end": 7}"#, "").unwrap(), r#"{"from":7,"n":2}"#);
        for last in ["{}", r#"{"end": null}"#, r#"{"end": ""}"#] {
            assert_eq!(follow(&query, last, ""), None);
        }
        assert!(url.after(&Answer::of(token, &[])).is_err());
    }
}
