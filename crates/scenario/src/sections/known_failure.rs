//! The mark of a drill that is known to fail.

use schemars::JsonSchema;
use serde::Deserialize;

/// A defect that the team knows.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KnownFailure {}
