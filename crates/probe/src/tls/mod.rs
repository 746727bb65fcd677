//! Probes whether nodes require TLS, in a current version and with a valid certificate.
//!
//! A node that is down accepts no clear text. But only an active fault excuses its silence, and only after it has been
//! seen to meet the requirements.
//!
//! Invariant: the probe does not make MySQL block its address (see [`mysql`]). The test of old versions cannot complete
//! its handshake, so a login follows and resets the server's count. Without a login, that test runs once, and again
//! after each heal. After `BROKEN_HANDSHAKES_MAX` without a reset, the probe leaves the node alone.

mod wire;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig};

use crate::error::{Error, TlsFlaw};
use crate::{Probe, Reading};
use firedrill_agent::mysql;
use firedrill_core::runtime;
use firedrill_record::history::SampleValue;
use firedrill_record::inventory::{AddressBook, NodeId};

pub use rustls::client::Resumption;

/// The pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(200);
/// Well below MySQL's default of 100, because others at this address may add to the count.
const BROKEN_HANDSHAKES_MAX: i32 = 20;

/// Logs in at an address, first without TLS if the flag is set. Returns whether the server accepted that attempt.
/// `Err`: why no login succeeded.
pub type Login =
    Box<dyn Fn(String, bool) -> BoxFuture<'static, Result<bool, String>> + Send + Sync>;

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
    /// In the order of `options.nodes`.
    states: Vec<Arc<NodeState>>,
    active_faults: AtomicU32,
}

#[derive(Default)]
struct NodeState {
    /// Whether it has met the requirements.
    is_verified: AtomicBool,
    /// MySQL's greetings since the last login, without those whose handshake was completed.
    broken_handshakes: AtomicI32,
    /// Whether it has refused old versions since the last heal.
    refuses_old_versions: AtomicBool,
}

/// The tests of one node in one sample.
struct NodeTest<'a> {
    options: &'a Options,
    state: &'a Arc<NodeState>,
    address: &'a str,
}

impl std::fmt::Debug for Encryption {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_list().entries(&self.options.nodes).finish()
    }
}

/// Reads MySQL's greeting. If the caller has given up by the time it arrives, completes the handshake.
async fn await_greeting(mut stream: TcpStream) -> Result<(TcpStream, Vec<u8>), TlsFlaw> {
    let (sender, receiver) = oneshot::channel();
    runtime::spawn(timeout(mysql::RESUME_TIMEOUT, async {
        let greeting = mysql::read_greeting(&mut stream).await;
        if let Err(Ok((stream, greeting))) = sender.send(greeting.map(|bytes| (stream, bytes)))
            && mysql::is_greeting(&greeting)
        {
            let _ = mysql::complete_handshake(stream, false).await;
        }
    }));
    receiver.await.ok().and_then(Result::ok).ok_or(TlsFlaw::UnexpectedAnswer)
}

