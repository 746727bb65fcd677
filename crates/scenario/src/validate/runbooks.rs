//! Rules for the steps of runbooks, and for the faults that run the user's commands.

use super::Rules;
use crate::error::RuleError;
use crate::fault::Spec;
use firedrill_record::history::runbook::Phase;

impl Rules<'_> {
    pub(super) fn runbooks(&mut self) {
        let scenario = self.scenario;
        let target = &self.scenario.target.value;
        for (_, phase, step) in scenario.runbook_steps() {
            let has_nodes = phase != Phase::Switchover || step.nodes.is_some();
            for command in step.commands() {
                self.placeholders(&command, has_nodes.then_some(target), false);
            }
        }
        for (entry, fault) in scenario.all_faults() {
            error_of_fault(fault)
                .into_iter()
                .for_each(|error| self.refuse(fault.place.or(entry), error));
        }
    }
}

fn error_of_fault(fault: &Spec) -> Option<RuleError> {
    match fault {
        Spec::Command(command) if command.nodes.is_some() && command.inside.is_some() => {
            Some(RuleError::BothNodesAndIn)
        }
        Spec::Command(command) => command.timeout?.0.is_zero().then_some(RuleError::ZeroTimeout),
        Spec::Switchover(switchover) => match (&switchover.steps.0[..], &switchover.moves) {
            ([], _) => Some(RuleError::SwitchoverWithoutSteps),
            (_, Some(moves)) => (!moves.is_leader()).then_some(RuleError::MovesNoLeader),
            (steps, None) => steps
                .iter()
                .all(|step| step.until.is_none())
                .then_some(RuleError::SwitchoverWithoutEvidence),
        },
        _ => None,
    }
}
