//! Rules for the fields of steps, and for the end of a drill with `tests`.

use std::collections::BTreeSet;

use super::Rules;
use crate::When;
use crate::error::RuleError;
use crate::fault::{CommandStep, StepKind};

impl Rules<'_> {
    pub(super) fn steps(&mut self) {
        for (kind, step) in self.scenario.steps() {
            if let Err(error) = check_fields(kind, step) {
                self.refuse(step.place, error);
            }
            for (name, value) in step.env.iter().filter(|(name, _)| !is_variable(name)) {
                self.refuse(value.place, RuleError::InvalidVariable(name.clone()));
            }
        }
    }

    pub(super) fn tests(&mut self) {
        let scenario = self.scenario;
        let mut names = BTreeSet::new();
        for test in &scenario.tests {
            if !names.insert(test.name()) {
                self.refuse(test.place, RuleError::DuplicateTest(test.name()));
            }
            if test.nodes.is_some() && test.faults.is_some() {
                self.refuse(test.place, RuleError::OnlyOnThisMachine("faults"));
            }
            if test.nodes.is_some() && test.junit.is_some() {
                self.refuse(test.place, RuleError::OnlyOnThisMachine("junit"));
            }
        }
        for (index, step) in scenario.faults.iter().enumerate().filter(|(_, it)| it.is_endless()) {
            if scenario.tests.is_empty() {
                self.refuse(step.place, RuleError::MissingUntil);
            } else if scenario.duration.is_none() && !scenario.ends_with_tests() {
                self.refuse(step.place, RuleError::RepeatWithoutEnd);
            } else if let Some(next) = scenario.faults.get(index + 1)
                && matches!(next.when, When::After { .. })
            {
                self.refuse(next.place, RuleError::AfterEndless);
            }
        }
    }
}

fn check_fields(kind: StepKind, step: &CommandStep) -> Result<(), RuleError> {
    if let Some(field) = kind.misplaced_field(step) {
        let known = kind.fields().join(", ");
        return Err(RuleError::MisplacedField { field, list: kind.label(), known });
    }
    let has_command = step.commands().next().is_some();
    if kind != StepKind::Runbook && !has_command {
        return Err(RuleError::MissingRun);
    }
    match step.actions().len() {
        0 if !has_command => Err(RuleError::OneActionPerStep),
        2.. => Err(RuleError::OneActionPerStep),
        _ if !has_command && step.nodes.is_some() => {
            Err(RuleError::UnusedInStep("in", "`run` or `until`"))
        }
        _ if !has_command && !step.env.is_empty() => {
            Err(RuleError::UnusedInStep("env", "`run` or `until`"))
        }
        _ if step.retry && step.run.is_none() => Err(RuleError::UnusedInStep("retry", "`run`")),
        _ => Ok(()),
    }
}

/// Whether a shell can set a variable of this name, as it does in a pod.
fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
