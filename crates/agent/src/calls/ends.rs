//! The two ends of a proxied connection.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;

use super::Interceptor;
use super::tls_stream::TlsStream;
use firedrill_record::history::Time;
use firedrill_record::history::calls::CallFact;

/// How long the rest of a first message may take, and how long a caller may take to send one after the dependency has
/// refused the connection.
pub(super) const REST_TIMEOUT: Duration = Duration::from_secs(1);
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
    pub opened_at: Time,
}

impl Context<'_> {
    /// Records the connection for each watched dependency that it leads to. Returns whether there is one. `host`: the
    /// name that it has used. `has_data`: it is known to carry no HTTP.
    pub fn note_connection(&self, host: Option<&str>, has_data: bool) -> bool {
        let Context { interceptor, address, opened_at: at } = *self;
        let table = interceptor.table.borrow().clone();
        let mut names = table.dependencies(address, host);
        names.retain(|name| table.is_watched(name));
        for name in &names {
            interceptor.log.note(CallFact::Connection { to: name.to_string(), at, has_data });
            if has_data {
                interceptor.counted.lock().insert(address);
            }
        }
        !names.is_empty()
    }
}

/// The writing end of a connection.
pub(super) type Writer = Either<OwnedWriteHalf, WriteHalf<TlsStream>>;

/// The reading end of a connection, with the bytes that were not forwarded yet.
pub(super) struct Reader {
    pub half: Either<OwnedReadHalf, ReadHalf<TlsStream>>,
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

    /// Whether the peer has already closed the connection. Keeps its data.
    pub fn is_closed(&mut self) -> bool {
        self.await_close().now_or_never().is_some()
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
    pub writer: Writer,
}

impl Side {
    pub fn new(stream: TcpStream) -> Side {
        let _ = stream.set_nodelay(true); // without it, the connection is only slower
        let (half, writer) = stream.into_split();
        let reader = Reader { half: Either::Left(half), buffer: BytesMut::new() };
        Side { reader, writer: Either::Left(writer) }
    }

    pub fn decrypted(stream: TlsStream) -> Side {
        let (half, writer) = tokio::io::split(stream);
        let reader = Reader { half: Either::Right(half), buffer: BytesMut::new() };
        Side { reader, writer: Either::Right(writer) }
    }

    /// The socket of an end that is not decrypted.
    pub fn into_socket(self) -> Option<TcpStream> {
        match (self.reader.half, self.writer) {
            (Either::Left(half), Either::Left(writer)) => half.reunite(writer).ok(),
            _ => None,
        }
    }

    /// Ends the connection in order. In TLS, that takes a message.
    pub async fn close(self) {
        if let Either::Right(mut writer) = self.writer {
            let _ = timeout(REST_TIMEOUT, writer.shutdown()).await;
        }
    }

    pub fn reset(self) {
        match (self.reader.half, self.writer) {
            (_, Either::Left(writer)) => {
                let _ = writer.as_ref().set_zero_linger();
                // Otherwise the peer would first get an orderly end.
                writer.forget();
            }
            (Either::Right(half), Either::Right(writer)) => half.unsplit(writer).reset(),
            (Either::Left(_), Either::Right(_)) => {}
        }
    }
}

/// The connection to the dependency. Requests are read while it opens, so that they count even if it fails.
pub(super) struct Upstream {
    pub connect: Option<Connect>,
    pub side: Option<Side>,
    /// Why it did not open.
    pub error: Option<io::Error>,
}

impl Upstream {
    /// Waits until it is open. Cancel-safe.
    pub async fn get(&mut self) -> io::Result<&mut Side> {
        if let Some(connect) = &mut self.connect {
            self.side = connect.await.map_err(|error| self.error = Some(error)).ok().map(Side::new);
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
