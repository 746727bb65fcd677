//! Requests a version from a node's controller, and follows the rollout.
//!
//! Invariant: a pod may end without a fault only while its controller replaces the pods. A crash of the new version is
//! a death.
//!
//! A pod has the new version only if its own specification has the fields of the release. The annotation alone does not
//! show that, because a GitOps tool restores the fields and leaves the annotation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use kube::api::{ListParams, LogParams};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::changes::controller;
use crate::changes::controller::{ControllerChanges, ControllerStatus};
use crate::changes::release_fields::has_release;
use crate::changes::revisions::{Rollback, Template, selector};
use crate::changes::setting::Lapses;
use crate::changes::shared_change::SharedChange;
use crate::cleanup::restore::What;
use crate::discovery::discover::list_pods;
use crate::error::ChangeError;
use crate::faults::image_probe;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::namespace::ControllerId;
use crate::objects::pod::{Container, IMAGE_PULL_FAILURES, PodState, has_ended};
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Condition, Controller, Release, Version};
use firedrill_platform::TargetError;
use firedrill_platform::node_log::NOT_QUOTED;
use firedrill_platform::versions::{RolloutError, RunningVersion, short_digest, without_secrets};
use firedrill_record::inventory::NodeId;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The number of lines from the end of a log that a failure shows.
const LOG_LINES: i64 = 8;

/// The requested changes of each controller that the scenario names.
pub(crate) type Controllers = BTreeMap<ControllerId, SharedChange<Controller, ControllerChanges>>;
/// The last deploy of each controller.
pub(crate) type Deploys = Mutex<BTreeMap<ControllerId, Deploy>>;

/// A release that a controller was given.
#[derive(Debug, Clone)]
pub(crate) struct Deploy {
    release: Release,
    /// The image of the pods before it.
    old_image: String,
    /// Whether the template should have it.
    is_active: bool,
    /// Set if another manager has reverted it.
    reversion: Option<ChangeError>,
}

/// The versions of a drill's controllers.
pub(crate) struct Rollouts<'a> {
    pub context: &'a Context,
    pub controller_changes: &'a Controllers,
    pub deploys: &'a Deploys,
    pub lapses: &'a Lapses,
}

