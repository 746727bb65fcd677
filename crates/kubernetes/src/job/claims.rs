//! Reads the runs that drills have stored on a claim. The API cannot read a volume, so a Job mounts it read-only.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::api::{DeleteParams, ListParams, PostParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Job, not_created};
use crate::agents::pod_resources::PodResources;
use crate::api::cluster::{self, Cluster, Which};
use crate::error::{ApiError, JobError, JobStartError};
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::Refused;

/// The cluster ends a reader after this time, in case firedrill dies.
const READER_LIMIT: Duration = Duration::from_secs(30 * 60);

/// A claim with runs, and how to read it.
#[derive(Debug, Clone)]
pub struct Claim {
    /// Its name.
    pub name: String,
    /// An image with firedrill at `/firedrill`.
    pub image: String,
    /// The pod of the CronJob that writes to it, or `null`.
    pub pod: Value,
}

/// The claims of firedrill's CronJobs in a namespace, and the names of the CronJobs that have none.
pub async fn claims(which: &Which) -> Result<(Vec<Claim>, Vec<String>), Refused> {
    let api = cluster::connect(which).await?.dynamic_api("batch/v1", "CronJob", "cronjobs");
    let all = api.list(&ListParams::default()).await.map_err(|error| {
        Refused::because(format!("cannot list the CronJobs: {}", ApiError::from(error)))
    })?;
    let mut claims = BTreeMap::new();
    let mut without = vec![];
    for job in all {
        let template = &job.data["spec"]["jobTemplate"]["spec"]["template"];
        if template["metadata"]["labels"][RUN_LABEL].is_null() {
            continue;
        }
        let pod = template["spec"].clone();
        let image = pod["containers"][0]["image"].as_str().unwrap_or_default().to_string();
        let work = pod["volumes"].as_array().into_iter().flatten().find(|v| v["name"] == "work");
        match work.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str()) {
            Some(name) => {
                claims
                    .insert(name.to_string(), Claim { name: name.into(), image, pod: pod.clone() });
            }
            None => without.extend(job.metadata.name),
        }
    }
    Ok((claims.into_values().collect(), without))
}

/// A Job that has a claim at `/record`, and waits for commands.
#[derive(Debug)]
pub struct ClaimReader(Job);

impl ClaimReader {
    /// Creates the Job. Call [`ClaimReader::remove`] afterwards, also after an error.
    pub async fn create(which: &Which, claim: &Claim) -> Result<ClaimReader, Refused> {
        let cluster: Cluster = cluster::connect(which).await?;
        let name = format!("firedrill-reader-{:08x}", rand::random::<u32>());
        let job = serde_json::from_value(manifest(&name, claim));
        let job = job.map_err(JobStartError::Manifest)?;
        let created = cluster.jobs().create(&PostParams::default(), &job).await;
        let created = created.map_err(|e| not_created("job", &name, e))?;
        let deadline = Instant::now() + super::POD_START_TIMEOUT;
        Ok(ClaimReader(Job {
            cluster,
            name,
            pod: String::new(),
            deadline,
            has_secret: false,
            created,
        }))
    }

    /// Waits until its pod runs.
    pub async fn wait_until_started(&mut self) -> Result<(), Refused> {
        self.0.pod = self.0.wait_for_pods(&self.0.name, 1).await?.swap_remove(0);
        Ok(self.0.wait_until_started(&self.0.pod).await?)
    }

    /// Runs a command in the pod, and returns its standard output.
    pub async fn run(&self, command: &[&str]) -> Result<Vec<u8>, JobError> {
        self.0.run(command).await
    }

    /// Removes the Job.
    pub async fn remove(self) -> Result<(), JobError> {
        let Job { cluster, name, .. } = self.0;
        let deleted = cluster.jobs().delete(&name, &DeleteParams::background()).await;
        deleted.map(drop).map_err(|error| JobError::Delete(name, error.into()))
    }
}

/// The reader runs as the user of the CronJob, who owns the files. It has no access to the API.
fn manifest(name: &str, claim: &Claim) -> Value {
    let mut pod = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532,
            "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{
            "name": "firedrill",
            "image": claim.image,
            "imagePullPolicy": claim.pod["containers"][0]["imagePullPolicy"],
            "command": ["/firedrill", "in-pod-wait"],
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]}},
            "resources": PodResources::for_drill(&[], &[]).json(),
            "volumeMounts": [{"name": "work", "mountPath": "/record", "readOnly": true}],
        }],
        "volumes": [
            {"name": "work", "persistentVolumeClaim": {"claimName": claim.name, "readOnly": true}},
        ],
    });
    let inherited = [
        "securityContext",
        "serviceAccountName",
        "imagePullSecrets",
        "nodeSelector",
        "tolerations",
    ];
    for field in inherited.into_iter().filter(|field| !claim.pod[field].is_null()) {
        pod[field] = claim.pod[field].clone();
    }
    if let Some(resources) = claim.pod["containers"][0].get("resources") {
        pod["containers"][0]["resources"] = resources.clone();
    }
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": READER_LIMIT.as_secs(),
            "ttlSecondsAfterFinished": 0,
            "template": {"metadata": {"labels": {RUN_LABEL: name}}, "spec": pod},
        },
    })
}
