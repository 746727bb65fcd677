//! The stop switch and the entries of running drills, as annotations of two Leases. So a role can name both objects,
//! and a drill can read the switch without being able to clear it.

use std::collections::BTreeMap;

use kube::Api;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::api::cluster::{self, Cluster, Which, is_forbidden, is_missing, is_missing_or_conflict};
use crate::error::ApiError;
use crate::permissions::{DRILLS_LEASE, HALT_LEASE};
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::state_store::{Fenced, Scope, StateStore, StoreError, Stored};

const HALT_ANNOTATION: &str = "firedrill.halt";
/// Is followed by an ID.
const DRILL_ANNOTATION: &str = "firedrill.drill-";

#[derive(Debug)]
pub(crate) struct NamespaceStore {
    which: Which,
    cluster: OnceCell<Cluster>,
}

fn store_error(error: kube::Error) -> StoreError {
    let variant = if is_forbidden(&error) { StoreError::Forbidden } else { StoreError::Failed };
    variant(ApiError::from(error).to_string())
}

impl NamespaceStore {
    pub fn new(which: Which) -> NamespaceStore {
        NamespaceStore { which, cluster: OnceCell::new() }
    }

    async fn cluster(&self) -> Result<&Cluster, StoreError> {
        let cluster = self.cluster.get_or_try_init(|| cluster::connect(&self.which)).await;
        cluster.map_err(|error| StoreError::Failed(error.to_string()))
    }

    async fn leases(&self) -> Result<Api<DynamicObject>, StoreError> {
        Ok(self.cluster().await?.leases())
    }

    async fn annotations(&self, lease: &str) -> Result<BTreeMap<String, String>, StoreError> {
        let found = self.leases().await?.get_opt(lease).await.map_err(store_error)?;
        Ok(found.and_then(|lease| lease.metadata.annotations).unwrap_or_default())
    }

    /// Sets or removes an annotation. The Lease exists only while it has one of firedrill's.
    async fn set(&self, lease: &str, key: &str, text: Option<&str>) -> Result<(), StoreError> {
        let api = self.leases().await?;
        let metadata = json!({"name": lease, "annotations": {key: text}});
        let object =
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata});
        if text.is_some() {
            // Unlike a POST, this creates the object with a permission that names it.
            let params = PatchParams::apply(key).force();
            return api
                .patch(lease, &params, &Patch::Apply(object))
                .await
                .map(drop)
                .map_err(store_error);
        }
        let rest = match api.patch(lease, &PatchParams::default(), &Patch::Merge(object)).await {
            Err(error) if is_missing(&error) => return Ok(()),
            patched => patched.map_err(store_error)?.metadata,
        };
        if rest.annotations.iter().flatten().any(|(key, _)| key.starts_with("firedrill.")) {
            return Ok(());
        }
        let preconditions =
            Some(Preconditions { resource_version: rest.resource_version, uid: None });
        match api.delete(lease, &DeleteParams { preconditions, ..DeleteParams::default() }).await {
            Err(error) if !is_missing_or_conflict(&error) => Err(store_error(error)),
            _ => Ok(()),
        }
    }

    /// Deleting a Job sends SIGTERM to its drill, which then heals.
    async fn end_jobs(&self, hosts: &[String]) -> Result<Vec<String>, StoreError> {
        let cluster = self.cluster().await?;
        let pods = cluster
            .dynamic_api("v1", "Pod", "pods")
            .list(&ListParams::default().labels(RUN_LABEL))
            .await;
        let mut ended = vec![];
        for DynamicObject { metadata, data, .. } in pods.map_err(store_error)? {
            let command = data["spec"]["containers"][0]["command"].as_array();
            let is_drill = command.is_some_and(|command| command.contains(&Value::from("run")));
            let is_active = matches!(data["status"]["phase"].as_str(), Some("Pending" | "Running"));
            let is_known = metadata.name.as_ref().is_some_and(|pod| hosts.contains(pod));
            if !is_drill || !is_active || is_known {
                continue;
            }
            let job =
                metadata.owner_references.into_iter().flatten().find(|owner| owner.kind == "Job");
            let Some(job) = job else { continue };
            match cluster.jobs().delete(&job.name, &DeleteParams::background()).await {
                Err(error) if !is_missing(&error) => return Err(store_error(error)),
                _ => ended.push(format!("job {}", job.name)),
            }
        }
        Ok(ended)
    }
}

impl StateStore for NamespaceStore {
    fn halt(&self) -> Stored<'_, Option<String>> {
        Box::pin(async { Ok(self.annotations(HALT_LEASE).await?.remove(HALT_ANNOTATION)) })
    }

    fn set_halt<'a>(&'a self, text: Option<&'a str>) -> Stored<'a, ()> {
        Box::pin(self.set(HALT_LEASE, HALT_ANNOTATION, text))
    }

    fn pinned(&self) -> Scope {
        Scope::Namespace(cluster::pinned(&self.which))
    }

    fn check_exists(&self) -> Stored<'_, ()> {
        Box::pin(async {
            match self.cluster().await?.namespaces().get(&self.which.namespace).await {
                Err(error) if is_missing(&error) => Err(store_error(error)),
                _ => Ok(()), // an account that may not look has no role in a mistyped namespace
            }
        })
    }

    fn is_down<'a>(&'a self, fenced: &'a Fenced) -> Stored<'a, bool> {
        Box::pin(async move {
            let Fenced::Controller { kind, name, .. } = fenced else { return Ok(false) };
            match self.cluster().await?.controller(*kind, name).await {
                Ok(found) => Ok(found.spec.replicas == Some(0)),
                Err(error) if is_missing(&error) => Ok(false),
                Err(error) => Err(store_error(error)),
            }
        })
    }

    fn entries(&self) -> Stored<'_, Vec<(String, String)>> {
        let entry =
            |(key, text): (String, _)| Some((key.strip_prefix(DRILL_ANNOTATION)?.into(), text));
        Box::pin(async move {
            Ok(self.annotations(DRILLS_LEASE).await?.into_iter().filter_map(entry).collect())
        })
    }

    fn set_entry<'a>(&'a self, id: &'a str, text: Option<&'a str>) -> Stored<'a, ()> {
        Box::pin(
            async move { self.set(DRILLS_LEASE, &format!("{DRILL_ANNOTATION}{id}"), text).await },
        )
    }

    fn end_other_drills<'a>(&'a self, hosts: &'a [String]) -> Stored<'a, Vec<String>> {
        Box::pin(self.end_jobs(hosts))
    }
}
