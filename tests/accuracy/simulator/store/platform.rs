//! Connects the simulated cluster to a drill: as its target, and as the driver of its clients.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use firedrill::condition::{Condition, Life, Peer};
use firedrill::inventory::{Inventory, NodeId};
use firedrill::target::{Notice, Proof, Target, TargetError};
use firedrill::workload::client::{Client, ClientError, Driver};
use firedrill_record::history::{Call, MemberStatus, NodeEventKind, Outcome, Process};
use futures::future::BoxFuture;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::Millis;
use super::cluster::Cluster;
use super::data::Access;
use super::defects::Defect;
use super::draw::Setup;
use super::system::{Gateway, System};
use crate::simulator::duration;
use firedrill_core::wait::ReadyWait;
use firedrill_workload::client::{Leadership, Replicas};

/// The time that an order needs to reach a node.
const ORDER_DELAY: Millis = 2.0;

/// A request of a client, as the gateways saw it.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    pub sent_at: Millis,
    /// Its duration if the store is serving.
    pub service_time: Millis,
    pub result: RequestResult,
    pub is_write: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestResult {
    Answered,
    /// The cache answered it.
    Cached,
    Refused,
    /// It went to a member that is away, and failed at once.
    Misrouted,
    /// No answer would ever have come.
    Discarded,
    /// The client gave up before the answer.
    Abandoned,
}

impl Request {
    pub fn has_succeeded(&self) -> bool {
        matches!(self.result, RequestResult::Answered | RequestResult::Cached)
    }
}

#[derive(Clone)]
pub struct Platform(Arc<State>);

struct State {
    started_at: Instant,
    inventory: Inventory,
    timeout: Millis,
    cluster: Mutex<Cluster>,
    changed: Notify,
    notices: OnceLock<mpsc::UnboundedSender<Notice>>,
    conditions: Mutex<Vec<Condition>>,
    requests: Mutex<Vec<Request>>,
    /// The number of requests that reached a serving store.
    routed: AtomicUsize,
}

/// The reason with which a client reports a time-out.
pub fn timed_out(limit: Millis) -> Outcome {
    Outcome::Unknown(format!("time-out after {:?}", duration(limit)).into())
}

fn node_id(index: usize) -> NodeId {
    NodeId::new(format!("n{}", index + 1))
}

fn node_index(node: &NodeId) -> usize {
    node.as_str()[1..].parse::<usize>().unwrap() - 1
}

impl Platform {
    /// Its clock starts now, as that of the drill must.
    pub fn new(setup: &Setup, inventory: Inventory) -> Platform {
        Platform(Arc::new(State {
            started_at: Instant::now(),
            inventory,
            timeout: setup.scenario.timeout,
            cluster: Mutex::new(Cluster::new(setup.system.clone())),
            changed: Notify::new(),
            notices: OnceLock::new(),
            conditions: Mutex::new(vec![Condition::default(); setup.system.nodes]),
            requests: Mutex::default(),
            routed: AtomicUsize::new(0),
        }))
    }

    /// Lets the cluster come to rest, and returns it with all requests.
    pub fn finish(&self) -> (Cluster, Vec<Request>) {
        let mut cluster = self.cluster();
        cluster.advance(f64::MAX);
        let unused = Cluster::new(cluster.system.clone());
        (std::mem::replace(&mut cluster, unused), self.0.requests.lock().unwrap().clone())
    }

    fn now(&self) -> Millis {
        self.0.started_at.elapsed().as_millis() as Millis
    }

    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        let mut cluster = self.0.cluster.lock().unwrap();
        cluster.advance(self.now());
        cluster
    }

    /// Passes a request through a gateway. `request.result` is up to date whenever the client may give up.
    async fn serve(&self, process: Process, call: &Call, request: &mut Request) -> Outcome {
        sleep(duration(request.service_time)).await;
        let sent_at = request.sent_at;
        let access = || Access { process, sent_at, at: self.now() };
        if let Some(outcome) = self.cluster().read_cache(call, access()) {
            request.result = RequestResult::Cached;
            return outcome;
        }
        let mut was_executed = false;
        let (result, delay) = loop {
            let next_transition = {
                let mut cluster = self.cluster();
                if cluster.is_serving() {
                    let backends = cluster.system.backends();
                    let is_its_turn =
                        self.0.routed.fetch_add(1, Ordering::Relaxed).is_multiple_of(backends);
                    if is_its_turn
                        && cluster.system.has(Defect::KeepsDeadBackend)
                        && cluster.has_absent_member()
                    {
                        request.result = RequestResult::Misrouted;
                        return Outcome::Fail("connection refused".into());
                    }
                    request.result = RequestResult::Answered;
                    return cluster.execute(call, access());
                }
                // The old leader may have carried out a request whose answer it never sent.
                if cluster.system.loses_answer_of(call)
                    && cluster.outages.last().is_some_and(|o| sent_at < o.period.start + 100.0)
                    && (sent_at as u64).is_multiple_of(2)
                {
                    cluster.execute(call, access());
                    was_executed = true;
                }
                match (cluster.leader(), cluster.system.gateway) {
                    (None, Gateway::Refuses) => {
                        break (RequestResult::Refused, cluster.system.refusal_time);
                    }
                    (None, Gateway::Discards) => {
                        break (RequestResult::Discarded, 2.0 * self.0.timeout);
                    }
                    _ => cluster.next_transition(),
                }
            };
            let wait = (next_transition - self.now()).min(self.0.timeout);
            let _ = timeout(duration(wait), self.0.changed.notified()).await;
        };
        request.result = result;
        sleep(duration(delay)).await;
        // A client in a stall can outlast the delay.
        if was_executed { timed_out(self.0.timeout) } else { Outcome::Fail("no leader".into()) }
    }

    /// Lets the process of another member crash, if that is the system's defect.
    fn crash_peer_of(&self, index: usize) {
        let mut cluster = self.cluster();
        let peer = (index + 1) % cluster.members.len();
        if !cluster.system.has(Defect::Crashes) || cluster.members[peer].is_down {
            return;
        }
        cluster.crashes += 1;
        self.notify(peer, NodeEventKind::Died("exit code 1".into()));
        self.notify(peer, NodeEventKind::Started);
    }

    fn notify(&self, index: usize, kind: NodeEventKind) {
        let notice = Notice { at: Instant::now(), node: node_id(index), kind, exit: None };
        let _ = self.0.notices.get().unwrap().send(notice);
    }
}

