//! Scales and restarts the StatefulSet or Deployment that owns the nodes' pods.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, is_absent, is_missing, words};
use super::objects::{Deployment, StatefulSet};
use super::ownership;
use super::setting::{Lapses, Setting};
use firedrill_core::condition::Controller;
pub use firedrill_target::restore_kubernetes::Kind;

/// How many times to retry a patch after a conflicting change.
pub(super) const TRIES: u32 = 5;
/// Pause between checks of a rollout.
const LOOK: Duration = Duration::from_millis(500);
/// The annotation that `kubectl rollout restart` sets in the pod template.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

/// The state of a controller.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Standing {
    /// The requested number of pods.
    pub replicas: i32,
    /// The number of pods with the latest template.
    pub updated: i32,
    /// The number of ready pods.
    pub ready: i32,
    /// Whether the controller has seen the latest change of its specification.
    pub seen: bool,
    /// Whether the rollout is complete.
    pub done: bool,
    metadata: ObjectMeta,
}

impl Standing {
    /// Distinguishes the controller from earlier ones with the same name.
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }
}

/// The changes of a controller.
#[derive(Debug, Default)]
pub(super) struct Steered {
    replicas: Setting<Option<u32>>,
    /// Its number of replicas may be changed.
    scaled: bool,
    /// Its pods were restarted.
    rolled_out: bool,
}

impl Steered {
    /// Applies the combined request.
    pub async fn make(
        &mut self,
        cluster: &Cluster,
        kind: Kind,
        name: &str,
        run: &str,
        asked: &Controller,
        lapses: &Lapses,
    ) -> Result<(), String> {
        if (asked.replicas.is_some() || self.scaled) && !self.replicas.is(&asked.replicas) {
            self.scaled = true; // a failed request may have had an effect
            let observe = |now: &Standing| self.observe(Instant::now(), name, now);
            let scaled = scale(cluster, kind, name, run, asked.replicas, observe).await;
            self.replicas.end(lapses);
            scaled?;
            self.scaled = asked.replicas.is_some();
            self.replicas.set(asked.replicas);
        }
        if asked.rollout && !self.rolled_out {
            roll_out(cluster, kind, name).await?;
        }
        self.rolled_out = asked.rollout;
        Ok(())
    }

    /// Whether the controller has a number of replicas that firedrill set, as far as is known.
    pub fn is_scaled(&self) -> bool {
        self.replicas.is_active()
    }

    /// Records whether the controller still had that number at `read_at`.
    pub fn observe(&mut self, read_at: Instant, name: &str, now: &Standing) {
        self.replicas.observe(read_at, |to| {
            let (to, now) = ((*to)?, now.replicas);
            (i64::from(now) != i64::from(to)).then(|| {
                format!("an autoscaler or a user had scaled {name} from {to} to {now} replicas")
            })
        });
    }
}

/// Reads the state of a controller.
pub(super) async fn standing(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
) -> Result<Standing, kube::Error> {
    Ok(match kind {
        Kind::StatefulSet => of_set(cluster.stateful_sets().get(name).await?),
        Kind::Deployment => of_deployment(cluster.deployments().get(name).await?),
    })
}

fn of_set(set: StatefulSet) -> Standing {
    let status = set.status.unwrap_or_default();
    let replicas = set.spec.and_then(|spec| spec.replicas).unwrap_or(1);
    let seen = status.observed_generation >= set.metadata.generation;
    let (updated, ready) =
        (status.updated_replicas.unwrap_or_default(), status.ready_replicas.unwrap_or_default());
    let one_kind = status.current_revision == status.update_revision;
    let done = seen && one_kind && ready >= replicas && status.replicas == Some(replicas);
    Standing { replicas, updated, ready, seen, done, metadata: set.metadata }
}

fn of_deployment(own: Deployment) -> Standing {
    let status = own.status.unwrap_or_default();
    let replicas = own.spec.and_then(|spec| spec.replicas).unwrap_or(1);
    let seen = status.observed_generation >= own.metadata.generation;
    let count = |n: Option<i32>| n.unwrap_or_default();
    let (updated, ready) = (count(status.updated_replicas), count(status.ready_replicas));
    let all = count(status.replicas);
    let done = seen && updated >= replicas && ready >= replicas && all == replicas;
    Standing { replicas, updated, ready, seen, done, metadata: own.metadata }
}

async fn patch(cluster: &Cluster, kind: Kind, name: &str, patch: Value) -> Result<(), kube::Error> {
    let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
    async fn put<K>(
        api: Api<K>,
        name: &str,
        params: &PatchParams,
        patch: &Patch<Value>,
    ) -> Result<(), kube::Error>
    where
        K: Clone + std::fmt::Debug + serde::de::DeserializeOwned,
    {
        api.patch(name, params, patch).await.map(drop)
    }
    match kind {
        Kind::StatefulSet => put(cluster.stateful_sets(), name, &params, &patch).await,
        Kind::Deployment => put(cluster.deployments(), name, &params, &patch).await,
    }
}

/// Sets the number of pods; `None` restores the original one. Returns whether a change was necessary. Ignores a
/// controller that does not exist when restoring. `observe` gets its state before the change.
pub(super) async fn scale(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
    run: &str,
    to: Option<u32>,
    mut observe: impl FnMut(&Standing),
) -> Result<bool, String> {
    let to = to.map(|to| i32::try_from(to).unwrap_or(i32::MAX));
    for _ in 0..TRIES {
        let now = match standing(cluster, kind, name).await {
            Ok(now) => now,
            Err(e) if is_missing(&e) && to.is_none() => return Ok(false),
            Err(e) => return Err(format!("{name}: {}", words(&e))),
        };
        observe(&now);
        let change = ownership::of_controller(&now.metadata, now.replicas, run, to);
        let Some(change) = change.map_err(|why| format!("{name}: {why}"))? else {
            return Ok(false);
        };
        match patch(cluster, kind, name, change).await {
            Ok(()) => return Ok(true),
            Err(e) if is_absent(&e) => {}
            Err(e) => return Err(format!("{name}: {}", words(&e))),
        }
    }
    Err(format!("{name} is changed by somebody else all the time"))
}

/// Starts a rolling restart of all pods.
pub(super) async fn roll_out(cluster: &Cluster, kind: Kind, name: &str) -> Result<(), String> {
    let annotations = BTreeMap::from([(RESTARTED, humantime_now())]);
    let template = json!({"metadata": {"annotations": annotations}});
    let change = json!({"spec": {"template": template}});
    patch(cluster, kind, name, change).await.map_err(|e| format!("{name}: {}", words(&e)))
}

fn humantime_now() -> String {
    humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string()
}

/// Waits until the rollout is complete.
pub(super) async fn rolled_out(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
    patience: Duration,
) -> Result<(), String> {
    let deadline = Instant::now() + patience;
    loop {
        let now = standing(cluster, kind, name).await;
        if now.as_ref().is_ok_and(|now| now.done) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(match now {
                Ok(now) => format!(
                    "{name}: the rollout is not over within {patience:?}: {} of {} are new, {} \
                     are ready",
                    now.updated, now.replicas, now.ready
                ),
                Err(e) => format!("{name}: {}", words(&e)),
            });
        }
        sleep(LOOK).await;
    }
}
