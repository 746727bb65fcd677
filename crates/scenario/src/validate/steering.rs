//! Rules for faults on demand, steps that wait, and `preflight`.

use super::Rules;
use crate::error::RuleError;
use crate::{After, When};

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
}
