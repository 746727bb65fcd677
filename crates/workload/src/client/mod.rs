//! Clients, which send calls to the drilled system. A call never returns an error. Its outcome says whether it took
//! effect, as far as the client knows.
//!
//! Invariant: the outcome is `Fail` only if the operation can never take effect, and otherwise `Unknown`.
//!
//! # Leaders and members
//!
//! Drivers find the leader, and targets do not. The leader is part of the system's own protocol: etcd reports it over
//! its API, and the demo store over another one. A target knows processes, and a [`Driver`] knows the protocol. So the
//! drill asks the driver when a fault needs the leader, and records the answer.
//!
//! Drivers also report the members' states, for the check `redundancy`. The drill waits for the members without load,
//! so that no other figure depends on them. Only a node that identifies itself is a member, so a proxy is never the
//! leader. The drill asks for the members until the first fault, so a member that a fault removes stays one.
//!
//! # Addresses
//!
//! Clients look up a node's address for each connection, because the target updates it when a node moves. They pass
//! each address that a server announces through [`addresses`], because it may belong to another system.

pub mod access;
pub mod addresses;
pub mod answer_times;
mod catch_up;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "redis"))]
mod demotions;
#[cfg(feature = "etcd")]
pub mod etcd;
pub mod exec;
#[allow(dead_code)] // without features, only `exec` uses it
mod failure;
mod health;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "redis"))]
mod hedging;
#[cfg(feature = "http")]
pub mod http;
pub(crate) mod idle_time;
#[cfg(any(feature = "etcd", feature = "mysql", feature = "postgres", feature = "redis"))]
mod labels;
mod membership;
#[cfg(feature = "mqtt")]
pub mod mqtt;
#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(feature = "nats")]
pub mod nats;
pub mod none;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(feature = "redis")]
pub mod redis;
#[cfg(any(feature = "mysql", feature = "postgres"))]
mod sql;
pub mod store;
pub mod subscriber;
#[cfg(any(
    feature = "mqtt",
    feature = "mysql",
    feature = "nats",
    feature = "postgres",
    feature = "redis"
))]
mod tls_stream;
mod users;
#[cfg(any(feature = "mqtt", feature = "nats"))]
mod wire;

pub use crate::error::ClientError;
pub use catch_up::MAX_LAG;
pub use firedrill_core::ssl_mode;
pub use firedrill_http::{root_cause, tls};
pub use users::{Recipients, Users};

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::error::{Error, MessagingError};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::logins::Logins;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{
    Call, Key, MemberStatus, Members, Message, Outcome, Process, Time,
};
use firedrill_record::inventory::NodeId;
use subscriber::{History, Server, Subscriber};

