//! Collects what the agents of a node count while they follow its system calls.
//!
//! An agent dies with its node, so the runner takes the counts from it throughout the fault.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::judge::{Measurement, confirmed, refuted};
use super::node_process::ProcessAgent;
use crate::node_process::protocol::{Done, Order, TracedCalls, TracedThreads};
use firedrill_core::runtime;

/// Shorter than the time for which an agent delays the first sync that fails.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What all agents of one node have reported so far. Clones share it.
#[derive(Debug, Default, Clone)]
pub struct TracingTotals {
    calls: Arc<Mutex<TracedCalls>>,
    leftovers: Arc<Mutex<BTreeSet<String>>>,
}

impl TracingTotals {
    /// The counts since the start of the drill.
    pub fn calls(&self) -> TracedCalls {
        *self.calls.lock()
    }

    /// The effects of skews that may have outlasted their heals, each with its remedy.
    pub fn leftovers(&self) -> Vec<String> {
        self.leftovers.lock().iter().cloned().collect()
    }

    /// Takes the agent's counts now, and in the background for as long as a fault needs its tracer.
    pub(super) async fn collect(&self, agent: &Arc<ProcessAgent>) {
        if !self.take(agent).await {
            return;
        }
        let totals = self.clone();
        // The agent exits when its connection is dropped.
        let agent = Arc::downgrade(agent);
        runtime::spawn(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let Some(agent) = agent.upgrade() else { return };
                if !totals.take(&agent).await {
                    return;
                }
            }
        });
    }

    /// Returns whether the agent may count more.
    async fn take(&self, agent: &ProcessAgent) -> bool {
        let Ok(Done::Traced { calls, is_active }) = agent.request(Order::TakeTracedCalls).await
        else {
            return false;
        };
        self.calls.lock().add(calls);
        is_active
    }

    /// Checks that no wait outlasts a skew.
    pub(super) fn check_waits(&self, traced: &TracedThreads) -> Option<Measurement> {
        traced.late_processes.first()?;
        let message = format!(
            "a wait of {} may last too long by the offset of the clock skew; restart the node",
            traced.late_processes.join(", ")
        );
        self.leftovers.lock().insert(message.clone());
        Some(refuted(message))
    }
}

/// Checks that the agent follows the node's threads during a stall, and not after it.
pub(super) fn check_stalls(
    is_stalled: bool,
    has_skew: bool,
    traced: &TracedThreads,
) -> Measurement {
    match (is_stalled, traced.count) {
        (true, 0) if !traced.is_suspended => {
            refuted("the agent follows none of its threads".into())
        }
        (true, count) => confirmed(format!("the agent holds back the syncs of {count} threads")),
        (false, 0) => confirmed("none of its threads is traced".into()),
        (false, _) if has_skew => confirmed("its syncs are not held back".into()),
        (false, count) => refuted(format!("{count} of its threads are still traced")),
    }
}
