//! The properties of a pod that prevent a fault.

use crate::error::NodeError;
use crate::objects::pod::PodState;

/// Returns an error if no controller would replace the pod after a deletion.
pub(crate) fn deletion_blocker(state: &PodState) -> Option<NodeError> {
    (!state.controlled).then(|| NodeError::NoController { pod: state.pod.clone() })
}

/// Returns the reason if agents cannot join the pod's processes.
pub(crate) fn process_agent_blocker(state: &PodState) -> Option<NodeError> {
    state.shares_processes.then_some(NodeError::SharedProcesses)
}

/// Returns the reason if agents cannot change the pod's network.
pub(crate) fn network_agent_blocker(state: &PodState) -> Option<NodeError> {
    state.host_network.then_some(NodeError::HostNetwork)
}
