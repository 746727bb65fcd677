//! Gives each publisher its own client, whichever worker sends its message. A system may keep the order of messages
//! only within one connection. So a publisher is never moved to a restored server: a new one replaces it there.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::Clock;
use crate::client::subscriber::Status;
use crate::client::{Client, ClientError, Driver};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Key, Message, Outcome, Process, Reply, Time};
use firedrill_record::inventory::NodeId;

/// The most publishers that a restored or added server gets.
const MAX_REPLACEMENTS: usize = 8;
/// A publisher is not replaced before this message, so that replacements do not replace each other at once.
const MIN_SEQUENCE: u32 = 2;

/// The publishers of a drill. As a driver, it creates the workers' clients, which are only handles to it.
#[derive(Clone)]
pub(super) struct Publishers {
    driver: Arc<dyn Driver>,
    clock: Clock,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    idle: HashMap<Process, Box<dyn Client>>,
    sent: HashMap<Message, Time>,
    /// For each channel: when the last of its acknowledged messages was sent.
    last_acknowledged: HashMap<Key, Time>,
    /// For each publisher that has to retire: the server of its replacement.
    retirements: VecDeque<String>,
    /// The servers of the next new publishers.
    vacancies: VecDeque<String>,
}

impl Publishers {
    pub(super) fn new(driver: Arc<dyn Driver>, clock: Clock) -> Publishers {
        Publishers { driver, clock, state: Arc::default() }
    }

    /// Whether a subscriber is subscribed, and its last message was sent at this time or later.
    pub(super) fn have_reached(&self, status: &Status, since: Option<Time>) -> bool {
        let sent = |message| self.state.lock().sent.get(&message).copied();
        status.subscribed_at.is_some() && status.last_message.and_then(sent) >= since
    }

    /// When the last acknowledged message of a channel was sent.
    pub(super) fn last_acknowledged(&self, key: Key) -> Option<Time> {
        self.state.lock().last_acknowledged.get(&key).copied()
    }

    /// Gives a server its share of the publishers, as one of `servers`.
    pub(super) fn share_with(&self, server: &str, servers: usize) {
        let mut state = self.state.lock();
        let share = (state.idle.len() / servers.max(1)).clamp(1, MAX_REPLACEMENTS);
        state.retirements.extend(std::iter::repeat_n(server.to_string(), share));
    }

    /// Whether a server still waits for publishers.
    pub(super) fn are_moving(&self) -> bool {
        let state = self.state.lock();
        !state.retirements.is_empty() || !state.vacancies.is_empty()
    }

    fn take(&self, publisher: Process) -> Result<Box<dyn Client>, ClientError> {
        if let Some(idle) = self.state.lock().idle.remove(&publisher) {
            return Ok(idle);
        }
        let mut client = self.driver.client(publisher)?;
        let vacancy = self.state.lock().vacancies.pop_front();
        vacancy.iter().for_each(|server| client.prefer(server));
        Ok(client)
    }
}

/// The client of a worker.
struct Worker {
    publishers: Publishers,
    /// The publisher of its last message.
    last_sender: Process,
    /// The client of that publisher, if the outcome was unknown. Only the same message may use it again.
    retired: Option<Box<dyn Client>>,
}

impl Client for Worker {
    fn prepare_resend(&mut self) -> bool {
        let idle = &mut self.publishers.state.lock().idle;
        if let Some(mut client) = self.retired.take().or_else(|| idle.remove(&self.last_sender))
            && client.prepare_resend()
        {
            idle.insert(self.last_sender, client);
        }
        true
    }

    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Call::Append { key, message } = *call else {
                return Outcome::Fail(format!("not a message: {call:?}").into());
            };
            self.last_sender = message.sender;
            self.retired = None;
            let mut client = match self.publishers.take(message.sender) {
                Ok(client) => client,
                Err(error) => return Outcome::Fail(error.to_string().into()),
            };
            let Publishers { clock, state, .. } = &self.publishers;
            let now = *state.lock().sent.entry(message).or_insert_with(|| clock.now());
            let outcome = client.invoke(call).await;
            if matches!(outcome, Outcome::Unknown(_)) {
                self.retired = Some(client);
                return outcome;
            }
            let mut state = state.lock();
            state.idle.insert(message.sender, client);
            if !outcome.is_ok() {
                return outcome;
            }
            let last = state.last_acknowledged.entry(key).or_default();
            *last = now.max(*last);
            Outcome::Ok(Reply::Done)
        })
    }

    fn node(&self, call: &Call) -> Option<NodeId> {
        let Call::Append { message, .. } = call else { return None };
        let client = self.publishers.take(message.sender).ok()?;
        let node = client.node(call);
        self.publishers.state.lock().idle.insert(message.sender, client);
        node
    }
}

impl Driver for Publishers {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(Worker { publishers: self.clone(), last_sender: 0, retired: None }))
    }

    fn retire_publisher(&self, call: &Call) -> bool {
        let Call::Append { message, .. } = call else { return false };
        let mut state = self.state.lock();
        if message.sequence < MIN_SEQUENCE {
            return false;
        }
        let Some(server) = state.retirements.pop_front() else { return false };
        state.idle.remove(&message.sender);
        state.vacancies.push_back(server);
        true
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        self.driver.prepare(ready_wait)
    }

    fn take_client_delay(&self) -> Option<Duration> {
        self.driver.take_client_delay()
    }
}
