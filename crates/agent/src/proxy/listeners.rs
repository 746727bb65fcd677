//! Makes each front listen only while its node does, so that the kernel refuses connections as the node's would.
//! Callers depend on that: nginx repeats a refused POST at another server, but not one that was reset.
//!
//! The kernel has no event for the start or the end of a listener, so a thread polls. Behind a cut, a front listens in
//! any case, because no refusal would arrive.
//!
//! Invariant: a front stays bound, and no other socket can take its address.

use std::collections::BTreeMap;
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::{Domain, Socket, Type};
use tokio::sync::watch;

use super::socket::Lookup;
use super::switchboard::Switchboard;
use firedrill_core::condition::{Delivery, Peer, Port};
use firedrill_record::history::calls::ProxyError;
use firedrill_record::inventory::NodeId;

/// Length of the accept queue. If it overflows, a client retries only after a second, and the delay would be
/// attributed to the node.
const BACKLOG: i32 = 4096;
/// The intervals of the polls. One takes about 30 µs with the thread's wake-up. A connection is reset if it arrives
/// between the end of a listener and the next poll, so the interval is shortest when that end is expected.
const WHILE_STOPPING: Duration = Duration::from_micros(200);
const WHILE_STARTING: Duration = Duration::from_millis(2);
const OTHERWISE: Duration = Duration::from_millis(20);

/// A proxy address that clients connect to instead of a node's own.
#[derive(Debug, Clone)]
pub struct Front {
    /// Address where it listens.
    pub address: SocketAddr,
    /// The node behind it.
    pub node: NodeId,
    /// The name of the node's port.
    pub port: Port,
    /// Address of the node.
    pub backend: SocketAddr,
    /// True for a client front, which does not identify clients.
    pub for_clients: bool,
}

/// What firedrill has last done to a node's process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It was started, and is not ready yet.
    Starting,
    /// It has been ready.
    #[default]
    Running,
    /// It is asked to end.
    Stopping,
    /// It is about to be killed. Its fronts already refuse.
    Killing,
    /// It has ended.
    Down,
}

/// The socket of a front.
#[derive(Debug)]
pub struct Listener {
    pub(super) front: Front,
    pub(super) socket: Socket,
    pub(super) is_open: watch::Sender<bool>,
}

impl Listener {
    pub(super) fn bind(front: Front) -> io::Result<Listener> {
        Ok(Listener { socket: listen(front.address)?, front, is_open: watch::Sender::new(true) })
    }

    /// Returns how many waiting connections it has reset.
    fn set_open(&self, is_open: bool) -> io::Result<usize> {
        // Closed only after the listener, so that a caller's next attempt is refused.
        let mut waiting = vec![];
        if *self.is_open.borrow() != is_open {
            // Listening next to earlier connections needs this option. It would also let others bind meanwhile.
            self.socket.set_reuse_address(is_open)?;
            if is_open {
                self.socket.listen(BACKLOG)
            } else {
                let accepted = std::iter::from_fn(|| self.socket.accept().ok());
                let will_reset =
                    |(one, _): &(Socket, _)| one.set_linger(Some(Duration::ZERO)).is_ok();
                waiting.extend(accepted.take(BACKLOG as usize).filter(will_reset));
                self.socket.shutdown(Shutdown::Read)
            }?;
            self.is_open.send_replace(is_open);
        }
        Ok(waiting.len())
    }
}

pub(super) fn listen(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG).map(|()| socket)
}

/// The sockets of all fronts.
#[derive(Debug)]
pub struct Listeners {
    board: Arc<Switchboard>,
    state: Mutex<(Lookup, BTreeMap<NodeId, Node>)>,
    poller: OnceLock<Thread>,
}

#[derive(Debug, Default)]
struct Node {
    phase: Phase,
    listeners: Vec<Arc<Listener>>,
    next_poll: Option<Instant>,
}

