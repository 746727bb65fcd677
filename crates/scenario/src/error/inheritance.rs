//! Errors in `extends` and `environments`.

use super::suggest::name_hint;

/// Why the files of a scenario cannot be merged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InheritanceError {
    #[error("expected the path of one file, found {0}")]
    NotAPath(String),
    #[error("expected a relative path, found `{0}`")]
    AbsolutePath(String),
    #[error("cannot read {file}: {reason}")]
    Unreadable { file: String, reason: String },
    /// The names of the files, from the scenario to the one that comes again.
    #[error("the files extend each other in a circle: {}", .0.join(" -> "))]
    Circle(Vec<String>),
    #[error("{0} is not a scenario")]
    NotAScenario(String),
    #[error("with {file}, the scenario has more than {max} {unit}")]
    TooLarge { file: String, max: usize, unit: &'static str },
    #[error("expected a mapping from names to changes of the scenario, found {0}")]
    InvalidEnvironments(String),
    #[error("expected a mapping with fields of a scenario, found {0}")]
    InvalidEnvironment(String),
    #[error("an environment cannot have `{0}`")]
    NotInEnvironment(String),
    #[error("unknown field `{name}`")]
    UnknownField { name: String, known: Vec<String> },
    #[error("cannot remove the environment `{name}`, because this file does not inherit it")]
    NotInherited { name: String, known: Vec<String> },
    #[error("the scenario has no environment `{name}`")]
    UnknownEnvironment { name: String, known: Vec<String> },
}

impl InheritanceError {
    /// How to fix the error.
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::NotAPath(_) => "write `extends: base.yaml`; that file may extend another one",
            Self::AbsolutePath(_) | Self::Unreadable { .. } => {
                "the path starts at the folder of this file"
            }
            Self::Circle(_) => "remove `extends` from one of them",
            Self::NotAScenario(_) => "name a YAML file with fields such as `target` or `workload`",
            Self::TooLarge { .. } => "the limit holds for all its files together",
            Self::InvalidEnvironments(_) | Self::InvalidEnvironment(_) => {
                "write `environments: {staging: {workload: {rate: 5/s}}}`"
            }
            Self::NotInEnvironment(_) => "move it to the top level of the file",
            Self::UnknownEnvironment { known, .. } if known.is_empty() => {
                "add it under `environments`, or omit --environment"
            }
            Self::NotInherited { known, .. } if known.is_empty() => {
                "remove this line; an environment without changes is `{}`"
            }
            Self::UnknownEnvironment { name, known }
            | Self::NotInherited { name, known }
            | Self::UnknownField { name, known } => return name_hint(name, known),
        };
        Some(help.into())
    }
}
