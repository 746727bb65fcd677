//! Tests the engine in virtual time, with exact times and counts.

use std::sync::atomic::AtomicBool;

use futures::future::BoxFuture;

use tokio::time::Instant;

use super::*;
use crate::Error;
use crate::client::{Client, ClientError};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::Reply;
use firedrill_record::inventory::NodeId;

/// The events that the sink received.
#[derive(Debug, Default)]
struct Events {
    started: Vec<Invocation>,
    returned: Vec<(u64, Time, Time, Outcome)>,
    dropped: Vec<Time>,
    saturated: Vec<(Time, Time)>,
}

#[derive(Default)]
struct Recorder(Mutex<Events>);

impl Sink for Recorder {
    fn invoked(&self, start: Invocation) -> u64 {
        let mut events = self.0.lock();
        events.started.push(start);
        events.started.len() as u64 - 1
    }
    fn returned(&self, id: u64, intended: Time, at: Time, outcome: Outcome) {
        self.0.lock().returned.push((id, intended, at, outcome));
    }
    fn dropped(&self, intended: Time) {
        self.0.lock().dropped.push(intended);
    }
    fn saturated(&self, from: Time, to: Time, _: Duration) {
        self.0.lock().saturated.push((from, to));
    }
}

/// A system whose clients follow `script`. Its argument is the number of the call, counted over all clients.
struct Scripted {
    script: fn(u64) -> Behavior,
    calls: Arc<AtomicU64>,
    creates_clients: AtomicBool,
    /// How long each client takes to start.
    start: Duration,
}

impl Scripted {
    fn new(script: fn(u64) -> Behavior) -> Scripted {
        let calls = Arc::default();
        let creates_clients = AtomicBool::new(true);
        Scripted { script, calls, creates_clients, start: Duration::ZERO }
    }
}

enum Behavior {
    Answer(Duration, Outcome),
    Hang,
    Panic,
}

/// The script, the number of calls so far, and when the client has started, if that takes time.
struct ScriptedClient(fn(u64) -> Behavior, Arc<AtomicU64>, Option<Instant>);

impl Client for ScriptedClient {
    fn invoke<'a>(&'a mut self, _: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            match (self.0)(self.1.fetch_add(1, Ordering::Relaxed)) {
                Behavior::Answer(after, outcome) => {
                    tokio::time::sleep(after).await;
                    outcome
                }
                Behavior::Hang => std::future::pending().await,
                Behavior::Panic => panic!("as the script says"),
            }
        })
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
    fn startup_allowance(&self) -> Duration {
        self.2.map_or(Duration::ZERO, |_| Duration::from_secs(5))
    }
    fn wait_until_started(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep_until(self.2.unwrap_or_else(Instant::now)))
    }
}

impl Driver for Scripted {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        let ready = (!self.start.is_zero()).then(|| Instant::now() + self.start);
        if self.creates_clients.load(Ordering::Relaxed) {
            Ok(Box::new(ScriptedClient(self.script, Arc::clone(&self.calls), ready)))
        } else {
            Err(ClientError { client: "scripted", error: Error::external("out of clients") })
        }
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }
}

fn ms(ms: u64) -> Time {
    Time(ms * 1_000_000)
}

fn after(ms: u64) -> Behavior {
    Behavior::Answer(Duration::from_millis(ms), Outcome::Ok(Reply::Done))
}

fn options(rate: &str, workers: u32, until: Time) -> Options {
    Options {
        model: Model::Register,
        mix: Mix::for_model(Model::Register),
        keys: 3,
        seed: 1,
        rate: rate.parse().unwrap(),
        workers,
        regular_workers: None,
        timeout: Duration::from_secs(1),
        from: Time::ZERO,
        until,
    }
}

/// Runs until the end of the load, or until `stop_at`.
async fn drill(
    options: Options,
    script: fn(u64) -> Behavior,
    stop_at: Option<Time>,
) -> (Summary, Events) {
    drill_with(options, script, stop_at, true).await
}

async fn drill_with(
    options: Options,
    script: fn(u64) -> Behavior,
    stop_at: Option<Time>,
    creates_clients: bool,
) -> (Summary, Events) {
    let driver =
        Scripted { creates_clients: AtomicBool::new(creates_clients), ..Scripted::new(script) };
    drill_with_driver(options, driver, stop_at).await
}

