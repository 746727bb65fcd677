//! Shows a request and its answer in the transcript.
//!
//! Invariant: no cookie and no value of a login's answer is shown, neither there nor where a later exchange repeats it.

use reqwest::Url;
use reqwest::cookie::CookieStore;
use reqwest::header::{HeaderMap, LINK, LOCATION, SET_COOKIE};
use serde_json::Value;

use super::answer::{Answer, Shown, excerpt};
use super::request::Request;
use super::session::Session;
use super::template::text_of;
use super::transport::Outgoing;
use crate::error::Error;
use firedrill_core::secret::{REDACTED, remember_token};
use firedrill_core::transcript::{self, is_secret_name, mask};

/// A request that has not been shown yet. Dropping it shows that it got no answer.
pub(super) struct Exchange {
    /// Identifies the request among all of the scenario.
    subject: String,
    /// Empty once it is shown.
    lines: Vec<String>,
    body: String,
    is_login: bool,
}

impl Exchange {
    /// `None`: the transcript is off, or the request is not from the scenario.
    pub fn new(
        request: &Request,
        sent: &Outgoing,
        session: &Session,
        is_next_page: bool,
    ) -> Option<Exchange> {
        if !transcript::is_on() {
            return None;
        }
        let place = request.place.as_ref()?;
        let is_next_page =
            is_next_page && !place.ends_with(".lookup") && !place.ends_with(".remove");
        let subject = if is_next_page { format!("{place}, next page") } else { place.clone() };
        let body = String::from_utf8_lossy(&sent.body);
        let hide = |text: &str| mask(&session.redact(text));
        let mut lines =
            vec![subject.clone(), format!("  > {} {}", sent.method, hide(sent.to.url.as_str()))];
        for (name, _) in request.headers.iter().filter(|(name, _)| name != "accept-encoding") {
            let Some(value) = sent.headers.get(name) else { continue };
            let value = String::from_utf8_lossy(value.as_bytes());
            let value = if is_secret_name(name) { REDACTED.into() } else { hide(&value) };
            lines.push(format!("  > {name}: {value}"));
        }
        lines.extend(sent_cookies(session, &sent.to.url));
        lines.extend((!body.is_empty()).then(|| format!("  > {}", hide(&body))));
        // A step of `prepare` may log in with a password.
        let is_login =
            request.returns_secret || place.starts_with("prepare") && body.contains("passw");
        Some(Exchange { subject, lines, body: body.into(), is_login })
    }

    /// Shows a request with these further lines, unless it was shown with this kind of result.
    fn finish(&mut self, kind: &str, result: Vec<String>) -> bool {
        let lines = std::mem::take(&mut self.lines);
        let is_new = !lines.is_empty() && transcript::claim(&self.subject, kind);
        if is_new {
            transcript::print(lines.into_iter().chain(result));
        }
        is_new
    }

    pub fn fail(mut self, error: &Error) {
        self.finish("error", vec![format!("  < {error}")]);
    }

    /// Shows the beginning of a stream.
    pub fn open(mut self, status: u16, headers: &HeaderMap) {
        self.finish(&status.to_string(), self.head(status, headers));
    }

    /// Shows an answer, and marks it so that its selectors show what they take from it.
    pub fn answer(mut self, answer: &mut Answer, session: &Session) {
        let mut lines = self.head(answer.status, &answer.headers);
        let text = String::from_utf8_lossy(&answer.body);
        let body = if !self.is_login {
            mask(&session.redact(&text))
        } else if answer.status < 400 {
            without_values(&text, &self.body)
        } else {
            mask(&excerpt(&answer.body, true))
        };
        let body = body.split_whitespace().collect::<Vec<_>>().join(" ");
        lines.extend((!text.is_empty()).then(|| format!("  < {body}")));
        if self.finish(&answer.status.to_string(), lines) {
            answer.shown = if self.is_login { Shown::WithoutValues } else { Shown::Whole };
        }
    }

    fn head(&self, status: u16, headers: &HeaderMap) -> Vec<String> {
        let shown = headers.iter().filter(|(name, _)| [SET_COOKIE, LOCATION, LINK].contains(name));
        let lines = shown.map(|(name, value)| {
            let value = String::from_utf8_lossy(value.as_bytes());
            let value = if *name == SET_COOKIE {
                hide_cookie(value.split(';').next().unwrap_or_default())
            } else if self.is_login {
                REDACTED.into()
            } else {
                mask(&value)
            };
            format!("  < {name}: {value}")
        });
        std::iter::once(format!("  < {status}")).chain(lines).collect()
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.finish("error", vec!["  < no answer in time".into()]);
    }
}

fn sent_cookies(session: &Session, url: &Url) -> Option<String> {
    let header = session.cookies(url)?;
    let all: Vec<_> = header.to_str().ok()?.split("; ").map(hide_cookie).collect();
    Some(format!("  > cookie: {}", all.join("; ")))
}

fn hide_cookie(cookie: &str) -> String {
    let (name, value) = cookie.split_once('=').unwrap_or(("", cookie));
    remember_token(value);
    format!("{name}={REDACTED}")
}

/// The structure of a text with credentials. Its values become secrets, unless the client has `sent` them.
pub(super) fn without_values(text: &str, sent: &str) -> String {
    fn hide(json: &mut Value, sent: &str) {
        match json {
            Value::Array(items) => items.iter_mut().for_each(|item| hide(item, sent)),
            Value::Object(fields) => fields.values_mut().for_each(|field| hide(field, sent)),
            Value::Null | Value::Bool(_) => {}
            value => {
                let text = text_of(&std::mem::replace(value, REDACTED.into()));
                // A plain word such as `operator` may also be a part of firedrill's own sentences.
                let is_word = text.len() < 16 && text.chars().all(char::is_lowercase);
                if !sent.contains(&text) && !is_word {
                    remember_token(&text);
                }
            }
        }
    }
    let mut json = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text.trim()));
    hide(&mut json, sent);
    text_of(&json)
}
