//! The evidence for the `convergence` of a group with its own client.
//!
//! That client does not know the application's data. So it inserts markers into a set of its own during the load, and
//! at the end reads the set from each replica. Invariant: the replicas are read only after a last marker was
//! acknowledged, because equal sets from before the faults would prove nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::System;
use crate::drill::context::Context;
use crate::drill::nodes::NodeStates;
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::run::GroupOperation;
use firedrill_record::history::{Call, Membership, Outcome, Reply, Stage, Time};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::Driver;
use firedrill_workload::{Sink, final_reads};

const PERIOD: Duration = Duration::from_millis(500);
/// The time limit of one call.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long the last marker may take, and how long the reads.
const LIMIT: Duration = Duration::from_secs(30);
/// The last marker and its process have numbers from here, and the reads' processes from twice that.
const LAST: u32 = 10_000_000;

/// Inserts a marker as a new process, whose number is the marker.
async fn insert(driver: &dyn Driver, key: u32, marker: u32) -> bool {
    let Ok(mut client) = driver.client(marker) else { return false };
    let call = Call::Insert { key, element: marker.into() };
    let limit = TIMEOUT + client.startup_allowance();
    timeout(limit, client.invoke(&call)).await.is_ok_and(|outcome| outcome.is_ok())
}

/// Inserts markers until the result is dropped.
pub(in crate::drill) fn write(system: &System) -> Option<AbortOnDropHandle<()>> {
    let key = system.marker_key()?;
    let driver = system.driver.clone();
    Some(AbortOnDropHandle::new(runtime::spawn(async move {
        for marker in 0..LAST {
            insert(driver.as_ref(), key, marker).await;
            sleep(PERIOD).await;
        }
    })))
}

/// Keeps the last read of each replica, and prefers one that succeeded.
#[derive(Default)]
struct Reads {
    nodes: Mutex<Vec<Option<NodeId>>>,
    last: Mutex<BTreeMap<Option<NodeId>, (Time, Outcome)>>,
}

impl Sink for Reads {
    fn invoked(&self, start: Invocation) -> u64 {
        let mut nodes = self.nodes.lock();
        nodes.push(if start.stage == Stage::Replica { start.node } else { None });
        nodes.len() as u64 - 1
    }
    fn returned(&self, id: u64, _: Time, at: Time, outcome: Outcome) {
        let Some(node) = self.nodes.lock().get(id as usize).cloned() else { return };
        let mut last = self.last.lock();
        if outcome.is_ok() || last.get(&node).is_none_or(|(_, before)| !before.is_ok()) {
            last.insert(node, (at, outcome));
        }
    }
    fn dropped(&self, _: Time) {}
}

/// Inserts the last marker, and records what each replica holds.
pub(in crate::drill) async fn read(context: &Context, states: &NodeStates, system: &System) {
    let (Some(key), Some(group)) = (system.marker_key(), system.name()) else { return };
    let last = async {
        let mut marker = LAST;
        while !insert(system.driver.as_ref(), key, marker).await {
            marker += 1;
            sleep(PERIOD).await;
        }
        Call::Insert { key, element: marker.into() }
    };
    let Ok(call) = timeout(LIMIT, last).await else {
        return tracing::warn!("group {group} accepts no write, so its replicas are not read");
    };
    let record = |node, at, call, outcome| {
        let operation = GroupOperation::new(node, at, call, outcome);
        context.emit(EventKind::GroupOperation { group: group.into(), operation });
    };
    record(None, context.now(), call, Outcome::Ok(Reply::Done));
    let dead = states.down();
    let mut nodes = system.book.serving("client");
    nodes.retain(|node| system.roster.of(node).is_none_or(|m| m == Membership::Replica));
    nodes.retain(|node| !dead.contains(node));
    let calls = vec![Call::Elements { key }];
    let deadline = context.now() + LIMIT;
    let options = final_reads::Options {
        nodes,
        calls,
        interval: Duration::ZERO,
        process: 2 * LAST,
        timeout: TIMEOUT,
        deadline,
    };
    let reads = Arc::new(Reads::default());
    final_reads::run(options, system.driver.clone(), reads.clone(), context.clock).await;
    for (node, (at, outcome)) in std::mem::take(&mut *reads.last.lock()) {
        record(node, at, Call::Elements { key }, outcome);
    }
}
