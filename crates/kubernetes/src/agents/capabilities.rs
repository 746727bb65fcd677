//! The Linux capabilities of the agent among a node's processes.

use firedrill_core::condition::{Condition, Life};

/// Capabilities of an agent that pauses and kills processes.
pub(crate) const PROCESS_CAPABILITIES: &[&str] = &["SYS_PTRACE"];
/// Capabilities of an agent that also sets clocks, holds back syncs, or writes to file systems of any owner.
const FILE_CAPABILITIES: &[&str] = &["SYS_PTRACE", "DAC_OVERRIDE"];

/// The capabilities that an agent among a node's processes needs for a condition.
pub(crate) fn needed_for(condition: &Condition) -> &'static [&'static str] {
    let Condition { life, disk, clock, stays_down, .. } = condition;
    match () {
        () if !disk.is_healthy() || !clock.is_none() || condition.is_stalled() => FILE_CAPABILITIES,
        () if matches!(life, Life::Crashed | Life::Paused) || *stays_down => PROCESS_CAPABILITIES,
        () => &[],
    }
}
