//! The errors of this crate and their wording, with one file for each stage: syntax, values, rules, plan.
//!
//! The exception are the messages of serde's data model, such as an unknown field or an unexpected type: `decode` and
//! the visitors word them.
//!
//! May use no other module of this crate.

mod dependency;
mod deploy;
mod geography;
mod group;
mod inheritance;
mod message;
mod operation;
pub(crate) mod place;
mod plan;
mod pod;
mod protection;
mod rate;
mod rule;
mod site;
pub(crate) mod suggest;
mod syntax;
mod value;

pub use dependency::DependencyError;
pub use deploy::DeployError;
pub use geography::GeographyError;
pub use group::GroupError;
pub use inheritance::InheritanceError;
pub use message::MessageError;
pub use operation::OperationError;
pub use plan::{BindError, FaultError, NotAdmitted, PlanError};
pub use pod::PodError;
pub use protection::ProtectionError;
pub use rate::RateError;
pub use rule::{HeaderError, RuleError, SecretError};
pub use site::SiteError;
pub use syntax::{OverrideError, YamlError};
pub use value::{TemplateError, ValueError};
