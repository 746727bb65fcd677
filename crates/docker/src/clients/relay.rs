//! Forwards the connections of the drill's clients to a published port, so that they feel a silent death.
//!
//! The engine closes all connections to a published port when its container ends. A relay hides that: a filter on its
//! own sockets drops each packet of a client, so nothing is acknowledged, and keepalives and connects time out. Current
//! kernels allow that filter only for root. Without it, the relay accepts and acknowledges, and never answers.

use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use socket2::{Domain, SockFilter, SockRef, Socket, Type};
use tokio::io::{AsyncReadExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use firedrill_core::runtime;
use firedrill_host::sockets;

const BACKLOG: i32 = 4096;
/// The program `ret #0` of socket(7).
const DROP_ALL: [SockFilter; 1] = [SockFilter::new(0x06, 0, 0, 0)];
/// The pause after an error of the listener, such as a lack of file descriptors.
const RETRY: Duration = Duration::from_millis(50);
/// How often a connection that has outlived its machine is asked whether a keepalive has arrived.
const KEEPALIVE_POLL: Duration = Duration::from_millis(250);

/// What clients find at a relay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The node, whose port is published at this address.
    Open(String),
    /// A machine that is dead.
    Silent,
    /// A machine on which the node does not run.
    Refusing,
}

/// The relay of one port.
#[derive(Debug)]
pub(crate) struct Relay {
    pub address: SocketAddr,
    listener: Arc<Socket>,
    mode: watch::Sender<Mode>,
    _task: AbortOnDropHandle<()>,
}

impl Relay {
    /// Starts a relay that refuses connections.
    pub fn start() -> io::Result<Relay> {
        // Only a socket that has asked for its port keeps it while it does not listen.
        let bind = |address: SocketAddr| {
            let socket = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None)?;
            socket.set_reuse_address(true)?;
            socket.bind(&address.into()).map(|()| socket)
        };
        let reserved = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = reserved.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        let listener = Arc::new(bind(address)?);
        let (mode, changes) = watch::channel(Mode::Refusing);
        let _task = AbortOnDropHandle::new(runtime::spawn(serve(listener.clone(), changes)));
        Ok(Relay { address, listener, mode, _task })
    }

    /// Changes what new connections find. Open ones are affected only by [`Mode::Silent`]. Idempotent.
    pub fn set(&self, mode: Mode) -> io::Result<()> {
        let before = self.mode.borrow().clone();
        if before == mode {
            return Ok(());
        }
        if mode == Mode::Silent {
            set_filter(&self.listener, true);
        }
        match mode {
            Mode::Refusing => self.listener.shutdown(Shutdown::Read)?,
            Mode::Open(_) | Mode::Silent => self.listener.listen(BACKLOG)?,
        }
        if before == Mode::Silent {
            set_filter(&self.listener, false);
        }
        self.mode.send_replace(mode);
        Ok(())
    }
}

