//! Emits each operation, and keeps the statistics for the live view, the steady state and the guards.
//! Memory use depends on the rate and the number of keys, not on the length of the drill.

use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

use super::live_checker::Sender;
use super::receipts::Receipts;
use super::tail::{Attempt, Tail};
use crate::events::Bus;
use crate::exchanges::Exchanges;
use firedrill_core::event::{EventKind, Progress};
use firedrill_core::exchange::Exchange;
use firedrill_judge::MISSED_START;
use firedrill_record::history::calls::{Value, value_of};
use firedrill_record::history::deliveries;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::{Call, DelaySource, Outcome, Record, Reply, Stage, Steady, Time};
use firedrill_record::history::{Fact, Process};
use firedrill_record::inventory::{NodeId, Region};
use firedrill_text::quantity::Ratio;
use firedrill_workload::final_reads::Acknowledged;
use firedrill_workload::{Clock, Sink};

/// Resolution of the time windows.
const BUCKET: Duration = Duration::from_millis(100);
/// How long counts are kept. This is the maximum window of a guard or a steady state.
pub const WINDOW_MAX: Duration = Duration::from_secs(600);
/// The limit of [`Monitor::kept_writes`].
const KEPT_WRITES: usize = 2_000;
/// How long latencies are kept.
const LATENCY_WINDOW: Duration = Duration::from_secs(1);

/// Records operations and keeps statistics of the load.
#[derive(Debug)]
pub struct Monitor {
    bus: Arc<Bus>,
    clock: Clock,
    checker: Option<Sender>,
    /// Where the texts of the operations go.
    pub(super) exchanges: Exchanges,
    figures: Mutex<Figures>,
    /// It is never locked before `figures`.
    pub(super) receipts: Mutex<Receipts>,
    /// The figures of each region, with its name.
    regions: Vec<(String, Mutex<Figures>)>,
    /// When the write that was sent last was due.
    sent_write: watch::Sender<Time>,
    /// When the write that was acknowledged last was due.
    last_write: watch::Sender<Time>,
}

#[derive(Debug, Default)]
struct Figures {
    total: Counts,
    last_success: Time,
    /// The share of successes just before the first fault.
    usual_success: Option<Ratio>,
    /// When an operation of the load last started far too late.
    last_missed_start: Option<Time>,
    /// Until when load generators have reported their operations.
    complete_until: Option<Time>,
    buckets: VecDeque<(u64, Counts)>,
    latencies: VecDeque<(Time, Duration)>,
    /// The call, the process, the node and the start of each operation of the load that is in flight, by ID.
    in_flight: HashMap<u64, (Call, Process, Option<NodeId>, Time)>,
    /// The acknowledged writes with their nodes, while they are kept.
    writes: Option<Vec<(Option<NodeId>, Call)>>,
    acknowledged: Acknowledged,
    /// The IDs of the operations in flight that come from new users.
    new_users: HashSet<u64>,
    /// The values of these writes, if they are kept.
    values: Option<Vec<Value>>,
    /// For each kind of operation that has had an outcome, when its latest success was due.
    kinds: BTreeMap<u32, Option<Time>>,
    tail: Tail,
}

/// Operations by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Successful.
    pub ok: u64,
    /// Certainly failed.
    pub failed: u64,
    /// With an unknown outcome.
    pub unknown: u64,
    /// Not started, because no worker was free.
    pub dropped: u64,
}

impl Counts {
    fn add(&mut self, other: Counts) {
        self.ok += other.ok;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.dropped += other.dropped;
    }
    /// The total number.
    pub fn all(&self) -> u64 {
        self.ok + self.failed + self.unknown + self.dropped
    }
    /// Successful operations divided by all. `None`: there are none.
    pub fn success(&self) -> Option<Ratio> {
        (self.all() > 0).then(|| Ratio::new(self.ok as f64 / self.all() as f64))
    }
}

impl Monitor {
    /// Waits for the acknowledgement of a write that was due after this time, and returns its latency.
    pub async fn await_write(&self, after: Time) -> Duration {
        let due = self.last_write.subscribe().wait_for(|due| *due > after).await.map(|due| *due);
        // The sender lives as long as the monitor.
        self.clock.now().since(due.unwrap_or(after))
    }

    /// Changes with each further acknowledgement of a write.
    pub fn acknowledgements(&self) -> watch::Receiver<Time> {
        self.last_write.subscribe()
    }

    /// Waits until a write is sent that was due after this time.
    pub async fn await_sent_write(&self, after: Time) {
        let _ = self.sent_write.subscribe().wait_for(|due| *due > after).await;
    }

