//! Logs in to a server, with or without TLS, as libpq's `sslmode` says. A login over TLS is bound to the server's
//! certificate (SCRAM-SHA-256-PLUS).

use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_postgres::config::{self, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_postgres::{Config, NoTls};
use tokio_rustls::client::TlsStream as Stream;

use super::Login;
use super::connection::{Session, error_message};
use crate::client::failure::Failure;
use crate::client::sql::{Connector, trust};
use crate::client::ssl_mode::SslMode;
use crate::client::tls;
use crate::client::tls_stream::Encryption;
use crate::error::{Error, PostgresError, SqlError};
use firedrill_core::secret::Secret;

/// How to log in to the servers.
#[derive(Debug)]
pub(super) struct Access {
    login: Config,
    mode: SslMode,
    encryption: Encryption,
    /// The message with which a server has refused this login the state of its log.
    pub log_refusal: OnceLock<String>,
    /// The same for its role.
    pub role_refusal: OnceLock<String>,
}

/// Whether a connection uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TlsUse {
    Never,
    IfSupported,
    Always,
}

/// Why there is no session.
#[derive(Debug)]
enum SessionError {
    /// There is no connection, or the server is not ready.
    Connection(Error),
    /// The TLS options do not fit the server.
    Tls(Error),
    /// The server does not accept this user, password, database or client address, possibly only with or without TLS.
    Login(SqlState, String),
}

impl SessionError {
    fn io(error: io::Error) -> SessionError {
        match tls::mismatch(&error) {
            Some(reason) => SessionError::Tls(Error::TlsMismatch(reason)),
            None => SessionError::Connection(Error::external(error)),
        }
    }

    fn login(error: &tokio_postgres::Error) -> SessionError {
        if let Some(reason) = tls::mismatch(error) {
            return SessionError::Tls(Error::TlsMismatch(reason));
        }
        let is_refusal = |code: &&SqlState| code.code().starts_with("28") || code.code() == "3D000";
        match error.code().filter(is_refusal) {
            Some(code) => SessionError::Login(code.clone(), error_message(error)),
            None => SessionError::Connection(Error::External(error_message(error))),
        }
    }

    fn into_failure(self) -> Failure {
        match self {
            SessionError::Connection(error) => error.into(),
            SessionError::Tls(error) => Failure::tls(error),
            SessionError::Login(_, message) => {
                Failure::settings(PostgresError::LoginRefused(message))
            }
        }
    }
}

impl Connector for Access {
    type Session = Session;

    async fn connect(&self, host: &str, port: u16, writable: bool) -> Result<Session, Failure> {
        let session = self.open(host, port).await.map_err(SessionError::into_failure)?;
        if writable
            && session.is_read_only().await.map_err(|e| Error::External(error_message(&e)))?
        {
            return Err(SqlError::ReadOnly.into());
        }
        Ok(session)
    }

    async fn explain(&self, host: &str, port: u16) -> Option<Failure> {
        self.needs_tls(host, port).await.then(|| Failure::tls(SqlError::TlsRequired))
    }
}

impl Access {
    /// Reads the files of the TLS options.
    pub(super) fn new(options: &Login) -> Result<Access, Error> {
        let mut login = Config::new();
        let mode = options.sslmode;
        let tls = &options.tls;
        login.user(&options.user).dbname(&options.database).application_name("firedrill");
        // Without a password, the crate does not report that the server demands one.
        login.password(options.password.as_ref().and_then(Secret::reveal).unwrap_or_default());
        // `open` negotiates TLS itself, because the crate's errors do not say that a server has none.
        login.ssl_negotiation(SslNegotiation::Direct);
        Ok(Access {
            login,
            mode,
            encryption: Encryption::new(tls, trust(mode, tls))?,
            log_refusal: OnceLock::new(),
            role_refusal: OnceLock::new(),
        })
    }

