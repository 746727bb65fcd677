//! Gives each publisher its own client, whichever worker sends its message. A system may keep the order of messages
//! only within one connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::Clock;
use crate::client::{Client, ClientError, Driver};
use firedrill_record::history::{Call, Key, Message, Outcome, Process, Reply, Time};
use firedrill_record::inventory::NodeId;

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
}

impl Publishers {
    pub(super) fn new(driver: Arc<dyn Driver>, clock: Clock) -> Publishers {
        Publishers { driver, clock, state: Arc::default() }
    }

    /// When a message was sent.
    pub(super) fn sent(&self, message: Message) -> Option<Time> {
        self.state.lock().sent.get(&message).copied()
    }

    /// When the last acknowledged message of a channel was sent.
    pub(super) fn last_acknowledged(&self, key: Key) -> Option<Time> {
        self.state.lock().last_acknowledged.get(&key).copied()
    }

    fn take(&self, publisher: Process) -> Result<Box<dyn Client>, ClientError> {
        let idle = self.state.lock().idle.remove(&publisher);
        idle.map_or_else(|| self.driver.client(publisher), Ok)
    }
}

impl Client for Publishers {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Call::Append { key, message } = *call else {
                return Outcome::Fail(format!("not a message: {call:?}").into());
            };
            let mut client = match self.take(message.sender) {
                Ok(client) => client,
                Err(error) => return Outcome::Fail(error.to_string().into()),
            };
            let now = self.clock.now();
            self.state.lock().sent.insert(message, now);
            let outcome = client.invoke(call).await;
            if matches!(outcome, Outcome::Unknown(_)) {
                return outcome;
            }
            let mut state = self.state.lock();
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
        let client = self.take(message.sender).ok()?;
        let node = client.node(call);
        self.state.lock().idle.insert(message.sender, client);
        node
    }
}

impl Driver for Publishers {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.clone()))
    }
    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        self.driver.prepare()
    }
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        self.driver.leader()
    }
    fn read_replica<'a>(&'a self, _: &'a NodeId, _: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async { None })
    }
    fn take_client_delay(&self) -> Option<Duration> {
        self.driver.take_client_delay()
    }
}
