//! Scales and restarts the controller that owns the nodes' pods.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::Patch;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::api::cluster::{Cluster, is_missing, is_missing_or_conflict};
use crate::changes::ownership;
use crate::changes::setting::{Lapses, Setting};
use crate::error::{ChangeError, Subject};
use crate::objects::Controller as Object;
use crate::objects::managers;
use firedrill_core::condition::{Controller, Version};
pub use firedrill_platform::restore_kubernetes::Kind;

/// How many times to retry a patch after a conflicting change.
pub(crate) const PATCH_ATTEMPTS: u32 = 5;
/// Pause between checks of a rollout.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The annotation that `kubectl rollout restart` sets in the pod template.
pub(crate) const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The state of a controller.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ControllerStatus {
    /// The requested number of pods.
    pub replicas: i32,
    /// The number of pods with the latest template.
    pub updated: i32,
    /// The number of ready pods.
    pub ready: i32,
    /// Whether the controller has seen the latest change of its specification.
    pub is_observed: bool,
    /// Whether the rollout is complete.
    pub is_complete: bool,
    /// How long a pod must be ready before the next one is replaced.
    pub min_ready: Duration,
    metadata: ObjectMeta,
}

impl ControllerStatus {
    /// Distinguishes the controller from earlier ones with the same name.
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// The number of pods, if a user or an autoscaler has set it after this run.
    pub fn replicas_of_others(&self, run: &str) -> Option<i32> {
        let mark = ownership::Mark::from_annotations(self.metadata.annotations.as_ref(), run);
        (mark.ok()?.replicas?.now != self.replicas).then_some(self.replicas)
    }
}

/// The changes of a controller.
#[derive(Debug, Default)]
pub(crate) struct ControllerChanges {
    replicas: Setting<Option<u32>>,
    /// Its number of replicas may be changed.
    scaled: bool,
    /// Its pods were restarted.
    rolled_out: bool,
    /// The version of its template.
    pub version: Version,
    /// Whether the last request to change that has failed.
    pub is_version_unknown: bool,
    /// The containers of its template before the deploy, and with it.
    pub containers: Option<[Value; 2]>,
}

impl ControllerChanges {
    /// Applies the combined request.
    pub async fn apply(
        &mut self,
        cluster: &Cluster,
        kind: Kind,
        name: &str,
        run: &str,
        requested: &Controller,
        lapses: &Lapses,
    ) -> Result<(), ChangeError> {
        if (requested.replicas.is_some() || self.scaled) && !self.replicas.is(&requested.replicas) {
            self.scaled = true; // a failed request may have had an effect
            let observe = |current: &ControllerStatus| self.observe(Instant::now(), name, current);
            let scaled = scale(cluster, kind, name, run, requested.replicas, observe).await;
            self.replicas.end(lapses);
            scaled?;
            self.scaled = requested.replicas.is_some();
            self.replicas.set(requested.replicas);
        }
        if requested.rollout && !self.rolled_out {
            roll_out(cluster, kind, name).await?;
        }
        self.rolled_out = requested.rollout;
        Ok(())
    }

    /// Whether the controller has a number of replicas that firedrill set, as far as is known.
    pub fn is_scaled(&self) -> bool {
        self.replicas.is_active()
    }

    /// Records whether the controller still had that number at `read_at`.
    pub fn observe(&mut self, read_at: Instant, name: &str, current: &ControllerStatus) {
        self.replicas.observe(read_at, |to| {
            let manager = managers::last_manager(&current.metadata, "replicas");
            let manager = manager.map(|name| format!(" ({name})")).unwrap_or_default();
            let to = (*to)?;
            let current = current.replicas;
            (i64::from(current) != i64::from(to)).then(|| {
                format!("an autoscaler or a user had scaled {name} from {to} to {current} replicas")
                    + &manager
            })
        });
    }
}

