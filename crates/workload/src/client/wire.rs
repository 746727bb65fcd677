//! A connection with a buffer for its input, with or without TLS, for the clients of brokers.

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use super::failure::Failure;
use super::tls;
use super::tls_stream::{Encryption, host_of};
use crate::error::{Error, MessagingError};

/// The maximum size of a packet.
pub(super) const MAX_PACKET: usize = 16 << 20;
/// The free space for each read. It is small, because there may be thousands of connections.
pub(super) const READ_SIZE: usize = 2048;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub(super) struct Wire {
    stream: Box<dyn Stream>,
    /// The bytes that have arrived, and have not been parsed.
    pub(super) input: BytesMut,
}

/// Opens a TCP connection.
pub(super) async fn connect(address: &str) -> Result<TcpStream, Error> {
    let stream = TcpStream::connect(address).await;
    let stream = stream.map_err(|e| Error::NoConnection(Error::external(e).into()))?;
    stream.set_nodelay(true).map_err(Error::external)?;
    Ok(stream)
}

impl Wire {
    /// Takes over a connection to `address`. With `encryption`, performs the TLS handshake.
    pub(super) async fn new(
        stream: TcpStream,
        address: &str,
        encryption: Option<&Encryption>,
    ) -> Result<Wire, Failure> {
        let stream: Box<dyn Stream> = match encryption {
            Some(tls) => Box::new(tls.handshake(host_of(address), stream).await.map_err(explain)?),
            None => Box::new(stream),
        };
        Ok(Wire { stream, input: BytesMut::new() })
    }

    /// Returns the connection, for another protocol on top of it.
    #[cfg(feature = "mqtt")]
    pub(super) fn into_stream(self) -> Box<dyn Stream> {
        self.stream
    }

    /// Waits for more input. Cancel-safe.
    pub(super) async fn fill(&mut self) -> Result<(), Error> {
        if self.input.len() > MAX_PACKET {
            return Err(MessagingError::TooLong(MAX_PACKET).into());
        }
        self.input.reserve(READ_SIZE);
        match self.stream.read_buf(&mut self.input).await.map_err(|e| explain(e).error)? {
            0 => Err(MessagingError::Closed.into()),
            _ => Ok(()),
        }
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.stream.write_all(bytes).await.map_err(|e| explain(e).error)?;
        self.stream.flush().await.map_err(Error::external)
    }
}

fn explain(error: std::io::Error) -> Failure {
    match tls::mismatch(&error) {
        Some(mismatch) => Failure::tls(Error::TlsMismatch(mismatch)),
        None if error.kind() == std::io::ErrorKind::UnexpectedEof => MessagingError::Closed.into(),
        None => Error::external(error).into(),
    }
}
