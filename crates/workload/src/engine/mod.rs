//! The load engine: an open loop with a planned arrival rate, which is constant unless a [`Pace`] changes it.
//!
//! Operations start at the configured rate, regardless of earlier ones. A system that stalls therefore faces as many
//! clients as in production, and latency has no coordinated omission. The intended time of start `i` is `from + i /
//! rate`. A free worker makes the start. If no worker is free at that time or within 10 ms after it, the start is
//! dropped and counted. Every start that is intended before the end of the load is either made or dropped. If the
//! runner's own machine stalls while a worker is free, up to 250 ms of starts are made late instead.
//!
//! Each worker claims the next unclaimed start, sleeps until its time, and makes it. Timers have a resolution of 1
//! ms, so at high rates starts come in small batches, each with its exact intended time.
//!
//! The default number of workers is `rate` × `timeout`, so that an outage does not look like a lack of clients. The
//! demo store refuses what it cannot answer in time, and its clients share connections, so that this default does not
//! overload a small machine.
//!
//! Clients start before the load. If that takes time, spares replace the clients that are retired.
//!
//! Invariant: no client can stop the drill, even if it hangs, panics or cannot be created.
//!
//! The engine does not decide when the load ends (the drill sets a time or stops it), writes no files, and does not
//! judge results.
//!
//! A write that is sent again stays one operation, so no check knows of its attempts. Its `{id}` is a hash of its
//! value, and so is the same in each load generator. The record has no copies of acknowledged writes.

mod backlog;
mod copies;
mod new_users;
mod pace;
mod reserve;
mod saturation;
mod schedule;
#[cfg(test)]
mod tests;
mod workers;

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::client::Driver;
use super::client::idle_time::Turns;
use super::generate::{Generator, Mix};
use super::session::{Session, Sessions};
use super::{Clock, Model, Share, Sink};
use copies::{Choice, Copies};
use firedrill_core::exchange::{self, Exchange};
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Outcome, Process, Stage, Time};
use firedrill_text::quantity::Rate;
use new_users::NewUsers;
use schedule::{Claim, Schedule};

pub use backlog::fill_queues;
pub use pace::{Pace, Retries};
pub use reserve::Reserve;
pub use workers::Workers;

/// The load to generate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Options {
    /// The kind of object that the clients work on.
    pub model: Model,
    /// The shares of the kinds of calls.
    pub mix: Mix,
    /// The number of objects that the clients work on at a time.
    pub keys: u32,
    /// The seed for generating calls.
    pub seed: u64,
    /// The rate at which operations start.
    pub rate: Rate,
    /// The maximum number of operations in flight. 0 means 1.
    pub workers: u32,
    /// How many of them take turns while none has to wait, if they share their clients. `None`: all do.
    pub regular_workers: Option<u32>,
    /// How long a client waits for an answer. After another 250 ms, the engine abandons the call.
    pub timeout: Duration,
    /// The intended time of the first start. Starts that are more than 250 ms in the past are dropped.
    pub from: Time,
    /// The end of the load. All starts are intended before it.
    pub until: Time,
}

/// The results of a load. `started + dropped` is the number of intended starts from `from` to `ended`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Operations that were started. Each has an outcome.
    pub started: u64,
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that did not take effect.
    pub failed: u64,
    /// Operations that may have taken effect. Each of them retired a process number.
    pub unknown: u64,
    /// Writes that were sent again after an attempt of unknown outcome, or as if their acknowledgement had been lost.
    pub resent: u64,
    /// Starts that were dropped because no worker was free.
    pub dropped: u64,
    /// The number of times that a client panicked. Each is a defect of the client.
    pub panics: u64,
    /// The number of times that a client could not be created.
    pub client_creation_failures: u64,
    /// The maximum delay with which a worker woke for its start, which shows how busy the runner's machine was. If it
    /// is much more than 10 ms, the machine may have caused dropped operations instead of the system.
    pub max_wake_delay: Duration,
    /// The end of the load: `until` in the options, or the time of the stop.
    pub ended: Time,
    /// The first unused process number.
    pub next_process: Process,
    /// The calls that read back all written data.
    pub final_calls: Vec<Call>,
}

