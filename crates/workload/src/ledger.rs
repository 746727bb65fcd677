//! Follows the acknowledged writes of the load, and works on them next to it: reads them back, and erases some.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::client::{Driver, removal};
use crate::session::{Session, Sessions};
use crate::{Clock, Sink};
use firedrill_record::history::file::Invocation;
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::{Call, Key, Outcome, Process, Reply, Step, Time};
use firedrill_record::inventory::NodeId;

/// The first process number of these clients. The load never reaches it.
const FIRST_PROCESS: Process = 1 << 30;
/// The maximum number of reads in flight.
const CONCURRENCY: usize = 4;
/// The pause after a read that failed, and between two reads of erased elements.
const PAUSE: Duration = Duration::from_millis(250);

/// A sink that remembers the acknowledged writes of sets, logs and lists, and passes everything on.
pub struct Ledger {
    inner: Arc<dyn Sink>,
    writes: Mutex<Writes>,
    latest: watch::Sender<Option<Call>>,
}

#[derive(Default)]
struct Writes {
    in_flight: HashMap<u64, Call>,
    /// The read of each key that has been written.
    reads: BTreeMap<Key, Call>,
    /// The elements that have not been removed.
    elements: Vec<(Key, i64)>,
}

impl std::fmt::Debug for Ledger {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Ledger")
    }
}

/// The keys that a call writes to, each with the call that reads all of it.
pub fn reads_of(write: &Call) -> Vec<(Key, Call)> {
    match *write {
        Call::Insert { key, .. } => vec![(key, Call::Elements { key })],
        Call::Append { key, .. } => vec![(key, Call::ReadLog { key, from: 0 })],
        Call::Txn { ref steps } => {
            let read = |step: &Step| match *step {
                Step::Append { key, .. } => {
                    Some((key, Call::Txn { steps: [Step::Read { key }].into() }))
                }
                Step::Read { .. } => None,
            };
            steps.iter().filter_map(read).collect()
        }
        _ => vec![],
    }
}

/// Whether the answer to the first of its [`reads_of`] has a write.
pub fn shows(reply: &Reply, write: &Call) -> bool {
    match (reply, write) {
        (Reply::Values(all), Call::Insert { element, .. }) => all.contains(element),
        (Reply::Messages(all), Call::Append { message, .. }) => all.contains(message),
        (Reply::Txn(lists), Call::Txn { steps }) => {
            let first = steps.iter().find_map(|step| match step {
                Step::Append { value, .. } => Some(value),
                Step::Read { .. } => None,
            });
            lists.iter().flatten().flatten().any(|value| Some(value) == first)
        }
        _ => false,
    }
}

impl Ledger {
    /// Creates an empty ledger.
    pub fn new(inner: Arc<dyn Sink>) -> Ledger {
        Ledger { inner, writes: Mutex::default(), latest: watch::Sender::new(None) }
    }

    /// The calls that read all that has been written.
    pub fn reads(&self) -> Vec<Call> {
        self.writes.lock().reads.values().cloned().collect()
    }

    /// Waits for the next acknowledged write.
    pub async fn next_write(&self) -> Option<Call> {
        let mut latest = self.latest.subscribe();
        latest.changed().await.ok()?;
        latest.borrow().clone()
    }
}

impl Sink for Ledger {
    fn invoked(&self, start: Invocation) -> u64 {
        let write = Some(&start.call).filter(|call| !call.is_read()).cloned();
        let id = self.inner.invoked(start);
        self.writes.lock().in_flight.extend(write.map(|call| (id, call)));
        id
    }

    fn returned(&self, id: u64, intended: Time, at: Time, outcome: Outcome) {
        let mut writes = self.writes.lock();
        if let Some(call) = writes.in_flight.remove(&id)
            && outcome.is_ok()
        {
            writes.reads.extend(reads_of(&call));
            if let Call::Insert { key, element } = call {
                writes.elements.push((key, element));
            }
            self.latest.send_replace(Some(call));
        }
        drop(writes);
        self.inner.returned(id, intended, at, outcome);
    }

    fn arrived(&self, id: u64) {
        self.inner.arrived(id);
    }

