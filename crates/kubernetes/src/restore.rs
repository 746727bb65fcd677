//! Restores machines and controllers from a journal entry alone, for the watchdog and for `firedrill heal`. Succeeds
//! if the change was never made, or is already restored.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::sleep;

use super::cluster::{self, Cluster, Which};
use super::controller;
use super::machines;
use super::ownership::Asked;
use firedrill_target::api;
pub use firedrill_target::restore_kubernetes::{Restore, What};

/// How long to look for changes that a killed runner had requested just before its end.
const UNDERWAY: Duration = Duration::from_secs(2);
/// Pause between these attempts.
const LOOK: Duration = Duration::from_millis(200);

/// Restores all entries concurrently, and returns their results in the same order. `Ok(None)` means that there was
/// nothing to restore. Blocks, for callers without an async runtime.
pub fn revert_all(all: &[&Restore]) -> Vec<Result<Option<String>, String>> {
    if all.is_empty() {
        return vec![];
    }
    let restored = api::block_on(|| in_clusters(all));
    restored.unwrap_or_else(|why| all.iter().map(|_| Err(why.clone())).collect())
}

/// Returns `Ok(None)` if there was nothing to restore.
async fn within(restore: &Restore, cluster: &Cluster) -> Result<Option<String>, String> {
    // The runner itself has received all responses to its requests.
    let own = restore.runner == std::process::id();
    let (began, patience) = (Instant::now(), if own { Duration::ZERO } else { UNDERWAY });
    loop {
        let (changed, told) = match &restore.what {
            What::Machine(name) => {
                let (api, nothing) = (cluster.machines(), Asked::default());
                let changed = machines::set(&api, name, &restore.run, &nothing, |_| ()).await?;
                (changed, format!("gave machine {name} back"))
            }
            What::Replicas { kind, name } => {
                let changed =
                    controller::scale(cluster, *kind, name, &restore.run, None, |_| ()).await?;
                (changed, format!("scaled {name} back"))
            }
        };
        match changed {
            true => return Ok(Some(told)),
            false if began.elapsed() >= patience => return Ok(None),
            false => sleep(LOOK).await,
        }
    }
}

async fn in_clusters(all: &[&Restore]) -> Vec<Result<Option<String>, String>> {
    let mut clusters: BTreeMap<&Which, Result<Cluster, String>> = BTreeMap::new();
    for Restore { cluster, .. } in all {
        if !clusters.contains_key(cluster) {
            let connected = cluster::connect(cluster).await.map_err(|e| e.to_string());
            clusters.insert(cluster, connected);
        }
    }
    let restored = all.iter().map(|restore| async {
        match clusters.get(&restore.cluster) {
            Some(Ok(cluster)) => within(restore, cluster).await,
            Some(Err(why)) => Err(why.clone()),
            None => Ok(None), // unreachable: the loop above connects to each cluster
        }
    });
    join_all(restored).await
}
