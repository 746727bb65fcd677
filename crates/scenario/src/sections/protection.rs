//! The `backup` section of a scenario, and what a drill must know of all commands of backups and restores.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::restore::timeout_default;
use crate::fault::{Argv, At, Nodes, RestoreStep, Spec};
use crate::values::bounds;
use crate::values::placeholders::Variable;
use crate::{Initialize, Scenario, Target};
use firedrill_judge::RunCheck;
use firedrill_judge::protection::ProtectionCheck;
use firedrill_record::history::protection::Place;
use firedrill_record::quantity::Span;

/// Your own command that makes a backup while the clients write.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// The program with its arguments; not a shell command line. `{backups}` is a folder that outlives a disaster. With
    /// a placeholder of a node, such as `{data}` or `{name}`, it runs for each node.
    pub run: At<Argv>,
    /// Run it in the container of each of these nodes. Default, and for local nodes: on this machine.
    #[serde(rename = "in")]
    pub nodes: Option<At<Nodes>>,
    /// The time of the first backup, from the beginning of the load. Default: `every`, or else 2s.
    pub at: Option<Span>,
    /// The time between the starts of two backups. Default: there is only one.
    #[serde(default, deserialize_with = "crate::sections::probes::interval")]
    pub every: Option<Span>,
    /// The time limit of a backup. Default: 1h.
    #[serde(default = "timeout_default", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

impl Backup {
    /// The time of the first backup.
    pub fn first(&self) -> Span {
        self.at.or(self.every).unwrap_or(Span::secs(2))
    }

    /// Its command.
    pub fn command(&self) -> Initialize {
        Initialize {
            run: self.run.clone(),
            nodes: self.nodes.clone(),
            retry: false,
            timeout: self.timeout,
        }
    }
}

impl Initialize {
    /// Whether a command of `initialize` has the placeholders of a node. Without `{data}`, they are text there.
    pub fn uses_data(&self) -> bool {
        placeholders_in(&self.run).contains(&Variable::Data)
    }
}

impl RestoreStep {
    /// Its command.
    pub fn command(&self) -> Initialize {
        let RestoreStep { run, nodes, retry, timeout, .. } = self.clone();
        Initialize { run, nodes, retry, timeout }
    }
}

/// Replaces `{backups}` and the placeholders of a node in an argument, unless `value` has none. Other braces are text,
/// also those of a shell's `${name}`.
pub fn replace_placeholders(
    text: &str,
    mut value: impl FnMut(&Variable) -> Option<String>,
) -> String {
    let (mut replaced, mut done) = (String::new(), 0);
    for (start, _) in text.match_indices('{').filter(|(at, _)| !text[..*at].ends_with('$')) {
        let Some((name, _)) = text[start + 1..].split_once('}') else { break };
        let variable = name.parse().ok().filter(|v| !matches!(v, Variable::NodeAddress { .. }));
        if let Some(value) =
            variable.filter(|_| start >= done).and_then(|variable| value(&variable))
        {
            replaced = replaced + &text[done..start] + &value;
            done = start + name.len() + 2;
        }
    }
    replaced + &text[done..]
}

/// The placeholders of a command that [`replace_placeholders`] knows.
pub fn placeholders_in(argv: &[String]) -> Vec<Variable> {
    let mut all = vec![];
    for argument in argv {
        replace_placeholders(argument, |variable| {
            all.push(variable.clone());
            None
        });
    }
    all
}

impl Target {
    /// Whether the drill creates the nodes.
    pub fn is_created(&self) -> bool {
        match self {
            Target::Local(_) => true,
            Target::Docker(docker) => docker.compose.is_some(),
            Target::Kubernetes(_) | Target::External(_) | Target::Sites(_) => false,
        }
    }
}

impl Scenario {
    /// The commands of `backup`, and of all restores, migrations and runbooks.
    pub fn recovery_commands(&self) -> Vec<Initialize> {
        let faults = self.all_faults().map(|(_, fault)| &fault.value);
        let steps =
            faults.flat_map(|fault| fault.restore_steps().iter().chain(fault.migration_steps()));
        let backup = self.backup.iter().map(|backup| backup.command());
        let runbooks = self.runbook_steps().flat_map(|(.., step)| step.commands()).flatten();
        backup.chain(steps.map(RestoreStep::command)).chain(runbooks).collect()
    }

