//! Connects to servers and Sentinels: TLS, the login, and what an error means.

use ::redis::aio::MultiplexedConnection;
use ::redis::{
    AsyncConnectionConfig, Cmd, RedisConnectionInfo, RedisError, Value, cmd, from_redis_value,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::Login;
use crate::client::failure::Failure;
use crate::client::tls;
use crate::client::tls_stream::{Encryption, host_of};
use crate::error::{Error, RedisClientError};
use firedrill_core::runtime;
use firedrill_core::secret::Secret;
use firedrill_record::inventory::NodeId;

/// A connection to one server.
pub(super) struct Link {
    /// The server's node, if the address belongs to one.
    pub(super) node: Option<NodeId>,
    pub(super) address: String,
    pub(super) connection: Connection,
}

impl Link {
    pub(super) async fn send(&mut self, command: &Cmd) -> Result<Value, RedisError> {
        self.connection.send(command).await
    }
    /// Whether a command can still be sent: the server has not closed the connection.
    pub(super) fn is_open(&self) -> bool {
        !self.connection.driver.is_finished()
    }
    /// The node's name, or else the server's address.
    pub(super) fn name(&self) -> &str {
        self.node.as_ref().map_or(self.address.as_str(), NodeId::as_str)
    }
    pub(super) async fn role(&mut self) -> Result<Role, Failure> {
        let role = match self.send(&cmd("ROLE")).await {
            Ok(response) => Role::parse(response),
            Err(error) if is_refusal(&error) => self.role_from_info().await?,
            Err(error) => return Err(classify(&error, SERVER_LOGIN)),
        };
        role.ok_or_else(|| RedisClientError::NoRole.into())
    }
    /// For services such as Redis Cloud, which have no `ROLE`.
    async fn role_from_info(&mut self) -> Result<Option<Role>, Failure> {
        let info: String = match self.send(cmd("INFO").arg("replication")).await {
            Ok(response) => from_redis_value(response).unwrap_or_default(),
            Err(error) if is_refusal(&error) => {
                let refusal = RedisClientError::PermissionDenied(error_message(&error));
                return Err(Failure::settings(refusal));
            }
            Err(error) => return Err(classify(&error, SERVER_LOGIN)),
        };
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
        let replicas = field("connected_slaves:").and_then(|count| count.parse().ok());
        Ok(match field("role:") {
            Some("master") => Some(Role::Primary(replicas.unwrap_or(0))),
            Some("slave") => Some(Role::Replica),
            _ => None,
        })
    }
}

/// A server's role, as `ROLE` reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A primary, with its number of replicas.
    Primary(usize),
    Replica,
    Sentinel,
}

impl Role {
    fn parse(response: Value) -> Option<Role> {
        let Value::Array(parts) = response else { return None };
        let name: String = from_redis_value(parts.first()?.clone()).ok()?;
        match (name.as_str(), parts.get(2)) {
            ("master", Some(Value::Array(replicas))) => Some(Role::Primary(replicas.len())),
            ("slave", _) => Some(Role::Replica),
            ("sentinel", _) => Some(Role::Sentinel),
            _ => None,
        }
    }
}

/// The options that a message names if a server refuses the login.
pub(super) const SERVER_LOGIN: &str = "`username` and `password`";
/// Those for a Sentinel.
pub(super) const SENTINEL_LOGIN: &str = "`sentinel: {username: NAME, password: SECRET}`";

/// A connection, and the task that reads and writes it. The task ends when the server closes the connection.
pub(super) struct Connection {
    requests: MultiplexedConnection,
    driver: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl Connection {
    /// Connects, and logs in. `options` are those of the login.
    pub(super) async fn open(
        address: &str,
        encryption: Option<&Encryption>,
        login: &Login,
        options: &'static str,
    ) -> Result<Connection, Failure> {
        let no_connection = |e: std::io::Error| match tls::mismatch(&e) {
            Some(reason) => Failure::tls(Error::TlsMismatch(reason)),
            None => Error::NoConnection(Error::external(e).into()).into(),
        };
        let stream = TcpStream::connect(address).await.map_err(no_connection)?;
        stream.set_nodelay(true).map_err(no_connection)?;
        let mut connection = match encryption {
            None => Connection::from_stream(stream).await?,
            Some(encryption) => {
                let stream = encryption.handshake(host_of(address), stream).await;
                Connection::from_stream(stream.map_err(no_connection)?).await?
            }
        };
        let password = login.password.as_ref().and_then(Secret::reveal);
        if login.username.is_some() || password.is_some() {
            let mut auth = cmd("AUTH");
            auth.arg(login.username.as_deref()).arg(password.unwrap_or_default());
            let response = connection.send(&auth).await;
            response.map_err(|e| match e.code() {
                // The default user has no password.
                Some("ERR") => login_refused(&e, options),
                _ => classify(&e, options),
            })?;
        }
        Ok(connection)
    }

    /// Whether a server answers without TLS. The answer may be an error.
    pub(super) async fn responds_without_tls(address: &str) -> bool {
        match Connection::open(address, None, &Login::default(), SERVER_LOGIN).await {
            Ok(mut connection) => {
                connection.send(&cmd("PING")).await.map_or_else(|e| e.code().is_some(), |_| true)
            }
            Err(_) => false,
        }
    }

    async fn from_stream<S>(stream: S) -> Result<Connection, Failure>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        // The callers set the time limits.
        let config =
            AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(None);
        let login = RedisConnectionInfo::default().set_skip_set_lib_name();
        let opened = MultiplexedConnection::new_with_config(&login, stream, config).await;
        let (requests, driver) =
            opened.map_err(|e| Error::NoConnection(Error::External(error_message(&e)).into()))?;
        Ok(Connection { requests, driver: runtime::spawn(driver) })
    }

    pub(super) async fn send(&mut self, command: &Cmd) -> Result<Value, RedisError> {
        self.requests.send_packed_command(command).await.and_then(Value::extract_error)
    }

    /// Sends a command that is not an operation of the drill. `options` are those of the login.
    pub(super) async fn query(
        &mut self,
        command: &Cmd,
        options: &'static str,
    ) -> Result<Value, Failure> {
        self.send(command).await.map_err(|e| classify(&e, options))
    }
}

/// Whether a server does not have a command, or does not allow it.
fn is_refusal(error: &RedisError) -> bool {
    match error.code() {
        Some("ERR") => error.detail().is_some_and(|text| text.contains("command")),
        code => code == Some("NOPERM"),
    }
}

fn classify(error: &RedisError, options: &'static str) -> Failure {
    if let Some(reason) = tls::mismatch(error) {
        return Failure::tls(Error::TlsMismatch(reason));
    }
    match error.code() {
        Some("WRONGPASS" | "NOAUTH") => login_refused(error, options),
        Some("NOPERM") => {
            Failure::settings(RedisClientError::PermissionDenied(error_message(error)))
        }
        // The client knows the nodes of a cluster, unless it lacks this permission.
        Some("MOVED") => {
            Failure::settings(RedisClientError::ClusterPermissionDenied(error_message(error)))
        }
        _ => Error::External(error_message(error)).into(),
    }
}

fn login_refused(error: &RedisError, options: &'static str) -> Failure {
    Failure::settings(RedisClientError::LoginRefused { message: error_message(error), options })
}

/// Returns the message of the server or of the operating system.
pub(super) fn error_message(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => format!("{code} {detail}"),
        _ => error.to_string(),
    }
}