impl NodeTest<'_> {
    async fn in_time<T>(
        &self,
        attempt: impl Future<Output = Result<T, TlsFlaw>>,
    ) -> Result<T, TlsFlaw> {
        timeout(self.options.timeout, attempt).await.unwrap_or(Err(TlsFlaw::Timeout))
    }

    /// Sends a request, and returns the first bytes of the answer.
    async fn exchange(&self, stream: &mut TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
        let mut answer = Vec::with_capacity(1024);
        stream.write_all(request).await?;
        stream.read_buf(&mut answer).await?;
        if mysql::is_greeting(&answer) {
            // The scenario names the wrong protocol. The test of the certificate breaks off, too, and cannot see this.
            self.state.broken_handshakes.fetch_add(2, Relaxed);
        }
        Ok(answer)
    }

    /// Opens a connection on which the handshake comes next.
    async fn negotiate(&self) -> Result<TcpStream, TlsFlaw> {
        let mut stream = TcpStream::connect(self.address).await?;
        match &self.options.protocol {
            Protocol::Direct => Ok(stream),
            Protocol::Postgres(..) => {
                match self.exchange(&mut stream, &wire::POSTGRES_REQUEST).await?.first() {
                    Some(b'S') => Ok(stream),
                    Some(b'N') => Err(TlsFlaw::NotOffered),
                    _ => Err(TlsFlaw::UnexpectedAnswer),
                }
            }
            Protocol::Mysql(_) => {
                let (mut stream, greeting) = await_greeting(stream).await?;
                if greeting.get(4) != Some(&10) {
                    return Err(TlsFlaw::UnexpectedAnswer);
                }
                self.state.broken_handshakes.fetch_add(1, Relaxed);
                if !wire::mysql_offers_tls(&greeting) {
                    return Err(TlsFlaw::NotOffered);
                }
                stream.write_all(&mysql::tls_request()).await?;
                Ok(stream)
            }
        }
    }

    /// Returns whether MySQL accepts the login without TLS. The login continues if the caller gives up.
    async fn log_in(&self, login: &Login) -> Result<bool, TlsFlaw> {
        let (state, attempt) =
            (self.state.clone(), login(self.address.into(), self.options.refuses_plaintext));
        let attempt = runtime::spawn(timeout(mysql::RESUME_TIMEOUT, async move {
            attempt.await.inspect(|_| state.broken_handshakes.store(0, Relaxed))
        }));
        let result = attempt.await.map_err(io::Error::other)?.map_err(|_| TlsFlaw::Timeout)?;
        Ok(result.map_err(io::Error::other)?)
    }

    async fn test_certificate(&self) -> Result<(), TlsFlaw> {
        let address = self.address;
        let host =
            address.rsplit_once(':').map_or(address, |(host, _)| host.trim_matches(['[', ']']));
        let name =
            ServerName::try_from(self.options.server_name.as_deref().unwrap_or(host).to_string());
        let name = name.map_err(io::Error::other)?;
        let stream =
            TlsConnector::from(self.options.config.clone()).connect(name, self.negotiate().await?);
        let stream = stream.await.map_err(|error| match firedrill_http::tls::find(&error) {
            Some(rustls::Error::InvalidMessage(_)) => TlsFlaw::NotOffered,
            Some(cause @ rustls::Error::InvalidCertificate(_)) => {
                TlsFlaw::Certificate(cause.to_string())
            }
            Some(cause) => TlsFlaw::Handshake(cause.to_string()),
            None => error.into(),
        })?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let end = certificate.and_then(|der| wire::expires_at(der));
        if let Protocol::Mysql(None) = self.options.protocol
            && mysql::complete_handshake(stream, true).await.is_ok()
        {
            self.state.broken_handshakes.fetch_sub(1, Relaxed);
        }
        let end = end.ok_or(TlsFlaw::UnexpectedAnswer)?;
        let left = end.as_second() - jiff::Timestamp::now().as_second();
        if left < self.options.valid_for.as_secs().cast_signed() {
            Err(TlsFlaw::Expires(end))
        } else {
            Ok(())
        }
    }

    async fn test_old_versions(&self) -> Result<(), TlsFlaw> {
        let hello = wire::client_hello(
            2 + u8::from(self.options.needs_version_13),
            self.options.server_name.as_deref(),
        );
        let mut stream = self.negotiate().await?;
        let mut answer = self.exchange(&mut stream, &hello).await.unwrap_or_default();
        while answer.first() == Some(&22)
            && answer.len() < 11
            && stream.read_buf(&mut answer).await? > 0
        {}
        wire::agreed_version(&answer).map_or(Ok(()), |version| Err(TlsFlaw::OldVersion(version)))
    }

    async fn test_plaintext(&self) -> Result<(), TlsFlaw> {
        let is_accepted = match &self.options.protocol {
            _ if !self.options.refuses_plaintext => false,
            Protocol::Direct => {
                let mut stream = TcpStream::connect(self.address).await?;
                let answer =
                    self.exchange(&mut stream, b"GET / HTTP/1.0\r\n\r\n").await.unwrap_or_default();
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
                    self.exchange(&mut TcpStream::connect(self.address).await?, &login).await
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
            Protocol::Mysql(Some(login)) => self.log_in(login).await?,
            Protocol::Mysql(None) => return Err(TlsFlaw::UnexpectedAnswer),
        };
        if is_accepted { Err(TlsFlaw::Plaintext) } else { Ok(()) }
    }

    /// Like [`NodeTest::test_old_versions`], but without a login for MySQL only once between two heals.
    async fn test_old_versions_if_due(&self) -> Result<(), TlsFlaw> {
        // Set before the test, so that a heal during the test clears it.
        let has_passed = self.state.refuses_old_versions.swap(true, Relaxed);
        if has_passed && matches!(self.options.protocol, Protocol::Mysql(None)) {
            return Ok(());
        }
        let result = self.in_time(self.test_old_versions()).await;
        result.inspect_err(|_| self.state.refuses_old_versions.store(false, Relaxed))
    }

    /// Returns a violation if there is one, and otherwise what is unknown.
    async fn run(&self) -> Result<(), TlsFlaw> {
        let broken_before = self.state.broken_handshakes.load(Relaxed);
        if broken_before >= BROKEN_HANDSHAKES_MAX {
            return Err(TlsFlaw::HandshakeLimit);
        }
        let has_greeted = || self.state.broken_handshakes.load(Relaxed) != broken_before;
        let handshakes =
            join(self.in_time(self.test_certificate()), self.test_old_versions_if_due());
        let plaintext = self.in_time(self.test_plaintext());
        let ((certificate, versions), plaintext) = match &self.options.protocol {
            // The login comes last, to reset the count.
            Protocol::Mysql(Some(login)) => match handshakes.await {
                (Err(flaw), Err(_)) if !flaw.is_violation() && !has_greeted() => return Err(flaw),
                results if self.options.refuses_plaintext => (results, plaintext.await),
                results => {
                    let _ = self.in_time(self.log_in(login)).await;
                    (results, Ok(()))
                }
            },
            _ => join(handshakes, plaintext).await,
        };
        let flaws = [certificate, versions, plaintext].into_iter().filter_map(Result::err);
        flaws.min_by_key(|flaw| !flaw.is_violation()).map_or(Ok(()), Err)
    }
}

