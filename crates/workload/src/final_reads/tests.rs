//! Tests the final reads against a small system that answers late, incompletely or never.

use std::sync::atomic::{AtomicU32, Ordering};

use futures::future::BoxFuture;

use super::*;
use crate::client::Replicas;
use crate::client::{Client, ClientError};
use firedrill_core::wait::ReadyWait;

/// A system with a queue and a register. Its first answers can be errors or missing, and its replicas can be behind.
#[derive(Default)]
struct System {
    queue: Arc<Mutex<VecDeque<i64>>>,
    /// The number of reads that are still refused.
    refusals: Arc<AtomicU32>,
    /// The number of reads that still get no answer.
    hangs: Arc<AtomicU32>,
    without_replica_read: bool,
    replica_refusals: AtomicU32,
    /// The number of replica reads that still return an old value.
    stale_replica_reads: AtomicU32,
}

fn try_decrement(count: &AtomicU32) -> bool {
    count.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1)).is_ok()
}

struct FakeClient {
    queue: Arc<Mutex<VecDeque<i64>>>,
    refusals: Arc<AtomicU32>,
    hangs: Arc<AtomicU32>,
}

impl Client for FakeClient {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            if try_decrement(&self.hangs) {
                std::future::pending::<()>().await;
            }
            if try_decrement(&self.refusals) {
                return Outcome::Fail("not yet".into());
            }
            Outcome::Ok(Reply::Value(match call {
                Call::Dequeue { .. } => self.queue.lock().pop_front(),
                _ => Some(7),
            }))
        })
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for System {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        let refusals = Arc::clone(&self.refusals);
        let hangs = Arc::clone(&self.hangs);
        Ok(Box::new(FakeClient { queue: Arc::clone(&self.queue), refusals, hangs }))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Replicas for System {
    fn read_replica<'a>(&'a self, _: &'a NodeId, _: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async {
            if self.without_replica_read {
                return None;
            }
            Some(if try_decrement(&self.replica_refusals) {
                Outcome::Fail("not yet".into())
            } else if try_decrement(&self.stale_replica_reads) {
                Outcome::Ok(Reply::Value(Some(6)))
            } else {
                Outcome::Ok(Reply::Value(Some(7)))
            })
        })
    }
}

#[derive(Default)]
struct Recorder(Mutex<Vec<(Invocation, Option<Outcome>)>>);

impl Sink for Recorder {
    fn invoked(&self, start: Invocation) -> u64 {
        let mut history = self.0.lock();
        history.push((start, None));
        history.len() as u64 - 1
    }
    fn returned(&self, id: u64, _: Time, _: Time, outcome: Outcome) {
        self.0.lock()[id as usize].1 = Some(outcome);
    }
    fn dropped(&self, _: Time) {
        panic!("a final read has no rate")
    }
}

fn ms(ms: u64) -> Time {
    Time(ms * 1_000_000)
}

async fn read(system: System, calls: Vec<Call>) -> (Summary, Vec<(Invocation, Option<Outcome>)>) {
    let options = Options {
        interval: Duration::ZERO,
        nodes: vec!["n1".into(), "n2".into()],
        calls,
        process: 40,
        timeout: Duration::from_secs(1),
        deadline: ms(5_000),
    };
    let history = Arc::new(Recorder::default());
    let summary = run(options, Arc::new(system), history.clone(), Clock::start()).await;
    let written = std::mem::take(&mut *history.0.lock());
    (summary, written)
}

fn reads(n: u32) -> Vec<Call> {
    (0..n).map(|key| Call::Read { key }).collect()
}

#[tokio::test(start_paused = true)]
async fn each_call_is_read_once_and_then_from_each_replica() {
    let (summary, history) = read(System::default(), reads(100)).await;
    assert_eq!((summary.answered, summary.replicas), (100, 200));
    assert!(summary.unanswered.is_empty() && summary.unanswered_replicas.is_empty());
    let count = |stage| history.iter().filter(|(s, _)| s.stage == stage).count();
    let reads_at = |node: &str| {
        let reads_at = |s: &Invocation| s.node.as_ref().is_some_and(|n| n.as_str() == node);
        history.iter().filter(|(s, _)| s.stage == Stage::Replica && reads_at(s)).count()
    };
    assert_eq!(
        (count(Stage::Final), reads_at("n1"), reads_at("n2"), history.len()),
        (100, 100, 100, 300)
    );
    let finals_first = history.iter().take(100).all(|(s, _)| s.stage == Stage::Final);
    assert!(finals_first, "replicas come after the final reads");
    assert!(history.iter().all(|(s, _)| s.process >= 40 && s.process < summary.next_process));
}