    /// Whether a server accepts a login of another user.
    pub(super) async fn accepts(
        &self,
        host: &str,
        port: u16,
        user: &str,
        password: &str,
    ) -> Result<bool, Error> {
        let mut other = Access {
            login: self.login.clone(),
            mode: self.mode,
            encryption: self.encryption.clone(),
            log_refusal: OnceLock::new(),
            role_refusal: OnceLock::new(),
        };
        other.login.user(user).password(password);
        match other.open(host, port).await {
            Ok(_) => Ok(true),
            Err(SessionError::Login(code, _)) if code.code().starts_with("28") => Ok(false),
            Err(error) => Err(error.into_failure().error),
        }
    }

    /// Opens a session.
    async fn open(&self, host: &str, port: u16) -> Result<Session, SessionError> {
        let (first, second) = match self.mode {
            SslMode::Disable => (TlsUse::Never, None),
            SslMode::Allow => (TlsUse::Never, Some(TlsUse::Always)),
            SslMode::Prefer => (TlsUse::IfSupported, Some(TlsUse::Never)),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => (TlsUse::Always, None),
        };
        let refusal = match (self.attempt(host, port, first).await, second) {
            (Err(refusal @ (SessionError::Login(..) | SessionError::Tls(_))), Some(_)) => refusal,
            (result, _) => return result,
        };
        let retried = self.attempt(host, port, second.unwrap_or(first)).await;
        retried.map_err(|retried| match (&refusal, &retried) {
            // A wrong password says more than a missing entry in pg_hba.conf.
            (SessionError::Login(code, _), _) if *code == SqlState::INVALID_PASSWORD => refusal,
            (_, SessionError::Login(code, _)) if *code == SqlState::INVALID_PASSWORD => retried,
            _ if first == TlsUse::Never => retried,
            _ => refusal,
        })
    }

    /// Whether the server refused a login only because it was not encrypted.
    async fn needs_tls(&self, host: &str, port: u16) -> bool {
        let is_missing = |refusal: &SessionError| {
            matches!(refusal, SessionError::Login(code, _)
            if *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        };
        self.mode == SslMode::Disable
            && self.attempt(host, port, TlsUse::Never).await.is_err_and(|e| is_missing(&e))
            && match self.attempt(host, port, TlsUse::Always).await {
                Ok(_) => true,
                Err(refusal) => matches!(refusal, SessionError::Login(..)) && !is_missing(&refusal),
            }
    }

    async fn attempt(&self, host: &str, port: u16, tls: TlsUse) -> Result<Session, SessionError> {
        let mut stream = TcpStream::connect((host, port)).await.map_err(SessionError::io)?;
        stream.set_nodelay(true).map_err(SessionError::io)?;
        let mut login = self.login.clone();
        if tls != TlsUse::Never && supports_tls(&mut stream).await? {
            let stream = self.encryption.handshake(host, stream).await.map_err(SessionError::io)?;
            login.ssl_mode(config::SslMode::Require);
            let connected = login.connect_raw(Encrypted(stream), Established).await;
            let (client, connection) = connected.map_err(|e| SessionError::login(&e))?;
            return Ok(Session::new(client, connection));
        }
        if tls == TlsUse::Always {
            return Err(SessionError::Tls(SqlError::TlsUnsupported.into()));
        }
        login.ssl_mode(config::SslMode::Disable);
        let connected = login.connect_raw(stream, NoTls).await;
        let (client, connection) = connected.map_err(|e| SessionError::login(&e))?;
        Ok(Session::new(client, connection))
    }
}

/// Sends an SSLRequest (PostgreSQL, "SSL Session Encryption"). If the answer is no, the connection can be used without
/// TLS.
async fn supports_tls(stream: &mut TcpStream) -> Result<bool, SessionError> {
    stream.write_all(&[0, 0, 0, 8, 4, 210, 22, 47]).await.map_err(SessionError::io)?;
    match stream.read_u8().await.map_err(SessionError::io)? {
        b'S' => Ok(true),
        b'N' => Ok(false),
        _ => Err(SessionError::Connection(PostgresError::TlsNotReady.into())),
    }
}

/// A connection after the TLS handshake.
struct Encrypted(Stream<TcpStream>);

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

impl TlsStream for Encrypted {
    fn channel_binding(&self) -> ChannelBinding {
        let certificate = self.0.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let digest = certificate.and_then(|certificate| end_point_digest(certificate));
        digest.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

/// The crate expects to perform the handshake itself.
struct Established;

impl TlsConnect<Encrypted> for Established {
    type Stream = Encrypted;
    type Error = io::Error;
    type Future = Ready<io::Result<Encrypted>>;

    fn connect(self, stream: Encrypted) -> Self::Future {
        ready(Ok(stream))
    }
}

/// Returns the digest of a certificate with the hash function of its signature, or SHA-256 instead of MD5 and SHA-1
/// (RFC 5929, section 4.1). `None`: the signature has no single hash function, as with Ed25519.
fn end_point_digest(certificate: &[u8]) -> Option<Vec<u8>> {
    // Certificate ::= SEQUENCE { tbsCertificate, signatureAlgorithm SEQUENCE { OBJECT IDENTIFIER, ... }, ... }
    let (content, _) = split_der_element(certificate)?;
    let (_, rest) = split_der_element(content)?;
    let (algorithm, _) = split_der_element(rest)?;
    match split_der_element(algorithm)?.0 {
        // RSA: 1.2.840.113549.1.1.x
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, hash] => match hash {
            4 | 5 | 11 => Some(Sha256::digest(certificate).to_vec()),
            12 => Some(Sha384::digest(certificate).to_vec()),
            13 => Some(Sha512::digest(certificate).to_vec()),
            _ => None,
        },
        // ECDSA with SHA-1: 1.2.840.10045.4.1, with SHA-2: 1.2.840.10045.4.3.x
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1] => Some(Sha256::digest(certificate).to_vec()),
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, hash] => match hash {
            2 => Some(Sha256::digest(certificate).to_vec()),
            3 => Some(Sha384::digest(certificate).to_vec()),
            4 => Some(Sha512::digest(certificate).to_vec()),
            _ => None,
        },
        _ => None,
    }
}

