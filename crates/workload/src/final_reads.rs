//! Final reads: after all faults have healed and the system is quiet, all data that was ever written is read back.
//! The first reads use the system's normal read path, the second ones use each node's own replica.
//!
//! Each attempt is recorded as a separate operation. The drill waits until the system is quiet, and a check compares
//! the replicas. This module does neither.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;

use super::client::Driver;
use super::session::{Session, Sessions};
use super::{Clock, Sink};
use firedrill_check::history::file::Invocation;
use firedrill_check::history::{Call, Outcome, Process, Reply, Stage, Time};
use firedrill_check::inventory::NodeId;

/// The maximum number of reads in flight.
const AT_ONCE: usize = 16;

/// The delay after a read that was not answered.
const PAUSE: Duration = Duration::from_millis(50);

/// How long to repeat replica reads that differ from the system's answer. A replica may not have the latest changes
/// yet.
const CATCHING_UP: Duration = Duration::from_secs(5);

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
    /// No attempt starts after this time.
    pub deadline: Time,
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
    let Options { nodes, calls, process, timeout, deadline } = options;
    let reader = Arc::new(Reader {
        sessions: Arc::new(Sessions::new(driver, timeout, process)),
        sink,
        clock,
        deadline,
        jobs: Mutex::new(calls.into_iter().map(Job::Final).collect()),
        said: Mutex::default(),
        summary: Mutex::new(Summary::default()),
    });
    // Read the replicas only after the final reads, because a final read may still cause changes.
    Arc::clone(&reader).work_off(Session::open).await;
    let said = std::mem::take(&mut *reader.said.lock().unwrap_or_else(|p| p.into_inner()));
    let caught_up = deadline.min(clock.now() + CATCHING_UP);
    // Reading from a queue changes it, so the replicas of queues are not read.
    let replicas = said.into_iter().filter(|(call, _)| call.is_read()).flat_map(|said| {
        let said = Arc::new(said);
        nodes.iter().map(move |node| (node.clone(), said.clone()))
    });
    *reader.jobs.lock().unwrap_or_else(|p| p.into_inner()) =
        replicas.map(|(node, said)| Job::Replica { node, said, caught_up }).collect();
    Arc::clone(&reader).work_off(Session::without_client).await;
    let summary = reader.summary.lock().unwrap_or_else(|p| p.into_inner()).clone();
    Summary { next_process: reader.sessions.next_process(), ..summary }
}

enum Job {
    Final(Call),
    /// `said`: the system's answer, if there was one.
    Replica {
        node: NodeId,
        said: Arc<(Call, Option<Outcome>)>,
        caught_up: Time,
    },
}

struct Reader {
    sessions: Arc<Sessions>,
    sink: Arc<dyn Sink>,
    clock: Clock,
    deadline: Time,
    jobs: Mutex<VecDeque<Job>>,
    /// The system's answers.
    said: Mutex<Vec<(Call, Option<Outcome>)>>,
    summary: Mutex<Summary>,
}

impl Reader {
    fn next_job(&self) -> Option<Job> {
        self.jobs.lock().unwrap_or_else(|p| p.into_inner()).pop_front()
    }
    fn note(&self, write: impl FnOnce(&mut Summary)) {
        write(&mut self.summary.lock().unwrap_or_else(|p| p.into_inner()));
    }
    fn may_try(&self) -> bool {
        self.clock.now() < self.deadline
    }

    async fn work_off(self: Arc<Self>, open: fn(&Arc<Sessions>) -> Session) {
        let jobs = self.jobs.lock().unwrap_or_else(|p| p.into_inner()).len();
        let mut tasks = JoinSet::new();
        for _ in 0..jobs.min(AT_ONCE) {
            let reader = Arc::clone(&self);
            tasks.spawn(async move {
                let mut session = open(&reader.sessions);
                while let Some(job) = reader.next_job() {
                    match job {
                        Job::Final(call) => reader.read(&mut session, call).await,
                        Job::Replica { node, said, caught_up } => {
                            let process = session.process();
                            reader.read_replica(process, node, &said, caught_up).await;
                        }
                    }
                }
            });
        }
        while let Some(ended) = tasks.join_next().await {
            if let Err(e) = ended {
                tracing::error!("a final reader ended unexpectedly: {e}");
            }
        }
    }

    async fn read(&self, session: &mut Session, call: Call) {
        while self.may_try() {
            let outcome = self.attempt(session, &call).await;
            session.renew(&outcome);
            match (&call, outcome) {
                // The queue may have more elements.
                (Call::Dequeue { .. }, Outcome::Ok(Reply::Value(Some(_)))) => {}
                (_, said @ Outcome::Ok(_)) => {
                    self.say(call, Some(said));
                    return self.note(|s| s.answered += 1);
                }
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
        self.say(call.clone(), None);
        self.note(|s| s.unanswered.push(call));
    }

    fn say(&self, call: Call, said: Option<Outcome>) {
        self.said.lock().unwrap_or_else(|p| p.into_inner()).push((call, said));
    }

    async fn attempt(&self, session: &mut Session, call: &Call) -> Outcome {
        session.started().await;
        let now = self.clock.now();
        let node = session.node(call);
        let id = self.sink.invoked(invocation(session.process(), node, now, Stage::Final, call));
        let outcome = session.invoke(call).await;
        self.sink.returned(id, now, self.clock.now(), outcome.clone());
        outcome
    }

    async fn read_replica(
        &self,
        process: Process,
        node: NodeId,
        (call, said): &(Call, Option<Outcome>),
        caught_up: Time,
    ) {
        let mut answered = false;
        while self.may_try() {
            let now = self.clock.now();
            let answer = async { self.sessions.driver().read_replica(&node, call).await };
            let Some(outcome) = self.sessions.patiently(answer, Duration::ZERO, Some).await else {
                return self.note(|s| s.without_replica_read += 1);
            };
            // Record the read only now. Before the answer, it was unknown whether the system supports such reads.
            let start = invocation(process, Some(node.clone()), now, Stage::Replica, call);
            let id = self.sink.invoked(start);
            self.sink.returned(id, now, self.clock.now(), outcome.clone());
            answered |= outcome.is_ok();
            let is_behind = said.as_ref().is_some_and(|said| !said.says_the_same(&outcome));
            if outcome.is_ok() && !(is_behind && self.clock.now() < caught_up) {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.note(|s| match answered {
            true => s.replicas += 1,
            false => s.unanswered_replicas.push((node, call.clone())),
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
