//! Applies the link faults of a zone to the pods that a controller adds there, and measures them. No other faults apply
//! to such guests.

use std::sync::Arc;

use super::discover::is_member;
use super::member::Member;
use super::objects::Pod;
use super::pod::{State, has_ended};
use super::up::RunningTarget;
use super::watching::Tries;
use firedrill_agent::control::judge::Finding;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Condition, Links, Peer};
use firedrill_core::runtime;
use firedrill_target::{TargetError, managed};

impl RunningTarget {
    /// The nodes of a zone.
    fn hosts(&self, zone: &str) -> impl Iterator<Item = &Member> {
        self.members.values().filter(move |member| member.zone() == zone)
    }

    /// Records the current state of a pod that is not a node's.
    pub(super) fn note_guest(self: &Arc<RunningTarget>, pod: &Pod, now: State) {
        if has_ended(pod) {
            return self.drop_guest(&now.uid); // it has ended, so no agent could start in it
        }
        if !self.is_wired() || now.machine.is_empty() || now.addresses.is_empty() {
            return;
        }
        if self.with.guests.see(&now) {
            return; // its agent stays while the pod is being deleted
        }
        if now.leaving || !is_member(&self.with.options.pods.chosen, pod) {
            return;
        }
        let on_it = |member: &&Member| member.now.borrow().machine == now.machine;
        let beside = || self.members.values().find(on_it).map(Member::zone);
        let Some(zone) = self.zone_of(pod, &now.machine).or_else(beside) else {
            let label = &self.with.options.pods.zone_label;
            tracing::warn!(
                "pod {} appears, and its zone is unknown: faults of a zone do not affect it \
                 (label it or its machine: {label})",
                now.pod
            );
            return;
        };
        tracing::info!("pod {} appears in {zone}, with the faults of that zone", now.pod);
        let uid = now.uid.clone();
        let guest = Arc::new(Member::new(NodeId::new(now.pod.clone()), zone, now));
        self.with.guests.add(uid, guest.clone());
        self.receive_soon(guest);
    }

    pub(super) fn receive_soon(self: &Arc<RunningTarget>, guest: Arc<Member>) {
        let up = self.clone();
        runtime::spawn(async move {
            let mut tries = Tries::default();
            while let Err(e) = up.receive(&guest).await {
                tracing::warn!("{e}");
                managed::note(&mut guest.state.lock().await.lapses, e.to_string());
                if !tries.again(&up).await {
                    return;
                }
            }
        });
    }

    /// Removes a pod that is gone.
    pub(super) fn drop_guest(self: &Arc<RunningTarget>, uid: &str) {
        let Some(guest) = self.with.guests.remove(uid) else { return };
        guest.now.send_replace(State::default());
        let up = self.clone();
        runtime::spawn(async move {
            guest.state.lock().await.node_network.remove_agent();
            up.addresses.remove(&guest.id);
            // Another pod may get its address.
            if let Err(e) = up.rewire(&guest.id).await {
                tracing::warn!("{e}");
            }
        });
    }

    /// Applies the zone's link faults to a guest, and updates the links of its peers.
    pub(super) async fn receive(&self, guest: &Member) -> Result<(), TargetError> {
        let all: Vec<Links> = self.hosts(&guest.zone()).map(Member::asked).collect();
        let condition = Condition { links: Links::in_common(&all), ..Condition::default() };
        let held = {
            let mut known = guest.state.lock().await;
            if self.ending.is_cancelled() {
                return Ok(()); // the drill ends, which stopped the agent
            }
            guest.look(&mut known);
            if known.now.uid.is_empty() {
                return Ok(()); // it was deleted in the meantime, or has become a node
            }
            if known.node_network.agent_exited() {
                known.node_network.remove_agent();
            }
            if known.now.leaving && known.node_network.alive().is_none() {
                return Ok(()); // it has ended, and so has its agent
            }
            known.node_network.set_requested(&condition);
            self.addresses.record(&guest.id, &known.now.addresses);
            // Start the agent now, because it takes a second and the zone may be partitioned later.
            match guest.agent(&self.with, &mut known).await {
                Ok(_) => self.wire(guest, &mut known).await,
                Err(e) => Err(e),
            }
        };
        let told = self.rewire(&guest.id).await;
        match guest.now.borrow().uid.is_empty() {
            true => told, // it was deleted in the meantime
            false => held.and(told),
        }
    }

    /// Updates all guests of a zone after a change of a node there.
    pub(super) async fn receive_all(&self, zone: &str) -> Result<(), TargetError> {
        let mut all = Ok(());
        for guest in self.with.guests.of(zone) {
            all = all.and(self.receive(&guest).await);
        }
        all
    }

    /// The links to guests that match the links to their zones' nodes.
    pub(super) fn toward_guests(&self, links: &Links) -> Links {
        let guests = self.with.guests.all().into_iter().map(|guest| {
            let hosts: Vec<&NodeId> = self.hosts(&guest.zone()).map(|member| &member.id).collect();
            links.common_toward(&hosts, &Peer::Node(guest.id.clone()))
        });
        guests.fold(Links::default(), Links::join)
    }

    /// Measures the guests of a node's zone, and returns their lapses. Only the zone's first node reports them.
    pub(super) async fn prove_guests(&self, member: &Member) -> (Vec<Finding>, Vec<String>) {
        let (mut findings, mut lapses) = (vec![], vec![]);
        if self.hosts(&member.zone()).next().map(|first| &first.id) != Some(&member.id) {
            return (findings, lapses);
        }
        for guest in self.with.guests.of(&member.zone()) {
            let known = guest.state.lock().await.clone();
            let (network, proven) = known.node_network.prove(self, &guest.id, &known.place()).await;
            let mut now = guest.state.lock().await;
            if network.iter().all(|finding| finding.is_confirmed) {
                now.node_network.settle(proven);
            }
            findings.extend(network);
            lapses.append(&mut now.lapses);
        }
        (findings, lapses)
    }
}
