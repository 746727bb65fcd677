//! Subscribers that read server-sent events, or that poll. The type of the server's answer decides.
//!
//! Neither has pings. TCP's keepalive finds a dead peer, but not a server that hangs.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use reqwest::Response;
use reqwest::header::CONTENT_TYPE;
use sse_stream::SseStream;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::answer::Answer;
use super::frames::Frame;
use super::messages::Member;
use super::root_cause;
use crate::client::subscriber::{Inbox, Route, Subscriber};
use crate::error::{Error, MessagingError};

/// The minimum time between the starts of two polls, for servers that answer at once.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct Listener {
    member: Member,
    route: Option<Route>,
    last_event_id: Option<String>,
    /// Whether the server answers with a stream. `None`: it has not answered yet.
    is_stream: Option<bool>,
}

impl Listener {
    pub(super) fn new(member: Member, route: Option<Route>) -> Listener {
        Listener { member, route, last_event_id: None, is_stream: None }
    }

    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let server = self.member.choose_server(self.route.as_mut(), inbox)?;
        if self.is_stream == Some(false) {
            inbox.await_message();
        }
        loop {
            let started_at = Instant::now();
            let deadline = started_at + self.member.messaging.poll_timeout;
            let headers =
                Vec::from_iter(self.last_event_id.as_deref().map(|id| ("last-event-id", id)));
            let response = timeout_at(deadline, self.member.subscribe(server.as_deref(), &headers));
            let response = response.await.map_err(|_| Error::Timeout)?;
            let response = response.map_err(|failure| self.member.explain(failure))?;
            let kind = response.headers().get(CONTENT_TYPE);
            if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream")) {
                self.is_stream = Some(true);
                return self.read_events(response, inbox).await;
            } else if *self.is_stream.get_or_insert(false) {
                return Err(MessagingError::NoEvents(response.status().as_u16()).into());
            }
            let answer = timeout_at(deadline, Answer::read(response, true)).await;
            let answer = answer.map_err(|_| Error::Timeout)??;
            let text = String::from_utf8_lossy(&answer.body);
            let (frame, Member { reader, service, .. }) =
                (Frame::new(&text, None), &mut self.member);
            reader.read(&frame, &service.texts, inbox);
            reader.keep_cursor(&frame);
            inbox.confirm();
            sleep_until(started_at + POLL_INTERVAL).await;
        }
    }

    async fn read_events(
        &mut self,
        response: Response,
        inbox: &mut Inbox,
    ) -> Result<Infallible, Error> {
        inbox.confirm();
        let mut events = SseStream::new(reqwest::Body::from(response));
        let Member { reader, service, .. } = &mut self.member;
        while let Some(event) = events.next().await {
            let event = event.map_err(|error| Error::External(root_cause(&error)))?;
            inbox.retry_after = event.retry.map_or(inbox.retry_after, Duration::from_millis);
            let text = event.data.unwrap_or_default();
            let kind = event.event.as_deref().unwrap_or("message");
            reader.read(&Frame::new(&text, Some(kind)), &service.texts, inbox);
            if let Some(id) = event.id {
                reader.keep_event_id(&id);
                self.last_event_id = Some(id).filter(|id| !id.is_empty());
            }
        }
        Err(MessagingError::Closed.into())
    }
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }
}
