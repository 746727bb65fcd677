//! Publishers and subscribers in a client program, which must use version 2 of the protocol.
//!
//! The request `subscribe` stays open for one connection, and the program sends events with its ID meanwhile. firedrill
//! keeps the cursor and decides when to connect again.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;

use super::multiplexer::Multiplexer;
use super::outcome;
use super::protocol::{Event, Publication, Request, Response, Subscription};
use crate::client::Client;
use crate::client::subscriber::{Inbox, Route, Subscriber, Texts};
use crate::error::Error;
use firedrill_record::history::{Call, Key, Outcome};
use firedrill_record::inventory::NodeId;

pub(super) struct Publisher {
    pub multiplexer: Arc<Multiplexer>,
    pub texts: Texts,
    pub limit: Duration,
}

impl Client for Publisher {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Call::Append { key, message } = *call else {
                return Outcome::Fail(format!("not a message: {call:?}").into());
            };
            let publish = Publication { key, value: &self.texts.text(key, message) };
            let (request, process) = (Request::Publish { publish }, Some(message.sender));
            outcome(self.multiplexer.send(&request, process, self.limit).await)
        })
    }
    /// Unknown, because a child does not report which node it uses.
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

pub(super) struct Listener {
    pub multiplexer: Arc<Multiplexer>,
    pub texts: Texts,
    pub route: Route,
    pub number: u32,
    pub key: Key,
    pub cursor: Value,
}

impl Listener {
    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let node = self.route.choose(inbox).ok().and_then(|server| server.node);
        let (subscriber, key, cursor) = (self.number, self.key, &self.cursor.clone());
        let subscribe = Subscription { subscriber, key, cursor, node: node.as_ref() };
        let request = Request::Subscribe { subscribe };
        let mut stream = self.multiplexer.open(&request);
        while let Some(event) = stream.events.recv().await {
            match event {
                Event::Subscribed { node } => {
                    node.iter().for_each(|node| inbox.connect_to(node));
                    inbox.confirm();
                }
                Event::Message { value, cursor } => {
                    inbox.receive(&self.texts, &value);
                    inbox.end_batch((!cursor.is_null()).then(|| cursor.to_string()).as_deref());
                    if !cursor.is_null() {
                        self.cursor = cursor;
                    }
                }
                Event::Gap { reason } => inbox.announce_gap(&reason),
            }
        }
        Err(match stream.end(&request).await? {
            Response::Outcome(Outcome::Fail(reason) | Outcome::Unknown(reason)) => {
                Error::external(reason)
            }
            other => {
                Error::UnexpectedResponse { request: "`subscribe`", detail: format!("{other:?}") }
            }
        })
    }
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }
}
