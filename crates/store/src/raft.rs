//! The types of the consensus library for this store, and its settings.
//!
//! Heartbeats and elections do not use the library's timers, see [`super::election_timer`]. The library also uses its
//! heartbeat interval as the time limit of replication calls, which must be longer than the round trip of a slow
//! link.

use std::time::Duration;

use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{Config, SnapshotPolicy};

use super::command::{Answers, Batch};

openraft::declare_raft_types!(
    /// The types of the consensus.
    pub(crate) TypeConfig:
        D = Batch,
        R = Answers,
);

pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type LogEntry = EntryOf<TypeConfig>;

/// Returns how long a call between nodes waits for a sign of life: less than the election timeout, more than the
/// round trip of a slow link.
pub(crate) fn call_limit(election: Duration) -> Duration {
    election * 5 / 6
}

/// How many times longer a call may take if the peer reports that it still works on it. A busy disk is not a lost
/// link, and a call that is given up has to start again.
const KEEPALIVE_FACTOR: u32 = 10;

/// Returns the settings of the library, or an error if it rejects the election timeout.
pub(crate) fn valid_settings(election: Duration) -> Result<Config, Box<openraft::ConfigError>> {
    let mut settings = settings(election).validate().map_err(Box::new)?;
    // The library uses this interval as the time limit of calls, but only accepts a value below the election timeout.
    settings.heartbeat_interval *= u64::from(KEEPALIVE_FACTOR);
    Ok(settings)
}

/// Returns the settings for an election timeout. Snapshots are disabled, because a drill only takes minutes.
fn settings(election: Duration) -> Config {
    let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX / 4);
    let (election, limit) = (millis(election), millis(call_limit(election)));
    Config {
        cluster_name: "firedrill-store".into(),
        heartbeat_interval: limit,
        election_timeout_min: election,
        // The lease that a voter grants to its leader.
        election_timeout_max: election + 1,
        enable_heartbeat: false,
        enable_elect: false,
        // A restarted leader waits for an election, like any other node.
        enable_leader_restore: Some(false),
        // A follower may have lost its disk, or run with the bug `lost-fsync`.
        allow_log_reversion: Some(true),
        snapshot_policy: SnapshotPolicy::Never,
        replication_lag_threshold: u64::MAX,
        max_payload_entries: 300,
        ..Config::default()
    }
}