async fn drill_with_driver(
    options: Options,
    driver: Scripted,
    stop_at: Option<Time>,
) -> (Summary, Events) {
    let recorder = Arc::new(Recorder::default());
    let workers = Workers::start(&options, Arc::new(driver)).await;
    let clock = Clock::start();
    let stop = CancellationToken::new();
    if let Some(at) = stop_at {
        let stop = stop.clone();
        tokio::spawn(async move {
            clock.sleep_until(at).await;
            stop.cancel();
        });
    }
    let summary = run_with(workers, options, recorder.clone(), clock, stop).await;
    let events = std::mem::take(&mut *recorder.0.lock());
    (summary, events)
}

fn intended(events: &Events) -> Vec<Time> {
    let mut times: Vec<_> = events.started.iter().map(|s| s.intended).collect();
    times.sort_unstable();
    times
}

#[tokio::test(start_paused = true)]
async fn operations_start_at_the_configured_rate() {
    let (summary, events) = drill(options("100/s", 5, ms(10_000)), |_| after(30), None).await;
    assert_eq!(intended(&events), (0..1_000).map(|i| ms(10 * i)).collect::<Vec<_>>());
    assert!(events.started.iter().all(|s| s.invoked == s.intended), "a free worker starts at once");
    assert_eq!((summary.started, summary.ok, summary.dropped), (1_000, 1_000, 0));
    assert_eq!(summary.ended, ms(10_000));
}

#[tokio::test(start_paused = true)]
async fn starts_keep_their_intended_times_at_high_rates() {
    let (summary, events) = drill(options("8000/s", 50, ms(1_000)), |_| after(2), None).await;
    assert_eq!(intended(&events), (0..8_000).map(|i| Time(125_000 * i)).collect::<Vec<_>>());
    assert_eq!((summary.started, summary.dropped), (8_000, 0));
    assert!(summary.max_wake_delay <= Duration::from_millis(1), "{:?}", summary.max_wake_delay);
}

#[tokio::test(start_paused = true)]
async fn latency_includes_the_wait_for_a_worker() {
    // One worker, 25 ms per operation, one start every 20 ms: the second start waits for 5 ms, the third for 10 ms.
    let (_, events) = drill(options("50/s", 1, ms(45)), |_| after(25), None).await;
    let starts: Vec<_> = events.started.iter().map(|s| (s.intended, s.invoked)).collect();
    assert_eq!(starts, [(ms(0), ms(0)), (ms(20), ms(25))]);
    assert_eq!(events.returned[1], (1, ms(20), ms(50), Outcome::Ok(Reply::Done)));
    assert_eq!(events.dropped, [ms(40)], "due, and the load was over before a worker was free");
}

#[tokio::test(start_paused = true)]
async fn starts_are_dropped_while_all_workers_are_busy() {
    // The first two calls occupy both workers for 995 ms. All other calls take no time.
    let script = |n| after(if n < 2 { 995 } else { 0 });
    let (summary, events) = drill(options("100/s", 2, ms(2_000)), script, None).await;
    // The starts at 0 and 10 ms are made. The workers are free again at 995 and 1005 ms.
    let dropped: Vec<_> = (2..99).map(|i| ms(10 * i)).collect();
    assert_eq!(events.dropped, dropped);
    assert_eq!((summary.started, summary.dropped), (103, 97));
    assert_eq!(events.saturated, [], "the system was slow");
    assert_eq!(events.started[2].intended, ms(990), "5 ms late is within the grace");
}

