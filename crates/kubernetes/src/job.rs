//! A drill that runs as a Job in the cluster and is monitored from here. The Job uses the template of
//! [`super::manifest`]. This module starts it, streams its output and runs commands in its pod.
//!
//! Invariant: [`Job::remove`] removes all objects of the Job. If firedrill dies, the drill misses its heartbeats and
//! stops, and the cluster removes the objects later. If the API server does not answer, firedrill retries until the
//! drill's time limit, because the drill may still be running.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{AsyncBufReadExt, TryStreamExt};
use kube::api::{AttachParams, DeleteParams, DynamicObject, ListParams, LogParams, PostParams};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{self, Cluster, Which, is_absent, is_missing, words};
use super::heartbeat::{self, MONITOR_LEASE};
use super::manifest::{Key, Scheduled, cron_job};
use super::objects::{ContainerState, Pod};
use super::pod::{HOPELESS, JOB_LABEL};
use super::rights::{Need, roles};
use super::survey::missing;
use firedrill_target::Refused;

/// How long the cluster may take to create a pod, or to report why it cannot.
const POD: Duration = Duration::from_secs(30);
/// How long the pod may take to start, unless the cluster reports an error that is permanent.
const STARTED: Duration = Duration::from_secs(120);
/// Pause between checks of the pod.
const LOOK: Duration = Duration::from_millis(500);
/// How long the API server may take to answer a request.
const ANSWER: Duration = Duration::from_secs(10);
/// How long the output may be silent before it is requested again. The connection may have been lost without an
/// error.
const SILENT: Duration = Duration::from_secs(30);
/// How long removing a drill may take.
const REMOVED: Duration = Duration::from_secs(20);
/// How long a command in the pod may take.
const COMMAND: Duration = Duration::from_secs(60);
/// How long a finished drill waits for its record to be fetched, and how long the cluster keeps the Job after that.
pub const KEPT: Duration = Duration::from_secs(600);
/// The name of the role that allows starting and monitoring a drill in the cluster.
const ROLE: &str = "firedrill-starter";

/// A drill that runs in the cluster.
#[derive(Debug)]
pub struct Job {
    cluster: Cluster,
    name: String,
    pod: String,
    /// When the cluster ends the drill.
    ends: Instant,
    /// Whether the drill has its own Secret.
    has_secret: bool,
}

/// The output of a drill's pod. Remembers how many lines were read.
#[derive(Debug)]
pub struct Output<'a> {
    job: &'a Job,
    seen: usize,
}

/// The permissions for starting and monitoring a drill.
fn needs(secrets: bool) -> Vec<Need> {
    let need = |verb, group, what, why: &str| Need::new(verb, group, what, why);
    let (start, watch, remove) = (
        "to start the drill",
        "to watch the drill and bring its record back",
        "to remove it again",
    );
    let mut needs = vec![
        need("create", "batch", "jobs", start),
        need("create", "", "configmaps", start),
        need("list", "", "pods", watch),
        need("get", "", "pods", watch),
        need("get", "", "pods/log", watch),
        need("get", "", "pods/exec", watch),
        need("create", "", "pods/exec", watch),
        need("delete", "batch", "jobs", remove),
        need("delete", "", "configmaps", remove),
    ];
    if secrets {
        needs.push(need("create", "", "secrets", "to hand its secrets to the drill"));
        needs.push(need("delete", "", "secrets", remove));
    }
    needs
}

