//! The options for the model `messages` of the clients `http` and `websocket`, and their rules.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

use super::operations::{
    OF_SUBSCRIBERS, is_only_placeholder, json_texts, placeholders, unclosed_base64,
};
use super::results::Written;
use super::{
    Errors, HttpClient, HttpRequest, Login, Selector, literal_text, path_error, split_url,
};
use crate::error::place::{At, Place};
use crate::error::{MessageError as Invalid, OperationError, RuleError};
use crate::values::bounds;
use crate::values::json::Json;
use crate::values::tls::TlsOptions;
use firedrill_core::model::Model;
use firedrill_core::secret::Secret;

/// A JSONPath (RFC 9535), such as `$.text`. It can contain placeholders in quotes: `$.rooms['{room}']`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct JsonPath(pub String);

impl<'de> Deserialize<'de> for JsonPath {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsonPath, D::Error> {
        let text = String::deserialize(deserializer)?;
        match Selector::parse(&text) {
            Ok(Selector::Json(path)) => Ok(JsonPath(path)),
            _ => Err(D::Error::custom(OperationError::InvalidJsonPath(text))),
        }
    }
}

/// Where a frame, an event or an answer has messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Receive {
    /// The JSONPath of the texts. Set it if a frame can repeat a text, for example in a preview, which would look like
    /// a duplicate. Default: anywhere in the frame.
    pub value: Option<JsonPath>,
    /// The JSONPath of the value for `{cursor}`; the last match counts. Of frames and events, only those with a message
    /// count. If it matches nothing, the drill ends before the first fault. Default: the ID of a server-sent event.
    pub cursor: Option<JsonPath>,
    /// The value for `{cursor}` before the first message, such as 0. Default: an empty text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_cursor: Option<Json>,
    /// A parameter of the query in which to send the cursor, and which is left out while there is none.
    pub query: Option<String>,
    /// The type of the server-sent events that have messages; `message` for events without one. Default: any.
    pub event: Option<String>,
}

/// The parts of a condition. A frame must match all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ConditionFields {
    /// A part of the frame. Without `equals`, it must be neither `false` nor `null`.
    pub path: Option<JsonPath>,
    /// The value of that part, or without `path`, the text of the whole frame.
    pub equals: Option<Json>,
    /// A text that the frame contains.
    pub contains: Option<String>,
    /// The type of a server-sent event.
    pub event: Option<String>,
}

/// Describes some of the frames, events or answers of a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Condition(pub ConditionFields);

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Condition, D::Error> {
        match Written::<ConditionFields>::deserialize(deserializer)? {
            Written::Text(Selector::Json(path)) => {
                Ok(Condition(ConditionFields { path: Some(JsonPath(path)), ..Default::default() }))
            }
            Written::Map(fields) if fields != ConditionFields::default() => Ok(Condition(fields)),
            _ => Err(D::Error::custom(Invalid::EmptyCondition)),
        }
    }
}

impl JsonSchema for Condition {
    fn schema_name() -> Cow<'static, str> {
        "FrameCondition".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A JSONPath whose match is neither false nor null, or a mapping \
                such as `{path: $.type, equals: ack}`.",
            "anyOf": [{"type": "string"}, generator.subschema_for::<ConditionFields>()]
        })
    }
}

impl Condition {
    /// The value of `equals` as text.
    pub fn expected(&self) -> Option<String> {
        self.0.equals.as_ref().map(|value| match value {
            Json::Text(text) => text.clone(),
            other => serde_json::to_string(other).unwrap_or_default(),
        })
    }

    fn texts(&self) -> Vec<String> {
        let path = self.0.path.clone().map(|path| path.0);
        path.into_iter().chain(self.expected()).chain(self.0.contains.clone()).collect()
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let event = self.0.event.iter().map(|event| format!("event {event}"));
        f.write_str(&event.chain(self.texts()).collect::<Vec<_>>().join(" "))
    }
}

/// The answer to some frames of the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reply {
    /// The frames that need an answer.
    pub to: At<Condition>,
    /// The parts of the frame that each need an answer, such as `$.messages[*]`. The paths of `capture` then start at
    /// such a part. Default: the whole frame.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_each: Option<JsonPath>,
    /// The answer. Default: none.
    pub send: Option<At<Json>>,
    /// Values of the frame, by the names of their placeholders in later frames and in the URL. They outlast the
    /// connection, and are empty at first.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capture: BTreeMap<String, At<Selector>>,
}

