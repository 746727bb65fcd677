//! Rules for data models over HTTP that involve the model or the checks.

use super::Rules;
use crate::error::OperationError;
use firedrill_core::model::Model;

impl Rules<'_> {
    pub(super) fn operations(&mut self) {
        let scenario = self.scenario;
        let Some(workload) = &scenario.workload else { return };
        let Some(client) = workload.http() else { return };
        let model = workload.model;
        let keys = workload.keys.value;
        for (place, error) in client.validate_model(workload.client.place, model, keys) {
            self.refuse(place, error);
        }
        for check in scenario.workload_checks().filter(|check| check.fits(model.name()).is_ok()) {
            if let Some(error) = client.refusal(&check.value) {
                self.refuse(check.place, error.into());
            }
        }
        if let Some(fast) = scenario.fail_fast.filter(|fast| fast.value && model == Model::Log) {
            self.refuse(fast.place, OperationError::FailFastWithLog.into());
        }
    }
}
