//! The `backup` section of a scenario, and what a drill must know of the protection of data.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::HttpRequest;
use crate::fault::command_step::LONG_TIMEOUT;
use crate::fault::{Argv, At, Nodes, RunnableCommand, Spec};
use crate::values::bounds;
use crate::values::placeholders::Variable;
use crate::{Scenario, Target};
use firedrill_core::model::Model;
use firedrill_judge::Spec as CheckSpec;
use firedrill_record::history::protection::Place;
use firedrill_text::quantity::Span;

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
    pub fn command(&self) -> RunnableCommand {
        RunnableCommand {
            nodes: self.nodes.clone(),
            ..RunnableCommand::new(self.run.clone(), self.timeout)
        }
    }
}

fn timeout_default() -> Span {
    LONG_TIMEOUT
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
    /// Whether the workload must leave the data alone that it finds in the system.
    pub fn spares_existing_data(&self) -> bool {
        let may_change = self.workload.as_ref().is_some_and(|load| load.change_existing_data);
        !may_change && !self.target.is_created()
    }

    /// The request that reads a register, a counter or a queue, if that may have data which the workload must leave
    /// alone. The other models only add values, and the other clients name their objects after the run.
    pub fn request_for_existing_data(&self) -> Option<&At<HttpRequest>> {
        let workload = self.workload.as_ref().filter(|_| self.spares_existing_data())?;
        let name = match workload.model {
            Model::Register => "read",
            Model::Counter => "total",
            Model::Queue => "dequeue",
            _ => return None,
        };
        let client = workload.http()?;
        let can_read = workload.model != Model::Queue;
        client.operations.get(name).filter(|one| !client.addresses_own_object(one, can_read))
    }

    /// Whether a fault destroys data.
    pub fn has_disaster(&self) -> bool {
        self.all_faults().any(|(_, fault)| matches!(fault.value, Spec::Disaster(_)))
    }

    /// Whether the checks include the one with this name.
    pub fn has_check(&self, name: &str) -> bool {
        self.checks.iter().any(|check| check.name() == name)
    }

    /// Whether a check searches this place for clear text.
    pub fn searches(&self, place: Place) -> bool {
        self.checks.iter().any(|check| match &check.value {
            CheckSpec::NoPlaintext(check) => check.places.contains(&place),
            _ => false,
        })
    }

    /// Whether a check searches this place for erased elements.
    pub fn erases_in(&self, place: Place) -> bool {
        self.checks.iter().any(|check| match &check.value {
            CheckSpec::Erasure(check) => check.places.contains(&place),
            _ => false,
        })
    }

    /// Whether the drill needs a backup folder.
    pub fn has_backups(&self) -> bool {
        let commands = self.all_commands();
        let mut used = commands.iter().flat_map(RunnableCommand::variables);
        self.backup.is_some()
            || self.all_faults().any(|(_, fault)| fault.is_restore())
            || self.searches(Place::Backups)
            || used.any(|variable| variable == Variable::Backups)
    }

    /// Whether a command that runs in nodes names `{backups}`.
    pub fn has_backups_in_nodes(&self) -> bool {
        let commands = self.all_commands();
        let inside = commands.iter().filter(|command| command.nodes.is_some());
        inside.flat_map(RunnableCommand::variables).any(|v| v == Variable::Backups)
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
            improvise: Default::default(),
            checks: vec![],
            invariants: vec![],
            probes: vec![],
            initialize: vec![],
            tests: vec![],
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
