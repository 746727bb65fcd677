//! Probes whether nodes require TLS, in a current version and with a valid certificate.
//!
//! A node that is down accepts no clear text. But only an active fault excuses its silence, and only after it has been
//! seen to meet the requirements.

mod wire;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig};

use crate::error::{Error, TlsFlaw};
use crate::{Probe, Reading};
use firedrill_check::history::SampleValue;
use firedrill_check::inventory::{AddressBook, NodeId};

pub use rustls::client::Resumption;

/// The pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// Whether the server at an address accepts a login without TLS. `Err`: why that is unknown.
pub type Login = Box<dyn Fn(String) -> BoxFuture<'static, Result<bool, String>> + Send + Sync>;

/// How TLS begins on a connection.
pub enum Protocol {
    /// At once.
    Direct,
    /// After PostgreSQL's negotiation. Its rules depend on the user and the database.
    Postgres(String, String),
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
    /// How long certificates must still be valid.
    pub valid_for: Duration,
    /// Whether clients without TLS must be refused.
    pub refuses_plaintext: bool,
    /// The time limit of each connection.
    pub timeout: Duration,
}

/// The encryption of nodes.
pub struct Encryption {
    options: Options,
    verified: Mutex<BTreeSet<NodeId>>,
    active_faults: AtomicU32,
}

impl std::fmt::Debug for Encryption {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_list().entries(&self.options.nodes).finish()
    }
}

/// Sends a request, and returns the first bytes of the answer.
async fn exchange(stream: &mut TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut answer = Vec::with_capacity(1024);
    stream.write_all(request).await?;
    stream.read_buf(&mut answer).await?;
    Ok(answer)
}

impl Options {
    async fn in_time<T>(
        &self,
        attempt: impl Future<Output = Result<T, TlsFlaw>>,
    ) -> Result<T, TlsFlaw> {
        timeout(self.timeout, attempt).await.unwrap_or(Err(TlsFlaw::Timeout))
    }

    /// Opens a connection on which the handshake comes next.
    async fn negotiate(&self, address: &str) -> Result<TcpStream, TlsFlaw> {
        let mut stream = TcpStream::connect(address).await?;
        match &self.protocol {
            Protocol::Direct => {}
            Protocol::Postgres(..) => {
                match exchange(&mut stream, &wire::POSTGRES_REQUEST).await?.first() {
                    Some(b'S') => {}
                    Some(b'N') => return Err(TlsFlaw::NotOffered),
                    _ => return Err(TlsFlaw::UnexpectedAnswer),
                }
            }
            Protocol::Mysql(_) => {
                let greeting = exchange(&mut stream, &[]).await?;
                if greeting.get(4) != Some(&10) {
                    return Err(TlsFlaw::UnexpectedAnswer);
                }
                stream
                    .write_all(&wire::mysql_request(&greeting).ok_or(TlsFlaw::NotOffered)?)
                    .await?;
            }
        }
        Ok(stream)
    }

    async fn test_certificate(&self, address: &str) -> Result<(), TlsFlaw> {
        let host =
            address.rsplit_once(':').map_or(address, |(host, _)| host.trim_matches(['[', ']']));
        let name = ServerName::try_from(self.server_name.as_deref().unwrap_or(host).to_string());
        let name = name.map_err(io::Error::other)?;
        let stream =
            TlsConnector::from(self.config.clone()).connect(name, self.negotiate(address).await?);
        let stream = stream.await.map_err(|error| match firedrill_http::tls::find(&error) {
            Some(rustls::Error::InvalidMessage(_)) => TlsFlaw::NotOffered,
            Some(cause @ rustls::Error::InvalidCertificate(_)) => {
                TlsFlaw::Certificate(cause.to_string())
            }
            Some(cause) => TlsFlaw::Handshake(cause.to_string()),
            None => error.into(),
        })?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let end =
            certificate.and_then(|der| wire::expires_at(der)).ok_or(TlsFlaw::UnexpectedAnswer)?;
        let left = end.as_second() - jiff::Timestamp::now().as_second();
        if left < self.valid_for.as_secs().cast_signed() {
            Err(TlsFlaw::Expires(end))
        } else {
            Ok(())
        }
    }

    async fn test_old_versions(&self, address: &str) -> Result<(), TlsFlaw> {
        let hello =
            wire::client_hello(2 + u8::from(self.needs_version_13), self.server_name.as_deref());
        let mut stream = self.negotiate(address).await?;
        let mut answer = exchange(&mut stream, &hello).await.unwrap_or_default();
        while answer.first() == Some(&22)
            && answer.len() < 11
            && stream.read_buf(&mut answer).await? > 0
        {}
        wire::agreed_version(&answer).map_or(Ok(()), |version| Err(TlsFlaw::OldVersion(version)))
    }

