//! The streams of one connection: finds the call of each frame, and times the faults.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::sleep;

use super::exchange::{Exchange, Outboxes};
use super::frame::{
    ACK, CANCEL, DATA, Frame, GOAWAY, HEADERS, INITIAL_WINDOW, INTERNAL_ERROR, PING,
    REFUSED_STREAM, RST_STREAM, SETTINGS, WINDOW_UPDATE,
};
use super::outbox::Outbox;
use crate::calls::call::Call;
use crate::calls::ends::Context;
use crate::calls::rules::Request;
use firedrill_core::condition::CallAction;

/// How long the rest of a message is read if it is not forwarded.
const REST_TIMEOUT: Duration = Duration::from_millis(200);

/// What a call waits for.
#[derive(Debug, Clone, Copy)]
pub enum Timer {
    /// The end of a request that is not forwarded.
    Request,
    /// The end of its latency.
    Latency,
    Heal,
    /// A fault that begins after it.
    LaterFault,
    /// The last chance for an answer, after the caller has closed the connection.
    Abandoned,
}

pub(super) struct Streams<'c> {
    context: Context<'c>,
    pub out: Outboxes,
    /// Each ends with its stream's number, or with `None` after that stream.
    pub timers: FuturesUnordered<BoxFuture<'c, Option<(u32, Timer)>>>,
    /// By their numbers at the caller.
    open: BTreeMap<u32, Exchange<'c>>,
    /// Those numbers, by the ones at the server. Numbers must rise, so a request that hung may need a higher one.
    caller_ids: HashMap<u32, u32>,
    /// The lowest unused number at each end.
    next_at_caller: u32,
    next_at_server: u32,
    /// The highest number that the server still serves, as its GOAWAY says.
    last_served: u32,
    /// The caller's window for a new stream.
    initial_window: usize,
    is_abandoned: bool,
    /// Whether the server has sent a part of an answer since the last ping that it got.
    expects_ping: bool,
}

impl<'c> Streams<'c> {
    pub fn new(context: Context<'c>) -> Streams<'c> {
        let (out, timers, open, caller_ids) = Default::default();
        Streams {
            context,
            out,
            timers,
            open,
            caller_ids,
            next_at_caller: 1,
            next_at_server: 1,
            last_served: u32::MAX,
            initial_window: INITIAL_WINDOW,
            is_abandoned: false,
            expects_ping: false,
        }
    }

    /// Whether an answer waits for the end of its latency.
    pub fn has_delayed(&self) -> bool {
        self.open.values().any(Exchange::is_delayed)
    }

    /// Fails if a fault resets the connection.
    pub fn on_caller_frame(&mut self, frame: Frame) -> io::Result<()> {
        let id = frame.stream;
        return_padding(&frame, &mut self.out.caller);
        if frame.kind == HEADERS && id >= self.next_at_caller {
            self.begin(&frame);
        } else if frame.kind == PING && frame.flags & ACK == 0 {
            // gRPC's clients ping when data arrives, and its servers close after pings that no data of theirs explains.
            let is_expected = std::mem::take(&mut self.expects_ping);
            if std::mem::take(&mut self.out.caller.has_own_data) && !is_expected {
                self.out.caller.push(Frame { flags: ACK, ..frame });
                return Ok(());
            }
        } else if frame.kind == SETTINGS {
            for setting in frame.payload.chunks(6) {
                if let [0, 4, a, b, c, d] = *setting {
                    self.initial_window = u32::from_be_bytes([a, b, c, d]) as usize;
                }
            }
        }
        let Some(exchange) = self.open.get_mut(&id) else {
            forward_other(frame, &mut self.out.caller, &mut self.out.server);
            return Ok(());
        };
        exchange.on_request(frame, &mut self.out);
        if exchange.is_sent && !exchange.is_over() {
            return self.on_timer(id, Timer::Request);
        }
        self.remove_if_over(id);
        Ok(())
    }

    pub fn on_server_frame(&mut self, frame: Frame) {
        return_padding(&frame, &mut self.out.server);
        self.expects_ping |= matches!(frame.kind, DATA | HEADERS);
        let id = self.caller_ids.get(&frame.stream).copied().unwrap_or_default();
        let Some(exchange) = self.open.get_mut(&id) else {
            let last = (frame.kind == GOAWAY).then(|| frame.number());
            forward_other(frame, &mut self.out.server, &mut self.out.caller);
            if let Some(last) = last {
                self.last_served = last;
                self.open
                    .keys()
                    .copied()
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|id| self.remove_if_over(id));
            }
            return;
        };
        let had_answer = exchange.has_answer;
        exchange.on_answer(frame, &mut self.out);
        if exchange.has_answer && !had_answer {
            if exchange.is_delayed() {
                self.wait(id, Timer::Latency);
            } else if exchange.call.effect.action == CallAction::LoseAnswer {
                self.wait(id, Timer::Heal);
            }
        }
        self.remove_if_over(id);
    }

