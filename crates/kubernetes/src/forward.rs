//! Port-forwarding through the API server, for clients that cannot reach the pods' addresses. Each port of each node
//! has a local port, whose connections go to the node's current pod.
//!
//! Invariant: a node's local ports stay the same during the drill. A connection is reset immediately if it cannot be
//! forwarded or its pod is gone.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::Api;
use kube::api::Portforwarder;
use tokio::io::{
    AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, copy_bidirectional,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::objects::Pod;
use super::pod::State;
use firedrill_check::inventory::Endpoints;
use firedrill_core::runtime;

/// How clients reach the nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Clients {
    /// Directly if the pods' addresses respond, otherwise by port-forwarding.
    #[default]
    Auto,
    /// At the pods' addresses.
    Direct,
    /// Through the API server.
    Forward,
}

/// How long the API server may take to report that a forwarded port is closed.
const REFUSED: Duration = Duration::from_millis(300);
/// How long an address may take to respond.
const ANSWER: Duration = Duration::from_secs(1);
/// How long to keep a connection whose client has left, for the next client.
const SPARE: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted, for example because the process is out of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);
/// How many bytes to buffer from a client until its connection is forwarded.
const UNHEARD: usize = 1 << 16;

/// The local ports of one node, by name. They close on drop.
#[derive(Debug)]
pub(super) struct Forwards {
    at: BTreeMap<String, SocketAddr>,
    ending: CancellationToken,
}

impl Drop for Forwards {
    fn drop(&mut self) {
        self.ending.cancel();
    }
}

impl Forwards {
    /// Opens a local port for each of a node's ports. `pod` is the watched state of its pod.
    pub fn open(
        pods: &Api<Pod>,
        ports: &BTreeMap<String, u16>,
        pod: &watch::Sender<State>,
    ) -> std::io::Result<Forwards> {
        let ending = CancellationToken::new();
        let mut forwards = Forwards { at: BTreeMap::new(), ending: ending.clone() };
        for (name, port) in ports {
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            let listener = TcpListener::from_std(listener)?;
            forwards.at.insert(name.clone(), listener.local_addr()?);
            let (pods, pod, ending) = (pods.clone(), pod.subscribe(), ending.clone());
            let carrier = Carrier { pods, port: *port, pod, queue: Mutex::default(), ending };
            let carrier = Arc::new(carrier);
            carrier.beside(carrier.clone().accept(listener));
        }
        Ok(forwards)
    }

    /// The local addresses, by port name.
    pub fn endpoints(&self) -> Endpoints {
        self.at.iter().map(|(name, at)| (name.clone(), at.to_string())).collect()
    }
}

/// A forwarded connection to a pod's port, not yet assigned to a client.
struct Carried {
    /// The pod's uid.
    uid: String,
    upstream: BufReader<DuplexStream>,
    refused: BoxFuture<'static, Option<String>>,
    forward: Portforwarder,
    came: Instant,
}

impl Carried {
    /// Whether the other end is still open. Data that it has sent stays in the buffer.
    fn lives(&mut self) -> bool {
        let refused = (&mut self.refused).now_or_never().is_some();
        let said = self.upstream.fill_buf().now_or_never();
        !refused && said.is_none_or(|said| said.is_ok_and(|said| !said.is_empty()))
    }
}

impl Drop for Carried {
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
    spare: Vec<C>,
    /// The number of connections being opened.
    coming: usize,
}

impl<C> Default for Queue<C> {
    fn default() -> Queue<C> {
        Queue { waiting: VecDeque::new(), spare: vec![], coming: 0 }
    }
}

impl<C> Queue<C> {
    /// Adds a client. Returns its receiver, and whether to open another connection. A spare one may be open or on its
    /// way.
    fn next(&mut self) -> (oneshot::Receiver<Option<C>>, bool) {
        let (waiting, coming) = oneshot::channel();
        if let Some(spare) = self.spare.pop() {
            let _ = waiting.send(Some(spare));
            return (coming, false);
        }
        self.waiting.retain(|waiting| !waiting.is_closed());
        self.waiting.push_back(waiting);
        let wanted = self.coming < self.waiting.len();
        self.coming += usize::from(wanted);
        (coming, wanted)
    }

    /// Ends one attempt to open a connection. The result goes to the client that has waited the longest.
    fn came(&mut self, mut one: Option<C>) {
        self.coming -= 1;
        while let Some(waiting) = self.waiting.pop_front() {
            match waiting.send(one) {
                Ok(()) => return,
                Err(back) => one = back,
            }
        }
        self.spare.extend(one);
    }
}

struct Carrier {
    pods: Api<Pod>,
    port: u16,
    pod: watch::Receiver<State>,
    queue: Mutex<Queue<Carried>>,
    ending: CancellationToken,
}