impl Rollouts<'_> {
    fn template<'a>(&'a self, member: &'a Member) -> Option<Template<'a>> {
        let ControllerId { kind, name, .. } = member.origin.controller.as_ref()?;
        let cluster = self.context.cluster_of(member);
        let run = &self.context.options.run;
        Some(Template { cluster, kind: *kind, name, run })
    }

    fn deploy(&self, member: &Member) -> Option<Deploy> {
        self.deploys.lock().get(member.origin.controller.as_ref()?).cloned()
    }

    /// Changes the last deploy of a node's controller, if there is one.
    fn update<T>(&self, member: &Member, change: impl FnOnce(&mut Deploy) -> T) -> Option<T> {
        self.deploys.lock().get_mut(member.origin.controller.as_ref()?).map(change)
    }

    /// Returns an error if another manager has reverted the deploy of a node's controller. Reports that once.
    pub async fn reversion(&self, member: &Member) -> Option<ChangeError> {
        let Deploy { release, reversion, .. } =
            self.deploy(member).filter(|deploy| deploy.is_active)?;
        if reversion.is_some() {
            return reversion;
        }
        let error = self.template(member)?.reversion(&member.origin.container, &release).await?;
        // The drill's own rollback may have begun during the request.
        let is_first = self.update(member, |deploy| {
            deploy.is_active.then(|| deploy.reversion.replace(error.clone()).is_none())
        })??;
        if is_first {
            self.context
                .siblings(member)
                .for_each(|node| node.is_replaced.store(true, Ordering::Release));
            tracing::warn!("{error}");
        }
        Some(error)
    }

    /// The version that was last requested from a node's controller.
    async fn requested_version(&self, member: &Member) -> Version {
        let shared =
            member.origin.controller.as_ref().and_then(|key| self.controller_changes.get(key));
        let Some(shared) = shared else { return Version::default() };
        shared.changes().await.version.clone()
    }

    /// Fails if a controller could not complete a coming rollout and its rollback, or if an image does not exist.
    pub async fn check_versions(
        &self,
        upcoming: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), TargetError> {
        let mut seen = vec![];
        for (id, Condition { version, .. }) in
            upcoming.iter().filter(|(_, c)| !c.version.is_original())
        {
            let member = self.context.member(id)?;
            if seen.contains(&&member.origin.controller) {
                continue;
            }
            let Some(template) = self.template(member) else { continue };
            seen.push(&member.origin.controller);
            let status =
                controller::read_status(&template.cluster, template.kind, template.name).await;
            let status = status.map_err(|e| member.failed(template.failed(e)))?;
            if !status.is_observed || status.updated < status.replicas {
                return Err(member.failed(ChangeError::RolloutInProgress(template.name.into())));
            }
            let pod = member.current.borrow().clone();
            for image in version.releases().filter_map(|release| release.image.as_deref()) {
                if let Some(reason) = image_probe::missing(&template.cluster, &pod, image).await {
                    return Err(member.failed(ChangeError::NoImage { image: image.into(), reason }));
                }
            }
        }
        Ok(())
    }

    /// The journal's entry for a version.
    pub async fn version_change(&self, member: &Member, version: &Version) -> Option<What> {
        if version.is_original() {
            return None;
        }
        let template = self.template(member)?;
        // The mark has the revision, too, so an entry without it still works.
        let revision = async { template.earlier_revision(&template.read().await?).await };
        Some(What::Version {
            kind: template.kind,
            name: template.name.into(),
            revision: revision.await.ok(),
        })
    }

    /// Starts a rollout or a rollback, unless the controller has this version.
    pub async fn request_version(
        &self,
        member: &Member,
        version: &Version,
    ) -> Result<(), ChangeError> {
        let shared =
            member.origin.controller.as_ref().and_then(|key| self.controller_changes.get(key));
        let Some((template, shared)) = self.template(member).zip(shared) else { return Ok(()) };
        let mut changes = shared.changes().await;
        if changes.version == *version && !changes.is_version_unknown {
            return Ok(());
        }
        self.context
            .siblings(member)
            .for_each(|node| node.is_replaced.store(true, Ordering::Release));
        changes.is_version_unknown = true; // a failed request may have had an effect
        if !version.is_original() {
            let release = version.combined();
            let old_image = member.current.borrow().version.image.clone();
            let deploy =
                Deploy { release: release.clone(), old_image, is_active: false, reversion: None };
            self.deploys.lock().extend(member.origin.controller.clone().map(|id| (id, deploy)));
            let containers = template.deploy(&member.origin.container, &release).await?;
            changes.containers = containers.or(changes.containers.take());
            self.update(member, |deploy| deploy.is_active = true);
        } else {
            let reversion = self.reversion(member).await;
            self.update(member, |deploy| deploy.is_active = false);
            match (template.roll_back(changes.containers.as_ref()).await?, reversion) {
                (_, Some(reversion)) => self.lapses.add(reversion.to_string()),
                (Rollback::Overtaken(error), None) => {
                    tracing::warn!("{error}");
                    self.lapses.add(error.to_string());
                }
                (Rollback::NotNeeded | Rollback::Started, None) => {}
            }
        }
        changes.version = version.clone();
        changes.is_version_unknown = false;
        Ok(())
    }

    /// Names the controllers whose pods still run a version of this drill at its end.
    pub fn remaining_versions(&self) -> Vec<String> {
        let has_version = |member: &&Member| {
            let pod = member.current.borrow();
            self.is_deployed(member, &pod) && !pod.terminating
        };
        let all = self
            .context
            .members
            .values()
            .filter(has_version)
            .filter_map(|member| member.origin.controller.as_ref());
        let describe = |ControllerId { namespace, kind, name }: &ControllerId| {
            let resource = kind.plural();
            format!(
                "pods of {name} still run the drill's version; see kubectl --namespace \
                 {namespace} rollout history {resource}/{name}"
            )
        };
        all.into_iter().collect::<BTreeSet<_>>().into_iter().map(describe).collect()
    }

    /// Whether a pod of this node's controller has the drill's release.
    fn is_deployed(&self, member: &Member, PodState { version, .. }: &PodState) -> bool {
        let Some(Deploy { mut release, old_image, .. }) = self.deploy(member) else { return false };
        // An admission webhook may rewrite the image of a pod, for example to that of a mirror.
        release.image.take_if(|image| *image == old_image || version.image != old_image);
        version.deployed_by == self.context.options.run && has_release(&version.fields, &release)
    }

    /// Waits until all pods of a node's controller have the requested version and are ready.
    pub async fn await_rollout(&self, member: &Member) -> Result<(), RolloutError> {
        let Some(template) = self.template(member) else { return Ok(()) };
        let failed = |error| RolloutError::Other(member.failed(error));
        let is_new = !self.requested_version(member).await.is_original();
        let has_version =
            |pod: &PodState| pod.uid.is_empty() || self.is_deployed(member, pod) == is_new;
        let labels = selector(&template.read().await.map_err(failed)?);
        let mut last_pods: Vec<(String, bool)> = vec![];
        let mut progressed_at = Instant::now();
        let mut waiting_since = BTreeMap::new();
        loop {
            sleep(POLL_INTERVAL).await;
            if let Some(reversion) = self.reversion(member).await {
                return Err(failed(reversion));
            }
            let rollout = self.read_rollout(&template, &labels).await;
            let limit = self.context.options.ready_timeout + self.context.pod_termination_timeout();
            let (status, pods) = match rollout {
                Ok(rollout) => rollout,
                Err(e) if progressed_at.elapsed() >= limit => {
                    return Err(failed(template.failed(e)));
                }
                Err(_) => continue,
            };
            if status.is_complete
                && pods.iter().all(has_version)
                && self.context.siblings(member).all(|node| has_version(&node.current.borrow()))
            {
                self.end_replacement(member);
                return Ok(());
            }

            // Each pod that starts has its own time limit.
            let starting: Vec<_> = pods
                .iter()
                .filter(|pod| has_version(pod) && !pod.ready && !pod.terminating)
                .collect();
            for pod in &starting {
                // The time of a download does not count, so the wait begins again after it.
                let is_downloading = pod.version.digest.is_empty();
                let since = *waiting_since
                    .entry((pod.uid.clone(), is_downloading))
                    .or_insert_with(Instant::now);
                if since.elapsed() >= self.context.options.ready_timeout {
                    self.explain(member, pod, since.elapsed()).await?;
                }
            }

            // The rollout makes progress while pods start, appear or end.
            let current_pods: Vec<_> =
                pods.iter().map(|pod| (pod.uid.clone(), pod.terminating)).collect();
            if current_pods != last_pods || !starting.is_empty() {
                last_pods = current_pods;
                progressed_at = Instant::now();
            } else if progressed_at.elapsed() >= limit + status.min_ready {
                let message = describe_timeout(&template, &status, limit).await;
                return Err(RolloutError::Other(member.failed(message)));
            }
        }
    }

    /// Reads the status of a controller, and its pods that have not ended.
    async fn read_rollout(
        &self,
        template: &Template<'_>,
        labels: &str,
    ) -> Result<(ControllerStatus, Vec<PodState>), kube::Error> {
        let status = controller::read_status(&template.cluster, template.kind, template.name).await;
        let pods = list_pods(&template.cluster, labels, |pod| !has_ended(pod)).await;
        let status = status?;
        let states = pods?.iter().map(|pod| self.context.options.pods.state(pod)).collect();
        Ok((status, states))
    }

    /// Records that a node's controller no longer replaces its pods.
    fn end_replacement(&self, member: &Member) {
        // The controller has all its pods, so a node without one was scaled down.
        for node in self.context.siblings(member) {
            let pod = node.current.borrow();
            node.is_replaced.store(pod.uid.is_empty() || pod.terminating, Ordering::Release);
        }
    }

    /// Says why a new pod is not ready after this time. `Ok`: it still downloads its image.
    async fn explain(
        &self,
        member: &Member,
        pod: &PodState,
        waited: Duration,
    ) -> Result<(), RolloutError> {
        let mut reason = pod.container.reason.to_string();
        let is_created = !pod.version.digest.is_empty();
        let is_starting = !is_created
            && ["ContainerCreating", "PodInitializing"].iter().any(|word| reason.contains(word));
        if is_starting {
            reason =
                self.last_warning(pod).await.map_or(reason, |warning| format!("waits: {warning}"));
        }
        let is_unexplained = is_starting && reason == pod.container.reason.to_string();
        if is_unexplained && waited < image_probe::PULL_TIMEOUT {
            return Ok(());
        }
        if is_unexplained || IMAGE_PULL_FAILURES.iter().any(|failure| reason.contains(failure)) {
            return Err(RolloutError::Other(
                member.failed(ChangeError::NoImage { image: pod.version.image.clone(), reason }),
            ));
        }
        let node = self.context.siblings(member).find(|node| node.current.borrow().uid == pod.uid);
        let node = node.map_or_else(|| NodeId::new(pod.pod.clone()), |node| node.id.clone());
        Err(RolloutError::NotReady(node, self.describe_failure(pod, &reason).await))
    }

    async fn last_warning(&self, pod: &PodState) -> Option<String> {
        let params =
            ListParams::default().fields(&format!("involvedObject.uid={},type=Warning", pod.uid));
        let events = self.context.cluster.at(&pod.namespace).events();
        events.list(&params).await.ok()?.items.pop()?.message
    }

    /// The state of a pod's container, and the end of its log.
    pub async fn describe_failure(&self, pod: &PodState, reason: &str) -> String {
        let container = match &pod.restarted {
            Some(restarted) if pod.container.restarts == 0 => restarted,
            _ => &pod.container,
        };
        let name = &container.name;
        let log = if self.context.options.quotes_logs {
            self.log_end(pod, container).await
        } else {
            NOT_QUOTED.into()
        };
        let Container { running, restarts, last_exit, .. } = container;
        let reason = match last_exit {
            Some(exit) => format!("was started {} times, and {exit}", restarts + 1),
            None if *running => "runs, but fails its readiness probe".into(),
            None => reason.into(),
        };
        let announcement = if log.is_empty() { "" } else { "; the end of its log:" };
        format!("its container {name} {}{announcement}{log}", reason.replace('\n', " "))
    }

    /// The last lines of a container's log, each after a line break.
    async fn log_end(&self, pod: &PodState, container: &Container) -> String {
        let previous = container.running && container.restarts > 0;
        let params = LogParams {
            container: Some(container.name.clone()),
            tail_lines: Some(LOG_LINES),
            previous,
            ..LogParams::default()
        };
        let cluster = self.context.cluster.at(&pod.namespace);
        let log = cluster.pods().logs(&pod.pod, &params).await.unwrap_or_default();
        let same = list_pods(&cluster, &self.context.label_selector, |other| {
            other.metadata.uid.as_ref() == Some(&pod.uid)
        })
        .await;
        let specs =
            same.iter().flatten().flat_map(|pod| &pod.spec).flat_map(|spec| &spec.containers);
        let variables = specs.flat_map(|spec| spec.env.as_array()).flatten();
        let variables =
            variables.filter_map(|entry| entry["name"].as_str().zip(entry["value"].as_str()));
        without_secrets(log.lines().map(|line| format!("\n  {line}")).collect(), variables)
    }

    pub async fn version(&self, member: &Member) -> Option<RunningVersion> {
        let pod =
            Some(member.current.borrow().clone()).filter(|pod| pod.ready && !pod.terminating)?;
        let is_deployed = self.is_deployed(member, &pod);
        let release =
            if is_deployed { self.requested_version(member).await } else { Version::default() };
        let fingerprint = format!("{} {}", short_digest(&pod.version.digest), pod.version.settings);
        Some(RunningVersion {
            name: release.combined().label(&pod.version.image),
            fingerprint,
            is_deployed,
        })
    }

    /// Reads the image of a node, in a drill with deploys.
    pub async fn prove_version(&self, member: &Member) -> Option<Measurement> {
        let version = self.requested_version(member).await;
        let pod = member.current.borrow().clone();
        let has_deploys = self.context.options.upcoming.iter().any(|c| !c.version.is_original());
        if !has_deploys
            || member.is_replaced.load(Ordering::Acquire)
            || pod.version.digest.is_empty()
        {
            return None;
        }
        let image = &pod.version.image;
        let digest = short_digest(&pod.version.digest);
        let text = format!(
            "pod {} runs {}",
            pod.pod,
            version.combined().label(&format!("{image} ({digest})"))
        );
        if self.is_deployed(member, &pod) == version.is_original() {
            Some(refuted(format!("pod {} does not have the requested version", pod.pod)))
        } else {
            Some(confirmed(text))
        }
    }
}

/// Says how far a rollout got that made no progress within `timeout`, and why, if its controller reports a reason.
async fn describe_timeout(
    template: &Template<'_>,
    status: &ControllerStatus,
    timeout: Duration,
) -> String {
    let ControllerStatus { updated, replicas, ready, .. } = *status;
    let name = template.name.into();
    let error = ChangeError::RolloutTimeout { name, timeout, updated, replicas, ready };
    match template.obstacle().await {
        Some(obstacle) => format!("{error}; {obstacle}"),
        None => error.to_string(),
    }
}