    /// Creates a monitor that also passes the load's operations to the live checker.
    pub(super) fn new(bus: Arc<Bus>, checker: Option<Sender>) -> Monitor {
        Monitor {
            exchanges: Exchanges::default(),
            clock: bus.clock,
            bus,
            checker,
            figures: Mutex::default(),
            receipts: Mutex::default(),
            regions: vec![],
            sent_write: watch::Sender::new(Time::ZERO),
            last_write: watch::Sender::new(Time::ZERO),
        }
    }

    fn figures(&self) -> parking_lot::MutexGuard<'_, Figures> {
        self.figures.lock()
    }

    /// Whether all operations of some kind have failed so far.
    pub(super) fn has_failing_kind(&self) -> bool {
        self.figures().kinds.values().any(Option::is_none)
    }

    /// Also keeps the figures of each of these regions.
    pub(super) fn with_regions(self, all: &[Region]) -> Monitor {
        Monitor {
            regions: all.iter().map(|region| (region.name.clone(), Mutex::default())).collect(),
            ..self
        }
    }

    /// Starts or ends keeping the writes that succeed.
    pub(super) fn keep_writes(&self, is_on: bool) {
        self.figures().writes = is_on.then(Vec::new);
    }

    /// Returns the first of these writes, each with its node.
    pub(super) fn kept_writes(&self) -> Vec<(Option<NodeId>, Call)> {
        self.figures().writes.clone().unwrap_or_default()
    }

    /// Starts to keep the unique values of the writes that succeed.
    pub(super) fn keep_values(&self) {
        self.figures().values = Some(vec![]);
    }

    /// Returns these values.
    pub(super) fn take_values(&self) -> Vec<Value> {
        self.figures().values.take().unwrap_or_default()
    }

    /// The writes of the load that have succeeded.
    pub(super) fn acknowledged(&self) -> Acknowledged {
        self.figures().acknowledged.clone()
    }

    /// For how long the operations of load generators are not known yet.
    pub(super) fn lag(&self) -> Duration {
        self.figures().complete_until.map_or(Duration::ZERO, |until| self.clock.now().since(until))
    }

    /// Counts the operations that ended during `window` before `now`, less the lag, with a resolution of 100 ms.
    pub fn over_last(&self, now: Time, window: Duration) -> Counts {
        let now = now - self.lag();
        self.figures().over_last(now, window)
    }

    /// Measures the steady state over `window`.
    pub fn steady(&self, now: Time, window: Duration, success: Ratio, rate: f64) -> Steady {
        let counts = self.over_last(now, window);
        let ratio = counts.success().unwrap_or_default();
        let returned = (counts.all() - counts.dropped) as f64 / window.as_secs_f64().max(1e-3);
        let held = counts.ok > 0 && ratio >= success && returned >= rate;
        Steady { from: now - window, to: now, success: ratio, rate: returned, held }
    }

    /// Whether each kind of operation has succeeded since this time.
    pub(super) fn has_each_kind_succeeded(&self, since: Time) -> bool {
        self.figures().kinds.values().all(|success| *success >= Some(since))
    }

    /// The latest operations until `now`, less the lag.
    pub(super) fn tail(&self, now: Time) -> Record {
        let now = now - self.lag();
        let figures = self.figures();
        let in_flight = figures.in_flight.iter().map(|(id, (call, .., at))| Attempt {
            is_new_user: figures.new_users.contains(id),
            ..Attempt::unserved(Some(call.kind()), *at, now)
        });
        figures.tail.to_record(in_flight, &self.receipts.lock(), now)
    }

    /// The share of successes in the steady state of a [tail](Monitor::tail), if the clients had this one.
    pub(super) fn steady_share(&self, of_clients: Ratio) -> f64 {
        of_clients.fraction() * self.receipts.lock().usual_share()
    }

    /// Takes the last `window` for the steady state.
    pub(super) fn note_usual_share(&self, now: Time, window: Duration) {
        let success = self.over_last(now, window).success();
        self.figures().usual_success = success;
    }

    /// Like [`Monitor::steady_share`], with the share that the clients had before the first fault.
    pub(super) fn usual_share(&self) -> f64 {
        let of_clients = self.figures().usual_success;
        self.steady_share(of_clients.unwrap_or(Ratio::new(1.0)))
    }

    /// Whether an operation that started in this time is still in flight.
    pub(super) fn has_in_flight(&self, started: Range<Time>) -> bool {
        self.figures().in_flight.values().any(|(.., invoked)| started.contains(invoked))
    }

    /// When an operation last started far too late, which shows a stall of a generator, too.
    pub(super) fn last_missed_start(&self) -> Option<Time> {
        self.figures().last_missed_start
    }

    /// When an operation last succeeded.
    pub fn last_success(&self) -> Time {
        self.figures().last_success
    }

    /// The current statistics.
    pub fn progress(&self, elapsed: Duration) -> Progress {
        let now = self.clock.now();
        let lag = self.lag();
        let of = |figures: &Mutex<Figures>| figures.lock().progress(elapsed, now, lag);
        let regions = self.regions.iter().map(|(name, own)| (name.clone(), of(own))).collect();
        Progress { regions, ..of(&self.figures) }
    }
}

