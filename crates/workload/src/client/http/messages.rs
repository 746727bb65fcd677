//! The model `messages` over HTTP and WebSocket: the options, publications by request, and what subscribers share.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Number, Value};

use super::connection::{Connection, RequestError};
use super::frames::{Condition, Reader, Receive};
use super::next_page::Page;
use super::operations::Operation;
use super::request::Request;
use super::session::Session;
#[cfg(feature = "websocket")]
use super::template::Placeholders;
use super::template::{Template, text_of};
use super::transport::Response;
use super::{Routing, Service, User};
use crate::client::subscriber::{History, Inbox, Route};
use crate::error::{Error, HttpError, MessagingError};
use firedrill_record::history::{Key, Message, Outcome, Reply};

/// How to publish and to subscribe.
#[derive(Debug, Clone)]
pub struct Messaging {
    /// How to publish.
    pub publish: Publish,
    /// The request that subscribes, polls, or opens a WebSocket.
    pub subscribe: Request,
    /// How to read what arrives.
    pub receive: Receive,
    /// The request that reads the stored messages of a channel.
    pub history: Option<Operation>,
    /// The least time between the starts of two polls.
    pub poll_interval: Duration,
    /// How long the answer to a poll may take.
    pub poll_timeout: Duration,
    /// The frames of a WebSocket. `None`: the subscription is a stream of events, or a sequence of polls.
    pub frames: Option<Frames>,
}

/// How to publish.
#[derive(Debug, Clone)]
pub enum Publish {
    /// With a request.
    Request(Request),
    /// With a frame, on a WebSocket like that of a subscriber.
    Frame {
        /// The frame.
        frame: Template,
        /// The answers that acknowledge it.
        ack: Condition,
        /// The answers after which the message is certainly not delivered.
        refused: Option<Condition>,
    },
}

/// The frames of a WebSocket that are no messages.
#[derive(Debug, Clone, Default)]
pub struct Frames {
    /// The frames to send after connecting.
    pub send: Vec<Template>,
    /// The frames that confirm the subscription. `None`: it is confirmed when the frames are sent.
    pub confirm: Option<Condition>,
    /// A frame to send with each ping.
    pub ping: Option<Template>,
    /// What to do with some frames of the server.
    pub replies: Vec<FrameReply>,
}

/// What to do with some frames of the server.
#[derive(Debug, Clone)]
pub struct FrameReply {
    /// The frames.
    pub to: Condition,
    /// The JSONPath of the parts that each need an answer. `None`: the whole frame.
    pub for_each: Option<Template>,
    /// The answer.
    pub send: Option<Template>,
    /// The values to keep, each with its name and its JSONPath.
    pub captures: Vec<(String, Template)>,
}

impl Messaging {
    /// The request whose path a health check can use.
    pub(super) fn probe(&self) -> &Request {
        match &self.publish {
            Publish::Request(request) => request,
            Publish::Frame { .. } => &self.subscribe,
        }
    }
}

impl Service {
    /// The route of a publisher or a subscriber. `None`: all use the common URL.
    pub(super) fn route(&self, number: u32) -> Option<Route> {
        let Routing::Nodes { port, .. } = &self.routing else { return None };
        Some(Route::new(&self.book, port.clone(), number))
    }
}

impl User {
    pub(super) async fn send_message(
        &mut self,
        request: &Request,
        (key, text): (Key, String),
        limit: Duration,
    ) -> Result<(), RequestError> {
        let service = Arc::clone(&self.service);
        let arguments = &[("value", text.into())];
        self.send(request, service.placeholders_with(key, arguments), None, limit).await.map(drop)
    }

    pub(super) async fn publish(
        &mut self,
        request: &Request,
        key: Key,
        message: Message,
    ) -> Outcome {
        let text = self.service.texts.publish(key, message);
        let limit = self.service.timeout;
        match self.send_message(request, (key, text), limit).await {
            Ok(()) => Outcome::Ok(Reply::Done),
            Err(failure) => self.outcome(request, failure),
        }
    }
}

