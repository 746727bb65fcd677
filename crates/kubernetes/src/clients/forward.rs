//! Port-forwarding through the API server, for clients that cannot reach the pods' addresses. Each port of each node
//! has a local port, whose connections go to the node's current pod.
//!
//! Invariant: a node's local ports stay the same during the drill. A connection is reset immediately if it cannot be
//! forwarded or its pod is gone.
//!
//! Each connection costs several handshakes, 27 ms of processor time in a small cluster. So if a client times out, the
//! next one takes over its stream. Rejected: discarding such streams, which kept a slow cluster so busy that no agent
//! could start.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::Api;
use kube::api::Portforwarder;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::nodes::context::Silence;
use crate::objects::Pod;
use crate::objects::pod::PodState;
use firedrill_agent::network::connect::connect;
use firedrill_agent::network::protocol::Connect;
use firedrill_agent::relay::wait_for_disconnect;
use firedrill_core::runtime;
use firedrill_host::mysql;
use firedrill_record::inventory::Endpoints;

/// How clients reach the nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAccess {
    /// Directly if the pods' addresses respond, otherwise by port-forwarding.
    #[default]
    Auto,
    /// At the pods' addresses.
    Direct,
    /// Through the API server.
    Forward,
}

/// How long the API server may take to report that a forwarded port is closed.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(300);
/// How long an address may take to respond.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to keep a connection whose client has left, for the next client.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted, for example because the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// The local ports of one node, by name. They close on drop.
#[derive(Debug)]
pub(crate) struct Forwards {
    addresses: BTreeMap<String, SocketAddr>,
    shutdown: CancellationToken,
}

impl Drop for Forwards {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl Forwards {
    /// Opens a local port for each of a node's ports. `pod` is the watched state of its pod. Nothing passes
    /// during its `silence`.
    pub fn open(
        pods: &Api<Pod>,
        ports: &BTreeMap<String, u16>,
        pod: &watch::Sender<PodState>,
        silence: &watch::Sender<Silence>,
    ) -> std::io::Result<Forwards> {
        let shutdown = CancellationToken::new();
        let mut forwards = Forwards { addresses: BTreeMap::new(), shutdown: shutdown.clone() };
        for (name, port) in ports {
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            let listener = TcpListener::from_std(listener)?;
            forwards.addresses.insert(name.clone(), listener.local_addr()?);
            let pods = pods.clone();
            let pod = pod.subscribe();
            let shutdown = shutdown.clone();
            let silence = silence.subscribe();
            let forwarder =
                Forwarder { pods, port: *port, pod, silence, queue: Mutex::default(), shutdown };
            let forwarder = Arc::new(forwarder);
            forwarder.spawn(forwarder.clone().accept(listener));
        }
        Ok(forwards)
    }

    /// The local addresses, by port name.
    pub fn endpoints(&self) -> Endpoints {
        self.addresses.iter().map(|(name, address)| (name.clone(), address.to_string())).collect()
    }
}

/// A forwarded connection to a pod's port, not yet assigned to a client.
struct Tunnel {
    /// The pod's uid.
    uid: String,
    upstream: BufReader<DuplexStream>,
    refusal: BoxFuture<'static, Option<String>>,
    forward: Portforwarder,
    opened_at: Instant,
}

impl Tunnel {
    /// Whether the other end is still open. Data that it has sent stays in the buffer.
    fn is_open(&mut self) -> bool {
        let refusal = (&mut self.refusal).now_or_never().is_some();
        let buffered = self.upstream.fill_buf().now_or_never();
        !refusal
            && buffered.is_none_or(|buffered| buffered.is_ok_and(|buffered| !buffered.is_empty()))
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.forward.abort();
    }
}

/// Clients that wait for a forwarded connection, and connections whose client has left.
///
/// The next client gets such a connection. If it were closed instead, impatient clients that reconnect repeatedly
/// would keep a slow API server busy with unused connections, and none of them would ever be served.
struct Queue<C> {
    waiting: VecDeque<oneshot::Sender<Option<C>>>,
    idle: Vec<C>,
    /// The number of connections being opened.
    opening: usize,
}

impl<C> Default for Queue<C> {
    fn default() -> Queue<C> {
        Queue { waiting: VecDeque::new(), idle: vec![], opening: 0 }
    }
}

impl<C> Queue<C> {
    /// Adds a client. Returns its receiver, and whether to open another connection. A spare one may be open or on its
    /// way.
    fn next(&mut self) -> (oneshot::Receiver<Option<C>>, bool) {
        let (waiting, receiver) = oneshot::channel();
        if let Some(idle) = self.idle.pop() {
            let _ = waiting.send(Some(idle));
            return (receiver, false);
        }
        self.waiting.retain(|waiting| !waiting.is_closed());
        self.waiting.push_back(waiting);
        let must_open = self.opening < self.waiting.len();
        self.opening += usize::from(must_open);
        (receiver, must_open)
    }

