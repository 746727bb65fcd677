//! The errors of this crate, and their wording.
//!
//! Each message includes its cause, so no error has a `source`: a caller that prints the chain would repeat it.
//!
//! May use `objects` and `permissions`.

mod change;
mod job;
mod node;
mod relay;
mod scenario;
mod setup;
pub(crate) mod timeout;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use kube::runtime::watcher;

use self::timeout::{REQUEST_TIMEOUT, is_timeout};
use firedrill_platform::api;

pub use change::RestoreError;
pub(crate) use change::{ChangeError, MarkError, Subject};
pub use job::JobError;
pub(crate) use job::{ExecError, JobStartError, ShapingError};
pub(crate) use node::{AgentError, NodeError, RolloutBlocker};
pub(crate) use relay::RelayError;
pub(crate) use scenario::{UnresolvedHost, UnsupportedFault};
#[cfg(test)]
pub(crate) use setup::AGENTLESS_FAULTS;
pub(crate) use setup::{
    ConnectError, EntryPointError, LoginError, Lookup, PluginError, SetupError,
};

/// An error of another crate or library.
type Cause = Arc<dyn std::error::Error + Send + Sync>;

/// What to do if the cluster cannot pull the agent's image.
const IMAGE_HELP: &str =
    "`firedrill image` makes it, and the Kubernetes nodes must be able to pull it (`agent_image`)";

/// A request to the API server failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ApiError {
    #[error("{}", describe_error(.0))]
    Request(Arc<kube::Error>),
    #[error("the API server does not answer within {0:?}")]
    Timeout(Duration),
}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> ApiError {
        ApiError::Request(Arc::new(error))
    }
}

/// Describes an error for use in a sentence, with the API server's message if there is one.
pub(crate) fn describe_error(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        other if is_timeout(other) => ApiError::Timeout(REQUEST_TIMEOUT).to_string(),
        other => api::describe(other),
    }
}

/// Describes the error of a watch.
pub(crate) fn describe_watch_error(error: &watcher::Error) -> String {
    match error {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => describe_error(e),
        other => api::describe(other),
    }
}

/// Joins several errors into one message.
fn join(errors: &[impl Display]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// The watch of the pods is interrupted, so their known states may be outdated.
#[derive(Debug, thiserror::Error)]
#[error("the cluster's pods are not watched")]
pub(super) struct PodsNotWatched;