#[tokio::test(start_paused = true)]
async fn drops_are_reported_while_workers_hang() {
    let recorder = Arc::new(Recorder::default());
    let driver = Scripted::new(|_| Behavior::Hang);
    let clock = Clock::start();
    let sink = recorder.clone();
    let run = run(options("100/s", 1, ms(900)), Arc::new(driver), sink, clock, Default::default());
    tokio::select! {
        _ = run => panic!("the worker hangs for 1.25 s"),
        () = clock.sleep_until(ms(505)) => {}
    }
    let dropped = recorder.0.lock().dropped.clone();
    assert_eq!(dropped, (1..50).map(|i| ms(10 * i)).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn hanging_client_has_an_unknown_outcome_and_retires_its_process() {
    let script = |n| if n == 1 { Behavior::Hang } else { after(0) };
    let (summary, events) = drill(options("10/s", 2, ms(3_000)), script, None).await;
    let (id, _, at, outcome) =
        events.returned.iter().find(|r| matches!(r.3, Outcome::Unknown(_))).unwrap();
    assert_eq!(*outcome, Outcome::Unknown("time-out after 1s".into()));
    assert_eq!(*at, ms(100 + 1_250));
    let retired = events.started[*id as usize].process;
    assert!(events.started[*id as usize + 1..].iter().all(|s| s.process != retired));
    assert!(events.started.iter().any(|s| s.process == 2), "the worker goes on under a new name");
    assert_eq!((summary.unknown, summary.next_process, summary.dropped), (1, 3, 0));
}

#[tokio::test(start_paused = true)]
async fn only_unknown_outcomes_retire_a_process() {
    let script = |n| match n % 3 {
        0 => Behavior::Answer(Duration::ZERO, Outcome::Unknown("reset".into())),
        1 => Behavior::Answer(Duration::ZERO, Outcome::Fail("refused".into())),
        _ => after(0),
    };
    let (summary, events) = drill(options("100/s", 4, ms(3_000)), script, None).await;
    assert_eq!((summary.unknown, summary.failed, summary.ok), (100, 100, 100));
    assert_eq!(summary.next_process, 4 + 100);
    let mut retired = std::collections::BTreeSet::new();
    for (start, (_, _, _, outcome)) in events.started.iter().zip(&events.returned) {
        assert!(!retired.contains(&start.process), "{} was retired", start.process);
        if matches!(outcome, Outcome::Unknown(_)) {
            retired.insert(start.process);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn panicking_client_costs_one_operation() {
    let script = |n| if n == 3 { Behavior::Panic } else { after(0) };
    let (summary, events) = drill(options("100/s", 2, ms(1_000)), script, None).await;
    assert_eq!((summary.started, summary.ok, summary.unknown), (100, 99, 1));
    assert_eq!((summary.panics, summary.next_process), (1, 3));
    let expected = Outcome::Unknown("the client panicked: as the script says".into());
    assert!(events.returned.iter().any(|r| r.3 == expected), "{:?}", events.returned);
}

#[tokio::test(start_paused = true)]
async fn operations_without_a_client_fail_with_the_reason() {
    let (summary, events) =
        drill_with(options("10/s", 1, ms(1_000)), |_| after(0), None, false).await;
    assert_eq!((summary.started, summary.failed), (10, 10));
    assert!(summary.client_creation_failures >= 10);
    let expected = Outcome::Fail("client `scripted`: out of clients".into());
    assert!(events.returned.iter().all(|r| r.3 == expected), "{:?}", events.returned);
}

#[tokio::test(start_paused = true)]
async fn stop_lets_operations_in_flight_finish() {
    let script = |n| if n == 5 { Behavior::Hang } else { after(30) };
    let stop_at = ms(55);
    let (summary, events) = drill(options("100/s", 9, ms(60_000)), script, Some(stop_at)).await;
    assert_eq!(intended(&events), (0..6).map(|i| ms(10 * i)).collect::<Vec<_>>());
    assert_eq!((summary.started, summary.ok, summary.unknown), (6, 5, 1));
    assert_eq!((summary.ended, summary.dropped), (stop_at, 0));
    assert_eq!(events.returned.last().map(|r| r.2), Some(ms(50 + 1_250)));
}

#[tokio::test(start_paused = true)]
async fn stop_wakes_waiting_workers() {
    let before = tokio::time::Instant::now();
    let (summary, _) = drill(options("1/h", 3, ms(7_200_000)), |_| after(0), Some(ms(5))).await;
    assert_eq!(before.elapsed(), Duration::from_millis(5));
    assert_eq!((summary.started, summary.dropped), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn every_due_start_is_made_or_dropped() {
    for stop_at in [1, 7, 333, 1_001, 2_500] {
        let script = |n| if n % 7 == 0 { Behavior::Hang } else { after(n % 40) };
        let (summary, events) =
            drill(options("400/s", 3, ms(2_000)), script, Some(ms(stop_at))).await;
        let due: Vec<_> =
            (0..800).map(|i| Time(2_500_000 * i)).filter(|t| *t < ms(stop_at)).collect();
        let mut all = intended(&events);
        all.extend(&events.dropped);
        all.sort_unstable();
        assert_eq!(all, due, "stop at {stop_at}");
        assert_eq!(summary.started + summary.dropped, all.len() as u64);
        assert_eq!(events.started.len(), events.returned.len());
    }
}

#[tokio::test(start_paused = true)]
async fn load_that_ends_before_it_begins_does_nothing() {
    let (summary, events) = drill(options("100/s", 3, Time::ZERO), |_| after(0), None).await;
    assert_eq!((summary.started, summary.dropped, events.started.len()), (0, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn same_seed_generates_the_same_calls() {
    let calls = |events: Events| events.started.into_iter().map(|s| s.call).collect::<Vec<_>>();
    let (_, one) = drill(options("100/s", 3, ms(1_000)), |_| after(3), None).await;
    let (_, two) = drill(options("100/s", 3, ms(1_000)), |_| after(3), None).await;
    let other = Options { seed: 2, ..options("100/s", 3, ms(1_000)) };
    let (_, three) = drill(other, |_| after(3), None).await;
    let one = calls(one);
    let two = calls(two);
    let three = calls(three);
    assert_eq!(one, two);
    assert_ne!(one, three);
}

/// Runs 20 operations per second with 25 workers, whose clients take 2 s to start.
async fn drill_with_slow_clients(script: fn(u64) -> Behavior) -> Events {
    let driver = Scripted { start: Duration::from_secs(2), ..Scripted::new(script) };
    drill_with_driver(options("20/s", 25, ms(10_000)), driver, None).await.1
}

#[tokio::test(start_paused = true)]
async fn start_of_clients_delays_no_operation_even_in_an_outage() {
    let lost = |_| Behavior::Answer(Duration::from_secs(1), Outcome::Unknown("time-out".into()));
    let events = drill_with_slow_clients(lost).await;
    assert_eq!((events.started.len(), events.dropped.len(), events.saturated.len()), (200, 0, 0));
    assert!(events.started.iter().all(|start| start.invoked == start.intended));
    let processes: std::collections::BTreeSet<_> =
        events.started.iter().map(|s| s.process).collect();
    assert_eq!(processes.len(), 200, "each unknown outcome retires a client");
}

#[tokio::test(start_paused = true)]
async fn drops_for_lack_of_started_clients_are_marked_as_the_runners() {
    let script = |_| Behavior::Answer(Duration::ZERO, Outcome::Unknown("reset".into()));
    let driver = Scripted { start: Duration::from_secs(2), ..Scripted::new(script) };
    let (_, events) = drill_with_driver(options("20/s", 2, ms(10_000)), driver, None).await;
    assert!(events.dropped.len() > 100, "{}", events.dropped.len());
    let is_marked =
        |due: &Time| events.saturated.iter().any(|(from, to)| (from..to).contains(&due));
    assert!(events.dropped.iter().all(is_marked), "{:?}", events.saturated);
}

#[tokio::test(start_paused = true)]
async fn queues_keep_their_backlog_and_dequeues_their_rate() {
    let mix = Mix { backlog: 50, ..Mix::for_model(Model::Queue) };
    let options = Options { model: Model::Queue, mix, ..options("100/s", 4, ms(100_000)) };
    let filled = Recorder::default();
    fill_queues(&options, Arc::new(Scripted::new(|_| after(1))), &filled, Clock::start()).await;
    let (_, load) = drill(options, |_| after(1), None).await;
    let mut elements = HashSet::new();
    let mut taken = 0;
    for start in filled.0.lock().started.iter().chain(&load.started) {
        if let Call::Enqueue { element, .. } = start.call {
            assert!(elements.insert(element));
        } else {
            taken += 1;
            assert!((49..=50).contains(&(elements.len() - taken)));
        }
    }
    assert_eq!(taken, 5_000);
}
