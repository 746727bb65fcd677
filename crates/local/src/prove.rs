//! Measures whether a node's condition is in effect. Its processes and its port show its life, and probes through the
//! proxies show the state of its links.
//!
//! It measures links that have a fault, and those whose heal is not proven yet. If the node has a process, it also
//! measures one healthy link, to show that the measurement itself works.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use parking_lot::MutexGuard;
use tokio::time::timeout;

use super::RunningTarget;
use super::node::{LocalNode, State};
use super::probe::{self, LinkRequest, ms};
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Life, Link, Links, Peer, Port, Replaced};
use firedrill_host::process::{Member, stopped_threads};
use firedrill_platform::{Proof, TargetError};
use firedrill_record::inventory::NodeId;

/// How long a connection on the loopback interface may take before it counts as unanswered.
const CONNECT: Duration = Duration::from_millis(1_000);

impl RunningTarget {
    /// Sets the links in a node's condition. The next proof also measures the previous ones.
    pub(super) fn set_links(&self, id: &NodeId, links: &Links) {
        let previous = self.switchboard.set(id, links);
        if previous != *links {
            self.fronts.listeners().update_all();
        }
        self.replaced().entry(id.clone()).or_default().record(&previous, links);
    }

    fn replaced(&self) -> MutexGuard<'_, BTreeMap<NodeId, Replaced<Links>>> {
        self.replaced.lock()
    }

    /// Measures whether the condition of a node is in effect.
    pub(super) async fn prove(&self, id: &NodeId) -> Result<Proof, TargetError> {
        let node = self.node(id)?;
        let can_start = self.can_start(id);
        if can_start {
            // The last fault on its links may have healed at the other end, after this node's condition was applied.
            node.await_pending_start().await?;
        }
        let has_process = node.state.lock().await.life.is_some_and(Life::has_process);
        let (life, links) =
            tokio::join!(prove_life(node, can_start), self.prove_links(id, has_process));
        Ok(Proof::of(life.into_iter().chain(links).collect(), vec![]))
    }

    /// Measures the links of a node that have a fault or an unproven heal. `control`: also measure one healthy link.
    async fn prove_links(&self, id: &NodeId, control: bool) -> Vec<Measurement> {
        let replaced = self.replaced().get(id).cloned().unwrap_or_default();
        let due = self.links_to_measure(id, &replaced, control);
        let measured =
            due.iter().map(|(forward, reverse)| probe::measure(&self.fronts, forward, reverse));
        let findings: Vec<Measurement> = join_all(measured).await.into_iter().flatten().collect();
        if findings.iter().all(|f| f.is_confirmed) {
            self.replaced().entry(id.clone()).or_default().settle(replaced.revision());
        }
        findings
    }

    /// Selects the links for [`Self::prove_links`], each as the direction to the node and the one from it. `replaced`
    /// has the node's earlier faults, whose heal is not proven yet.
    fn links_to_measure(
        &self,
        id: &NodeId,
        replaced: &Replaced<Links>,
        control: bool,
    ) -> Vec<(LinkRequest, LinkRequest)> {
        let this = Peer::Node(id.clone());
        let mut ports = self.switchboard.faulted_ports();
        ports.extend(replaced.iter().flat_map(Links::ports).cloned());
        let mut due = vec![];
        let mut healthy = None;
        for peer in self.peers().filter(|peer| *peer != this) {
            let was_faulted = replaced.iter().any(|old| old.involves(&peer));
            // `None` stands for the ports that have no faults of their own.
            for port in [None].into_iter().chain(ports.iter().map(Some)) {
                let forward = self.link_request(&peer, &this, port);
                let reverse = self.link_request(&this, &peer, port);
                let is_faulted = forward.link != Link::default() || reverse.link != Link::default();
                if is_faulted || was_faulted {
                    due.push((forward, reverse));
                } else if port.is_none() {
                    healthy = Some((forward, reverse));
                }
            }
        }
        if control {
            due.extend(healthy);
        }
        due
    }

    /// What the faults request for one direction of a link.
    fn link_request(&self, from: &Peer, to: &Peer, port: Option<&Port>) -> LinkRequest {
        LinkRequest {
            from: from.clone(),
            to: to.clone(),
            port: port.cloned(),
            link: self.switchboard.requested(from, to, port),
        }
    }
}

