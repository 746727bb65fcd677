//! The list of all checks. Scenarios, the judge, the schema and `firedrill list checks` take their checks from it.

mod syntax;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::requirement::Requirement;
use crate::data::duplicates::DuplicatesCheck;
use crate::data::invariant::InvariantCheck;
use crate::data::protection::ProtectionCheck;
use crate::delivery::MessageCheck;
use crate::faults::calls::CallsCheck;
use crate::faults::runbooks::OnePrimaryCheck;
use crate::faults::scaling::ScalingCheck;
use crate::logins::ForcedLoginsCheck;
use crate::normal::BackToNormalCheck;
use crate::regression::RegressionCheck;
use crate::scope::{Scope, ScopedCheck};
use crate::spec::Spec;
pub use syntax::{REGIONAL, SCOPED};

/// Defines [`RunCheck`]. Each type is a [`Requirement`].
macro_rules! checks {
    ($($(#[$doc:meta])* $name:ident($check:ty),)*) => {
        /// A check of a whole run. Each variant but the first has the line of the scenario that requests it.
        // The first three variants are released enums of several checks each.
        #[derive(Debug, Clone, PartialEq)]
        #[non_exhaustive]
        pub enum RunCheck {
            /// A check of the record, or of a part of it.
            Record(ScopedCheck),
            /// A check of the model `messages`.
            Messages(MessageCheck, Option<u32>),
            /// A check of the protection of data.
            Protection(ProtectionCheck, Option<u32>),
            $($(#[$doc])* $name($check, Option<u32>),)*
            /// A check that the scenario has not asked for. It fails on what it has seen, and needs no evidence. In a
            /// list of checks, these come last.
            Default(Box<RunCheck>),
        }

        /// The listed checks, as scenarios contain them.
        #[derive(Deserialize, JsonSchema)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields)]
        enum Listed {
            $($(#[$doc])* $name($check),)*
        }

        impl From<Listed> for RunCheck {
            fn from(check: Listed) -> RunCheck {
                match check {
                    $(Listed::$name(check) => RunCheck::$name(check, None),)*
                }
            }
        }

        impl RunCheck {
            pub(crate) fn requirement_and_line(&self) -> (&dyn Requirement, Option<u32>) {
                match self {
                    RunCheck::Record(check) => (check, check.line),
                    RunCheck::Messages(check, line) => (check, *line),
                    RunCheck::Protection(check, line) => (check, *line),
                    $(RunCheck::$name(check, line) => (check, *line),)*
                    RunCheck::Default(check) => check.requirement_and_line(),
                }
            }

            /// Sets the line of the scenario that requests it.
            pub fn set_line(&mut self, new: Option<u32>) {
                match self {
                    RunCheck::Record(ScopedCheck { line, .. })
                    | RunCheck::Messages(_, line)
                    | RunCheck::Protection(_, line)
                    $(| RunCheck::$name(_, line))* => *line = new,
                    RunCheck::Default(_) => {}
                }
            }
        }
    };
}

checks! {
    /// Recovery time and latency are no worse than in the runs of a baseline.
    Regression(RegressionCheck),
    /// A group grows in time when the rate rises, and shrinks after it.
    Scaling(ScalingCheck),
    /// Callers of a dependency limit their retries, wait as told, and neither lose nor repeat a call.
    Calls(CallsCheck),
    /// Your own command succeeds before the load, and again after the load and all heals.
    Invariant(InvariantCheck),
    /// After a heal, groups exchange data as before, and each node runs and serves again.
    BackToNormal(BackToNormalCheck),
    /// The faults log no more users out than this.
    ForcedLogins(ForcedLoginsCheck),
    /// No more writes than this are in the final reads of a set more than once.
    Duplicates(DuplicatesCheck),
    /// Each system or group that began with one primary ends with at most one.
    OnePrimary(OnePrimaryCheck),
}

impl RunCheck {
    /// The name of the check in scenarios and in the catalogue.
    pub fn name(&self) -> &'static str {
        self.requirement_and_line().0.name()
    }

    /// Whether the scenario has not asked for it.
    pub fn is_default(&self) -> bool {
        matches!(self, RunCheck::Default(_))
    }

    /// The check itself, also if it is a default.
    pub fn inner(&self) -> &RunCheck {
        match self {
            RunCheck::Default(check) => check,
            check => check,
        }
    }

    /// The checks of a list without its defaults.
    pub fn written(all: &[RunCheck]) -> &[RunCheck] {
        &all[..all.partition_point(|check| !check.is_default())]
    }

    /// The part of the run that it judges.
    pub fn scope(&self) -> &Scope {
        self.as_record().map_or(&Scope::All, |check| &check.scope)
    }

    /// The check of the record. `None`: it is another kind of check, or a default.
    pub fn as_record(&self) -> Option<&ScopedCheck> {
        match self {
            RunCheck::Record(check) => Some(check),
            _ => None,
        }
    }

    /// Like [`RunCheck::as_record`], without the scope.
    pub fn spec(&self) -> Option<&Spec> {
        self.as_record().map(|check| &check.spec)
    }
}