impl Summary {
    /// The result of a load that had these shares.
    pub fn sum(summaries: Vec<Summary>) -> Summary {
        let mut all = Summary::default();
        let mut known = HashSet::new();
        for part in summaries {
            all.started += part.started;
            all.ok += part.ok;
            all.failed += part.failed;
            all.unknown += part.unknown;
            all.resent += part.resent;
            all.dropped += part.dropped;
            all.panics += part.panics;
            all.client_creation_failures += part.client_creation_failures;
            all.max_wake_delay = all.max_wake_delay.max(part.max_wake_delay);
            all.ended = all.ended.max(part.ended);
            all.next_process = all.next_process.max(part.next_process);
            // Several shares may have written the same object, which is read only once.
            for call in part.final_calls {
                if known.insert(serde_json::to_vec(&call).ok()) {
                    all.final_calls.push(call);
                }
            }
        }
        all
    }
}

/// Starts the workers and generates the load, see [`run_with`].
pub async fn run(
    options: Options,
    driver: Arc<dyn Driver>,
    sink: Arc<dyn Sink>,
    clock: Clock,
    stop: CancellationToken,
) -> Summary {
    run_with(Workers::start(&options, driver).await, options, sink, clock, stop).await
}

/// Generates the load. Returns after the end of the load or the cancellation of `stop`, when all operations in flight
/// have an outcome. That takes at most the timeout and 250 ms. If the future is dropped, it leaves no tasks behind.
pub async fn run_with(
    workers: Workers,
    options: Options,
    sink: Arc<dyn Sink>,
    clock: Clock,
    stop: CancellationToken,
) -> Summary {
    let options = Options { workers: workers.ready.len() as u32, ..options };
    let mut shared = Shared::new(&options, workers.share, workers.sessions, sink, clock);
    shared.schedule.get_mut().pace.clone_from(&workers.pace);
    shared.region = workers.is_region.then_some(workers.share.index);
    let shared = Arc::new(Shared { pace: workers.pace, reserve: workers.reserve, ..shared });

    let mut tasks = JoinSet::new();
    let mut watch = JoinSet::new();
    if shared.sessions.driver().has_idle_timeouts() {
        let regular = options.regular_workers.map(|count| workers.share.of(count).max(1) as usize);
        let turns = Arc::new(Mutex::new(Turns::new(regular)));
        for session in workers.ready {
            turns.lock().add(session, clock.now());
            tasks.spawn(work_in_turns(Arc::clone(&shared), Arc::clone(&turns)));
        }
    } else {
        for session in workers.ready {
            tasks.spawn(work_alone(Arc::clone(&shared), session));
        }
    }
    // All regions have the same runner.
    if shared.region.is_none_or(|index| index == 0) {
        watch.spawn(saturation::watch(Arc::clone(&shared), options.workers));
    }

    // Until all workers have ended, drop the starts that none of them takes.
    let mut stopped = false;
    loop {
        let expiry = shared.drop_expired();
        tokio::select! {
            biased;
            () = stop.cancelled(), if !stopped => {
                stopped = true;
                shared.schedule().close(clock.now());
                shared.closed.cancel();
            }
            () = clock.sleep_until(expiry.unwrap_or_default()), if expiry.is_some() => {
                shared.record_wake_delay(expiry.unwrap_or_default());
            }
            ended = tasks.join_next() => match ended {
                Some(Ok(())) => {}
                Some(Err(e)) => tracing::error!("a worker ended unexpectedly: {e}"),
                None => break,
            },
        }
    }
    shared.closed.cancel();
    watch.join_next().await;
    shared.summary()
}

