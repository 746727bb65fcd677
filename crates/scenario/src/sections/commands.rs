//! Lists the steps and the commands of a whole scenario.

use crate::Scenario;
use crate::fault::{Argv, At, CommandStep, RunbookSteps, RunnableCommand, Spec, StepKind};
use firedrill_core::secret::Secret;
use firedrill_text::quantity::Span;

/// A list of steps, to change them.
pub(super) struct StepList<'a> {
    /// What the steps are for.
    pub kind: StepKind,
    /// Its path for `--set`.
    pub path: String,
    /// The steps.
    pub steps: &'a mut [At<CommandStep>],
}

impl Scenario {
    /// The steps of all lists.
    pub fn steps(&self) -> Vec<(StepKind, &At<CommandStep>)> {
        let mut lists = vec![
            (StepKind::Setup, &self.setup[..]),
            (StepKind::Initialize, &self.initialize),
            (StepKind::Test, &self.tests),
            (StepKind::Teardown, &self.teardown),
        ];
        for (_, fault) in self.all_faults() {
            lists.push((StepKind::Restore, fault.value.restore_steps()));
            lists.push((StepKind::Migration, fault.value.migration_steps()));
        }
        let steps =
            lists.into_iter().flat_map(|(kind, all)| all.iter().map(move |one| (kind, one)));
        steps.chain(self.runbook_steps().map(|(.., step)| (StepKind::Runbook, step))).collect()
    }

    /// The commands of `initialize` and of the invariants, which have the same placeholders.
    pub fn initialize_and_invariants(&self) -> Vec<RunnableCommand> {
        let invariants = self.invariants.iter().map(|invariant| invariant.command.clone());
        self.initialize.iter().flat_map(|step| step.commands()).chain(invariants).collect()
    }

    /// The commands that run while the nodes exist, except those of faults and probes.
    pub fn all_commands(&self) -> Vec<RunnableCommand> {
        let mut steps = self.steps();
        steps.retain(|(kind, _)| !matches!(kind, StepKind::Setup | StepKind::Teardown));
        let mut all: Vec<_> = steps.into_iter().flat_map(|(_, step)| step.commands()).collect();
        all.extend(self.invariants.iter().map(|invariant| invariant.command.clone()));
        all.extend(self.backup.iter().map(|backup| backup.command()));
        all
    }

    /// Whether a command or a fault has `in`.
    pub fn runs_commands_in_nodes(&self) -> bool {
        let is_inside = |fault: &Spec| matches!(fault, Spec::Command(it) if it.inside.is_some());
        self.all_commands().iter().any(|command| command.nodes.is_some())
            || self.all_faults().any(|(_, fault)| is_inside(fault))
    }

    /// Calls `visit` for each command of a backup, an invariant or the cleanup of a copy, and of the steps of these
    /// kinds, that runs on this machine.
    pub fn visit_local_commands(
        &mut self,
        kinds: &[StepKind],
        mut visit: impl FnMut(&mut At<Argv>),
    ) {
        let is_local = !self.target.abilities().has_containers;
        for backup in self.backup.iter_mut().filter(|backup| is_local || backup.nodes.is_none()) {
            visit(&mut backup.value.run);
        }
        for invariant in &mut self.invariants {
            if is_local || invariant.command.nodes.is_none() {
                visit(&mut invariant.command.run);
            }
        }
        let planned = self.faults.iter_mut().flat_map(|entry| &mut entry.value.faults);
        for fault in planned.chain(self.on_demand.iter_mut().map(|entry| &mut entry.value.inject)) {
            if let Spec::RestoreCopy(copy) = &mut fault.value {
                copy.cleanup.iter_mut().for_each(&mut visit);
            }
        }
        let mut lists = lists_of_faults(&mut self.faults, &mut self.on_demand);
        lists.push(StepList { kind: StepKind::Test, path: "tests".into(), steps: &mut self.tests });
        for list in lists.into_iter().filter(|list| kinds.contains(&list.kind)) {
            for step in list.steps.iter_mut().filter(|step| is_local || step.nodes.is_none()) {
                step.value.run.iter_mut().chain(&mut step.value.until).for_each(&mut visit);
            }
        }
    }

    /// The value of a step's variable. The steps in a plan are copies from before the secrets were read.
    pub fn reveal(&self, secret: &Secret) -> Option<&str> {
        let mut values = self.steps().into_iter().flat_map(|(_, step)| step.env.values());
        values.find(|other| other.reference() == secret.reference())?.reveal()
    }

    /// The longest time that a run of a program of `tests` may take.
    pub fn longest_test(&self) -> Span {
        self.tests.iter().map(|test| test.timeout()).max().unwrap_or_default()
    }

    /// Whether the programs of `tests` decide when the drill ends.
    pub fn ends_with_tests(&self) -> bool {
        let repeats = self.tests.iter().any(|test| test.repeat);
        !self.tests.is_empty() && !repeats && self.duration.is_none()
    }
}

/// The lists of steps in the planned faults and in those on demand.
pub(super) fn lists_of_faults<'a>(
    planned: &'a mut [At<crate::Step>],
    on_demand: &'a mut [At<crate::OnDemand>],
) -> Vec<StepList<'a>> {
    let runbook = |path, steps: &'a mut RunbookSteps| StepList {
        kind: StepKind::Runbook,
        path,
        steps: &mut steps.0,
    };
    let mut lists = vec![];
    for (index, At { value: entry, .. }) in planned.iter_mut().enumerate() {
        let is_choice = entry.faults.len() > 1;
        for (choice, fault) in entry.faults.iter_mut().enumerate() {
            let field = if is_choice { format!("choose.{choice}") } else { "inject".into() };
            lists.extend(list_of(&mut fault.value, &format!("faults.{index}.{field}")));
        }
        lists.push(runbook(format!("faults.{index}.failover"), &mut entry.runbook.failover));
        lists.push(runbook(format!("faults.{index}.failback"), &mut entry.runbook.failback));
    }
    for (index, At { value: entry, .. }) in on_demand.iter_mut().enumerate() {
        lists.extend(list_of(&mut entry.inject.value, &format!("on_demand.{index}.inject")));
        lists.push(runbook(format!("on_demand.{index}.failover"), &mut entry.failover));
        lists.push(runbook(format!("on_demand.{index}.failback"), &mut entry.failback));
    }
    lists
}

fn list_of<'a>(fault: &'a mut Spec, path: &str) -> Option<StepList<'a>> {
    let name = fault.name();
    let list = |kind, field, steps: &'a mut [At<CommandStep>]| {
        Some(StepList { kind, path: format!("{path}.{name}.{field}"), steps })
    };
    match fault {
        Spec::Disaster(disaster) => list(StepKind::Restore, "restore", &mut disaster.restore.0),
        Spec::RestoreCopy(copy) => list(StepKind::Restore, "run", &mut copy.run.0),
        Spec::Deploy(deploy) => list(StepKind::Migration, "before", &mut deploy.before.as_mut()?.0),
        Spec::Switchover(switchover) => list(StepKind::Runbook, "steps", &mut switchover.steps.0),
        _ => None,
    }
}
