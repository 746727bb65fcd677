//! Subscribers and publishers on a WebSocket. An HTTP request opens it, with the client's headers, cookies and TLS.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, SinkExt, StreamExt};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{self, Bytes, Utf8Bytes};

use super::answer::excerpt;
use super::connection::RequestError;
use super::exchange::without_values;
use super::frames::{Frame, Matcher, compile};
use super::messages::{FrameReply, Member, Messaging, Publish};
use super::session::Session;
use super::transport::Upgraded;
use super::{Service, balancer, base64_text, root_cause};
use crate::client::Client;
use crate::client::subscriber::publisher::{Protocol, Publisher};
use crate::client::subscriber::{History, Inbox, Route, Server, Subscriber};
use crate::error::{Error, MessagingError};
use firedrill_core::exchange;
use firedrill_core::transcript;
use firedrill_record::history::{Key, Message, Outcome, Process, Reply};

/// The library's default of 128 KiB is too much for thousands of connections.
const READ_BUFFER: usize = 2048;
/// How long each step of the test before the load may take.
const TEST_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Socket {
    stream: WebSocketStream<Upgraded>,
    confirm: Option<Matcher>,
    replies: Vec<(Matcher, FrameReply)>,
    session: Arc<Session>,
}

fn describe(error: tungstenite::Error) -> Error {
    match error {
        tungstenite::Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => {
            MessagingError::Closed.into()
        }
        other => Error::External(root_cause(&other)),
    }
}

/// Shows in the transcript that the condition with this name matches a frame, or would with another path.
fn show_match(name: &str, condition: &Matcher, frame: &Frame) {
    if !transcript::is_on() {
        return;
    }
    if condition.matches(frame) {
        transcript::show("frame =", || format!("{name} matches"));
    } else if let Some(path) = condition.better_path(frame) {
        transcript::show("frame =", || format!("{name} does not match; did you mean `{path}`?"));
    }
}