/// The state that the workers and the main loop share.
struct Shared {
    sessions: Arc<Sessions>,
    sink: Arc<dyn Sink>,
    clock: Clock,
    schedule: Mutex<Schedule>,
    generator: Mutex<Generator>,
    new_users: Mutex<NewUsers>,
    /// Wakes workers that are waiting for a start after the end of the load.
    closed: CancellationToken,
    counts: Counts,
    reserve: Arc<Reserve>,
    copies: Copies,
    pace: Option<Arc<Pace>>,
    /// With a pace, idle workers wait here, so that only the first of them watches the rate.
    turn: tokio::sync::Mutex<()>,
    region: Option<u32>,
}

#[derive(Default)]
struct Counts {
    started: AtomicU64,
    /// The workers that are waiting for their client to start.
    starting: AtomicU32,
    ok: AtomicU64,
    failed: AtomicU64,
    unknown: AtomicU64,
    resent: AtomicU64,
    dropped: AtomicU64,
    max_wake_delay: AtomicU64,
}

impl Shared {
    fn new(
        options: &Options,
        share: Share,
        sessions: Arc<Sessions>,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Self {
        let Options { model, mix, keys, seed, rate, workers, from, until, .. } = *options;
        Shared {
            sessions,
            sink,
            clock,
            schedule: Mutex::new(Schedule::new(from, until, rate, workers).with_share(share)),
            generator: Mutex::new(Generator::of_share(model, keys, seed, mix, share)),
            new_users: Mutex::default(),
            closed: CancellationToken::new(),
            counts: Counts::default(),
            reserve: Arc::default(),
            copies: Copies::new(workers),
            pace: None,
            turn: Default::default(),
            region: None,
        }
    }

    fn schedule(&self) -> MutexGuard<'_, Schedule> {
        self.schedule.lock()
    }
    fn generator(&self) -> MutexGuard<'_, Generator> {
        self.generator.lock()
    }

    fn report_dropped(&self, dropped: &[Time]) {
        self.counts.dropped.fetch_add(dropped.len() as u64, Ordering::Relaxed);
        for &intended in dropped {
            self.sink.dropped(intended);
            if let Some(region) = self.region {
                self.sink.dropped_in(region, intended);
            }
        }
    }

    /// Drops the starts that no worker took in time. Returns when to check again.
    fn drop_expired(&self) -> Option<Time> {
        let mut dropped = vec![];
        let next = self.schedule().expire(self.clock.now(), &mut dropped);
        self.report_dropped(&dropped);
        next
    }

    fn record_wake_delay(&self, due: Time) {
        let delay = self.clock.now().since(due).as_nanos() as u64;
        self.counts.max_wake_delay.fetch_max(delay, Ordering::Relaxed);
    }

    /// Claims the next start. Returns it with the time of the claim.
    fn claim(&self, was_busy: bool) -> (Claim, Time) {
        let now = self.clock.now();
        let mut dropped = vec![];
        let mut schedule = self.schedule();
        if was_busy {
            schedule.finish(now);
        }
        let claim = schedule.claim(now, &mut dropped);
        if matches!(claim, Claim::Start(intended) if intended <= now) {
            schedule.begin(now);
        }
        drop(schedule);
        self.report_dropped(&dropped);
        (claim, now)
    }

    /// Waits for the next start, and returns its intended time. The schedule then counts the worker as busy. `None`:
    /// the load is over.
    async fn next_start(&self, mut was_busy: bool) -> Option<Time> {
        let intended = loop {
            let mut turn = None;
            if self.pace.is_some() {
                turn = Some(self.await_horizon(was_busy).await);
                was_busy = false;
            }
            let (claim, now) = self.claim(was_busy);
            was_busy = false;
            drop(turn);
            match claim {
                Claim::Start(intended) if intended <= now => return Some(intended),
                Claim::Start(intended) => break intended,
                Claim::Behind => tokio::task::yield_now().await,
                Claim::Over => return None,
            }
        };
        tokio::select! {
            biased;
            () = self.clock.sleep_until(intended) => self.record_wake_delay(intended),
            () = self.closed.cancelled() => {}
        }
        let mut schedule = self.schedule();
        if !schedule.is_still_due(intended) {
            return None;
        }
        schedule.begin(self.clock.now());
        Some(intended)
    }

    /// Waits until this worker is the first idle one, and the next start is near.
    async fn await_horizon(&self, was_busy: bool) -> tokio::sync::MutexGuard<'_, ()> {
        if was_busy {
            self.schedule().finish(self.clock.now());
        }
        let turn = self.turn.lock().await;
        while self.schedule().oldest().is_some_and(|next| next > self.clock.now() + pace::HORIZON) {
            tokio::time::sleep(pace::HORIZON / 2).await;
        }
        turn
    }

    async fn make_start(&self, session: &mut Session, intended: Time) {
        if let Some(pace) = &self.pace {
            pace.add_started(1);
        }
        self.attempt(session, intended).await;
        // Yield, so that a client that answers at once does not keep other tasks from running.
        tokio::task::coop::consume_budget().await;
    }

    /// Makes a start, and the retries that its outcome calls for.
    async fn attempt(&self, session: &mut Session, intended: Time) {
        let mut failed = self.operate(session, intended, None).await;
        for _ in 0..self.retries().max {
            let Some(call) = failed else { return };
            if !call.is_read() && self.retries().resend {
                return; // `invoke` has already sent it again
            }
            let Some(due) = self.back_off().await else { return };
            // A write gets a new value, because the first one may still take effect.
            let repeated = if call.is_read() { Some(call) } else { None };
            failed = self.operate(session, due, repeated).await;
        }
    }

    fn retries(&self) -> Retries {
        self.pace.as_ref().map(|pace| pace.retries).unwrap_or_default()
    }

    /// Waits until a retry is due, and returns that time. `None`: the load is over.
    async fn back_off(&self) -> Option<Time> {
        let due = self.clock.now() + self.retries().backoff;
        self.closed.run_until_cancelled(self.clock.sleep_until(due)).await?;
        Some(due)
    }

    /// Carries out a call, and sends a write again if the retries say so. It fails only if all attempts have failed.
    async fn invoke(&self, session: &mut Session, call: &Call) -> Outcome {
        let mut outcome = session.invoke(call).await;
        let Retries { max, resend, .. } = self.retries();
        if !resend || call.is_read() {
            return outcome;
        }
        let mut uncertain = None;
        for _ in 0..max {
            if outcome.is_ok() || self.back_off().await.is_none() {
                break;
            }
            session.prepare_resend(&outcome);
            if matches!(outcome, Outcome::Unknown(_)) {
                if uncertain.is_none() {
                    self.counts.resent.fetch_add(1, Ordering::Relaxed);
                }
                uncertain = Some(outcome);
            }
            outcome = session.invoke(call).await;
        }
        match outcome {
            // An earlier attempt may still take effect.
            Outcome::Fail(_) => uncertain.unwrap_or(outcome),
            _ => outcome,
        }
    }

    /// Sends some acknowledged writes again, as a client does that has lost the answer. Returns the copy's outcome.
    async fn send_copy(
        &self,
        session: &mut Session,
        call: &Call,
        first: &Outcome,
    ) -> Option<Outcome> {
        if !self.retries().resend || call.is_read() || !first.is_ok() {
            return None;
        }
        if self.reserve.is_injecting() {
            return None;
        }
        if let Choice::Wait(waiting) = self.copies.choose(session.node(call), self.clock.now())? {
            let wait = waiting.wait(self.reserve.injections.subscribe());
            if !self.closed.run_until_cancelled(wait).await? {
                return None;
            }
        }
        if self.copies.may_wait() {
            self.back_off().await?;
        }
        self.counts.resent.fetch_add(1, Ordering::Relaxed);
        session.prepare_resend(first);
        if self.copies.may_wait() {
            Some(self.invoke(session, call).await)
        } else {
            Some(session.invoke(call).await)
        }
    }

    /// Waits until a new client has started. Other workers make the starts in the meantime.
    async fn await_client(&self, session: &mut Session) {
        self.counts.starting.fetch_add(1, Ordering::Relaxed);
        tokio::select! {
            biased;
            () = session.wait_until_started() => {}
            () = self.closed.cancelled() => {}
        }
        self.counts.starting.fetch_sub(1, Ordering::Relaxed);
    }

    /// Carries out this call, or else the next one. Returns it unless it succeeded.
    async fn operate(
        &self,
        session: &mut Session,
        intended: Time,
        call: Option<Call>,
    ) -> Option<Call> {
        self.counts.started.fetch_add(1, Ordering::Relaxed);
        let process = session.process();
        let (call, number) = self
            .reserve
            .start(|spared| call.unwrap_or_else(|| self.generator().next_sparing(process, spared)));
        let id = self.sink.invoked(Invocation {
            process,
            node: session.node(&call),
            intended,
            invoked: self.clock.now().max(intended),
            stage: Stage::Load,
            call: session.choose_request(&call),
        });
        let is_new_user = self.new_users.lock().count(intended);
        if is_new_user && session.arrive() {
            self.sink.arrived(id);
        }

        let (outcome, exchange) = exchange::capture(self.invoke(session, &call)).await;
        let returned = self.clock.now().max(intended);
        self.sink.returned(id, intended, returned, outcome.clone());
        if exchange != Exchange::default() {
            self.sink.exchanged(id, exchange, &outcome, returned.since(intended));
        }

        // The client sends nothing else before the copy, and is replaced if the outcome of that is unknown.
        let copy = self.send_copy(session, &call, &outcome).await;
        let lost_copy = copy.filter(|copy| matches!(copy, Outcome::Unknown(_)));
        let last = lost_copy.as_ref().unwrap_or(&outcome);
        if last.is_ok() && self.sessions.driver().retire_publisher(&call) {
            // The generator replaces a publisher after an unknown outcome.
            self.generator().observe(&call, &Outcome::Unknown("retired".into()));
        } else {
            self.generator().observe(&call, last);
        }
        self.reserve.finish(&call, number, &outcome);
        let count = match outcome {
            Outcome::Ok(_) => &self.counts.ok,
            Outcome::Fail(_) => &self.counts.failed,
            Outcome::Unknown(_) => &self.counts.unknown,
        };
        count.fetch_add(1, Ordering::Relaxed);
        if session.renew(last) && session.is_starting() {
            self.await_client(session).await;
        }
        if outcome.is_ok() { None } else { Some(call) }
    }

    fn summary(&self) -> Summary {
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let ok = load(&self.counts.ok);
        let failed = load(&self.counts.failed);
        let unknown = load(&self.counts.unknown);
        Summary {
            started: ok + failed + unknown,
            ok,
            failed,
            unknown,
            resent: load(&self.counts.resent),
            dropped: load(&self.counts.dropped),
            panics: self.sessions.panics(),
            client_creation_failures: self.sessions.creation_failures(),
            max_wake_delay: Duration::from_nanos(load(&self.counts.max_wake_delay)),
            ended: self.schedule().end(),
            next_process: self.sessions.next_process(),
            final_calls: self.generator().final_calls(),
        }
    }
}

/// A worker that keeps its client.
async fn work_alone(shared: Arc<Shared>, mut session: Session) {
    let mut was_busy = false;
    while let Some(intended) = shared.next_start(was_busy).await {
        was_busy = true;
        shared.make_start(&mut session, intended).await;
    }
}

/// A worker that takes a client for each start. Each idle worker has left one in `turns`.
async fn work_in_turns(shared: Arc<Shared>, turns: Arc<Mutex<Turns<Session>>>) {
    let mut was_busy = false;
    while let Some(intended) = shared.next_start(was_busy).await {
        was_busy = true;
        let Some(mut turn) = turns.lock().take(shared.clock.now()) else { return };
        shared.make_start(&mut turn.client, intended).await;
        let now = shared.clock.now();
        let mut turns = turns.lock();
        turns.give_back(turn, now);
        turns.close_spares(now, Session::close_idle_connection);
    }
}
