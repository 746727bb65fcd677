//! Runbooks: the steps with which a team answers a fault, and the fault `switchover`, which consists of such steps.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize};

use super::{Argv, At, Effect, FaultError, Nodes, Selector, Spec, names, step_list};
use crate::values::bounds;
use firedrill_core::secret::scrub;
use firedrill_record::history::runbook::Phase;
use firedrill_record::quantity::Span;

/// The answer to one fault.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Runbook {
    /// The steps while the fault lasts.
    pub failover: RunbookSteps,
    /// The steps after its heal.
    pub failback: RunbookSteps,
}

/// Move a role on purpose, with your own steps. It has no `for` and no heal, and needs `moves` or a step with `until`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Switchover {
    /// A command, or a list of steps.
    pub steps: RunbookSteps,
    /// The leader that must change: `leader`, or `GROUP/leader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moves: Option<Nodes>,
    /// How long the leader may take to change after the last step. Default: 1m.
    #[serde(default = "move_timeout", deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

fn move_timeout() -> Span {
    Span::secs(60)
}

/// Steps that run in order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RunbookSteps(pub Vec<At<RunbookStep>>);

/// A step of a runbook. It has one of `run`, `wait`, `ask`, `stop` and `start`, or only `until`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunbookStep {
    /// Its name in the report. Default: what it does.
    pub name: Option<String>,
    /// A program with its arguments, and with the placeholders of a restore. With a placeholder of a node, such as
    /// `{name}`, it runs for each node of the fault.
    pub run: Option<At<Argv>>,
    /// Run `run` and `until` in the container or pod of each of these nodes. For a container that is down, a new one
    /// has its image, user, environment and volumes. Default, and for local nodes: on this machine.
    #[serde(rename = "in")]
    pub nodes: Option<At<Nodes>>,
    /// Repeat `run` until it succeeds. Default: false.
    #[serde(default)]
    pub retry: bool,
    /// A command that is repeated at the end of the step, until it succeeds.
    pub until: Option<At<Argv>>,
    /// Let this time pass, which stands for the time that people need.
    pub wait: Option<Span>,
    /// Show this text, and wait until a person confirms it.
    pub ask: Option<String>,
    /// Stop these processes or containers, or all pods of a Deployment or StatefulSet. They stay down through the heal,
    /// until `start`.
    pub stop: Option<At<Nodes>>,
    /// Start these nodes, and wait until they are ready.
    pub start: Option<At<Nodes>>,
    /// The time limit of `run` or `ask`, together with `until`. Default: 1h.
    #[serde(
        default = "super::restore::timeout_default",
        deserialize_with = "bounds::positive_duration"
    )]
    pub timeout: Span,
}

impl RunbookStep {
    /// Its name in the report. The default has no arguments, which may be secret.
    pub fn name(&self) -> String {
        let program = |argv: &At<Argv>| argv[0].rsplit('/').next().map(String::from);
        let name = self.name.clone().or_else(|| program(self.run.as_ref()?));
        let name = name.or_else(|| self.ask.clone()).or_else(|| self.actions().pop());
        name.or_else(|| program(self.until.as_ref()?)).unwrap_or_default()
    }

    /// Describes what it does before `until`. A valid step has at most one action.
    pub(crate) fn actions(&self) -> Vec<String> {
        let all = [
            self.run.as_ref().map(|run| format!("run {}", run.join(" "))),
            self.wait.map(|time| format!("wait {time}")),
            self.ask.as_ref().map(|text| format!("ask: {text}")),
            self.stop.as_ref().map(|nodes| format!("stop {nodes}")),
            self.start.as_ref().map(|nodes| format!("start {nodes}")),
        ];
        all.into_iter().flatten().collect()
    }

    /// Describes all that it does.
    pub fn describe(&self) -> String {
        let mut parts = Vec::from_iter(self.nodes.iter().map(|nodes| format!("in {nodes}")));
        parts.extend(self.actions());
        parts.extend(self.until.iter().map(|until| format!("until {}", until.join(" "))));
        scrub(&parts.join(", ")).into()
    }

    /// Whether it changes nothing, because it has only `wait` or `until`.
    pub fn only_waits(&self) -> bool {
        self.wait.is_some() || self.actions().is_empty()
    }

    /// Its selections of nodes.
    pub fn selections(&self) -> impl Iterator<Item = &At<Nodes>> {
        [&self.nodes, &self.stop, &self.start].into_iter().flatten()
    }
}

impl RunbookSteps {
    /// The commands that run on this machine, to change them. `is_local`: so do the nodes.
    pub fn local_commands(&mut self, is_local: bool) -> Vec<&mut At<Argv>> {
        let steps = self.0.iter_mut().filter(|step| is_local || step.nodes.is_none());
        steps.flat_map(|step| [&mut step.value.run, &mut step.value.until]).flatten().collect()
    }
}

impl<'de> Deserialize<'de> for RunbookSteps {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunbookSteps, D::Error> {
        let of_command = |run| RunbookStep {
            run: Some(run),
            timeout: super::restore::timeout_default(),
            ..RunbookStep::default()
        };
        step_list::read(deserializer, true, of_command).map(RunbookSteps)
    }
}

impl JsonSchema for RunbookSteps {
    fn schema_name() -> Cow<'static, str> {
        "RunbookSteps".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        step_list::schema::<RunbookStep>(generator, 0)
    }
}

/// All steps of a fault in their order, each with its list and its number there.
pub(crate) fn numbered<'a>(
    fault: Option<&'a Spec>,
    [failover, failback]: [&'a RunbookSteps; 2],
) -> impl Iterator<Item = (Phase, usize, &'a At<RunbookStep>)> {
    let own = match fault {
        Some(Spec::Switchover(switchover)) => &switchover.steps.0[..],
        _ => &[],
    };
    let lists =
        [(Phase::Switchover, own), (Phase::Failover, &failover.0), (Phase::Failback, &failback.0)];
    lists
        .into_iter()
        .flat_map(|(phase, all)| (1..).zip(all).map(move |(number, step)| (phase, number, step)))
}

impl Switchover {
    pub(super) fn describe(nodes: Option<String>) -> String {
        nodes.map_or("switchover".into(), |nodes| format!("switchover from {nodes}"))
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let leader = self.moves.as_ref().map(|nodes| selector.choose(nodes)).transpose()?;
        let what = Switchover::describe(leader.map(|nodes| names(selector.inventory, &nodes)));
        Ok(Effect { what, victims: vec![], conditions: Default::default() })
    }
}