impl Socket {
    /// Connects, and sends the first frames.
    async fn open(member: &mut Member, server: Option<&str>) -> Result<Socket, RequestError> {
        let key = generate_key();
        let headers = [
            ("connection", "Upgrade"),
            ("upgrade", "websocket"),
            ("sec-websocket-version", "13"),
            ("sec-websocket-key", &key),
        ];
        let response =
            member.subscribe(server, &headers).await.map_err(|failure| match failure.status() {
                Some(status) if !member.connection.is_logging_in => {
                    RequestError { error: MessagingError::NoUpgrade(status).into(), ..failure }
                }
                _ => failure,
            })?;
        let open = async {
            let upgraded = response.upgrade().await?;
            let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER);
            let stream =
                WebSocketStream::from_raw_socket(upgraded, Role::Client, Some(config)).await;
            let frames = member.messaging.frames.as_ref().ok_or(MessagingError::Unsupported)?;
            let (first, confirm, replies) = member.with_placeholders(String::new(), |values| {
                let first: Vec<_> = frames.send.iter().map(|frame| frame.fill(values)).collect();
                let reply =
                    |reply: &FrameReply| Ok((Matcher::new(&reply.to, values)?, reply.clone()));
                let replies: Result<_, Error> = frames.replies.iter().map(reply).collect();
                (first, Matcher::optional(frames.confirm.as_ref(), values), replies)
            });
            let session = Arc::clone(&member.connection.session);
            let mut socket = Socket { stream, confirm: confirm?, replies: replies?, session };
            for frame in first {
                socket.send(frame).await?;
            }
            Ok::<_, Error>(socket)
        };
        open.await.map_err(RequestError::unsent)
    }

    async fn send(&mut self, text: String) -> Result<(), Error> {
        transcript::show("frame >", || self.session.redact(&text));
        self.stream.send(tungstenite::Message::text(text)).await.map_err(describe)
    }

    /// Returns the text of the next frame, which is empty for pings and pongs. Cancel-safe.
    async fn next(&mut self) -> Result<Utf8Bytes, Error> {
        let text = self.receive().await?;
        if transcript::is_on() && !text.is_empty() {
            Frame::split(&text, None).for_each(|frame| self.show(&frame));
        }
        Ok(text)
    }

    /// Shows a frame in the transcript. One from which a reply captures a secret is the answer to a login.
    fn show(&self, frame: &Frame) {
        let replies = self.replies.iter().filter(|(to, _)| to.matches(frame));
        let mut captures = replies.flat_map(|(_, reply)| &reply.captures);
        let is_login = captures.any(|(name, _)| transcript::is_secret_name(name));
        transcript::show("frame <", || {
            if is_login { without_values(frame.text, "") } else { self.session.redact(frame.text) }
        });
        self.confirm.iter().for_each(|confirm| show_match("`confirm`", confirm, frame));
    }

    async fn receive(&mut self) -> Result<Utf8Bytes, Error> {
        match self.stream.next().await.ok_or(MessagingError::Closed)?.map_err(describe)? {
            tungstenite::Message::Text(text) => Ok(text),
            tungstenite::Message::Binary(bytes) => {
                Ok(String::from_utf8_lossy(&bytes).as_ref().into())
            }
            tungstenite::Message::Close(None) => Err(MessagingError::Closed.into()),
            tungstenite::Message::Close(Some(frame)) => {
                let reason = format!("code {} {}", frame.code, self.session.redact(&frame.reason));
                Err(MessagingError::ClosedWith(reason.trim_end().into()).into())
            }
            _ => Ok(Utf8Bytes::default()),
        }
    }

    /// Answers a frame as the replies say that fit it: as a whole, and then for each of its parts.
    async fn answer(&mut self, frame: &Frame<'_>, member: &mut Member) -> Result<(), Error> {
        let replies = self.replies.iter().filter(|(to, _)| to.matches(frame));
        let (whole, for_parts): (Vec<_>, _) =
            replies.map(|(_, reply)| reply).partition(|reply| reply.for_each.is_none());
        let mut answers: Vec<_> = self.fill_answer(&whole, frame, member)?.into_iter().collect();
        for reply in for_parts {
            let path = member.with_placeholders(String::new(), |values| {
                compile(reply.for_each.as_ref(), values)
            });
            for part in path?.iter().flat_map(|path| frame.parts(path)) {
                answers.extend(self.fill_answer(&[reply], &part, member)?);
            }
        }
        let Service { users, texts, acknowledged, .. } = &*member.service;
        if !answers.is_empty() && users.is_none_or(|users| users.count == 1) {
            let decoded = base64_text::decode(frame.text, texts.run());
            acknowledged.lock().extend(texts.find(decoded.as_deref().unwrap_or(frame.text)));
        }
        for answer in answers {
            self.send(answer).await?;
        }
        Ok(())
    }

    /// Keeps what these replies capture from a frame, and returns the first answer among them.
    fn fill_answer(
        &self,
        replies: &[&FrameReply],
        frame: &Frame,
        member: &Member,
    ) -> Result<Option<String>, Error> {
        for (name, path) in replies.iter().flat_map(|reply| &reply.captures) {
            let path =
                member.with_placeholders(String::new(), |values| compile(Some(path), values))?;
            let found =
                path.iter().flat_map(|path| frame.find(path)).filter(|value| !value.is_null());
            let found = found.last();
            transcript::show("frame =", || match (found, &path) {
                (None, Some(path)) => format!("nothing for `{name}`{}", frame.hint(path, false)),
                _ => format!("captured `{name}`"),
            });
            found.into_iter().for_each(|value| self.session.capture(name, value.clone()));
        }
        let answer = replies.iter().find_map(|reply| reply.send.as_ref());
        Ok(answer.map(|answer| member.with_placeholders(String::new(), |v| answer.fill(v))))
    }
}

pub(super) struct Listener {
    pub member: Member,
    pub route: Option<Route>,
}