impl Job {
    /// Starts a drill, after checking all permissions that this needs. The cluster ends the drill after `limit`.
    /// The drill begins with the first of its [`Job::heartbeats`], and stops after `lease` without one.
    /// After an error, no objects are left.
    pub async fn start(
        which: &Which,
        drill: &Scheduled,
        account: &str,
        limit: Duration,
        lease: Duration,
    ) -> Result<Job, Refused> {
        let cluster = cluster::connect(which).await?;
        let needs = needs(!drill.secrets.is_empty());
        let missing = missing(&cluster, &needs).await?;
        if !missing.is_empty() {
            let missing: Vec<String> =
                missing.iter().map(|need| need.told(&which.namespace)).collect();
            let why = format!(
                "a drill in the cluster needs what it does not allow:\n    {}",
                missing.join("\n    ")
            );
            let roles = roles(&needs, ROLE, &which.namespace);
            return Err(Refused::for_want(why, format!("a role that allows it:\n{roles}")));
        }
        match cluster.accounts().get(account).await {
            Err(e) if is_missing(&e) => {
                let why = format!(
                    "there is no service account {account} in namespace {}, as which it would \
                     drill",
                    which.namespace
                );
                let help = "`firedrill manifests rbac SCENARIO | kubectl apply -f -` makes one \
                            with the rights of this scenario; or name another (--service-account)";
                return Err(Refused::for_want(why, help));
            }
            // Without the right to read service accounts, continue. If the account does not exist, the cluster
            // creates no pod.
            _ => {}
        }
        let name = format!("{}-{:04x}", drill.name, rand::random::<u16>());
        let (job, scenario) = objects(drill, &name, account, limit, lease)
            .map_err(|why| Refused::because(format!("no manifest of it: {why}")))?;
        let made = cluster.jobs().create(&PostParams::default(), &job).await;
        let made = made.map_err(|e| Refused::because(format!("job {name}: {}", words(&e))))?;
        let (pod, ends) = (String::new(), Instant::now() + limit);
        let has_secret = !drill.secrets.is_empty();
        let mut own = Job { cluster, name, pod, ends, has_secret };
        match own.begin(scenario, &drill.secrets, &made).await {
            Ok(()) => Ok(own),
            Err(why) => {
                let left = own.remove().await;
                let why = left.map_or_else(|left| format!("{why}; {left}"), |()| why.clone());
                Err(Refused::because(why))
            }
        }
    }

    async fn begin(
        &mut self,
        mut scenario: DynamicObject,
        secrets: &[Key],
        job: &DynamicObject,
    ) -> Result<(), String> {
        let uid = job.metadata.uid.clone().unwrap_or_default();
        let owner =
            json!([{"apiVersion": "batch/v1", "kind": "Job", "name": self.name, "uid": uid}]);
        // The cluster deletes this object together with the Job.
        scenario.metadata.owner_references = serde_json::from_value(owner).ok();
        // Create the Secret before the scenario, because the pod starts as soon as the scenario exists.
        if self.has_secret {
            let mut secret = secret(&self.name, secrets).map_err(|e| e.to_string())?;
            secret.metadata.owner_references.clone_from(&scenario.metadata.owner_references);
            let made = self.cluster.secrets().create(&PostParams::default(), &secret).await;
            made.map_err(|e| format!("secret {}: {}", self.name, words(&e)))?;
        }
        let made = self.cluster.config_maps().create(&PostParams::default(), &scenario).await;
        made.map_err(|e| format!("config map {}: {}", self.name, words(&e)))?;
        self.pod = self.made().await?;
        self.started().await
    }

    /// Waits until the cluster creates the Job's pod.
    async fn made(&self) -> Result<String, String> {
        let (began, api) = (Instant::now(), self.cluster.pods());
        let params = ListParams::default().labels(&format!("{JOB_LABEL}={}", self.name));
        while began.elapsed() < POD {
            let pods = insist("its pod", began + POD, || api.list(&params)).await?;
            if let Some(name) = pods.into_iter().find_map(|pod| pod.metadata.name) {
                return Ok(name);
            }
            sleep(LOOK).await;
        }
        let name = &self.name;
        let said = ListParams::default().fields(&format!("involvedObject.name={name}"));
        let said = self.cluster.events().list(&said).await.ok();
        // Include the cluster's reason, because the Job and its events will be gone when the user looks for them.
        let why = said.and_then(|all| all.items.into_iter().rev().find_map(|event| event.message));
        let why = why.unwrap_or_else(|| "the cluster does not say why".into());
        let remedy = remedy(&why);
        Err(format!("job {name} has no pod after {POD:?}: {why}{remedy}"))
    }

    /// Gets the pod. Retries until the API server answers. Fails if the pod is gone, or at the end of the drill's
    /// time limit.
    async fn look(&self) -> Result<Pod, String> {
        let api = self.cluster.pods();
        insist(&format!("pod {}", self.pod), self.ends, || api.get(&self.pod)).await
    }

