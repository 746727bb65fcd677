//! Changes the pod template of a controller for a deploy, and restores it from the controller's own history.
//!
//! The controller's mark has the earlier revision and a hash of the new template. So no secret of a template is stored,
//! any process can roll back, and can tell whether others have changed the template since. It then removes only the
//! fields of the deploy, which it finds by comparing two revisions.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::Selector;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::api::cluster::{Cluster, is_missing, is_missing_or_conflict};
use crate::changes::controller::{self, Kind, PATCH_ATTEMPTS, RESTARTED_AT};
use crate::changes::ownership::{Deployed, Mark};
use crate::changes::release_fields::{change_container, has_release, without_release};
use crate::discovery::discover::list_pods;
use crate::error::{ChangeError, Subject};
use crate::objects::managers;
use crate::objects::pod::read_state;
use crate::objects::pod_version::DEPLOYED_BY;
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::Release;
use firedrill_platform::versions::fingerprint;

/// How often, and with which pause, to ask whether a StatefulSet has seen its rollback.
const OBSERVATIONS: (u32, Duration) = (100, Duration::from_millis(100));

/// The result of a rollback.
#[derive(Debug)]
pub(crate) enum Rollback {
    /// The controller has no version of this run.
    NotNeeded,
    Started,
    /// Others have changed the template since. Says what firedrill has done then.
    Overtaken(ChangeError),
}

/// A controller, for one run.
#[derive(Debug)]
pub(crate) struct Template<'a> {
    pub cluster: Cluster,
    pub kind: Kind,
    pub name: &'a str,
    pub run: &'a str,
}

/// The label selector of a controller's pods.
pub(crate) fn selector(controller: &DynamicObject) -> String {
    let labels =
        serde_json::from_value::<LabelSelector>(controller.data["spec"]["selector"].clone());
    Selector::try_from(labels.unwrap_or_default()).unwrap_or_default().to_string()
}

/// A restart does not change the version.
fn hash(controller: &DynamicObject) -> String {
    let mut template = controller.data["spec"]["template"].clone();
    template["metadata"]["annotations"][RESTARTED_AT] = Value::Null;
    template.sort_all_objects();
    fingerprint(template.to_string().as_bytes())
}

