//! Chooses the entries at which the final reads are repeated.
//!
//! Those of `regions` must have all data. Without regions, each zone is an entry, but it may hold only a part of the
//! data by design. So it counts only if it has shown the writes of the other zones before the first fault.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::context::Context;
use super::groups::System;
use super::monitor::Monitor;
use super::reconcile::Reconciler;
use firedrill_core::event::EventKind;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::{Call, Key, Outcome, Reply};
use firedrill_record::inventory::{EntryPoint, Inventory, NodeId, Region};

/// The pause between two comparisons.
const PERIOD: Duration = Duration::from_millis(400);
/// The most comparisons. A replica that is later than that is a backup.
const ATTEMPTS: u32 = 50;
/// The most keys that an entry must show. With half of the keys, it would show five in one of 32 drills.
const KEYS: usize = 5;

/// How the data of the entries is compared.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// How long after the last heal an entry may still lack writes.
    pub wait: Duration,
    /// Whether each server is an entry, and must have all data: `convergence` with the client `http`.
    pub is_each_server: bool,
    /// Whether only `lost-writes` looks at them.
    pub is_only_for_losses: bool,
}

pub(super) struct Entries<'a> {
    system: &'a System,
    /// Each with whether it shares its data. `None`: it has not answered.
    all: Vec<(EntryPoint, Mutex<Option<bool>>)>,
}

impl<'a> Entries<'a> {
    pub fn new(options: Option<Options>, system: &'a System, inventory: &Inventory) -> Entries<'a> {
        let regions = system.book.regions();
        let nodes = inventory.only(&system.book.serving("client"));
        let mut all = match regions {
            [] => nodes
                .zones()
                .into_iter()
                .map(|zone| EntryPoint::new(zone, nodes.in_zone(zone).cloned().collect()))
                .collect::<Vec<_>>(),
            _ => Region::all_entries(regions).into_iter().cloned().collect(),
        };
        let is_each_server = options.is_some_and(|options| options.is_each_server);
        if is_each_server {
            all = all
                .iter()
                .flat_map(|entry| &entry.servers)
                .map(|id| EntryPoint::single(id.as_str()))
                .collect();
        }
        if options.is_none() || all.len() < 2 {
            all.clear();
        }
        let is_shared = (is_each_server || !regions.is_empty()).then_some(true);
        Entries { system, all: all.into_iter().map(|entry| (entry, is_shared.into())).collect() }
    }

    /// Finds out which zones share their data, until the first fault.
    pub async fn compare(&self, monitor: &Monitor, reconciler: &Reconciler) {
        monitor.keep_writes(true);
        let undecided = self.all.iter().filter(|(_, is_shared)| is_shared.lock().is_none());
        join_all(
            undecided.map(|(entry, is_shared)| {
                self.compare_entry(entry, is_shared, monitor, reconciler)
            }),
        )
        .await;
        monitor.keep_writes(false);
    }

    /// Reads the other zones' writes at this entry, until it has shown them all or a fault begins.
    async fn compare_entry(
        &self,
        entry: &EntryPoint,
        is_shared: &Mutex<Option<bool>>,
        monitor: &Monitor,
        reconciler: &Reconciler,
    ) {
        sleep(PERIOD * 2).await;
        let mut confirmed = vec![];
        for server in entry.servers.iter().cycle().take(ATTEMPTS as usize) {
            sleep(PERIOD).await;
            if !reconciler.active_faults().is_empty() {
                return;
            }
            let mut unconfirmed = foreign_reads(entry, &monitor.kept_writes());
            unconfirmed.retain(|read| !confirmed.contains(read));
            let total = confirmed.len() + unconfirmed.len();
            for read in unconfirmed {
                let Some(Outcome::Ok(reply)) = self.system.driver.read_at(server, &read).await
                else {
                    break;
                };
                if shows_foreign_write(entry, &monitor.kept_writes(), &read, &reply) {
                    confirmed.push(read);
                }
                *is_shared.lock() = Some(confirmed.len() == total);
            }
            if *is_shared.lock() == Some(true) {
                return;
            }
        }
    }

    /// Records the result, and returns the entries that must have all data.
    pub fn record(&self, context: &Context) -> Vec<EntryPoint> {
        let with = |state| {
            self.all
                .iter()
                .filter(move |(_, own)| *own.lock() == Some(state))
                .map(|(entry, _)| entry.clone())
        };
        let facts = with(true)
            .map(GeographyFact::Entry)
            .chain(with(false).map(|entry| GeographyFact::Separate(entry.name)));
        facts.for_each(|fact| context.emit(EventKind::Geography(fact)));
        with(true).collect()
    }
}

/// An acknowledged write, with its node if that is known.
type Write = (Option<NodeId>, Call);

fn read_of(write: &Call) -> Option<(Key, Call)> {
    Some(match *write {
        Call::Write { key, .. } | Call::Cas { key, .. } => (key, Call::Read { key }),
        Call::Add { key, .. } => (key, Call::Total { key }),
        Call::Insert { key, .. } => (key, Call::Elements { key }),
        Call::Append { key, .. } => (key, Call::ReadLog { key, from: 0 }),
        _ => return None,
    })
}

/// The entry's own writes, and those of the others. If it has got all, they count as those of others.
fn split<'a>(entry: &EntryPoint, writes: &'a [Write]) -> [Vec<&'a Write>; 2] {
    let (own, foreign): (Vec<_>, _) =
        writes.iter().partition(|(node, _)| node.iter().any(|id| entry.servers.contains(id)));
    if foreign.is_empty() { [foreign, own] } else { [own, foreign] }
}

/// The reads of the first keys that the other entries have written.
fn foreign_reads(entry: &EntryPoint, writes: &[Write]) -> Vec<Call> {
    let [_, foreign] = split(entry, writes);
    let mut reads = BTreeMap::new();
    for (_, write) in foreign.into_iter().take(KEYS * 2) {
        if reads.len() >= KEYS {
            break;
        }
        reads.extend(read_of(write));
    }
    reads.into_values().collect()
}

fn shows_foreign_write(entry: &EntryPoint, writes: &[Write], read: &Call, reply: &Reply) -> bool {
    let is_of_key = |write: &&Call| read_of(write).is_some_and(|(_, own)| own == *read);
    let [own, mut foreign] =
        split(entry, writes).map(|all| all.into_iter().map(|(_, write)| write).filter(is_of_key));
    let own_total: i64 =
        own.map(|write| if let Call::Add { delta, .. } = write { *delta } else { 0 }).sum();
    foreign.any(|write| match (write, reply) {
        // Its own write may have replaced the other one.
        (Call::Write { .. } | Call::Cas { .. }, Reply::Value(value)) => value.is_some(),
        (Call::Add { .. }, Reply::Value(total)) => total.unwrap_or(0) != own_total,
        (Call::Insert { element, .. }, Reply::Values(all)) => all.contains(element),
        (Call::Append { message, .. }, Reply::Messages(all)) => all.contains(message),
        _ => false,
    })
}
