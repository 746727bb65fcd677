//! Records the starts and ends of the nodes' processes, and knows which of these ends the faults have caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::context::Context;
use firedrill_core::condition::Life;
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_platform::{ClientNotice, Exit, Notice, SiteEvent, Target};
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::history::{DelaySource, NodeEvent, NodeEventKind, Time};
use firedrill_record::inventory::NodeId;

/// The state of the nodes that the faults share with the watch of their processes.
#[derive(Default)]
pub(super) struct NodeStates {
    /// The nodes that crashed by themselves and have not been restarted.
    pub dead: Mutex<BTreeSet<NodeId>>,
    /// The nodes that do right if they end or refuse to start, because their files are damaged or their syncs fail.
    /// Each has the fault that is the reason.
    pub excused: Mutex<BTreeSet<(NodeId, u32)>>,
    /// The nodes on which custom faults are active or being healed, by the faults' IDs. Their commands may stop the
    /// nodes. An empty list stands for all nodes.
    pub command_targets: Mutex<BTreeMap<u32, Vec<NodeId>>>,
    /// Until when the commands of each fault's runbook may stop any node.
    pub runbook_commands: Mutex<BTreeMap<u32, Time>>,
    /// The nodes that such a command has stopped, or has yet to start.
    pub stopped: Mutex<BTreeSet<NodeId>>,
    /// The nodes that stay down until a step `start`, and how they end.
    pub fenced: Mutex<BTreeMap<NodeId, Life>>,
    /// The last replacement of each node by a deploy.
    pub replaced: Mutex<BTreeMap<NodeId, Replacement>>,
    /// How often the process of each node has ended.
    pub exits: Mutex<BTreeMap<NodeId, u32>>,
    /// The events of all nodes, as recorded.
    pub events: Mutex<Vec<NodeEvent>>,
    /// Why a site is gone that no command of the scenario may have switched off.
    pub lost_site: Mutex<Option<String>>,
}

/// The step of a deploy that has given a node its version.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Replacement {
    pub fault: u32,
    pub is_rollback: bool,
    /// Whether another fault has started since.
    pub is_disturbed: bool,
}

impl Replacement {
    /// A later fact about its node.
    pub fn event(self, at: Time, fact: DeployFact) -> EventKind {
        EventKind::Deploy(DeployStep::new(self.fault, self.is_rollback, [at; 2], fact))
    }
}

impl NodeStates {
    /// The nodes that are down, and that no heal will start.
    pub fn down(&self) -> BTreeSet<NodeId> {
        &self.kept_down() | &self.dead.lock()
    }

    /// Those of them that a runbook has stopped, or not started.
    pub fn kept_down(&self) -> BTreeSet<NodeId> {
        let mut all = self.stopped.lock().clone();
        all.extend(self.fenced.lock().keys().cloned());
        all
    }

    pub fn is_dead(&self, node: &NodeId) -> bool {
        self.dead.lock().contains(node)
    }

    pub fn is_excused(&self, node: &NodeId) -> bool {
        self.excused.lock().iter().any(|(other, _)| other == node)
            || self.stopped.lock().contains(node)
    }

    /// Records that the nodes are down which wait for a step of a runbook.
    pub fn record_standbys(&self, context: &Context) {
        for node in self.kept_down() {
            let kind = NodeEventKind::Ended("it is a cold standby".into());
            context.emit(EventKind::Node(NodeEvent { at: context.now(), node, kind }));
        }
    }

    /// Records the events of the nodes' processes until the target stops sending them.
    pub fn watch(self: &Arc<Self>, context: &Context, target: &dyn Target) {
        let states = self.clone();
        let own = context.clone();
        target.observe_sites(Box::new(move |event| states.record_site(&own, event)));
        let states = self.clone();
        let context = context.clone();
        let mut notices = target.notices();
        runtime::spawn(async move {
            while let Some(notice) = notices.recv().await {
                states.record(&context, notice);
            }
        });
    }

    fn record_site(&self, context: &Context, event: SiteEvent) {
        match event {
            SiteEvent::Gone { reason, since, nodes } => {
                let since = context.clock.at(since);
                let has_runbook =
                    self.runbook_commands.lock().values().any(|until| since <= *until);
                if has_runbook || !self.command_targets.lock().is_empty() {
                    self.stopped.lock().extend(nodes);
                    context.emit(EventKind::Note(format!(
                        "{reason}; a command may have switched it off"
                    )));
                } else {
                    *self.lost_site.lock() = Some(reason);
                }
            }
            SiteEvent::Back(running) => self.stopped.lock().retain(|node| !running.contains(node)),
            SiteEvent::Note(note) => context.emit(EventKind::Note(note)),
        }
    }

