//! A drill that runs as a Job in the cluster and is monitored from here. The Job uses the template of
//! [`crate::job::manifest`]. This module starts it, streams its output and runs commands in its pod.
//!
//! Invariant: [`Job::remove`] removes all objects of the Job. If firedrill dies, the drill misses its heartbeats and
//! stops, and the cluster removes the objects later. If the API server does not answer, firedrill retries until the
//! drill's time limit, because the drill may still be running.
//!
//! The pod's first process starts the drill, and then waits until its record has been copied. The copy is an archive
//! over exec, which firedrill itself writes because the image has no shell. Rejected: the record in the log (logs are
//! rotated), and a volume (needs a claim).
//!
//! May use `objects`, `permissions`, `error`, `api` and `agents`.

pub mod claims;
pub mod generators;
pub(crate) mod heartbeat;
pub(crate) mod manifest;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{AsyncBufReadExt, TryStreamExt};
use kube::api::{AttachParams, DeleteParams, DynamicObject, ListParams, LogParams, PostParams};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout};

use self::heartbeat::MONITOR_LEASE;
use self::manifest::{DrillManifest, SecretKey};
use crate::api::access_review::missing_permissions;
use crate::api::cluster::{self, Cluster, Which, is_missing, is_missing_or_conflict};
use crate::error::{ApiError, ExecError, JobError, JobStartError, SetupError};
use crate::objects::pod::{IMAGE_PULL_FAILURES, JOB_LABEL};
use crate::objects::{ContainerState, Pod};
use crate::permissions::{Permission, roles};
use firedrill_platform::Refused;

/// How long the cluster may take to create a pod, or to report why it cannot.
const POD_CREATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the pod may take to start, unless the cluster reports an error that is permanent.
const POD_START_TIMEOUT: Duration = Duration::from_secs(120);
/// Pause between checks of the pod.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the API server may take to answer a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the output may be silent before it is requested again. The connection may have been lost without an
/// error.
const LOG_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long removing a drill may take.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a command in the pod may take.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a finished drill waits for its record to be fetched, and how long the cluster keeps the Job after that.
pub const JOB_RETENTION: Duration = Duration::from_secs(600);
/// The name of the role that allows starting and monitoring a drill in the cluster.
const ROLE: &str = "firedrill-starter";

/// A drill that runs in the cluster.
#[derive(Debug)]
pub struct Job {
    cluster: Cluster,
    name: String,
    pod: String,
    /// When the cluster ends the drill.
    deadline: Instant,
    /// Whether the drill has its own Secret.
    has_secret: bool,
    /// The Job as the cluster created it.
    created: DynamicObject,
}

/// The output of a drill's pod. Remembers how many lines were read.
#[derive(Debug)]
pub struct Output<'a> {
    job: &'a Job,
    lines_read: usize,
}

/// The permissions for starting and monitoring a drill.
fn required_permissions(secrets: bool) -> Vec<Permission> {
    let permission =
        |verb, group, resource, purpose: &str| Permission::new(verb, group, resource, purpose);
    let start = "to start the drill";
    let watch = "to watch the drill and bring its record back";
    let remove = "to remove it again";
    let mut permissions = vec![
        permission("create", "batch", "jobs", start),
        permission("create", "", "configmaps", start),
        permission("list", "", "pods", watch),
        permission("get", "", "pods", watch),
        permission("get", "", "pods/log", watch),
        permission("get", "", "pods/exec", watch),
        permission("create", "", "pods/exec", watch),
        permission("delete", "batch", "jobs", remove),
        permission("delete", "", "configmaps", remove),
    ];
    if secrets {
        permissions.push(permission("create", "", "secrets", "to hand its secrets to the drill"));
        permissions.push(permission("delete", "", "secrets", remove));
    }
    permissions
}