    fn dropped_in(&self, region: u32, intended: Time) {
        self.inner.dropped_in(region, intended);
    }

    fn dropped(&self, intended: Time) {
        self.inner.dropped(intended);
    }

    fn batch(&self, until: Time, report: &mut dyn FnMut()) {
        self.inner.batch(until, report);
    }

    fn saturated(&self, from: Time, to: Time, delay: Duration) {
        self.inner.saturated(from, to, delay);
    }

    fn client_delayed(&self, from: Time, to: Time, delay: Duration) {
        self.inner.client_delayed(from, to, delay);
    }
}

/// Receives observations.
pub type Record<'a> = &'a (dyn Fn(Observation) + Sync);

/// Clients next to those of the load.
pub struct Reader {
    sessions: Arc<Sessions>,
    clock: Clock,
    /// The nodes whose replicas it may read.
    nodes: Vec<NodeId>,
    /// The pause of each client between two reads of [`Reader::read_all`].
    pause: Duration,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_list().entries(&self.nodes).finish()
    }
}

impl Reader {
    /// Creates clients of this driver.
    pub fn new(
        driver: Arc<dyn Driver>,
        nodes: Vec<NodeId>,
        timeout: Duration,
        clock: Clock,
    ) -> Reader {
        Reader {
            sessions: Arc::new(Sessions::new(driver, timeout, FIRST_PROCESS)),
            clock,
            nodes,
            pause: Duration::ZERO,
        }
    }

    /// Makes [`Reader::read_all`] start at most one read in this time.
    #[must_use]
    pub fn with_interval(self, interval: Duration) -> Reader {
        Reader { pause: interval * CONCURRENCY as u32, ..self }
    }

    async fn invoke(&self, session: &mut Session, call: &Call) -> Outcome {
        session.wait_until_started().await;
        let outcome = session.invoke(call).await;
        session.renew(&outcome);
        outcome
    }

    async fn read_replica(&self, node: &NodeId, call: &Call) -> Option<Outcome> {
        if let Some(mut client) = self.sessions.driver().client_at(node) {
            return Some(client.invoke(call).await);
        }
        self.sessions
            .guard_call(self.sessions.driver().read_replica(node, call), Duration::ZERO, Some)
            .await
    }

    /// Reads on the normal path, or else from any replica, because a copy may accept no writes.
    async fn read(&self, session: &mut Session, call: &Call) -> Result<Reply, Arc<str>> {
        let why = match self.invoke(session, call).await {
            Outcome::Ok(reply) => return Ok(reply),
            Outcome::Fail(why) | Outcome::Unknown(why) => why,
        };
        for node in &self.nodes {
            if let Some(Outcome::Ok(reply)) = self.read_replica(node, call).await {
                return Ok(reply);
            }
        }
        Err(why)
    }

    /// Whether the system shows a write. One that does not answer shows none.
    pub async fn shows(&self, write: &Call) -> bool {
        let Some((_, call)) = reads_of(write).into_iter().next() else { return false };
        self.read(&mut Session::open(&self.sessions), &call)
            .await
            .is_ok_and(|reply| shows(&reply, write))
    }

    /// Repeats each read until it succeeds. `Err`: the last error of one that has failed for `limit`.
    pub async fn read_all(
        &self,
        calls: Vec<Call>,
        source: Source,
        limit: Duration,
        record: Record<'_>,
    ) -> Result<(), Arc<str>> {
        let calls = Mutex::new(VecDeque::from(calls));
        let next = || calls.lock().pop_front();
        let work = async || {
            let mut session = Session::open(&self.sessions);
            while let Some(call) = next() {
                let deadline = self.clock.now() + limit;
                let (from, reply) = loop {
                    let from = self.clock.now();
                    match self.read(&mut session, &call).await {
                        Ok(reply) => break (from, reply),
                        Err(why) if self.clock.now() >= deadline => return Err(why),
                        Err(_) => sleep(PAUSE).await,
                    }
                };
                record(Observation::Read {
                    source: source.clone(),
                    from,
                    to: self.clock.now(),
                    call,
                    reply,
                });
                if !self.pause.is_zero() {
                    sleep(self.pause).await;
                }
            }
            Ok(())
        };
        try_join_all((0..CONCURRENCY).map(|_| work())).await.map(drop)
    }

