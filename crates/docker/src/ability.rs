//! Checks which faults this target supports. While planning, a short-lived agent container reports how the engine can
//! shape traffic, so that an unsupported fault is refused before the drill touches a node.

use std::path::Path;
use std::time::Duration;

use super::attached::Place;
use super::restore::remove_helpers;
use super::{agent_image, beside, engine};
use firedrill_agent::network::protocol::Shaping;
use firedrill_core::condition::Condition;
use firedrill_target::TargetError;

/// The lease of the agent that reports this. It only sends its hello message, and ends when it is dropped.
const LEASE: Duration = Duration::from_secs(10);

/// Returns why no Docker engine can apply a condition, and which alternative can.
pub fn cannot(condition: &Condition) -> Option<String> {
    let placed = condition.needs_orchestrator().then(|| {
        "its nodes are containers on one machine, without Kubernetes nodes or controllers to change; \
         target kubernetes has both"
            .to_string()
    });
    placed.or_else(|| cannot_load(condition))
}

/// Returns why no node can have this load, and how to change it.
fn cannot_load(condition: &Condition) -> Option<String> {
    let (held, limit) = (condition.load.memory?, condition.load.memory_limit?);
    (held >= limit).then(|| {
        format!(
            "{held} of memory stress does not fit into the memory limit of {limit}: reduce the \
             stress, or raise the limit"
        )
    })
}

/// Returns how agents on this engine can shape traffic, as reported by an agent in a network namespace of its own.
/// `binary`: the firedrill binary for the agent's image.
pub async fn shaping(engine: Option<&str>, binary: &Path) -> Result<Shaping, TargetError> {
    let api = engine::connect(engine).await?;
    let run = format!("planning-{:08x}", rand::random::<u32>());
    let shaping = async {
        let place = Place {
            run: run.clone(),
            image: agent_image::ensure(&api, binary, &run).await?,
            lease: LEASE,
            node: "none".into(),
            command: vec![],
            host: Place::bare(),
        };
        let agent = beside::start(&api, place, "none").await.map_err(TargetError::Other)?;
        Ok(agent.hello.shaping.clone())
    };
    let shaping = shaping.await;
    // Planning must leave no containers or images on the engine.
    remove_helpers(&api, &run, Duration::ZERO).await.map_err(TargetError::Other)?;
    shaping
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_check::quantity::Bytes;
    use firedrill_core::condition::Resources;

    #[test]
    fn held_memory_must_fit_the_memory_limit() {
        let loaded = |memory: Option<u64>, memory_limit: Option<u64>| {
            let [memory, memory_limit] = [memory, memory_limit].map(|n| n.map(Bytes::mebibytes));
            let load = Resources { memory, memory_limit, ..Resources::default() };
            cannot_load(&Condition { load, ..Condition::default() })
        };
        let why = loaded(Some(64), Some(64)).unwrap_or_default();
        assert!(why.contains("64MiB") && why.contains("reduce the stress"), "{why}");
        assert_eq!(loaded(Some(63), Some(64)), None);
        assert_eq!((loaded(Some(64), None), loaded(None, Some(64))), (None, None));
    }
}
