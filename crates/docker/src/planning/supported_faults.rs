//! Checks which faults this target supports. While planning, a short-lived agent container reports how the engine can
//! shape traffic, so that an unsupported fault is refused before the drill touches a node.

use std::path::Path;
use std::time::Duration;

use crate::agents::agent_container::AgentSpec;
use crate::agents::agent_image;
use crate::agents::network_agent;
use crate::api::engine;
use crate::cleanup::removal::remove_helpers;
use crate::error::Error;
use firedrill_agent::network::protocol::Shaping;
use firedrill_core::condition::Condition;

/// The lease of the agent that reports this. It only sends its hello message, and ends when it is dropped.
const LEASE: Duration = Duration::from_secs(10);

/// Returns why no Docker engine can apply a condition, and which alternative can.
pub fn cannot(condition: &Condition) -> Option<String> {
    let needs_orchestrator = condition.needs_orchestrator().then(|| {
        "its nodes are containers on one machine, without Kubernetes nodes or controllers to \
         change; target kubernetes has both"
            .to_string()
    });
    needs_orchestrator
        .or_else(|| check_memory_stress(condition))
        .or_else(|| condition.calls.missing_number())
}

/// Returns why no node can have this load, and how to change it.
fn check_memory_stress(condition: &Condition) -> Option<String> {
    let stress = condition.load.memory?;
    let limit = condition.load.memory_limit?;
    (stress >= limit).then(|| {
        format!(
            "{stress} of memory stress does not fit into the memory limit of {limit}: reduce the \
             stress, or raise the limit"
        )
    })
}

/// Returns how agents on this engine can shape traffic, as reported by an agent in a network namespace of its own.
/// `binary`: the firedrill binary for the agent's image.
pub async fn shaping(engine: Option<&str>, binary: &Path) -> Result<Shaping, Error> {
    let api = engine::connect(engine).await?;
    let run = crate::cleanup::leftover::planning_name();
    let shaping = async {
        let spec = AgentSpec {
            run: run.clone(),
            image: agent_image::ensure(&api, binary, &run).await?,
            lease: LEASE,
            node: "none".into(),
            command: vec![],
            host: AgentSpec::bare(),
        };
        let agent = network_agent::start(&api, spec, "none").await?;
        Ok(agent.hello.shaping.clone())
    };
    let shaping = shaping.await;
    // Planning must leave no containers or images on the engine.
    remove_helpers(&api, &run, Duration::ZERO).await?;
    shaping
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::condition::Resources;
    use firedrill_text::quantity::Bytes;

    #[test]
    fn held_memory_must_fit_the_memory_limit() {
        let check = |memory: Option<u64>, memory_limit: Option<u64>| {
            let [memory, memory_limit] = [memory, memory_limit].map(|n| n.map(Bytes::mebibytes));
            let load = Resources { memory, memory_limit, ..Resources::default() };
            check_memory_stress(&Condition { load, ..Condition::default() })
        };
        let reason = check(Some(64), Some(64)).unwrap_or_default();
        assert!(reason.contains("64MiB") && reason.contains("reduce the stress"), "{reason}");
        assert_eq!(check(Some(63), Some(64)), None);
        assert_eq!((check(Some(64), None), check(None, Some(64))), (None, None));
    }
}
