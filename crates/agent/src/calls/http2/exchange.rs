//! One stream, which is one call: forwards its frames, or applies its fault to them.

use std::sync::Arc;

use bytes::Bytes;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::frame::{
    CANCEL, DATA, END_STREAM, Frame, HEADERS, NO_ERROR, PAYLOAD_MAX, RST_STREAM, WINDOW_UPDATE,
};
use super::outbox::Outbox;
use crate::calls::call::{Call, Outcome, headers_of};
use firedrill_core::condition::{CallAction, Response};
use firedrill_record::history::calls::Answer;

/// The frames for both ends.
#[derive(Default)]
pub struct Outboxes {
    pub caller: Outbox,
    pub server: Outbox,
}

/// What happens to the frames of a request or an answer.
#[derive(PartialEq, Eq)]
enum Gate {
    Pass,
    Hold(Vec<Frame>),
    Drop,
}

impl Gate {
    /// Returns a frame if it passes.
    fn admit(&mut self, frame: Frame, sender: &mut Outbox) -> Option<Frame> {
        let cost = frame.cost();
        match self {
            Gate::Pass => return Some(frame),
            Gate::Hold(held) => held.push(frame),
            Gate::Drop if frame.ends_message() => {}
            Gate::Drop => sender.grant(frame.stream, cost),
        }
        sender.grant(0, cost);
        None
    }

    fn open(&mut self) -> Vec<Frame> {
        match std::mem::replace(self, Gate::Pass) {
            Gate::Hold(held) => held,
            Gate::Pass | Gate::Drop => vec![],
        }
    }
}

pub(super) struct Exchange<'c> {
    pub call: Arc<Call<'c>>,
    /// Its number at the caller.
    id: u32,
    /// Its number at the server, once it is forwarded.
    pub server_id: Option<u32>,
    request: Gate,
    answer: Gate,
    /// Whether the caller has sent its whole request.
    pub is_sent: bool,
    /// Whether it has got its whole answer.
    is_answered: bool,
    is_reset: bool,
    /// Whether the server, or a fault in its place, has begun to answer.
    pub has_answer: bool,
    /// What the server has answered.
    outcome: Option<Outcome>,
    /// The rest of a fault's answer, and how much of it the caller accepts.
    body: Bytes,
    window: usize,
    /// Ends its timers.
    pub end: DropGuard,
}

