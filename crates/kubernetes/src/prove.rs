//! Measures whether a node's condition is in effect. Its process is checked with the cluster and the ready port, its
//! network with its own agent and those of its peers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt, join_all};
use tokio::time::sleep;

use super::ending::ASKED_FIRST;
use super::life::LOOK;
use super::member::{Member, NodeState, SETTLED};
use super::pod::State;
use super::up::RunningTarget;
use firedrill_agent::control::judge::{Finding, confirmed, ms, refuted};
use firedrill_agent::control::{NetworkNode, Topology};
use firedrill_agent::network::connect::connect;
use firedrill_agent::network::probe::Prober;
use firedrill_agent::network::protocol::Connect;
use firedrill_agent::node_process::protocol::{Done, Order};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::Life;
use firedrill_target::Proof;

/// How long a running node may take to accept connections before its heal counts as unproven.
const ACCEPTING: Duration = Duration::from_secs(10);
/// How long a deleted pod's port must not respond before its process counts as ended.
const SILENCE: Duration = Duration::from_millis(300);

impl Topology for RunningTarget {
    fn nodes(&self) -> Vec<NodeId> {
        self.members.keys().cloned().collect()
    }

    fn network_node<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Option<NetworkNode>> {
        async move {
            // Lock only one node at a time, to avoid deadlocks.
            let known = self.members.get(id)?.state.lock().await;
            Some(NetworkNode { place: known.place(), agent: known.node_network.agent.clone() })
        }
        .boxed()
    }

    fn ports(&self) -> &BTreeMap<String, u16> {
        &self.with.options.ports
    }

    fn prober(&self) -> Option<&Prober> {
        (!self.with.options.forwarded).then_some(&self.prober)
    }
}

impl RunningTarget {
    /// Measures a node's condition.
    pub(super) async fn prove(&self, member: &Member) -> Proof {
        let crashed = {
            let known = member.state.lock().await;
            (known.life == Life::Crashed).then(|| known.gone.clone())
        };
        if let Some(gone) = crashed {
            member.await_crash(&gone).await;
        }
        // Copy the state, so that the next change does not wait for the measurement.
        let known = {
            let mut known = member.state.lock().await;
            member.look(&mut known);
            known.clone()
        };
        let mut findings = self.prove_life(member, &known).await;
        let is_within = known.life == Life::Paused || !known.asked.is_healthy();
        if is_within && !known.now.sidecars.is_empty() {
            let name = &known.now.container.name;
            findings.insert(0, confirmed(format!("the fault is in container {name}")));
        }
        findings.extend(self.prove_place(member, &known).await);
        findings.extend(member.prove_within(&known).await);
        let (network, proven) = known.node_network.prove(self, &member.id, &known.place()).await;
        findings.extend(network);
        let (of_guests, told) = self.prove_guests(member).await;
        findings.extend(of_guests);
        let lapses = {
            let mut now = member.state.lock().await;
            // A failed proof may be repeated, and the repetition must contain all evidence.
            if findings.iter().all(|finding| finding.is_confirmed) {
                now.node_network.settle(proven);
                if known.now.container.running {
                    now.within.settle(&known.within);
                }
            }
            now.released.clear();
            std::mem::take(&mut now.lapses).into_iter().chain(told).collect()
        };
        Proof::of(findings, lapses)
    }

    async fn prove_life(&self, member: &Member, known: &NodeState) -> Vec<Finding> {
        let State { pod, container, machine, .. } = &known.now;
        match known.life {
            Life::Running if known.may_be_away() => {
                let there = !known.now.uid.is_empty() && container.running;
                let how = if there { format!("pod {pod} runs") } else { "it has no pod".into() };
                vec![confirmed(format!("{how}, and may be away"))]
            }
            Life::Running if known.now.uid.is_empty() => {
                vec![refuted("it has no pod: nothing took its place".into())]
            }
            Life::Running if !container.running => {
                vec![refuted(format!("pod {pod}: its container {}", container.why))]
            }
            Life::Running => {
                let runs =
                    confirmed(format!("pod {pod} ({}) runs on {machine}", short(&known.now.uid)));
                let ready = self.ready(member, known).await;
                vec![runs].into_iter().chain(ready).collect()
            }
            Life::Paused if known.is_restarted() => {
                let how = container.how();
                vec![confirmed(format!("it did not answer, and the cluster restarts it ({how})"))]
            }
            Life::Paused => vec![standstill(known).await],
            Life::Crashed => {
                let (was, pod) = (&known.gone.container, &known.gone.pod);
                // Not `known.now`, which does not wait for the cluster's report.
                let gone = known.gone.has_ended(&member.now.borrow());
                let then = match container.running {
                    true => format!("another runs, after {} restarts", container.restarts),
                    false => container.why.clone(),
                };
                let text = format!("container {} of pod {pod} is gone; {then}", was.name);
                let still = format!("container {} of pod {pod} is still there", was.name);
                vec![if gone { confirmed(text) } else { refuted(still) }]
            }
            Life::Evicted => match (&known.refused, known.expect_refusal) {
                (Some((why, _)), true) => {
                    vec![confirmed(format!("its eviction is refused, as expected: {why}"))]
                }
                (Some((why, times)), false) => vec![refuted(format!(
                    "pod {pod} was not evicted: the cluster refused {times} times: {why} (a \
                     scenario that tests the budget says `expect_refusal: true`)"
                ))],
                (None, true) => vec![refuted(format!(
                    "pod {} was evicted, expected a refusal (`expect_refusal`)",
                    known.gone.pod
                ))],
                (None, false) => self.prove_gone(known).await,
            },
            Life::Stopped => self.prove_gone(known).await,
            Life::Killed => {
                let how = known.killed.as_ref().map(|killed| match killed {
                    Ok(()) if known.killed_containers == [known.gone.container.name.as_str()] => {
                        confirmed("its process was killed by SIGKILL".into())
                    }
                    Ok(()) => {
                        let names = known.killed_containers.join(", ");
                        confirmed(format!("its containers were killed by SIGKILL: {names}"))
                    }
                    Err(why) => confirmed(format!("its process was {ASKED_FIRST}: {why}")),
                });
                how.into_iter().chain(self.prove_gone(known).await).collect()
            }
        }
    }

