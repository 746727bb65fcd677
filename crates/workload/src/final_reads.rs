//! Final reads: after all faults have healed and the system is quiet, all data that was ever written is read back.
//! The first reads use the system's normal read path, the second ones use each node's own replica. In between,
//! reads that lack acknowledged writes are repeated while they gain values, because a queue may still be draining. A
//! queue may also hold them back until the lease of a dead worker has expired, see [`LateWrites`].
//!
//! Each attempt is recorded as a separate operation. The drill waits until the system is quiet, and a check compares
//! the replicas. This module does neither.

mod acknowledged;
mod entries;
mod lookups;
mod visibility;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::client::Driver;
use super::session::{Session, Sessions};
use super::{Clock, Sink};
use firedrill_core::wait::Reason;
use firedrill_record::backlog;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Outcome, Process, Reply, Stage, Time};
use firedrill_record::inventory::NodeId;

pub use acknowledged::Acknowledged;
pub use entries::AtEntries;
pub use visibility::read_until_visible;

/// The maximum number of reads in flight.
const CONCURRENCY: usize = 16;

/// The delay after a read that was not answered.
const PAUSE: Duration = Duration::from_millis(50);

/// How long to repeat replica reads that differ from the system's answer. A replica may not have the latest changes
/// yet.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to repeat reads that gain values.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);

/// The delay before each such repetition.
const BACKLOG_PAUSE: Duration = Duration::from_secs(1);

/// The delay before each read for late writes. Each of these reads all data again.
const LATE_PAUSE: Duration = Duration::from_secs(3);

/// How long all reads keep to the interval.
pub const PACED_TIME: Duration = Duration::from_secs(15);

/// The reads to carry out, and their limits.
#[derive(Debug, Clone, PartialEq)]
pub struct Options {
    /// The nodes whose replicas are read.
    pub nodes: Vec<NodeId>,
    /// The calls to carry out. A [`Call::Dequeue`] is repeated until its queue is empty.
    pub calls: Vec<Call>,
    /// The first unused process number.
    pub process: Process,
    /// The timeout of one attempt.
    pub timeout: Duration,
    /// The time between two reads by the system's normal path. After [`PACED_TIME`], it applies only to those that
    /// follow a failure, so that many keys or a long queue do not outlast the deadline.
    pub interval: Duration,
    /// No attempt starts after this time, plus the time that the driver takes to prepare.
    pub deadline: Time,
}

/// How long to wait for writes that are still missing after the backlog.
pub struct LateWrites<'a> {
    /// The end of the wait.
    pub until: Time,
    /// How many writes the recorded reads lack, if that is more than the checks allow.
    pub missing: &'a (dyn Fn() -> BoxFuture<'a, Option<u64>> + Sync),
    /// Is asked once if writes are missing, and returns an earlier end if their fate cannot change the verdict.
    pub shorten: BoxFuture<'a, Option<Time>>,
}

impl std::fmt::Debug for LateWrites<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        self.until.fmt(f)
    }
}

/// The results of the final reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of calls that were answered.
    pub answered: u64,
    /// The calls that were not answered before the deadline. The data that they would have read is unknown.
    pub unanswered: Vec<Call>,
    /// The number of replica reads that were answered.
    pub replicas: u64,
    /// The replica reads that were not answered before the deadline.
    pub unanswered_replicas: Vec<(NodeId, Call)>,
    /// The number of replica reads that the system does not support, according to the driver.
    pub without_replica_read: u64,
    /// Why no read shows all data, according to the driver. Each call was then tried only once.
    pub flaw: Option<String>,
    /// The first unused process number.
    pub next_process: Process,
}

/// Reads everything back. Returns when all calls are answered, or at the latest one attempt after the deadline.
pub async fn run(
    options: Options,
    driver: Arc<dyn Driver>,
    sink: Arc<dyn Sink>,
    clock: Clock,
) -> Summary {
    run_expecting(options, &Acknowledged::default(), None, None, driver, sink, clock).await
}

