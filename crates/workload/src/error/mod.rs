//! The errors of clients and drivers, and their messages. Each client has a file for the errors that only it has.
//!
//! Invariant: an error says what went wrong, never whether an operation took effect. The client decides that where the
//! error occurs, and records it next to the error. The messages end up in histories, as the reasons of outcomes.

mod etcd;
mod exec;
mod http;
mod messaging;
mod mysql;
mod postgres;
mod redis;
mod remote;
mod sql;
mod store;

use std::sync::Arc;
use std::time::Duration;

use firedrill_core::wait;
use firedrill_record::inventory::NodeId;

#[cfg(feature = "http")]
pub(crate) use self::http::{AnswerError, MappingError};
pub(crate) use self::{
    etcd::EtcdError, exec::ExecError, http::HttpError, messaging::MessagingError,
    mysql::MysqlError, postgres::PostgresError, redis::RedisClientError, sql::SqlError,
    store::StoreError,
};

pub use remote::GeneratorError;

/// An error that prevents the creation of a client, as opposed to a failed operation.
#[derive(Debug, thiserror::Error)]
#[error("client `{client}`: {error}")]
pub struct ClientError {
    /// The client's name in the scenario.
    pub client: &'static str,
    /// The problem.
    pub error: Error,
}

/// What went wrong in a client or a driver.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The client's Cargo feature is off.
    #[error("this firedrill was built without that target")]
    NotBuilt,
    /// The client has no such operation.
    #[error("the client does not support this operation")]
    Unsupported,
    /// The credential that tests the model `access` does not work.
    #[error("cannot {call} a new credential before the load: {why}")]
    NewCredential {
        /// The operation.
        call: &'static str,
        /// Its last result.
        why: std::sync::Arc<str>,
    },
    /// The error of a subscriber in a load generator.
    #[error("{0}")]
    InGenerator(String),
    /// The scenario has no workload.
    #[error("the drill has no workload")]
    NoWorkload,
    /// The secret with this reference has no value.
    #[error("the secret {0} was not resolved")]
    UnresolvedSecret(String),
    /// This is not the name of an HTTP method.
    #[error("invalid method {0}")]
    InvalidMethod(String),
    /// No node serves clients.
    #[error("no node to connect to")]
    NoNodes,
    /// A node has no endpoint for clients.
    #[error("node {node} has no endpoint `client` (it has: {})", list_or_none(.endpoints))]
    MissingEndpoint {
        /// The node.
        node: NodeId,
        /// The names of its endpoints.
        endpoints: Vec<String>,
    },
    /// The TLS options or their files cannot be used.
    #[error("{0}")]
    TlsOptions(Arc<firedrill_http::Error>),
    /// The HTTP library refused the settings, with this message.
    #[error("cannot create the HTTP client: {0}")]
    CreateHttpClient(String),
    /// The node has no address now.
    #[error("its address is unknown")]
    UnknownAddress,
    /// The time for a request is over.
    #[error("time-out")]
    Timeout,
    /// A server did not respond before the caller's deadline.
    #[error("no answer in time")]
    ResponseTimeout,
    /// A server did not report its status within this time.
    #[error("no answer within {} s", .0.as_secs())]
    StatusTimeout(Duration),
    /// A server did not accept a connection before the caller's deadline.
    #[error("no connection in time")]
    ConnectTimeout,
    /// A connection could not be opened.
    #[error("no connection: {0}")]
    NoConnection(Box<Error>),
    /// The client or the server rejected a certificate, as [`firedrill_http::tls`] explains it.
    #[error("{0}")]
    CertificateRejected(String),
    /// The TLS options do not fit the server, as [`firedrill_http::tls`] explains it.
    #[error("{0}")]
    TlsMismatch(String),
    /// The message of a server, a client program, a library or the operating system.
    #[error("{0}")]
    External(String),
    /// The response to a request cannot be interpreted.
    #[error("unexpected response to {request}: {detail}")]
    UnexpectedResponse {
        /// The kind of request.
        request: &'static str,
        /// The response, or the parser's message.
        detail: String,
    },
    /// An error at one server.
    #[error("{server}: {error}")]
    AtServer {
        /// The node's name, or else the server's address.
        server: String,
        /// The error.
        error: Box<Error>,
    },
    /// The system did not become ready for the load.
    #[error("{state} within {}s: {last}{}", .limit.as_secs(), wait::advice(.limit))]
    NotReady {
        /// What the driver waited for in vain.
        state: Unready,
        /// How long it waited.
        limit: Duration,
        /// The error of the last attempt.
        last: Box<Error>,
    },
    /// An error of the `etcd` client.
    #[error(transparent)]
    Etcd(#[from] EtcdError),
    /// An error of the `exec` client.
    #[error(transparent)]
    Exec(#[from] ExecError),
    /// An error of the `http` client.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// An error of a publisher or a subscriber.
    #[error(transparent)]
    Messaging(#[from] MessagingError),
    /// An error of the `mysql` client.
    #[error(transparent)]
    Mysql(#[from] MysqlError),
    /// An error of a client of an SQL database.
    #[error(transparent)]
    Sql(#[from] SqlError),
    /// An error of the `postgres` client.
    #[error(transparent)]
    Postgres(#[from] PostgresError),
    /// An error of the `redis` client.
    #[error(transparent)]
    Redis(#[from] RedisClientError),
    /// An error of the embedded store's client.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The state of a system that is not ready for the load.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum Unready {
    #[error("the broker was not ready")]
    Broker,
    #[error("etcd was not ready")]
    Etcd,
    #[error("no success")]
    Http,
    #[error("no server accepted writes")]
    Sql,
    #[error("Redis was not ready")]
    Redis,
    #[error("the system was not ready")]
    Program,
}

impl Error {
    /// Keeps the message of a server, a library or the operating system.
    pub(crate) fn external(message: impl ToString) -> Error {
        Error::External(message.to_string())
    }

    /// Whether only some subscribers have had no message, as at the start of a slow load.
    pub fn may_be_early(&self) -> bool {
        match self {
            Error::Messaging(MessagingError::Silent { count, total, .. }) => count < total,
            _ => false,
        }
    }

    /// Adds the name of the server.
    pub(crate) fn at_server(self, server: impl ToString) -> Error {
        Error::AtServer { server: server.to_string(), error: Box::new(self) }
    }

    /// Whether the cause is in a client program, or in the limits of the runner's machine.
    pub(crate) fn is_local(&self) -> bool {
        use rustix::io::Errno;
        let has =
            |errno: Errno| self.to_string().contains(&std::io::Error::from(errno).to_string());
        matches!(self, Error::Exec(_))
            || [Errno::MFILE, Errno::NFILE, Errno::ADDRNOTAVAIL].into_iter().any(has)
    }

    /// Whether the server has refused, reset or timed out, and has not answered with an error.
    pub(crate) fn is_unreachable(&self) -> bool {
        use MessagingError::{Closed, NoGreeting, NoPong, NotConfirmed};
        matches!(
            self.without_context(),
            Error::Timeout
                | Error::ConnectTimeout
                | Error::ResponseTimeout
                | Error::External(_)
                | Error::UnknownAddress
                | Error::Messaging(Closed | NoGreeting | NoPong(_) | NotConfirmed(_))
        )
    }

    /// Explains why an HTTP request got no response.
    #[cfg(feature = "etcd")]
    pub(crate) fn from_request(error: &reqwest::Error) -> Error {
        match firedrill_http::tls::rejection(error) {
            _ if error.is_timeout() => Error::Timeout,
            Some(rejection) => Error::CertificateRejected(rejection),
            None => Error::External(firedrill_http::root_cause(error)),
        }
    }

    /// Returns the error without its context, such as the name of the server.
    pub(crate) fn without_context(&self) -> &Error {
        match self {
            Error::AtServer { error, .. }
            | Error::NoConnection(error)
            | Error::Etcd(EtcdError::ConnectionLost(error))
            | Error::Http(HttpError::InRequest { error, .. })
            | Error::Http(HttpError::AfterRedirect { error, .. })
            | Error::Http(HttpError::AtGuest { error, .. }) => error.without_context(),
            other => other,
        }
    }
}

impl From<firedrill_http::Error> for Error {
    fn from(error: firedrill_http::Error) -> Error {
        Error::TlsOptions(Arc::new(error))
    }
}

/// The reason of an outcome.
impl From<Error> for Arc<str> {
    fn from(error: Error) -> Arc<str> {
        error.to_string().into()
    }
}

fn list_or_none(names: &[String]) -> String {
    if names.is_empty() { "none".into() } else { names.join(", ") }
}
