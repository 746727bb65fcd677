//! Watches the nodes' pods: reports the end of processes, and starts agents in replacement pods, which inject the
//! requested faults again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, watcher};
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, sleep};

use super::cluster::{WatchPauses, watch_words};
use super::discover::{deployment, is_member};
use super::member::Member;
use super::noticing;
use super::objects::Pod;
use super::pod::State;
use super::running_drills::asks_to_stop;
use super::spare::{Arrival, Spare};
use super::up::RunningTarget;
use firedrill_check::history::NodeEventKind;
use firedrill_check::inventory::NodeId;
use firedrill_core::runtime;
use firedrill_target::TargetError;
use firedrill_target::managed::{self, NewAgent};

/// Watches until the end of the drill. `agents` receives each new agent, to replace it when it is gone.
pub(super) fn watch(up: Arc<RunningTarget>, agents: mpsc::UnboundedReceiver<NewAgent>) {
    runtime::spawn(async move {
        let lost = |id: &NodeId| {
            if let Some(member) = up.members.get(id) {
                visit_soon(&up, member, "its agent was gone");
            } else if let Some(guest) = up.with.guests.named(id) {
                up.receive_soon(guest);
            }
        };
        tokio::select! {
            () = up.watching.cancelled() => {}
            () = listen(up.clone()) => {}
            () = managed::watch_agents(agents, lost) => {}
        }
    });
}

/// Runs another task until the watches end.
pub(super) fn beside(up: &RunningTarget, watch: impl Future<Output = ()> + Send + 'static) {
    let watching = up.watching.clone();
    runtime::spawn(async move {
        tokio::select! {
            () = watching.cancelled() => {}
            () = watch => {}
        }
    });
}

async fn listen(up: Arc<RunningTarget>) {
    let config = watcher::Config::default().labels(&up.selector);
    let events = watcher::watcher(up.with.pods.clone(), config).backoff(WatchPauses::default());
    let (mut events, mut told) = (std::pin::pin!(events), false);
    let mut seen = Seen { up, listed: BTreeSet::new(), spare: BTreeMap::new(), vacant: false };
    while let Some(event) = events.next().await {
        let is_blind = match &event {
            // After an interruption, the watch lists all pods.
            Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => *seen.up.blind.borrow(),
            Ok(_) => false,
            Err(_) => true,
        };
        let up = seen.up.clone();
        match event {
            Ok(event) => {
                told &= !matches!(event, watcher::Event::InitDone);
                seen.happens(event);
            }
            // Log only the first failure of a series.
            Err(why) if !told => {
                told = true;
                tracing::warn!(
                    "the cluster's pods are not watched: {}; trying again",
                    watch_words(&why)
                );
            }
            Err(_) => {}
        }
        up.blind.send_if_modified(|blind| std::mem::replace(blind, is_blind) != is_blind);
    }
}

/// The state of the watch.
struct Seen {
    up: Arc<RunningTarget>,
    /// Pods of a list that is not complete yet.
    listed: BTreeSet<String>,
    /// Pods that could still become a node: during a rollout, a Deployment creates a new pod before it deletes the
    /// old one.
    spare: BTreeMap<String, Spare>,
    /// Whether a node has lost its pod since the spare pods were last checked. There may be thousands of them, so
    /// they are checked only then.
    vacant: bool,
}