    /// The same, and those of `initialize` and of the invariants.
    pub fn all_commands(&self) -> Vec<Initialize> {
        self.initialize_and_invariants().cloned().chain(self.recovery_commands()).collect()
    }

    /// The recovery commands and those of invariants that run on this machine, to change them.
    pub fn local_recovery_commands(&mut self) -> Vec<&mut At<Argv>> {
        let is_local = !self.target.abilities().has_containers;
        let planned = self.faults.iter_mut().map(|At { value: step, .. }| {
            (&mut step.faults[..], [&mut step.runbook.failover, &mut step.runbook.failback])
        });
        let on_demand = self.on_demand.iter_mut().map(|At { value: entry, .. }| {
            (std::slice::from_mut(&mut entry.inject), [&mut entry.failover, &mut entry.failback])
        });
        let backup = self.backup.iter_mut().filter(|backup| is_local || backup.nodes.is_none());
        let mut all = Vec::from_iter(backup.map(|backup| &mut backup.value.run));
        let invariants = self.invariants.iter_mut().map(|invariant| &mut invariant.command);
        all.extend(
            invariants
                .filter(|command| is_local || command.nodes.is_none())
                .map(|command| &mut command.run),
        );
        for (faults, lists) in planned.chain(on_demand) {
            all.extend(faults.iter_mut().flat_map(|fault| fault.value.restore_commands(is_local)));
            all.extend(lists.into_iter().flat_map(|steps| steps.local_commands(is_local)));
        }
        all
    }

    /// Whether a fault destroys data.
    pub fn has_disaster(&self) -> bool {
        self.all_faults().any(|(_, fault)| matches!(fault.value, Spec::Disaster(_)))
    }

    /// The checks of the protection of data.
    pub fn protection_checks(&self) -> impl Iterator<Item = At<&ProtectionCheck>> {
        self.checks.iter().filter_map(|check| match &check.value {
            RunCheck::Protection(value, _) => Some(At { value, place: check.place }),
            _ => None,
        })
    }

    /// Whether the checks include the one with this name.
    pub fn has_check(&self, name: &str) -> bool {
        self.checks.iter().any(|check| check.name() == name)
    }

    /// Whether a check searches this place for clear text.
    pub fn searches(&self, place: Place) -> bool {
        self.protection_checks().any(|check| match check.value {
            ProtectionCheck::NoPlaintext(check) => check.places.contains(&place),
            _ => false,
        })
    }

    /// Whether a check searches this place for erased elements.
    pub fn erases_in(&self, place: Place) -> bool {
        self.protection_checks().any(|check| match check.value {
            ProtectionCheck::Erasure(check) => check.places.contains(&place),
            _ => false,
        })
    }

    /// Whether the drill needs a backup folder.
    pub fn has_backups(&self) -> bool {
        let commands = self.all_commands();
        let mut used = commands.iter().flat_map(|command| placeholders_in(&command.run));
        self.backup.is_some()
            || self.all_faults().any(|(_, fault)| fault.is_restore())
            || self.searches(Place::Backups)
            || used.any(|variable| variable == Variable::Backups)
    }

    /// Whether a command that runs in nodes names `{backups}`.
    pub fn has_backups_in_nodes(&self) -> bool {
        let commands = self.all_commands();
        let inside = commands.iter().filter(|command| command.nodes.is_some());
        inside.flat_map(|command| placeholders_in(&command.run)).any(|v| v == Variable::Backups)
    }

    /// A scenario that only connects the workload's client to a target.
    #[must_use]
    pub fn without_drill(&self, target: At<Target>) -> Scenario {
        let is_same = target == self.target;
        let mut scenario = Scenario {
            target,
            targets: vec![],
            faults: vec![],
            on_demand: vec![],
            checks: vec![],
            invariants: vec![],
            probes: vec![],
            initialize: vec![],
            backup: None,
            blast_radius: Default::default(),
            ..self.clone()
        };
        if !is_same {
            (scenario.groups, scenario.members) = Default::default();
            scenario
                .workload
                .iter_mut()
                .for_each(|load| (load.group, load.clients_in) = (None, None));
        }
        scenario
    }
}