impl Listener {
    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let member = &mut self.member;
        let server = member.choose_server(self.route.as_mut(), inbox)?;
        let opened = Socket::open(member, server.as_deref()).await;
        let mut socket = opened.map_err(|failure| member.explain(failure))?;
        // A server may refuse a token only after it has opened the WebSocket. So a new login follows, unless the
        // subscription works.
        member.connection.end_session();
        if socket.confirm.is_none() {
            inbox.confirm();
        }
        loop {
            let Some(text) = inbox.next(socket.next()).await? else {
                socket
                    .stream
                    .send(tungstenite::Message::Ping(Bytes::new()))
                    .await
                    .map_err(describe)?;
                if let Some(ping) = member.messaging.frames.as_ref().and_then(|f| f.ping.as_ref()) {
                    socket.send(member.with_placeholders(String::new(), |v| ping.fill(v))).await?;
                }
                continue;
            };
            for frame in Frame::split(&text, None) {
                member.reader.read(&frame, &member.service.texts, inbox);
                let is_confirmed =
                    socket.confirm.take_if(|confirm| confirm.matches(&frame)).is_some();
                if is_confirmed {
                    inbox.confirm();
                }
                if is_confirmed || inbox.has_received() {
                    socket.session.is_logged_in.store(true, Ordering::Relaxed);
                }
                socket.answer(&frame, member).await?;
            }
        }
    }
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }

    fn history(&mut self) -> Option<Box<dyn History>> {
        self.member.history.take()
    }
}

/// Publishes with frames.
pub(super) struct Sender {
    service: Arc<Service>,
    messaging: Arc<Messaging>,
    process: Process,
}

/// A publisher's connection.
pub(super) struct Link {
    member: Member,
    socket: Socket,
    /// The last frame that was no answer to the message.
    ignored: Utf8Bytes,
    /// The last answer to a message.
    answer: Utf8Bytes,
}

impl Sender {
    /// Returns the client of a publisher, if the service takes messages in frames.
    pub(super) fn client(service: &Arc<Service>, process: Process) -> Option<Box<dyn Client>> {
        let messaging =
            service.messaging.clone().filter(|m| matches!(m.publish, Publish::Frame { .. }))?;
        let sender = Sender { service: Arc::clone(service), messaging, process };
        Some(Box::new(Publisher::new(sender, service.route(process), service.timeout)))
    }

    async fn open(&self, server: Option<&str>, key: Key) -> Result<Link, RequestError> {
        let user = self.service.users.map(|users| users.of_publisher(self.process));
        let name = format!("p{}", self.process);
        let member = Member::new(&self.service, &self.messaging, key, (name, self.process), user);
        let mut member = member.map_err(RequestError::unsent)?;
        let socket = Socket::open(&mut member, server).await?;
        let mut link =
            Link { member, socket, ignored: Utf8Bytes::default(), answer: Utf8Bytes::default() };
        if let Some(confirm) = link.socket.confirm.take() {
            link.wait_for(&[("`confirm`", &confirm)]).await.map_err(RequestError::unsent)?;
        }
        Ok(link)
    }
}

impl Link {
    /// Returns the next frame, and notes the direct messages of other users in it. Cancel-safe.
    async fn next(&mut self) -> Result<Utf8Bytes, Error> {
        let text = self.socket.next().await?;
        let Service { users, texts, leaks, .. } = &*self.member.service;
        if let Some(users) = users.filter(|users| users.recipients.is_some() && self.is_of_sender())
        {
            let decoded = base64_text::decode(&text, texts.run());
            let user = self.socket.session.user;
            let found = texts.find(decoded.as_deref().unwrap_or(&text));
            let foreign = found.filter(|(_, message)| users.of_publisher(message.sender) != user);
            leaks.lock().extend(foreign.map(|(key, message)| (user, key, message)));
        }
        Ok(text)
    }

    /// Whether it has connected without naming the recipient. Otherwise it has asked for that user's messages.
    fn is_of_sender(&self) -> bool {
        let Member { service, messaging, .. } = &self.member;
        let mut texts = vec![];
        for request in service.login.iter().map(|step| &step.request).chain([&messaging.subscribe])
        {
            texts.extend(
                request
                    .headers
                    .iter()
                    .map(|(_, value)| value)
                    .chain(&request.body)
                    .chain([&request.path]),
            );
        }
        if let Some(frames) = &messaging.frames {
            texts.extend(
                frames.send.iter().chain(frames.replies.iter().flat_map(|reply| &reply.send)),
            );
        }
        let in_url = match &service.routing {
            super::Routing::Url(url) => url.reveal().is_some_and(|url| url.contains("{key}")),
            _ => false,
        };
        !in_url && !texts.iter().any(|text| text.uses("key"))
    }