/// Like [`run`], but repeats the reads that lack any of these writes while they gain values, for at most 30 s. Then
/// it waits for `late` ones, and reads at the `entries`.
pub async fn run_expecting(
    options: Options,
    acknowledged: &Acknowledged,
    late: Option<LateWrites<'_>>,
    entries: Option<AtEntries<'_>>,
    driver: Arc<dyn Driver>,
    sink: Arc<dyn Sink>,
    clock: Clock,
) -> Summary {
    let Options { nodes, calls, process, timeout, interval, deadline } = options;
    let started_at = clock.now();
    let flaw = driver.prepare_final_reads().await.err().map(|error| error.to_string());
    let deadline = deadline + clock.now().since(started_at);
    let is_by_id = driver.reads_by_id();
    let (jobs, results) = if is_by_id {
        calls
            .into_iter()
            .enumerate()
            .map(|(at, call)| (Job::Repeat(at, call.clone()), (call, None)))
            .unzip()
    } else {
        (calls.into_iter().map(Job::Final).collect(), vec![])
    };
    let reader = Arc::new(Reader {
        lookup_interval: is_by_id.then(|| Mutex::new(interval)),
        sessions: Arc::new(Sessions::new(driver, timeout, process)),
        sink,
        reason: Reason::current(),
        clock,
        deadline: Mutex::new(deadline),
        interval,
        paced_until: clock.now() + PACED_TIME,
        next_start: Mutex::default(),
        regions: entries.as_ref().map_or(0, |all| all.regions),
        jobs: Mutex::new(jobs),
        results: Mutex::new(results),
        summary: Mutex::new(Summary { flaw, ..Summary::default() }),
    });
    // Read the replicas only after the final reads, because a final read may still cause changes.
    Arc::clone(&reader).run_jobs(Session::open).await;
    reader.wait_for_backlog(acknowledged).await;
    if let Some(late) = late {
        reader.wait_for_late_writes(late).await;
    }
    if let Some(entries) = entries {
        reader.read_entries(entries).await;
    }
    let results = std::mem::take(&mut *reader.results.lock());
    reader.update_summary(|summary| {
        let unanswered = results.iter().filter(|(_, outcome)| outcome.is_none());
        summary.unanswered = unanswered.map(|(call, _)| call.clone()).collect();
        summary.answered = (results.len() - summary.unanswered.len()) as u64;
    });
    let catch_up_deadline = reader.deadline().min(clock.now() + CATCH_UP_TIMEOUT);
    // Reading from a queue changes it, so the replicas of queues are not read.
    let replicas = results.into_iter().filter(|(call, _)| call.is_read()).flat_map(|expected| {
        let expected = Arc::new(expected);
        nodes.iter().map(move |node| (node.clone(), expected.clone()))
    });
    *reader.jobs.lock() = replicas
        .map(|(node, expected)| Job::Replica { node, expected, catch_up_deadline })
        .collect();
    Arc::clone(&reader).run_jobs(Session::without_client).await;
    let summary = reader.summary.lock().clone();
    Summary { next_process: reader.sessions.next_process(), ..summary }
}

enum Job {
    Final(Call),
    /// One more attempt of the call at this position of the results.
    Repeat(usize, Call),
    /// `expected`: the system's answer, if there was one.
    Replica {
        node: NodeId,
        expected: Arc<(Call, Option<Outcome>)>,
        catch_up_deadline: Time,
    },
}

struct Reader {
    /// Shows the user why the reads take long.
    reason: Reason,
    sessions: Arc<Sessions>,
    sink: Arc<dyn Sink>,
    clock: Clock,
    deadline: Mutex<Time>,
    interval: Duration,
    /// The current time between two reads, if they are [`lookups`].
    lookup_interval: Option<Mutex<Duration>>,
    paced_until: Time,
    next_start: Mutex<Time>,
    /// See [`AtEntries::regions`].
    regions: u32,
    jobs: Mutex<VecDeque<Job>>,
    /// The system's answers. That of a queue has all elements that were taken.
    results: Mutex<Vec<(Call, Option<Outcome>)>>,
    summary: Mutex<Summary>,
}

impl Reader {
    fn next_job(&self) -> Option<Job> {
        self.jobs.lock().pop_front()
    }
    fn update_summary(&self, write: impl FnOnce(&mut Summary)) {
        write(&mut self.summary.lock());
    }
    fn has_time_left(&self) -> bool {
        self.clock.now() < self.deadline()
    }
    fn deadline(&self) -> Time {
        *self.deadline.lock()
    }

