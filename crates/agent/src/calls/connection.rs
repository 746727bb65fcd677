//! Finds out the protocol of a connection, and holds its two ends.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::BoxFuture;
use tokio::io::AsyncReadExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

use super::stream::Stream;
use super::{Interceptor, http1, http2, tls};
use firedrill_record::history::calls::Protocol;

/// How long the rest of a first message may take, and how long a caller may take to send one after the dependency has
/// refused the connection.
const REST_TIMEOUT: Duration = Duration::from_secs(1);
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// How much is read at once, at least, and how much a connection may have in memory for each direction.
const READ_SIZE: usize = 16 << 10;
pub(super) const BUFFER_MAX: usize = 1 << 20;

/// Opens the connection to the dependency.
pub type Connect = BoxFuture<'static, io::Result<TcpStream>>;

/// The proxy of a connection, and the address to which its caller has connected.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub interceptor: &'a Interceptor,
    pub address: SocketAddr,
}

/// The reading end of a connection, with the bytes that were not forwarded yet.
pub(super) struct Reader {
    pub half: OwnedReadHalf,
    pub buffer: BytesMut,
}

impl Reader {
    /// Reads more bytes. Returns false at the end of the stream. Cancel-safe.
    pub async fn fill(&mut self) -> io::Result<bool> {
        if self.buffer.capacity() - self.buffer.len() < READ_SIZE / 4 {
            self.buffer.reserve(READ_SIZE.max(self.buffer.len()));
        }
        Ok(self.half.read_buf(&mut self.buffer).await? > 0)
    }

    /// Returns when the peer has closed the connection. Keeps its data. Cancel-safe.
    pub async fn await_close(&mut self) {
        while self.buffer.len() < BUFFER_MAX {
            if !self.fill().await.unwrap_or(false) {
                return;
            }
        }
        pending().await
    }
}

/// One end of a proxied connection.
pub(super) struct Side {
    pub reader: Reader,
    pub writer: OwnedWriteHalf,
}

impl Side {
    fn new(stream: TcpStream) -> Side {
        let _ = stream.set_nodelay(true); // without it, the connection is only slower
        let (half, writer) = stream.into_split();
        Side { reader: Reader { half, buffer: BytesMut::new() }, writer }
    }

    fn reset(self) {
        let _ = self.writer.as_ref().set_zero_linger();
        // Otherwise the peer would first get an orderly end.
        self.writer.forget();
    }
}

/// The connection to the dependency. Requests are read while it opens, so that they count even if it fails.
pub(super) struct Upstream {
    connect: Option<Connect>,
    pub side: Option<Side>,
}

impl Upstream {
    /// Waits until it is open. Cancel-safe.
    pub async fn get(&mut self) -> io::Result<&mut Side> {
        if let Some(connect) = &mut self.connect {
            self.side = connect.await.ok().map(Side::new);
            self.connect = None;
        }
        self.side.as_mut().ok_or(io::ErrorKind::ConnectionRefused.into())
    }

    /// The same, unless the caller gives up first. One that expects no answer closes at once, so that is no reason.
    pub async fn get_for(&mut self, caller: &mut Reader) -> io::Result<&mut Side> {
        let gives_up = async {
            caller.await_close().await;
            sleep(REST_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            side = self.get() => side,
            () = gives_up => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Returns when the dependency sends something by itself, or ends the connection. Cancel-safe.
    pub async fn await_input(&mut self) -> io::Result<()> {
        let Ok(Side { reader, .. }) = self.get().await else {
            sleep(REFUSAL_DELAY).await;
            return Err(io::ErrorKind::ConnectionRefused.into());
        };
        if reader.buffer.is_empty() { reader.fill().await.map(drop) } else { Ok(()) }
    }
}

/// The protocol of a connection.
enum Kind {
    Http1,
    Http2,
    /// With the server name.
    Tls(Option<String>),
    Other,
}

impl Kind {
    /// `None`: these bytes are too few.
    fn of(bytes: &[u8]) -> Option<Kind> {
        if tls::is_start(bytes) {
            return Some(Kind::Tls(tls::server_name(&tls::client_hello(bytes)?)));
        } else if bytes.starts_with(http2::PREFACE) {
            return Some(Kind::Http2);
        } else if http2::PREFACE.starts_with(bytes) {
            return None;
        }
        let mut request = httparse::Request::new(&mut []);
        match (request.parse(bytes), request.version) {
            (_, Some(_)) => Some(Kind::Http1),
            (Err(_), None) => Some(Kind::Other),
            // Messages of other protocols can be a single word, and must not wait.
            (Ok(_), None) => {
                request.path.is_none().then_some(Kind::Other).filter(|_| !may_be_request(bytes))
            }
        }
    }
}

fn may_be_request(bytes: &[u8]) -> bool {
    let starts = ["GET /", "HEAD /", "POST /", "PUT /", "PATCH /", "DELETE /", "OPTIONS /"];
    starts.iter().any(|start| start.bytes().zip(bytes).all(|(a, b)| a == *b))
}

async fn identify(caller: &mut Reader, upstream: &mut Upstream) -> io::Result<Kind> {
    tokio::select! {
        biased;
        has_data = caller.fill() => if !has_data? { return Ok(Kind::Other) },
        result = upstream.await_input() => {
            result?;
            // A server of HTTP/2 may send its settings first.
            if !upstream.side.as_ref().is_some_and(|side| http2::is_settings(&side.reader.buffer)) {
                return Ok(Kind::Other);
            }
        }
    }
    loop {
        if let Some(kind) = Kind::of(&caller.buffer) {
            return Ok(kind);
        }
        let has_more = timeout(REST_TIMEOUT, caller.fill()).await.unwrap_or(Ok(false))?;
        if !has_more || caller.buffer.len() >= BUFFER_MAX {
            return Ok(Kind::Other);
        }
    }
}

impl Interceptor {
    /// Serves a connection of the node to this address, until it ends.
    pub async fn serve(&self, caller: TcpStream, address: SocketAddr, connect: Connect) {
        let (mut caller, context) = (Side::new(caller), Context { interceptor: self, address });
        let mut upstream = Upstream { connect: Some(connect), side: None };
        let serve = async {
            let (protocol, host) = match identify(&mut caller.reader, &mut upstream).await? {
                Kind::Http1 => return http1::serve(context, &mut caller, &mut upstream).await,
                Kind::Http2 => return http2::serve(context, &mut caller, &mut upstream).await,
                Kind::Tls(name) => (Protocol::Tls, name),
                Kind::Other => (Protocol::Other, None),
            };
            let host = match host {
                None => self.host_at(address).await,
                name => name,
            };
            Stream::new(context, protocol, host, None).serve(&mut caller, &mut upstream).await
        };
        if serve.await.is_err() {
            upstream.side.into_iter().chain([caller]).for_each(Side::reset);
        }
    }

    /// The host of a dependency that has this address now, and did not have it before.
    async fn host_at(&self, address: SocketAddr) -> Option<String> {
        let table = self.table.borrow().clone();
        let routes =
            table.rules.routes.iter().filter(|_| table.dependencies(address, None).is_empty());
        for (host, port) in
            routes.flat_map(|route| &route.host).filter(|(_, port)| *port == address.port())
        {
            let found = timeout(REST_TIMEOUT, lookup_host((host.as_str(), *port))).await;
            if found.is_ok_and(|all| all.is_ok_and(|mut all| all.any(|found| found == address))) {
                return Some(host.clone());
            }
        }
        None
    }
}