impl Job {
    /// Starts a drill, after checking all permissions that this needs. The cluster ends the drill after `limit`.
    /// The drill begins with the first of its [`Job::heartbeats`], and stops after `lease` without one.
    /// After an error, no objects are left.
    pub async fn start(
        which: &Which,
        drill: &DrillManifest,
        account: &str,
        limit: Duration,
        lease: Duration,
    ) -> Result<Job, Refused> {
        let cluster = cluster::connect(which).await?;
        let permissions = required_permissions(!drill.secrets.is_empty());
        let missing = missing_permissions(&cluster, &permissions).await?;
        if !missing.is_empty() {
            let roles = roles(&permissions, ROLE, &which.namespace);
            let namespace = which.namespace.clone();
            return Err(SetupError::MissingJobPermissions { missing, namespace, roles }.into());
        }
        match cluster.accounts().get(account).await {
            Err(e) if is_missing(&e) => {
                let account = account.into();
                let namespace = which.namespace.clone();
                return Err(SetupError::NoServiceAccount { account, namespace }.into());
            }
            // Without the permission to read service accounts, continue. If the account does not exist, the cluster
            // creates no pod.
            _ => {}
        }
        let name = format!("{}-{:04x}", drill.name, rand::random::<u16>());
        let (job, scenario) =
            objects(drill, &name, account, limit, lease).map_err(JobStartError::Manifest)?;
        let created = cluster.jobs().create(&PostParams::default(), &job).await;
        let created = created.map_err(|e| not_created("job", &name, e))?;
        let pod = String::new();
        let deadline = Instant::now() + limit;
        let has_secret = !drill.secrets.is_empty();
        let mut started = Job { cluster, name, pod, deadline, has_secret, created };
        match started.create_objects(scenario, &drill.secrets).await {
            Ok(()) => Ok(started),
            Err(cause) => match started.remove().await {
                Ok(()) => Err(cause.into()),
                Err(cleanup) => {
                    Err(JobStartError::CleanupFailed { cause: Box::new(cause), cleanup }.into())
                }
            },
        }
    }

    async fn create_objects(
        &mut self,
        mut scenario: DynamicObject,
        secrets: &[SecretKey],
    ) -> Result<(), JobStartError> {
        scenario.metadata.owner_references = serde_json::from_value(self.as_owner()).ok();
        // Create the Secret before the scenario, because the pod starts as soon as the scenario exists.
        if self.has_secret {
            let mut secret = secret(&self.name, secrets).map_err(JobStartError::Secret)?;
            secret.metadata.owner_references.clone_from(&scenario.metadata.owner_references);
            let created = self.cluster.secrets().create(&PostParams::default(), &secret).await;
            created.map_err(|e| not_created("secret", &self.name, e))?;
        }
        let created = self.cluster.config_maps().create(&PostParams::default(), &scenario).await;
        created.map_err(|e| not_created("config map", &self.name, e))?;
        self.pod = self.wait_for_pods(&self.name, 1).await?.swap_remove(0);
        self.wait_until_started(&self.pod).await
    }

    /// Makes the cluster delete an object together with the Job.
    fn as_owner(&self) -> Value {
        let uid = &self.created.metadata.uid;
        json!([{"apiVersion": "batch/v1", "kind": "Job", "name": self.name, "uid": uid}])
    }

    /// Waits until the cluster creates the pods of a Job, and returns their names.
    async fn wait_for_pods(&self, name: &str, count: usize) -> Result<Vec<String>, JobStartError> {
        let started_at = Instant::now();
        let api = self.cluster.pods();
        let params = ListParams::default().labels(&format!("{JOB_LABEL}={name}"));
        while started_at.elapsed() < POD_CREATION_TIMEOUT {
            let pods = retry_request(JobError::ListPods, started_at + POD_CREATION_TIMEOUT, || {
                api.list(&params)
            })
            .await?;
            if pods.items.len() >= count {
                return Ok(pods.into_iter().filter_map(|pod| pod.metadata.name).collect());
            }
            sleep(POLL_INTERVAL).await;
        }
        let events = ListParams::default().fields(&format!("involvedObject.name={name}"));
        let events = self.cluster.events().list(&events).await.ok();
        // Include the cluster's reason, because the Job and its events will be gone when the user looks for them.
        let event =
            events.and_then(|all| all.items.into_iter().rev().find_map(|event| event.message));
        Err(JobStartError::NoPod { name: name.into(), timeout: POD_CREATION_TIMEOUT, event })
    }

    /// Gets a pod. Retries until the API server answers. Fails if the pod is gone, or at the end of the drill's
    /// time limit.
    async fn get_pod(&self, name: &str) -> Result<Pod, JobError> {
        let api = self.cluster.pods();
        retry_request(|e| JobError::GetPod(name.into(), e), self.deadline, || api.get(name)).await
    }

