//! Rules for faults on demand, steps that wait, and `preflight`.

use super::Rules;
use crate::error::RuleError;
use crate::{After, FAULT_FORMS, Improvise, When};

impl Rules<'_> {
    pub(super) fn steering(&mut self) {
        let scenario = self.scenario;
        let probes: Vec<&str> = scenario.probes.iter().map(|probe| probe.name.as_str()).collect();
        for step in &scenario.faults {
            if let When::After { condition: After::Probe(limits), .. } = &step.when {
                self.probe_exists(limits.probe.place, &limits.probe, &probes);
            }
        }
        for (at, fault) in scenario.on_demand.iter().enumerate() {
            if scenario.on_demand[..at].iter().any(|other| other.name == fault.name) {
                self.refuse(fault.place, RuleError::DuplicateOnDemand(fault.name.clone()));
            }
        }
        self.improvised_faults();
        self.repairs();
        for question in &scenario.preflight {
            match (&question.probe, &question.webhook) {
                (Some(probe), None) => self.probe_exists(probe.place, probe, &probes),
                (None, Some(webhook)) if question.at_most.or(question.at_least).is_none() => {
                    self.access(question.place, webhook.auth.as_ref(), webhook.tls.as_ref());
                }
                _ => self.refuse(question.place, RuleError::ProbeOrWebhook),
            }
        }
    }

    fn improvised_faults(&mut self) {
        let Improvise::Listed(names) = &self.scenario.improvise else { return };
        let possible: Vec<&str> = FAULT_FORMS.iter().map(|form| form.name).collect();
        for name in names.iter().filter(|name| !possible.contains(&name.as_str())) {
            let error = RuleError::NotImprovisable {
                name: name.value.clone(),
                possible: possible.join(", "),
            };
            self.refuse(name.place, error);
        }
    }

    fn repairs(&mut self) {
        let scenario = self.scenario;
        if scenario.can_be_repaired() {
            return;
        }
        let of_steps = scenario.faults.iter().filter_map(|step| step.repair);
        for repair in of_steps.chain(scenario.on_demand.iter().filter_map(|fault| fault.repair)) {
            self.refuse(repair.place, RuleError::RepairWithoutDocker);
        }
    }
}