async fn prove_life(node: &LocalNode, can_start: bool) -> Vec<Measurement> {
    // Use a copy, so that a measurement does not delay the next change.
    let state = node.state.lock().await.clone();
    let (port, is_open) = match (state.life, &node.ready) {
        (None | Some(Life::Paused), _) | (_, None) => (None, false),
        (Some(Life::Running), Some(port)) => {
            let (finding, is_open) = port_open(node, port, can_start).await;
            (Some(finding), is_open)
        }
        (_, Some((_, address))) => (Some(port_closed(node, *address).await), false),
    };
    let read = move |members: Vec<Member>| -> io::Result<Vec<Measurement>> {
        Ok(match state.life {
            None => vec![refuted("it was never started".into())],
            Some(Life::Running) => {
                let process = [alive(&state, &members, is_open)?];
                process.into_iter().chain(port).chain(super::versions::prove(&state)).collect()
            }
            Some(Life::Paused) => vec![alive(&state, &members, false)?, paused(&members)?],
            Some(Life::Crashed | Life::Evicted | Life::Stopped | Life::Killed) => {
                [gone(&members)].into_iter().chain(port).collect()
            }
        })
    };
    let findings = node.roster.with_members_of(&node.launch.node, read).await;
    findings
        .unwrap_or_else(|e| vec![refuted(format!("cannot read the state of its processes: {e}"))])
}

fn pids(members: &[Member]) -> String {
    let pids: Vec<String> = members.iter().map(|m| m.pid.as_raw_nonzero().to_string()).collect();
    pids.join(", ")
}

/// `is_open`: the node's port accepts connections. If its own process has ended, a user's command may have started
/// another one.
fn alive(state: &State, members: &[Member], is_open: bool) -> io::Result<Measurement> {
    let Some(process) = &state.process else { return Ok(refuted("it has no process".into())) };
    let pid = process.pid.as_raw_nonzero();
    let stopped = stopped_threads(process.pid)?.0;
    Ok(match process.ended() {
        Some(exit) if is_open => {
            confirmed(format!("process {pid} ended ({exit}), and another one runs"))
        }
        Some(exit) => refuted(format!("process {pid} died unexpectedly: {exit}")),
        None if !members.iter().any(|m| m.pid == process.pid) => {
            refuted(format!("process {pid} does not exist"))
        }
        None if state.life == Some(Life::Running) && stopped > 0 => {
            refuted(format!("process {pid} is alive, but {stopped} of its threads are stopped"))
        }
        None => confirmed(format!("process {pid} is alive")),
    })
}

fn paused(members: &[Member]) -> io::Result<Measurement> {
    let threads = members.iter().map(|m| stopped_threads(m.pid)).collect::<io::Result<Vec<_>>>()?;
    let (stopped, all) =
        threads.iter().fold((0, 0), |(s, a), (stopped, all)| (s + stopped, a + all));
    let text =
        format!("{stopped} of {all} threads in {} processes are stopped (state T)", members.len());
    Ok(Measurement { text, is_confirmed: stopped == all && all > 0 })
}

fn gone(members: &[Member]) -> Measurement {
    match members {
        [] => confirmed("none of its processes is left".into()),
        some => refuted(format!("processes are still running: {}", pids(some))),
    }
}

/// Also returns whether the port accepts connections.
async fn port_open(
    node: &LocalNode,
    (name, address): &(String, SocketAddr),
    can_start: bool,
) -> (Measurement, bool) {
    let started_at = Instant::now();
    let answer = timeout(CONNECT, node.meter.probe(*address)).await;
    let took = ms(started_at.elapsed());
    let is_open = !matches!(answer, Ok(Err(_)));
    let finding = match answer {
        Ok(Ok(_)) => confirmed(format!("connection accepted after {took}")),
        Ok(Err(e)) if !can_start => {
            confirmed(format!("{e}: not ready, because it has other faults"))
        }
        Ok(Err(e)) => refuted(format!("port `{name}` at {address}: {e}")),
        // Without a listener, the kernel would have refused. The checks judge whether the node serves.
        Err(_) => confirmed(format!("port `{name}` listens, and its backlog is full")),
    };
    (finding, is_open)
}

