//! Reasons why a cluster cannot run a drill, found while planning.

use super::TargetError;

/// Why the drill cannot run, and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The failed request and its answer: a lower-case fragment, possibly with several lines.
    pub why: String,
    /// The remedy, possibly a manifest to apply.
    pub help: Option<String>,
}

impl Refused {
    pub fn because(why: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: None }
    }

    pub fn for_want(why: impl Into<String>, help: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: Some(help.into()) }
    }

    /// The same refusal, as an error of a drill that has begun.
    pub fn into_error(self) -> TargetError {
        TargetError::Other(match self.help {
            Some(help) => format!("{}\n{help}", self.why),
            None => self.why,
        })
    }
}

impl From<TargetError> for Refused {
    fn from(error: TargetError) -> Refused {
        Refused::because(error.to_string())
    }
}
