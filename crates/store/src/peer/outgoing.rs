//! Calls other nodes.
//!
//! Each peer has a pool of idle connections. A call takes one and returns it only after it has received the answer.
//! So if a call fails, times out or is dropped, its connection is closed.

use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use openraft::error::{InstallSnapshotError, PayloadTooLarge, RPCError, RaftError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{AnyError, BasicNode};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use crate::error::BackendError;
use crate::raft::TypeConfig;

use super::wire::{self, Answer, Poll, Request};

/// The delay before replication retries an unreachable peer.
const BACKOFF: Duration = Duration::from_millis(50);

type Connection = Framed<TcpStream, LengthDelimitedCodec>;

/// The connections to all peers. Addresses come from this node's options, because other nodes may reach the same peer
/// at another address.
#[derive(Clone)]
pub(crate) struct Links {
    links: Arc<Vec<Link>>,
    mute: Arc<AtomicBool>,
}

/// The connections to one peer. Clones share them.
#[derive(Clone)]
pub(crate) struct Link {
    address: Arc<str>,
    /// How long a call waits for a sign of life.
    keepalive_timeout: Duration,
    idle: Arc<Mutex<Vec<Connection>>>,
    /// When the peer sent something last.
    last_contact: Arc<Mutex<Option<Instant>>>,
    mute: Arc<AtomicBool>,
}

impl Links {
    /// Creates links to the members at these addresses, in order of their IDs. A call fails if the peer gives no sign
    /// of life for `silence`.
    pub(crate) fn new<'a>(
        addresses: impl Iterator<Item = &'a str>,
        keepalive_timeout: Duration,
    ) -> Links {
        let mute = Arc::new(AtomicBool::new(false));
        let links =
            addresses.map(|address| Link::new(address, keepalive_timeout, mute.clone())).collect();
        Links { links: Arc::new(links), mute }
    }

    /// Stops or resumes the sending of heartbeats and log entries.
    pub(crate) fn mute(&self, mute: bool) {
        if self.mute.swap(mute, Ordering::Relaxed) != mute {
            tracing::info!(mute, "a leader that no majority answers is silent");
        }
    }

    /// Returns the link to a member, if that exists.
    fn to(&self, peer: u64) -> Option<&Link> {
        usize::try_from(peer).ok().and_then(|index| self.links.get(index))
    }

    /// Returns the number of other members that have sent something within `limit`.
    pub(crate) fn count_reachable(&self, me: u64, limit: Duration) -> usize {
        self.others(me)
            .filter(|link| link.last_contact.lock().is_some_and(|at| at.elapsed() < limit))
            .count()
    }

    /// Returns the links to all other members.
    pub(crate) fn others(&self, me: u64) -> impl Iterator<Item = &Link> {
        (0..).zip(&*self.links).filter(move |(id, _)| *id != me).map(|(_, link)| link)
    }
}

impl Link {
    fn new(address: &str, keepalive_timeout: Duration, mute: Arc<AtomicBool>) -> Link {
        Link {
            address: Arc::from(address),
            keepalive_timeout,
            idle: Arc::default(),
            last_contact: Arc::default(),
            mute,
        }
    }

    async fn call(&self, request: &Request, limit: Duration) -> std::io::Result<Answer> {
        let work = self.attempt(wire::encode(request)?);
        tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }

    async fn attempt(&self, frame: Bytes) -> std::io::Result<Answer> {
        if let Some(pooled) = self.take() {
            match self.exchange(pooled, frame.clone()).await {
                Ok(answer) => return Ok(answer),
                Err(error) if error.kind() == ErrorKind::TimedOut => return Err(error),
                // The peer closed this connection while it was idle, so the other idle connections are probably
                // closed, too. A retry is safe, because all calls are idempotent.
                Err(_) => self.idle.lock().clear(),
            }
        }
        let stream = self.with_keepalive_timeout(TcpStream::connect(&*self.address)).await?;
        stream.set_nodelay(true)?;
        self.exchange(Framed::new(stream, wire::codec()), frame).await
    }

    async fn exchange(&self, mut connection: Connection, frame: Bytes) -> std::io::Result<Answer> {
        self.with_keepalive_timeout(connection.send(frame)).await?;
        loop {
            let next =
                async { connection.next().await.unwrap_or(Err(ErrorKind::UnexpectedEof.into())) };
            let frame = self.with_keepalive_timeout(next).await?;
            *self.last_contact.lock() = Some(Instant::now());
            match wire::decode(&frame)? {
                Answer::Working => {}
                answer => {
                    self.idle.lock().push(connection);
                    return Ok(answer);
                }
            }
        }
    }

    async fn with_keepalive_timeout<T>(
        &self,
        step: impl Future<Output = std::io::Result<T>>,
    ) -> std::io::Result<T> {
        let step = tokio::time::timeout(self.keepalive_timeout, step).await;
        step.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }

    fn take(&self) -> Option<Connection> {
        self.idle.lock().pop()
    }
}

/// Asks a peer whether it would vote for this node. Returns `None` if there is no answer in time.
pub(crate) async fn poll(link: &Link, request: Poll, limit: Duration) -> Option<bool> {
    match link.call(&Request::Poll(request), limit).await {
        Ok(Answer::Poll(granted)) => Some(granted),
        Ok(_) | Err(_) => None,
    }
}

type CallError<E = openraft::error::Infallible> = RPCError<u64, BasicNode, RaftError<u64, E>>;

fn unreachable<E: std::error::Error>(error: &Error) -> CallError<E> {
    RPCError::Unreachable(Unreachable::new(error))
}

fn mismatched_response() -> Error {
    Error::new(ErrorKind::InvalidData, BackendError::MismatchedResponse)
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &BasicNode) -> Link {
        let unknown_member = || Link::new("no such member", Duration::ZERO, self.mute.clone());
        self.to(target).cloned().unwrap_or_else(unknown_member)
    }
}

impl RaftNetwork<TypeConfig> for Link {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        if self.mute.load(Ordering::Relaxed) {
            return Err(unreachable(&Error::other(BackendError::NoQuorum)));
        }
        let entries = rpc.entries.len() as u64;
        // Time out before the library does, so that it receives the reason.
        let limit = option.hard_ttl().saturating_sub(Duration::from_millis(10));
        match self.call(&Request::Append(rpc), limit).await {
            Ok(Answer::Append(Ok(response))) => Ok(response),
            Ok(Answer::Append(Err(error))) => Err(unreachable(&Error::other(error))),
            Ok(_) => Err(unreachable(&mismatched_response())),
            // The link may be slow, and fewer entries may arrive in time.
            Err(error) if error.kind() == ErrorKind::TimedOut && entries > 1 => {
                Err(PayloadTooLarge::new_entries_hint((entries / 4).max(1)).into())
            }
            Err(error) => Err(unreachable(&error)),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError> {
        match self.call(&Request::Vote(rpc), option.hard_ttl()).await {
            Ok(Answer::Vote(Ok(response))) => Ok(response),
            Ok(Answer::Vote(Err(error))) => Err(unreachable(&Error::other(error))),
            Ok(_) => Err(unreachable(&mismatched_response())),
            Err(error) => Err(unreachable(&error)),
        }
    }

    async fn install_snapshot(
        &mut self,
        _rpc: InstallSnapshotRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<InstallSnapshotError>> {
        let error = AnyError::error(BackendError::SnapshotsUnsupported);
        Err(RPCError::Unreachable(Unreachable::new(&error)))
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}