    /// Reads from each node that has a [`Driver::client_at`], until it fails three times in a row. `source`: that of
    /// the observations, instead of the node.
    pub async fn read_nodes(&self, calls: &[Call], source: Option<Source>, record: Record<'_>) {
        let source = &source;
        let read = |node: NodeId| async move {
            let mut client = self.sessions.driver().client_at(&node)?;
            for call in calls.iter().cloned() {
                let from = self.clock.now();
                let mut retries = 0..2;
                let reply = loop {
                    if let Outcome::Ok(reply) = client.invoke(&call).await {
                        break reply;
                    }
                    retries.next()?;
                    sleep(PAUSE).await;
                };
                let source = source.clone().unwrap_or(Source::Replica(node.clone()));
                record(Observation::Read { source, from, to: self.clock.now(), call, reply });
            }
            Some(())
        };
        join_all(self.nodes.iter().cloned().map(read)).await;
    }

    /// Removes a random acknowledged element in each `interval`, and reads the system and each replica again when
    /// `within` has passed. Returns after `end`, but not during a removal.
    pub async fn erase(
        &self,
        ledger: &Ledger,
        [interval, within]: [Duration; 2],
        seed: u64,
        end: &CancellationToken,
        record: Record<'_>,
    ) {
        let erased = Mutex::new(Erased::default());
        let remove = async {
            let mut session = Session::open(&self.sessions);
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            while end.run_until_cancelled(sleep(interval)).await.is_some() {
                let chosen = {
                    let all = &mut ledger.writes.lock().elements;
                    (!all.is_empty()).then(|| all.swap_remove(rng.random_range(0..all.len())))
                };
                let Some((key, element)) = chosen else { continue };
                let from = self.clock.now();
                let outcome = self.invoke(&mut session, &removal(key, element)).await;
                let to = self.clock.now();
                if outcome.is_ok() {
                    let mut erased = erased.lock();
                    erased.elements.insert((key, element));
                    erased.due.push((to + within, key));
                }
                record(Observation::Removal { key, element, from, to, outcome });
            }
        };
        let nodes = self.nodes.iter().map(Some).chain([None]);
        let watch = join_all(nodes.map(|node| self.watch_erased(node, &erased, record)));
        tokio::join!(remove, end.run_until_cancelled(watch));
    }

    /// Reads the keys whose time limit has just passed, and one of the older ones in turn.
    async fn watch_erased(
        &self,
        node: Option<&NodeId>,
        erased: &Mutex<Erased>,
        record: Record<'_>,
    ) {
        let mut session = None;
        let mut done = 0;
        for turn in 0..=usize::MAX {
            sleep(2 * PAUSE).await;
            let mut keys: Vec<Key> = {
                let due = &erased.lock().due;
                let count = due.partition_point(|(at, _)| *at < self.clock.now());
                let new = &due[std::mem::replace(&mut done, count)..count];
                new.iter()
                    .chain(due[..count].get(turn * 7 % count.max(1)))
                    .map(|(_, key)| *key)
                    .collect()
            };
            keys.sort_unstable();
            keys.dedup();
            for key in keys {
                let from = self.clock.now();
                let call = Call::Elements { key };
                let outcome = match node {
                    Some(node) => self.read_replica(node, &call).await,
                    None => Some(
                        self.invoke(
                            session.get_or_insert_with(|| Session::open(&self.sessions)),
                            &call,
                        )
                        .await,
                    ),
                };
                let Some(Outcome::Ok(Reply::Values(mut found))) = outcome else { break };
                found.retain(|element| erased.lock().elements.contains(&(key, *element)));
                let source = node.cloned().map_or(Source::System, Source::Replica);
                record(Observation::ErasureRead { source, from, key, found });
            }
        }
    }
}

/// The acknowledged removals.
#[derive(Default)]
struct Erased {
    elements: HashSet<(Key, i64)>,
    /// When each must be in effect, in order.
    due: Vec<(Time, Key)>,
}
