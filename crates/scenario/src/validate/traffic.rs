//! Rules for drills on real traffic. They have no `workload`, so nothing that needs clients can work.

use super::Rules;
use crate::fault::Place;
use firedrill_check::check::Spec;

impl Rules<'_> {
    /// Reports everything that needs clients if there are none.
    pub(super) fn traffic(&mut self) {
        let scenario = self.scenario;
        if scenario.workload.is_some() {
            return;
        }
        let has_alert = scenario.checks.iter().any(|check| matches!(check.value, Spec::Alert(_)));
        if scenario.probes.is_empty() && !has_alert {
            let message = "expected a `workload`, or `probes` that observe the system, found none";
            let help = "with a `workload`, clients generate the load; without one, the users do";
            return self.refuse(Place::default(), message, Some(help.into()));
        }
        for check in scenario.checks.iter().filter(|check| check.needs_clients()) {
            let help = "add a `workload`, or judge a probe: `probe: {name: NAME}`";
            self.refuse(check.place, check.without_clients(), Some(help.into()));
        }
        if let Some(fast) = scenario.fail_fast.filter(|fast| fast.value) {
            let help = "leave it out, or add a `workload`";
            self.refuse_operations(fast.place, "fail_fast", help);
        }
        for guard in scenario.guards.iter().map(|guard| &guard.abort_when) {
            if guard.availability.is_some() {
                let help = "use a probe instead: `abort_when: {probe: NAME, for: 30s}`";
                self.refuse_operations(guard.place, "availability", help);
            }
        }
        let steady = &scenario.steady_state;
        let fields = [
            ("window", steady.window.place),
            ("success", steady.success.place),
            ("rate", steady.rate.place),
        ];
        for (field, place) in fields.into_iter().filter(|(_, place)| place.is_known()) {
            let help = "use a probe instead: `steady_state: {probes: [{probe: NAME}]}`";
            self.refuse_operations(place, field, help);
        }
        let faults = scenario.faults.iter().flat_map(|step| &step.faults);
        for fault in faults.filter(|fault| fault.needs_leader()) {
            let name = fault.name();
            let message =
                format!("`{name}` needs the leader, which only the client of a `workload` finds");
            let help = "select the nodes by name, by zone or with `one`, or add a `workload`";
            self.refuse(fault.place, message, Some(help.into()));
        }
    }

    /// Rejects a field that measures the operations of clients.
    fn refuse_operations(&mut self, place: Place, field: &str, help: &str) {
        let message =
            format!("`{field}` judges the operations of clients, but there is no `workload`");
        self.refuse(place, message, Some(help.into()));
    }
}