/// The frames of a WebSocket that are no messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Frames {
    /// See [`WebsocketFields::send`].
    pub send: Vec<At<Json>>,
    /// See [`WebsocketFields::confirm`].
    pub confirm: Option<At<Condition>>,
    /// See [`WebsocketFields::ping`].
    pub ping: Option<At<Json>>,
    /// See [`WebsocketFields::replies`].
    pub replies: Vec<Reply>,
}

/// A service whose subscribers use a WebSocket.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WebsocketFields {
    /// The URL of a subscriber, such as `ws://{address}/rooms/{key}?after={cursor}`. With `{address}` or
    /// `{address.PORT}`, firedrill acts as the load balancer of the nodes. HTTP requests go to the same host.
    #[serde(deserialize_with = "bounds::websocket_url")]
    pub url: At<Secret>,
    /// How to publish: an HTTP request, or `frame` with `ack`.
    pub publish: Box<At<HttpRequest>>,
    /// Where a frame has messages. Default: anywhere, without a cursor.
    pub receive: Option<At<Receive>>,
    /// The frames that announce a gap. Default: none, so that all gaps are silent.
    pub gap: Option<At<Condition>>,
    /// The frames to send after connecting: texts, or values to send as JSON.
    #[serde(default)]
    pub send: Vec<At<Json>>,
    /// The frames that confirm the subscription. Default: it is confirmed when the WebSocket is open.
    pub confirm: Option<At<Condition>>,
    /// A frame to send at each heartbeat, in addition to WebSocket's own ping.
    pub ping: Option<At<Json>>,
    /// How to answer frames of the server, such as the steps of a handshake, or pings of the application.
    #[serde(default)]
    pub replies: Vec<Reply>,
    /// The headers of all requests, including the one that opens the WebSocket.
    #[serde(default)]
    pub headers: BTreeMap<String, At<Secret>>,
    /// The request, or the list of requests, with which each publisher and subscriber logs in. Each keeps its own
    /// cookies and captured values.
    #[serde(default, skip_serializing_if = "Login::is_empty")]
    pub login: Login<HttpRequest>,
    /// The number of users. Each publisher and subscriber is one of them, and `{user}` is its number from 0. 1 to
    /// 10000. Default with `conversations: direct`: `keys` recipients and 50 senders.
    #[serde(default, deserialize_with = "bounds::optional_integer::<_, 1, 10000>")]
    #[schemars(range(min = 1, max = 10000))]
    pub users: Option<u32>,
    /// The request that reads the stored messages of a channel, at the end and after a gap.
    pub history: Option<Box<At<HttpRequest>>>,
    /// The requests to send before the load, in order. They can `capture` values for later requests and frames.
    #[serde(default)]
    pub prepare: Vec<At<HttpRequest>>,
    /// The requests to send at the end, in order, unless the drill failed or `keep` is set.
    #[serde(default)]
    pub cleanup: Vec<At<HttpRequest>>,
    /// How to verify a `wss` service, and log in with a certificate.
    pub tls: Option<TlsOptions>,
}

/// The options of the client `websocket`, as those of an HTTP client that has [`Frames`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "WebsocketFields")]
pub struct WebsocketClient(pub HttpClient);

impl From<WebsocketFields> for WebsocketClient {
    fn from(fields: WebsocketFields) -> WebsocketClient {
        let WebsocketFields { send, confirm, ping, replies, .. } = fields;
        WebsocketClient(HttpClient {
            url: Some(fields.url),
            headers: fields.headers,
            login: fields.login,
            users: fields.users,
            history: fields.history,
            prepare: fields.prepare,
            cleanup: fields.cleanup,
            publish: Some(fields.publish),
            receive: fields.receive,
            gap: fields.gap,
            frames: Some(Frames { send, confirm, ping, replies }),
            // A WebSocket starts as a request of HTTP/1.1.
            http2: Some(false),
            tls: fields.tls,
            ..HttpClient::default()
        })
    }
}

impl HttpClient {
    /// The path and the query of a WebSocket's URL, if its secret is known.
    pub fn websocket_path(&self) -> Option<&str> {
        let is_websocket = self.frames.is_some();
        if !is_websocket {
            return None;
        }
        Some(split_url(self.url.as_ref()?.reveal()?)?.2)
    }

