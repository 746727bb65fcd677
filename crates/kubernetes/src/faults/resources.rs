//! Faults on a node's CPU, memory, file systems, syncs and clocks. The agent among the node's processes injects them.
//!
//! Invariant: the requested faults outlive the agent and the process. A new agent gets them again.
//!
//! Stress runs in the agent's own container, because no container can see the control groups of its Kubernetes node. So
//! it uses the resources of the pod as a whole.

use tokio::time::Instant;

use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState, SETTLE_TIMEOUT};
use firedrill_agent::control::judge::{Measurement, refuted};
use firedrill_agent::node_process::Limits;
use firedrill_platform::TargetError;

impl Member {
    /// Injects the requested faults. Idempotent. Does nothing for a node without a running process.
    pub(crate) async fn inject_process_faults(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let is_running = state.current.container.running && !state.current.terminating;
        if !is_running
            || state.is_unreachable
            || !state.process.faults.is_due(&state.agents.requested)
        {
            return Ok(());
        }
        let agent = self.process_agent(context, state).await.map_err(|e| self.failed(e))?;
        self.expect_liveness_kill(state);
        // No agent of a pod changes the container's limits.
        let injected = state.process.faults.inject(
            &agent,
            &state.agents.requested,
            Limits::new(),
            &mut state.agents.lapses,
        );
        injected.await.map_err(|error| self.failed(error))
    }

    /// A node whose syncs wait may fail its liveness probe, as a paused one does. It has not died by itself then.
    fn expect_liveness_kill(&self, state: &NodeState) {
        if !state.agents.requested.stalls.is_empty() {
            self.causes().record_pause(&state.current.container.id);
        } else if !state.process.faults.sent.stalls.is_empty() {
            self.causes().record_resume(Instant::now() + state.current.grace + SETTLE_TIMEOUT);
        }
    }

    /// Measures the requested faults, and whether earlier ones are healed.
    pub(crate) async fn prove_process_faults(&self, state: &NodeState) -> Vec<Measurement> {
        let requested_faults = &state.agents.requested;
        let injected_faults = &state.process.faults;
        if requested_faults.is_healthy() && injected_faults.is_idle()
            || !state.current.container.running
            || state.is_unreachable
        {
            return vec![];
        }
        let mut findings = match state.process.agent.as_ref() {
            Some(agent) => injected_faults.prove(agent, None).await,
            // The faults ended with the agent.
            None if requested_faults.is_healthy() => vec![],
            None => vec![refuted("nobody holds what is asked of it".into())],
        };
        if injected_faults.sent != *requested_faults {
            findings.push(refuted("its agent was not told all that is asked".into()));
        }
        findings
    }
}