    async fn wait_until_started(&self, name: &str) -> Result<(), JobStartError> {
        let started_at = Instant::now();
        loop {
            let pod = self.get_pod(name).await?;
            if !is_waiting(&pod) {
                return Ok(());
            }
            let (reason, message) = waiting_reason(&pod);
            if IMAGE_PULL_FAILURES.contains(&reason.as_str())
                || started_at.elapsed() >= POD_START_TIMEOUT
            {
                return Err(JobStartError::PodNotStarted { pod: name.into(), reason, message });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// A task that keeps the drill running, and never ends.
    pub fn heartbeats(&self) -> impl Future<Output = ()> + Send + use<> {
        heartbeat::send(self.cluster.pods(), self.pod.clone())
    }

    /// The output of the drill, from its start.
    pub fn output(&self) -> Output<'_> {
        Output { job: self, lines_read: 0 }
    }

    /// Runs a command in the pod, and returns its standard output.
    pub async fn run(&self, command: &[&str]) -> Result<Vec<u8>, JobError> {
        let params = AttachParams::default().stdin(false).stdout(true).stderr(true);
        let result = async {
            let process =
                self.cluster.pods().exec(&self.pod, command.iter().copied(), &params).await;
            let mut process = process.map_err(|e| ExecError::Api(e.into()))?;
            let mut out = vec![];
            let mut error_output = String::new();
            let status = process.take_status();
            let stdout = process.stdout();
            let stderr = process.stderr();
            let (Some(mut stdout), Some(mut stderr)) = (stdout, stderr) else {
                return Err(ExecError::NoStreams);
            };
            let read = futures::future::join(
                stdout.read_to_end(&mut out),
                stderr.read_to_string(&mut error_output),
            );
            let (read, _) = read.await;
            read.map_err(ExecError::Read)?;
            match status {
                Some(status) => match status.await {
                    Some(status) if status.status.as_deref() == Some("Success") => Ok(out),
                    Some(status) => Err(ExecError::Failed {
                        message: status.message.unwrap_or_default(),
                        stderr: error_output,
                    }),
                    None => Err(ExecError::NoStatus),
                },
                None => Ok(out),
            }
        };
        let result = timeout(COMMAND_TIMEOUT, result).await;
        let result = result.unwrap_or(Err(ExecError::Timeout(COMMAND_TIMEOUT)));
        result.map_err(|cause| JobError::Exec {
            command: command.join(" "),
            pod: self.pod.clone(),
            cause,
        })
    }

    /// Runs a command until it succeeds, because a failure is probably one of the connection. Fails if the pod has
    /// ended, or at the end of the drill's time limit.
    pub async fn run_with_retries(&self, command: &[&str]) -> Result<Vec<u8>, JobError> {
        let mut warned = false;
        loop {
            let error = match self.run(command).await {
                Ok(out) => return Ok(out),
                Err(error) => error,
            };
            if !is_running(&self.get_pod(&self.pod).await?) || Instant::now() >= self.deadline {
                return Err(error);
            }
            if !std::mem::replace(&mut warned, true) {
                tracing::warn!("{error}; tried again until it is done");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes all objects of the drill.
    pub async fn remove(&self) -> Result<(), JobError> {
        let name = &self.name;
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        let secrets = self.has_secret.then(|| (self.cluster.secrets(), DeleteParams::default()));
        let others = [
            (self.cluster.jobs(), DeleteParams::background()),
            (self.cluster.config_maps(), DeleteParams::default()),
        ];
        for (api, params) in others.into_iter().chain(secrets) {
            let delete = || async {
                match api.delete(name, &params).await {
                    Err(e) if !is_missing_or_conflict(&e) => Err(e),
                    _ => Ok(()),
                }
            };
            let deleted =
                retry_request(|e| JobError::Delete(name.clone(), e), deadline, delete).await;
            deleted.map_err(|e| JobError::NotRemoved {
                cause: Box::new(e),
                command: self.removal_command(),
            })?;
        }
        Ok(())
    }

    /// Describes the Job and the commands to inspect and remove it. Returns `None` if its pod is gone.
    pub async fn describe_leftovers(&self) -> Option<String> {
        let name = &self.name;
        let pod = &self.pod;
        let response = timeout(REQUEST_TIMEOUT, self.cluster.pods().get(pod)).await;
        if matches!(response, Ok(Err(e)) if is_missing(&e)) {
            return None;
        }
        let kubectl = format!("kubectl --namespace {}", self.cluster.namespace());
        Some(format!(
            "job {name} stays in the cluster, which removes it {} minutes after its end\n  \
             what it printed            {kubectl} logs {pod}\n  \
             its record, while it runs  {kubectl} exec {pod} -- /firedrill in-pod-fetch \
             >record.tar\n  \
             to remove it               {}",
            JOB_RETENTION.as_secs() / 60,
            self.removal_command()
        ))
    }

    fn removal_command(&self) -> String {
        let name = &self.name;
        let namespace = self.cluster.namespace();
        let secret = if self.has_secret { ",secret" } else { "" };
        format!("kubectl --namespace {namespace} delete job,configmap{secret} {name}")
    }
}

impl Output<'_> {
    /// Calls `line` for each new line until it returns `false`, or until the pod has ended. Returns whether `line`
    /// ended the output. Resumes after a lost connection.
    pub async fn for_each_line(
        &mut self,
        mut line: impl FnMut(&str) -> bool,
    ) -> Result<bool, JobError> {
        let api = self.job.cluster.pods();
        let params = LogParams { follow: true, ..LogParams::default() };
        loop {
            // Check this before reading, so that the last lines of a pod that ends in the meantime are read, too.
            let was_running = is_running(&self.job.get_pod(&self.job.pod).await?);
            let stream = timeout(REQUEST_TIMEOUT, api.log_stream(&self.job.pod, &params)).await;
            let is_complete = match stream {
                Ok(Ok(stream)) => {
                    let mut lines = stream.lines();
                    let mut number = 0;
                    loop {
                        match timeout(LOG_IDLE_TIMEOUT, lines.try_next()).await {
                            Ok(Ok(Some(text))) => {
                                number += 1;
                                if number > self.lines_read {
                                    self.lines_read = number;
                                    if !line(&text) {
                                        return Ok(true);
                                    }
                                }
                            }
                            Ok(Ok(None)) => break true,
                            Ok(Err(_)) | Err(_) => break false,
                        }
                    }
                }
                Ok(Err(_)) | Err(_) => false,
            };
            if is_complete && !was_running {
                return Ok(false);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Repeats a request until the API server answers, or until `deadline`. Only a "not found" answer is a failure before
/// that.
async fn retry_request<T, A>(
    wrap_error: impl Fn(ApiError) -> JobError,
    deadline: Instant,
    request: impl Fn() -> A,
) -> Result<T, JobError>
where
    A: Future<Output = Result<T, kube::Error>>,
{
    let mut warned = false;
    loop {
        let error = match timeout(REQUEST_TIMEOUT, request()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(e)) if is_missing(&e) => return Err(wrap_error(e.into())),
            Ok(Err(e)) => wrap_error(e.into()),
            Err(_) => wrap_error(ApiError::Timeout(REQUEST_TIMEOUT)),
        };
        if Instant::now() >= deadline {
            return Err(error);
        }
        if !std::mem::replace(&mut warned, true) {
            tracing::warn!("{error}; asked again until it is known");
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerState> {
    let status = pod.status.iter().flat_map(|s| s.container_statuses.iter().flatten());
    status.filter_map(|status| status.state.as_ref())
}

fn is_running(pod: &Pod) -> bool {
    statuses(pod).any(|state| state.running.is_some())
}

fn is_waiting(pod: &Pod) -> bool {
    !statuses(pod).any(|state| state.running.is_some() || state.terminated.is_some())
}

/// Why a pod is waiting: the cluster's reason, and its message.
fn waiting_reason(pod: &Pod) -> (String, Option<String>) {
    // A waiting init container blocks the other containers.
    let init_containers =
        pod.status.iter().flat_map(|s| s.init_container_statuses.iter().flatten());
    let first = init_containers.filter_map(|status| status.state.as_ref()).chain(statuses(pod));
    let waiting = first.filter_map(|state| state.waiting.clone()).next().unwrap_or_default();
    let failed_condition = pod.status.iter().flat_map(|s| s.conditions.iter().flatten());
    let failed_condition =
        failed_condition.filter(|c| c.status == "False").find_map(|c| c.message.clone());
    let reason = waiting.reason.unwrap_or_else(|| "Pending".into());
    (reason, waiting.message.or(failed_condition))
}

/// The Secret of a Job.
fn secret(name: &str, keys: &[SecretKey]) -> Result<DynamicObject, serde_json::Error> {
    let values: BTreeMap<&str, &str> = keys
        .iter()
        .map(|key| (key.name.as_str(), key.value.reveal().unwrap_or_default()))
        .collect();
    serde_json::from_value(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": values,
    }))
}

/// The Job and its scenario.
fn objects(
    drill: &DrillManifest,
    name: &str,
    account: &str,
    limit: Duration,
    lease: Duration,
) -> Result<(DynamicObject, DynamicObject), serde_json::Error> {
    let named = DrillManifest { name: name.to_string(), ..drill.clone() };
    let lease = json!({"name": MONITOR_LEASE, "value": lease.as_secs().to_string()});
    let mut spec = manifest::job_spec(&named, account, vec![lease]);
    spec["ttlSecondsAfterFinished"] = json!(JOB_RETENTION.as_secs());
    spec["activeDeadlineSeconds"] = json!(limit.as_secs());
    let metadata = manifest::metadata(&named);
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
    Ok((serde_json::from_value(job)?, serde_json::from_value(manifest::config_map(&named))?))
}

fn not_created(kind: &'static str, name: &str, e: kube::Error) -> JobStartError {
    JobStartError::Create { kind, name: name.into(), cause: e.into() }
}
