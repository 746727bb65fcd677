//! Logs in to a server over TCP, with or without TLS. It never uses a Unix socket, which would bypass the faults.

use mysql_common::auth::plugins::caching_sha2_password::scramble_sha256;
use mysql_common::auth::plugins::mysql_native_password::scramble_native;
use mysql_common::io::ParseBuf;
use tokio::net::TcpStream;

use super::Login;
use super::errors::setup_failure;
use super::protocol::{OK, Packets, Session, Transport, code, io_error, quote, text};
use super::status::{Role, is_on};
use crate::client::failure::Failure;
use crate::client::sql::{Connector, trust};
use crate::client::ssl_mode::{PlaintextAccess, SslMode};
use crate::client::tls_stream::Encryption;
use crate::error::{Error, MysqlError, SqlError};
use firedrill_core::secret::Secret;

/// CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_TRANSACTIONS, CLIENT_SECURE_CONNECTION and CLIENT_PLUGIN_AUTH.
const BASIC_CAPABILITIES: u32 = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x8_0000;
/// Without this capability, a compare-and-set that writes the old value again would seem to have failed.
const FOUND_ROWS: u32 = 0x2;
const SSL: u32 = 0x800;
const MAX_PACKET_SIZE: u32 = 1 << 30;
const UTF8MB4: u8 = 45;

const NATIVE: &str = "mysql_native_password";
const SHA2: &str = "caching_sha2_password";

/// The first bytes of the server's packets during a login.
const MORE_DATA: u8 = 0x01;
const SWITCH_PLUGIN: u8 = 0xfe;
/// The steps of `caching_sha2_password`.
const REQUEST_KEY: u8 = 2;
const PASSWORD_IS_CACHED: u8 = 3;
const PASSWORD_IS_NEEDED: u8 = 4;

const ER_BAD_DB_ERROR: u16 = 1049;
const ER_SECURE_TRANSPORT_REQUIRED: u16 = 3159;
/// Access denied (1045, 1698), host not allowed (1130), password expired (1820, 1862), account locked (3118, 4151).
const REFUSALS: [u16; 7] = [1045, 1698, 1130, 1820, 1862, 3118, 4151];

/// The accounts that can log in over TCP.
const MYSQL_ACCOUNTS: &str = "SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user \
    WHERE account_locked = 'N' AND plugin NOT IN ('auth_socket', 'mysql_no_login')";
const MARIADB_ACCOUNTS: &str = "SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) \
    FROM mysql.global_priv WHERE host != '' \
    AND IFNULL(JSON_VALUE(priv, '$.account_locked'), '0') IN ('0', 'false') \
    AND IFNULL(JSON_VALUE(priv, '$.plugin'), '') != 'unix_socket' \
    AND IFNULL(JSON_VALUE(priv, '$.authentication_string'), '') != 'invalid'";

/// How to log in to the servers.
#[derive(Debug)]
pub(super) struct Access {
    login: Login,
    encryption: Encryption,
    /// Whether clients choose between several servers.
    has_choice: bool,
}

/// The random bytes that a server mixes into the proof of the password.
type Nonce = [u8; 20];

/// The first packet of a server.
struct Greeting {
    supports_tls: bool,
    nonce: Nonce,
    plugin: String,
}

impl Greeting {
    fn parse(packet: &[u8]) -> Option<Greeting> {
        let mut rest = ParseBuf(packet.strip_prefix(&[10])?);
        rest.eat_null_str(); // the version
        // The session's ID, 8 bytes of the nonce, a filler, the capabilities, and further flags.
        let fixed = rest.checked_eat(31)?;
        let supports_tls = u32::from(u16::from_le_bytes([fixed[13], fixed[14]])) & SSL != 0;
        let more = rest.checked_eat(usize::from(fixed[20]).max(21) - 8)?;
        let nonce = [&fixed[4..12], &more[..12]].concat().try_into().ok()?;
        Some(Greeting { supports_tls, nonce, plugin: text(rest.eat_null_str()) })
    }
}

impl Connector for Access {
    type Session = Session;

    async fn connect(&self, host: &str, port: u16, writable: bool) -> Result<Session, Failure> {
        let mut session = self.open(host, port).await.map_err(login_failure)?;
        if writable {
            self.prepare_for_writes(&mut session).await?;
        }
        Ok(session)
    }
}

