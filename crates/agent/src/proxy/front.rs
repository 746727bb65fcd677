//! Fronts: proxy addresses that clients connect to instead of a node's own.
//!
//! The other nodes know a node by its peer front, which identifies the client before it forwards any data. The
//! workload knows a node by its client front, where every connection counts as a workload client.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use socket2::Socket;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::callers::connected_pair;
use super::connection::{Path, relay, serve};
use super::dialer::Dialers;
use super::listeners::{Front, Listener, Listeners, listen};
use super::meter::Counter;
use super::switchboard::Switchboard;
use crate::AgentError;
use firedrill_core::condition::{Peer, Port};
use firedrill_host::open_files::{has_room, is_exhausted, with_reserve};
use firedrill_host::process::Roster;
use firedrill_record::history::calls::ProxyError;
use firedrill_record::history::traffic::{Party, Route};
use firedrill_record::inventory::NodeId;

/// The delay before the next `accept` after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(20);

/// All fronts of a run and their connections. Dropping this closes them.
#[derive(Debug)]
pub struct Fronts(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    board: Arc<Switchboard>,
    dialers: Dialers,
    listeners: Arc<Listeners>,
    closing: CancellationToken,
    tasks: TaskTracker,
}

impl Drop for Fronts {
    fn drop(&mut self) {
        self.0.closing.cancel();
    }
}

impl Fronts {
    /// Creates an empty set of fronts for the processes of this roster. Fails if it cannot start a thread.
    pub fn new(board: Arc<Switchboard>, roster: Arc<Roster>) -> io::Result<Fronts> {
        let dialers = Dialers::new(roster);
        let listeners = Listeners::start(board.clone())?;
        let (closing, tasks) = Default::default();
        Ok(Fronts(Arc::new(Shared { board, dialers, listeners, closing, tasks })))
    }

    /// Their sockets, which must learn of changes of the nodes and the links.
    pub fn listeners(&self) -> &Arc<Listeners> {
        &self.0.listeners
    }

    /// Takes a front's address.
    pub fn listen(&self, front: &Front) -> Result<Listener, AgentError> {
        Listener::bind(front.clone())
            .map_err(|cause| AgentError::Listen { address: front.address, cause })
    }

    /// Serves a front until [`Fronts::close`]. Must be called in a tokio runtime.
    pub fn serve(&self, listener: Listener) {
        let shared = self.0.clone();
        let listener = Arc::new(listener);
        shared.listeners.add(listener.clone());
        self.0.spawn(Box::pin(async move {
            let mut changes = listener.is_open.subscribe();
            let serve =
                |stream, from| shared.clone().connection(listener.clone(), stream, from).boxed();
            // tokio takes a socket that was shut down for closed, so each opening registers it again.
            loop {
                let is_open = *changes.borrow_and_update();
                tokio::select! {
                    biased;
                    _ = changes.changed() => {}
                    () = shared.accept(&listener.socket, &serve), if is_open => {}
                }
            }
        }));
    }

    /// Serves a front for a dependency that is no node, until [`Fronts::close`]. Returns its address.
    pub fn serve_host(&self, host: (String, u16)) -> Result<SocketAddr, AgentError> {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let failed = |cause| AgentError::Listen { address: any, cause };
        let socket = listen(any).map_err(failed)?;
        let shared = self.0.clone();
        let address = socket.local_addr().map_err(failed)?.as_socket().unwrap_or(any);
        self.0.spawn(Box::pin(async move {
            let serve = |stream, from| {
                let shared = shared.clone();
                let connect = TcpStream::connect(host.clone()).boxed();
                async move {
                    let caller = shared.dialers.identify(from, address).await;
                    shared.board.callers.of(&caller).serve(stream, address, connect).await;
                }
                .boxed()
            };
            shared.accept(&socket, &serve).await;
        }));
        Ok(address)
    }

