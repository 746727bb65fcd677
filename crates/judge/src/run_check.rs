//! The kinds of checks that a scenario can request.

use super::delivery::MessageCheck;
use super::protection::ProtectionCheck;
use super::regression::RegressionCheck;
use super::scaling::ScalingCheck;
use super::scope::ScopedCheck;
use super::spec::{self, Spec};

/// A check of a whole run.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum RunCheck {
    /// A check of the record, or of a part of it.
    Record(ScopedCheck),
    /// A check of the model `messages`, with its line in the scenario.
    Messages(MessageCheck, Option<u32>),
    /// A comparison with earlier runs, with its line in the scenario.
    Regression(RegressionCheck, Option<u32>),
    /// A check of the protection of data, with its line in the scenario.
    Protection(ProtectionCheck, Option<u32>),
    /// A check of an autoscaler, with its line in the scenario.
    Scaling(ScalingCheck, Option<u32>),
}

impl RunCheck {
    /// The check of the record. `None`: it is another kind of check.
    pub fn as_record(&self) -> Option<&ScopedCheck> {
        match self {
            RunCheck::Record(check) => Some(check),
            _ => None,
        }
    }

    pub(super) fn needs_fault(&self) -> bool {
        match self {
            RunCheck::Record(check) => check.spec.needs_fault(),
            RunCheck::Messages(check, _) => check.needs_fault(),
            RunCheck::Regression(..) | RunCheck::Protection(..) | RunCheck::Scaling(..) => false,
        }
    }

    pub(super) fn name_and_line(&self) -> (String, Option<u32>) {
        match self {
            RunCheck::Record(ScopedCheck { spec, scope, line, .. }) => match spec {
                Spec::Exec(spec::Exec { name: Some(name), .. }) => (format!("exec {name}"), *line),
                _ => (scope.qualify(spec.name()), *line),
            },
            RunCheck::Messages(check, line) => (check.name().into(), *line),
            RunCheck::Protection(check, line) => (check.name().into(), *line),
            RunCheck::Scaling(_, line) => ("scaling".into(), *line),
            RunCheck::Regression(_, line) => ("regression".into(), *line),
        }
    }
}