fn login_failure(error: Error) -> Failure {
    match (&error, code(&error)) {
        (Error::TlsMismatch(_) | Error::Sql(SqlError::TlsUnsupported), _) => Failure::tls(error),
        (Error::Mysql(MysqlError::UnsupportedPlugin(_) | MysqlError::NoPasswordEncryption), _) => {
            Failure::settings(error)
        }
        (_, Some(ER_SECURE_TRANSPORT_REQUIRED)) => Failure::tls(SqlError::TlsRequired),
        (_, Some(code)) if REFUSALS.contains(&code) => {
            Failure::settings(MysqlError::LoginRefused(error.to_string()))
        }
        _ => error.into(),
    }
}

/// Logs in, first without TLS if `tries_plaintext`. The server refuses clear text only after the login, and in some
/// cases as it refuses a wrong password. So a refusal counts only if the login works with TLS.
pub async fn log_in(
    login: Login,
    address: &str,
    tries_plaintext: bool,
) -> Result<PlaintextAccess, Error> {
    let (host, port) =
        crate::client::sql::host_and_port(address).ok_or(SqlError::InvalidAddress)?;
    let access = Access::new(login, false)?;
    if !tries_plaintext {
        return access.open(host, port).await.map(|_| PlaintextAccess::ClosedToUser);
    }
    let Err(refusal) = access.attempt(host, port, false).await else {
        return Ok(PlaintextAccess::Open);
    };
    let is_of_server = code(&refusal) == Some(ER_SECURE_TRANSPORT_REQUIRED);
    if !is_of_server && !code(&refusal).is_some_and(|code| REFUSALS.contains(&code)) {
        return Err(refusal);
    }
    let mut session = access.attempt(host, port, true).await?;
    if is_of_server {
        return Ok(PlaintextAccess::Closed);
    }
    // Queries would return the rules of the server behind the proxy.
    if refusal.to_string().contains("ProxySQL") {
        return Ok(PlaintextAccess::ClosedToUser);
    }
    Ok(read_accounts(&mut session).await.unwrap_or(PlaintextAccess::ClosedToUser))
}

/// Looks for an account that needs no TLS. Those of the server's own host count only if this client is on it.
async fn read_accounts(session: &mut Session) -> Result<PlaintextAccess, Error> {
    // Older versions of MariaDB have no error of their own for this setting.
    let setting = session.query("SHOW VARIABLES LIKE 'require_secure_transport'").await?.rows;
    if setting.iter().any(|row| row.last().is_some_and(|value| is_on(value))) {
        return Ok(PlaintextAccess::Closed);
    }
    let filter = "AND (host NOT IN ('localhost', '127.0.0.1', '::1', @@hostname) \
        OR host = SUBSTRING_INDEX(USER(), '@', -1))";
    let accounts = match session.query(&format!("{MYSQL_ACCOUNTS} {filter}")).await {
        Ok(accounts) => accounts,
        Err(_) => session.query(&format!("{MARIADB_ACCOUNTS} {filter}")).await?,
    };
    for account in accounts.rows.iter().flatten() {
        // This shows the rule in effect, unlike the tables.
        let created = session.query(&format!("SHOW CREATE USER {account}")).await?;
        if created
            .value()
            .is_none_or(|text| !text.contains(" REQUIRE ") || text.contains(" REQUIRE NONE"))
        {
            return Ok(PlaintextAccess::OpenToOthers(format!(
                "the account {account} lacks `REQUIRE SSL`"
            )));
        }
    }
    Ok(PlaintextAccess::Closed)
}

impl Access {
    /// Reads the files of the TLS options.
    pub(super) fn new(login: Login, has_choice: bool) -> Result<Access, Error> {
        let encryption = Encryption::new(&login.tls, trust(login.sslmode, &login.tls))?;
        Ok(Access { login, encryption, has_choice })
    }

    async fn prepare_for_writes(&self, session: &mut Session) -> Result<(), Failure> {
        // A proxy that sends reads to replicas sends transactions to the primary.
        session.query("START TRANSACTION").await?;
        let role = Role::read(session).await?;
        role.check_writable(self.has_choice)?;
        session.is_galera = role.galera.is_some();
        session.query("ROLLBACK AND NO CHAIN").await?;
        if !role.is_autocommit() {
            session.query("SET autocommit = 1").await?;
        }
        // Replication filters such as `binlog-do-db` look at the session's database. `prepare` creates a missing one.
        match session.query(&format!("USE {}", quote(&self.login.database))).await {
            Err(error) if code(&error) != Some(ER_BAD_DB_ERROR) => Err(setup_failure(error)),
            _ => Ok(()),
        }
    }

