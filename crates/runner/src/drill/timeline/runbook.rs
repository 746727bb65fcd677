//! How runbooks change the times of a plan: a heal waits for its failover, and later faults wait for a failback.

use std::time::Duration;

use super::state::{State, Transition};
use super::{Entry, Timeline};
use crate::error::Abort;
use firedrill_record::history::runbook::Phase;
use firedrill_record::history::{FaultSpan, Time};
use firedrill_scenario::plan::PlannedFault;

/// A fault lasts at least this long after its failover, so that the clients show whether the steps were enough.
const AFTER_FAILOVER: Duration = Duration::from_secs(5);

impl Timeline {
    /// Starts the failover of a fault that has just been injected, or the failback of one that has just been healed.
    /// `None`: it has none, or its injection is not proven.
    pub fn begin_steps(&mut self, id: u32) -> Option<(PlannedFault, Phase)> {
        let Entry { fault, span, .. } = self.entries.get(&id)?;
        let phase = if span.healed.is_some() { Phase::Failback } else { Phase::Failover };
        span.injected
            .as_ref()
            .filter(|change| change.unproven.is_none() && fault.has_steps(phase))?;
        Some((self.apply(id, Transition::BeginSteps)?.fault.clone(), phase))
    }

    /// Ends a failover or a failback. The end of a failback counts as the end of the heal. `None`: it was a failover.
    pub fn end_steps(&mut self, id: u32, now: Time) -> Option<()> {
        let heal_at = (now + AFTER_FAILOVER).min(self.heal_limit(self.entries.get(&id)?));
        let Entry { span, failback, .. } = self.apply(id, Transition::EndSteps(heal_at))?;
        span.healed.as_mut()?.effective = now;
        *failback = Some(FaultSpan { injected: span.healed.clone(), ..span.clone() });
        self.end = self.end.max(self.held_since.unwrap_or(now) + self.recover);
        Some(())
    }

    /// Fails if the heal of this fault would interrupt its failover.
    pub fn check_heal(&self, id: u32) -> Result<(), Abort> {
        match self.entries.get(&id).map(|entry| entry.state) {
            Some(State::FailingOver(_, end)) if end.is_released => {
                Err(Abort::FailoverCutShort(id + 1))
            }
            Some(State::FailingOver(..)) => Err(Abort::FailoverOverdue(id + 1)),
            _ => Ok(()),
        }
    }

    /// The earlier fault for whose steps this one waits, or for `recover` after its failback or switchover.
    pub fn unfinished_runbook(&self, fault: &PlannedFault, now: Time) -> Option<u32> {
        let is_unfinished = |entry: &&Entry| {
            let has_moved = entry.failback.is_some() || entry.fault.has_steps(Phase::Switchover);
            let pause = fault.at.saturating_sub(entry.fault.end());
            let rest = if has_moved { self.recover } else { pause.min(self.recover) };
            match entry.state {
                State::FailingBack(_) => true,
                State::Finished(_) => {
                    !self.is_requested(fault.id)
                        && entry.span.healed.iter().any(|heal| now < heal.effective + rest)
                }
                state => state.is_active() && entry.fault.end() <= fault.at,
            }
        };
        let mut with_steps =
            self.entries.values().filter(|entry| entry.fault.steps().next().is_some());
        with_steps.find(is_unfinished).map(|entry| entry.fault.id)
    }

    /// The records of all faults, and the ends of all failbacks.
    pub fn spans_to_recover(&self) -> Vec<&FaultSpan> {
        self.entries.values().flat_map(|entry| entry.failback.iter().chain([&entry.span])).collect()
    }
}