impl Seen {
    fn happens(&mut self, event: watcher::Event<Pod>) {
        match event {
            watcher::Event::Init => self.listed.clear(),
            watcher::Event::InitApply(pod) => {
                self.listed.extend(pod.metadata.uid.clone());
                self.is(pod);
            }
            watcher::Event::InitDone => {
                // Forget pods that were deleted while the watch was interrupted.
                self.spare.retain(|uid, _| self.listed.contains(uid));
                let up = self.up.clone();
                up.remove_backends(|uid| !self.listed.contains(uid));
                let gone = |guest: &Arc<Member>| !self.listed.contains(&guest.now.borrow().uid);
                for guest in up.with.guests.all().into_iter().filter(gone) {
                    let uid = guest.now.borrow().uid.clone();
                    up.drop_guest(&uid);
                }
                for member in up.members.values() {
                    let uid = member.now.borrow().uid.clone();
                    if !uid.is_empty() && !self.listed.contains(&uid) {
                        self.is_now(member, State::default());
                    }
                }
            }
            watcher::Event::Apply(pod) => self.is(pod),
            watcher::Event::Delete(pod) => {
                let uid = pod.metadata.uid.unwrap_or_default();
                self.spare.remove(&uid);
                self.up.drop_guest(&uid);
                self.up.remove_backends(|other| other == uid);
                let (up, of) = (self.up.clone(), |member: &&Member| member.now.borrow().uid == uid);
                if let Some(member) = up.members.values().find(of) {
                    self.is_now(member, State::default());
                }
            }
        }
        if std::mem::take(&mut self.vacant) {
            let spare: Vec<Pod> = self.spare.values().map(|spare| spare.pod.clone()).collect();
            spare.into_iter().for_each(|pod| self.is(pod));
        }
    }

    fn is_now(&mut self, member: &Member, now: State) {
        self.vacant |= now.uid.is_empty() || now.leaving;
        let arrival = self.spare.remove(&now.uid).map(|spare| spare.arrival);
        // Without a fault of the controller, the pod may have started long before, for another reason.
        let arrival = arrival.filter(|_| member.loose.load(Ordering::Acquire));
        is_now(&self.up, member, now, arrival.unwrap_or_default());
    }

    /// Replaces a node's pod that begins to end by a ready one of the same Deployment, as in a rollout. The node is
    /// never without a ready pod then. Returns whether there was such a pod.
    fn hand_over(&mut self, member: &Member, old: &Pod) -> bool {
        let is_next = |spare: &&Spare| {
            spare.arrival.ready.is_some() && deployment(&spare.pod) == deployment(old)
        };
        let is_expected =
            member.loose.load(Ordering::Acquire) && !self.up.with.options.pods.is_by_name();
        let Some(next) = self.spare.values().find(is_next).filter(|_| is_expected) else {
            return false;
        };
        member.now.send_modify(|now| now.leaving = true);
        self.is(next.pod.clone());
        Some(&member.now.borrow().uid) != old.metadata.uid.as_ref()
    }

    /// Handles the new state of a pod: that of a node, of a node's replacement, or another one.
    fn is(&mut self, pod: Pod) {
        let up = self.up.clone();
        let now = up.with.options.pods.state(&pod);
        if asks_to_stop(&pod, &up.with.options.run) {
            up.stop_requested.store(true, Ordering::Release);
        }
        let of = |member: &&Member| member.now.borrow().uid == now.uid;
        let member = up.members.values().find(of).or_else(|| takes_the_place_of(&up, &pod, &now));
        if member.is_none() {
            up.note_guest(&pod, now.clone());
        }
        let is_selected = member.is_some() || is_member(&up.with.options.pods.chosen, &pod);
        let backend = is_selected.then(|| now.clone());
        match member {
            Some(member) if now.leaving && self.hand_over(member, &pod) => {}
            Some(member) => {
                up.with.guests.see(&now);
                // A zone from the scenario's `zones` map does not depend on where the pod runs.
                if !up.with.options.pods.zones.contains_key(member.id.as_str())
                    && let Some(zone) = up.zone_of(&pod, &now.machine)
                {
                    member.stands_in(zone);
                }
                self.is_now(member, now);
            }
            None if now.leaving || deployment(&pod).is_none() => {
                self.spare.remove(&now.uid);
            }
            None => {
                let before = self.spare.get(&now.uid).map(|spare| spare.arrival);
                let arrival = before.unwrap_or_default().updated(&now);
                self.spare.insert(now.uid, Spare { pod, arrival });
            }
        }
        if let Some(state) = backend {
            up.update_backend(state);
        }
    }
}

