//! The lists that have steps, and the fields that each of them takes.

use super::CommandStep;

/// The list that has a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepKind {
    /// `setup`.
    Setup,
    /// `initialize`.
    Initialize,
    /// `tests`.
    Test,
    /// That of a `disaster` or a `restore-copy`.
    Restore,
    /// `before` of a `deploy`.
    Migration,
    /// A failover, a failback or a switchover.
    Runbook,
    /// `teardown`.
    Teardown,
}

/// A field that only some lists take.
struct Field {
    name: &'static str,
    is_set: fn(&CommandStep) -> bool,
    lists: &'static [StepKind],
}

const FIELDS: [Field; 12] = {
    use StepKind::{Initialize, Migration, Restore, Runbook, Setup, Test};
    const NAMED: &[StepKind] = &[Test, Restore, Migration, Runbook];
    const IN_NODES: &[StepKind] = &[Initialize, Test, Restore, Migration, Runbook];
    const WAITING: &[StepKind] = &[Setup, Initialize, Restore, Migration, Runbook];
    [
        Field { name: "name", is_set: |step| step.name.is_some(), lists: NAMED },
        Field { name: "in", is_set: |step| step.nodes.is_some(), lists: IN_NODES },
        Field { name: "retry", is_set: |step| step.retry, lists: WAITING },
        Field { name: "until", is_set: |step| step.until.is_some(), lists: WAITING },
        Field { name: "when", is_set: |step| step.when.is_some(), lists: &[Restore] },
        Field { name: "repeat", is_set: |step| step.repeat, lists: &[Test] },
        Field { name: "faults", is_set: |step| step.faults.is_some(), lists: &[Test] },
        Field { name: "junit", is_set: |step| step.junit.is_some(), lists: &[Test] },
        Field { name: "wait", is_set: |step| step.wait.is_some(), lists: &[Runbook] },
        Field { name: "ask", is_set: |step| step.ask.is_some(), lists: &[Runbook] },
        Field { name: "stop", is_set: |step| step.stop.is_some(), lists: &[Runbook] },
        Field { name: "start", is_set: |step| step.start.is_some(), lists: &[Runbook] },
    ]
};

impl StepKind {
    /// The names of the fields that its steps take.
    pub(crate) fn fields(self) -> Vec<&'static str> {
        let own = FIELDS.iter().filter(|field| field.lists.contains(&self));
        ["run", "env", "timeout"].into_iter().chain(own.map(|field| field.name)).collect()
    }

    /// The first field of a step that this list does not take.
    pub(crate) fn misplaced_field(self, step: &CommandStep) -> Option<&'static str> {
        // A migration is read as a restore, which fills in the default of `when`.
        let is_default = |name| self == StepKind::Migration && name == "when";
        let set = FIELDS.iter().filter(|field| (field.is_set)(step) && !is_default(field.name));
        set.filter(|field| !field.lists.contains(&self)).map(|field| field.name).next()
    }

    /// Its name in a sentence.
    pub fn label(self) -> &'static str {
        match self {
            StepKind::Setup => "setup",
            StepKind::Initialize => "initialize",
            StepKind::Test => "a test",
            StepKind::Restore => "a restore",
            StepKind::Migration => "a migration",
            StepKind::Runbook => "a runbook",
            StepKind::Teardown => "teardown",
        }
    }
}