async fn serve(listener: Arc<Socket>, mut mode: watch::Receiver<Mode>) {
    loop {
        let is_listening = *mode.borrow_and_update() != Mode::Refusing;
        tokio::select! {
            _ = accept_all(&listener, mode.clone()), if is_listening => sleep(RETRY).await,
            changed = mode.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

async fn accept_all(listener: &Socket, mode: watch::Receiver<Mode>) -> io::Result<()> {
    // tokio would remember for ever that a listener has been shut down, so it gets a new descriptor.
    let listener = TcpListener::from_std(listener.try_clone()?.into())?;
    loop {
        let (client, _) = listener.accept().await?;
        runtime::spawn(serve_client(client, mode.clone()));
    }
}

async fn serve_client(mut client: TcpStream, mut mode: watch::Receiver<Mode>) {
    let current = mode.borrow().clone();
    let forwarded = tokio::select! {
        biased;
        _ = mode.wait_for(|mode| *mode == Mode::Silent) => None,
        result = forward(&mut client, current) => Some(result),
    };
    match forwarded {
        Some(Ok(())) => return,
        Some(Err(_)) => {}
        None => stay_silent(&mut client, &mut mode).await,
    }
    reset_on_close(&client);
}

async fn forward(client: &mut TcpStream, mode: Mode) -> io::Result<()> {
    let Mode::Open(address) = mode else { return Err(io::ErrorKind::ConnectionRefused.into()) };
    let mut server = TcpStream::connect(address).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let copied = copy_bidirectional(client, &mut server).await;
    copied.map(drop).inspect_err(|_| reset_on_close(&server))
}

/// Returns when the silence has ended, and the client has sent data or a keepalive since then. A machine that has
/// booted answers both with a reset.
async fn stay_silent(client: &mut TcpStream, mode: &mut watch::Receiver<Mode>) {
    set_filter(&SockRef::from(&*client), true);
    // The node had received these bytes.
    let mut buffer = vec![0; 4096];
    while client.try_read(&mut buffer).is_ok_and(|count| count > 0) {}
    if mode.wait_for(|mode| *mode != Mode::Silent).await.is_err() {
        return;
    }

    // The kernel answers a keepalive by itself, so only its count of segments shows one.
    let segments = received_segments(client);
    set_filter(&SockRef::from(&*client), false);
    loop {
        let has_read = timeout(KEEPALIVE_POLL, client.read(&mut buffer)).await.is_ok();
        if has_read || received_segments(client) != segments {
            return;
        }
    }
}

/// `None`: the kernel does not count them.
fn received_segments(stream: &TcpStream) -> Option<u32> {
    match (stream.local_addr(), stream.peer_addr()) {
        (Ok(SocketAddr::V4(local)), Ok(SocketAddr::V4(remote))) => {
            sockets::received_segments(local, remote).ok()
        }
        _ => None,
    }
}

/// Lets a socket drop all packets that arrive, if the kernel allows it, or ends that.
fn set_filter(socket: &Socket, is_on: bool) {
    let result = if is_on { socket.attach_filter(&DROP_ALL) } else { socket.detach_filter() };
    if let Err(error) = result {
        tracing::debug!("a relay has no socket filter: {error}");
    }
}

fn reset_on_close(stream: &TcpStream) {
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO)); // otherwise it is closed
}

#[cfg(test)]
mod tests {
    use socket2::TcpKeepalive;
    use tokio::io::AsyncWriteExt;

    use super::*;

    const MOMENT: Duration = Duration::from_millis(300);

    /// Returns both ends of a connection through the relay.
    async fn connect(relay: &Relay, node: &TcpListener) -> [TcpStream; 2] {
        let mut client = TcpStream::connect(relay.address).await.unwrap();
        let (mut server, _) = node.accept().await.unwrap();
        client.write_u8(1).await.unwrap();
        server.write_u8(2).await.unwrap();
        assert_eq!((server.read_u8().await.unwrap(), client.read_u8().await.unwrap()), (1, 2));
        [client, server]
    }

    #[tokio::test]
    async fn clients_feel_a_dead_machine_and_its_boot() {
        let node = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay = Relay::start().unwrap();
        let open = Mode::Open(node.local_addr().unwrap().to_string());
        relay.set(open.clone()).unwrap();
        let [mut idle, server] = connect(&relay, &node).await;
        let [mut impatient, mut other] = connect(&relay, &node).await;
        let [mut subscriber, _publisher] = connect(&relay, &node).await;

        relay.set(Mode::Silent).unwrap();
        drop(server);
        assert!(other.read_u8().await.is_err());
        assert!(timeout(MOMENT, idle.read_u8()).await.is_err(), "the close does not arrive");
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        let has_filter = socket.attach_filter(&DROP_ALL).is_ok();
        if has_filter {
            assert!(timeout(MOMENT, TcpStream::connect(relay.address)).await.is_err());
            SockRef::from(&impatient).set_tcp_user_timeout(Some(MOMENT)).unwrap();
        }
        impatient.write_u8(1).await.unwrap();
        if has_filter {
            assert_eq!(impatient.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        } else {
            assert!(timeout(MOMENT, impatient.read_u8()).await.is_err());
        }

        relay.set(Mode::Refusing).unwrap();
        let refused = TcpStream::connect(relay.address).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        relay.set(open).unwrap();
        connect(&relay, &node).await;
        assert!(timeout(MOMENT, idle.read_u8()).await.is_err(), "a boot sends nothing");
        idle.write_u8(1).await.unwrap();
        assert_eq!(idle.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);

        let keepalive = TcpKeepalive::new().with_time(Duration::from_secs(1));
        SockRef::from(&subscriber).set_tcp_keepalive(&keepalive).unwrap();
        let end = timeout(Duration::from_secs(30), subscriber.read_u8()).await;
        let error = end.expect("a keepalive gets a reset").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
    }
}
