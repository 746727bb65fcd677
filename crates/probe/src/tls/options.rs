//! The settings of the probe `tls`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio_rustls::rustls::ClientConfig;

use firedrill_core::address_book::AddressBook;
use firedrill_core::ssl_mode::PlaintextAccess;
use firedrill_record::inventory::NodeId;

/// Does something at an address.
pub type AtAddress<A, T> = Box<dyn Fn(A) -> BoxFuture<'static, T> + Send + Sync>;

/// The login of a client of MySQL.
pub struct Login {
    /// Its user.
    pub user: String,
    /// Logs in at an address, first without TLS if the flag is set. `Err`: why no login succeeded.
    pub attempt: AtAddress<(String, bool), Result<PlaintextAccess, String>>,
}

/// How to read the rules of PostgreSQL for all users.
pub struct Rules {
    /// Whether the scenario has a login for that. Otherwise it is tried only if the server needs no password.
    pub has_login: bool,
    /// Reads them at an address.
    pub read: Option<AtAddress<String, PlaintextAccess>>,
}

/// How TLS begins on a connection.
pub enum Protocol {
    /// At once, or after the greeting of NATS.
    Direct,
    /// After PostgreSQL's negotiation. Its rules depend on the user and the database.
    Postgres(String, String, Rules),
    /// After MySQL's greeting. It refuses clear text only after the login.
    Mysql(Option<Login>),
}

/// The nodes to ask, and the requirements.
pub struct Options {
    /// The nodes.
    pub nodes: Vec<NodeId>,
    /// Has their addresses, at the port `client`.
    pub book: AddressBook,
    /// How TLS begins.
    pub protocol: Protocol,
    /// The certificates to trust, and the probe's own.
    pub config: Arc<ClientConfig>,
    /// The name to ask for.
    pub server_name: Option<String>,
    /// Whether TLS 1.2 must be refused, too.
    pub needs_version_13: bool,
    /// The certificates with which a client completes a chain. Empty: only those of the server count.
    pub authorities: Vec<tokio_rustls::rustls::pki_types::CertificateDer<'static>>,
    /// How long the certificates of the chain must still be valid.
    pub valid_for: Duration,
    /// Whether the scenario has a requirement that only a handshake can meet.
    pub needs_certificate: bool,
    /// The paths that the scenario requests with HTTP.
    pub paths: Vec<String>,
    /// Whether clients without TLS must be refused.
    pub refuses_plaintext: bool,
    /// The time limit of each connection.
    pub timeout: Duration,
}