    /// The texts of a subscription that can have placeholders, except for those of requests. Each says whether all
    /// names in braces must be placeholders.
    fn subscription_texts(&self) -> Vec<(At<String>, bool)> {
        let mut found = vec![];
        let mut add = |value: &str, place, is_strict| {
            found.push((At { value: value.into(), place }, is_strict))
        };
        if let Some(url) = self.url.as_ref().filter(|url| literal_text(url).is_some()) {
            self.websocket_path().iter().for_each(|path| add(path, url.place, true));
        }
        let frames = self.frames.iter().flat_map(|f| {
            f.send.iter().chain(&f.ping).chain(f.replies.iter().flat_map(|reply| &reply.send))
        });
        for frame in frames {
            let mut texts = vec![];
            json_texts(frame, &mut texts);
            texts.into_iter().for_each(|text| add(text, frame.place, is_only_placeholder(text)));
        }
        if let Some(receive) = &self.receive {
            receive
                .value
                .value
                .iter()
                .chain(&receive.cursor)
                .for_each(|p| add(&p.0, receive.place, true));
        }
        let of_frames = self
            .frames
            .iter()
            .flat_map(|f| f.confirm.iter().chain(f.replies.iter().map(|reply| &reply.to)));
        let of_publish =
            self.publish.iter().flat_map(|publish| publish.ack.iter().chain(&publish.refused));
        for condition in self.gap.iter().chain(of_frames).chain(of_publish) {
            condition.texts().iter().for_each(|text| add(text, condition.place, true));
        }
        found
    }

