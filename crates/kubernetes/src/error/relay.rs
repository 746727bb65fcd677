//! Why clients cannot use the address of their Service. Each message completes a sentence after "because".

use std::time::Duration;

use super::ApiError;

/// No relay is available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    #[error("the Service is headless")]
    Headless,
    #[error("relay pods need `agent_image`")]
    NoImage,
    #[error("relay pods need the permission to {0}; `firedrill manifests rbac` prints it")]
    Forbidden(String),
    #[error("the job of a relay is invalid: {0}")]
    Manifest(serde_json::Error),
    #[error("the cluster refused a relay: {0}")]
    Refused(#[from] ApiError),
    #[error("the job of a relay got no pod within {0:?}; check quotas and admission rules")]
    NoPod(Duration),
    #[error("a relay pod did not start: {0}")]
    NotStarted(String),
    #[error("firedrill cannot connect to a relay pod; check the NetworkPolicies")]
    Unreachable,
    #[error("a relay pod reaches neither the Service nor its pods; check the NetworkPolicies")]
    Blocked,
    #[error("no relay pod was available for a part of the drill")]
    Lost,
}
