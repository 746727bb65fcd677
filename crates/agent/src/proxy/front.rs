//! Fronts: proxy addresses that clients connect to instead of a node's own.
//!
//! The other nodes know a node by its peer front, which identifies the client before it forwards any data. The
//! workload knows a node by its client front, where every connection counts as a workload client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::callers::connected_pair;
use super::connection::{Path, serve};
use super::dialer::Dialers;
use super::meter::Counter;
use super::switchboard::Switchboard;
use crate::AgentError;
use firedrill_core::condition::Peer;
use firedrill_record::history::traffic::{Party, Route};
use firedrill_record::inventory::NodeId;

/// Length of the accept queue. If it overflows, a client retries only after a second, and the delay would be
/// attributed to the node.
const BACKLOG: u32 = 4096;

/// The destination of a front.
#[derive(Debug, Clone, Copy)]
struct Backend {
    /// Address of the node.
    address: SocketAddr,
    /// Whether a new connection waits until a TCP handshake could complete over the link.
    gated: bool,
}

/// A front.
#[derive(Debug, Clone)]
pub struct Front {
    /// Address where it listens.
    pub address: SocketAddr,
    /// The node behind it.
    pub node: NodeId,
    /// Address of the node.
    pub backend: SocketAddr,
    /// True for a client front, which does not identify clients.
    pub for_clients: bool,
}

/// All fronts of a run and their connections. Dropping this closes them.
#[derive(Debug)]
pub struct Fronts {
    board: Arc<Switchboard>,
    dialers: Arc<Dialers>,
    open: CancellationToken,
    tasks: TaskTracker,
}

impl Drop for Fronts {
    fn drop(&mut self) {
        self.open.cancel();
    }
}

impl Fronts {
    /// Creates an empty set of fronts.
    pub fn new(board: Arc<Switchboard>, dialers: Arc<Dialers>) -> Fronts {
        Fronts { board, dialers, open: CancellationToken::new(), tasks: TaskTracker::new() }
    }

    /// Listens on a front's address. Must be called in a tokio runtime.
    pub fn listen(&self, front: &Front) -> Result<Listening, AgentError> {
        let failed = |cause| AgentError::Listen { address: front.address, cause };
        let listener = bind(front.address).map_err(failed)?;
        Ok(Listening { listener, front: front.clone() })
    }

    /// Serves a front until [`Fronts::close`].
    pub fn serve(&self, listening: Listening) {
        let Listening { listener, front } = listening;
        let context = FrontContext {
            front: Arc::new(front),
            board: self.board.clone(),
            dialers: self.dialers.clone(),
        };
        self.accept(listener, move |stream, from| context.clone().connection(stream, from));
    }

    /// Serves a front for a dependency that is no node, until [`Fronts::close`]. Returns its address.
    pub fn serve_host(&self, host: (String, u16)) -> Result<SocketAddr, AgentError> {
        let any = SocketAddr::from((std::net::Ipv4Addr::LOCALHOST, 0));
        let listener = bind(any).and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) =
            listener.map_err(|cause| AgentError::Listen { address: any, cause })?;
        let (board, dialers) = (self.board.clone(), self.dialers.clone());
        self.accept(listener, move |stream, from| {
            let (board, dialers, host) = (board.clone(), dialers.clone(), host.clone());
            async move {
                let caller = identify(dialers, from, address).await;
                board
                    .callers
                    .of(&caller)
                    .serve(stream, address, TcpStream::connect(host).boxed())
                    .await;
            }
        });
        Ok(address)
    }

    fn accept<F>(
        &self,
        listener: TcpListener,
        serve: impl Fn(TcpStream, SocketAddr) -> F + Send + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let (open, tasks) = (self.open.clone(), self.tasks.clone());
        let accept = async move {
            loop {
                match listener.accept().await {
                    Ok((dialer, from)) => {
                        tasks.spawn(open.clone().run_until_cancelled_owned(serve(dialer, from)));
                    }
                    Err(e) => {
                        // For example, if the process is out of file descriptors. Waiting connections are accepted
                        // once some are free.
                        tracing::warn!(front = ?listener.local_addr().ok(), "cannot accept: {e}");
                        tokio::time::sleep(Duration::from_millis(10)).await;
                    }
                }
            }
        };
        let open = self.open.clone();
        self.tasks.spawn(async move { open.run_until_cancelled(accept).await });
    }

    /// Closes all fronts and connections, and waits until they are closed.
    pub async fn close(&self) {
        self.open.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn identify(dialers: Arc<Dialers>, from: SocketAddr, front: SocketAddr) -> Peer {
    let peer = tokio::task::spawn_blocking(move || dialers.identify(from, front)).await;
    peer.unwrap_or(Peer::Clients)
}

/// A front that listens but does not accept connections yet.
#[derive(Debug)]
pub struct Listening {
    listener: TcpListener,
    front: Front,
}

#[derive(Debug, Clone)]
struct FrontContext {
    front: Arc<Front>,
    board: Arc<Switchboard>,
    dialers: Arc<Dialers>,
}

impl FrontContext {
    async fn connection(self, stream: TcpStream, from: SocketAddr) {
        let (peer, backend) = self.identify(from).await;
        let node = Peer::Node(self.front.node.clone());
        let caller = match &peer {
            Peer::Node(id) => Party::Node(id.clone()),
            Peer::Clients | Peer::Outside(_) => Party::Clients,
        };
        let route =
            Route::new(caller, Party::Node(self.front.node.clone()), backend.address.port());
        // Only firedrill's own probes are not gated.
        let counts = backend.gated && route.caller != route.server;
        let path = Path {
            counter: if counts { self.board.meter.open(route) } else { Counter::default() },
            forward: self.board.live_link(&peer, &node),
            backward: self.board.live_link(&node, &peer),
        };
        tracing::debug!(%peer, %node, front = %self.front.address, "connection");
        let forward =
            |stream| serve(stream, backend.address, path, backend.gated, &self.board.meter);
        let (proxy, address) = (self.board.callers.of(&peer), self.front.address);
        if !counts || self.front.for_clients {
            forward(stream).await;
        } else if proxy.dependency_at(address).is_none() {
            tokio::select! {
                biased;
                name = proxy.await_dependency_at(address) => proxy.note_resets(&name, 1),
                () = forward(stream) => {}
            }
        } else if let Ok((outer, inner)) = connected_pair().await {
            let connect = std::future::ready(Ok(outer)).boxed();
            let intercept = Box::pin(proxy.serve(stream, address, connect));
            tokio::join!(biased; intercept, Box::pin(forward(inner)));
        }
    }

    async fn identify(&self, from: SocketAddr) -> (Peer, Backend) {
        if let Some(claim) = self.dialers.claimed(from) {
            let backend = Backend { address: claim.backend, gated: false };
            return (claim.peer, backend);
        }
        let backend = Backend { address: self.front.backend, gated: true };
        if self.front.for_clients {
            return (Peer::Clients, backend);
        }
        (identify(self.dialers.clone(), from, self.front.address).await, backend)
    }
}
