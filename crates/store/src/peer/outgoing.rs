//! Calls other nodes.
//!
//! Each peer has a pool of idle connections. A call takes one and returns it only after it has received the answer.
//! So if a call fails, times out or is dropped, its connection is closed.

use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{BasicNode, OptionalSend};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use crate::error::BackendError;
use crate::raft::{TypeConfig, Vote};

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

type CallError = RPCError<TypeConfig>;

fn unreachable(error: &Error) -> CallError {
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

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, CallError> {
        while !self.mute.load(Ordering::Relaxed) {
            match self.call(&Request::Append(rpc.clone()), option.hard_ttl()).await {
                Ok(Answer::Append(Ok(response))) => return Ok(response.into()),
                Ok(Answer::Append(Err(error))) => return Err(unreachable(&Error::other(error))),
                Ok(_) => return Err(unreachable(&mismatched_response())),
                // The link may be slow, and fewer entries may arrive in time. The library then sends the others again.
                Err(error) if error.kind() == ErrorKind::TimedOut && rpc.entries.len() > 1 => {
                    rpc.entries.truncate(rpc.entries.len().div_ceil(4));
                }
                Err(error) => return Err(unreachable(&error)),
            }
        }
        Err(unreachable(&Error::other(BackendError::NoQuorum)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        match self.call(&Request::Vote(rpc), option.hard_ttl()).await {
            Ok(Answer::Vote(Ok(response))) => Ok(response),
            Ok(Answer::Vote(Err(error))) => Err(unreachable(&Error::other(error))),
            Ok(_) => Err(unreachable(&mismatched_response())),
            Err(error) => Err(unreachable(&error)),
        }
    }

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: SnapshotOf<TypeConfig, ()>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        Err(Unreachable::new(&BackendError::SnapshotsUnsupported).into())
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}
