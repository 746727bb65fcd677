//! Ends the faults with `repair: team`, once people have started all of their nodes again.

use std::collections::BTreeSet;

use super::context::Context;
use super::nodes::NodeStates;
use super::timeline::Timeline;
use firedrill_core::event::EventKind;
use firedrill_platform::Target;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{Fact, FaultMark, FaultSpan, NodeEventKind, Time};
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
            let now = self.context.now();
            if self.is_repaired(&span) && timeline.release(span.id, now) {
                for node in &span.nodes {
                    self.target.accept_repair(node).await;
                }
                self.context.emit(EventKind::Fact(Fact::Fault(span.id, FaultMark::Repaired, now)));
                self.context.record_action(None, ActionKind::Repaired { fault: span.id });
            }
        }
    }

    fn is_repaired(&mut self, span: &FaultSpan) -> bool {
        let Some(injected) = &span.injected else { return false };
        let paused = self.target.paused_nodes().unwrap_or_default();
        self.were_paused.extend(paused.iter().map(|node| (span.id, node.clone())));
        let runs_again = |node: &NodeId| {
            let was_paused = self.were_paused.contains(&(span.id, node.clone()));
            !paused.contains(node) && self.is_started(node, injected.issued).unwrap_or(was_paused)
        };
        !span.nodes.is_empty() && span.nodes.iter().all(runs_again)
    }

    /// Whether the last start or end of a node since a time is a start. `None`: it has had neither.
    fn is_started(&self, node: &NodeId, since: Time) -> Option<bool> {
        let events = self.nodes.events.lock();
        let own = events.iter().rev().filter(|event| event.node == *node);
        own.take_while(|event| event.at >= since).find_map(|event| match event.kind {
            NodeEventKind::Started => Some(true),
            NodeEventKind::Ended(_) | NodeEventKind::Died(_) => Some(false),
            _ => None,
        })
    }
}
