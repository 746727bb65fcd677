//! The state of one fault, and its transitions.
//!
//! ```text
//! Waiting <-> Pending -> Injecting -> Active -> Healing -> Finished
//!                                      ^ v                   ^ v
//!                                   FailingOver           FailingBack
//! ```
//!
//! A fault that is skipped, or whose nodes cannot be determined, finishes early.

use firedrill_record::history::Time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// It starts when it is due.
    Pending,
    /// It is due, but waits for another fault to heal.
    Waiting,
    Injecting(EarlyEnd),
    /// It is healed at this time, unless the plan is held.
    Active(Time, EarlyEnd),
    /// It is active, and its heal waits for the steps of its failover.
    FailingOver(Time, EarlyEnd),
    Healing(EarlyEnd),
    /// It is healed, and the steps of its failback run.
    FailingBack(EarlyEnd),
    Finished(EarlyEnd),
}

/// The reasons to heal a fault before its time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct EarlyEnd {
    /// A person has requested its heal.
    pub is_released: bool,
    /// It is a deploy that has failed.
    pub has_failed: bool,
}

/// An event that changes a fault's state.
#[derive(Debug, Clone, Copy)]
pub(super) enum Transition {
    Wait,
    Schedule,
    Skip,
    Inject,
    /// Its nodes could not be determined.
    Unbound,
    Injected {
        heal_at: Time,
        has_failed: bool,
    },
    /// A person requests its heal at this time.
    Release(Time),
    MoveHeal(Time),
    Heal,
    Healed,
    BeginSteps,
    /// After a failover, the heal is due at this time at the earliest.
    EndSteps(Time),
}

impl State {
    /// The next state. `None`: this state has no such transition.
    pub fn after(self, transition: Transition) -> Option<State> {
        use {State::*, Transition::*};
        let released = EarlyEnd { is_released: true, ..self.early_end() };
        Some(match (self, transition) {
            (Pending | Waiting, Wait) => Waiting,
            (Pending | Waiting, Schedule) => Pending,
            (Pending | Waiting, Skip) => Finished(EarlyEnd::default()),
            (Pending, Inject) => Injecting(EarlyEnd::default()),
            (Injecting(end), Injected { heal_at, has_failed }) => {
                Active(heal_at, EarlyEnd { has_failed, ..end })
            }
            (Active(_, end), MoveHeal(at)) => Active(at, end),
            (Active(at, end), BeginSteps) | (FailingOver(_, end), MoveHeal(at)) => {
                FailingOver(at, end)
            }
            (FailingOver(at, end), EndSteps(_)) if end.is_released => Active(at, end),
            (FailingOver(at, end), EndSteps(earliest)) => Active(at.max(earliest), end),
            (Finished(end), BeginSteps) => FailingBack(end),
            (FailingBack(end), EndSteps(_)) => Finished(end),
            (Active(_, end) | FailingOver(_, end), Heal) => Healing(end),
            (Injecting(end), Unbound) | (Healing(end), Healed) => Finished(end),
            (_, Release(_)) if self.early_end().is_released => return None,
            (Injecting(_), Release(_)) => Injecting(released),
            (Active(..), Release(now)) => Active(now, released),
            (FailingOver(..), Release(now)) => FailingOver(now, released),
            (Healing(_), Release(_)) => Healing(released),
            (Finished(_), Release(_)) => Finished(released),
            _ => return None,
        })
    }

    /// Whether the fault has not started.
    pub fn is_queued(self) -> bool {
        matches!(self, State::Pending | State::Waiting)
    }

    /// Whether the fault has started, and is not completely healed.
    pub fn is_active(self) -> bool {
        !self.is_queued() && !matches!(self, State::Finished(_))
    }

    pub fn early_end(self) -> EarlyEnd {
        use State::*;
        match self {
            Pending | Waiting => EarlyEnd::default(),
            Injecting(end) | Active(_, end) | Healing(end) | Finished(end) => end,
            FailingOver(_, end) | FailingBack(end) => end,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Transition::*;
    use super::*;

    const INJECTED: Transition = Injected { heal_at: Time(9), has_failed: false };
    const RELEASED: EarlyEnd = EarlyEnd { is_released: true, has_failed: false };

    fn after(transitions: &[Transition]) -> Option<State> {
        transitions.iter().copied().try_fold(State::Pending, State::after)
    }

    #[test]
    fn fault_is_active_from_its_injection_to_the_end_of_its_heal() {
        let all = [Wait, Schedule, Inject, INJECTED, Heal, Healed];
        let active = [1, 2, 3, 4, 5, 6].map(|count| after(&all[..count]).unwrap().is_active());
        assert_eq!(active, [false, false, true, true, true, false]);
    }

    #[test]
    fn release_moves_the_heal_and_outlasts_the_injection() {
        let release = Release(Time(3));
        assert_eq!(after(&[Inject, INJECTED, release]), Some(State::Active(Time(3), RELEASED)));
        assert_eq!(
            after(&[Inject, release, INJECTED, Heal, Healed]),
            Some(State::Finished(RELEASED))
        );
    }

    #[test]
    fn transitions_out_of_order_are_refused() {
        let release = Release(Time(3));
        for all in [
            &[Wait, Inject][..],
            &[Skip, Inject],
            &[Inject, Skip],
            &[Inject, Heal],
            &[Inject, Unbound, Heal],
            &[Inject, INJECTED, Heal, Heal],
            &[release],
            &[Inject, release, release],
        ] {
            assert_eq!(after(all), None, "{all:?}");
        }
    }
}