    /// Waits for a frame that one of the conditions matches. Returns the index of the first one, and the frame.
    async fn wait_for(
        &mut self,
        conditions: &[(&str, &Matcher)],
    ) -> Result<(usize, Utf8Bytes), Error> {
        loop {
            let text = self.next().await?;
            let mut found = None;
            for frame in Frame::split(&text, None) {
                conditions.iter().for_each(|(name, condition)| show_match(name, condition, &frame));
                match conditions.iter().position(|(_, condition)| condition.matches(&frame)) {
                    Some(index) if found.is_none() => found = Some((index, frame.text.into())),
                    _ => self.socket.answer(&frame, &mut self.member).await?,
                }
            }
            if let Some(found) = found {
                return Ok(found);
            }
            self.ignored = text;
        }
    }

    async fn publish(&mut self, text: String) -> Result<Outcome, Error> {
        let Publish::Frame { frame, ack, refused } = &self.member.messaging.publish else {
            return Err(MessagingError::Unsupported.into());
        };
        let (frame, ack, refused) = self.member.with_placeholders(text, |values| {
            (
                frame.fill(values),
                Matcher::new(ack, values),
                Matcher::optional(refused.as_ref(), values),
            )
        });
        // A refusal may repeat the ID that `ack` looks for.
        let ack = ack?;
        let refused = refused?;
        let refused = refused.iter().map(|refused| ("`refused`", refused));
        let conditions: Vec<_> = refused.chain([("`ack`", &ack)]).collect();
        self.socket.send(frame).await?;
        let (index, answer) = self.wait_for(&conditions).await?;
        if index + 1 == conditions.len() {
            self.answer = answer;
            return Ok(Outcome::Ok(Reply::Done));
        }
        let what = "the message";
        let reason = excerpt(self.socket.session.redact(&answer).as_bytes(), false);
        Ok(Outcome::Fail(Error::from(MessagingError::Refused { what, reason }).into()))
    }
}

impl Protocol for Sender {
    type Connection = Link;

    async fn connect(&mut self, server: Option<&Server>, key: Key) -> Result<Link, Error> {
        let opened = self.open(server.map(|server| server.address.as_str()), key).await;
        opened.map_err(|failure| failure.error)
    }

    async fn refresh(&mut self, link: &mut Link) -> Result<(), Error> {
        // Without the runtime's budget, which would end the loop early. An old frame might pass as an acknowledgement.
        while let Some(text) = tokio::task::unconstrained(link.next()).now_or_never() {
            for frame in Frame::split(&text?, None) {
                link.socket.answer(&frame, &mut link.member).await?;
            }
        }
        Ok(())
    }

    async fn publish(
        &mut self,
        link: &mut Link,
        key: Key,
        message: Message,
    ) -> Result<Outcome, Error> {
        let outcome = link.publish(self.service.texts.publish(key, message)).await?;
        if outcome.is_ok() {
            let redact = |text: &str| link.socket.session.redact(text);
            exchange::note(|own| {
                own.answer = exchange::excerpt("", link.answer.as_bytes(), redact)
            });
        }
        Ok(outcome)
    }
}

/// Publishes one text before the load. The inner error is one that another attempt cannot fix.
pub(super) async fn test_frame(
    service: &Arc<Service>,
    messaging: &Arc<Messaging>,
    server: &balancer::Server,
    (key, text): (Key, String),
) -> Result<Result<(), Error>, RequestError> {
    let sender =
        Sender { service: Arc::clone(service), messaging: Arc::clone(messaging), process: 0 };
    let Ok(link) =
        tokio::time::timeout(TEST_TIMEOUT, sender.open(server.address.as_deref(), key)).await
    else {
        return Ok(Err(MessagingError::NotConfirmed(TEST_TIMEOUT).into()));
    };
    let mut link = link?;
    match tokio::time::timeout(TEST_TIMEOUT, link.publish(text)).await {
        Ok(Ok(Outcome::Ok(_))) => Ok(Ok(())),
        Ok(Ok(Outcome::Fail(reason) | Outcome::Unknown(reason))) => {
            Err(RequestError::unsent(Error::external(reason)))
        }
        Ok(Err(error)) => Err(RequestError::lost(error)),
        Err(_) => Ok(Err(MessagingError::NoAcknowledgement(excerpt(
            link.socket.session.redact(&link.ignored).as_bytes(),
            false,
        ))
        .into())),
    }
}