/// The node that a new pod replaces: the one with the pod's name, else a node of the same Deployment without a pod.
fn takes_the_place_of<'a>(up: &'a RunningTarget, pod: &Pod, now: &State) -> Option<&'a Member> {
    if now.leaving {
        return None;
    }
    if let Some(member) = up.members.get(now.pod.as_str()) {
        return Some(member);
    }
    if now.machine.is_empty() {
        return None; // its zone decides which node it replaces, and is not known yet
    }
    let place = format!("{}-", deployment(pod)?);
    let vacant = |member: &&Member| {
        let now = member.now.borrow();
        let number = member.id.as_str().strip_prefix(&place);
        let of_it = number.is_some_and(|number| number.bytes().all(|b| b.is_ascii_digit()));
        of_it && (now.uid.is_empty() || now.leaving)
    };
    let zone = up.zone_of(pod, &now.machine);
    let mut vacant: Vec<&Member> = up.members.values().filter(vacant).collect();
    vacant.sort_by_key(|member| Some(member.zone()) != zone);
    vacant.first().copied()
}

/// Updates a node's pod. Never waits for the node's lock, which is held during a change of the node.
fn is_now(up: &Arc<RunningTarget>, member: &Member, now: State, arrival: Arrival) {
    let before = member.now.send_replace(now.clone());
    up.publish(member);
    let noticed = noticing::between(&before, &now).into_iter();
    let mut events: Vec<NodeEventKind> = noticed.map(NodeEventKind::Noticed).collect();
    let (was, is, same_pod) = (&before.container, &now.container, before.uid == now.uid);
    let another = !same_pod || is.id != was.id;
    if was.running && (another || !is.running) {
        let kind = match member.causes().tell(&before, &now, Instant::now()) {
            NodeEventKind::Died(how) if member.loose.load(Ordering::Acquire) => {
                NodeEventKind::Ended(how)
            }
            kind => kind,
        };
        events.push(kind);
    }
    let placed = !now.machine.is_empty() && (!same_pod || before.machine != now.machine);
    let started = another && !is.id.is_empty();
    if started {
        events.push(NodeEventKind::Started);
        if !is.running {
            // The process ended before the cluster reported it as running.
            events.push(NodeEventKind::Died(is.how()));
        }
    }
    for (at, kind) in arrival.timed(events) {
        member.notice_at(&up.with, at, kind);
    }
    if started {
        visit_soon(up, member, "it was started");
    } else if placed {
        visit_soon(up, member, "it is another pod");
    }
}

/// Retries with increasing pauses after an agent could not start. If the attach stream broke before the agent got a
/// message, that agent blocks the next one until its lease ends. Each try leaves a container that has exited in the
/// pod.
#[derive(Debug, Default)]
pub(super) struct Tries(u32);

impl Tries {
    const MOST: u32 = 5;

    /// Waits until the next try. Returns false after the last one, or if the drill ends.
    pub async fn again(&mut self, up: &RunningTarget) -> bool {
        if self.0 == Self::MOST {
            return false;
        }
        let pause = Duration::from_secs(1 << self.0);
        self.0 += 1;
        tokio::select! {
            () = up.ending.cancelled() => false,
            () = sleep(pause) => true,
        }
    }
}

