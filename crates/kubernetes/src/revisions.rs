//! Changes the pod template of a controller for a deploy, and restores it from the controller's own history.
//!
//! The controller's mark has the earlier revision and a hash of the new template. So no secret of a template is stored,
//! any process can roll back, and a template that others have changed since is left alone.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::Selector;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster::{Cluster, is_missing, is_missing_or_conflict};
use super::controller::{self, Kind, PATCH_ATTEMPTS, RESTARTED_AT};
use super::discover::list_pods;
use super::error::{ChangeError, Subject};
use super::ownership::{Deployed, Mark};
use super::pod::read_state;
use super::pod_version::DEPLOYED_BY;
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::Release;
use firedrill_target::versions::fingerprint;

/// How often, and with which pause, to ask whether a StatefulSet has seen its rollback.
const OBSERVATIONS: (u32, Duration) = (100, Duration::from_millis(100));

/// The result of a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rollback {
    /// The controller has no version of this run.
    NotNeeded,
    Started,
    /// Others have changed the template since. Has the revision from before the drill.
    Overtaken(i64),
}

/// A controller, for one run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Template<'a> {
    pub cluster: &'a Cluster,
    pub kind: Kind,
    pub name: &'a str,
    pub run: &'a str,
}

/// The label selector of a controller's pods.
pub(super) fn selector(controller: &DynamicObject) -> String {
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

fn change_container(container: &mut Value, release: &Release) {
    // The kubelet would expand `$(NAME)` and shorten `$$`.
    let literal = |text: &String| text.replace("$$", "$$$$").replace("$(", "$$(");
    if let Some(image) = &release.image {
        container["image"] = json!(image);
    }
    if let Some(command) = &release.command {
        (container["command"], container["args"]) =
            (command.iter().map(literal).collect(), json!([]));
    }
    let mut env = container["env"].as_array().cloned().unwrap_or_default();
    for (name, value) in &release.env {
        let entry = json!({"name": name, "value": literal(value)});
        match env.iter_mut().rfind(|old| old["name"] == *name) {
            Some(old) => *old = entry,
            None => env.push(entry),
        }
    }
    container["env"] = env.into();
}

impl Template<'_> {
    fn api(&self) -> Api<DynamicObject> {
        self.cluster.dynamic_api("apps/v1", self.kind.name(), self.kind.plural())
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

    /// Its revisions, each with the containers of its template.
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
                Kind::StatefulSet => (data["revision"].as_i64()?, &data["data"]["spec"]),
                Kind::Deployment => (
                    metadata.annotations?.get("deployment.kubernetes.io/revision")?.parse().ok()?,
                    &data["spec"],
                ),
            };
            Some((number, spec["template"]["spec"]["containers"].clone()))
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
        let params = PatchParams { dry_run: is_dry_run, ..PatchParams::default() };
        match self.api().patch(self.name, &params, &Patch::Merge(patch)).await {
            Err(e) if is_missing_or_conflict(&e) => Ok(None),
            other => other.map(Some).map_err(|e| self.failed(e)),
        }
    }

    /// Starts the rollout of a release for this container. The annotation makes it replace the pods in any case.
    /// Returns the earlier containers, unless it has a release of this run already.
    pub async fn deploy(
        &self,
        container: &str,
        release: &Release,
    ) -> Result<Option<Value>, ChangeError> {
        for _ in 0..PATCH_ATTEMPTS {
            let controller = self.read().await?;
            let (mut mark, version) =
                (self.mark(&controller)?, controller.metadata.resource_version.as_deref());
            if mark.deployed.is_some() {
                return Ok(None);
            }
            let revision = self.earlier_revision(&controller).await?;
            let mut containers = controller.data["spec"]["template"]["spec"]["containers"].clone();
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
                return Ok(Some(controller.data["spec"]["template"]["spec"]["containers"].clone()));
            }
        }
        Err(ChangeError::Conflict(self.subject()))
    }

    /// Starts the rollback, and removes the run's mark of it. `known` has the earlier containers, in case the history
    /// has lost them.
    pub async fn roll_back(&self, known: Option<&Value>) -> Result<Rollback, ChangeError> {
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
            let is_own = template == hash(&controller);
            if is_own {
                let earlier = self
                    .history(&controller)
                    .await?
                    .into_iter()
                    .find(|(number, _)| *number == revision);
                let earlier = earlier.map(|(_, containers)| containers).or(known.cloned());
                let containers =
                    earlier.ok_or_else(|| ChangeError::NoRevision(self.name.into()))?;
                patch["spec"] = template_patch(containers, None);
            }
            match self.patch(patch, false).await? {
                Some(_) if is_own => {
                    return self.remove_stuck_pods(&controller).await.map(|()| Rollback::Started);
                }
                Some(_) => return Ok(Rollback::Overtaken(revision)),
                None => {}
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
            match controller::read_status(self.cluster, self.kind, self.name).await {
                Ok(status) if status.is_observed => break,
                _ => sleep(OBSERVATIONS.1).await,
            }
        }
        let pods = list_pods(self.cluster, &selector(controller), |_| true).await;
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

fn template_patch(containers: Value, run: Option<&str>) -> Value {
    let metadata = json!({"annotations": {DEPLOYED_BY: run}});
    json!({"template": {"metadata": metadata, "spec": {"containers": containers}}})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_replaces_arguments_and_references_in_place() {
        let mut container = json!({"args": ["web"], "env": [{"name": "A", "valueFrom": {}}, {"name": "B", "value": "$(A)"}]});
        let release = json!({"command": ["sh", "-c", "kill $$"], "env": {"A": "$(B)", "C": "1"}});
        change_container(&mut container, &serde_json::from_value(release).unwrap());
        let env = json!([{"name": "A", "value": "$$(B)"}, {"name": "B", "value": "$(A)"}, {"name": "C", "value": "1"}]);
        assert_eq!(
            container,
            json!({"command": ["sh", "-c", "kill $$$$"], "args": [], "env": env})
        );
    }
}