    async fn open(&self, host: &str, port: u16) -> Result<Session, Error> {
        let mode = self.login.sslmode;
        let wants_tls = !matches!(mode, SslMode::Disable | SslMode::Allow);
        let is_refusal = |code| code == ER_SECURE_TRANSPORT_REQUIRED || REFUSALS.contains(&code);
        match self.attempt(host, port, wants_tls).await {
            Err(error) if mode == SslMode::Allow && code(&error).is_some_and(is_refusal) => {
                self.attempt(host, port, true).await
            }
            result => result,
        }
    }

    async fn attempt(&self, host: &str, port: u16, wants_tls: bool) -> Result<Session, Error> {
        let stream = TcpStream::connect((host, port)).await.map_err(io_error)?;
        stream.set_nodelay(true).map_err(io_error)?;
        let mut plain = Packets { stream, sequence: 0 };
        let greeting = Greeting::parse(&plain.read().await?).ok_or(MysqlError::InvalidPacket)?;
        let uses_tls = wants_tls && greeting.supports_tls;
        let is_optional = matches!(self.login.sslmode, SslMode::Allow | SslMode::Prefer);
        if wants_tls && !uses_tls && !is_optional {
            return Err(SqlError::TlsUnsupported.into());
        }
        if uses_tls {
            plain.write(&response_header(true)).await?;
        }
        let Packets { stream, sequence } = plain;
        let stream: Box<dyn Transport> = if uses_tls {
            Box::new(self.encryption.handshake(host, stream).await.map_err(io_error)?)
        } else {
            Box::new(stream)
        };
        let mut packets = Packets { stream, sequence };
        self.authenticate(&mut packets, greeting, uses_tls).await?;
        Ok(Session::new(packets.stream))
    }

    async fn authenticate(
        &self,
        packets: &mut Packets<Box<dyn Transport>>,
        greeting: Greeting,
        uses_tls: bool,
    ) -> Result<(), Error> {
        let password = self.login.password.as_ref().and_then(Secret::reveal).unwrap_or_default();
        let password = password.as_bytes();
        let mut nonce = greeting.nonce;
        let plugin = if greeting.plugin == SHA2 { SHA2 } else { NATIVE };
        let proof = scramble(plugin, &nonce, password)?;
        let user = self.login.user.as_bytes();
        let plugin = plugin.as_bytes();
        let length = proof.len();
        let fields = [user, &[0, length as u8], &proof, plugin, &[0]].concat();
        packets.write(&[response_header(uses_tls), fields].concat()).await?;
        let terminated = [password, &[0]].concat();
        loop {
            let response = match packets.read().await?.as_slice() {
                [OK, ..] => return Ok(()),
                [SWITCH_PLUGIN, rest @ ..] => {
                    let mut rest = ParseBuf(rest);
                    let plugin = text(rest.eat_null_str());
                    // Other plugins send a shorter nonce, or none.
                    nonce = rest.0.first_chunk().copied().unwrap_or_default();
                    scramble(&plugin, &nonce, password)?
                }
                [MORE_DATA, PASSWORD_IS_CACHED] => continue,
                [MORE_DATA, PASSWORD_IS_NEEDED] if uses_tls => terminated.clone(),
                [MORE_DATA, PASSWORD_IS_NEEDED] => vec![REQUEST_KEY],
                [MORE_DATA, key @ ..] => encrypt(&terminated, &nonce, key)?,
                _ => return Err(MysqlError::InvalidPacket.into()),
            };
            packets.write(&response).await?;
        }
    }
}

/// The start of the client's first packet. Sent alone, it asks for TLS.
fn response_header(uses_tls: bool) -> Vec<u8> {
    let capabilities = BASIC_CAPABILITIES | FOUND_ROWS | if uses_tls { SSL } else { 0 };
    [&capabilities.to_le_bytes()[..], &MAX_PACKET_SIZE.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat()
}

/// Returns the proof that the client knows the password. It is empty if the password is.
fn scramble(plugin: &str, nonce: &Nonce, password: &[u8]) -> Result<Vec<u8>, MysqlError> {
    match plugin {
        NATIVE => Ok(scramble_native(nonce, password).map(Vec::from).unwrap_or_default()),
        SHA2 => Ok(scramble_sha256(nonce, password).map(Vec::from).unwrap_or_default()),
        other => Err(MysqlError::UnsupportedPlugin(other.into())),
    }
}

/// Encrypts the password with the server's public key, for a login without TLS.
fn encrypt(password: &[u8], nonce: &Nonce, key: &[u8]) -> Result<Vec<u8>, MysqlError> {
    let masked: Vec<u8> = password.iter().zip(nonce.iter().cycle()).map(|(a, b)| a ^ b).collect();
    mysql_common::crypto::encrypt(&masked, key).map_err(|_| MysqlError::NoPasswordEncryption)
}
