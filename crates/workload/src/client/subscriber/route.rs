//! Chooses the server for each connection, like a load balancer without health checks: clients start evenly spread, and
//! after a failure try any other server.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Inbox;
use crate::Error;
use firedrill_record::inventory::{AddressBook, Endpoints, NodeId};

/// A server that clients can connect to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The name of the node, or of a backend that is not a node.
    pub name: String,
    /// `None`: it is not a node.
    pub node: Option<NodeId>,
    /// Host and port.
    pub address: String,
}

impl Server {
    /// The servers that run before the load.
    pub fn without_standbys(book: &AddressBook) -> Vec<Server> {
        let mut all = Server::all(book, None);
        all.retain(|server| !server.node.as_ref().is_some_and(|node| book.is_standby(node)));
        all
    }

    /// The platform's backends, or else the nodes. `port`: `None` for `client`, or else the first port.
    pub fn all(book: &AddressBook, port: Option<&str>) -> Vec<Server> {
        let server = |name: String, node, endpoints: &Endpoints| {
            let first = || endpoints.values().next().filter(|_| port.is_none());
            let address = endpoints.get(port.unwrap_or("client")).or_else(first)?.clone();
            Some(Server { name, node, address })
        };
        if let Some(all) = book.backends() {
            return all
                .iter()
                .filter_map(|b| server(b.name.clone(), b.node.clone(), &b.endpoints))
                .collect();
        }
        let nodes = book.serving(port.unwrap_or("client")).into_iter();
        nodes.filter_map(|n| server(n.to_string(), Some(n.clone()), &book.endpoints(&n))).collect()
    }
}

/// The sequence of servers that one client uses.
#[derive(Debug)]
pub struct Route {
    book: AddressBook,
    port: Option<String>,
    turn: u64,
}

impl Route {
    /// Returns the route of the client with this number.
    pub fn new(book: &AddressBook, port: Option<String>, client: u32) -> Route {
        Route { book: book.clone(), port, turn: client.into() }
    }

    /// The servers that it can use now.
    pub fn servers(&self) -> Vec<Server> {
        Server::all(&self.book, self.port.as_deref())
    }

    /// Chooses this server for the next connection, if it exists.
    #[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
    pub fn prefer(&mut self, name: &str) {
        let index = self.servers().iter().position(|server| server.name == name);
        self.turn = index.map_or(self.turn, |index| index as u64);
    }

    /// Returns the server for this connection of a subscriber.
    pub fn choose(&mut self, inbox: &Inbox) -> Result<Server, Error> {
        let Some(name) = inbox.only_server() else { return self.advance() };
        self.servers().into_iter().find(|server| server.name == name).ok_or(Error::UnknownAddress)
    }

    /// The server for the next connection.
    #[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
    pub fn peek(&self) -> Option<Server> {
        let all = self.servers();
        all.get(self.turn.checked_rem(all.len() as u64)? as usize).cloned()
    }

    /// Returns the server for this connection, and chooses another one for the next.
    pub fn advance(&mut self) -> Result<Server, Error> {
        let mut all = self.servers();
        let count = all.len() as u64;
        let index = self.turn.checked_rem(count).ok_or(Error::NoNodes)?;
        self.turn += ChaCha8Rng::seed_from_u64(self.turn).random_range(1..count.max(2));
        Ok(all.swap_remove(index as usize))
    }
}
