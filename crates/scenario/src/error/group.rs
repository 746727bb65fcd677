//! Violations of the rules for groups, and for checks of one kind of operation.

use crate::error::suggest::name_hint;

/// A violated rule. `known` lists the valid names, for the hint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum GroupError {
    #[error("unknown group `{name}`")]
    Unknown { name: String, known: Vec<String> },
    #[error("`{0}` does not apply to a target with `groups`")]
    FieldWithGroups(&'static str),
    #[error("node `{0}` is in two groups")]
    DuplicateNode(String),
    #[error("unknown node `{name}` in `{template}`")]
    UnknownNode { name: String, template: String, known: Vec<String> },
    #[error("group `{group}` has no port `{port}`")]
    UnknownPort { group: String, port: String, known: Vec<String> },
    #[error(
        "the groups {} all have the port `{port}`, to which the workload connects",
        groups.join(", ")
    )]
    AmbiguousWorkload { port: String, groups: Vec<String> },
    #[error("no group has the port `{0}`, to which the workload connects")]
    NoWorkloadPort(String),
    #[error("the client `http` knows neither leaders nor members")]
    HttpClient,
    #[error("check `{check}` needs a client for {}", subject(group))]
    NoClient { check: &'static str, group: Option<String>, known: Vec<String> },
    #[error("the workload has no operation `{name}`")]
    UnknownOperation { name: String, known: Vec<String> },
    #[error("`{fault}` needs the leader of {}, but nothing finds it", subject(group))]
    NoLeaderQuery { fault: &'static str, group: Option<String>, known: Vec<String> },
    #[error("`{{{0}}}` names no port of a node")]
    InvalidPlaceholder(String),
    #[error("the command that finds a leader cannot refer to a leader")]
    LeaderInLeaderQuery,
    #[error("a probe cannot refer to a leader")]
    LeaderInProbe,
}

fn subject(group: &Option<String>) -> String {
    group.as_ref().map_or("the workload's nodes".into(), |group| format!("group `{group}`"))
}

impl GroupError {
    /// The valid names, or how to fix the error.
    pub fn help(&self) -> Option<String> {
        Some(match self {
            Self::Unknown { known, .. } if known.is_empty() => {
                "list its members in the target's `groups`".into()
            }
            Self::UnknownPort { known, .. } if known.is_empty() => {
                "give the port by its number, or add it to the target's `ports`".into()
            }
            Self::Unknown { name, known }
            | Self::UnknownNode { name, known, .. }
            | Self::UnknownPort { port: name, known, .. }
            | Self::UnknownOperation { name, known } => return name_hint(name, known),
            Self::FieldWithGroups(_) => "move it into a group".into(),
            Self::DuplicateNode(_) => "name the nodes of one group with `nodes`".into(),
            Self::AmbiguousWorkload { .. } | Self::NoWorkloadPort(_) => {
                "name the group that users connect to: `workload: {group: NAME}`".into()
            }
            Self::HttpClient => "to find the leader, use `leader: {http: {path: PATH}}`".into(),
            Self::NoClient { check, group: None, known } if !known.is_empty() => {
                format!("name a group that has one: `{check}: {{group: {}}}`", known[0])
            }
            Self::NoClient { group, .. } => format!(
                "give the group a client of its database: `groups: {{{}: {{client: postgres}}}}`",
                group.as_deref().unwrap_or("NAME")
            ),
            Self::NoLeaderQuery { group: None, known, .. } if !known.is_empty() => {
                format!("name the group: `{}/leader`", known[0])
            }
            Self::NoLeaderQuery { group: None, .. } => {
                "select a group's leader (`db/leader`), and give that group a `client` or a \
                 `leader` in `groups`"
                    .into()
            }
            Self::NoLeaderQuery { group: Some(group), .. } => format!(
                "give `groups.{group}` a `client`, `leader: {{http: {{path: PATH}}}}` or \
                 `leader: {{command: [...]}}`"
            ),
            Self::InvalidPlaceholder(_) => {
                "write {nodes.NODE.PORT} or {GROUP/leader.PORT}, optionally with .host or .port; \
                 `firedrill plan` lists the nodes"
                    .into()
            }
            Self::LeaderInLeaderQuery | Self::LeaderInProbe => "use {nodes.NODE.PORT}".into(),
        })
    }
}