impl Template<'_> {
    fn api(&self) -> Api<DynamicObject> {
        self.cluster.controllers(self.kind)
    }

    fn subject(&self) -> Subject {
        Subject::Controller(self.name.into())
    }

    pub fn failed(&self, error: kube::Error) -> ChangeError {
        ChangeError::Api(self.subject(), error.into())
    }

    pub async fn read(&self) -> Result<DynamicObject, ChangeError> {
        self.api().get(self.name).await.map_err(|e| self.failed(e))
    }

    fn mark(&self, controller: &DynamicObject) -> Result<Mark, ChangeError> {
        let mark = Mark::from_annotations(controller.metadata.annotations.as_ref(), self.run);
        mark.map_err(|e| ChangeError::Mark(self.subject(), e))
    }

    /// Its revisions, each with its template.
    async fn history(&self, controller: &DynamicObject) -> Result<Vec<(i64, Value)>, ChangeError> {
        let (kind, resource) = self.kind.history();
        let params = ListParams::default().labels(&selector(controller));
        let all = self.cluster.dynamic_api("apps/v1", kind, resource).list(&params).await;
        let revision = |DynamicObject { metadata, data, .. }| {
            metadata
                .owner_references?
                .iter()
                .find(|owner| Some(&owner.uid) == controller.metadata.uid.as_ref())?;
            let (number, spec) = match self.kind {
                Kind::StatefulSet | Kind::DaemonSet => {
                    (data["revision"].as_i64()?, &data["data"]["spec"])
                }
                Kind::Deployment => (
                    metadata.annotations?.get("deployment.kubernetes.io/revision")?.parse().ok()?,
                    &data["spec"],
                ),
            };
            Some((number, spec["template"].clone()))
        };
        Ok(all.map_err(|e| self.failed(e))?.into_iter().filter_map(revision).collect())
    }

    /// Why the controller creates no pods, if it says so.
    pub async fn obstacle(&self) -> Option<String> {
        let data = self.read().await.ok()?.data;
        let mut conditions = data["status"]["conditions"].as_array()?.iter();
        let found = conditions
            .find(|one| one["type"] == "ReplicaFailure" || one["reason"] == "DeploymentPaused");
        found?["message"].as_str().map(String::from)
    }

    /// The revision to which a rollback returns.
    pub async fn earlier_revision(&self, controller: &DynamicObject) -> Result<i64, ChangeError> {
        if let Some(deployed) = self.mark(controller)?.deployed {
            return Ok(deployed.revision);
        }
        let latest = self.history(controller).await?.into_iter().map(|(number, _)| number).max();
        latest.ok_or_else(|| ChangeError::NoRevision(self.name.into()))
    }

    /// `None`: the controller was changed after it was read.
    async fn patch(
        &self,
        patch: Value,
        is_dry_run: bool,
    ) -> Result<Option<DynamicObject>, ChangeError> {
        let params = PatchParams { dry_run: is_dry_run, ..managers::patch_params() };
        match self.api().patch(self.name, &params, &Patch::Merge(patch)).await {
            Err(e) if is_missing_or_conflict(&e) => Ok(None),
            other => other.map(Some).map_err(|e| self.failed(e)),
        }
    }

    /// Starts the rollout of a release for this container. The annotation makes it replace the pods in any case.
    /// Returns the containers before and with it, unless it has a release of this run already.
    pub async fn deploy(
        &self,
        container: &str,
        release: &Release,
    ) -> Result<Option<[Value; 2]>, ChangeError> {
        for _ in 0..PATCH_ATTEMPTS {
            let controller = self.read().await?;
            let mut mark = self.mark(&controller)?;
            let version = controller.metadata.resource_version.as_deref();
            if mark.deployed.is_some() {
                return Ok(None);
            }
            let revision = self.earlier_revision(&controller).await?;
            let mut containers = containers(&controller.data["spec"]["template"]);
            let own =
                containers.as_array_mut().into_iter().flatten().filter(|c| c["name"] == container);
            own.for_each(|container| change_container(container, release));
            let spec = template_patch(containers, Some(self.run));
            // The server adds defaults to the template.
            let Some(result) = self.patch(json!({"spec": spec}), true).await? else { continue };
            mark.deployed = Some(Deployed { revision, template: hash(&result) });
            if self
                .patch(json!({"metadata": mark.metadata(version), "spec": spec}), false)
                .await?
                .is_some()
            {
                return Ok(Some(
                    [controller, result].map(|one| self::containers(&one.data["spec"]["template"])),
                ));
            }
        }
        Err(ChangeError::Conflict(self.subject()))
    }

    /// Names the manager that has reverted the deploy of a release for this container, if the template does not have it
    /// any more.
    pub async fn reversion(&self, container: &str, release: &Release) -> Option<ChangeError> {
        let controller = self.read().await.ok()?;
        let template = &controller.data["spec"]["template"];
        let own =
            template["spec"]["containers"].as_array()?.iter().find(|one| one["name"] == container);
        let is_kept =
            self.is_annotated(template) && own.is_some_and(|own| has_release(own, release));
        (!is_kept).then(|| ChangeError::Reverted {
            name: self.name.into(),
            manager: manager(&controller),
        })
    }

    fn is_annotated(&self, template: &Value) -> bool {
        template["metadata"]["annotations"][DEPLOYED_BY] == self.run
    }

    /// Starts the rollback, and removes the run's mark of it. `known` has the containers before the deploy and with it,
    /// in case the history has lost them.
    pub async fn roll_back(&self, known: Option<&[Value; 2]>) -> Result<Rollback, ChangeError> {
        for _ in 0..PATCH_ATTEMPTS {
            let found = self.api().get_opt(self.name).await.map_err(|e| self.failed(e))?;
            let marked =
                found.and_then(|controller| Some((self.mark(&controller).ok()?, controller)));
            let Some((mut mark, controller)) = marked else { return Ok(Rollback::NotNeeded) };
            let Some(Deployed { revision, template }) = mark.deployed.take() else {
                // `kubectl rollout undo` replaces the annotations, and leaves the label.
                let label = controller.metadata.labels.as_ref().and_then(|all| all.get(RUN_LABEL));
                if mark.replicas.is_none() && label.is_some_and(|label| self.run.ends_with(label)) {
                    let version = controller.metadata.resource_version.as_deref();
                    self.patch(json!({"metadata": mark.metadata(version)}), false).await?;
                }
                return Ok(Rollback::NotNeeded);
            };
            let mut patch =
                json!({"metadata": mark.metadata(controller.metadata.resource_version.as_deref())});
            let history = self.history(&controller).await?;
            let name = self.name.to_string();
            let before = history
                .iter()
                .find(|(number, _)| *number == revision)
                .map(|(_, one)| containers(one));
            let deployed = history
                .iter()
                .filter(|(_, one)| self.is_annotated(one))
                .min_by_key(|(number, _)| number);
            let both = before
                .clone()
                .zip(deployed.map(|(_, one)| containers(one)))
                .map(<[Value; 2]>::from);
            let current = containers(&controller.data["spec"]["template"]);
            let (restored, result) = match known.cloned().or(both) {
                both if template == hash(&controller) => {
                    let before = before.or(both.map(|[before, _]| before));
                    (before.ok_or(ChangeError::NoRevision(name))?, Rollback::Started)
                }
                Some(both) => {
                    let changed = ChangeError::Changed { name, manager: manager(&controller) };
                    (without_release(current, &both), Rollback::Overtaken(changed))
                }
                None => (current, Rollback::Overtaken(ChangeError::Overtaken { name, revision })),
            };
            patch["spec"] = template_patch(restored, None);
            if self.patch(patch, false).await?.is_some() {
                return self.remove_stuck_pods(&controller).await.map(|()| result);
            }
        }
        Err(ChangeError::Conflict(self.subject()))
    }

    /// A StatefulSet does not replace a pod that is not ready, even after a rollback ("Forced rollback" in its manual).
    async fn remove_stuck_pods(&self, controller: &DynamicObject) -> Result<(), ChangeError> {
        if self.kind != Kind::StatefulSet {
            return Ok(());
        }
        for _ in 0..OBSERVATIONS.0 {
            match controller::read_status(&self.cluster, self.kind, self.name).await {
                Ok(status) if status.is_observed => break,
                _ => sleep(OBSERVATIONS.1).await,
            }
        }
        let pods = list_pods(&self.cluster, &selector(controller), |_| true).await;
        for pod in pods.map_err(|e| self.failed(e))?.iter().map(|pod| read_state(pod, None)) {
            if pod.version.deployed_by == self.run && !pod.ready && !pod.terminating {
                match self.cluster.pods().delete(&pod.pod, &DeleteParams::default()).await {
                    Err(e) if !is_missing(&e) => return Err(self.failed(e)),
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

fn containers(template: &Value) -> Value {
    template["spec"]["containers"].clone()
}

/// The manager that has last changed the template of a controller.
fn manager(controller: &DynamicObject) -> String {
    managers::last_manager(&controller.metadata, "template")
        .unwrap_or_else(|| "another manager".into())
}

fn template_patch(containers: Value, run: Option<&str>) -> Value {
    let metadata = json!({"annotations": {DEPLOYED_BY: run}});
    json!({"template": {"metadata": metadata, "spec": {"containers": containers}}})
}
