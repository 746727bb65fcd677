//! Finds messages, cursors and signals in what a server sends: a frame, an event, or the answer to a poll.

use std::sync::Arc;

use jsonpath_rust::parser::model::JpQuery;
use jsonpath_rust::parser::parse_json_path;
use serde_json::Value;

use super::answer::{excerpt, query_json};
use super::session::Session;
use super::template::{Placeholders, Template, text_of};
use super::{base64_text, paths};
use crate::client::subscriber::{Inbox, Texts};
use crate::error::{Error, MessagingError};
use firedrill_core::transcript;

/// SignalR ends each record of a frame with this character, and Engine.IO separates them with it.
const SEPARATOR: char = '\x1e';

/// Describes some of the frames. A frame must match all parts.
#[derive(Debug, Clone, Default)]
pub struct Condition {
    /// A JSONPath. Without `equals`, a match must be neither `false` nor `null`.
    pub path: Option<Template>,
    /// The value of a match, or without `path`, the whole text.
    pub equals: Option<Template>,
    /// A part of the text.
    pub contains: Option<Template>,
    /// The type of a server-sent event.
    pub event: Option<String>,
    /// Whether a match of 0 or of an empty text counts as `false`, too, as an error code does.
    pub is_error_code: bool,
    /// The condition as reports show it.
    pub description: String,
}

/// Where a frame has messages.
#[derive(Debug, Clone, Default)]
pub struct Receive {
    /// The JSONPath of their texts. `None`: anywhere in the frame.
    pub value: Option<Template>,
    /// The JSONPath of the cursor. Its last match counts.
    pub cursor: Option<Template>,
    /// The cursor before the first message. `None`: an empty text.
    pub first_cursor: Option<Value>,
    /// The parameter of the query in which to send the cursor, if there is one.
    pub query: Option<String>,
    /// The type of the server-sent events that have messages. `None`: any.
    pub event: Option<String>,
    /// The frames that announce a gap.
    pub gap: Option<Condition>,
}

/// A text from the server.
pub(super) struct Frame<'a> {
    pub text: &'a str,
    event: Option<&'a str>,
    /// Its JSON values. Some protocols put a number before the JSON, or several values into one frame.
    documents: Vec<Value>,
    /// Whether nothing follows these values.
    is_json: bool,
}

impl<'a> Frame<'a> {
    /// The records of a text, each as a frame of its own.
    pub fn split(text: &'a str, event: Option<&'a str>) -> impl Iterator<Item = Frame<'a>> + Send {
        let records = text.split_inclusive(SEPARATOR).chain(text.is_empty().then_some(""));
        records.map(move |record| Frame::new(record, event))
    }

    fn new(text: &'a str, event: Option<&'a str>) -> Frame<'a> {
        let json = text[text.find(['{', '[']).unwrap_or(0)..].trim_end_matches(SEPARATOR);
        let mut values = serde_json::Deserializer::from_str(json).into_iter();
        let documents: Vec<_> = values.by_ref().map_while(Result::ok).collect();
        let is_json = !documents.is_empty() && values.byte_offset() == json.len();
        Frame { text, event, documents, is_json }
    }

    /// The matches of a path, with arrays replaced by their items.
    pub fn find(&self, path: &JpQuery) -> impl Iterator<Item = &Value> {
        let found = self.documents.iter().flat_map(|document| query_json(path, document));
        found.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
    }

    /// The matches of a path, each as a frame of its own.
    #[cfg(feature = "websocket")]
    pub fn parts(&self, path: &JpQuery) -> Vec<Frame<'a>> {
        self.find(path).map(|part| Frame { documents: vec![part.clone()], ..*self }).collect()
    }

    /// The end of the error for a path that matches nothing in it.
    pub fn hint(&self, path: &JpQuery, wants_written: bool) -> String {
        self.documents
            .first()
            .map(|json| paths::hint(json, path, wants_written))
            .unwrap_or_default()
    }
}

pub(super) fn compile(
    path: Option<&Template>,
    placeholders: Placeholders,
) -> Result<Option<JpQuery>, Error> {
    path.map(|path| parse_json_path(&path.fill(placeholders)).map_err(Error::external)).transpose()
}

/// A condition whose placeholders are replaced.
pub(super) struct Matcher {
    path: Option<JpQuery>,
    equals: Option<String>,
    contains: Option<String>,
    event: Option<String>,
    is_error_code: bool,
}

