//! The phases of a drill, used by availability and latency.
//!
//! - *Steady*: from the start of the load to the start of the first injection.
//! - *Faulted*: from the start of an injection until service was back for one window after the heal, by the default
//!   rule of `service`. If service does not return, the phase ends with its last
//!   failed or slow operation before the next fault or the end of the load.
//! - *Recovered*: the remaining time, including later outages.
//!
//! If faults overlap, the faulted phase takes precedence. Without operations, the faulted phase ends with the heal.

use crate::service_levels::recovery::PartialOutage;
use crate::spec::When;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use crate::times::service::{self, Rule, ServiceReturn};
use crate::times::window::{Window, first_injection};
use crate::{Code, Measurement};
use firedrill_record::history::{FaultSpan, Record, Time};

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
    /// Determines the phases of a load.
    pub fn from_load(load: &Load) -> Timeline {
        let mut phases = Timeline::with_rule(load, Rule::default());
        let narrow = Timeline::with_rule(load, Rule { success: 0.5, rate: 0.5, ..Rule::default() });
        if phases.faulted.total() > narrow.faulted.total() + Rule::default().window {
            phases.narrow = Some(Box::new(narrow));
        }
        phases
    }

    /// Judges a phase. Errors that continue after a heal lengthen the faulted phase, and the successes between them
    /// must not make up for the fault. So a pass must also hold until half of the operations succeed again.
    pub fn judge(&self, when: When, check: impl Fn(&Timeline) -> Measurement) -> Measurement {
        let measured = check(self);
        let needs_narrow = when == When::Faulted && measured.evaluation.is_met();
        let narrow = self.narrow.as_deref().filter(|_| needs_narrow).map(check);
        narrow.filter(|narrow| !narrow.evaluation.is_met()).unwrap_or(measured)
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

    fn with_rule(load: &Load, rule: Rule) -> Timeline {
        let outages = service::outages(load, rule.window);
        let (mut spans, mut is_back) = (vec![], true);
        for fault in &load.record.faults {
            let Some(injected) = &fault.injected else { continue };
            let end = fault.healed.as_ref().map_or(load.ended_at, |healed| {
                let next = load.next_fault(healed.effective);
                let found = service::first_back(load, &outages, healed.effective, next, &rule);
                is_back &= next < load.ended_at || !is_down(load, &rule, healed.effective, found);
                // Service also had time to return before the next fault, unless another one kept it down.
                let had_time = next.since(healed.effective) >= 3 * rule.window
                    && Window::of(load.record, fault)
                        .is_some_and(|w| w.last_overlapping_heal().is_none());
                is_back &= !had_time || !matches!(found, ServiceReturn::NotBack { .. });
                match found {
                    ServiceReturn::Back { at, .. } => at,
                    ServiceReturn::NoOperations => next,
                    // The successes after the last sign of an outage would dilute the phase.
                    ServiceReturn::NotBack { .. } | ServiceReturn::TooShort => {
                        let points = load.between(healed.effective, next);
                        let is_prompt = |point: &&Point| {
                            point.is_ok() && point.returned() < point.at() + rule.window / 2
                        };
                        let first = points.iter().rev().take_while(is_prompt).last();
                        first.map_or(next, Point::at).max(healed.effective)
                    }
                }
            });
            spans.push(injected.issued..end);
        }
        Timeline {
            first_fault: load.first_fault,
            faulted: spans.into_iter().collect(),
            is_back,
            narrow: None,
        }
    }

    /// Determines the phases of a drill, which may have no load.
    pub fn from_record(record: &Record) -> Timeline {
        if let Some(load) = Load::until(record, None) {
            return Timeline::from_load(&load);
        }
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

/// Whether service may still be down at the end of the load. `found`: its first return after the heal.
fn is_down(load: &Load, rule: &Rule, healed: Time, found: ServiceReturn) -> bool {
    match found {
        ServiceReturn::Back { at, .. } => {
            PartialOutage::find(load, rule, [healed, at, load.ended_at])
                .is_some_and(|outage| !outage.has_ended)
        }
        ServiceReturn::NotBack { .. } => true,
        ServiceReturn::TooShort | ServiceReturn::NoOperations => false,
    }
}

/// Returns a fault that a check of this phase judges, and that no operation has met.
pub fn unmet_fault<'a>(load: &Load<'a>, when: When) -> Option<&'a FaultSpan> {
    Window::first_without_witness(load).filter(|_| matches!(when, When::All | When::Faulted))
}

/// Returns the name of a phase.
pub fn phase_name(when: When) -> &'static str {
    match when {
        When::Steady => "steady",
        When::Faulted => "faulted",
        When::Recovered => "recovered",
        When::All => "all",
    }
}

/// Returns the phrase ` in the steady phase`, or nothing for the whole load.
pub fn within(when: When) -> String {
    match when {
        When::All => String::new(),
        when => format!(" in the {} phase", phase_name(when)),
    }
}

/// Follows a figure within its limit, for [`Timeline::doubt`].
pub fn explain(code: Code) -> &'static str {
    match code {
        Code::TooShort => "; but service was not back after each fault: leave it more time",
        _ => "",
    }
}
