//! The messages between nodes.

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio_util::codec::LengthDelimitedCodec;

use crate::raft::{LogId, TypeConfig, Vote};

/// A call to a peer.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    Poll(Poll),
}

/// The answer to a call.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Answer {
    Append(Result<Appended, RaftError<TypeConfig>>),
    Vote(Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>>),
    /// Whether the peer would vote for the sender.
    Poll(bool),
    /// The peer is alive and still works on the call. The answer follows.
    Working,
}

/// The library's [`AppendResult`], which it cannot serialize.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Appended {
    /// The follower has the log up to this entry.
    UpTo(Option<LogId>),
    /// The follower lacks the entry that precedes those of the call.
    Conflict(LogId),
    /// The follower knows a later election.
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for Appended {
    fn from(result: AppendResult<TypeConfig>) -> Appended {
        match result {
            Ok(last) => Appended::UpTo(last),
            Err(AppendError::Conflict { log_id, .. }) => Appended::Conflict(log_id),
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote),
        }
    }
}

impl From<Appended> for AppendResult<TypeConfig> {
    fn from(appended: Appended) -> AppendResult<TypeConfig> {
        match appended {
            Appended::UpTo(last) => Ok(last),
            Appended::Conflict(log_id) => Err(AppendError::Conflict { log_id, hint: None }),
            Appended::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        }
    }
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
