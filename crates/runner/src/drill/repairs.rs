//! Ends the faults with `repair: team`, once people have started all of their nodes again.

use std::collections::BTreeSet;

use super::context::Context;
use super::nodes::NodeStates;
use super::timeline::Timeline;
use firedrill_core::event::EventKind;
use firedrill_platform::Target;
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::{Fact, FaultMark, FaultSpan, NodeEvent, NodeEventKind, Time};
use firedrill_record::inventory::NodeId;

pub(super) struct Repairs<'a> {
    context: &'a Context,
    target: &'a dyn Target,
    nodes: &'a NodeStates,
    /// The nodes that were seen paused, each with the fault during which that was.
    were_paused: BTreeSet<(u32, NodeId)>,
}

impl<'a> Repairs<'a> {
    pub fn new(context: &'a Context, target: &'a dyn Target, nodes: &'a NodeStates) -> Self {
        Repairs { context, target, nodes, were_paused: BTreeSet::new() }
    }

    /// Releases each fault that has been repaired. Its heal then only removes what is left of it, such as silence.
    pub async fn follow(&mut self, timeline: &mut Timeline) {
        let repairable = timeline.active().filter(|fault| fault.allows_repair);
        let spans: Vec<FaultSpan> =
            repairable.filter_map(|fault| timeline.span(fault.id).cloned()).collect();
        for span in spans {
            let Some(at) = self.repaired_at(&span) else { continue };
            if !timeline.release(span.id, self.context.now()) {
                continue;
            }
            timeline.note_intervention(span.id);
            for node in &span.nodes {
                self.target.accept_repair(node).await;
            }
            let repair = Action::new(at, None, ActionKind::Repaired { fault: span.id });
            self.context.emit(EventKind::Fact(Fact::Fault(span.id, FaultMark::Repaired, at)));
            self.context.emit(EventKind::Action(repair));
        }
    }

    /// When the last of a fault's nodes ran again. `None`: one does not.
    fn repaired_at(&mut self, span: &FaultSpan) -> Option<Time> {
        let injected = span.injected.as_ref()?;
        let paused = self.target.paused_nodes().unwrap_or_default();
        self.were_paused.extend(paused.iter().map(|node| (span.id, node.clone())));
        let mut latest = None;
        for node in &span.nodes {
            let was_paused = self.were_paused.contains(&(span.id, node.clone()));
            let runs_since = match self.last_start_or_end(node, injected.issued) {
                _ if paused.contains(node) => return None,
                Some(NodeEvent { kind: NodeEventKind::Started, at, .. }) if !was_paused => at,
                // The platform has no event for the end of a pause.
                Some(NodeEvent { kind: NodeEventKind::Started, .. }) | None if was_paused => {
                    self.context.now()
                }
                _ => return None,
            };
            latest = latest.max(Some(runs_since));
        }
        latest
    }

    /// The last start or end of a node since a time.
    fn last_start_or_end(&self, node: &NodeId, since: Time) -> Option<NodeEvent> {
        use NodeEventKind::{Died, Ended, Started};
        let events = self.nodes.events.lock();
        events
            .iter()
            .rev()
            .filter(|event| event.node == *node)
            .take_while(|event| event.at >= since)
            .find(|event| matches!(event.kind, Started | Ended(_) | Died(_)))
            .cloned()
    }
}