impl Listeners {
    pub(super) fn start(board: Arc<Switchboard>) -> io::Result<Arc<Listeners>> {
        let state = Mutex::new((Lookup::new(), BTreeMap::new()));
        let listeners = Arc::new(Listeners { board, state, poller: OnceLock::new() });
        let weak = Arc::downgrade(&listeners);
        let poller = thread::Builder::new().name("fronts".into()).spawn(move || {
            while let Some(next) = Weak::upgrade(&weak).map(|all| all.poll(|_| false)) {
                thread::park_timeout(next.saturating_duration_since(Instant::now()));
            }
        })?;
        listeners.poller.get_or_init(|| poller.thread().clone());
        Ok(listeners)
    }

    pub(super) fn add(&self, listener: Arc<Listener>) {
        let id = listener.front.node.clone();
        self.state.lock().1.entry(id.clone()).or_default().listeners.push(listener);
        self.update(&id);
    }

    pub(super) fn clear(&self) {
        self.state.lock().1.clear();
    }

    /// Sets the phase of a node, and updates its fronts.
    pub fn set_phase(&self, id: &NodeId, phase: Phase) {
        self.state.lock().1.entry(id.clone()).or_default().phase = phase;
        self.update(id);
        self.poller.get().into_iter().for_each(Thread::unpark);
    }

    /// Updates the fronts of a node now.
    pub fn update(&self, id: &NodeId) {
        self.poll(|other| other == id);
    }

    /// Updates those of all nodes, after a change of links.
    pub fn update_all(&self) {
        self.poll(|_| true);
    }

    /// Updates a front whose node has refused a connection. Returns whether the front should have refused it. A kill
    /// resets the newest connections without a proxy, too.
    pub(super) fn has_closed_late(&self, Listener { front, is_open, .. }: &Listener) -> bool {
        self.update(&front.node);
        let phase = self.state.lock().1.get(&front.node).map(|node| node.phase);
        !*is_open.borrow() && phase != Some(Phase::Killing)
    }

    /// Updates the nodes that are due or chosen. Returns when the next one is due.
    fn poll(&self, is_chosen: impl Fn(&NodeId) -> bool) -> Instant {
        let (lookup, nodes) = &mut *self.state.lock();
        let now = Instant::now();
        let running = nodes.iter().filter(|(_, node)| node.phase < Phase::Killing);
        let peers: Vec<_> = running.map(|(id, _)| Peer::Node(id.clone())).collect();
        for (id, node) in nodes.iter_mut() {
            if node.next_poll > Some(now) && !is_chosen(id) {
                continue;
            }
            let mut has_listener = false;
            for port in node.listeners.chunk_by(|a, b| a.front.backend == b.front.backend) {
                let listens = node.phase != Phase::Killing
                    && lookup
                        .is_listening(port[0].front.backend)
                        .unwrap_or(node.phase != Phase::Down);
                has_listener |= listens;
                for listener in port {
                    let callers =
                        if listener.front.for_clients { &[Peer::Clients] } else { &peers[..] };
                    let address = listener.front.address;
                    // The kernel would refuse the attempts unseen.
                    let is_counted = self.board.callers.count_connections_to(address);
                    let is_open = listens || is_counted || self.is_cut(&listener.front, callers);
                    match listener.set_open(is_open) {
                        Ok(_) if node.phase == Phase::Killing => {}
                        Ok(resets) => (0..resets).for_each(|_| {
                            let proxy = self.board.callers.of(&Peer::Clients);
                            proxy.note_error(ProxyError::LateRefusal);
                        }),
                        Err(error) => tracing::warn!("cannot open or close {address}: {error}"),
                    }
                }
            }
            let interval = match node.phase {
                Phase::Stopping if has_listener => WHILE_STOPPING,
                Phase::Starting => WHILE_STARTING,
                _ => OTHERWISE,
            };
            node.next_poll = Some(now + interval);
        }
        nodes.values().filter_map(|node| node.next_poll).fold(now + OTHERWISE, Instant::min)
    }

    fn is_cut(&self, front: &Front, callers: &[Peer]) -> bool {
        let node = Peer::Node(front.node.clone());
        let link = |from, to| self.board.requested(from, to, Some(&front.port));
        let drops = |from, to| link(from, to).delivery == Delivery::Drop;
        callers.iter().any(|caller| drops(caller, &node) || drops(&node, caller))
    }
}