impl Carrier {
    async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            let carrier = self.clone();
            self.beside(async move { carrier.carry(stream).await });
        }
    }

    fn beside(&self, task: impl Future<Output = ()> + Send + 'static) {
        let ending = self.ending.clone();
        runtime::spawn(async move { ending.run_until_cancelled(task).await });
    }

    async fn carry(self: Arc<Self>, mut stream: TcpStream) {
        if self.carried(&mut stream).await.is_none() {
            // Reset the connection, because a normal close would look like the end of the data.
            let _ = stream.set_zero_linger();
        }
    }

    /// Returns `None` if the connection did not end normally.
    async fn carried(self: Arc<Self>, stream: &mut TcpStream) -> Option<()> {
        let mut pod = self.pod.clone();
        let State { uid, container, .. } = pod.borrow().clone();
        if uid.is_empty() || !container.running {
            return None;
        }
        let mut said = vec![];
        let mut carried = tokio::select! {
            carried = self.next(&uid) => carried?,
            () = leaves(stream, &mut said) => return None,
        };
        carried.upstream.write_all(&said).await.ok()?;
        // The connection may belong to an earlier pod, because another client requested it.
        let Carried { uid, upstream, refused, .. } = &mut carried;
        tokio::select! {
            copied = copy_bidirectional(stream, upstream) => copied.ok().map(drop),
            // `None` means that the port was closed normally.
            Some(_) = refused => None,
            _ = pod.wait_for(|now| now.uid != *uid) => None,
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue<Carried>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next connection to this pod, or `None` if it cannot be opened.
    async fn next(self: &Arc<Self>, uid: &str) -> Option<Carried> {
        let (coming, wanted) = {
            let mut queue = self.queue();
            queue.spare.retain_mut(|spare| spare.uid == uid && spare.lives());
            queue.next()
        };
        if wanted {
            let carrier = self.clone();
            self.beside(async move {
                let carried = carrier.connect().await;
                carrier.queue().came(carried);
                sleep(SPARE).await;
                carrier.queue().spare.retain(|spare| spare.came.elapsed() < SPARE);
            });
        }
        coming.await.ok()?
    }

    async fn connect(&self) -> Option<Carried> {
        let State { pod, uid, .. } = self.pod.borrow().clone();
        let mut forward = self.pods.portforward(&pod, &[self.port]).await.ok()?;
        let (upstream, refused) = (forward.take_stream(self.port)?, forward.take_error(self.port)?);
        let (upstream, refused) = (BufReader::new(upstream), refused.boxed());
        Some(Carried { uid, upstream, refused, forward, came: Instant::now() })
    }
}

/// Waits until the client disconnects. Stores the data that it sends in the meantime.
async fn leaves(stream: &mut TcpStream, said: &mut Vec<u8>) {
    let mut part = [0; 4096];
    while said.len() < UNHEARD {
        match stream.read(&mut part).await {
            Ok(0) | Err(_) => return,
            Ok(length) => said.extend_from_slice(&part[..length]),
        }
    }
    std::future::pending().await
}

/// Whether a pod's port accepts connections, checked through the API server.
pub(super) async fn accepts(pods: &Api<Pod>, pod: &str, port: u16) -> bool {
    let Ok(mut forward) = pods.portforward(pod, &[port]).await else { return false };
    // The API server reports a refusal only while the stream is open.
    let (stream, refused) = (forward.take_stream(port), forward.take_error(port));
    let Some(refused) = refused else { return false };
    let accepts = !matches!(timeout(REFUSED, refused).await, Ok(Some(_)));
    drop(stream);
    forward.abort();
    accepts
}

/// Whether any of these addresses responds from here. A refused connection counts as a response, and so does an empty
/// list.
pub(super) async fn any_answers(addresses: &[SocketAddr]) -> bool {
    let asked = addresses.iter().map(|at| timeout(ANSWER, TcpStream::connect(*at)));
    let answered = futures::future::join_all(asked).await.into_iter().any(|said| match said {
        Ok(Ok(_)) => true,
        Ok(Err(e)) => e.kind() == std::io::ErrorKind::ConnectionRefused,
        Err(_) => false,
    });
    answered || addresses.is_empty()
}

/// Logged if clients connect directly.
pub(super) const DIRECT: &str = "clients reach the pods at their own addresses";

/// Logged if clients connect through the API server.
pub(super) const WARNING: &str = "clients reach the pods over the API server (port-forward): its \
    own failures are not the system's, and its time is in every latency";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_client_gets_an_abandoned_connection() {
        let mut queue = Queue::default();
        let (first, wanted) = queue.next();
        assert!(wanted);
        drop(first);
        // The second client gets the connection that was opened for the first. The third needs its own.
        let (mut second, wanted) = queue.next();
        assert!(!wanted);
        let (mut third, wanted) = queue.next();
        assert!(wanted);
        queue.came(Some(1));
        assert_eq!((second.try_recv(), third.try_recv().is_err()), (Ok(Some(1)), true));
        queue.came(None);
        assert_eq!(third.try_recv(), Ok(None));
        // A connection whose client has left goes to the next client immediately.
        let (fourth, _) = queue.next();
        drop(fourth);
        queue.came(Some(2));
        let (mut fifth, wanted) = queue.next();
        assert_eq!((fifth.try_recv(), wanted), (Ok(Some(2)), false));
        assert!(queue.next().1);
    }
}