    /// Notes that the caller has closed the connection.
    pub fn abandon(&mut self) {
        self.is_abandoned = true;
        self.open.values_mut().for_each(Exchange::abandon);
        for id in self.open.keys().copied().collect::<Vec<_>>() {
            self.wait(id, Timer::Abandoned);
        }
    }

    /// Fails if a fault resets the connection.
    pub fn on_timer(&mut self, id: u32, timer: Timer) -> io::Result<()> {
        let Some(exchange) = self.open.get_mut(&id) else { return Ok(()) };
        let call = exchange.call.clone();
        let out = &mut self.out;
        match (timer, &call.effect.action) {
            (Timer::Abandoned, _) => exchange.reset(CANCEL, &mut Outboxes::default()),
            _ if self.is_abandoned => {}
            (Timer::Request, CallAction::Reset) if !call.effect.is_selective => {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            (Timer::Request, CallAction::Answer(_)) if !exchange.has_answer => {
                exchange.has_answer = true;
                self.wait(id, Timer::Latency);
            }
            (Timer::Latency, CallAction::Answer(response)) => exchange.respond(response, out),
            (Timer::Latency, _) => exchange.release(out),
            (Timer::Heal, CallAction::Hang) => self.forward(id),
            (Timer::Request, CallAction::Reset) | (Timer::Heal | Timer::LaterFault, _) => {
                exchange.reset(INTERNAL_ERROR, out);
            }
            (Timer::Request, _) => {}
        }
        self.remove_if_over(id);
        Ok(())
    }

    fn begin(&mut self, head: &Frame) {
        let request = Request {
            method: head.text(":method").unwrap_or_default(),
            path: head.text(":path").unwrap_or_default(),
            is_grpc: head
                .header("content-type")
                .is_some_and(|t| t.starts_with(b"application/grpc")),
        };
        let headers = head.headers.iter().filter(|(name, _)| !name.starts_with(b":"));
        let headers =
            headers.filter_map(|(name, value)| Some((str::from_utf8(name).ok()?, &value[..])));
        let id = head.stream;
        let host = head.text(":authority").or_else(|| head.text("host"));
        let call = Call::begin(self.context, host, request, headers);
        let timer = match call.effect.action {
            CallAction::Pass | CallAction::LoseAnswer => None,
            CallAction::Answer(_) | CallAction::Reset => Some(Timer::Request),
            CallAction::Hang => Some(Timer::Heal),
        };
        self.next_at_caller = id + 2;
        self.open.insert(id, Exchange::new(call, id, self.initial_window));
        self.wait(id, Timer::LaterFault);
        match timer {
            Some(timer) => self.wait(id, timer),
            None => self.forward(id),
        }
    }

    fn forward(&mut self, id: u32) {
        let server_id = id.max(self.next_at_server);
        self.next_at_server = server_id + 2;
        self.caller_ids.insert(server_id, id);
        self.open.entry(id).and_modify(|exchange| exchange.forward(server_id, &mut self.out));
    }

    fn remove_if_over(&mut self, id: u32) {
        let Some(exchange) = self.open.get_mut(&id) else { return };
        let server_id = exchange.server_id.unwrap_or_default();
        let is_refused = id.max(server_id) > self.last_served;
        if is_refused {
            exchange.call.note_refused();
            // The caller does not know the number at the server, so it cannot learn this from the GOAWAY.
            if id <= self.last_served {
                exchange.reset(REFUSED_STREAM, &mut self.out);
            }
        }
        if is_refused || exchange.is_over() {
            self.caller_ids.remove(&server_id);
            self.open.remove(&id);
        }
    }

    fn wait(&self, id: u32, timer: Timer) {
        let Some(exchange) = self.open.get(&id) else { return };
        let call = Arc::clone(&exchange.call);
        let end = exchange.end.token().clone();
        self.timers.push(Box::pin(end.run_until_cancelled_owned(async move {
            match timer {
                Timer::Request | Timer::Abandoned => sleep(REST_TIMEOUT).await,
                Timer::Latency => call.delay().await,
                Timer::Heal => call.await_heal().await,
                Timer::LaterFault => call.await_later_fault().await,
            }
            (id, timer)
        })));
    }
}

/// Padding is not forwarded, so the receiver would never return its share of the windows.
fn return_padding(frame: &Frame, sender: &mut Outbox) {
    if frame.kind == DATA {
        sender.grant(0, frame.padding);
        sender.grant(frame.stream, if frame.ends_message() { 0 } else { frame.padding });
    }
}

/// Forwards a frame of the connection or of a pushed stream, which has an even number. Drops one of an ended call.
fn forward_other(frame: Frame, sender: &mut Outbox, receiver: &mut Outbox) {
    match frame.kind {
        WINDOW_UPDATE if frame.stream == 0 => {
            receiver.grant(0, sender.widen(frame.number() as usize))
        }
        DATA | HEADERS | RST_STREAM | WINDOW_UPDATE if frame.stream % 2 == 1 => {
            sender.grant(0, frame.cost())
        }
        _ => receiver.push(frame),
    }
}
