//! The time of a fault: its injection, its heal, and the faults that overlap it.

use super::load::Load;
use crate::history::{Change, FaultSpan, NodeEventKind, Record, Time};

/// The faults whose end belongs to the event, or whose nodes the platform brings back. Their heal is not help that a
/// real incident would lack.
const EVENTS: [&str; 6] =
    ["restart", "rolling-restart", "rollout-restart", "evict", "disaster", "restore-copy"];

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

    /// Whether the fault would have ended without firedrill.
    fn ends_by_itself(&self) -> bool {
        match self.fault.fault.as_str() {
            // The cluster replaces a pod at once, and the heal only waits for that.
            "kill" | "stop" | "crash" if self.record.header.target == "kubernetes" => true,
            "crash" => self.was_restarted_before_heal(),
            name => EVENTS.contains(&name),
        }
    }

    /// The heal of a crash starts the nodes that no supervisor has started.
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
        was_served_before: impl Fn(Time) -> bool,
        was_down_at: impl Fn(Time) -> bool,
    ) -> Option<&'a FaultSpan> {
        let end = self.fault.healed.as_ref().map_or(Time(u64::MAX), |heal| heal.effective);
        let held = Window::all(self.record).filter(|other| !other.ends_by_itself());
        held.map(|other| other.fault).find(|other| {
            other.healed.as_ref().is_some_and(|heal| {
                let overlaps = (self.injected.effective..end).contains(&heal.issued);
                (other.id == self.fault.id || overlaps && was_down_at(heal.issued))
                    && !was_served_before(heal.issued)
            })
        })
    }

    /// The last heal of the faults that were active at the heal of this one. `None`: there was none.
    pub fn last_overlapping_heal(&self) -> Option<&'a Change> {
        let own = self.fault.healed.as_ref()?.issued;
        let active = Window::all(self.record).filter(|other| other.injected.issued <= own);
        let heals = active.filter_map(|other| other.fault.healed.as_ref());
        heals.filter(|heal| heal.issued > own).max_by_key(|heal| heal.issued)
    }

    /// Whether an operation met the fault: it was sent while the fault was certainly in effect, or it failed while the
    /// fault may have been.
    pub fn has_witness(&self, load: &Load) -> bool {
        let heal = self.fault.healed.as_ref();
        let end = heal.map_or(Time(u64::MAX), |heal| heal.effective);
        let certain = match heal {
            Some(heal) if !self.ends_by_itself() => self.injected.effective..heal.issued,
            _ => self.injected.issued..end,
        };
        let mut points = load.between(self.injected.issued, end).iter();
        points.any(|point| !point.is_ok() || certain.contains(&point.at()))
    }

    /// The first fault that no operation of a load has met.
    pub fn first_without_witness(load: &Load<'a>) -> Option<&'a FaultSpan> {
        Window::all(load.record).find(|window| !window.has_witness(load)).map(|window| window.fault)
    }
}

/// When the first injection after this time starts.
pub fn next_injection(record: &Record, after: Time) -> Option<Time> {
    Window::all(record).map(|window| window.injected.issued).filter(|at| *at > after).min()
}

/// When the first injection starts.
pub fn first_injection(record: &Record) -> Option<Time> {
    Window::all(record).map(|window| window.injected.issued).min()
}
