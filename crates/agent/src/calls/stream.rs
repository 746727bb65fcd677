//! Proxies a connection whose requests it cannot read. What the caller sends before the next answer counts as one call.
//! The current faults apply to each byte.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::ends::{BUFFER_MAX, Context, Reader, Side, Upstream, Writer};
use super::http2;
use super::lost_answers::LostAnswers;
use super::rules::{Effect, Request, Table};
use super::tls::{self, Records};
use firedrill_core::condition::{CallAction, CallFault};
use firedrill_record::history::calls::{DependencyCall, Protocol};

/// How long the first request in TLS waits before its answer is lost, so that the server can first send what ends its
/// own greeting, such as the settings of HTTP/2.
const GREETING_TIME: Duration = Duration::from_millis(100);

pub(super) struct Stream<'a> {
    context: Context<'a>,
    protocol: Protocol,
    host: Option<String>,
    /// The request that has changed the protocol, as to a WebSocket.
    upgraded: Option<Request>,
    state: Mutex<State>,
    /// A random number below 1. A fault with a `share` above it selects the connection.
    draw: f64,
    /// Cancelled when the caller has closed its side.
    is_closed: CancellationToken,
}

#[derive(Default)]
struct State {
    /// The rules from which `effect` was computed.
    table: Option<Arc<Table>>,
    effect: Effect,
    /// Whether the current call was recorded as affected.
    is_recorded: bool,
    /// Whether the dependency has sent the latest data.
    is_answered: bool,
    /// Whether a request was forwarded.
    has_request: bool,
    /// `None`: it carries HTTP, which has no login, so it loses its next answer.
    lost_answers: Option<LostAnswers>,
    /// The rules under which the connection was recorded as unreadable.
    unreadable_in: Option<Arc<Table>>,
    /// Whether a check of connections should count it, and has not done so yet.
    is_uncounted: bool,
}

