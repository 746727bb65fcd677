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
use crate::error::{MessageError as Invalid, OperationError};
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
        let mut errors = self.fields_of_other_models(model);
        if model != Model::Messages {
            return errors;
        }
        let can_subscribe = self.subscribe.is_some() || self.frames.is_some();
        let publish = match &self.publish {
            Some(publish) if can_subscribe => publish,
            _ => return vec![(place, Invalid::MissingRequests.into())],
        };
        self.validate_publish_frame(publish, &mut errors);
        self.validate_websocket(&mut errors);
        self.validate_subscription_placeholders(&mut errors);
        if self.is_url_known() {
            self.validate_channels(publish, place, keys, &mut errors);
        }
        self.validate_cursor(place, &mut errors);
        errors
    }

    /// The errors for the fields that this model does not use.
    fn fields_of_other_models(&self, model: Model) -> Errors {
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
        let mut errors: Errors = vec![];
        for &(field, place) in unused {
            if let Some(place) = place {
                errors.push((place, Invalid::OtherModel { field, model }.into()));
            }
        }
        errors
    }

    /// Checks that `frame` and `ack` come together, only for a WebSocket, and without the fields of a request.
    fn validate_publish_frame(&self, publish: &HttpRequest, errors: &mut Errors) {
        let (place, error) = match (&publish.frame, &publish.ack) {
            (Some(frame), _) if self.frames.is_none() => {
                (frame.place, Invalid::FrameWithoutWebsocket)
            }
            (Some(frame), None) => (frame.place, Invalid::FrameWithoutAck),
            (Some(frame), _) if !publish.is_only_frame() => {
                (frame.place, Invalid::FrameWithRequest)
            }
            (None, Some(ack)) => (ack.place, Invalid::AckWithoutFrame),
            _ => return,
        };
        errors.push((place, error.into()));
    }

    /// Checks the path and the replies of a WebSocket.
    fn validate_websocket(&self, errors: &mut Errors) {
        let Some(frames) = &self.frames else { return };
        if let Some(url) = &self.url
            && let Some(path) = self.websocket_path()
            && path.starts_with('/')
            && let Some(error) = path_error(path)
        {
            errors.push((url.place, error));
        }
        for reply in &frames.replies {
            if reply.send.is_none() && reply.capture.is_empty() {
                errors.push((reply.to.place, Invalid::EmptyReply.into()));
            }
            for source in reply.capture.values() {
                if !matches!(source.value, Selector::Json(_)) {
                    errors.push((source.place, Invalid::CaptureWithoutPath.into()));
                }
            }
        }
    }

    /// Checks that no capture has the name of a subscriber's placeholder, and that subscriptions use only known ones.
    fn validate_subscription_placeholders(&self, errors: &mut Errors) {
        let of_prepare = self.prepare.iter().flat_map(|request| &request.capture);
        for (name, selector) in of_prepare.chain(self.session_captures()) {
            if OF_SUBSCRIBERS.contains(&name.as_str()) {
                errors.push((selector.place, Invalid::ReservedCapture(name.clone()).into()));
            }
        }

        let mut known: Vec<&str> = self.captures().map(|(name, _)| name).collect();
        known.extend(["id", "uuid", "key", "run", "value", "attempt"]);
        known.extend_from_slice(OF_SUBSCRIBERS);
        known.extend(self.session_values());
        let texts = self.subscription_texts();
        for (text, is_strict) in &texts {
            if let Some(error) = unclosed_base64(text) {
                errors.push((text.place, error));
            }
            if *is_strict && let Some(name) = placeholders(text).find(|n| !known.contains(n)) {
                errors.push((text.place, self.unknown(name, &known)));
            }
        }
    }

    /// Whether the placeholders of the URL are known. A URL from a secret may have any.
    fn is_url_known(&self) -> bool {
        self.url.as_ref().is_none_or(|url| literal_text(url).is_some())
    }

    /// Whether a subscription may contain this placeholder.
    fn subscription_uses(&self, name: &str) -> bool {
        if self.is_in_url_or_headers(name)
            || self.subscribe.as_ref().is_some_and(|request| request.may_use(name))
        {
            return true;
        }
        let texts = self.subscription_texts();
        texts.iter().any(|(text, _)| placeholders(text).any(|other| other == name))
    }

    /// Whether the subscription or the login contains `{user}`, or a value that is captured for each user.
    fn subscription_names_user(&self) -> bool {
        let captured = self
            .prepare
            .iter()
            .filter(|step| step.for_each.is_some_and(|each| each.user))
            .flat_map(|step| step.capture.keys().map(String::as_str));
        ["user"].into_iter().chain(captured).any(|name| {
            self.subscription_uses(name) || self.login.steps.iter().any(|step| step.may_use(name))
        })
    }

    /// Checks that publishing, subscribing and reading the history each tell the channels apart.
    fn validate_channels(
        &self,
        publish: &HttpRequest,
        place: Place,
        keys: u32,
        errors: &mut Errors,
    ) {
        let subscribes_by_user = self.is_direct && self.subscription_names_user();
        if self.is_direct && publish.frame.is_some() && !subscribes_by_user {
            errors.push((place, Invalid::SenderIsRecipient.into()));
        }
        if keys <= 1 {
            return;
        }

        let of_keys = self.key_placeholders();
        let subscribes_by_key = of_keys.iter().any(|name| self.subscription_uses(name));
        // Requests use only the host of a WebSocket's URL.
        let is_key_in_all_requests =
            self.frames.is_none() && of_keys.iter().any(|name| self.is_in_url_or_headers(name));
        // A frame is sent over a connection like that of a subscriber.
        let publishes_by_key = of_keys.iter().any(|name| publish.may_use(name))
            || is_key_in_all_requests
            || publish.frame.is_some() && subscribes_by_key;
        let reads_by_key = match &self.history {
            // The recipient of direct messages reads its own history.
            Some(history) if !self.is_direct => {
                is_key_in_all_requests
                    || of_keys.iter().any(|name| history.may_use(name) || self.is_in_header(name))
            }
            _ => true,
        };
        for (name, is_by_key) in [
            ("publish", publishes_by_key),
            ("subscribe", subscribes_by_key || subscribes_by_user),
            ("history", reads_by_key),
        ] {
            if !is_by_key {
                let error = OperationError::SameForAllKeys { name: name.into(), keys };
                errors.push((place, error.into()));
            }
        }
    }

    /// Checks that a cursor is both received and sent, or neither. `place` is that of the client.
    fn validate_cursor(&self, place: Place, errors: &mut Errors) {
        let receive = self.receive.as_deref().cloned().unwrap_or_default();
        let receive_place = self.receive.as_ref().map_or(place, |at| at.place);
        let has_cursor = receive.cursor.is_some() || receive.first_cursor.is_some();
        let sends_cursor = self.subscription_uses("cursor") || receive.query.is_some();
        if !matches!(receive.first_cursor, None | Some(Json::Number(_) | Json::Text(_))) {
            errors.push((receive_place, Invalid::FirstCursor.into()));
        } else if self.frames.is_some() && sends_cursor && receive.cursor.is_none() {
            errors.push((place, Invalid::CursorWithoutPath.into()));
        } else if has_cursor && !sends_cursor && self.is_url_known() {
            errors.push((receive_place, Invalid::CursorNotSent.into()));
        }
    }
}

impl HttpRequest {
    fn is_only_frame(&self) -> bool {
        HttpRequest { frame: None, ack: None, refused: None, ..self.clone() }
            == HttpRequest::default()
    }
}
