//! Opens connections to a node, and tests its certificate and its versions of TLS.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig};

use super::options::{Options, Protocol};
use super::protocols::{self, Application};
use super::{rsa, wire};
use crate::error::TlsFlaw;
use firedrill_core::runtime;
use firedrill_host::mysql;
use firedrill_record::history::protection::TlsLimit;

/// The maximum length of a greeting of NATS.
const LINE_MAX: usize = 64 << 10;

/// What the probe has learned of a node.
#[derive(Default)]
pub(super) struct NodeState {
    /// Whether it has met the requirements.
    pub is_verified: AtomicBool,
    /// MySQL's greetings since the last login, without those whose handshake was completed.
    pub broken_handshakes: AtomicI32,
    /// Whether it has refused old versions since the last heal.
    pub refuses_old_versions: AtomicBool,
    /// Whether its certificate has its name, and not its address.
    pub has_own_name: AtomicBool,
    /// Whether it sends the greeting of NATS before TLS begins.
    pub greets_first: AtomicBool,
    /// The protocols that it speaks with TLS.
    pub applications: Mutex<Vec<Application>>,
    /// What its latest passed test has left out.
    pub limit: Mutex<Option<TlsLimit>>,
}

/// The tests of one node in one sample.
pub(super) struct NodeTest<'a> {
    pub options: &'a Options,
    pub state: &'a Arc<NodeState>,
    pub node: &'a str,
    pub address: &'a str,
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
    pub async fn in_time<T>(
        &self,
        attempt: impl Future<Output = Result<T, TlsFlaw>>,
    ) -> Result<T, TlsFlaw> {
        timeout(self.options.timeout, attempt).await.unwrap_or(Err(TlsFlaw::Timeout))
    }

    /// Sends a request, and returns the first bytes of the answer.
    pub async fn exchange(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        request: &[u8],
    ) -> io::Result<Vec<u8>> {
        let mut answer = Vec::with_capacity(1024);
        stream.write_all(request).await?;
        stream.flush().await?;
        stream.read_buf(&mut answer).await?;
        if mysql::is_greeting(&answer) {
            // The scenario names the wrong protocol. The test of the certificate breaks off, too, and cannot see this.
            self.state.broken_handshakes.fetch_add(2, Relaxed);
        }
        Ok(answer)
    }

    pub async fn read_line(&self, stream: &mut TcpStream) -> io::Result<Vec<u8>> {
        let mut line = vec![];
        while !line.ends_with(b"\n")
            && line.len() < LINE_MAX
            && stream.read_buf(&mut line).await? > 0
        {}
        Ok(line)
    }

    /// Opens a connection on which the handshake comes next.
    async fn negotiate(&self) -> Result<TcpStream, TlsFlaw> {
        let mut stream = TcpStream::connect(self.address).await?;
        match &self.options.protocol {
            Protocol::Direct if !self.state.greets_first.load(Relaxed) => Ok(stream),
            Protocol::Direct => match self.read_line(&mut stream).await? {
                line if !protocols::is_nats_greeting(&line) => Err(TlsFlaw::UnexpectedAnswer),
                line if protocols::nats_offers_tls(&line) => Ok(stream),
                _ => Err(TlsFlaw::NotOffered),
            },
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

    /// Opens a connection with TLS. `application`: the name of the protocol to ask for.
    pub async fn connect(
        &self,
        application: Option<&str>,
    ) -> Result<TlsStream<TcpStream>, TlsFlaw> {
        self.connect_with(|config| {
            config.alpn_protocols = application.into_iter().map(Vec::from).collect()
        })
        .await
    }

    /// Without a `server_name`, the certificate may have the node's address or its name.
    async fn connect_with(
        &self,
        change: impl Fn(&mut ClientConfig),
    ) -> Result<TlsStream<TcpStream>, TlsFlaw> {
        if let Some(name) = &self.options.server_name {
            return self.connect_as(name, &change).await;
        }
        if self.state.has_own_name.load(Relaxed) {
            return self.connect_as(self.node, &change).await;
        }
        let address = self.address;
        let host =
            address.rsplit_once(':').map_or(address, |(host, _)| host.trim_matches(['[', ']']));
        let by_address = self.connect_as(host, &change).await;
        if matches!(by_address, Err(TlsFlaw::Certificate(_)))
            && let Ok(stream) = self.connect_as(self.node, &change).await
        {
            self.state.has_own_name.store(true, Relaxed);
            return Ok(stream);
        }
        by_address
    }

    async fn connect_as(
        &self,
        name: &str,
        change: &impl Fn(&mut ClientConfig),
    ) -> Result<TlsStream<TcpStream>, TlsFlaw> {
        let name = ServerName::try_from(name.to_string());
        let name = name.map_err(io::Error::other)?;
        let mut config = ClientConfig::clone(&self.options.config);
        change(&mut config);
        let stream = TlsConnector::from(Arc::new(config)).connect(name, self.negotiate().await?);
        stream.await.map_err(|error| match firedrill_http::tls::find(&error) {
            Some(rustls::Error::InvalidMessage(_)) => TlsFlaw::NotTls,
            Some(cause @ rustls::Error::InvalidCertificate(_)) => {
                TlsFlaw::Certificate(cause.to_string())
            }
            Some(cause) => TlsFlaw::Handshake(cause.to_string()),
            None => error.into(),
        })
    }

    pub async fn test_certificate(&self) -> Result<(), TlsFlaw> {
        let stream = self.connect(None).await?;
        let end_of = |stream: &TlsStream<TcpStream>| {
            super::chain::first_expiry(
                stream.get_ref().1.peer_certificates()?,
                &self.options.authorities,
            )
        };
        let mut end = end_of(&stream);
        // MySQL has one certificate, and would count the handshake as broken.
        if self.options.needs_certificate
            && !matches!(self.options.protocol, Protocol::Mysql(_))
            && let Ok(other) = self.connect_with(rsa::restrict).await
        {
            end = end.min(end_of(&other));
        }
        if let Protocol::Mysql(None) = self.options.protocol
            && mysql::complete_handshake(stream, true).await.is_ok()
        {
            self.state.broken_handshakes.fetch_sub(1, Relaxed);
        }
        let (end, is_of_authority) = end.ok_or(TlsFlaw::UnexpectedAnswer)?;
        let left = end.as_second() - jiff::Timestamp::now().as_second();
        if left < self.options.valid_for.as_secs().cast_signed() {
            Err(TlsFlaw::Expires { end, is_of_authority })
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

    /// Like [`NodeTest::test_old_versions`], but without a login for MySQL only once between two heals.
    pub async fn test_old_versions_if_due(&self) -> Result<(), TlsFlaw> {
        // Set before the test, so that a heal during the test clears it.
        let has_passed = self.state.refuses_old_versions.swap(true, Relaxed);
        if has_passed && matches!(self.options.protocol, Protocol::Mysql(None)) {
            return Ok(());
        }
        let result = self.in_time(self.test_old_versions()).await;
        result.inspect_err(|_| self.state.refuses_old_versions.store(false, Relaxed))
    }
}
