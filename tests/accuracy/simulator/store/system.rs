//! The properties of a simulated system: gateways in front of a replicated store with one leader.

use firedrill_record::history::Call;

use super::Millis;
use super::cache::CachePolicy;
use super::defects::Defect;

#[derive(Debug, Clone)]
pub struct System {
    pub nodes: usize,
    /// The usual duration of a request. Some take up to twice as long.
    pub latency: Millis,
    /// The further time that one request in 50 takes.
    pub tail: Millis,
    /// The time from the loss of the leader until a majority has a new one.
    pub failover: Millis,
    /// The time from the order to kill a node until it is dead, if that is noticeable.
    pub kill_time: Option<Millis>,
    /// The time that a process needs to start.
    pub startup: Millis,
    /// The time that a returning member needs to catch up.
    pub catch_up: Millis,
    /// The time that the store needs to apply a write after it has acknowledged it. Writes wait in a backlog.
    pub apply_time: Millis,
    pub gateway: Gateway,
    /// The read cache of the gateways. It also answers while the store is down.
    pub cache: Option<CachePolicy>,
    /// The time that a gateway needs to refuse a request.
    pub refusal_time: Millis,
    pub defect: Option<Defect>,
    /// The length of a stall, the age of the oldest write that a failover loses, or the time for which the cache
    /// still misses invalidations after all members are back.
    pub defect_size: Millis,
}

/// What the gateways do with a request while the store has no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gateway {
    Refuses,
    /// They never answer it.
    Discards,
    /// They forward it when there is a leader again.
    Queues,
}

impl System {
    /// The gateways send requests to this number of backends in turn.
    pub fn backends(&self) -> usize {
        if self.defect_size < 3_000.0 { 10 } else { 40 }
    }

    /// Whether this call can take effect without an answer. The truth about other systems needs acknowledged changes.
    pub fn loses_answer_of(&self, call: &Call) -> bool {
        matches!(call, Call::Add { .. } | Call::Dequeue { .. })
            && self.gateway == Gateway::Discards
            && self.defect.is_none()
    }

    pub fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }
}