async fn port_closed(node: &LocalNode, address: SocketAddr) -> Measurement {
    let started_at = Instant::now();
    let answer = timeout(CONNECT, node.meter.probe(address)).await;
    let took = ms(started_at.elapsed());
    match answer {
        Ok(Err(e)) if e.kind() == ErrorKind::ConnectionRefused => {
            confirmed(format!("connection refused after {took}"))
        }
        Ok(Err(e)) => refuted(format!("connection to {address} failed unexpectedly: {e}")),
        Ok(Ok(_)) => refuted(format!("{address} still accepts connections, expected a refusal")),
        Err(_) => refuted(format!("connection to {address} timed out, expected a refusal")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Local, Options};
    use firedrill_core::condition::Delivery;
    use firedrill_text::quantity::{Bandwidth, Span};

    /// Proxies, links and probes of two nodes that are never started.
    fn target(folder: &std::path::Path) -> RunningTarget {
        let options = Options {
            run: "none".into(),
            folder: folder.into(),
            data: folder.into(),
            groups: vec![crate::Group {
                name: String::new(),
                nodes: ["n1", "n2"].map(|n| (n.into(), "dc1".into())).into(),
                command: vec!["true".parse().unwrap()],
                env: BTreeMap::new(),
                ports: vec!["peer".into()],
                peers: "".parse().unwrap(),
                ready_port: "peer".into(),
                ready_timeout: Duration::ZERO,
                stop_timeout: Duration::ZERO,
            }],
            binary: "/nowhere".into(),
            drives: BTreeMap::new(),
            standbys: Default::default(),
            hosts: BTreeMap::new(),
            calls: BTreeMap::new(),
            decryption: None,
        };
        Local::new(options).unwrap().allocate().unwrap()
    }

    /// Returns the finding for `n1 -> n2` if `request` is requested, but the proxy does `done`.
    async fn verdict(request: Link, done: Link) -> (String, bool) {
        let folder = tempfile::tempdir().unwrap();
        let target = target(folder.path());
        let n1 = Peer::Node("n1".into());
        let n2 = Peer::Node("n2".into());
        let links = Links { from: [(n1.clone(), request)].into(), ..Links::default() };
        target.switchboard.set(&"n2".into(), &links);
        target.switchboard.sabotage(&n1, &n2, done);
        let findings = target.prove_links(&"n2".into(), true).await;
        let finding = findings.into_iter().find(|f| f.text.starts_with("n1 -> n2")).unwrap();
        (finding.text, finding.is_confirmed)
    }

    fn delivery(delivery: Delivery) -> Link {
        Link { delivery, ..Link::default() }
    }
    fn late(ms: u64) -> Link {
        Link { latency: Span::millis(ms), ..Link::default() }
    }
    fn slow(bits: u64) -> Link {
        Link { bandwidth: Some(Bandwidth::bits(bits)), ..Link::default() }
    }

    #[tokio::test]
    async fn working_proxy_is_proven() {
        let all = [Link::CUT, delivery(Delivery::Reset), late(30), slow(1_000_000), slow(8)];
        for link in all {
            let (text, is_confirmed) = verdict(link, link).await;
            assert!(is_confirmed, "{link:?}: {text}");
        }
    }

    #[tokio::test]
    async fn proxy_with_a_weaker_fault_is_unproven() {
        let fine = Link::default();
        for (request, done, why) in [
            (Link::CUT, fine, "expected none"),
            (Link::CUT, late(20), "expected none"),
            (delivery(Delivery::Reset), fine, "no reset within"),
            (late(100), fine, "expected 100.0 ms"),
            (late(600), late(300), "expected 600.0 ms"),
            (slow(1_000_000), fine, "limit 1mbit"),
            (slow(1_000_000), slow(2_000_000), "limit 1mbit"),
        ] {
            let (text, is_confirmed) = verdict(request, done).await;
            assert!(!is_confirmed && text.contains(why), "{request:?}, but {done:?}: {text}");
        }
    }

    #[tokio::test]
    async fn link_with_a_fault_after_its_heal_is_unproven() {
        let folder = tempfile::tempdir().unwrap();
        let target = target(folder.path());
        let n1 = Peer::Node("n1".into());
        let n2 = Peer::Node("n2".into());
        let cut = Links { from: [(n1.clone(), Link::CUT)].into(), ..Links::default() };
        for injection_is_proven in [false, true] {
            target.set_links(&"n2".into(), &cut);
            if injection_is_proven {
                assert!(
                    target.prove_links(&"n2".into(), true).await.iter().all(|f| f.is_confirmed)
                );
            }
            target.set_links(&"n2".into(), &Links::default());
            target.switchboard.sabotage(&n1, &n2, Link::CUT);
            let findings = target.prove_links(&"n2".into(), true).await;
            let wrong: Vec<_> = findings.iter().filter(|f| !f.is_confirmed).collect();
            assert_eq!(wrong.len(), 1);
            assert!(wrong[0].text.contains("n1 -> n2: no data within"), "{wrong:?}");
        }
    }

    #[tokio::test]
    async fn healthy_link_is_measured_only_if_the_node_has_a_process() {
        let folder = tempfile::tempdir().unwrap();
        let target = target(folder.path());
        let id = "n2".into();
        assert_eq!(target.prove_links(&id, true).await.len(), 2, "there and back");
        assert_eq!(target.prove_links(&id, false).await, []);
        let cut = Links { from: [(Peer::Clients, Link::CUT)].into(), ..Links::default() };
        target.switchboard.set(&id, &cut);
        assert_eq!(target.prove_links(&id, true).await.len(), 4);
        assert_eq!(target.prove_links(&id, false).await.len(), 2);
    }
}
