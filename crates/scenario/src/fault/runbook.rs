//! Runbooks: the steps with which a team answers a fault, and the fault `switchover`, which consists of such steps.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize};

use super::{
    At, CommandStep, Effect, FaultError, Nodes, Selector, Spec, StepKind, names, step_list,
};
use crate::values::bounds;
use firedrill_record::history::runbook::Phase;
use firedrill_text::quantity::Span;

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
pub struct RunbookSteps(pub Vec<At<CommandStep>>);

impl<'de> Deserialize<'de> for RunbookSteps {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunbookSteps, D::Error> {
        step_list::read(deserializer, StepKind::Runbook).map(RunbookSteps)
    }
}

impl JsonSchema for RunbookSteps {
    fn schema_name() -> Cow<'static, str> {
        "RunbookSteps".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        step_list::schema(generator, 0)
    }
}

/// All steps of a fault in their order, each with its list and its number there.
pub(crate) fn numbered<'a>(
    fault: Option<&'a Spec>,
    [failover, failback]: [&'a RunbookSteps; 2],
) -> impl Iterator<Item = (Phase, usize, &'a At<CommandStep>)> {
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