/// Splits DER into the content of the first element and the rest.
fn split_der_element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&[_, short], rest) = der.split_first_chunk::<2>()?;
    let (length, rest) = match usize::from(short) {
        length @ 0..0x80 => (length, rest),
        long => {
            let (bytes, rest) = rest.split_at_checked(long - 0x80)?;
            let mut bytes = bytes.iter();
            let length = bytes
                .try_fold(0usize, |sum, byte| Some(sum.checked_mul(256)? + usize::from(*byte)))?;
            (length, rest)
        }
    };
    rest.split_at_checked(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sequence(content: &[u8]) -> Vec<u8> {
        let length = u16::try_from(content.len()).unwrap().to_be_bytes();
        [&[0x30, 0x82], &length[..], content].concat()
    }

    /// A certificate up to its signature algorithm, with this object identifier.
    fn signed_with(algorithm: &[u8]) -> Vec<u8> {
        let length = u8::try_from(algorithm.len()).unwrap();
        let algorithm = sequence(&[&[6, length], algorithm].concat());
        sequence(&[sequence(&[7; 300]), algorithm].concat())
    }

    #[test]
    fn digest_uses_the_hash_function_of_the_signature() {
        let [sha1, sha512] = [5, 13].map(|hash| {
            signed_with(&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, hash]) // RSA
        });
        assert_eq!(end_point_digest(&sha1), Some(Sha256::digest(&sha1).to_vec()));
        assert_eq!(end_point_digest(&sha512), Some(Sha512::digest(&sha512).to_vec()));
        let ecdsa = signed_with(&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3]);
        assert_eq!(end_point_digest(&ecdsa), Some(Sha384::digest(&ecdsa).to_vec()));
        assert_eq!(end_point_digest(&signed_with(&[0x2b, 0x65, 0x70])), None, "Ed25519");
        assert_eq!(end_point_digest(&ecdsa[..200]), None);
    }
}