impl Figures {
    /// Keeps what a successful call has written, or has taken from a queue. `value`: the value that it returned.
    fn keep_success(&mut self, call: &Call, node: Option<NodeId>, at: Time, value: Option<i64>) {
        self.acknowledged.add(call, at);
        if let Some(values) = &mut self.values {
            values.extend(value_of(call));
        }
        self.acknowledged.remove(call, value);
        if let Some(writes) = &mut self.writes
            && writes.len() < KEPT_WRITES
            && !call.is_read()
        {
            writes.push((node, call.clone()));
        }
    }

    fn over_last(&self, now: Time, window: Duration) -> Counts {
        let (from, to) = (bucket_of(now - window), bucket_of(now));
        let mut counts = Counts::default();
        for (at, bucket) in self.buckets.iter().rev() {
            match *at {
                at if at >= to => {} // not complete yet
                at if at < from => break,
                _ => counts.add(*bucket),
            }
        }
        counts
    }

    fn progress(&mut self, elapsed: Duration, now: Time, lag: Duration) -> Progress {
        let last = self.over_last(now - lag, Duration::from_secs(1));
        self.drop_old_latencies(now);
        let mut latencies: Vec<Duration> = self.latencies.iter().map(|(_, l)| *l).collect();
        latencies.sort_unstable();
        let quantile = |q: f64| {
            let rank = (latencies.len() as f64 * q).ceil() as usize;
            latencies.get(rank.saturating_sub(1)).copied()
        };
        let total = self.total;
        Progress {
            elapsed,
            ok: total.ok,
            failed: total.failed,
            unknown: total.unknown,
            dropped: total.dropped,
            in_flight: self.in_flight.len() as u64,
            rate: (last.all() - last.dropped) as f64,
            success: last.success(),
            p50: quantile(0.50),
            p99: quantile(0.99),
            regions: vec![],
        }
    }

    fn count(&mut self, at: Time, counts: Counts, latency: Option<Duration>) {
        self.total.add(counts);
        if counts.ok > 0 {
            self.last_success = self.last_success.max(at);
        }
        let bucket = bucket_of(at);
        // Generators and other threads report times that are older than the newest bucket.
        let after = self.buckets.iter().rposition(|(other, _)| *other <= bucket);
        match after.map(|position| &mut self.buckets[position]) {
            Some((same, known)) if *same == bucket => known.add(counts),
            _ => self.buckets.insert(after.map_or(0, |position| position + 1), (bucket, counts)),
        }
        let oldest = bucket_of(at - WINDOW_MAX);
        while self.buckets.front().is_some_and(|(at, _)| *at < oldest) {
            self.buckets.pop_front();
        }
        if let Some(latency) = latency {
            self.latencies.push_back((at, latency));
            self.drop_old_latencies(at);
        }
    }

    fn drop_old_latencies(&mut self, now: Time) {
        while self.latencies.front().is_some_and(|(at, _)| now.since(*at) > LATENCY_WINDOW) {
            self.latencies.pop_front();
        }
    }
}

fn bucket_of(at: Time) -> u64 {
    at.0 / BUCKET.as_nanos() as u64
}

impl Sink for Monitor {
    fn observed(&self, entry: deliveries::Entry) {
        self.receipts.lock().observe(&entry);
        self.bus.emit(EventKind::Observed(entry));
    }

    fn batch(&self, until: Time, report: &mut dyn FnMut()) {
        self.bus.batch(report);
        self.figures().complete_until = Some(until);
    }

    fn subscribed(&self, count: usize, all: usize) {
        self.bus.emit(EventKind::Subscribed { count, all });
    }