    /// Checks the fields for publishing and subscribing. `place` is that of the client.
    pub(super) fn validate_messages(&self, place: Place, model: Model, keys: u32) -> Errors {
        let mut errors: Errors = vec![];
        let mut refuse = |place: Place, error: RuleError| errors.push((place, error));
        let of_messages = [
            ("publish", self.publish.as_ref().map(|at| at.place)),
            ("subscribe", self.subscribe.as_ref().map(|at| at.place)),
            ("history", self.history.as_ref().map(|at| at.place)),
            ("receive", self.receive.as_ref().map(|at| at.place)),
            ("gap", self.gap.as_ref().map(|at| at.place)),
            ("poll_timeout", self.poll_timeout.map(|at| at.place)),
        ];
        let of_others = [
            ("path", self.path.as_ref().map(|at| at.place)),
            ("requests", self.requests.first().map(|at| at.place)),
            ("operations", self.operations.values().next().map(|at| at.place)),
            ("visible_within", self.visible_within.map(|at| at.place)),
        ];
        let unused: &[_] = match model {
            Model::Messages => &of_others,
            _ if self.frames.is_some() => &[], // the model has an error of its own
            _ => &of_messages,
        };
        for (field, place) in unused.iter().filter_map(|(field, place)| Some((*field, (*place)?))) {
            refuse(place, Invalid::OtherModel { field, model }.into());
        }
        if model != Model::Messages {
            return errors;
        }
        let can_subscribe = self.subscribe.is_some() || self.frames.is_some();
        let publish = match &self.publish {
            Some(publish) if can_subscribe => publish,
            _ => return vec![(place, Invalid::MissingRequests.into())],
        };
        match (&publish.frame, &publish.ack) {
            (Some(frame), ..) if self.frames.is_none() => {
                refuse(frame.place, Invalid::FrameWithoutWebsocket.into())
            }
            (Some(frame), None) => refuse(frame.place, Invalid::FrameWithoutAck.into()),
            (Some(frame), ..) if !publish.is_only_frame() => {
                refuse(frame.place, Invalid::FrameWithRequest.into())
            }
            (None, Some(condition)) => {
                refuse(condition.place, Invalid::AckWithoutFrame.into());
            }
            _ => {}
        }
        if let Some((url, path)) =
            self.url.as_ref().zip(self.websocket_path().filter(|p| p.starts_with('/')))
        {
            path_error(path).into_iter().for_each(|error| refuse(url.place, error));
        }
        for reply in self.frames.iter().flat_map(|frames| &frames.replies) {
            if reply.send.is_none() && reply.capture.is_empty() {
                refuse(reply.to.place, Invalid::EmptyReply.into());
            }
            for source in reply.capture.values().filter(|s| !matches!(s.value, Selector::Json(_))) {
                refuse(source.place, Invalid::CaptureWithoutPath.into());
            }
        }
        let captures =
            self.prepare.iter().flat_map(|request| &request.capture).chain(self.session_captures());
        for (name, selector) in captures.filter(|(name, _)| OF_SUBSCRIBERS.contains(&name.as_str()))
        {
            refuse(selector.place, Invalid::ReservedCapture(name.clone()).into());
        }
        let mut known: Vec<&str> = self.captures().map(|(name, _)| name).collect();
        known.extend(["id", "uuid", "key", "run", "value", "attempt"].iter().chain(OF_SUBSCRIBERS));
        known.extend(self.session_values());
        let texts = self.subscription_texts();
        for (text, is_strict) in &texts {
            unclosed_base64(text).into_iter().for_each(|error| refuse(text.place, error));
            let unknown = placeholders(text).find(|name| *is_strict && !known.contains(name));
            unknown.into_iter().for_each(|name| refuse(text.place, self.unknown(name, &known)));
        }
        let is_known = self.url.as_ref().is_none_or(|url| literal_text(url).is_some());
        let common = self.headers.values().chain(&self.url).filter_map(|text| literal_text(text));
        let common: Vec<&str> = common.flat_map(placeholders).collect();
        let subscription_uses = |name: &str| {
            common.contains(&name)
                || self.subscribe.as_ref().is_some_and(|request| request.uses(name) != Some(false))
                || texts.iter().any(|(text, _)| placeholders(text).any(|other| other == name))
        };
        let of_keys = self.captures().filter_map(|(name, is_for_key)| is_for_key.then_some(name));
        let of_keys: Vec<&str> = of_keys.chain(["key"]).collect();
        let subscribes_by_key = of_keys.iter().any(|name| subscription_uses(name));
        let of_users = self.prepare.iter().filter(|step| step.for_each.is_some_and(|e| e.user));
        let mut of_users = of_users.flat_map(|step| step.capture.keys().map(String::as_str));
        let logs_in = |name: &str| {
            subscription_uses(name)
                || self.login.steps.iter().any(|step| step.uses(name) != Some(false))
        };
        let subscribes_by_user = self.is_direct && (logs_in("user") || of_users.any(logs_in));
        if self.is_direct && is_known && publish.frame.is_some() && !subscribes_by_user {
            refuse(place, Invalid::SenderIsRecipient.into());
        }
        let publishes_by_key = of_keys.iter().any(|name| publish.uses(name) != Some(false))
            || (publish.frame.is_some() || self.frames.is_none())
                && of_keys.iter().any(|n| common.contains(n))
            || publish.frame.is_some() && subscribes_by_key;
        // The recipient reads its own history.
        let reads_by_key = self.is_direct
            || self.history.iter().all(|history| {
                of_keys.iter().any(|name| {
                    history.uses(name) != Some(false)
                        || self.is_in_header(name)
                        || self.frames.is_none() && common.contains(name)
                })
            });
        for (name, is_by_key) in [
            ("publish", publishes_by_key),
            ("subscribe", subscribes_by_key || subscribes_by_user),
            ("history", reads_by_key),
        ] {
            if keys > 1 && is_known && !is_by_key {
                refuse(place, OperationError::SameForAllKeys { name: name.into(), keys }.into());
            }
        }
        let receive = self.receive.as_deref().cloned().unwrap_or_default();
        let sends_cursor = subscription_uses("cursor") || receive.query.is_some();
        let is_number_or_text = |first: &Json| matches!(first, Json::Number(_) | Json::Text(_));
        if receive.first_cursor.as_ref().is_some_and(|first| !is_number_or_text(first)) {
            refuse(self.receive.as_ref().map_or(place, |at| at.place), Invalid::FirstCursor.into());
        } else if self.frames.is_some() && sends_cursor && receive.cursor.is_none() {
            refuse(place, Invalid::CursorWithoutPath.into());
        } else if (receive.cursor.is_some() || receive.first_cursor.is_some())
            && !sends_cursor
            && is_known
        {
            refuse(
                self.receive.as_ref().map_or(place, |at| at.place),
                Invalid::CursorNotSent.into(),
            );
        }
        errors
    }
}

impl HttpRequest {
    fn is_only_frame(&self) -> bool {
        HttpRequest { frame: None, ack: None, refused: None, ..self.clone() }
            == HttpRequest::default()
    }
}