    /// Waits for the turn of a read. Returns whether there is time left.
    async fn wait_for_turn(&self, follows_failure: bool) -> bool {
        let now = self.clock.now();
        let adapted = self.lookup_interval.as_ref().map(|time| *time.lock());
        let follows_failure = follows_failure || adapted.is_some();
        if follows_failure || now < self.paced_until {
            let start = {
                let mut next = self.next_start.lock();
                let start = now.max(*next);
                *next = start + adapted.unwrap_or(self.interval);
                start
            };
            let limit = if follows_failure { self.deadline() } else { self.paced_until };
            self.clock.sleep_until(start.min(limit)).await;
        }
        self.has_time_left()
    }

    async fn run_jobs(self: Arc<Self>, open: fn(&Arc<Sessions>) -> Session) {
        let jobs = self.jobs.lock().len();
        let mut tasks = JoinSet::new();
        for _ in 0..jobs.min(CONCURRENCY) {
            let reader = Arc::clone(&self);
            tasks.spawn(async move {
                let mut session = open(&reader.sessions);
                while let Some(job) = reader.next_job() {
                    match job {
                        Job::Final(call) => reader.read(&mut session, call).await,
                        Job::Repeat(position, call) if reader.lookup_interval.is_some() => {
                            reader.look_up(&mut session, position, call).await
                        }
                        Job::Repeat(position, call) => {
                            reader.repeat(&mut session, position, &call).await
                        }
                        Job::Replica { node, expected, catch_up_deadline } => {
                            let process = session.process();
                            reader.read_replica(process, node, &expected, catch_up_deadline).await;
                        }
                    }
                }
            });
        }
        while let Some(result) = tasks.join_next().await {
            if let Err(e) = result {
                tracing::error!("a final reader ended unexpectedly: {e}");
            }
        }
    }

    /// Repeats the incomplete reads until none has gained a value for [`backlog::QUIET_TIME`].
    async fn wait_for_backlog(self: &Arc<Self>, acknowledged: &Acknowledged) {
        let mut incomplete = vec![];
        for (position, (call, outcome)) in self.results.lock().iter().enumerate() {
            if let Some(Outcome::Ok(reply)) = outcome
                && acknowledged.is_missing_from(call, reply)
            {
                incomplete.push((position, call.clone(), backlog::size(call, reply)));
            }
        }
        if incomplete.is_empty() || self.summary.lock().flaw.is_some() {
            return;
        }
        // The replicas need their time, too.
        let deadline = (self.clock.now() + BACKLOG_TIMEOUT).min(self.deadline() - CATCH_UP_TIMEOUT);
        let mut last_gain = self.clock.now();
        while self.clock.now() < deadline {
            tokio::time::sleep(BACKLOG_PAUSE).await;
            let started_at = self.clock.now();
            let jobs =
                incomplete.iter().map(|(position, call, _)| Job::Repeat(*position, call.clone()));
            *self.jobs.lock() = jobs.collect();
            Arc::clone(self).run_jobs(Session::open).await;
            for (position, call, largest) in &mut incomplete {
                if let Some(Outcome::Ok(reply)) = &self.results.lock()[*position].1
                    && backlog::size(call, reply) > *largest
                {
                    *largest = backlog::size(call, reply);
                    last_gain = self.clock.now();
                }
            }
            if started_at >= last_gain + backlog::QUIET_TIME {
                break;
            }
        }
    }

    /// Repeats all reads that were answered, while writes are missing. Extends the deadline for that.
    async fn wait_for_late_writes(self: &Arc<Self>, mut late: LateWrites<'_>) {
        let mut judged = None;
        let mut missing = 0;
        let mut shorten = Some(late.shorten);
        while self.clock.now() < late.until && self.summary.lock().flaw.is_none() {
            let results = self.results.lock().clone();
            if judged.as_ref() != Some(&results) {
                let Some(count) = (late.missing)().await else { return };
                missing = count;
            }
            if let Some(shorten) = shorten.take() {
                late.until = shorten.await.unwrap_or(late.until).min(late.until);
            }
            let left = late.until.since(self.clock.now()).as_secs();
            let are = if missing == 1 { "write is" } else { "writes are" };
            self.reason.set(format!(
                "{missing} {are} missing; {left} s are left for late ones (`wait` of lost-writes)"
            ));
            let deadline = self.deadline().max(late.until + BACKLOG_TIMEOUT);
            *self.deadline.lock() = deadline;
            self.clock.sleep_until(late.until.min(self.clock.now() + LATE_PAUSE)).await;
            let has_changed = judged.is_some_and(|before| before != results);
            let repeated = match self.lookup_interval {
                Some(_) => {
                    lookups::missing(&results, has_changed || self.clock.now() >= late.until)
                }
                None => (0..results.len()).filter(|at| results[*at].1.is_some()).collect(),
            };
            *self.jobs.lock() =
                repeated.into_iter().map(|at| Job::Repeat(at, results[at].0.clone())).collect();
            Arc::clone(self).run_jobs(Session::open).await;
            judged = Some(results);
        }
    }

