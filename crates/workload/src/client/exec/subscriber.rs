//! Publishers and subscribers in a client program, which must use version 2 of the protocol.
//!
//! The request `subscribe` stays open, and the program sends events with its ID meanwhile. If it answers the request
//! when its connection ends, firedrill decides when to connect again, and passes the last cursor. Or its library
//! reconnects by itself, and the program reports each change of state.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;

use super::multiplexer::Multiplexer;
use super::outcome;
use super::protocol::UserRegion;
use super::protocol::{Channel, Event, Publication, Request, Response, Subscription};
use crate::client::subscriber::{History, Inbox, Route, Subscriber, Texts};
use crate::client::{Client, Users};
use crate::error::{Error, MessagingError};
use firedrill_record::history::deliveries::{Listing, Stored};
use firedrill_record::history::{Call, Key, Outcome};
use firedrill_record::inventory::NodeId;

/// How long a program may take to read the stored messages of a channel.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(20);

/// A running client program, and what its requests have in common.
#[derive(Clone)]
pub(super) struct Program {
    pub multiplexer: Arc<Multiplexer>,
    pub texts: Texts,
    pub users: Option<Users>,
    pub has_history: bool,
}

impl Program {
    /// A reader of the stored messages. `user`: `None` for the one who reads at the end.
    pub fn history(self, user: Option<u32>) -> Option<Box<dyn History>> {
        self.has_history.then(|| Box::new(Reader { program: self, user }) as _)
    }
}

/// The error for an answer that has no result.
fn failure(request: &'static str, response: Response) -> Error {
    match response {
        Response::Outcome(Outcome::Fail(reason) | Outcome::Unknown(reason)) => {
            Error::external(reason)
        }
        other => Error::UnexpectedResponse { request, detail: format!("{other:?}") },
    }
}

pub(super) struct Publisher {
    pub program: Program,
    pub limit: Duration,
}

impl Client for Publisher {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Call::Append { key, message } = *call else {
                return Outcome::Fail(format!("not a message: {call:?}").into());
            };
            let Program { multiplexer, texts, users, .. } = &self.program;
            let user = users.map(|users| users.of_publisher(message.sender));
            let publish = Publication { key, value: &texts.publish(key, message), user };
            let request = Request::Publish { publish };
            let process = Some(message.sender);
            outcome(multiplexer.send(&request, process, self.limit).await)
        })
    }
    /// Unknown, because a child does not report which node it uses.
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

struct Reader {
    program: Program,
    user: Option<u32>,
}

impl History for Reader {
    fn read(&mut self, key: Key, _: bool) -> BoxFuture<'_, Result<Listing, Error>> {
        Box::pin(async move {
            let Program { multiplexer, texts, users, .. } = &self.program;
            let user = self.user.or(users.map(|users| users.of_history(key)));
            let request = Request::History { history: Channel { key, user } };
            let response = multiplexer.send(&request, None, HISTORY_TIMEOUT).await;
            let stored = match response.map_err(|failure| failure.error)? {
                Response::Texts(stored) => stored,
                other => return Err(failure("`history`", other)),
            };
            let found = stored.iter().flat_map(|text| texts.find(text));
            let (own, strays): (Vec<_>, _) = found.partition(|(other, _)| *other == key);
            let mut listing = Listing::new(key, Stored::All(own.iter().map(|one| one.1).collect()));
            listing.strays = strays;
            Ok(listing)
        })
    }
}

pub(super) struct Listener {
    pub program: Program,
    pub route: Route,
    pub number: u32,
    pub key: Key,
    pub cursor: Value,
}

/// The state of a subscription, as the record has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The attempt that the request has begun. The program may report it, too.
    Requested,
    Connecting,
    Subscribed,
    Disconnected,
}

impl Listener {
    fn user(&self) -> Option<u32> {
        self.program.users.map(|users| users.of_subscriber(self.number, self.key))
    }

    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let node = self.route.choose(inbox).ok().and_then(|server| server.node);
        let recipients = self.program.users.and_then(|users| users.recipients);
        let multiplexer = Arc::clone(&self.program.multiplexer);
        let subscribe = Subscription {
            subscriber: self.number,
            key: self.key,
            cursor: &self.cursor.clone(),
            node: node.as_ref(),
            user: self.user(),
            region: UserRegion::of(&multiplexer.regions, Some(self.number)),
            device: recipients.map(|recipients| self.number % recipients.devices),
        };
        let request = Request::Subscribe { subscribe };
        let mut stream = multiplexer.open(&request);
        let mut state = State::Requested;
        let leaving = inbox.leaving();
        let mut is_leaving = false;
        loop {
            tokio::select! {
                biased;
                () = leaving.cancelled(), if !is_leaving => {
                    is_leaving = true;
                    stream.cancel();
                }
                event = stream.events.recv() => match event {
                    // Closing the connection is not a disconnection by the system.
                    Some(Event::Connecting | Event::Disconnected { .. }) if is_leaving => {}
                    Some(event) => state = self.record(event, state, inbox)?,
                    None => return Err(failure("`subscribe`", stream.end(&request).await?)),
                },
            }
        }
    }

    /// Records an event, with the changes of state that it implies, and returns the new state. Fails if the
    /// subscription has to end.
    fn record(&mut self, event: Event, state: State, inbox: &mut Inbox) -> Result<State, Error> {
        // The library may have connected again without reporting its attempt.
        let is_connected = matches!(event, Event::Subscribed { .. } | Event::Message { .. });
        if is_connected && state == State::Disconnected {
            begin_attempt(inbox);
        }
        match event {
            Event::Subscribed { node } => {
                if let Some(node) = &node {
                    inbox.connect_to(node);
                }
                inbox.confirm();
                Ok(State::Subscribed)
            }
            Event::Message { value, cursor } => {
                inbox.receive(&self.program.texts, &value);
                if cursor.is_null() {
                    inbox.end_batch(None);
                } else {
                    inbox.end_batch(Some(cursor.to_string().as_str()));
                    self.cursor = cursor;
                }
                Ok(State::Subscribed)
            }
            Event::Gap { reason } => {
                inbox.announce_gap(&reason);
                Ok(state)
            }
            Event::Disconnected { reason } => {
                if state != State::Disconnected {
                    end_attempt(inbox, reason)?;
                }
                Ok(State::Disconnected)
            }
            Event::Connecting => {
                match state {
                    // The request has already begun this attempt.
                    State::Requested => {}
                    State::Disconnected => begin_attempt(inbox),
                    State::Connecting | State::Subscribed => {
                        end_attempt(inbox, None)?;
                        begin_attempt(inbox);
                    }
                }
                Ok(State::Connecting)
            }
        }
    }
}

/// Records that the client's library begins an attempt to connect.
fn begin_attempt(inbox: &mut Inbox) {
    inbox.begin();
    inbox.await_library();
}

/// Records that the library's attempt or connection has ended. Fails if the subscriber may not connect again.
fn end_attempt(inbox: &mut Inbox, reason: Option<String>) -> Result<(), Error> {
    let error: Error = match reason {
        Some(reason) => Error::external(reason),
        None => MessagingError::LibraryReconnects.into(),
    };
    if !inbox.may_reconnect {
        return Err(error);
    }
    inbox.end(error);
    inbox.await_library();
    Ok(())
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }

    fn leaves_by_itself(&self) -> bool {
        true
    }

    fn history(&mut self) -> Option<Box<dyn History>> {
        self.program.clone().history(self.user())
    }
}