    fn invoked(&self, start: Invocation) -> u64 {
        let load = start.stage == Stage::Load;
        let copy = match self.checker.as_ref() {
            Some(sender) if load => {
                let Invocation { process, invoked, call, .. } = &start;
                Some((sender, *process, *invoked, call.clone()))
            }
            _ => None,
        };
        let call = load.then(|| start.call.clone());
        if call.as_ref().is_some_and(|call| !call.is_read()) {
            self.sent_write.send_replace(start.intended);
        }
        if let Some(Call::Append { key, message }) = call {
            self.receipts.lock().add_sent(key, message, start.invoked);
        }
        let missed = Some(start.invoked).filter(|at| at.since(start.intended) > MISSED_START);
        let process = start.process;
        let node = start.node.clone();
        let invoked = start.invoked;
        let id = self.bus.emit_invocation(start);
        if let Some((sender, process, at, call)) = copy {
            sender.invoked(id, process, at, call);
        }
        if let Some(call) = call {
            let mut figures = self.figures();
            figures.in_flight.insert(id, (call, process, node, invoked));
            figures.last_missed_start = figures.last_missed_start.max(missed);
        }
        id
    }

    fn returned(&self, id: u64, intended: Time, at: Time, outcome: Outcome) {
        let counts = match &outcome {
            Outcome::Ok(_) => Counts { ok: 1, ..Counts::default() },
            Outcome::Fail(_) => Counts { failed: 1, ..Counts::default() },
            Outcome::Unknown(_) => Counts { unknown: 1, ..Counts::default() },
        };
        let is_ok = outcome.is_ok();
        let latency = is_ok.then(|| at.since(intended));
        let for_checker = self.checker.as_ref().map(|sender| (sender, outcome.clone()));
        let value = match outcome {
            Outcome::Ok(Reply::Value(value)) => value,
            _ => None,
        };
        self.bus.emit_at(at, EventKind::Returned { id, outcome });
        if let Some((sender, outcome)) = for_checker {
            sender.returned(id, at, outcome);
        }
        let mut figures = self.figures();
        // Final reads do not count as load.
        let Some((call, process, node, invoked)) = figures.in_flight.remove(&id) else { return };
        let kind = call.kind();
        let is_new_user = figures.new_users.remove(&id);
        let message = match call {
            Call::Append { message, .. } if is_ok => Some(message),
            _ => None,
        };
        if let Some(message) = message {
            self.receipts.lock().add_acknowledgement(message, at);
        }
        figures.tail.add(Attempt {
            message,
            kind: Some(kind),
            due: intended,
            invoked,
            returned: at,
            is_ok,
            is_new_user,
        });
        // A kind gets an entry even if it has only failed.
        let last_success = figures.kinds.entry(kind).or_default();
        if is_ok {
            *last_success = Some(intended).max(*last_success);
            figures.keep_success(&call, node, at, value);
        }
        figures.count(at, counts, latency);
        drop(figures);
        if is_ok && !call.is_read() {
            self.last_write.send_replace(intended);
        }
        if !self.regions.is_empty() {
            let (_, of_region) = &self.regions[process as usize % self.regions.len()];
            of_region.lock().count(at, counts, latency);
        }
    }

    fn arrived(&self, id: u64) {
        let mut figures = self.figures();
        let Some(&(.., invoked)) = figures.in_flight.get(&id) else { return };
        figures.new_users.insert(id);
        drop(figures);
        self.bus.emit(EventKind::Fact(Fact::NewUser(id, invoked)));
    }

    fn exchanged(&self, id: u64, exchange: Exchange, outcome: &Outcome, latency: Duration) {
        self.exchanges.add(id, exchange, outcome, latency);
    }

    fn dropped(&self, intended: Time) {
        self.bus.emit_at(intended, EventKind::Dropped);
        let at = self.clock.now() - self.lag();
        let mut figures = self.figures();
        figures.tail.add(Attempt::unserved(None, intended, at));
        figures.count(at, Counts { dropped: 1, ..Counts::default() }, None);
    }

    fn dropped_in(&self, region: u32, intended: Time) {
        self.bus.emit(EventKind::Geography(GeographyFact::Dropped(region, intended)));
        if let Some((_, figures)) = self.regions.get(region as usize) {
            figures.lock().count(
                self.clock.now(),
                Counts { dropped: 1, ..Counts::default() },
                None,
            );
        }
    }

    fn saturated(&self, at: Time, returned: Time, delay: Duration) {
        self.bus.emit(EventKind::Fact(DelaySource::Runner.fact(at, returned, delay)));
    }

