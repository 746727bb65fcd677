//! The errors of probes, and their messages.

use std::io;

use firedrill_host::command::CommandError;

/// Why a probe has no result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options for HTTP requests cannot be used.
    #[error(transparent)]
    Access(#[from] firedrill_http::Error),
    /// The secret with the URL was not resolved.
    #[error("the URL is unknown")]
    UnknownUrl,
    /// The URL cannot be parsed, with the parser's message.
    #[error("the URL is invalid: {0}")]
    InvalidUrl(String),
    /// A request got no response.
    #[error("{}", firedrill_http::tls::describe(.0))]
    Request(reqwest::Error),
    /// The client or the server rejected a certificate, as [`firedrill_http::tls`] explains it.
    #[error("{0}")]
    CertificateRejected(String),
    /// The response did not arrive within the probe's timeout.
    #[error("time-out")]
    Timeout,
    /// The response exceeds the size limit.
    #[error("{}", firedrill_http::client::too_long())]
    TooLong,
    /// The server refused the login with this status.
    #[error("Prometheus refused the login: status {0}; see `auth`, `headers`")]
    LoginRefused(u16),
    /// The server has no such endpoint.
    #[error("the URL is not that of a Prometheus API: status 404")]
    NotFound,
    /// The response with this status is not in the format of the Prometheus API.
    #[error("status {0}, and no answer of the Prometheus API")]
    InvalidResponse(u16),
    /// The query is invalid, with the server's message.
    #[error("Prometheus refused the query: {0}")]
    QueryRefused(String),
    /// The server has no result, with its message.
    #[error("Prometheus: {0}")]
    Server(String),
    /// The result is incomplete, with the server's warning.
    #[error("a partial answer: {0}")]
    Warning(String),
    /// The server marked the result as incomplete.
    #[error("a partial answer (isPartial)")]
    Partial,
    /// The query's result has the wrong type.
    #[error("the query has no number as its result: a range or a text")]
    NotANumber,
    /// The server's list of alerts is always empty.
    #[error(
        "the server evaluates no alerting rules; name the one that does, such as vmalert or Thanos \
         Ruler"
    )]
    NoRules,
    /// Its placeholders cannot be filled in, for this reason.
    #[error("{0}")]
    Placeholder(String),
    /// The user's program cannot run.
    #[error(transparent)]
    Command(CommandError),
    /// The receiver of notifications cannot open its port.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The address, as HOST:PORT.
        address: String,
        /// The error of the operating system.
        error: io::Error,
    },
}

/// What is wrong with the encryption of a node, or why that is unknown. Each message follows the node's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsFlaw {
    #[error("does not offer TLS")]
    NotOffered,
    #[error(
        "does not offer TLS, and redirects to another path with HTTPS, as a login does; a \
         redirect counts only if it keeps the path"
    )]
    RedirectsElsewhere,
    #[error("accepts clients without TLS")]
    Plaintext,
    #[error("accepts replication without TLS")]
    PlainReplication,
    #[error("accepts clients without TLS: {0}")]
    PlainRule(String),
    #[error("accepts {0}")]
    OldVersion(&'static str),
    #[error(
        "has a certificate {} is valid only until {end}",
        if *is_of_authority { "whose chain" } else { "that" }
    )]
    Expires { end: jiff::Timestamp, is_of_authority: bool },
    #[error("has a certificate that is rejected: {0}")]
    Certificate(String),
    #[error("refuses the handshake: {0}; does the probe need `cert` and `key`?")]
    Handshake(String),
    #[error(
        "is not asked again, because MySQL would block this address after more broken handshakes; \
         the probe needs `protocol: mysql`, and a client `mysql` that can log in"
    )]
    HandshakeLimit,
    #[error("begins TLS in another way; set `protocol: {0}`")]
    OtherProtocol(&'static str),
    #[error(
        "does not begin with TLS, and speaks a protocol that firedrill does not know; it may start \
         TLS later: set `protocol`, or use a probe `command`"
    )]
    NotTls,
    #[error(
        "speaks a protocol that firedrill does not know, so a closed connection does not show that \
         it refuses clients without TLS; set `plaintext: allowed`, and test that with a probe \
         `command`"
    )]
    UnknownProtocol,
    #[error(
        "answers a request without TLS with an error or a redirect that may not be due to the \
         missing TLS; set `server_name` to a host that it serves"
    )]
    UnclearAnswer,
    #[error("only redirects to HTTPS, so it has no certificate; name the `port` of HTTPS")]
    OnlyRedirects,
    #[error(
        "refuses the user {user} of the database {database} also with TLS, so its refusal shows \
         nothing; set `user` and `database` to those of the application"
    )]
    LoginRefused { user: String, database: String },
    #[error("has no address at this port")]
    NoAddress,
    #[error("does not answer in time")]
    Timeout,
    #[error("is not ready, or uses another `protocol`")]
    UnexpectedAnswer,
    #[error("does not answer: {0}")]
    Connection(#[from] io::Error),
}

impl TlsFlaw {
    pub fn is_violation(&self) -> bool {
        use TlsFlaw::*;
        let is_plain = matches!(
            self,
            NotOffered | RedirectsElsewhere | Plaintext | PlainReplication | PlainRule(_)
        );
        is_plain || matches!(self, OldVersion(_) | Expires { .. } | Certificate(_))
    }

    /// Whether another attempt may have another result.
    pub fn is_transient(&self) -> bool {
        use TlsFlaw::*;
        let is_of_settings = matches!(self, OtherProtocol(_) | OnlyRedirects | LoginRefused { .. });
        !self.is_violation() && !is_of_settings && !matches!(self, HandshakeLimit | UnclearAnswer)
    }

    /// The first violation, or else the first flaw.
    pub fn worst(all: impl Iterator<Item = TlsFlaw>) -> Option<TlsFlaw> {
        all.min_by_key(|flaw| !flaw.is_violation())
    }
}