    async fn started(&self) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let pod = self.look().await?;
            if !is_waiting(&pod) {
                return Ok(());
            }
            let (reason, message) = waits_for(&pod);
            if HOPELESS.contains(&reason.as_str()) || began.elapsed() >= STARTED {
                return Err(format!("pod {} does not start: {reason}: {message}", self.pod));
            }
            sleep(LOOK).await;
        }
    }

    /// A task that keeps the drill running, and never ends.
    pub fn heartbeats(&self) -> impl Future<Output = ()> + Send + use<> {
        heartbeat::send(self.cluster.pods(), self.pod.clone())
    }

    /// The output of the drill, from its start.
    pub fn output(&self) -> Output<'_> {
        Output { job: self, seen: 0 }
    }

    /// Runs a command in the pod, and returns its standard output.
    pub async fn run(&self, command: &[&str]) -> Result<Vec<u8>, String> {
        let params = AttachParams::default().stdin(false).stdout(true).stderr(true);
        let ran = async {
            let mut process =
                self.cluster.pods().exec(&self.pod, command.iter().copied(), &params).await;
            let process = process.as_mut().map_err(|e| words(e))?;
            let (mut out, mut complaint) = (vec![], String::new());
            let status = process.take_status();
            let (stdout, stderr) = (process.stdout(), process.stderr());
            let (Some(mut stdout), Some(mut stderr)) = (stdout, stderr) else {
                return Err("it has no streams".to_string());
            };
            let read = futures::future::join(
                stdout.read_to_end(&mut out),
                stderr.read_to_string(&mut complaint),
            );
            let (read, _) = read.await;
            read.map_err(|e| e.to_string())?;
            match status {
                Some(status) => match status.await {
                    Some(status) if status.status.as_deref() == Some("Success") => Ok(out),
                    Some(status) => {
                        Err(format!("{} {complaint}", status.message.unwrap_or_default()))
                    }
                    None => Err("its end is not known".into()),
                },
                None => Ok(out),
            }
        };
        let ran = timeout(COMMAND, ran).await;
        let ran = ran.unwrap_or_else(|_| Err(format!("not done within {COMMAND:?}")));
        ran.map_err(|why| format!("`{}` in pod {}: {why}", command.join(" "), self.pod))
    }

    /// Runs a command until it succeeds, because a failure is probably one of the connection. Fails if the pod has
    /// ended, or at the end of the drill's time limit.
    pub async fn get(&self, command: &[&str]) -> Result<Vec<u8>, String> {
        let mut told = false;
        loop {
            let why = match self.run(command).await {
                Ok(out) => return Ok(out),
                Err(why) => why,
            };
            if !is_running(&self.look().await?) || Instant::now() >= self.ends {
                return Err(why);
            }
            if !std::mem::replace(&mut told, true) {
                tracing::warn!("{why}; tried again until it is done");
            }
            sleep(LOOK).await;
        }
    }

    /// Removes all objects of the drill.
    pub async fn remove(&self) -> Result<(), String> {
        let (name, until) = (&self.name, Instant::now() + REMOVED);
        let secrets = self.has_secret.then(|| (self.cluster.secrets(), DeleteParams::default()));
        let others = [
            (self.cluster.jobs(), DeleteParams::background()),
            (self.cluster.config_maps(), DeleteParams::default()),
        ];
        for (api, params) in others.into_iter().chain(secrets) {
            let delete = || async {
                match api.delete(name, &params).await {
                    Err(e) if !is_absent(&e) => Err(e),
                    _ => Ok(()),
                }
            };
            let deleted = insist(&format!("job {name} is not removed"), until, delete).await;
            deleted.map_err(|why| format!("{why}; to remove it: {}", self.by_hand()))?;
        }
        Ok(())
    }

    /// Describes the Job and the commands to inspect and remove it. Returns `None` if its pod is gone.
    pub async fn left(&self) -> Option<String> {
        let (name, pod) = (&self.name, &self.pod);
        let look = timeout(ANSWER, self.cluster.pods().get(pod)).await;
        if matches!(look, Ok(Err(e)) if is_missing(&e)) {
            return None;
        }
        let kubectl = format!("kubectl --namespace {}", self.cluster.namespace());
        Some(format!(
            "job {name} stays in the cluster, which removes it {} minutes after its end\n  \
             what it printed            {kubectl} logs {pod}\n  \
             its record, while it runs  {kubectl} exec {pod} -- /firedrill in-pod-fetch \
             >record.tar\n  \
             to remove it               {}",
            KEPT.as_secs() / 60,
            self.by_hand()
        ))
    }

    fn by_hand(&self) -> String {
        let (name, namespace) = (&self.name, self.cluster.namespace());
        let secret = if self.has_secret { ",secret" } else { "" };
        format!("kubectl --namespace {namespace} delete job,configmap{secret} {name}")
    }
}