impl Encryption {
    /// Creates a probe.
    pub fn new(options: Options) -> Encryption {
        let states = options.nodes.iter().map(|_| Arc::default()).collect();
        Encryption { options, states, active_faults: AtomicU32::new(0) }
    }

    async fn test(&self, node: &NodeId, state: &Arc<NodeState>) -> Result<(), TlsFlaw> {
        let address = &self.options.book.endpoint(node, "client").ok_or(TlsFlaw::NoAddress)?;
        NodeTest { options: &self.options, state, address }.run().await
    }
}

impl Probe for Encryption {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let (nodes, is_faulted) =
                (&self.options.nodes, || self.active_faults.load(Relaxed) > 0);
            let was_faulted = is_faulted();
            let deadline = Instant::now() + self.options.timeout;
            // A node may accept connections shortly before it answers.
            let test = async |(node, state)| loop {
                match self.test(node, state).await {
                    Err(flaw)
                        if !flaw.is_violation() && !is_faulted() && Instant::now() < deadline =>
                    {
                        sleep(PAUSE).await
                    }
                    result => return result,
                }
            };
            let results = join_all(nodes.iter().zip(&self.states).map(test)).await;
            let mut value = SampleValue::Holds;
            for ((node, state), result) in nodes.iter().zip(&self.states).zip(results) {
                let is_excused = state.is_verified.load(Relaxed) && (was_faulted || is_faulted());
                match result {
                    Ok(()) => state.is_verified.store(true, Relaxed),
                    Err(flaw) if flaw.is_violation() => {
                        return Ok(SampleValue::Fails(format!("{node} {flaw}")).into());
                    }
                    Err(flaw @ (TlsFlaw::Handshake(_) | TlsFlaw::HandshakeLimit)) => {
                        value = SampleValue::Unknown(format!("{node} {flaw}"))
                    }
                    Err(_) if is_excused => {}
                    Err(flaw) => value = SampleValue::Unknown(format!("{node} {flaw}")),
                }
            }
            Ok(value.into())
        })
    }

    fn mark_fault(&self, is_active: bool) {
        self.active_faults.fetch_add(if is_active { 1 } else { u32::MAX }, Relaxed);
        for state in self.states.iter().filter(|_| !is_active) {
            state.refuses_old_versions.store(false, Relaxed);
        }
    }
}