fn visit_soon(up: &Arc<RunningTarget>, member: &Member, why: &'static str) {
    let (up, id): (Arc<RunningTarget>, NodeId) = (up.clone(), member.id.clone());
    runtime::spawn(async move {
        let Some(member) = up.members.get(&id) else { return };
        let mut tries = Tries::default();
        loop {
            let failed = match equip(&up, member, why).await {
                Ok(None) => return,
                Ok(Some(seen)) => match up.until_ready(member, &seen).await {
                    Ok(()) if up.ending.is_cancelled() => return,
                    Ok(()) => return member.arm_again(&up.with).await,
                    Err(e) => Some((e, false)),
                },
                Err(e) => Some((e, true)),
            };
            let Some((e, is_bare)) = failed else { return };
            tracing::warn!("{e}");
            {
                let (mut known, why) = (member.state.lock().await, e.to_string());
                if member.look(&mut known) || known.now.leaving {
                    return; // the replacement has its own task
                }
                managed::note(&mut known.lapses, why);
            }
            if !is_bare || !tries.again(&up).await {
                return;
            }
        }
    });
}

/// Injects the requested faults again in the node's current pod. Returns the state of the pod, or `None` if there is
/// none to equip.
async fn equip(
    up: &RunningTarget,
    member: &Member,
    why: &str,
) -> Result<Option<State>, TargetError> {
    let with = &up.with;
    let mut known = member.state.lock().await;
    if up.ending.is_cancelled() {
        return Ok(None);
    }
    let (uid, held) = (known.now.uid.clone(), known.node_network.describe_faults());
    member.look(&mut known);
    // A pod that is not scheduled yet is handled once it is.
    if known.now.uid.is_empty() || known.now.leaving || known.now.machine.is_empty() {
        return Ok(None);
    }
    let (same_pod, agent_exited) = (known.now.uid == uid, known.node_network.agent_exited());
    if agent_exited {
        known.node_network.remove_agent();
    }
    let seen = known.now.clone();
    let moved = up.addresses.record(&member.id, &known.now.addresses).is_some();
    if up.is_wired() {
        member.agent(with, &mut known).await?;
    }
    up.wire(member, &mut known).await?;
    if known.is_let_go().is_some() {
        member.hear(&mut known).await;
    }
    if known.now.container.running && known.is_let_go().is_some() {
        member.insider(with, &mut known).await?;
    }
    member.suffer(with, &mut known).await?;
    // A new pod without faults is not a lapse, because its peers' agents still held the links. A lost agent is one.
    if agent_exited && same_pod {
        known.lapses.extend(managed::gap(why, held));
    }
    drop(known);
    if moved {
        up.rewire(&member.id).await?;
    }
    Ok(Some(seen))
}