    /// Ends one attempt to open a connection. The result goes to the client that has waited the longest.
    fn complete(&mut self, mut connection: Option<C>) {
        self.opening -= 1;
        while let Some(waiting) = self.waiting.pop_front() {
            match waiting.send(connection) {
                Ok(()) => return,
                Err(returned) => connection = returned,
            }
        }
        self.idle.extend(connection);
    }
}

struct Forwarder {
    pods: Api<Pod>,
    port: u16,
    pod: watch::Receiver<PodState>,
    silence: watch::Receiver<Silence>,
    queue: Mutex<Queue<Tunnel>>,
    shutdown: CancellationToken,
}

impl Forwarder {
    async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            let forwarder = self.clone();
            self.spawn(async move { forwarder.serve(stream).await });
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let shutdown = self.shutdown.clone();
        runtime::spawn(async move { shutdown.run_until_cancelled(task).await });
    }

    async fn serve(self: Arc<Self>, mut stream: TcpStream) {
        if self.relay(&mut stream).await.is_none() {
            // Reset the connection, because a normal close would look like the end of the data.
            let _ = stream.set_zero_linger();
        }
    }

    /// Returns `None` if the connection did not end normally.
    async fn relay(self: Arc<Self>, stream: &mut TcpStream) -> Option<()> {
        let mut pod = self.pod.clone();
        let PodState { uid, container, .. } = pod.borrow().clone();
        if uid.is_empty() || !container.running {
            return None;
        }
        let mut buffered = vec![];
        let mut tunnel = tokio::select! {
            tunnel = self.unless_silent(&uid, self.next(&uid)) => tunnel?,
            () = wait_for_disconnect(stream, &mut buffered) => return None,
        };
        tunnel.upstream.write_all(&buffered).await.ok()?;
        // The connection may belong to an earlier pod, because another client requested it.
        let Tunnel { uid, upstream, refusal, .. } = &mut tunnel;
        let copy = self.unless_silent(uid, copy_bidirectional(stream, upstream));
        tokio::select! {
            copied = copy => copied.ok().map(drop),
            // `None` means that the port was closed normally.
            Some(_) = refusal => None,
            _ = pod.wait_for(|current| current.uid != *uid) => None,
        }
    }