impl Output<'_> {
    /// Calls `line` for each new line until it returns `false`, or until the pod has ended. Returns whether `line`
    /// ended the output. Resumes after a lost connection.
    pub async fn each(&mut self, mut line: impl FnMut(&str) -> bool) -> Result<bool, String> {
        let api = self.job.cluster.pods();
        let params = LogParams { follow: true, ..LogParams::default() };
        loop {
            // Check this before reading, so that the last lines of a pod that ends in the meantime are read, too.
            let runs = is_running(&self.job.look().await?);
            let stream = timeout(ANSWER, api.log_stream(&self.job.pod, &params)).await;
            let whole = match stream {
                Ok(Ok(stream)) => {
                    let (mut lines, mut number) = (stream.lines(), 0);
                    loop {
                        match timeout(SILENT, lines.try_next()).await {
                            Ok(Ok(Some(text))) => {
                                number += 1;
                                if number > self.seen {
                                    self.seen = number;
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
            if whole && !runs {
                return Ok(false);
            }
            sleep(LOOK).await;
        }
    }
}

/// Repeats a request until the API server answers, or until `until`. Only a "not found" answer is a failure before
/// that.
async fn insist<T, A>(what: &str, until: Instant, ask: impl Fn() -> A) -> Result<T, String>
where
    A: Future<Output = Result<T, kube::Error>>,
{
    let mut told = false;
    loop {
        let why = match timeout(ANSWER, ask()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(e)) if is_missing(&e) => return Err(format!("{what}: {}", words(&e))),
            Ok(Err(e)) => format!("{what}: {}", words(&e)),
            Err(_) => format!("{what}: the API server does not answer within {ANSWER:?}"),
        };
        if Instant::now() >= until {
            return Err(why);
        }
        if !std::mem::replace(&mut told, true) {
            tracing::warn!("{why}; asked again until it is known");
        }
        sleep(LOOK).await;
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
fn waits_for(pod: &Pod) -> (String, String) {
    // A waiting init container blocks the other containers.
    let heirs = pod.status.iter().flat_map(|s| s.init_container_statuses.iter().flatten());
    let first = heirs.filter_map(|status| status.state.as_ref()).chain(statuses(pod));
    let waiting = first.filter_map(|state| state.waiting.clone()).next().unwrap_or_default();
    let unplaced = pod.status.iter().flat_map(|s| s.conditions.iter().flatten());
    let unplaced = unplaced.filter(|c| c.status == "False").find_map(|c| c.message.clone());
    let reason = waiting.reason.unwrap_or_else(|| "Pending".into());
    (reason, waiting.message.or(unplaced).unwrap_or_else(|| "the cluster does not say why".into()))
}

/// The Secret of a Job.
fn secret(name: &str, keys: &[Key]) -> Result<DynamicObject, serde_json::Error> {
    let values: BTreeMap<&str, &str> = keys
        .iter()
        .map(|key| (key.name.as_str(), key.value.reveal().unwrap_or_default()))
        .collect();
    serde_json::from_value(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": values,
    }))
}

/// The Job and its scenario, from the template that `manifests cronjob` prints.
fn objects(
    drill: &Scheduled,
    name: &str,
    account: &str,
    limit: Duration,
    lease: Duration,
) -> Result<(DynamicObject, DynamicObject), String> {
    let named = Scheduled { name: name.to_string(), ..drill.clone() };
    let text = cron_job(&named);
    let documents: Vec<Value> = serde_yaml::from_multiple(&text).map_err(|e| e.to_string())?;
    let [scenario, cron] = &documents[..] else { return Err("not two objects".into()) };
    let mut spec = cron["spec"]["jobTemplate"]["spec"].clone();
    spec["ttlSecondsAfterFinished"] = json!(KEPT.as_secs());
    spec["activeDeadlineSeconds"] = json!(limit.as_secs());
    spec["template"]["spec"]["serviceAccountName"] = json!(account);
    let env = spec["template"]["spec"]["containers"][0]["env"].as_array_mut();
    let lease = json!({"name": MONITOR_LEASE, "value": lease.as_secs().to_string()});
    env.ok_or("no environment")?.push(lease);
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": cron["metadata"], "spec": spec,
    });
    let job = serde_json::from_value(job).map_err(|e| e.to_string())?;
    let scenario = serde_json::from_value(scenario.clone()).map_err(|e| e.to_string())?;
    Ok((job, scenario))
}

/// What to do if a quota or a range of the namespace does not admit the drill's pod.
fn remedy(refusal: &str) -> &'static str {
    let is_of_resources = ["quota", " usage per "].iter().any(|words| refusal.contains(words));
    if is_of_resources { "; `--requests` and `--limits` set the resources of its pod" } else { "" }
}
