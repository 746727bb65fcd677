//! Chooses the server for each request, and decides when a client closes its connection.
//!
//! Invariant: if the platform routes clients (`AddressBook::backends`),
//! they use exactly its backends, and a failure does not make them avoid one. A Service has no health check of its
//! own, so a client that had one would hide the errors that users get. Clients take turns among the backends.
//! A backend that is added or restored takes over its share of the clients that keep their connections.
//!
//! Only every n-th operation closes its connection. This limits the new connections per second, because local ports
//! would run out.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use futures::future::BoxFuture;

use super::Service;
use super::connection::Connection;
use super::entries::Entries;
use super::session::Session;
use crate::client::health::Health;
use firedrill_core::address_book::Backend;
use firedrill_record::inventory::NodeId;

/// The receiver of a request. The default stands for the service's common URL.
#[derive(Debug, Default)]
pub(super) struct Server {
    /// Host and port. `None`: the request goes to the common URL, or cannot be sent.
    pub(super) address: Option<String>,
    /// `None` for a backend that is not a node, such as an added pod.
    pub(super) node: Option<NodeId>,
    /// The name of a backend that is not a node.
    pub(super) guest: Option<String>,
    /// The index of the node, if its health is tracked.
    pub(super) index: Option<usize>,
    /// The backends among which it was chosen.
    pub(super) backends: Option<Arc<[Backend]>>,
}

/// The part of a client's state that decides on its server.
#[derive(Debug)]
pub(super) struct Position {
    /// The client's turn among the backends.
    turn: usize,
    /// The address of its open connection.
    connected: Option<String>,
    /// The backends at its last request.
    backends: Option<Arc<[Backend]>>,
}

/// Distributes the clients over the servers. All clients share it.
#[derive(Debug)]
pub(super) struct Balancer {
    service: Arc<Service>,
    pub(super) health: Arc<Health>,
    pub(super) entries: Option<Arc<Entries>>,
    /// Every n-th operation closes its connection. `None`: none does.
    renewal: Option<NonZeroU64>,
    operations: AtomicU64,
    turns: AtomicUsize,
}

impl Balancer {
    pub(super) fn new(service: &Arc<Service>, renewal: Option<NonZeroU64>) -> Balancer {
        let (service, health) = (Arc::clone(service), health(Arc::clone(service)));
        let entries = Entries::new(&service);
        Balancer { service, health, entries, renewal, operations: 0.into(), turns: 0.into() }
    }

    /// Whether each operation has a connection of its own.
    pub(super) fn renews_always(&self) -> bool {
        self.renewal == Some(NonZeroU64::MIN)
    }

    /// The position of a client without a connection.
    pub(super) fn next_position(&self) -> Position {
        Position {
            turn: self.turns.fetch_add(1, Ordering::Relaxed),
            connected: None,
            backends: None,
        }
    }

    /// The server for a client's next request. `tried`: see [`Entries::choose`].
    pub(super) fn choose(&self, session: &Session, position: &Position, tried: &[usize]) -> Server {
        let service = &self.service;
        if let Some(entries) = &self.entries {
            // Within a zone, firedrill is still the load balancer.
            let all = entries.choose(session.number, tried);
            if all.is_empty() {
                return Server::default();
            }
            let number_in_region = session.number as usize / service.book.regions().len();
            let home = all[number_in_region % all.len()];
            return self.node_server(self.health.choose(home, |one| all.contains(&one)));
        }
        if !service.is_at_nodes() {
            return Server::default();
        }
        let Some(backends) = service.book.backends() else {
            let index = self.health.choose(session.home, |one| service.node_address(one).is_some());
            return self.node_server(index);
        };
        let Some(backend) = self.choose_backend(position, &backends) else {
            return Server::default();
        };
        Server {
            address: service.address(&backend.endpoints),
            node: backend.node.clone(),
            guest: if backend.node.is_none() { Some(backend.name.clone()) } else { None },
            index: None,
            backends: Some(Arc::clone(&backends)),
        }
    }

    /// The node with this index as a server.
    fn node_server(&self, index: usize) -> Server {
        let address = self.service.node_address(index);
        let node = self.service.nodes.get(index).cloned();
        Server { address, node, index: Some(index), ..Server::default() }
    }

    /// The backend of a client's turn if that backend is new, or if the client has no connection to any. Otherwise
    /// the one to which it is connected.
    fn choose_backend<'a>(
        &self,
        position: &Position,
        backends: &'a [Backend],
    ) -> Option<&'a Backend> {
        if backends.is_empty() {
            return None;
        }
        let next = &backends[position.turn % backends.len()];
        let known = position.backends.as_deref().unwrap_or_default();
        let is_added = known.iter().all(|old| old.endpoints != next.endpoints);
        if is_added || position.connected.is_none() {
            return Some(next);
        }
        let connected = backends
            .iter()
            .find(|backend| self.service.address(&backend.endpoints) == position.connected);
        Some(connected.unwrap_or(next))
    }

    /// Lets a client without a connection use another backend for its next request.
    pub(super) fn pass_turn(&self, position: &mut Position) {
        if position.connected.is_none() {
            *position = self.next_position();
        }
    }

    /// Updates a client's position after an operation. Returns whether the client must close its connection.
    pub(super) fn finish(&self, position: &mut Position, server: &Server, is_open: bool) -> bool {
        let count = self.operations.fetch_add(1, Ordering::Relaxed);
        let closes = self.renewal.is_some_and(|every| count % every == 0);
        if closes || !is_open {
            *position = self.next_position();
        } else {
            position.connected.clone_from(&server.address);
            position.backends.clone_from(&server.backends);
        }
        closes
    }
}

fn health(service: Arc<Service>) -> Arc<Health> {
    let nodes = service.nodes.len();
    let probe = move |node| -> BoxFuture<'static, bool> {
        let service = Arc::clone(&service);
        Box::pin(async move {
            let mut connection = Connection::new(&service, Arc::new(Session::new(node)));
            let address = service.node_address(node);
            let placeholders = service.placeholders(0);
            connection.send(address.as_deref(), &service.probe, placeholders, None).await.is_ok()
        })
    };
    Health::new(nodes, Box::new(probe))
}
