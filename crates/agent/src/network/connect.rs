//! TCP connection attempts, and the listener that accepts them. A connect shows whether a link refuses only if a
//! process listens on the port.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

use super::netfilter::traffic::PROBE_MARK;
use super::protocol::Connect;
use firedrill_core::runtime;
use firedrill_host::mysql;

/// Delay before the next `accept` after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

/// Accepts connections on a free port of every address and closes them immediately. Returns the port.
pub(super) fn accept_all() -> io::Result<u16> {
    listen(drop)
}

/// Passes each connection to a free port of every address to `serve`. Returns the port.
pub(super) fn listen(serve: fn(TcpStream)) -> io::Result<u16> {
    let listener = std::net::TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0))
        .or_else(|_| std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
    listener.set_nonblocking(true)?;
    let listener = TcpListener::from_std(listener)?;
    let port = listener.local_addr()?.port();
    runtime::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => serve(stream),
                Err(_) => sleep(ERROR_BACKOFF).await,
            }
        }
    });
    Ok(port)
}

/// Connects to an address. Returns the outcome and the duration in nanoseconds.
pub async fn connect(to: SocketAddr, wait: Duration) -> (Connect, u64) {
    measure(to, wait, TcpStream::connect(to)).await
}

/// Like [`connect`], with the mark that tells it from the node's own traffic.
pub(super) async fn connect_uncounted(to: SocketAddr, wait: Duration) -> (Connect, u64) {
    let attempt = async {
        let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Without the mark, the attempt only counts as traffic.
        let _ = SockRef::from(&socket).set_mark(PROBE_MARK);
        socket.connect(to).await
    };
    measure(to, wait, attempt).await
}

async fn measure(
    to: SocketAddr,
    wait: Duration,
    attempt: impl Future<Output = io::Result<TcpStream>>,
) -> (Connect, u64) {
    let started_at = Instant::now();
    let attempt = timeout(wait, attempt).await;
    let took = u64::try_from(started_at.elapsed().as_nanos()).unwrap_or(u64::MAX);
    let how = match attempt {
        Ok(Ok(stream)) => {
            mysql::close_check(stream, to.port()).await;
            Connect::Accepted
        }
        Ok(Err(cause)) if is_refusal(cause.kind()) => Connect::Refused,
        Ok(Err(_)) | Err(_) => Connect::Silent,
    };
    (how, took)
}

/// Connects to an address, and passes the outcome to `answer` while the connection stays open for `wait`.
pub(super) async fn call(to: SocketAddr, wait: Duration, answer: impl FnOnce(Connect, u64)) {
    let Ok(Ok(stream)) = timeout(wait, TcpStream::connect(to)).await else {
        return answer(Connect::Silent, 0);
    };
    answer(Connect::Accepted, 0);
    sleep(wait).await;
    mysql::close_check(stream, to.port()).await;
}

/// Returns true if the peer, or a firewall on its behalf, refused the connection. An unreachable network is not a
/// refusal.
fn is_refusal(kind: io::ErrorKind) -> bool {
    matches!(kind, io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn listening_port_accepts_and_free_port_refuses() {
        let port = accept_all().unwrap();
        let time_limit = Duration::from_secs(60);
        for _ in 0..2 {
            let (how, _) = connect((Ipv4Addr::LOCALHOST, port).into(), time_limit).await;
            assert_eq!(how, Connect::Accepted);
        }
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap().local_addr().unwrap();
        assert_eq!(connect(free, time_limit).await.0, Connect::Refused);
    }
}