    /// Does the work only while the pod with this uid is not silent.
    async fn unless_silent<T>(&self, uid: &str, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        let mut silence = self.silence.clone();
        loop {
            let may_work = {
                let current = silence.borrow_and_update();
                !current.is_total && !current.pods.contains(uid)
            };
            tokio::select! {
                biased;
                Ok(()) = silence.changed() => {}
                output = &mut work, if may_work => return output,
                else => return work.await,
            }
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue<Tunnel>> {
        self.queue.lock()
    }

    /// The next connection to this pod, or `None` if it cannot be opened.
    async fn next(self: &Arc<Self>, uid: &str) -> Option<Tunnel> {
        let (receiver, must_open) = {
            let mut queue = self.queue();
            queue.idle.retain_mut(|idle| idle.uid == uid && idle.is_open());
            queue.next()
        };
        if must_open {
            let forwarder = self.clone();
            self.spawn(async move {
                let tunnel = forwarder.connect().await;
                forwarder.queue().complete(tunnel);
                sleep(IDLE_TIMEOUT).await;
                forwarder.queue().idle.retain(|idle| idle.opened_at.elapsed() < IDLE_TIMEOUT);
            });
        }
        receiver.await.ok()?
    }

    async fn connect(&self) -> Option<Tunnel> {
        let PodState { pod, uid, .. } = self.pod.borrow().clone();
        let mut forward = self.pods.portforward(&pod, &[self.port]).await.ok()?;
        let upstream = forward.take_stream(self.port)?;
        let refusal = forward.take_error(self.port)?;
        let upstream = BufReader::new(upstream);
        let refusal = refusal.boxed();
        Some(Tunnel { uid, upstream, refusal, forward, opened_at: Instant::now() })
    }
}

/// Whether a pod's port accepts connections, checked through the API server.
pub(crate) async fn accepts(pods: &Api<Pod>, pod: &str, port: u16) -> bool {
    let Ok(mut forward) = pods.portforward(pod, &[port]).await else { return false };
    // The API server reports a refusal only while the stream is open.
    let stream = forward.take_stream(port);
    let refusal = forward.take_error(port);
    let Some(refusal) = refusal else { return false };
    let accepts = !matches!(timeout(REFUSAL_TIMEOUT, refusal).await, Ok(Some(_)));
    drop(stream);
    forward.abort();
    accepts
}

/// Whether any of these addresses responds from here. A refused connection counts as a response, and so does an empty
/// list.
pub(crate) async fn any_responds(addresses: &[SocketAddr]) -> bool {
    let attempts = addresses.iter().map(|address| async move {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(*address)).await {
            Ok(Err(e)) => e.kind() == std::io::ErrorKind::ConnectionRefused,
            attempt => mysql::is_accepted(attempt, address.port()).await,
        }
    });
    let responded = futures::future::join_all(attempts).await.contains(&true);
    responded || addresses.is_empty()
}

/// Whether any of these addresses accepts a connection from here.
pub(crate) async fn any_accepts(addresses: &[SocketAddr]) -> bool {
    let attempts = addresses.iter().map(|address| connect(*address, CONNECT_TIMEOUT));
    futures::future::join_all(attempts).await.iter().any(|(how, _)| *how == Connect::Accepted)
}

/// Logged if clients connect directly.
pub(crate) const DIRECT_NOTE: &str = "clients reach the pods at their own addresses";

/// Logged if clients connect through the API server.
pub(crate) const FORWARDED_NOTE: &str = "clients reach the pods over the API server \
    (port-forward): its own failures are not the system's, and its time is in every latency";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_client_gets_an_abandoned_connection() {
        let mut queue = Queue::default();
        let (first, must_open) = queue.next();
        assert!(must_open);
        drop(first);
        // The second client gets the connection that was opened for the first. The third needs its own.
        let (mut second, must_open) = queue.next();
        assert!(!must_open);
        let (mut third, must_open) = queue.next();
        assert!(must_open);
        queue.complete(Some(1));
        assert_eq!((second.try_recv(), third.try_recv().is_err()), (Ok(Some(1)), true));
        queue.complete(None);
        assert_eq!(third.try_recv(), Ok(None));
        // A connection whose client has left goes to the next client immediately.
        let (fourth, _) = queue.next();
        drop(fourth);
        queue.complete(Some(2));
        let (mut fifth, must_open) = queue.next();
        assert_eq!((fifth.try_recv(), must_open), (Ok(Some(2)), false));
        assert!(queue.next().1);
    }
}