    fn record(&self, context: &Context, Notice { at, node, mut kind, exit }: Notice) {
        let at = context.clock.at(at);
        if matches!(kind, NodeEventKind::Died(_) | NodeEventKind::Ended(_)) {
            *self.exits.lock().entry(node.clone()).or_default() += 1;
        }
        match &kind {
            NodeEventKind::Died(how) => {
                let is_requested = exit.is_some_and(|exit| self.is_requested(&node, exit));
                let has_runbook = self.runbook_commands.lock().values().any(|until| at <= *until);
                if !is_requested
                    && has_runbook
                    && exit.is_some_and(|exit| looks_requested(exit, true))
                {
                    self.stopped.lock().insert(node.clone());
                } else if !is_requested {
                    self.dead.lock().insert(node.clone());
                }
                if is_requested || self.is_excused(&node) {
                    kind = NodeEventKind::Ended(how.clone());
                }
            }
            NodeEventKind::Started => {
                [&self.dead, &self.stopped].iter().for_each(|all| _ = all.lock().remove(&node))
            }
            _ => {}
        }
        if matches!(exit, Some(Exit::Deleted | Exit::Drained))
            && let Some(by) = self.replaced.lock().remove(&node)
        {
            context.emit(by.event(at, DeployFact::Deleted { node: node.clone() }));
        }
        let event = NodeEvent { at, node, kind };
        self.events.lock().push(event.clone());
        context.bus.emit_at(at, EventKind::Node(event));
    }

    /// Whether the command of a custom fault may have ended the node.
    fn is_requested(&self, node: &NodeId, exit: Exit) -> bool {
        self.command_targets.lock().values().any(|nodes| {
            let is_named = nodes.contains(node);
            (is_named || nodes.is_empty()) && looks_requested(exit, is_named)
        })
    }
}

/// Whether a command may have ended a node in this way. A crash has another exit code or signal. `is_named`: the fault
/// names the node, so the command may also have killed it or deleted its pod.
fn looks_requested(exit: Exit, is_named: bool) -> bool {
    match exit {
        Exit::Code(0 | 143) | Exit::Signal(15) | Exit::Drained => true,
        Exit::Signal(9) | Exit::Deleted => is_named,
        Exit::Code(_) | Exit::Signal(_) => false,
    }
}

/// Records what the target reports about the clients' path.
pub(super) fn watch_client_path(context: &Context, target: &dyn Target) {
    let notices = target.orchestrator().and_then(|platform| platform.client_notices());
    let Some(mut notices) = notices else { return };
    let bus = context.bus.clone();
    let clock = context.clock;
    runtime::spawn(async move {
        while let Some(notice) = notices.recv().await {
            bus.emit(match notice {
                ClientNotice::Delay { from, to, length } => {
                    let delay = DelaySource::Client.fact(clock.at(from), clock.at(to), length);
                    EventKind::Fact(delay)
                }
                ClientNotice::ServiceImitated(reason) => EventKind::ServiceImitated(reason),
                ClientNotice::Note(note) => EventKind::Note(note),
            });
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fixture::Fixture;

    #[tokio::test]
    async fn only_an_end_that_no_fault_explains_is_a_death() {
        let fixture = Fixture::new();
        let states = NodeStates::default();
        states.command_targets.lock().insert(0, vec!["a".into()]);
        states.excused.lock().insert(("c".into(), 1));
        let end = |node: &str, signal| {
            let at = tokio::time::Instant::now();
            let kind = NodeEventKind::Died("so".into());
            let exit = Some(Exit::Signal(signal));
            states.record(&fixture.context, Notice { at, node: node.into(), kind, exit });
            let Some(EventKind::Node(event)) = fixture.events().pop() else { panic!() };
            (matches!(event.kind, NodeEventKind::Died(_)), states.is_dead(&node.into()))
        };
        assert_eq!(end("a", 9), (false, false), "the command has killed it");
        assert_eq!(end("a", 11), (true, true));
        assert_eq!(end("b", 9), (true, true));
        assert_eq!(end("c", 11), (false, true), "its files are damaged");
    }
}