impl Matcher {
    pub fn new(condition: &Condition, placeholders: Placeholders) -> Result<Matcher, Error> {
        let fill = |text: &Option<Template>| text.as_ref().map(|text| text.fill(placeholders));
        Ok(Matcher {
            path: compile(condition.path.as_ref(), placeholders)?,
            equals: fill(&condition.equals),
            contains: fill(&condition.contains),
            event: condition.event.clone(),
            is_error_code: condition.is_error_code,
        })
    }

    pub fn optional(
        condition: Option<&Condition>,
        placeholders: Placeholders,
    ) -> Result<Option<Matcher>, Error> {
        condition.map(|condition| Matcher::new(condition, placeholders)).transpose()
    }

    /// The path that it should have, if its own matches nothing in a frame, and the frame has its value or its name.
    #[cfg(feature = "websocket")]
    pub fn better_path(&self, frame: &Frame) -> Option<String> {
        let path = self.path.as_ref().filter(|path| frame.find(path).next().is_none())?;
        let json = frame.documents.first()?;
        let by_value = paths::of_text(json, |text| Some(text) == self.equals.as_deref());
        by_value.or_else(|| paths::of_name(json, path))
    }

    pub fn matches(&self, frame: &Frame) -> bool {
        let is_true = |value: &Value| {
            let is_no_error = self.is_error_code && matches!(&*text_of(value), "" | "0");
            !value.is_null() && *value != false && !is_no_error
        };
        let has_value = match (&self.path, &self.equals) {
            (Some(path), Some(text)) => frame.find(path).any(|value| text_of(value) == *text),
            (Some(path), None) => frame.find(path).any(is_true),
            (None, Some(text)) => {
                frame.text.trim().trim_end_matches(SEPARATOR) == text.trim_end_matches(SEPARATOR)
            }
            (None, None) => true,
        };
        has_value
            && self.contains.as_ref().is_none_or(|text| frame.text.contains(text))
            && self.event.as_deref().is_none_or(|event| frame.event == Some(event))
    }
}

/// What a reader has found in a frame.
#[derive(Default)]
struct Found {
    /// Whether it has a message of this run.
    has_message: bool,
    /// Whether the path of the texts matches a value, which need not be such a message.
    has_value: bool,
}

/// Decodes a text if the server sends messages in base64. The first message decides that, and sets `expects_base64`.
fn decode_base64(expects_base64: &mut Option<bool>, texts: &Texts, text: &str) -> Option<String> {
    if *expects_base64 == Some(false) {
        return None;
    }
    let has_plain_message = texts.find(text).next().is_some();
    if has_plain_message {
        expects_base64.get_or_insert(false);
        return None;
    }
    let decoded = base64_text::decode(text, texts.run())?;
    *expects_base64 = Some(true);
    Some(decoded)
}

/// Reads the frames of one subscriber.
pub(super) struct Reader {
    value: Option<JpQuery>,
    cursor_path: Option<JpQuery>,
    event: Option<String>,
    gap: Option<(Matcher, String)>,
    /// Whether the first frame with a message was valid JSON.
    expects_json: Option<bool>,
    /// Whether the first message was in base64.
    expects_base64: Option<bool>,
    /// The cursor of the last message.
    pub cursor: Option<Value>,
    session: Arc<Session>,
}

impl Reader {
    pub fn new(
        receive: &Receive,
        placeholders: Placeholders,
        session: &Arc<Session>,
    ) -> Result<Reader, Error> {
        let gap = Matcher::optional(receive.gap.as_ref(), placeholders)?;
        Ok(Reader {
            value: compile(receive.value.as_ref(), placeholders)?,
            cursor_path: compile(receive.cursor.as_ref(), placeholders)?,
            gap: gap.zip(receive.gap.as_ref().map(|gap| gap.description.clone())),
            event: receive.event.clone(),
            expects_json: None,
            expects_base64: None,
            cursor: None,
            session: Arc::clone(session),
        })
    }