    fn client_delayed(&self, at: Time, returned: Time, delay: Duration) {
        self.bus.emit(EventKind::Fact(DelaySource::Client.fact(at, returned, delay)));
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use firedrill_record::history::{Call, Reply};

    /// A monitor that writes to a temporary folder.
    pub(in crate::drill) fn monitor() -> (tempfile::TempDir, Monitor) {
        let folder = tempfile::tempdir().unwrap();
        let bus = crate::events::tests::bus(folder.path(), vec![]);
        (folder, Monitor::new(bus.into(), None))
    }

    /// Reports an operation that was due at this time and returned 1 ms later.
    pub(in crate::drill) fn returns(monitor: &Monitor, due: Time, ok: bool) {
        let id = invoke(monitor, due, Stage::Load);
        let outcome = if ok { Outcome::Ok(Reply::Done) } else { Outcome::Fail("refused".into()) };
        monitor.returned(id, due, due + Duration::from_millis(1), outcome);
    }

    fn invoke(monitor: &Monitor, due: Time, stage: Stage) -> u64 {
        let call = Call::Read { key: 1 };
        let intended = due;
        let invoked = due;
        monitor.invoked(Invocation { process: 0, node: None, intended, invoked, stage, call })
    }

    fn second(n: u64) -> Time {
        Time(n * 1_000_000_000)
    }

    #[tokio::test(start_paused = true)]
    async fn steady_state_requires_success_and_rate() {
        let (_folder, monitor) = monitor();
        (0..100).for_each(|i| returns(&monitor, Time(i * 20_000_000), i % 10 != 0));
        let window = Duration::from_secs(2);
        let steady =
            |success: f64, rate| monitor.steady(second(2), window, Ratio::new(success), rate).held;
        assert!(steady(0.9, 50.0));
        assert!(!steady(0.91, 50.0), "a tenth failed");
        assert!(!steady(0.9, 51.0), "50 a second returned");
        assert!(!monitor.steady(second(9), window, Ratio::new(0.0), 0.0).held, "nothing succeeded");
    }

    #[tokio::test(start_paused = true)]
    async fn windows_end_where_the_reports_of_generators_do() {
        let (_folder, monitor) = monitor();
        tokio::time::sleep(Duration::from_secs(5)).await;
        let mut report =
            || (0..100).rev().for_each(|i| returns(&monitor, Time(i * 20_000_000), true));
        monitor.batch(second(2), &mut report);
        assert_eq!(monitor.over_last(second(5), Duration::from_secs(1)).ok, 50);
    }

    #[tokio::test(start_paused = true)]
    async fn dropped_operations_reduce_success() {
        let (_folder, monitor) = monitor();
        returns(&monitor, Time(0), true);
        monitor.dropped(Time(0));
        let counts = monitor.over_last(second(1), Duration::from_secs(1));
        assert_eq!(counts, Counts { ok: 1, dropped: 1, ..Counts::default() });
        assert_eq!(counts.success(), Some(Ratio::new(0.5)));
    }

    #[tokio::test(start_paused = true)]
    async fn each_kind_must_succeed_again() {
        let (_folder, monitor) = monitor();
        let send = |request, at, outcome| {
            let due = second(at);
            let call = Call::Read { key: 1 }.for_request(request);
            let process = 0;
            let node = None;
            let stage = Stage::Load;
            let start = Invocation { process, node, intended: due, invoked: due, stage, call };
            monitor.returned(monitor.invoked(start), due, due, outcome);
        };
        let has_recovered = || monitor.has_each_kind_succeeded(second(2));
        send(1, 1, Outcome::Ok(Reply::Done));
        send(0, 3, Outcome::Ok(Reply::Done));
        assert!(!has_recovered(), "request 1 was not sent after the origin");
        send(1, 4, Outcome::Fail("refused".into()));
        assert!(!has_recovered());
        send(1, 6, Outcome::Ok(Reply::Done));
        assert!(has_recovered());
    }

    #[tokio::test(start_paused = true)]
    async fn final_reads_do_not_count_as_load() {
        let (_folder, monitor) = monitor();
        let id = invoke(&monitor, Time(0), Stage::Final);
        assert_eq!(monitor.progress(Duration::ZERO).in_flight, 0);
        monitor.returned(id, Time(0), Time(1), Outcome::Ok(Reply::Done));
        assert_eq!(monitor.progress(Duration::ZERO).ok, 0);
        let id = invoke(&monitor, Time(0), Stage::Load);
        assert_eq!(monitor.progress(Duration::ZERO).in_flight, 1);
        monitor.returned(id, Time(0), Time(1), Outcome::Ok(Reply::Done));
        assert_eq!(monitor.progress(Duration::ZERO).ok, 1);
    }
}