#[tokio::test(start_paused = true)]
async fn read_is_repeated_until_it_is_answered() {
    let system = System::default();
    system.refusals.store(3, Ordering::Relaxed);
    system.hangs.store(1, Ordering::Relaxed);
    system.replica_refusals.store(2, Ordering::Relaxed);
    let (summary, history) = read(system, reads(1)).await;
    assert_eq!((summary.answered, summary.replicas), (1, 2));
    let finals: Vec<_> = history.iter().filter(|(s, _)| s.stage == Stage::Final).collect();
    let processes: Vec<_> = finals.iter().map(|(s, _)| s.process).collect();
    assert_eq!(processes, [40, 41, 41, 41, 41], "an unknown outcome retires the identity");
    assert_eq!(finals[0].1, Some(Outcome::Unknown("time-out after 1s".into())));
    assert_eq!(history.len(), 5 + 4);
}

#[tokio::test(start_paused = true)]
async fn reads_without_an_answer_are_listed() {
    let system = System::default();
    system.refusals.store(u32::MAX, Ordering::Relaxed);
    system.replica_refusals.store(u32::MAX, Ordering::Relaxed);
    let before = tokio::time::Instant::now();
    let (summary, _) = read(system, reads(2)).await;
    assert_eq!(summary.answered, 0);
    assert_eq!(summary.unanswered, reads(2));
    assert_eq!(summary.unanswered_replicas.len(), 4);
    assert!(before.elapsed() < Duration::from_secs(7), "{:?}", before.elapsed());
}

#[tokio::test(start_paused = true)]
async fn queue_is_drained_one_element_at_a_time() {
    let system = System::default();
    system.queue.lock().extend([5, 6, 7]);
    let (summary, history) = read(system, vec![Call::Dequeue { key: 0 }]).await;
    let taken: Vec<_> = history.into_iter().map(|(_, outcome)| outcome.unwrap()).collect();
    let value = |v| Outcome::Ok(Reply::Value(v));
    assert_eq!(taken, [value(Some(5)), value(Some(6)), value(Some(7)), value(None)]);
    assert_eq!((summary.answered, summary.replicas), (1, 0), "a dequeue is no read of a replica");
}

#[tokio::test(start_paused = true)]
async fn unsupported_replica_reads_are_counted() {
    let system = System { without_replica_read: true, ..System::default() };
    let (summary, history) = read(system, reads(3)).await;
    assert_eq!((summary.answered, summary.replicas, summary.without_replica_read), (3, 0, 6));
    assert_eq!(history.len(), 3, "nothing is written down that was never asked");
}

#[tokio::test(start_paused = true)]
async fn lagging_replica_is_read_again_for_a_limited_time() {
    let last =
        |history: &[(Invocation, Option<Outcome>)]| history.last().unwrap().1.clone().unwrap();
    let system = System::default();
    system.stale_replica_reads.store(3, Ordering::Relaxed);
    let (summary, history) = read(system, reads(1)).await;
    assert_eq!((summary.replicas, history.len()), (2, 1 + 2 + 3));
    assert_eq!(last(&history), Outcome::Ok(Reply::Value(Some(7))));
    let system = System::default();
    system.stale_replica_reads.store(u32::MAX, Ordering::Relaxed);
    let (summary, history) = read(system, reads(1)).await;
    assert_eq!(summary.replicas, 2);
    assert_eq!(last(&history), Outcome::Ok(Reply::Value(Some(6))));
}

/// A set that starts with 10 elements, and gains one per second until it has this many.
#[derive(Clone)]
struct Draining(Clock, i64);

impl Client for Draining {
    fn invoke<'a>(&'a mut self, _: &'a Call) -> BoxFuture<'a, Outcome> {
        let size = self.1.min(10 + self.0.now().as_secs_f64() as i64);
        Box::pin(async move { Outcome::Ok(Reply::Values((0..size).collect())) })
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Draining {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.clone()))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }
}