    async fn repeat(&self, session: &mut Session, position: usize, call: &Call) {
        let mut regions_left = self.regions;
        while self.wait_for_turn(false).await {
            let outcome = self.attempt(session, call).await;
            session.renew(&outcome);
            match (call, outcome, &mut self.results.lock()[position].1) {
                (
                    Call::Dequeue { .. },
                    Outcome::Ok(Reply::Value(Some(element))),
                    Some(Outcome::Ok(Reply::Values(taken))),
                ) => taken.push(element),
                (Call::Dequeue { .. }, ..) => return,
                (_, outcome @ Outcome::Ok(_), result) => return *result = Some(outcome),
                _ if regions_left > 1 => regions_left -= 1,
                _ => return,
            }
        }
    }

    async fn read(&self, session: &mut Session, call: Call) {
        let mut taken = vec![];
        let mut has_failed = false;
        while self.wait_for_turn(has_failed).await {
            let outcome = self.attempt(session, &call).await;
            has_failed = !outcome.is_ok();
            session.renew(&outcome);
            match (&call, outcome) {
                // The queue may have more elements.
                (Call::Dequeue { .. }, Outcome::Ok(Reply::Value(Some(element)))) => {
                    taken.push(element)
                }
                (_, outcome @ Outcome::Ok(_)) => {
                    let is_queue = matches!(call, Call::Dequeue { .. });
                    let outcome =
                        if is_queue { Outcome::Ok(Reply::Values(taken)) } else { outcome };
                    return self.record_result(call, Some(outcome));
                }
                _ if self.summary.lock().flaw.is_some() => break,
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
        self.record_result(call, None);
    }

    fn record_result(&self, call: Call, outcome: Option<Outcome>) {
        self.results.lock().push((call, outcome));
    }

    async fn attempt(&self, session: &mut Session, call: &Call) -> Outcome {
        session.wait_until_started().await;
        let now = self.clock.now();
        let node = session.node(call);
        let id = self.sink.invoked(invocation(session.process(), node, now, Stage::Final, call));
        let outcome = session.invoke(call).await;
        if let Outcome::Fail(why) | Outcome::Unknown(why) = &outcome {
            self.reason.set(why);
        }
        self.sink.returned(id, now, self.clock.now(), outcome.clone());
        if self.regions > 1 && matches!(outcome, Outcome::Fail(_)) {
            session.move_to_next_region(self.regions);
        }
        outcome
    }

    async fn read_replica(
        &self,
        process: Process,
        node: NodeId,
        (call, expected): &(Call, Option<Outcome>),
        catch_up_deadline: Time,
    ) {
        let mut answered = false;
        while self.has_time_left() {
            let now = self.clock.now();
            let response = async { self.sessions.driver().read_replica(&node, call).await };
            let Some(outcome) = self.sessions.guard_call(response, Duration::ZERO, Some).await
            else {
                return self.update_summary(|s| s.without_replica_read += 1);
            };
            // Record the read only now. Before the answer, it was unknown whether the system supports such reads.
            let start = invocation(process, Some(node.clone()), now, Stage::Replica, call);
            let id = self.sink.invoked(start);
            self.sink.returned(id, now, self.clock.now(), outcome.clone());
            answered |= outcome.is_ok();
            let is_behind =
                expected.as_ref().is_some_and(|expected| !expected.has_same_data(&outcome));
            if outcome.is_ok() && !(is_behind && self.clock.now() < catch_up_deadline) {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.update_summary(|s| {
            if answered {
                s.replicas += 1;
            } else {
                s.unanswered_replicas.push((node, call.clone()))
            }
        });
    }
}

fn invocation(
    process: Process,
    node: Option<NodeId>,
    at: Time,
    stage: Stage,
    call: &Call,
) -> Invocation {
    Invocation { process, node, intended: at, invoked: at, stage, call: call.clone() }
}

#[cfg(test)]
mod tests;
