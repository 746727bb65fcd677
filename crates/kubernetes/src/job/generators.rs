//! The load generators of a drill: an Indexed Job whose pods are like the drill's own, and are deleted with it.

use std::net::SocketAddr;

use kube::api::PostParams;
use serde_json::{Value, json};

use super::{Job, not_created};
use crate::error::JobStartError;
use crate::objects::pod::{JOB_LABEL, read_state};
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::Refused;

/// How many generators a drill has, and where they run.
#[derive(Debug, Clone)]
pub struct GeneratorPods {
    /// Their number.
    pub count: u32,
    /// The port of the drill's pod to which they connect.
    pub runner_port: u16,
    /// The label of the zones over which they must be spread. `None`: they prefer different Kubernetes nodes.
    pub zone_label: Option<String>,
}

impl Job {
    /// Creates the generators, and waits until all have started.
    pub async fn start_generators(&self, pods: &GeneratorPods) -> Result<(), Refused> {
        let started = async {
            let runner = read_state(&self.get_pod(&self.pod).await?, None);
            let runner = runner
                .addresses
                .first()
                .map(|ip| SocketAddr::new(*ip, pods.runner_port).to_string());
            let name = format!("{}-g", self.name);
            let spec = spec(&self.created.data["spec"], &name, &runner.unwrap_or_default(), pods);
            let metadata = json!({"name": name, "ownerReferences": self.as_owner()});
            let job = json!({
                "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec,
            });
            let job = serde_json::from_value(job).map_err(JobStartError::Manifest)?;
            let created = self.cluster.jobs().create(&PostParams::default(), &job).await;
            created.map_err(|e| not_created("job", &name, e))?;
            for pod in self.wait_for_pods(&name, pods.count as usize).await? {
                self.wait_until_started(&pod).await?;
            }
            Ok::<_, JobStartError>(())
        };
        Ok(started.await?)
    }
}

/// The specification of the generators' Job, from that of the drill.
fn spec(drill: &Value, name: &str, runner: &str, pods: &GeneratorPods) -> Value {
    let mut pod = drill["template"]["spec"].clone();
    // Without the command that monitors the drill, and without its cleanup: a generator changes nothing.
    let command = pod["containers"][0]["command"].as_array().into_iter().flatten();
    let command = command.filter(|word| *word != "in-pod").cloned();
    pod["containers"][0]["command"] =
        command.chain(["--generate-for".into(), runner.into()]).collect();
    pod["initContainers"] = json!([]);
    pod["terminationGracePeriodSeconds"] = json!(1);
    let (key, otherwise) = match &pods.zone_label {
        Some(label) => (label.as_str(), "DoNotSchedule"),
        None => ("kubernetes.io/hostname", "ScheduleAnyway"),
    };
    pod["topologySpreadConstraints"] = json!([{
        "maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": otherwise,
        "labelSelector": {"matchLabels": {JOB_LABEL: name}},
    }]);
    let metadata = &drill["template"]["metadata"];
    let labels = json!({RUN_LABEL: metadata["labels"][RUN_LABEL]});
    let metadata = json!({"labels": labels, "annotations": metadata["annotations"]});
    json!({
        "completionMode": "Indexed", "completions": pods.count, "parallelism": pods.count,
        "backoffLimit": 0, "activeDeadlineSeconds": drill["activeDeadlineSeconds"],
        "template": {"metadata": metadata, "spec": pod},
    })
}