    /// Passes the gap and the messages of a frame to the inbox, and keeps the cursor if the frame has a message.
    pub fn read(&mut self, frame: &Frame, texts: &Texts, inbox: &mut Inbox) {
        if let Some((gap, signal)) = &self.gap
            && gap.matches(frame)
        {
            inbox.announce_gap(signal);
        }
        if self.event.as_deref().is_some_and(|event| frame.event != Some(event)) {
            return inbox.ignore(|| format!("event: {}", frame.event.unwrap_or_default()));
        }

        let Found { has_message, has_value } = self.deliver(frame, texts, inbox);
        // Until the first message, a text of this run shows whether the path of the texts is right.
        if self.expects_json.is_none() {
            self.check_value_path(frame, has_message, texts, inbox);
            if has_message {
                self.expects_json = Some(frame.is_json);
            }
        }
        let is_damaged =
            self.expects_json == Some(true) && !frame.is_json && frame.text.contains('{');
        if is_damaged && texts.find(frame.text).next().is_some() {
            inbox.receive_damaged(frame.text);
        }

        let lacked_cursor = self.cursor.is_none();
        if has_message || has_value {
            self.keep_cursor(frame, inbox);
        }
        if has_message && lacked_cursor {
            self.check_cursor_path(frame, inbox);
        }
        if !has_message && !frame.text.is_empty() {
            inbox.ignore(|| self.excerpt(frame));
        }
    }

    /// Passes the messages of a frame to the inbox.
    fn deliver(&mut self, frame: &Frame, texts: &Texts, inbox: &mut Inbox) -> Found {
        let Some(path) = &self.value else {
            let decoded = decode_base64(&mut self.expects_base64, texts, frame.text);
            let has_message = inbox.search(texts, decoded.as_deref().unwrap_or(frame.text));
            return Found { has_message, has_value: false };
        };
        let mut found = Found::default();
        for value in frame.find(path).filter(|value| !value.is_null()) {
            let text = text_of(value);
            let text = decode_base64(&mut self.expects_base64, texts, &text).unwrap_or(text);
            found.has_message |= inbox.receive(texts, &text);
            found.has_value = true;
        }
        found
    }

    /// Notes a mistake if a frame has a text of this run, but not at the path of the texts. Such a frame may only be
    /// an echo, so a frame with a message clears the mistake.
    fn check_value_path(&self, frame: &Frame, has_message: bool, texts: &Texts, inbox: &Inbox) {
        let Some(path) = &self.value else { return };
        if texts.find(frame.text).next().is_none() {
            return;
        }
        if has_message {
            return inbox.set_mistake(None);
        }
        let hint = frame.hint(path, true);
        inbox
            .set_mistake(Some(MessagingError::NoValue { hint, frame: self.excerpt(frame) }.into()));
    }

    /// Notes a mistake if there is still no cursor after this frame with a message, and otherwise clears the mistake.
    fn check_cursor_path(&self, frame: &Frame, inbox: &Inbox) {
        let Some(path) = &self.cursor_path else { return };
        if self.cursor.is_some() {
            return inbox.set_mistake(None);
        }
        let mistake =
            MessagingError::NoCursor { frame: self.excerpt(frame), hint: frame.hint(path, false) };
        inbox.set_mistake(Some(mistake.into()));
    }

    fn excerpt(&self, frame: &Frame) -> String {
        excerpt(self.session.redact(frame.text).as_bytes(), false)
    }

    /// Shows an event, a line or the answer to a poll in the transcript, and reads it.
    pub fn show_and_read(&mut self, frame: &Frame, texts: &Texts, inbox: &mut Inbox) {
        transcript::show("subscriber <", || {
            let event = frame.event.map(|event| format!("event {event}: ")).unwrap_or_default();
            event + &self.session.redact(frame.text)
        });
        self.read(frame, texts, inbox);
    }

    /// Keeps the cursor of a frame, if a path selects one.
    pub fn keep_cursor(&mut self, frame: &Frame, inbox: &mut Inbox) {
        let Some(path) = &self.cursor_path else { return };
        let cursor = frame.find(path).filter(|cursor| !cursor.is_null()).last();
        inbox.end_batch(cursor.map(text_of).as_deref());
        self.cursor = cursor.cloned().or(self.cursor.take());
    }

    /// Keeps the ID of a server-sent event as the cursor, unless a path selects that.
    pub fn keep_event_id(&mut self, id: Option<&str>, inbox: &mut Inbox) {
        if self.cursor_path.is_none() {
            inbox.end_batch(id.filter(|id| !id.is_empty()));
            self.cursor = id.map(Value::from).or(self.cursor.take());
        }
    }
}
