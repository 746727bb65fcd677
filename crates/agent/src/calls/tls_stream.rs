//! A decrypted connection that behaves like a plain one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Unlike the stream of rustls, it needs no flush after a write, and a peer may close it without notice.
pub(super) struct TlsStream {
    inner: tokio_rustls::TlsStream<TcpStream>,
    /// How many bytes of a pending write rustls has taken. The caller must repeat that write with the same start.
    taken: Option<usize>,
}

impl TlsStream {
    pub fn new(inner: impl Into<tokio_rustls::TlsStream<TcpStream>>) -> TlsStream {
        TlsStream { inner: inner.into(), taken: None }
    }

    pub fn reset(self) {
        let _ = self.inner.get_ref().0.set_zero_linger();
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        buffer: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(Pin::new(&mut self.inner).poll_read(context, buffer)) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            result => result,
        })
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let taken = match self.taken {
            Some(taken) => taken,
            None => ready!(Pin::new(&mut self.inner).poll_write(context, bytes))?,
        };
        self.taken = Some(taken);
        let flushed = ready!(Pin::new(&mut self.inner).poll_flush(context));
        self.taken = None;
        Poll::Ready(flushed.map(|()| taken.min(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}