#[tokio::test(start_paused = true)]
async fn incomplete_read_is_repeated_while_it_gains_values() {
    // The acknowledged elements, the final size of the set, and the seconds that the reads take.
    for (elements, size, seconds) in
        [(0..10, 10, 0), (0..15, 10, 2), (0..15, 15, 7), (12..15, 15, 7), (0..99, 99, 30)]
    {
        let clock = Clock::start();
        let mut acknowledged = Acknowledged::default();
        elements
            .for_each(|element| acknowledged.add(&Call::Insert { key: 0, element }, Time::ZERO));
        let calls = vec![Call::Elements { key: 0 }];
        let timeout = Duration::from_secs(1);
        let options = Options {
            interval: Duration::ZERO,
            nodes: vec![],
            calls,
            process: 0,
            timeout,
            deadline: ms(60_000),
        };
        let system = Arc::new(Draining(clock, size));
        let history = Arc::new(Recorder::default());
        let summary =
            run_expecting(options, &acknowledged, None, None, system, history.clone(), clock).await;
        let reads = history.0.lock().len();
        assert_eq!(
            (summary.answered, clock.now().as_secs_f64() as usize, reads),
            (1, seconds, seconds + 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn refused_reads_keep_to_the_rate() {
    let system = System { refusals: Arc::new(u32::MAX.into()), ..System::default() };
    let calls: Vec<_> = (0..20).map(|key| Call::Read { key }).collect();
    let interval = Duration::from_millis(100);
    let timeout = Duration::from_secs(1);
    let options =
        Options { interval, nodes: vec![], calls, process: 0, timeout, deadline: ms(30_000) };
    let history = Arc::new(Recorder::default());
    run(options, Arc::new(system), history.clone(), Clock::start()).await;
    assert_eq!(history.0.lock().len(), 300);
}

#[tokio::test(start_paused = true)]
async fn late_writes_are_awaited_while_they_are_missing_and_until_the_limit() {
    // The last missing write arrives at this second, and the reads end at that one.
    for (arrival, short, end) in
        [(0, None, 0), (40, None, 42), (200, None, 90), (40, Some(ms(5_000)), 5)]
    {
        let clock = Clock::start();
        let second = Duration::from_secs(1);
        let calls = vec![Call::Elements { key: 0 }];
        let deadline = ms(60_000);
        let options = Options {
            interval: Duration::ZERO,
            nodes: vec![],
            calls,
            process: 0,
            timeout: second,
            deadline,
        };
        let missing = || -> BoxFuture<Option<u64>> {
            Box::pin(async { (clock.now() < ms(arrival * 1_000)).then_some(1) })
        };
        let shorten = Box::pin(async move { short });
        let late = Some(LateWrites { until: ms(90_000), missing: &missing, shorten });
        let system = Arc::new(Draining(clock, 999));
        let history = Arc::new(Recorder::default());
        run_expecting(options, &Acknowledged::default(), late, None, system, history, clock).await;
        assert_eq!(clock.now().as_secs_f64() as u64, end);
    }
}

#[tokio::test(start_paused = true)]
async fn set_is_read_until_its_writes_are_visible_or_overdue() {
    // The set has 10 elements, and gains one each second. The acknowledged elements, and the time of the last read.
    for (elements, last_second) in [(0..10, 0), (0..13, 3), (0..99, 16)] {
        let clock = Clock::start();
        let mut acknowledged = Acknowledged::default();
        for element in elements {
            acknowledged.add(&Call::Insert { key: 0, element }, Time::ZERO);
        }
        let options = Options {
            interval: Duration::ZERO,
            nodes: vec![],
            calls: vec![Call::Elements { key: 0 }],
            process: 0,
            timeout: Duration::from_secs(1),
            deadline: Time::ZERO,
        };
        let system = Arc::new(Draining(clock, 99));
        let history = Recorder::default();
        let limit = Duration::from_secs(17);
        read_until_visible(&options, &acknowledged, limit, system, &history, clock).await;
        let (last, _) = history.0.lock().pop().unwrap();
        assert_eq!((last.invoked.as_secs_f64() as u64, last.stage), (last_second, Stage::Load));
    }
}