/// Reads the state of a controller.
pub(crate) async fn read_status(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
) -> Result<ControllerStatus, kube::Error> {
    let Object { metadata, spec, status } = cluster.controller(kind, name).await?;
    let is_observed = status.observed_generation >= metadata.generation;
    let [all, updated, ready] = [status.replicas, status.updated_replicas, status.ready_replicas]
        .map(Option::unwrap_or_default);
    let [replicas, all, updated, ready] = match kind {
        Kind::DaemonSet => {
            let wanted = status.desired_number_scheduled;
            [wanted, wanted, status.updated_number_scheduled, status.number_ready]
        }
        Kind::StatefulSet | Kind::Deployment => [spec.replicas.unwrap_or(1), all, updated, ready],
    };
    let is_updated = match kind {
        Kind::StatefulSet => status.current_revision == status.update_revision,
        Kind::Deployment | Kind::DaemonSet => updated >= replicas,
    };
    let is_complete = is_observed && is_updated && ready >= replicas && all == replicas;
    let min_ready = Duration::from_secs(spec.min_ready_seconds);
    Ok(ControllerStatus { replicas, updated, ready, is_observed, is_complete, min_ready, metadata })
}

async fn patch(cluster: &Cluster, kind: Kind, name: &str, patch: Value) -> Result<(), kube::Error> {
    cluster
        .controllers(kind)
        .patch(name, &managers::patch_params(), &Patch::Merge(patch))
        .await
        .map(drop)
}

/// Sets the number of pods; `None` restores the original one. Returns whether a change was necessary. Ignores a
/// controller that does not exist when restoring. `observe` gets its state before the change.
pub(crate) async fn scale(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
    run: &str,
    to: Option<u32>,
    mut observe: impl FnMut(&ControllerStatus),
) -> Result<bool, ChangeError> {
    let to = to.map(|to| i32::try_from(to).unwrap_or(i32::MAX));
    for _ in 0..PATCH_ATTEMPTS {
        let current = match read_status(cluster, kind, name).await {
            Ok(current) => current,
            Err(e) if is_missing(&e) && to.is_none() => return Ok(false),
            Err(e) => return Err(ChangeError::Api(subject(name), e.into())),
        };
        observe(&current);
        let change = ownership::controller_patch(&current.metadata, current.replicas, run, to);
        let Some(change) = change.map_err(|e| ChangeError::Mark(subject(name), e))? else {
            return Ok(false);
        };
        match patch(cluster, kind, name, change).await {
            Ok(()) => return Ok(true),
            Err(e) if is_missing_or_conflict(&e) => {}
            Err(e) => return Err(ChangeError::Api(subject(name), e.into())),
        }
    }
    Err(ChangeError::Conflict(subject(name)))
}

/// Sets the number of pods for good, as `kubectl scale` does. Returns the earlier number.
pub(crate) async fn set_replicas(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
    to: i32,
) -> Result<i32, ChangeError> {
    let failed = |error: kube::Error| ChangeError::Api(subject(name), error.into());
    let before = read_status(cluster, kind, name).await.map_err(failed)?.replicas;
    let change = Patch::Merge(json!({"spec": {"replicas": to}}));
    let api = cluster.controllers(kind);
    api.patch_subresource("scale", name, &managers::patch_params(), &change)
        .await
        .map_err(failed)?;
    Ok(before)
}

/// Starts a rolling restart of all pods.
pub(crate) async fn roll_out(cluster: &Cluster, kind: Kind, name: &str) -> Result<(), ChangeError> {
    let annotations = BTreeMap::from([(RESTARTED_AT, timestamp())]);
    let template = json!({"metadata": {"annotations": annotations}});
    let change = json!({"spec": {"template": template}});
    patch(cluster, kind, name, change).await.map_err(|e| ChangeError::Api(subject(name), e.into()))
}

fn subject(name: &str) -> Subject {
    Subject::Controller(name.into())
}

fn timestamp() -> String {
    humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string()
}

/// Waits until the rollout is complete.
pub(crate) async fn wait_for_rollout(
    cluster: &Cluster,
    kind: Kind,
    name: &str,
    time_limit: Duration,
) -> Result<(), ChangeError> {
    let deadline = Instant::now() + time_limit;
    loop {
        let current = read_status(cluster, kind, name).await;
        if current.as_ref().is_ok_and(|current| current.is_complete) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(match current {
                Ok(current) => ChangeError::RolloutTimeout {
                    name: name.into(),
                    timeout: time_limit,
                    updated: current.updated,
                    replicas: current.replicas,
                    ready: current.ready,
                },
                Err(e) => ChangeError::Api(subject(name), e.into()),
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}