/// The connection of one process to the system. It handles one call at a time.
pub trait Client: Send {
    /// Carries out a call, and waits for at most the timeout. Never panics. Cancel-safe: if the future is dropped,
    /// the outcome is unknown.
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome>;
    /// Carries out a call of the model `access`, with its credential, if the driver has no [`Driver::accounts`].
    fn access<'a>(
        &'a mut self,
        _call: AccessCall,
        _user: Option<&'a access::Credential>,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async { Outcome::Fail(Error::Unsupported.into()) })
    }

    /// The node to which this call would be sent first now, if the client knows it.
    fn node(&self, call: &Call) -> Option<NodeId>;
    /// Makes a new publisher connect to this one of the [servers](Subscriptions::servers) first, if it keeps a
    /// connection.
    fn prefer(&mut self, _server: &str) {}
    /// Declares that the next call is the last write again, with the same ID. Returns whether this client can send it.
    /// Otherwise, a new one does that after an unknown outcome.
    fn prepare_resend(&mut self) -> bool {
        false
    }
    /// Makes the next call that of a new user: it opens a connection of its own, with a full handshake, and leaves the
    /// kept one as it is. Returns whether this client does so.
    fn arrive(&mut self) -> bool {
        false
    }
    /// Closes its connection, because the load does not need this client for now. A user keeps its session.
    fn close_idle_connection(&mut self) {}
    /// Chooses the request that the next call sends, if the client has a mix of them. Returns its index.
    fn choose_request(&mut self) -> u32 {
        0
    }
    /// How much longer than the timeout the next call may take, because the client itself is still starting. A slow
    /// start of the client must not count as a slow system.
    fn startup_allowance(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    /// How much longer than the timeout this call may take, because it needs several requests.
    fn paging_allowance(&self, _call: &Call) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    /// Returns when the client is ready to send a call. An operation begins after that.
    fn wait_until_started(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// The driver for one kind of system. It creates clients, and prepares and removes their data. The last methods
/// return its optional abilities.
pub trait Driver: Send + Sync {
    /// Creates the client of a new process. The system need not be running, because connecting is part of an
    /// operation.
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError>;
    /// A client that asks only this node, if clients are spread over several nodes without replicas to read.
    fn client_at(&self, _node: &NodeId) -> Option<Box<dyn Client>> {
        None
    }
    /// Reads as the users of one [server](firedrill_record::inventory::EntryPoint::servers) do. `None`: it cannot.
    fn read_at<'a>(&'a self, server: &'a NodeId, call: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async { Some(self.client_at(server)?.invoke(call).await) })
    }

    /// The nodes that its balancer has avoided because they answered with errors.
    fn avoided_nodes(&self) -> Vec<NodeId> {
        vec![]
    }

    /// The nodes that served before the first fault, and whose requests now all fail while others take their clients.
    /// Each has the length of that time.
    fn failing_nodes(&self) -> Vec<(NodeId, std::time::Duration)> {
        vec![]
    }

    /// The logins of its users, and the sessions that the system has ended. `now` is the drill's current time. `None`:
    /// its users do not log in.
    fn logins(&self, _now: Time) -> Option<Logins> {
        None
    }

    /// Logs in to each server without changing anything, and returns why one refuses that.
    fn refused_login(&self) -> BoxFuture<'_, Option<ClientError>> {
        Box::pin(async { None })
    }

    /// Retires the publisher of this acknowledged message, if a new one is needed. Returns whether it did.
    fn retire_publisher(&self, _call: &Call) -> bool {
        false
    }
    /// Creates the initial state for the workload (such as a bank's accounts), and returns when the system answers.
    /// The error names the missing condition.
    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>>;
    /// Whether a [`Driver::prepare`] that did not finish may have left data to remove.
    fn is_partly_prepared(&self) -> bool {
        false
    }
    /// Returns why the successful operations so far do not show that the system works. There is then no steady state.
    fn objection(&self) -> Option<Error> {
        None
    }
    /// Whether its requests are known to have no cookie, by which a balancer could keep a user at one server.
    fn has_no_cookies(&self) -> bool {
        false
    }
    /// Whether its servers usually close idle connections after a few seconds.
    fn has_idle_timeouts(&self) -> bool {
        false
    }
    /// Whether each element is a set of its own, whose key is the element, so that each read looks up one write.
    fn reads_by_id(&self) -> bool {
        false
    }

    /// Learns that a fault begins. Later answers no longer show how the healthy system behaves.
    fn note_fault(&self) {}
    /// Remarks on the load, for the report.
    fn notes(&self) -> Vec<String> {
        vec![]
    }
    /// Runs once before the final reads. An error says why no read shows all data. The reads then fail, too.
    fn prepare_final_reads(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }
    /// Returns the delay that a client program may have added to calls since the last call of this method, apart from
    /// waiting for the system. At least the timeout means that it may have lost calls.
    fn take_client_delay(&self) -> Option<std::time::Duration> {
        None
    }
    /// A text that all values of this run have, if it is not in the run's name.
    fn mark(&self) -> Option<String> {
        None
    }
    /// Describes where the data of this run is, for users. `None`: the client writes no data, or cannot remove it.
    fn data(&self) -> Option<String> {
        None
    }
    /// Removes the data of this run, and no other. Safe to repeat after an error. The caller sets the time limit.
    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
    /// Removes the credentials of the model `access`. `others`: the numbers of those that another process has granted.
    fn remove_credentials(&self, _others: Option<Vec<Key>>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    /// Its search for the leader. `None`: this client cannot determine one. An exec client learns that only from its
    /// first search.
    fn leadership(&self) -> Option<&dyn Leadership> {
        None
    }
    /// Its access to single members. `None`: it has none.
    fn replicas(&self) -> Option<&dyn Replicas> {
        None
    }
    /// Its subscribers, for the model `messages`. `None`: it has none.
    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        None
    }
    /// What it knows about this run's data that a new driver would not. `None`: nothing.
    fn run_state(&self) -> Option<&dyn RunState> {
        None
    }
    /// The users of the system, if this client manages them itself.
    fn accounts(&self) -> Option<Arc<dyn access::Accounts>> {
        None
    }
}

