//! Rules for `dependencies` and the check `calls`. The plan checks the fault, because it can also come on demand.

use super::Rules;
use crate::error::{DependencyError as Invalid, RuleError};
use crate::fault::Place;
use crate::{Decrypt, Variable};
use firedrill_core::model::Model;
use firedrill_judge::calls::CallsCheck;

impl Rules<'_> {
    pub(super) fn dependencies(&mut self) {
        let scenario = self.scenario;
        for (name, dependency) in &scenario.dependencies {
            self.names(dependency.place, "dependency", [name].into_iter());
            self.refuse_dependency(dependency.place, dependency.error());
            if dependency.decrypt == Some(Decrypt::ForRun(true)) && !scenario.target.is_created() {
                self.refuse_dependency(dependency.place, Some(Invalid::DecryptedWhileRunning));
            }
        }
        for (place, check) in scenario.call_checks() {
            self.refuse_dependency(place, self.call_check(check));
        }
    }

    fn refuse_dependency(&mut self, place: Place, error: Option<Invalid>) {
        error.into_iter().for_each(|error| self.refuse(place, RuleError::Dependency(error)));
    }

    fn call_check(&self, check: &CallsCheck) -> Option<Invalid> {
        let scenario = self.scenario;
        let name = check.to.clone();
        let Some(dependency) = scenario.dependencies.get(&name) else {
            return Some(Invalid::Unknown(name));
        };
        let Some(workload) = &scenario.workload else { return Some(Invalid::NoWorkload) };
        let mut keys = scenario
            .call_checks()
            .filter(|(_, other)| other.to == name)
            .flat_map(|(_, other)| &other.idempotency_key);
        let has_values =
            matches!(workload.model, Model::Set | Model::Queue | Model::Log | Model::Messages);
        if let Some(error) = Invalid::of_path(check.path.as_ref()) {
            return Some(error);
        }
        if dependency.hides_requests() || dependency.has_tls() && check.needs_requests() {
            return Some(Invalid::Encrypted { name, what: "`calls`" });
        }
        match check.guarantee {
            Some(_) if !has_values => Some(Invalid::NoUniqueValues(workload.model.name())),
            None if check.within.is_some() => Some(Invalid::Needs("within", "guarantee")),
            None if check.at_most.is_none() && !check.retry_after => Some(Invalid::NothingToCheck),
            _ => check
                .idempotency_key
                .as_ref()
                .filter(|own| keys.any(|key| key != *own))
                .map(|_| Invalid::SeveralKeys(check.to.clone())),
        }
    }

    pub(super) fn dependency_placeholder(&mut self, place: Place, variable: &Variable) {
        let Variable::Dependency { name, .. } = variable else { return };
        let error = match self.scenario.dependencies.get(name) {
            Some(dependency) => {
                dependency.group.as_ref().map(|_| Invalid::GroupInPlaceholder(name.clone()))
            }
            None => Some(Invalid::Unknown(name.clone())),
        };
        self.refuse_dependency(place, error);
    }
}
