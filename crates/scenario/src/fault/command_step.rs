//! A *step* runs a command of the user. All lists of a scenario have this one type of step, and its
//! [`StepKind`](super::StepKind) says which fields a list takes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Argv, At, Nodes};
use crate::error::ValueError;
use crate::values::bounds;
use crate::values::braces::placeholders_in;
use crate::values::placeholders::Variable;
use firedrill_core::secret::{Secret, scrub};
use firedrill_text::quantity::Span;

/// The default time limit during the load.
pub(crate) const LONG_TIMEOUT: Span = Span::secs(3_600);

/// A step of `setup`, `initialize`, `tests`, `teardown`, a restore, a migration or a runbook.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandStep {
    /// Its name in the report. Default: that of the program, or `restore` or `migration`.
    pub name: Option<String>,
    /// The program with its arguments. It is not a line for a shell.
    pub run: Option<At<Argv>>,
    /// Run it in the container or pod of each of these nodes, such as `db/leader`. Default, and for local nodes: on
    /// this machine.
    #[serde(rename = "in")]
    pub nodes: Option<At<Nodes>>,
    /// Further environment variables. A value is a text with placeholders, `{env: NAME}` or `{file: PATH}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, At<Secret>>,
    /// In a restore: `before-start` or `after-start` of the nodes. Default: `before-start`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when: Option<RestorePhase>,
    /// Repeat `run` until it succeeds. Default: false.
    #[serde(default)]
    pub retry: bool,
    /// A second command, which is repeated at the end of the step until it succeeds.
    pub until: Option<At<Argv>>,
    /// In `tests`: start the program again and again, until the plan ends. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeat: bool,
    /// In `tests`: `on-request` lets faults run only while the program asks for them. Default: at any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<FaultTiming>,
    /// In `tests`: the JUnit file that the program writes, or a pattern such as `target/surefire-reports/*.xml`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "pattern")]
    pub junit: Option<String>,
    /// In a runbook: let this time pass, which stands for the time that people need.
    pub wait: Option<Span>,
    /// In a runbook: show this text, and wait until a person confirms it.
    pub ask: Option<String>,
    /// In a runbook: stop these processes or containers, or all pods of a Deployment or StatefulSet. They stay down
    /// through the heal, until `start`.
    pub stop: Option<At<Nodes>>,
    /// In a runbook: start these nodes, and wait until they are ready.
    pub start: Option<At<Nodes>>,
    /// The time limit of the step, with all its attempts. Default: 1m in `setup`, `initialize` and `teardown`, and 1h
    /// elsewhere.
    #[serde(default, deserialize_with = "positive_timeout")]
    pub timeout: Option<Span>,
}

fn positive_timeout<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    bounds::positive_duration(d).map(Some)
}

fn pattern<'de, D: Deserializer<'de>>(d: D) -> Result<Option<String>, D::Error> {
    let pattern = String::deserialize(d)?;
    let reason = match glob::Pattern::new(&pattern) {
        Err(error) => error.msg,
        Ok(_) if pattern.is_empty() => "it is empty",
        Ok(_) => return Ok(Some(pattern)),
    };
    Err(serde::de::Error::custom(ValueError::InvalidFilePattern { pattern, reason }))
}

/// When faults may run during a program of `tests`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FaultTiming {
    /// Only between its requests to start and to stop them.
    OnRequest,
}

/// When a step of a restore runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RestorePhase {
    /// While the nodes are down.
    #[default]
    BeforeStart,
    /// When they accept connections again.
    AfterStart,
}

impl CommandStep {
    /// Its name in the report. The default has no arguments, which may be secret.
    pub fn name(&self) -> String {
        let program = |argv: &At<Argv>| argv[0].rsplit('/').next().map(String::from);
        let name = self.name.clone().or_else(|| program(self.run.as_ref()?));
        let name = name.or_else(|| self.ask.clone()).or_else(|| self.actions().pop());
        name.or_else(|| program(self.until.as_ref()?)).unwrap_or_default()
    }

    /// Its time limit.
    pub fn timeout(&self) -> Span {
        self.timeout.unwrap_or(LONG_TIMEOUT)
    }

    /// The command of `run`.
    pub fn command(&self) -> Option<RunnableCommand> {
        Some(self.command_with(self.run.clone()?, self.retry))
    }

    /// The command of `until`.
    pub fn condition(&self) -> Option<RunnableCommand> {
        Some(self.command_with(self.until.clone()?, true))
    }

    /// Both, in their order.
    pub fn commands(&self) -> impl Iterator<Item = RunnableCommand> + Clone + use<> {
        self.command().into_iter().chain(self.condition())
    }

    fn command_with(&self, run: At<Argv>, retry: bool) -> RunnableCommand {
        let timeout = self.timeout();
        RunnableCommand { run, nodes: self.nodes.clone(), env: self.env.clone(), retry, timeout }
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
        let mut parts: Vec<_> = self.nodes.iter().map(|nodes| format!("in {nodes}")).collect();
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

/// One command to run: `run` or `until` of a step, a backup, or an invariant.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct RunnableCommand {
    /// The program with its arguments.
    pub run: At<Argv>,
    /// The nodes in which it runs. `None`: it runs on this machine.
    #[serde(rename = "in")]
    pub nodes: Option<At<Nodes>>,
    /// Further environment variables.
    #[serde(skip)]
    pub env: BTreeMap<String, At<Secret>>,
    /// Whether it is repeated until it succeeds.
    #[serde(skip)]
    pub retry: bool,
    /// The time limit of all attempts.
    #[serde(skip)]
    pub timeout: Span,
}

impl RunnableCommand {
    /// A command that runs once, on this machine.
    pub fn new(run: At<Argv>, timeout: Span) -> RunnableCommand {
        RunnableCommand { run, nodes: None, env: BTreeMap::new(), retry: false, timeout }
    }

    /// The texts that may have placeholders: its arguments, and then the values of `env` that are written out.
    pub fn texts(&self) -> Vec<String> {
        let written = self.env.values().filter(|value| value.reference().is_none());
        let values = written.filter_map(|value| value.reveal()).map(String::from);
        self.run.iter().cloned().chain(values).collect()
    }

    /// Its `{backups}`, and its placeholders of a node.
    pub fn variables(&self) -> Vec<Variable> {
        placeholders_in(&self.texts())
    }

    /// Whether a command of `initialize` has the placeholders of a node. Without `{data}`, they are text there.
    pub fn uses_data(&self) -> bool {
        self.variables().contains(&Variable::Data)
    }
}