impl dyn Driver + '_ {
    /// The current leader, if this client can determine one and there is one.
    pub async fn leader(&self) -> Option<NodeId> {
        self.leadership()?.leader().await
    }

    /// See [`Replicas::read_replica`].
    pub async fn read_replica(&self, node: &NodeId, call: &Call) -> Option<Outcome> {
        self.replicas()?.read_replica(node, call).await
    }

    /// See [`Replicas::member_statuses`].
    pub async fn member_statuses(&self) -> Option<Vec<(NodeId, MemberStatus)>> {
        self.replicas()?.member_statuses().await
    }

    /// See [`Replicas::members`].
    pub async fn members(&self) -> Option<Members> {
        self.replicas()?.members().await
    }

    /// See [`Subscriptions::subscriber`].
    pub fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        self.subscriptions().ok_or(MessagingError::Unsupported)?.subscriber(number, key)
    }

    /// See [`Subscriptions::servers`].
    pub fn servers(&self) -> Vec<Server> {
        self.subscriptions().map(Subscriptions::servers).unwrap_or_default()
    }
}

/// A client that finds the leader of its system.
pub trait Leadership: Send + Sync {
    /// Returns the current leader according to a majority of the reachable nodes, or `None` if it is unknown.
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>>;
    /// Returns the nodes that act as a primary. `None`: this system elects one leader, or has several by design.
    fn primaries(&self) -> BoxFuture<'_, Option<Vec<NodeId>>> {
        Box::pin(async { None })
    }
    /// Returns the servers whose role is unknown, because the latest question has timed out.
    fn silent_nodes(&self) -> std::collections::BTreeSet<NodeId> {
        Default::default()
    }
    /// Returns the message with which a server has refused to tell its role. Waiting does not change that.
    fn refusal(&self) -> Option<String> {
        None
    }
}

/// A client that asks single members of its system.
pub trait Replicas: Send + Sync {
    /// Reads from one node's own replica, without involving the others. `None`: this system has no such read.
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>>;
    /// Returns the state of each member, within [`MEMBER_STATUS_TIMEOUT`]. Members that were not asked are missing.
    /// `None`: this client cannot determine the state of members.
    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async { None })
    }
    /// Asks the nodes whether they are members of the system. `None`: this client cannot tell members from other nodes.
    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async { None })
    }
}

/// A client that receives messages.
pub trait Subscriptions: Send + Sync {
    /// Creates a subscriber of a channel. Subscribers are numbered from 0.
    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error>;
    /// The servers over which firedrill spreads the subscribers now. Empty if another load balancer does that.
    fn servers(&self) -> Vec<Server>;
    /// Creates a reader of the messages that the system has stored, if this client can read them.
    fn history(&self) -> Option<Box<dyn History>> {
        None
    }
    /// Like [`Subscriptions::history`], at each node that may have a history of its own.
    fn histories(&self) -> Vec<(NodeId, Box<dyn History>)> {
        vec![]
    }
    /// The direct messages that another sender's connection has received, each after the number of that user.
    fn leaks(&self) -> Vec<(u32, Key, Message)> {
        vec![]
    }
    /// The messages that a publisher's or a subscriber's connection has answered, if all have the same login.
    fn acknowledged(&self) -> Vec<(Key, Message)> {
        vec![]
    }
}

/// A driver's knowledge of the run's data, which load generators and the readers of a restored copy need, too.
pub trait RunState: Send + Sync {
    /// The knowledge as JSON. It may contain secrets.
    fn state(&self) -> serde_json::Value;
    /// A driver that continues from the [state](RunState::state) of one in another process, without a
    /// [`Driver::prepare`]. `None`: this driver can do that.
    fn resume(&self, state: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>>;
    /// Adds what such a driver has learned.
    fn merge(&self, _state: serde_json::Value) {}
    /// A driver that reads the data of this run from other nodes, without a [`Driver::prepare`]. `None`: a new driver
    /// can do that.
    fn for_copy(&self, _book: &AddressBook) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        None
    }
}

/// The call that removes an element from a set. [`Call`] cannot get another variant, so clients receive the insertion
/// of the negative element. No record has this call.
pub fn removal(key: Key, element: i64) -> Call {
    Call::Insert { key, element: -element }
}

/// The maximum duration of [`Replicas::member_statuses`]. Callers need not wait longer.
pub const MEMBER_STATUS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);
