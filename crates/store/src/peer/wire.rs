//! The messages between nodes.

use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio_util::codec::LengthDelimitedCodec;

use crate::raft::{LogId, TypeConfig};

/// A call to a peer.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<u64>),
    Poll(Poll),
}

/// The answer to a call.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Answer {
    Append(Result<AppendEntriesResponse<u64>, RaftError<u64>>),
    Vote(Result<VoteResponse<u64>, RaftError<u64>>),
    /// Whether the peer would vote for the sender.
    Poll(bool),
    /// The peer is alive and still works on the call. The answer follows.
    Working,
}

/// Asks for a vote without an election: Raft's pre-vote (Ongaro's thesis, 9.6). It does not change any state or term.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Poll {
    /// The last entry in the sender's log.
    pub last_log: Option<LogId>,
}

/// Allows frames of up to 64 MiB, far more than a replication call needs.
pub(crate) fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder().max_frame_length(64 << 20).new_codec()
}

pub(crate) fn encode<T: Serialize>(value: &T) -> std::io::Result<tokio_util::bytes::Bytes> {
    Ok(serde_json::to_vec(value)?.into())
}

pub(crate) fn decode<T: DeserializeOwned>(frame: &[u8]) -> std::io::Result<T> {
    Ok(serde_json::from_slice(frame)?)
}