impl Target for Platform {
    fn inventory(&self) -> Inventory {
        self.0.inventory.clone()
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        Box::pin(async { Ok(self.inventory()) })
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.0.notices.set(sender).unwrap();
        receiver
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async move {
            let index = node_index(node);
            let life = condition.life;
            let before =
                std::mem::replace(&mut self.0.conditions.lock().unwrap()[index], condition.clone());
            let links = &condition.links.to;
            if life == Life::Stopped {
                self.cluster().members[index].is_restarting = true;
            }
            if life < before.life || links.len() < before.links.to.len() {
                self.cluster().note_heal();
            }
            let must_start = life.has_process() && !before.life.has_process();
            let kill_time = self.cluster().system.kill_time;
            let delay = if must_start {
                self.cluster().system.startup
            } else if life == Life::Killed {
                kill_time.unwrap_or(ORDER_DELAY)
            } else {
                ORDER_DELAY
            };
            sleep(duration(delay)).await;
            let cut_from = links.keys().filter_map(|peer| match peer {
                Peer::Node(peer) => Some(node_index(peer)),
                Peer::Clients | Peer::Outside(_) => None,
            });
            self.cluster().change(index, self.now(), |member| {
                member.is_down = life != Life::Running;
                member.is_restarting = life == Life::Stopped;
                member.cut_from = cut_from.collect();
            });
            if must_start {
                self.notify(index, NodeEventKind::Started);
            } else if before.life.has_process() && !life.has_process() {
                self.notify(index, NodeEventKind::Ended("signal 9".into()));
            }
            if life > before.life {
                self.crash_peer_of(index);
            }
            self.0.changed.notify_waiters();
            Ok(())
        })
    }

    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        Box::pin(async {
            sleep(duration(ORDER_DELAY)).await;
            Proof { measured: vec!["simulated".into()], unproven: None, lapses: vec![] }
        })
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async { vec![] })
    }
}

struct Connection(Platform, Process);

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Connection(platform, process) = self;
            let sent_at = platform.now();
            let System { latency, tail, .. } = platform.cluster().system.clone();
            // Varies the duration without a random generator, so that the order of tasks does not matter.
            let service_time = latency
                + (sent_at * 7.0) % (latency + 1.0)
                + if (sent_at * 37.0) % 101.0 < 2.0 { tail } else { 0.0 };
            let result = RequestResult::Abandoned;
            let is_write = !call.is_read();
            let mut request = Request { sent_at, service_time, result, is_write };
            let limit = platform.0.timeout;
            let response = platform.serve(*process, call, &mut request);
            let outcome = timeout(duration(limit), response).await;
            platform.0.requests.lock().unwrap().push(request);
            outcome.unwrap_or_else(|_| timed_out(limit))
        })
    }

    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Platform {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(Connection(self.clone(), process)))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Leadership for Platform {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { self.cluster().leader().map(node_id) })
    }
}

impl Replicas for Platform {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let cluster = self.cluster();
            let gaps = &cluster.members[node_index(node)].gaps;
            Some(Outcome::Ok(cluster.data.read_replica(call, gaps, self.now())))
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async {
            let cluster = self.cluster();
            let status = |index: usize| {
                if cluster.is_caught_up(index) {
                    MemberStatus::Full
                } else if cluster.members[index].is_down {
                    MemberStatus::Absent("no answer".into())
                } else {
                    MemberStatus::Behind("not caught up".into())
                }
            };
            Some((0..cluster.members.len()).map(|index| (node_id(index), status(index))).collect())
        })
    }
}
