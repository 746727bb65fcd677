//! Converts how a scenario publishes and subscribes over HTTP and WebSocket.

use std::time::Duration;

use super::{Converter, default_header};
use firedrill_scenario::fault::At;
use firedrill_scenario::{self as scenario, AnswerSelector, HttpRequest, Json};
use firedrill_workload::Error;
use firedrill_workload::client::http::{
    Condition, FrameReply, Frames, Messaging, Publish, Purpose, Receive, Request, Template,
};

const POLL_TIMEOUT: Duration = Duration::from_secs(60);
/// The status with which a server opens a WebSocket.
const SWITCHING_PROTOCOLS: u16 = 101;

impl Converter<'_> {
    pub(super) fn messaging(&self) -> Result<Option<Messaging>, Error> {
        let client = self.client;
        let Some(publish) = &client.publish else { return Ok(None) };
        let publish = match (&publish.frame, &publish.ack) {
            (Some(frame), Some(ack)) => Publish::Frame {
                frame: self.frame(frame)?,
                ack: self.condition(ack),
                refused: self.refusal(publish),
            },
            _ => Publish::Request(self.operation("publish", publish)?.request),
        };
        let receive = client.receive.as_deref().cloned().unwrap_or_default();
        let receive = Receive {
            value: receive.value.map(|path| self.templates.json_path(&path.0)),
            cursor: receive.cursor.map(|path| self.templates.json_path(&path.0)),
            first_cursor: receive.first_cursor.and_then(|first| serde_json::to_value(first).ok()),
            query: receive.query,
            event: receive.event,
            gap: client.gap.as_ref().map(|gap| self.condition(gap)),
        };
        Ok(Some(Messaging {
            publish,
            subscribe: Request {
                place: Some("subscribe".into()),
                purpose: Purpose::Read,
                ..self.subscribe()?
            },
            receive,
            history: client
                .history
                .as_ref()
                .map(|read| self.operation("history", read))
                .transpose()?,
            poll_interval: client.subscribe.as_ref().and_then(|r| r.interval).unwrap_or_default().0,
            poll_timeout: client.poll_timeout.map_or(POLL_TIMEOUT, |timeout| timeout.0),
            frames: client.frames.as_ref().map(|frames| self.frames(frames)).transpose()?,
        }))
    }

    fn subscribe(&self) -> Result<Request, Error> {
        if let Some(subscribe) = &self.client.subscribe {
            let mut request = self.request(subscribe)?;
            default_header(&mut request.headers, "accept", "text/event-stream, */*");
            default_header(&mut request.headers, "accept-encoding", "gzip");
            return Ok(request);
        }
        Ok(Request {
            path: self.templates.path(self.client.websocket_path().unwrap_or_default()),
            headers: self.headers(&HttpRequest::default())?,
            status: vec![SWITCHING_PROTOCOLS..=SWITCHING_PROTOCOLS],
            ..Request::get("")
        })
    }

    fn frames(&self, frames: &scenario::Frames) -> Result<Frames, Error> {
        let capture = |(name, source): (&String, &At<AnswerSelector>)| match &source.value {
            AnswerSelector::Json(path) => Some((name.clone(), self.templates.json_path(path))),
            _ => None,
        };
        let reply = |reply: &scenario::FrameReply| {
            Ok(FrameReply {
                to: self.condition(&reply.to),
                for_each: reply.for_each.as_ref().map(|path| self.templates.json_path(&path.0)),
                send: reply.send.as_ref().map(|frame| self.frame(frame)).transpose()?,
                captures: reply.capture.iter().filter_map(capture).collect(),
            })
        };
        Ok(Frames {
            send: frames.send.iter().map(|frame| self.frame(frame)).collect::<Result<_, _>>()?,
            confirm: frames.confirm.as_ref().map(|confirm| self.condition(confirm)),
            ping: frames.ping.as_ref().map(|ping| self.frame(ping)).transpose()?,
            replies: frames.replies.iter().map(reply).collect::<Result<_, Error>>()?,
        })
    }

    /// A text is sent as it is, and any other value as JSON.
    fn frame(&self, frame: &At<Json>) -> Result<Template, Error> {
        match &frame.value {
            Json::Text(text) => Ok(self.templates.plain(text)),
            Json::Secret(secret) => self.templates.header(secret),
            json => self.templates.json(json),
        }
    }

    pub(super) fn refusal(&self, request: &HttpRequest) -> Option<Condition> {
        Some(Condition { is_error_code: true, ..self.condition(request.refused.as_ref()?) })
    }

    fn condition(&self, condition: &scenario::FrameCondition) -> Condition {
        let fields = &condition.0;
        Condition {
            path: fields.path.as_ref().map(|path| self.templates.json_path(&path.0)),
            equals: condition.expected().map(|text| self.templates.plain(&text)),
            contains: fields.contains.as_ref().map(|text| self.templates.plain(text)),
            event: fields.event.clone(),
            is_error_code: false,
            description: condition.to_string(),
        }
    }
}