impl<'a> Stream<'a> {
    pub fn new(
        context: Context<'a>,
        protocol: Protocol,
        host: Option<String>,
        upgraded: Option<Request>,
    ) -> Stream<'a> {
        let state = State { has_request: upgraded.is_some(), ..State::default() }.into();
        Stream {
            context,
            protocol,
            host,
            upgraded,
            state,
            draw: rand::random(),
            is_closed: Default::default(),
        }
    }

    pub async fn serve(self, caller: &mut Side, upstream: &mut Upstream) -> io::Result<()> {
        if self.upgraded.is_none() && !self.is_https(&caller.reader.buffer) {
            let greeting = upstream.side.as_ref().map_or(&[][..], |side| &side.reader.buffer);
            let has_greeting = !greeting.is_empty() && !http2::is_settings(greeting);
            let has_data = has_greeting || !caller.reader.buffer.is_empty();
            let is_counted = self.context.note_connection(self.host.as_deref(), has_data);
            let mut state = self.state.lock();
            state.lost_answers = Some(LostAnswers::default());
            state.is_uncounted = !is_counted;
        }
        let server = match upstream.get_for(&mut caller.reader).await {
            Ok(server) => server,
            Err(error) => {
                if !caller.reader.buffer.is_empty() {
                    self.note_unreadable();
                }
                return Err(error);
            }
        };
        tokio::select! {
            biased;
            result = self.send(&mut caller.reader, &mut server.writer) => result,
            result = self.receive(&mut server.reader, &mut caller.writer) => result,
        }
    }

    /// `start`: the first bytes of the caller.
    fn is_https(&self, start: &[u8]) -> bool {
        let table = self.context.interceptor.table.borrow().clone();
        let names = table.dependencies(self.context.address, self.host.as_deref());
        // Local nodes call a host at another port than its own.
        let named =
            table.rules.calls.dependencies().into_iter().filter(|to| names.contains(&&*to.name));
        let mut ports =
            named.filter_map(|to| to.port_number()).chain([self.context.address.port()]);
        self.protocol == Protocol::Tls
            && (ports.any(|port| matches!(port, 443 | 8443))
                || tls::client_hello(start).is_some_and(|hello| tls::offers_http(&hello)))
    }

    /// Notes data of the dependency, and returns whether to drop it.
    fn note_answer(&self, data: &[u8], effect: &Effect) -> bool {
        let state = &mut *self.state.lock();
        let loses_answers = effect.action == CallAction::LoseAnswer;
        let fault = if loses_answers { state.table.as_deref() } else { None };
        state.is_answered = true;
        match &mut state.lost_answers {
            Some(choice) => choice.note_answer(data, fault),
            None => fault.is_some() && state.has_request,
        }
    }

    fn applies(&self, fault: &CallFault) -> bool {
        match &self.upgraded {
            Some(request) => {
                !matches!(fault.action, CallAction::Answer(_)) && request.is_selected_by(fault)
            }
            None => {
                !fault.needs_http() && fault.share.is_none_or(|share| self.draw < share.fraction())
            }
        }
    }

    /// The effect of the current faults.
    fn effect(&self) -> Effect {
        let table = self.context.interceptor.table.borrow().clone();
        let mut state = self.state.lock();
        if !state.table.as_ref().is_some_and(|known| Arc::ptr_eq(known, &table)) {
            let names = table.dependencies(self.context.address, self.host.as_deref());
            state.effect =
                Effect::of(table.faults_of(&names).filter(|(_, fault)| self.applies(fault)));
            state.table = Some(table.clone());
            state.is_recorded = false;
        }
        state.effect.clone()
    }

    fn record(&self, name: &str, rules: Vec<u32>, skipped_rules: Vec<u32>) {
        let mut call = DependencyCall::default();
        call.to = name.into();
        call.protocol = self.protocol;
        call.at = self.context.interceptor.log.now();
        call.ended = call.at;
        call.rules = rules;
        call.skipped_rules = skipped_rules;
        self.context.interceptor.log.add(vec![call]);
    }

    /// Records the current call as one that these faults have affected.
    fn note_affected(&self, effect: &Effect) {
        if !std::mem::replace(&mut self.state.lock().is_recorded, true) {
            let table = self.context.interceptor.table.borrow().clone();
            for name in table.dependencies(self.context.address, self.host.as_deref()) {
                self.record(name, effect.rules.clone(), vec![]);
            }
        }
    }

    /// Records the connection once for each set of rules that needs its requests.
    fn note_unreadable(&self) {
        let table = self.context.interceptor.table.borrow().clone();
        if self
            .state
            .lock()
            .unreadable_in
            .replace(table.clone())
            .is_some_and(|known| Arc::ptr_eq(&known, &table))
        {
            return;
        }
        // The connections of a pool are older than the watch.
        if self.state.lock().is_uncounted
            && self.context.note_connection(self.host.as_deref(), true)
        {
            self.state.lock().is_uncounted = false;
        }
        for name in table.dependencies(self.context.address, self.host.as_deref()) {
            let names = [name];
            let skipped = table
                .faults_of(&names)
                .filter(|(_, fault)| fault.needs_http() && self.upgraded.is_none());
            let skipped: Vec<_> = skipped.map(|(id, _)| *id).collect();
            if !skipped.is_empty() || table.is_watched(name) {
                self.record(name, vec![], skipped);
            }
        }
    }

    /// Waits until the current faults have another action.
    async fn await_end_of(&self, action: CallAction) {
        let mut changes = self.context.interceptor.table.subscribe();
        while self.effect().action == action && changes.changed().await.is_ok() {}
    }

    /// Forwards the caller's data. Returns only with an error.
    async fn send(&self, caller: &mut Reader, server: &mut Writer) -> io::Result<()> {
        let mut handshake = (self.protocol == Protocol::Tls).then(Records::default);
        while !caller.buffer.is_empty() || caller.fill().await? {
            self.note_unreadable();
            {
                let state = &mut *self.state.lock();
                state.is_recorded &= !std::mem::take(&mut state.is_answered);
            }
            let effect = self.effect();
            if effect.action >= CallAction::Reset {
                self.note_affected(&effect);
                tokio::select! {
                    biased;
                    () = std::future::ready(()), if effect.action == CallAction::Reset => {}
                    () = caller.await_close() => {}
                    () = self.await_end_of(CallAction::Hang) => continue,
                }
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            if let Some(length) =
                handshake.as_mut().and_then(|records| records.find_request(&caller.buffer))
            {
                handshake = None;
                if effect.action == CallAction::LoseAnswer {
                    server.write_all(&caller.buffer[..length]).await?;
                    caller.buffer.advance(length);
                    sleep(GREETING_TIME).await;
                }
            }
            self.state.lock().has_request |= handshake.is_none();
            self.state.lock().lost_answers.iter_mut().for_each(LostAnswers::note_request);
            server.write_all_buf(&mut caller.buffer).await?;
        }
        let _ = server.shutdown().await; // the other direction reports a lost connection
        self.is_closed.cancel();
        pending().await
    }

    /// Forwards the data of the dependency, and returns when both sides have closed.
    async fn receive(&self, server: &mut Reader, caller: &mut Writer) -> io::Result<()> {
        let mut waiting = VecDeque::<(Instant, BytesMut)>::new();
        let mut size = 0;
        let mut is_open = true;
        let mut changes = self.context.interceptor.table.subscribe();
        let mut end = Ok(false);
        while is_open || !waiting.is_empty() || !server.buffer.is_empty() {
            let effect = self.effect();
            if !server.buffer.is_empty() {
                let is_lost = self.note_answer(&server.buffer, &effect);
                if is_lost || effect.action >= CallAction::Reset || effect.latency.is_some() {
                    self.note_affected(&effect);
                }
                if is_lost {
                    self.is_closed
                        .run_until_cancelled(self.await_end_of(CallAction::LoseAnswer))
                        .await;
                }
                if is_lost || effect.action == CallAction::Reset {
                    return Err(io::ErrorKind::ConnectionReset.into());
                }
                size += server.buffer.len();
                waiting.push_back((Instant::now(), server.buffer.split()));
            }
            let latency = effect.latency.map(|(latency, _)| latency).unwrap_or_default();
            let due = match waiting.front() {
                Some((at, _)) if effect.action != CallAction::Hang => Some(*at + latency),
                _ => None,
            };
            if due.is_some_and(|due| due <= Instant::now())
                && let Some((_, data)) = waiting.pop_front()
            {
                size -= data.len();
                caller.write_all(&data).await?;
                continue;
            }
            tokio::select! {
                biased;
                has_data = server.fill(), if is_open && size < BUFFER_MAX => {
                    is_open = matches!(has_data, Ok(true));
                    end = has_data;
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
                _ = changes.changed() => {}
            }
        }
        end?; // a reset stays one
        caller.shutdown().await?;
        self.is_closed.cancelled().await;
        Ok(())
    }
}