    async fn test_plaintext(&self, address: &str) -> Result<(), TlsFlaw> {
        let is_accepted = match &self.protocol {
            _ if !self.refuses_plaintext => false,
            Protocol::Direct => {
                let mut stream = TcpStream::connect(address).await?;
                let answer =
                    exchange(&mut stream, b"GET / HTTP/1.0\r\n\r\n").await.unwrap_or_default();
                // Servers close the connection, send an alert, or say over HTTP that they need TLS.
                let status = answer.get(8..13).filter(|_| answer.starts_with(b"HTTP/"));
                !matches!(
                    (answer.first(), status),
                    (None | Some(21), _) | (_, Some(b" 400 " | b" 426 "))
                )
            }
            Protocol::Postgres(user, database) => {
                let log_in = |replicates| async move {
                    let login = wire::postgres_login(user, database, replicates);
                    exchange(&mut TcpStream::connect(address).await?, &login).await
                };
                let answer = log_in(false).await?;
                let text = String::from_utf8_lossy(&answer);
                match answer.first() {
                    Some(b'R') => true,
                    Some(b'E') if text.contains("\0C28000\0") || text.contains("SSL required") => {
                        // Replication has its own rules.
                        if log_in(true).await?.starts_with(b"R") {
                            return Err(TlsFlaw::PlainReplication);
                        }
                        false
                    }
                    _ => return Err(TlsFlaw::UnexpectedAnswer),
                }
            }
            Protocol::Mysql(Some(login)) => {
                login(address.into()).await.map_err(io::Error::other)?
            }
            Protocol::Mysql(None) => return Err(TlsFlaw::UnexpectedAnswer),
        };
        if is_accepted { Err(TlsFlaw::Plaintext) } else { Ok(()) }
    }

    /// Returns a violation if there is one, and otherwise what is unknown.
    async fn test(&self, node: &NodeId) -> Result<(), TlsFlaw> {
        let address = &self.book.endpoint(node, "client").ok_or(TlsFlaw::NoAddress)?;
        let (plaintext, versions, certificate) = tokio::join!(
            self.in_time(self.test_plaintext(address)),
            self.in_time(self.test_old_versions(address)),
            self.in_time(self.test_certificate(address)),
        );
        let flaws = [certificate, versions, plaintext].into_iter().filter_map(Result::err);
        flaws.min_by_key(|flaw| !flaw.is_violation()).map_or(Ok(()), Err)
    }
}

impl Encryption {
    /// Creates a probe.
    pub fn new(options: Options) -> Encryption {
        Encryption { options, verified: Mutex::default(), active_faults: AtomicU32::new(0) }
    }
}

impl Probe for Encryption {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let (nodes, is_faulted) =
                (&self.options.nodes, || self.active_faults.load(Ordering::Relaxed) > 0);
            let was_faulted = is_faulted();
            let deadline = Instant::now() + self.options.timeout;
            // A node may accept connections shortly before it answers.
            let test = async |node| loop {
                match self.options.test(node).await {
                    Err(flaw)
                        if !flaw.is_violation() && !is_faulted() && Instant::now() < deadline =>
                    {
                        sleep(PAUSE).await
                    }
                    result => return result,
                }
            };
            let results = join_all(nodes.iter().map(test)).await;
            let (mut verified, mut value) = (self.verified.lock(), SampleValue::Holds);
            for (node, result) in nodes.iter().zip(results) {
                match result {
                    Ok(()) => _ = verified.insert(node.clone()),
                    Err(flaw) if flaw.is_violation() => {
                        return Ok(SampleValue::Fails(format!("{node} {flaw}")).into());
                    }
                    Err(TlsFlaw::Handshake(why)) => {
                        value = SampleValue::Unknown(format!("{node} {}", TlsFlaw::Handshake(why)))
                    }
                    Err(_) if verified.contains(node) && (was_faulted || is_faulted()) => {}
                    Err(flaw) => value = SampleValue::Unknown(format!("{node} {flaw}")),
                }
            }
            Ok(value.into())
        })
    }

    fn mark_fault(&self, is_active: bool) {
        self.active_faults.fetch_add(if is_active { 1 } else { u32::MAX }, Ordering::Relaxed);
    }
}
