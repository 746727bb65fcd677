//! Rules for drills on real traffic. They have no `workload`, so nothing that needs clients can work.

use super::Rules;
use crate::error::RuleError;
use crate::fault::Place;
use firedrill_judge::Spec;

impl Rules<'_> {
    /// Reports everything that needs clients if there are none.
    pub(super) fn traffic(&mut self) {
        let scenario = self.scenario;
        if scenario.workload.is_some() {
            return;
        }
        let has_alert = scenario.checks.iter().any(|check| matches!(check.value, Spec::Alert(_)));
        if scenario.probes.is_empty()
            && scenario.tests.is_empty()
            && !has_alert
            && !scenario.inject_only
        {
            return self.refuse(Place::default(), RuleError::NothingObserved);
        }
        for check in scenario.workload_checks().filter(|check| check.needs_clients()) {
            self.refuse(check.place, RuleError::CheckWithoutWorkload(check.without_clients()));
        }
        if let Some(fast) = scenario.fail_fast.filter(|fast| fast.value) {
            self.refuse(fast.place, RuleError::FailFastWithoutWorkload);
        }
        for guard in scenario.guards.iter().map(|guard| &guard.abort_when) {
            if guard.availability.is_some() {
                self.refuse(guard.place, RuleError::GuardWithoutWorkload);
            }
        }
        let steady = &scenario.steady_state;
        let fields = [
            ("window", steady.window.place),
            ("success", steady.success.place),
            ("rate", steady.rate.place),
        ];
        for (field, place) in fields.into_iter().filter(|(_, place)| place.is_known()) {
            self.refuse(place, RuleError::SteadyStateWithoutWorkload { field });
        }
        let faults = scenario.all_faults().map(|(_, fault)| fault);
        for fault in faults.filter(|fault| fault.needs_workload_leader()) {
            self.refuse(fault.place, RuleError::LeaderWithoutWorkload { fault: fault.name() });
        }
    }
}