    /// Checks that the ready port accepts connections. Retries for several seconds, because a node that was paused may
    /// first have to work off its accept queue.
    async fn ready(&self, member: &Member, known: &NodeState) -> Option<Finding> {
        let port = self.with.options.ready_port?;
        let at = Member::endpoint(&known.now, port)?;
        let began = Instant::now();
        loop {
            if member.accepts(&self.with, &known.now).await {
                return Some(confirmed(format!(
                    "connect to {at} accepted after {}",
                    ms(began.elapsed())
                )));
            }
            if !known.node_network.links.is_healthy() {
                return Some(confirmed(format!("{at}: not ready, because its links have faults")));
            }
            let is_same = member.now.borrow().container.id == known.now.container.id;
            if known.commanded || !is_same || began.elapsed() >= ACCEPTING {
                return Some(refuted(format!("connect to {at} is not accepted")));
            }
            sleep(LOOK).await;
        }
    }

    /// Checks that the pod and its process are gone. The cluster reports a pod as deleted before its machine has
    /// ended the processes. So its port must not respond either, except during the pod's grace period.
    async fn prove_gone(&self, known: &NodeState) -> Vec<Finding> {
        let State { pod, uid, addresses, .. } = &known.gone;
        if uid.is_empty() {
            return vec![confirmed("it had no pod".into())];
        }
        if known.now.uid == *uid {
            return vec![refuted(format!("pod {pod} ({}) is still there", short(uid)))];
        }
        let then = match known.now.uid.is_empty() {
            true => "nothing has taken its place yet".to_string(),
            false => format!("{} ({}) takes its place", known.now.pod, short(&known.now.uid)),
        };
        let mut found = vec![confirmed(format!("pod {pod} ({}) is gone; {then}", short(uid)))];
        // With port-forwarding, the pods' addresses never respond from here.
        let old = addresses
            .iter()
            .filter(|_| !self.with.options.forwarded)
            .find(|address| !known.now.addresses.contains(*address));
        if let Some(address) = old {
            let asked = known.asked_to_end.filter(|_| known.life != Life::Killed);
            let ends = asked.is_some_and(|asked| asked.elapsed() < known.gone.grace + SETTLED);
            let grace = ends.then_some(known.gone.grace);
            let ports = self.with.options.answering_ports().into_iter();
            let tried = ports.map(|port| is_silent(SocketAddr::new(*address, port), grace));
            found.extend(join_all(tried).await);
        }
        found
    }
}

/// Checks that a deleted pod's port accepts no connections. `grace` is the pod's grace period if it is not over yet.
async fn is_silent(at: SocketAddr, grace: Option<Duration>) -> Finding {
    let (how, took) = connect(at, SILENCE).await;
    let took = ms(Duration::from_nanos(took));
    match how {
        Connect::Accepted => match grace {
            Some(grace) => {
                confirmed(format!("{at}, where it was, still accepts: it has {grace:?} to end"))
            }
            None => refuted(format!("{at}, where it was, still accepts after {took}")),
        },
        Connect::Refused => confirmed(format!("{at}, where it was, refuses after {took}")),
        Connect::Silent => confirmed(format!("{at}, where it was, is silent for {took}")),
    }
}

async fn standstill(known: &NodeState) -> Finding {
    let Some(insider) = &known.insider else {
        return refuted("nobody holds its processes".into());
    };
    match insider.request(Order::Measure { folders: Default::default() }).await {
        Ok(Done::Measured(measured)) => match measured.standstill {
            Some(still) if still.threads == still.stopped && still.threads > 0 => {
                confirmed(format!("its {} threads stand still", still.threads))
            }
            Some(still) => {
                refuted(format!("{} of its {} threads stand still", still.stopped, still.threads))
            }
            None => refuted("its processes go on".into()),
        },
        Ok(other) => refuted(format!("the agent answered {other:?}")),
        Err(why) => refuted(why.to_string()),
    }
}

/// The start of a pod's uid, which distinguishes pods with the same name.
fn short(uid: &str) -> &str {
    uid.get(..8).unwrap_or(uid)
}
