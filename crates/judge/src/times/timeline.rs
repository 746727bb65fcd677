//! The phases of a drill, used by availability and latency.
//!
//! - *Steady*: from the start of the load to the start of the first injection.
//! - *Faulted*: from the start of an injection until service was back for one window after the heal, by the default
//!   rule of `outages`, or else until the next fault or the end of the load.
//! - *Recovered*: the remaining time, including later outages.
//!
//! If faults overlap, the faulted phase takes precedence. Without operations, the faulted phase ends with the heal.

use crate::Code;
use crate::spec::When;
use crate::times::intervals::Intervals;
use crate::times::load::Point;
use crate::times::outages::owners::begins_by;
use crate::times::outages::{Kinds, OutageList, Outages, PartialOutage, Rule};
use crate::times::window::{Window, first_injection};
use firedrill_record::history::{Record, Time};

/// The phases of a load.
#[derive(Debug)]
pub struct Timeline {
    first_fault: Time,
    faulted: Intervals,
    /// Whether service was seen to be back after each fault. Otherwise the last successes are no recovered phase.
    is_back: bool,
    /// The phases if service counts as back with half of its operations, if they differ much.
    narrow: Option<Box<Timeline>>,
}

impl Timeline {
    /// Determines the phases of a load from its outages by the default rule.
    pub fn of_outages(outages: &Outages) -> Timeline {
        let mut phases = Timeline::by_rule(outages);
        let half = Rule { success: 0.5, rate: 0.5, ..Rule::default() };
        let all_alike = Kinds::default();
        let list = OutageList::find(outages.load, &all_alike, half);
        let narrow = Timeline::by_rule(&Outages::new(outages.load, &all_alike, list));
        if phases.faulted.total() > narrow.faulted.total() + outages.rule.window {
            phases.narrow = Some(Box::new(narrow));
        }
        phases
    }

    /// The phases if service counts as back with half of its operations. `None`: they hardly differ.
    pub fn narrow(&self) -> Option<&Timeline> {
        self.narrow.as_deref()
    }

    /// The phase in which an operation began. One that was in flight at an injection and failed is faulted.
    pub fn phase_of(&self, point: &Point) -> When {
        let is_broken = || {
            self.faulted
                .touching(point.at(), point.returned())
                .iter()
                .any(|one| one.start > point.at())
        };
        if !point.is_ok() && is_broken() { When::Faulted } else { self.phase(point.at()) }
    }

    fn by_rule(outages: &Outages) -> Timeline {
        let Outages { load, rule, .. } = outages;
        let mut spans = vec![];
        let mut is_back = true;
        for window in Window::all(load.record) {
            let Some(heal) = &window.fault.healed else {
                spans.push(window.injected.issued..load.ended_at);
                continue;
            };
            let next = load.next_fault(heal.effective);
            let back = first_return(outages, heal.effective, next);
            spans.push(window.injected.issued..back);

            let stays_down = back > heal.effective && back + rule.window > next;
            if next >= load.ended_at {
                let may_continue = PartialOutage::find(load, rule, heal.effective, next).is_some();
                is_back &= !stays_down && !may_continue;
            } else {
                // Service had time to return before the next fault, unless another one kept it down.
                let had_time = next.since(heal.effective) >= 3 * rule.window
                    && window.last_overlapping_heal().is_none();
                is_back &= !(had_time && stays_down);
            }
        }
        Timeline {
            first_fault: load.first_fault,
            faulted: spans.into_iter().collect(),
            is_back,
            narrow: None,
        }
    }

    /// Determines the phases of a drill without operations.
    pub fn without_load(record: &Record) -> Timeline {
        let faulted = Window::all(record).map(|window| window.time()).collect();
        let first_fault = first_injection(record).unwrap_or(Time(u64::MAX));
        Timeline { first_fault, faulted, is_back: true, narrow: None }
    }

    /// Returns the phase at a given time; never [`When::All`].
    pub fn phase(&self, at: Time) -> When {
        if at < self.first_fault || self.faulted.is_empty() {
            return When::Steady;
        }
        if self.faulted.contains(at) { When::Faulted } else { When::Recovered }
    }

    /// Returns the parts of the time from `from` to `to` that belong to a phase.
    pub fn spans(&self, when: When, from: Time, to: Time) -> Intervals {
        let next_faults = self.faulted.iter().skip(1).map(|next| next.start);
        let recovered = self.faulted.iter().zip(next_faults.chain(self.is_back.then_some(to)));
        let spans: Intervals = match when {
            When::All => std::iter::once(from..to).collect(),
            When::Steady => std::iter::once(from..self.first_fault).collect(),
            When::Faulted => self.faulted.clone(),
            When::Recovered => recovered.map(|(faulted, next)| faulted.end..next).collect(),
        };
        spans.within(from, to)
    }

    /// The doubt of a check of this phase, if the phase never began after some fault.
    pub fn doubt(&self, when: When) -> Option<Code> {
        (when == When::Recovered && !self.is_back).then_some(Code::TooShort)
    }

    /// Whether a given time belongs to the phase that a check asks for.
    pub fn is_in_phase(&self, at: Time, when: When) -> bool {
        when == When::All || self.phase(at) == when
    }
}

/// The first time since a heal after which no outage began for a window, or else the `next` fault.
fn first_return(outages: &Outages, healed: Time, next: Time) -> Time {
    let mut back = healed;
    for outage in outages.all.iter().filter(|outage| outage.start.at < next) {
        let is_of_next_fault = next < outages.load.ended_at && outage.noticed_at > next;
        let follows = !is_of_next_fault && begins_by(outage, back, outages.rule.window);
        if follows || outage.start.at <= back {
            back = back.max(outage.end.at.min(next));
        }
    }
    back
}