/// The client of one channel, with its own cookies and its own login.
pub(super) struct Member {
    pub service: Arc<Service>,
    pub messaging: Arc<Messaging>,
    pub connection: Connection,
    pub reader: Reader,
    /// The reader with which it fills gaps, until its task has started.
    pub history: Option<Box<dyn History>>,
    key: Key,
    /// The text of `{subscriber}`.
    name: String,
}

impl Member {
    pub fn new(
        service: &Arc<Service>,
        messaging: &Arc<Messaging>,
        key: Key,
        (name, number): (String, u32),
        user: Option<u32>,
    ) -> Result<Member, Error> {
        let session = Session::default().of_user(user.unwrap_or_default()).with_number(number);
        let connection = Connection::new(service, Arc::new(session));
        let arguments = &[("subscriber", name.as_str().into())];
        let placeholders = connection.own(service.placeholders_with(key, arguments));
        Ok(Member {
            reader: Reader::new(&messaging.receive, placeholders, &connection.session)?,
            connection,
            history: None,
            service: Arc::clone(service),
            messaging: Arc::clone(messaging),
            key,
            name,
        })
    }

    fn cursor(&self) -> Option<&Value> {
        self.reader.cursor.as_ref().or(self.messaging.receive.first_cursor.as_ref())
    }

    fn arguments(&self, value: String) -> [(&'static str, Value); 4] {
        let cursor = self.cursor().cloned().unwrap_or_else(|| "".into());
        // It has the type of the cursor, because large numbers often come as texts.
        let next = text_of(&cursor).parse().ok().and_then(|number: i128| match &cursor {
            Value::String(_) => Some((number + 1).to_string().into()),
            _ => Number::from_i128(number + 1).map(Value::from),
        });
        let next = next.unwrap_or_else(|| "".into());
        let name = self.name.as_str().into();
        [("cursor", cursor), ("cursor+1", next), ("subscriber", name), ("value", value.into())]
    }

    /// Calls a function with the placeholders of a new frame. `value` is the text of a message, if it has one.
    #[cfg(feature = "websocket")]
    pub fn with_placeholders<T>(&self, value: String, f: impl FnOnce(Placeholders) -> T) -> T {
        f(self.connection.own(self.service.placeholders_with(self.key, &self.arguments(value))))
    }

    /// Chooses the server of a new connection, and returns its address.
    pub fn choose_server(
        &mut self,
        route: Option<&mut Route>,
        inbox: &mut Inbox,
    ) -> Result<Option<String>, Error> {
        self.connection.restart_with_keepalive(inbox.heartbeat());
        let server = route.map(|route| route.choose(inbox)).transpose()?;
        server.iter().for_each(|server| inbox.connect_to(&server.name));
        Ok(server.map(|server| server.address))
    }

    /// Sends the request `subscribe` with further headers, and returns as soon as the answer begins.
    pub async fn subscribe(
        &mut self,
        server: Option<&str>,
        headers: &[(&str, &str)],
    ) -> Result<Response, RequestError> {
        let service = Arc::clone(&self.service);
        let messaging = Arc::clone(&self.messaging);
        let arguments = &self.arguments(String::new());
        let placeholders = service.placeholders_with(self.key, arguments);
        let query = messaging.receive.query.clone().zip(self.cursor());
        let page = query.map(|(name, cursor)| Page::Query(name, text_of(cursor)));
        let request = &messaging.subscribe;
        self.connection.open_stream(server, request, placeholders, page.as_ref(), headers).await
    }

    /// Adds the server's answer and a remedy to the error of a subscription.
    pub fn explain(&self, failure: RequestError) -> Error {
        let answer = failure.answer.as_ref().map(|answer| (answer.status, answer.excerpt(false)));
        if answer.is_none() {
            return failure.error;
        }
        let may_need_cursor = failure.status() == Some(400)
            && self.cursor().is_none()
            && self.messaging.subscribe.path.uses("cursor");
        let place = if self.connection.is_logging_in { "login" } else { "subscribe" };
        let place = place.into();
        let error = failure.error.into();
        let error = Error::from(HttpError::InMapping { place, error, answer });
        if may_need_cursor { MessagingError::EmptyCursor(error.into()).into() } else { error }
    }
}
