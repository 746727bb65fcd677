//! Restores Kubernetes nodes, controllers and pods from a journal entry alone, for the watchdog and `firedrill heal`.
//! Succeeds if the change was never made, or is already restored.
//!
//! Each request has a timeout. If the API server is unreachable, the watchdog retries for a quarter of an hour.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use kube::Api;
use kube::api::{Patch, PatchParams};
use tokio::time::sleep;
use tower::BoxError;

use crate::api::cluster::{self, Cluster, Which};
use crate::changes::controller::{self, ControllerStatus};
use crate::changes::cpu_limit;
use crate::changes::images;
use crate::changes::machines;
use crate::changes::ownership::{self, MachineSettings};
use crate::changes::revisions::{Rollback, Template};
use crate::error::{ChangeError, RestoreError, SetupError, Subject};
use firedrill_platform::api;
pub use firedrill_platform::restore_kubernetes::{Restore, What};

/// How long to look for changes that a killed runner had requested just before its end.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new drill waits for the pods of a controller that it has scaled back.
const PODS_TIMEOUT: Duration = Duration::from_secs(300);
/// Pause between two looks for such changes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Restores all entries concurrently, and returns their results in the same order. `Ok(None)` means that there was
/// nothing to restore. Blocks, for callers without an async runtime.
pub fn revert_all(all: &[&Restore]) -> Vec<Result<Option<String>, RestoreError>> {
    if all.is_empty() {
        return vec![];
    }
    let restored = api::block_on(|| restore_all(all));
    restored
        .unwrap_or_else(|e| vec![Err(RestoreError::Runtime(BoxError::from(e).into())); all.len()])
}

/// Returns `Ok(None)` if there was nothing to restore.
async fn restore_one(restore: &Restore, cluster: &Cluster) -> Result<Option<String>, ChangeError> {
    // The runner itself has received all responses to its requests.
    let is_runner = restore.runner == std::process::id();
    let started_at = Instant::now();
    let time_limit = if is_runner { Duration::ZERO } else { IN_FLIGHT_TIMEOUT };
    loop {
        match revert(cluster, &restore.run, &restore.what).await? {
            None if started_at.elapsed() < time_limit => sleep(POLL_INTERVAL).await,
            description => return Ok(description),
        }
    }
}

/// Reverts a change of this run, and describes the result. `Ok(None)`: the object has no such change.
pub(crate) async fn revert(
    cluster: &Cluster,
    run: &str,
    what: &What,
) -> Result<Option<String>, ChangeError> {
    match what {
        What::Machine(name) => {
            let api = cluster.machines();
            let healthy = MachineSettings::default();
            let changed = machines::set(&api, name, run, &healthy, |_| ()).await?;
            Ok(changed.then(|| format!("gave Kubernetes node {name} back")))
        }
        What::LostZones => {
            let opened = machines::open_lost_zones(&cluster.machines(), run).await?;
            if opened.is_empty() {
                return Ok(None);
            }
            Ok(Some(format!("opened the lost zone at {}", opened.join(", "))))
        }
        What::Pod(name) => {
            let changed = images::restore(&cluster.pods(), name, run).await?;
            Ok(changed.then(|| format!("started pod {name} in {} again", cluster.namespace)))
        }
        What::CpuLimit(name) => {
            let changed = cpu_limit::restore(&cluster.pods(), name, run).await?;
            let namespace = &cluster.namespace;
            Ok(changed.then(|| format!("restored the CPU limit of pod {name} in {namespace}")))
        }
        What::Replicas { kind, name } => {
            let mut kept = None;
            let observe = |current: &ControllerStatus| kept = current.replicas_of_others(run);
            let changed = controller::scale(cluster, *kind, name, run, None, observe).await?;
            Ok(changed.then(|| match kept {
                Some(count) => {
                    format!("left {name} at {count} replicas, which the drill did not set")
                }
                None => format!("scaled {name} back"),
            }))
        }
        What::Version { kind, name, .. } => Ok(
            match (Template { cluster: cluster.clone(), kind: *kind, name, run })
                .roll_back(None)
                .await?
            {
                Rollback::NotNeeded => None,
                Rollback::Started => Some(format!("rolled {name} in {} back", cluster.namespace)),
                Rollback::Overtaken(error) => Some(error.to_string()),
            },
        ),
    }
}

/// Removes the run's mark from an object without reverting its change, so that other drills may change it. Blocks.
pub(crate) fn unmark(restore: &Restore) -> Result<(), RestoreError> {
    async fn remove_mark<K>(api: Api<K>, name: &str, run: &str) -> Result<(), kube::Error>
    where
        K: kube::Resource + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
    {
        let found = api.get_opt(name).await?;
        match found.and_then(|object| ownership::unmark_patch(object.meta(), run)) {
            Some(patch) => {
                api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop)
            }
            None => Ok(()),
        }
    }
    let run = &restore.run;
    block_on(restore, async |cluster| {
        let (subject, removed) = match &restore.what {
            What::Machine(name) => {
                (Subject::Machine(name.clone()), remove_mark(cluster.machines(), name, run).await)
            }
            What::Pod(name) => {
                (Subject::Pod(name.clone()), remove_mark(cluster.pods(), name, run).await)
            }
            // `firedrill heal --cluster-of` finds them by their marks.
            What::LostZones => return Ok(()),
            What::CpuLimit(name) => return cpu_limit::unmark(&cluster.pods(), name, run).await,
            What::Replicas { kind, name } | What::Version { kind, name, .. } => (
                Subject::Controller(name.clone()),
                remove_mark(cluster.controllers(*kind), name, run).await,
            ),
        };
        removed.map_err(|error| ChangeError::Api(subject, error.into()))
    })
}

/// Waits until a controller that was scaled or rolled back has all its pods. Blocks.
pub(crate) fn await_pods(restore: &Restore) -> Result<(), RestoreError> {
    let (What::Replicas { kind, name } | What::Version { kind, name, .. }) = &restore.what else {
        return Ok(());
    };
    block_on(restore, async |cluster| {
        controller::wait_for_rollout(cluster, *kind, name, PODS_TIMEOUT).await
    })
}

/// Works in the cluster of an entry.
fn block_on(
    restore: &Restore,
    work: impl AsyncFnOnce(&Cluster) -> Result<(), ChangeError> + Send,
) -> Result<(), RestoreError> {
    let result = api::block_on(|| async {
        let cluster = cluster::connect(&restore.cluster).await;
        Ok(work(&cluster.map_err(|error| RestoreError::Connect(Arc::new(error)))?).await?)
    });
    result.map_err(|error| RestoreError::Runtime(BoxError::from(error).into()))?
}

async fn restore_all(all: &[&Restore]) -> Vec<Result<Option<String>, RestoreError>> {
    let mut clusters: BTreeMap<&Which, Result<Cluster, Arc<SetupError>>> = BTreeMap::new();
    for Restore { cluster, .. } in all {
        if !clusters.contains_key(cluster) {
            let connected = cluster::connect(cluster).await.map_err(Arc::new);
            clusters.insert(cluster, connected);
        }
    }
    let restored = all.iter().map(|restore| async {
        match clusters.get(&restore.cluster) {
            Some(Ok(cluster)) => Ok(restore_one(restore, cluster).await?),
            Some(Err(e)) => Err(RestoreError::Connect(e.clone())),
            None => Ok(None), // unreachable: the loop above connects to each cluster
        }
    });
    join_all(restored).await
}