impl RunningTarget {
    /// Waits until the node is ready. Stops waiting when it has another pod or process.
    async fn until_ready(&self, member: &Member, seen: &State) -> Result<(), TargetError> {
        let (with, began) = (&self.with, Instant::now());
        let same = |now: &State| now.uid == seen.uid && now.container.id == seen.container.id;
        let mut now = member.now.subscribe();
        // Do not lock the node yet, so that changes can go first.
        tokio::select! {
            () = self.ending.cancelled() => return Ok(()),
            _ = now.wait_for(|now| !same(now) || now.ready && !now.leaving) => {}
            () = sleep(with.options.ready_timeout) => {}
        }
        let mut known = member.state.lock().await;
        member.look(&mut known);
        if !same(&known.now) {
            return Ok(()); // the replacement has its own task
        }
        let linked = known.node_network.links.is_healthy();
        tokio::select! {
            () = self.ending.cancelled() => Ok(()),
            ready = member.await_ready(with, &mut known, linked, began) => ready,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::chosen::Chosen;
    use super::super::fake;
    use super::super::pod::state;
    use super::*;
    use firedrill_check::history::Noticed;

    fn pod(number: usize) -> Pod {
        serde_json::from_value(json!({
            "metadata": {
                "name": format!("web-7d9f-{number}"), "uid": format!("u{number}"),
                "labels": {"pod-template-hash": "7d9f"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-7d9f", "uid": "r"}],
            },
            "spec": {"nodeName": "n1", "containers": [{"name": "web"}]},
        }))
        .unwrap()
    }

    #[tokio::test]
    async fn evicted_node_gets_a_running_replacement() {
        let up = fake::up(&fake::Server::new(), &[("web-1", state(&pod(0), None))]);
        let (listed, spare) = Default::default();
        let mut seen = Seen { up: up.clone(), listed, spare, vacant: false };
        let with_phase = |number, phase: &str| -> Pod {
            let mut pod = serde_json::to_value(pod(number)).unwrap();
            pod["status"] = json!({"phase": phase, "podIPs": [{"ip": "10.0.0.9"}]});
            serde_json::from_value(pod).unwrap()
        };
        let node = || up.member(&"web-1".into()).unwrap().now.borrow().uid.clone();
        up.wired.store(true, Ordering::Release);
        seen.happens(watcher::Event::Apply(with_phase(1, "Succeeded")));
        assert!(up.with.guests.all().is_empty(), "no agent is brought to it");
        // An evicted pod stays in the list, and its controller creates another one.
        seen.happens(watcher::Event::Apply(with_phase(0, "Failed")));
        assert_eq!(node(), "u0", "pod 1 has ended, too");
        seen.happens(watcher::Event::Apply(with_phase(2, "Running")));
        assert_eq!(node(), "u2");
    }

    #[tokio::test]
    async fn spare_pods_are_checked_only_for_vacant_nodes() {
        let first = state(&pod(0), None);
        let up = fake::up(&fake::Server::new(), &[("web-1", first)]);
        let (listed, spare) = Default::default();
        let mut seen = Seen { up: up.clone(), listed, spare, vacant: false };
        let began = Instant::now();
        for number in 1..20_000 {
            seen.happens(watcher::Event::Apply(pod(number)));
        }
        // Checking all spare pods after each event would take many minutes.
        assert!(began.elapsed().as_secs() < 60, "{:?}", began.elapsed());
        seen.happens(watcher::Event::Delete(pod(0)));
        let now = up.member(&"web-1".into()).unwrap().now.borrow().uid.clone();
        assert!(now.starts_with('u') && now != "u0", "{now}");
        assert_eq!(seen.spare.len(), 19_998);
    }

    #[tokio::test(start_paused = true)]
    async fn events_of_a_rollout_have_their_own_times() {
        let at_step = |number: usize, step: usize| -> Pod {
            let mut pod = serde_json::to_value(pod(number)).unwrap();
            let runs =
                json!({"name": "web", "containerID": number.to_string(), "state": {"running": {}}});
            let steps = [
                json!({"status": {"containerStatuses": [runs]}}),
                json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}),
                json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
            ];
            steps.iter().take(step).for_each(|patch| fake::merge(&mut pod, patch));
            serde_json::from_value(pod).unwrap()
        };
        let mut up = fake::up(&fake::Server::new(), &[("web-1", state(&at_step(0, 2), None))]);
        let (notices, mut received) = mpsc::unbounded_channel();
        let with = &mut Arc::get_mut(&mut up).unwrap().with;
        (with.notices, with.options.pods.chosen) = (notices, Chosen::Deployment("web".into()));
        up.member(&"web-1".into()).unwrap().loose.store(true, Ordering::Release);
        let (listed, spare) = Default::default();
        let (mut seen, began) = (Seen { up, listed, spare, vacant: false }, Instant::now());
        for pod in [at_step(1, 0), at_step(1, 1), at_step(1, 2), at_step(0, 3)] {
            sleep(Duration::from_secs(1)).await;
            seen.happens(watcher::Event::Apply(pod));
        }
        let events = std::iter::from_fn(|| received.try_recv().ok());
        let events: Vec<_> = events.map(|e| ((e.at - began).as_secs(), e.kind)).collect();
        let expected = [
            (1, NodeEventKind::Noticed(Noticed::Placed("n1".into()))),
            (2, NodeEventKind::Started),
            (3, NodeEventKind::Noticed(Noticed::Ready)),
            (4, NodeEventKind::Ended("pod web-7d9f-0 is gone".into())),
        ];
        assert_eq!(events, expected);
    }
}
