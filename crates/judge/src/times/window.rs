//! The time of a fault: its injection, its heal, and the faults that overlap it.

use std::ops::Range;

use crate::times::heals::Heals;
use crate::times::load::Load;
use firedrill_record::abilities::TargetLayout;
use firedrill_record::history::{
    Change, FaultKind, FaultMark, FaultSpan, NodeEvent, NodeEventKind, Record, Time,
};
use firedrill_record::inventory::NodeId;

/// Whether the end of a fault belongs to the event, or the platform of this target brings its nodes back. The heal of
/// such a fault is no help that a real incident would lack.
pub fn ends_by_itself(fault: FaultKind, target: &TargetLayout, nodes: &[NodeId]) -> bool {
    // The cluster replaces a pod at once, and the heal only waits for that.
    let is_replaced = fault.ends_processes() && target.is_orchestrated(nodes);
    is_replaced || fault == FaultKind::Evict || fault.includes_its_end()
}

/// A fault that was injected.
#[derive(Debug, Clone, Copy)]
pub struct Window<'a> {
    record: &'a Record,
    pub fault: &'a FaultSpan,
    pub injected: &'a Change,
}

impl<'a> Window<'a> {
    /// `None`: the fault was not injected.
    pub fn of(record: &'a Record, fault: &'a FaultSpan) -> Option<Window<'a>> {
        Some(Window { record, fault, injected: fault.injected.as_ref()? })
    }

    /// The windows of all faults that were injected.
    pub fn all(record: &'a Record) -> impl Iterator<Item = Window<'a>> {
        record.faults.iter().filter_map(move |fault| Window::of(record, fault))
    }

    /// When its heal was complete.
    pub fn end(&self) -> Time {
        self.fault.healed.as_ref().map_or(Time(u64::MAX), |heal| heal.effective)
    }

    /// From the start of its injection to its end.
    pub fn time(&self) -> Range<Time> {
        self.injected.issued..self.end()
    }

    /// Whether the fault would have ended without firedrill.
    pub fn ends_by_itself(&self) -> bool {
        if self.record.is_marked(self.fault.id, FaultMark::Repaired) {
            return true;
        }
        if self.fault.kind() == FaultKind::Kill
            && self.record.is_marked(self.fault.id, FaultMark::KeepsPodsDown)
        {
            return self.was_restarted_before_heal();
        }
        let has_ended_nodes = self.is_oom_kill();
        if self.record.is_marked(self.fault.id, FaultMark::FillsMemory) && !has_ended_nodes {
            return true; // the kernel has killed one of several processes, and the heal starts none
        }
        let kind = if has_ended_nodes { FaultKind::Crash } else { self.fault.kind() };
        ends_by_itself(kind, &self.record.header.layout(), &self.fault.nodes)
            || kind == FaultKind::Crash && self.was_restarted_before_heal()
    }

    /// Whether the fault has filled the memory of its nodes so that they ended.
    fn is_oom_kill(&self) -> bool {
        // A parent may end some time after the kernel has killed its child.
        let is_known = self.record.is_marked(self.fault.id, FaultMark::FillsMemory);
        let until = if is_known { self.end() } else { self.injected.measured };
        let has_ended = |event: &NodeEvent| {
            matches!(event.kind, NodeEventKind::Ended(_))
                && self.fault.nodes.contains(&event.node)
                && (self.injected.issued..=until).contains(&event.at)
        };
        self.fault.kind() == FaultKind::MemoryStress && self.record.nodes.iter().any(has_ended)
    }

    /// The heal starts the nodes that no supervisor has started, and that no controller has replaced.
    fn was_restarted_before_heal(&self) -> bool {
        let heal = self.fault.healed.as_ref().map_or(Time(u64::MAX), |heal| heal.issued);
        let starts = self.record.nodes.iter().filter(|event| {
            event.kind == NodeEventKind::Started && (self.injected.issued..heal).contains(&event.at)
        });
        self.fault.nodes.iter().all(|node| starts.clone().any(|event| event.node == *node))
    }

    /// The fault by whose heal firedrill may have ended an outage: this one, if nothing shows service before its heal,
    /// or an overlapping one, if service was down at its heal. Such an outage has no upper bound.
    pub fn helped_by(
        &self,
        heals: &Heals,
        was_served_before: impl Fn(Time) -> bool,
        was_down_at: impl Fn(Time) -> bool,
    ) -> Option<&'a FaultSpan> {
        for other in Window::all(self.record) {
            if other.ends_by_itself() {
                continue;
            }
            let Some(heal) = &other.fault.healed else { continue };
            // The steps of a rollback have the number of their deploy, and come after its heal.
            let is_own = other.fault.id == self.fault.id && heal.issued >= self.injected.issued;
            let overlaps = (self.injected.effective..self.end()).contains(&heal.issued);
            let needed_help =
                |at: Time| (is_own || (overlaps && was_down_at(at))) && !was_served_before(at);
            // Service may have returned by itself between the start of the heal and its effect.
            if needed_help(heal.issued)
                && let Some(effect) = heals.effect(other.fault, heal.issued)
                && needed_help(effect)
            {
                return Some(other.fault);
            }
        }
        None
    }

    /// The last heal of the faults that were active at the heal of this one. `None`: there was none.
    pub fn last_overlapping_heal(&self) -> Option<&'a Change> {
        last_active(self.record, self.fault.healed.as_ref()?.issued)?.fault.healed.as_ref()
    }

    /// Whether an operation was sent while the fault was certainly in effect.
    pub fn has_witness(&self, load: &Load) -> bool {
        let (from, to) = match &self.fault.healed {
            // What it has changed stays so.
            _ if !self.fault.kind().has_heal() => (self.injected.issued, load.ended_at),
            Some(heal) if !self.ends_by_itself() => (self.injected.effective, heal.issued),
            _ => (self.injected.issued, self.end()),
        };
        !load.between(from, to).is_empty()
    }

    /// The first fault that no operation of a load has met. All later operations meet the data of a restore.
    pub fn first_without_witness(load: &Load<'a>) -> Option<&'a FaultSpan> {
        let unmet = Window::all(load.record).filter(|window| !window.has_witness(load));
        unmet.map(|window| window.fault).find(|fault| !fault.kind().is_restore())
    }
}

/// Of the faults that were active at this time, the one with the last heal.
pub fn last_active(record: &Record, at: Time) -> Option<Window<'_>> {
    let healed_at = |window: &Window| window.fault.healed.as_ref().map(|heal| heal.issued);
    let active = Window::all(record).filter(|window| window.injected.issued <= at);
    active.filter(|window| healed_at(window) > Some(at)).max_by_key(healed_at)
}

/// When the first injection after this time starts.
pub fn next_injection(record: &Record, after: Time) -> Option<Time> {
    Window::all(record).map(|window| window.injected.issued).filter(|at| *at > after).min()
}

/// When the first injection starts.
pub fn first_injection(record: &Record) -> Option<Time> {
    Window::all(record).map(|window| window.injected.issued).min()
}
