//! The options of the client `http`.

use std::time::Duration;

use super::Routing;
use super::messages::Messaging;
use super::operations::Operations;
use super::prepare::Step;
use super::request::Request;
use crate::client::Users;
use crate::client::tls::Tls;

/// What to send, and where.
#[derive(Debug, Clone)]
pub struct Options {
    /// Where the service is.
    pub routing: Routing,
    /// The requests, at least one unless there are [`Api::operations`].
    pub requests: Vec<Request>,
    /// The requests with which each user logs in, each with the values that the session keeps.
    pub login: Vec<Step>,
    /// The time limit of an operation, including a login.
    pub timeout: Duration,
    /// How to verify the service. `None`: no request uses TLS.
    pub tls: Option<Tls>,
}

/// The options for an application's API, beyond a mix of requests.
#[derive(Debug, Clone, Default)]
pub struct Api {
    /// The number of keys.
    pub keys: u32,
    /// The users. `None`: there is no `{user}`.
    pub users: Option<Users>,
    /// Whether writes are sent again, so that `{id}` has to follow from the value.
    pub resends: bool,
    /// Whether the elements of sets are labels, which a search can find.
    pub has_labels: bool,
    /// Whether each request has the header `traceparent`.
    pub has_traces: bool,
    /// The requests before the load.
    pub prepare: Vec<Step>,
    /// The requests that remove the data.
    pub cleanup: Vec<Step>,
    /// The requests of a data model.
    pub operations: Option<Operations>,
    /// How to publish and to subscribe, for the model `messages`.
    pub messaging: Option<Messaging>,
    /// Whether to use HTTP/2. `None`: if the server offers it in the TLS handshake.
    pub http2: Option<bool>,
    /// Whether the engine may make an operation that of a [new user](crate::client::Client::arrive).
    pub has_new_users: bool,
    /// Whether about one new user per second logs in.
    pub has_new_logins: bool,
    /// How long each user keeps the addresses of a name.
    pub dns_cache: Duration,
}
