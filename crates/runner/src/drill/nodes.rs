//! Emits the events of the nodes: their starts and ends from the target, and the leader from the clients.
//!
//! The leader is part of the system's own protocol. A target knows processes, and a driver knows the protocol.

use tokio_util::task::AbortOnDropHandle;

use super::Drill;
use super::groups::System;
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_record::history::deploys::DeployFact;
use firedrill_record::history::{DelaySource, NodeEvent, NodeEventKind};
use firedrill_record::inventory::NodeId;
use firedrill_target::{ClientNotice, Exit};

/// Whether a command may have ended a node in this way. A crash has another exit code or signal. `is_named`: the fault
/// names the node, so the command may also have killed it or deleted its pod.
fn looks_requested(exit: Exit, is_named: bool) -> bool {
    match exit {
        Exit::Code(0 | 143) | Exit::Signal(15) | Exit::Drained => true,
        Exit::Signal(9) | Exit::Deleted => is_named,
        Exit::Code(_) | Exit::Signal(_) => false,
    }
}

impl Drill {
    /// Records the events of the nodes' processes until the target stops sending them.
    pub(super) fn watch_notices(&self) {
        let mut notices = self.target.notices();
        let (bus, clock) = (self.bus.clone(), self.clock);
        let (dead, command_targets) = (self.dead.clone(), self.command_targets.clone());
        let (excused, replaced) = (self.disks.excused.clone(), self.deploys.replaced.clone());
        let is_requested = move |node: &NodeId, exit: Exit| {
            let command_targets = command_targets.lock();
            let by = |nodes: &Vec<NodeId>| {
                let is_named = nodes.contains(node);
                (is_named || nodes.is_empty()) && looks_requested(exit, is_named)
            };
            command_targets.values().any(by)
        };
        runtime::spawn(async move {
            while let Some(mut notice) = notices.recv().await {
                let at = clock.at(notice.at);
                if let NodeEventKind::Died(how) = &notice.kind
                    && notice.exit.is_some_and(|exit| is_requested(&notice.node, exit))
                {
                    notice.kind = NodeEventKind::Ended(how.clone());
                }
                let mut dead = dead.lock();
                match notice.kind {
                    NodeEventKind::Died(_) => drop(dead.insert(notice.node.clone())),
                    NodeEventKind::Started => drop(dead.remove(&notice.node)),
                    _ => {}
                }
                drop(dead);
                if let NodeEventKind::Died(how) = &notice.kind
                    && excused.lock().iter().any(|(node, _)| *node == notice.node)
                {
                    notice.kind = NodeEventKind::Ended(how.clone());
                }
                if matches!(notice.exit, Some(Exit::Deleted | Exit::Drained))
                    && let Some(by) = replaced.lock().remove(&notice.node)
                {
                    bus.emit(by.event(at, DeployFact::Deleted { node: notice.node.clone() }));
                }
                let event = NodeEvent { at, node: notice.node, kind: notice.kind };
                bus.emit_at(event.at, EventKind::Node(event));
            }
        });
    }

    /// Records what the target reports about the clients' path.
    pub(super) fn watch_client_path(&self) {
        let Some(mut notices) = self.target.client_notices() else { return };
        let (bus, clock) = (self.bus.clone(), self.clock);
        runtime::spawn(async move {
            while let Some(notice) = notices.recv().await {
                bus.emit(match notice {
                    ClientNotice::Delay { from, to, length } => {
                        let sample =
                            DelaySource::Client.sample(clock.at(from), clock.at(to), length);
                        EventKind::Sample(sample)
                    }
                    ClientNotice::ServiceImitated(reason) => EventKind::ServiceImitated(reason),
                    ClientNotice::Note(note) => EventKind::Note(note),
                });
            }
        });
    }

    /// Records every change of the leader.
    pub(super) fn watch_leader(&self, system: &System) -> Option<AbortOnDropHandle<()>> {
        let (period, system) = (system.leader_period()?, system.clone());
        let (bus, clock) = (self.bus.clone(), self.clock);
        Some(AbortOnDropHandle::new(runtime::spawn(async move {
            let mut known = None;
            loop {
                let leader = system.leader().await.ok();
                if let Some(node) = leader.clone().filter(|_| leader != known) {
                    let event = NodeEvent { at: clock.now(), node, kind: NodeEventKind::Leads };
                    bus.emit_at(event.at, EventKind::Node(event));
                    known = leader;
                }
                tokio::time::sleep(period).await;
            }
        })))
    }
}