impl<'c> Exchange<'c> {
    pub fn new(call: Call<'c>, id: u32, window: usize) -> Exchange<'c> {
        let request = match call.effect.action {
            CallAction::Answer(_) | CallAction::Reset => Gate::Drop,
            _ => Gate::Hold(vec![]),
        };
        let answer = match call.effect.action {
            CallAction::LoseAnswer => Gate::Drop,
            _ if call.effect.latency.is_some() => Gate::Hold(vec![]),
            _ => Gate::Pass,
        };
        let (is_sent, is_answered, is_reset, has_answer) = Default::default();
        let (server_id, outcome, body) = Default::default();
        let call = Arc::new(call);
        let end = CancellationToken::new().drop_guard();
        Exchange {
            call,
            id,
            server_id,
            request,
            answer,
            is_sent,
            is_answered,
            is_reset,
            has_answer,
            outcome,
            body,
            window,
            end,
        }
    }

    pub fn is_over(&self) -> bool {
        self.is_reset || self.is_sent && self.is_answered
    }

    /// Whether a part of its answer waits for the end of a latency.
    pub fn is_delayed(&self) -> bool {
        matches!(&self.answer, Gate::Hold(held) if !held.is_empty())
    }

    /// Lets the request pass, under this number.
    pub fn forward(&mut self, stream: u32, out: &mut Outboxes) {
        self.server_id = Some(stream);
        self.call.note_forwarded();
        for frame in self.request.open() {
            out.server.push_own(Frame { stream, ..frame });
        }
    }

    pub fn on_request(&mut self, frame: Frame, out: &mut Outboxes) {
        self.is_sent |= frame.ends_message();
        match frame.kind {
            DATA => self.call.add(&frame.payload),
            RST_STREAM => self.is_reset = true,
            WINDOW_UPDATE => self.window += frame.number() as usize,
            _ => {}
        }
        if let Some((frame, stream)) =
            self.request.admit(frame, &mut out.caller).zip(self.server_id)
        {
            out.server.push(Frame { stream, ..frame });
        } else if !self.body.is_empty() && !self.is_reset {
            self.send_body(out);
        }
    }

    pub fn on_answer(&mut self, frame: Frame, out: &mut Outboxes) {
        if !matches!(frame.kind, DATA | HEADERS | RST_STREAM) {
            return out.caller.push(Frame { stream: self.id, ..frame });
        }
        self.has_answer = true;
        if frame.kind == HEADERS && self.outcome.is_none() {
            // The status of gRPC usually follows the messages, in trailers without one of HTTP.
            let status = frame.text(":status").and_then(|text| text.parse().ok()).unwrap_or(200);
            let outcome = Outcome::of(status, |name| frame.header(name));
            if status >= 200
                && !(self.call.request.is_grpc && outcome.answer == Answer::Status(200))
            {
                self.call.note_result(outcome.answer);
                self.outcome = Some(outcome);
                self.note_delivery();
            }
        }
        if let Some(frame) = self.answer.admit(frame, &mut out.server) {
            out.caller.push(self.deliver(frame));
        }
    }

    /// Lets the answer pass after its latency.
    pub fn release(&mut self, out: &mut Outboxes) {
        for frame in self.answer.open() {
            out.caller.push_own(self.deliver(frame));
        }
        self.note_delivery();
    }

    /// Drops the rest of the answer, which still shows whether the server has accepted the call.
    pub fn abandon(&mut self) {
        self.answer = Gate::Drop;
    }

    fn note_delivery(&self) {
        if let Some(outcome) = self.outcome
            && self.answer == Gate::Pass
        {
            self.call.note_answer(outcome);
        }
    }

    fn deliver(&mut self, frame: Frame) -> Frame {
        self.is_answered |= frame.ends_message();
        self.is_reset |= frame.kind == RST_STREAM;
        Frame { stream: self.id, ..frame }
    }

    /// Answers in place of the server.
    pub fn respond(&mut self, response: &Response, out: &mut Outboxes) {
        let all = [(":status".into(), response.status.to_string())]
            .into_iter()
            .chain(headers_of(response));
        let all = all.map(|(name, value)| (name.to_lowercase().into_bytes(), value.into_bytes()));
        let headers = all.filter(|(name, _)| name != b"connection").collect();
        if self.call.request.method != "HEAD" {
            self.body = response.body.clone().into();
        }
        self.call.note_answer(Outcome::of_response(response));
        self.send_own(Frame { kind: HEADERS, headers, ..Frame::default() }, out);
        self.send_body(out);
    }

    fn send_body(&mut self, out: &mut Outboxes) {
        while let length @ 1.. = self.body.len().min(self.window).min(PAYLOAD_MAX) {
            let payload = self.body.split_to(length);
            self.window -= length;
            self.send_own(Frame { kind: DATA, payload, ..Frame::default() }, out);
        }
        if self.is_answered && !self.is_sent {
            self.reset(NO_ERROR, out);
        }
    }

    fn send_own(&mut self, frame: Frame, out: &mut Outboxes) {
        let flags = if self.body.is_empty() { END_STREAM } else { 0 };
        out.caller.push_own(self.deliver(Frame { flags, ..frame }));
    }

    /// Ends the stream at both ends.
    pub fn reset(&mut self, code: u32, out: &mut Outboxes) {
        self.is_reset = true;
        out.caller.push(Frame::with_number(RST_STREAM, self.id, code));
        if let Some(stream) = self.server_id {
            out.server.push(Frame::with_number(RST_STREAM, stream, CANCEL));
        }
    }
}
