//! Faults on a node's CPU, memory, file systems and clocks. The agent among the node's processes injects them.
//!
//! Invariant: the requested faults outlive the agent and the process. A new agent gets them again.

use super::life::Context;
use super::member::{Member, NodeState};
use firedrill_agent::control::judge::{Finding, refuted};
use firedrill_agent::node_process::Limits;
use firedrill_core::condition::{Condition, Life};
use firedrill_target::TargetError;

/// Capabilities of an agent that pauses and kills processes.
pub(super) const OF_PROCESSES: &[&str] = &["SYS_PTRACE"];
/// Capabilities of an agent that also sets clocks, or writes to file systems of any owner.
const OF_FILES: &[&str] = &["SYS_PTRACE", "DAC_OVERRIDE"];

/// The capabilities that an agent among a node's processes needs for a condition.
pub(super) fn capabilities(condition: &Condition) -> &'static [&'static str] {
    let Condition { life, disk, clock, .. } = condition;
    match () {
        () if !disk.is_healthy() || !clock.is_none() => OF_FILES,
        () if matches!(life, Life::Crashed | Life::Paused) => OF_PROCESSES,
        () => &[],
    }
}

impl Member {
    /// Injects the requested faults. Idempotent. Does nothing for a node without a running process.
    pub(super) async fn suffer(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<(), TargetError> {
        let runs = known.now.container.running && !known.now.leaving;
        if !runs || !known.within.is_due(&known.asked) {
            return Ok(());
        }
        let agent = self.insider(with, known).await?;
        // This target never changes the container's limits.
        let injected = known.within.inject(&agent, &known.asked, Limits::new(), &mut known.lapses);
        injected.await.map_err(|why| self.failed(why.to_string()))
    }

    /// Measures the requested faults, and whether earlier ones are healed.
    pub(super) async fn prove_within(&self, known: &NodeState) -> Vec<Finding> {
        let NodeState { asked, within, .. } = known;
        if asked.is_healthy() && within.is_idle() || !known.now.container.running {
            return vec![];
        }
        let mut found = match known.insider.as_ref() {
            Some(agent) => within.prove(agent, None).await,
            // The faults ended with the agent.
            None if asked.is_healthy() => vec![],
            None => vec![refuted("nobody holds what is asked of it".into())],
        };
        if within.sent != *asked {
            found.push(refuted("its agent was not told all that is asked".into()));
        }
        found
    }
}
