//! A port of this machine that leads to the current address of a node. It refuses connections while the node does.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::drill::nodes::NodeStates;
use firedrill_core::address_book::AddressBook;
use firedrill_core::runtime;
use firedrill_record::inventory::NodeId;

/// How often it looks whether the node has ended, or is back.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node that is back may take to accept a connection.
const PROBE_LIMIT: Duration = Duration::from_secs(1);
/// The default of Linux for `somaxconn`.
const BACKLOG: u32 = 4_096;

/// The node's side of a forwarded port.
#[derive(Clone)]
pub(super) struct Upstream {
    pub book: AddressBook,
    pub states: Arc<NodeStates>,
    pub node: NodeId,
    pub port: String,
    /// Whether the port refuses connections now.
    pub is_closed: Arc<AtomicBool>,
}

impl Upstream {
    /// Opens the port, and returns its address. Dropping the task closes it.
    pub fn forward(self) -> io::Result<(SocketAddr, AbortOnDropHandle<()>)> {
        // A socket that never listens keeps the port from other programs while the listener is closed.
        let reservation = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = reservation.local_addr()?;
        let mut listener = bind(address)?.listen(BACKLOG)?;
        let task = runtime::spawn(async move {
            let _reservation = reservation;
            let mut connections = JoinSet::new();
            loop {
                self.serve_until_down(listener, &mut connections).await;
                self.is_closed.store(true, Ordering::Relaxed);
                listener = self.listen_when_back(address).await;
                self.is_closed.store(false, Ordering::Relaxed);
                // These failures are from before its return.
                while connections.try_join_next().is_some() {}
            }
        });
        Ok((address, AbortOnDropHandle::new(task)))
    }

    async fn serve_until_down(&self, listener: TcpListener, connections: &mut JoinSet<bool>) {
        let count_exits = || self.states.exits.lock().get(&self.node).copied();
        let mut exits = count_exits();
        let mut poll = interval(POLL_INTERVAL);
        loop {
            let may_be_down = tokio::select! {
                Ok((client, _)) = listener.accept() => {
                    connections.spawn(self.clone().relay(client));
                    false
                }
                Some(Ok(has_connected)) = connections.join_next() => !has_connected,
                _ = poll.tick() => std::mem::replace(&mut exits, count_exits()) != exits,
            };
            // The news may be about a pod that has already been replaced.
            if may_be_down && !self.accepts(2 * POLL_INTERVAL).await {
                return;
            }
        }
    }

    async fn listen_when_back(&self, address: SocketAddr) -> TcpListener {
        loop {
            sleep(POLL_INTERVAL).await;
            if self.accepts(PROBE_LIMIT).await
                && let Ok(listener) = bind(address).and_then(|socket| socket.listen(BACKLOG))
            {
                return listener;
            }
        }
    }

    async fn connect(&self) -> Option<TcpStream> {
        TcpStream::connect(self.book.endpoint(&self.node, &self.port)?).await.ok()
    }

    async fn accepts(&self, limit: Duration) -> bool {
        let Ok(Some(stream)) = timeout(limit, self.connect()).await else { return false };
        // The platform's proxy in front of a node that is down accepts a connection, and then closes it.
        !matches!(timeout(POLL_INTERVAL, stream.peek(&mut [0])).await, Ok(Ok(0) | Err(_)))
    }

    /// Passes the data of one connection on, and also a reset. Returns whether the node has accepted it.
    async fn relay(self, mut client: TcpStream) -> bool {
        let Some(mut server) = self.connect().await else {
            let _ = client.set_zero_linger();
            return false;
        };
        let _ = client.set_nodelay(true).and(server.set_nodelay(true));
        if tokio::io::copy_bidirectional(&mut client, &mut server).await.is_err() {
            let _ = client.set_zero_linger().and(server.set_zero_linger());
        }
        true
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
