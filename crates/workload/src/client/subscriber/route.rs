//! Chooses the server for each connection, like a load balancer without health checks: clients start evenly spread, and
//! after a failure try any other server.
//!
//! The users of a region try the servers of its entries in order, and begin again after each connection.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Inbox;
use crate::Error;
use firedrill_core::address_book::AddressBook;
use firedrill_record::inventory::{Endpoints, NodeId};
use firedrill_record::inventory::{EntryPoint, Region};

/// A server that clients can connect to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The name of the node, or of a backend that is not a node.
    pub name: String,
    /// `None`: it is not a node.
    pub node: Option<NodeId>,
    /// Host and port, or the URL of an entry.
    pub address: String,
}

impl Server {
    /// The servers that run before the load.
    pub fn without_standbys(book: &AddressBook) -> Vec<Server> {
        let mut all = Server::all(book, None);
        all.retain(|server| !server.node.as_ref().is_some_and(|node| book.is_standby(node)));
        all
    }

    /// The servers of the regions' entries, or else the platform's backends, or else the nodes.
    /// `port`: `None` for `client`, or else the first port.
    pub fn all(book: &AddressBook, port: Option<&str>) -> Vec<Server> {
        let server = |name: String, node, endpoints: &Endpoints| {
            let address = match port {
                Some(port) => endpoints.get(port)?,
                None => endpoints.get("client").or_else(|| endpoints.values().next())?,
            };
            Some(Server { name, node, address: address.clone() })
        };
        if !book.regions().is_empty() {
            let all =
                Region::all_entries(book.regions()).into_iter().flat_map(|entry| &entry.servers);
            let find = |id: &NodeId| {
                if EntryPoint::is_url(id.as_str()) {
                    Some(Server {
                        name: id.to_string(),
                        node: Some(id.clone()),
                        address: id.to_string(),
                    })
                } else {
                    server(id.to_string(), Some(id.clone()), &book.endpoints(id))
                }
            };
            return all.filter_map(find).collect();
        }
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
    /// In a region: the servers that it has not reached since its last connection.
    unreached: Vec<String>,
    region: Option<Region>,
}

impl Route {
    /// Returns the route of the client with this number.
    pub fn new(book: &AddressBook, port: Option<String>, client: u32) -> Route {
        let region = Region::of(book.regions(), client).cloned();
        let turn = u64::from(client) / book.regions().len().max(1) as u64;
        Route { book: book.clone(), port, turn, unreached: vec![], region }
    }

    /// The servers among which the next connection chooses.
    fn candidates(&self) -> Vec<Server> {
        let mut all = self.servers();
        let Some(region) = &self.region else { return all };
        all.retain(|server| !self.unreached.contains(&server.name));
        let has = |entry: &EntryPoint, server: &Server| {
            server.node.iter().any(|id| entry.servers.contains(id))
        };
        let entry = region.entries.iter().find(|entry| all.iter().any(|server| has(entry, server)));
        all.retain(|server| entry.is_some_and(|entry| has(entry, server)));
        all
    }

    /// Learns that the latest server has answered, so that the next connection begins with the first entry.
    pub fn restart(&mut self) {
        self.unreached.clear();
    }

    /// Whether the client is in a region, and has not tried all of its servers.
    #[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
    pub fn has_further_entry(&self) -> bool {
        self.region.is_some() && !self.unreached.is_empty()
    }

    /// The servers that it can use now.
    pub fn servers(&self) -> Vec<Server> {
        Server::all(&self.book, self.port.as_deref())
    }

    /// Chooses this server for the next connection, if it exists.
    #[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
    pub fn prefer(&mut self, name: &str) {
        let index = self.candidates().iter().position(|server| server.name == name);
        self.turn = index.map_or(self.turn, |index| index as u64);
    }

    /// Returns the server for this connection of a subscriber.
    pub fn choose(&mut self, inbox: &Inbox) -> Result<Server, Error> {
        if inbox.was_answered {
            self.restart();
        }
        let Some(name) = inbox.only_server() else { return self.advance() };
        self.servers().into_iter().find(|server| server.name == name).ok_or(Error::UnknownAddress)
    }

    /// The server for the next connection.
    #[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
    pub fn peek(&self) -> Option<Server> {
        let all = self.candidates();
        all.get(self.turn.checked_rem(all.len() as u64)? as usize).cloned()
    }

    /// Returns the server for this connection, and chooses another one for the next.
    pub fn advance(&mut self) -> Result<Server, Error> {
        if self.candidates().is_empty() {
            self.restart();
        }
        let mut all = self.candidates();
        let count = all.len() as u64;
        let index = self.turn.checked_rem(count).ok_or(Error::NoNodes)?;
        self.turn += ChaCha8Rng::seed_from_u64(self.turn).random_range(1..count.max(2));
        if self.region.is_some() {
            self.unreached.push(all[index as usize].name.clone());
            if self.candidates().is_empty() {
                self.restart();
            }
        }
        Ok(all.swap_remove(index as usize))
    }
}