    /// Returns both ends of a connection over the link from `caller` to `node`, for a measurement. It is open at once,
    /// also over a cut, and its traffic is not counted.
    pub fn probe(
        &self,
        caller: &Peer,
        node: &Peer,
        port: Option<&Port>,
    ) -> io::Result<[TcpStream; 2]> {
        let (near, from) = with_reserve(connected_pair)?;
        let (to, far) = with_reserve(connected_pair)?;
        self.0.spawn(relay(from, to, self.0.path(caller, node, port, Counter::default())).boxed());
        Ok([near, far])
    }

    /// Closes all fronts and connections, and waits until they are closed.
    pub async fn close(&self) {
        self.0.closing.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
        self.0.listeners.clear();
    }
}

impl Shared {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.tasks.spawn(self.closing.clone().run_until_cancelled_owned(task));
    }

    fn path(&self, caller: &Peer, node: &Peer, port: Option<&Port>, counter: Counter) -> Path {
        let link = |from, to| self.board.live_link(from, to, port);
        Path { counter, forward: link(caller, node), backward: link(node, caller) }
    }

    /// Serves the connections of a listening socket. Never returns.
    async fn accept(
        &self,
        socket: &Socket,
        serve: &(dyn Fn(TcpStream, SocketAddr) -> BoxFuture<'static, ()> + Sync),
    ) {
        let accept_all = || async {
            let listener = TcpListener::from_std(socket.try_clone()?.into())?;
            loop {
                let (stream, from) = listener.accept().await?;
                self.spawn(serve(stream, from));
            }
        };
        loop {
            let Err::<std::convert::Infallible, io::Error>(error) = accept_all().await;
            tracing::debug!("cannot accept: {error}");
            loop {
                self.board.callers.of(&Peer::Clients).note_if_exhausted(&error);
                sleep(ERROR_BACKOFF).await;
                if !is_exhausted(&error) || has_room() {
                    break;
                }
            }
        }
    }

    fn counter(&self, caller: &Peer, node: &NodeId, port: u16) -> Option<Counter> {
        let caller = match caller {
            Peer::Node(id) if id == node => return None,
            Peer::Node(id) => Party::Node(id.clone()),
            Peer::Clients | Peer::Outside(_) => Party::Clients,
        };
        Some(self.board.meter.open(Route::new(caller, Party::Node(node.clone()), port)))
    }

    async fn connection(
        self: Arc<Self>,
        listener: Arc<Listener>,
        stream: TcpStream,
        from: SocketAddr,
    ) {
        let Front { address, ref node, ref port, backend, for_clients } = listener.front;
        let peer =
            if for_clients { Peer::Clients } else { self.dialers.identify(from, address).await };
        tracing::debug!(%peer, %node, front = %address, "connection");
        let counter = self.counter(&peer, node, backend.port());
        let proxy = self.board.callers.of(&peer);
        let may_be_call = counter.is_some() && !for_clients;
        let mut path =
            self.path(&peer, &Peer::Node(node.clone()), Some(port), counter.unwrap_or_default());
        let is_direct = path.is_healthy();
        let forward = |stream| {
            serve(stream, backend, path, &self.board.meter, |error| {
                proxy.note_if_exhausted(error);
                let is_refused = error.kind() == io::ErrorKind::ConnectionRefused;
                if is_refused && self.listeners.has_closed_late(&listener) && is_direct {
                    proxy.note_error(ProxyError::LateRefusal);
                }
            })
        };
        if !may_be_call {
            forward(stream).await;
        } else if proxy.dependency_at(address).is_none() {
            tokio::select! {
                biased;
                name = proxy.await_dependency_at(address) => proxy.note_resets(&name, 1),
                () = forward(stream) => {}
            }
        } else if let Ok((outer, inner)) =
            connected_pair().inspect_err(|e| proxy.note_if_exhausted(e))
        {
            let connect = std::future::ready(Ok(outer)).boxed();
            let intercept = Box::pin(proxy.serve(stream, address, connect));
            tokio::join!(biased; intercept, Box::pin(forward(inner)));
        }
    }
}
