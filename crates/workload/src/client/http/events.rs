//! Subscribers that read server-sent events or JSON lines, or that poll. The server's first answer decides.
//!
//! None of them has pings. TCP's keepalive finds a dead peer, but not a server that hangs.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use reqwest::header::CONTENT_TYPE;
use sse_stream::SseByteStream;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::answer::{has_only_errors, is_gzip, is_json_lines};
use super::frames::Frame;
use super::lines::{Lines, chunks};
use super::messages::Member;
use super::root_cause;
use super::transport::Response;
use crate::client::subscriber::{History, Inbox, Route, Subscriber};
use crate::error::{AnswerError, Error, MessagingError};

/// The minimum time between the starts of two polls, for servers that answer at once.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// An answer of another type is a stream of JSON lines if it stays open this long after its first line.
const OPEN_TIME: Duration = Duration::from_secs(1);

/// How the server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Events,
    Lines,
    Polls,
}

pub(super) struct Listener {
    member: Member,
    route: Option<Route>,
    last_event_id: Option<String>,
    /// `None`: the server has not answered yet.
    form: Option<Form>,
}

impl Listener {
    pub(super) fn new(member: Member, route: Option<Route>) -> Listener {
        Listener { member, route, last_event_id: None, form: None }
    }

    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let server = self.member.choose_server(self.route.as_mut(), inbox)?;
        if self.form == Some(Form::Polls) {
            inbox.await_message();
        }
        loop {
            let started_at = Instant::now();
            let deadline = started_at + self.member.messaging.poll_timeout;
            let response = timeout_at(deadline, self.request(server.as_deref(), inbox)).await;
            let response = response.map_err(|_| Error::Timeout)??;
            let is_lines = is_json_lines(response.headers()) && !response.has_length();
            if has_events(&response) || is_lines {
                inbox.expect_events(is_gzip(response.headers()));
            }
            if has_events(&response) {
                self.form = Some(Form::Events);
                return self.read_events(response, inbox).await;
            }
            self.form = self.form.or(is_lines.then_some(Form::Lines));
            let mut body = Lines::new(response);
            if self.form != Some(Form::Lines) {
                timeout_at(deadline, self.read_poll(&mut body, inbox))
                    .await
                    .map_err(|_| Error::Timeout)??;
            }
            if self.form == Some(Form::Lines) {
                self.read_lines(&mut body, inbox).await?;
            }
            sleep_until(started_at + self.member.messaging.poll_interval.max(POLL_INTERVAL)).await;
        }
    }

    async fn request(&mut self, server: Option<&str>, inbox: &Inbox) -> Result<Response, Error> {
        let headers: Vec<_> =
            self.last_event_id.as_deref().map(|id| ("last-event-id", id)).into_iter().collect();
        let (status, error) = match self.member.subscribe(server, &headers).await {
            Ok(response) if has_events(&response) || self.form != Some(Form::Events) => {
                return Ok(response);
            }
            Ok(response) => {
                let status = response.status();
                (Some(status), MessagingError::NoEvents(status).into())
            }
            Err(failure) => {
                let status =
                    if self.member.connection.is_logging_in { None } else { failure.status() };
                (status, self.member.explain(failure))
            }
        };
        if let Some(status) = status
            && self.form == Some(Form::Events)
        {
            inbox.record_rejection(status);
        }
        Err(error)
    }

    /// Reads the answer to a poll, unless the first one turns out to be a stream.
    async fn read_poll(&mut self, body: &mut Lines, inbox: &mut Inbox) -> Result<(), Error> {
        let mut first_line_at = None;
        loop {
            if self.form.is_none() && body.starts_with_json() {
                first_line_at.get_or_insert_with(Instant::now);
            }
            let left =
                first_line_at.map_or(Duration::MAX, |at| OPEN_TIME.saturating_sub(at.elapsed()));
            match timeout(left, body.fill()).await.ok().transpose()? {
                Some(true) => {}
                Some(false) => break,
                None => {
                    self.form = Some(Form::Lines);
                    return Ok(());
                }
            }
        }
        if has_only_errors(&body.buffer) {
            return Err(AnswerError::Reported.into());
        }
        self.form = Some(Form::Polls);
        let Member { reader, service, .. } = &mut self.member;
        for frame in Frame::split(&String::from_utf8_lossy(&body.buffer), None) {
            reader.show_and_read(&frame, &service.texts, inbox);
            reader.keep_cursor(&frame, inbox);
        }
        inbox.confirm();
        Ok(())
    }

    /// Returns when the server has completed its answer.
    async fn read_lines(&mut self, body: &mut Lines, inbox: &mut Inbox) -> Result<(), Error> {
        inbox.confirm();
        let Member { reader, service, .. } = &mut self.member;
        let mut is_open = true;
        loop {
            for frame in body.take().lines().flat_map(|line| Frame::split(line, None)) {
                inbox.expect_events(false);
                reader.show_and_read(&frame, &service.texts, inbox);
            }
            if !is_open {
                return Ok(());
            }
            is_open = body.fill().await?;
            body.buffer.extend((!is_open).then_some(b'\n'));
        }
    }

    async fn read_events(
        &mut self,
        response: Response,
        inbox: &mut Inbox,
    ) -> Result<Infallible, Error> {
        inbox.confirm();
        let mut events = SseByteStream::new(chunks(response));
        let Member { reader, service, .. } = &mut self.member;
        while let Some(event) = events.next().await {
            let event = event.map_err(|error| Error::External(root_cause(&error)))?;
            inbox.expect_events(false);
            inbox.retry_after = event.retry.map_or(inbox.retry_after, Duration::from_millis);
            let text = event.data.unwrap_or_default();
            let kind = event.event.as_deref().unwrap_or("message");
            Frame::split(&text, Some(kind))
                .for_each(|frame| reader.show_and_read(&frame, &service.texts, inbox));
            reader.keep_event_id(event.id.as_deref(), inbox);
            if let Some(id) = event.id {
                self.last_event_id = Some(id).filter(|id| !id.is_empty());
            }
        }
        Err(MessagingError::Closed.into())
    }
}

fn has_events(response: &Response) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }

    fn history(&mut self) -> Option<Box<dyn History>> {
        self.member.history.take()
    }
}
