//! Reads at one entry, although the program chooses its servers itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::Exec;
use crate::client::{Client, Replicas, RunState};
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_record::inventory::{EntryPoint, NodeId, Region};

/// The process of these reads. The load does not reach this number.
const PROCESS: Process = 2_000_000;

type Slot = Arc<Mutex<Option<Box<dyn Client>>>>;

/// For each server, a program that knows no other one.
#[derive(Default)]
pub(super) struct Readers(parking_lot::Mutex<BTreeMap<NodeId, Slot>>);

impl std::fmt::Debug for Readers {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Readers")
    }
}

impl Readers {
    /// Uses the request `replica`, if the program has it.
    pub async fn read(&self, exec: &Exec, server: &NodeId, call: &Call) -> Option<Outcome> {
        let slot = self.0.lock().entry(server.clone()).or_default().clone();
        let mut slot = slot.lock().await;
        if slot.is_none()
            && !EntryPoint::is_url(server.as_str())
            && let Some(outcome) = exec.read_replica(server, call).await
        {
            return Some(outcome);
        }
        let mut client = slot.take().or_else(|| start(exec, server))?;
        let outcome = client.invoke(call).await;
        if !matches!(outcome, Outcome::Unknown(_)) {
            *slot = Some(client);
        }
        Some(outcome)
    }
}

fn start(exec: &Exec, server: &NodeId) -> Option<Box<dyn Client>> {
    let book = &exec.options.book;
    // A program may look only at the name of the region, so it is the one that prefers this entry most.
    let regions = book.regions().iter().filter_map(|region| {
        let rank = region.entries.iter().position(|entry| entry.servers.contains(server))?;
        let entry = EntryPoint::new(&region.entries[rank].name, vec![server.clone()]);
        Some((rank, Region::new(region.name.clone(), vec![entry])))
    });
    let book = match regions.min_by_key(|(rank, _)| *rank) {
        Some((_, region)) => book.clone().with_regions(vec![region]),
        None => book.only(server),
    };
    exec.for_copy(&book)?.ok()?.client(PROCESS).ok()
}
