//! Reads what a controller and its HorizontalPodAutoscaler say about the number of pods.

use std::collections::{BTreeMap, BTreeSet};

use kube::api::ListParams;
use serde_json::Value;

use crate::api::cluster::{Cluster, is_forbidden};
use crate::objects::Workload;
use crate::objects::namespace::ControllerId;
use crate::permissions::Permission;
use firedrill_record::history::scaling::Obstacle;

fn plural((kind, _): &Workload) -> Option<&'static str> {
    match kind.as_str() {
        "Deployment" => Some("deployments"),
        "StatefulSet" => Some("statefulsets"),
        _ => None,
    }
}

/// The permissions for explaining the sizes of these controllers.
pub(crate) fn permissions<'a>(workloads: impl Iterator<Item = &'a Workload>) -> Vec<Permission> {
    let purpose = "for `scaling`, to say when the autoscaler decided, and why it stopped";
    let advised = |verb, group, resource, names| Permission {
        optional: true,
        advised: true,
        names,
        ..Permission::new(verb, group, resource, purpose)
    };
    let controllers =
        workloads.filter_map(|w| Some(advised("get", "apps", plural(w)?, vec![w.1.clone()])));
    let lists = [("autoscaling", "horizontalpodautoscalers"), ("", "events")];
    controllers
        .chain(lists.map(|(group, resource)| advised("list", group, resource, vec![])))
        .collect()
}

/// `Ok(None)`: the drill may not read it.
fn if_permitted<T>(result: Result<T, kube::Error>) -> Result<Option<T>, kube::Error> {
    result.map(Some).or_else(|error| if is_forbidden(&error) { Ok(None) } else { Err(error) })
}

/// The number of pods that a controller is set to. `None`: it has another kind, or may not be read.
pub(crate) async fn replicas(
    cluster: &Cluster,
    workload: &Workload,
) -> Result<Option<u32>, kube::Error> {
    let Some(plural) = plural(workload) else { return Ok(None) };
    let found =
        if_permitted(cluster.dynamic_api("apps/v1", &workload.0, plural).get(&workload.1).await)?;
    Ok(found.and_then(|found| found.data["spec"]["replicas"].as_u64()?.try_into().ok()))
}

/// Why a controller last failed to create a pod. `owner`: the name of its ReplicaSet, or of the StatefulSet.
pub(crate) async fn creation_failure(
    cluster: &Cluster,
    owner: &str,
) -> Result<Option<(Obstacle, String)>, kube::Error> {
    let params =
        ListParams::default().fields(&format!("involvedObject.name={owner},reason=FailedCreate"));
    let events = if_permitted(cluster.events().list(&params).await)?.into_iter().flatten();
    let latest = events.max_by(|a, b| a.last_timestamp.cmp(&b.last_timestamp));
    // Without the name of the pod, which differs each time.
    let message = latest
        .and_then(|event| event.message)
        .map(|all| all.rsplit("is forbidden: ").next().unwrap_or_default().to_string());
    let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let quota = if is_in_pod { Obstacle::SharedQuota } else { Obstacle::Quota };
    Ok(message.map(|message| {
        (if message.contains("quota") { quota } else { Obstacle::NotStarting }, message)
    }))
}

/// Notes for those controllers that an autoscaler owns, as far as the drill may know.
pub(crate) async fn notes(
    cluster: &Cluster,
    controllers: &BTreeSet<ControllerId>,
) -> BTreeMap<ControllerId, String> {
    let mut notes = BTreeMap::new();
    for id in controllers {
        let Ok(Some(listed)) = Autoscalers::list(&cluster.at(&id.namespace)).await else {
            continue;
        };
        let Some((autoscaler, _)) = listed.of(id.kind.name(), &id.name) else { continue };
        let note = format!(
            "HorizontalPodAutoscaler {autoscaler} owns the replicas of {id}, and may undo \
             `scale`; the drill is then inconclusive"
        );
        notes.insert(id.clone(), note);
    }
    notes
}

/// The HorizontalPodAutoscalers of a namespace, each with its name.
#[derive(Debug)]
pub(crate) struct Autoscalers(Vec<(String, Value)>);

impl Autoscalers {
    /// `None`: the drill may not list them.
    pub async fn list(cluster: &Cluster) -> Result<Option<Autoscalers>, kube::Error> {
        let api = cluster.dynamic_api(
            "autoscaling/v2",
            "HorizontalPodAutoscaler",
            "horizontalpodautoscalers",
        );
        let found = if_permitted(api.list(&ListParams::default()).await)?;
        Ok(found.map(|all| {
            Autoscalers(
                all.into_iter()
                    .map(|one| (one.metadata.name.unwrap_or_default(), one.data))
                    .collect(),
            )
        }))
    }

    /// The one that scales a controller.
    pub fn of(&self, kind: &str, name: &str) -> Option<&(String, Value)> {
        self.0.iter().find(|(_, data)| {
            let target = &data["spec"]["scaleTargetRef"];
            target["kind"] == kind && target["name"] == name
        })
    }

    /// What limits the size of a controller with this number of replicas.
    pub fn obstacles(
        &self,
        (kind, name): &Workload,
        replicas: Option<u32>,
    ) -> Vec<(Obstacle, String)> {
        let Some((autoscaler, data)) = self.of(kind, name) else {
            return vec![(
                Obstacle::NoAutoscaler,
                format!("no HorizontalPodAutoscaler scales {kind} {name}"),
            )];
        };
        let limits =
            [(Obstacle::MaxReplicas, "maxReplicas"), (Obstacle::MinReplicas, "minReplicas")];
        let limits = limits.into_iter().filter_map(|(obstacle, field)| {
            let limit = replicas.filter(|replicas| data["spec"][field] == *replicas)?;
            Some((obstacle, format!("`{field}` of {autoscaler} is {limit}")))
        });
        let conditions =
            data["status"]["conditions"].as_array().into_iter().flatten().filter_map(|condition| {
                let obstacle = match condition["reason"].as_str()? {
                    "ScaleUpLimit"
                    | "ScaleDownLimit"
                    | "ScaleUpStabilized"
                    | "ScaleDownStabilized" => Obstacle::Policy,
                    reason if reason.starts_with("FailedGet") && reason.ends_with("Metric") => {
                        Obstacle::MissingMetrics
                    }
                    _ if condition["status"] == "False"
                        && condition["type"] != "ScalingLimited" =>
                    {
                        Obstacle::Other
                    }
                    _ => return None,
                };
                Some((obstacle, condition["message"].as_str()?.to_string()))
            });
        limits.chain(conditions).collect()
    }
}
