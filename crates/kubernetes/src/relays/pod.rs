//! Starts one relay: a pod without privileges that forwards the clients' connections to the address of a Service.
//!
//! Invariant: the cluster removes a relay without firedrill. The pod belongs to a Job that is deleted when the relay
//! exits, and that has a deadline, which only a running drill extends.

use std::net::SocketAddr;
use std::time::Duration;

use kube::api::{ListParams, PostParams};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::agents::pod_resources::PodResources;
use crate::clients::backends::pod_endpoints;
use crate::clients::forward::{Forwards, any_accepts};
use crate::clients::routing::Routing;
use crate::error::{ApiError, RelayError};
use crate::nodes::context::Context;
use crate::objects::pod::{PodState, has_ended, pending_reason, read_state};
use firedrill_agent::control::RUN_LABEL;
use firedrill_agent::network::protocol::Connect;
use firedrill_agent::relay::{CLIENT_PORT, CONTROL_PORT, Key, Reach, digest};

/// The label of a relay's pod, with the name of its Job.
const RELAY_LABEL: &str = "firedrill.relay";
/// How long a Job lasts after its creation, or after its deadline was extended.
pub(crate) const JOB_LEASE: Duration = Duration::from_secs(120);
/// The minimum lease of a relay. It holds no fault, so a short one would only lose relays on a busy machine.
const MIN_LEASE: Duration = Duration::from_secs(10);
/// How long the cluster may take to create the pod, and to start it.
const CREATE_TIMEOUT: Duration = Duration::from_secs(10);
const START_TIMEOUT: Duration = Duration::from_secs(45);
/// How long a relay may take to listen, and then to test the Service.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(8);
const GREETING_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How many endpoints a relay tests if the Service does not answer.
const TESTED_ENDPOINTS: usize = 3;

/// A running relay. It exits when this value is dropped.
#[derive(Debug)]
pub(crate) struct RelayPod {
    pub job: String,
    pub pod: PodState,
    /// The address for clients.
    pub address: String,
    pub control: BufReader<TcpStream>,
    _forwards: Option<(Forwards, watch::Sender<PodState>)>,
}

pub(crate) fn relay_lease(context: &Context) -> Duration {
    context.options.lease.max(MIN_LEASE)
}

/// Creates a Job of this name, with a relay on the Kubernetes node of `neighbour`, and connects to it.
pub(crate) async fn start_relay(
    context: &Context,
    routing: &Routing,
    job: String,
    neighbour: &PodState,
    service: SocketAddr,
) -> Result<RelayPod, RelayError> {
    let endpoints: Vec<SocketAddr> = {
        let known = routing.service.lock();
        let routed = known.endpoints.iter().filter(|endpoint| endpoint.is_routed);
        routed.map(|endpoint| endpoint.address).take(TESTED_ENDPOINTS).collect()
    };
    let key: Key = rand::random();
    let manifest = relay_job(context, &job, neighbour, &key, service, &endpoints);
    let manifest = serde_json::from_value(manifest).map_err(RelayError::Manifest)?;
    context
        .cluster
        .jobs()
        .create(&PostParams::default(), &manifest)
        .await
        .map_err(ApiError::from)?;
    let pod = wait_for_relay(context, &job).await?;
    let ports = [("client".into(), CLIENT_PORT), ("control".into(), CONTROL_PORT)].into();
    let mut addresses = pod_endpoints(&pod, &ports);
    let mut forwards = None;
    if context.options.forwarded {
        let state = watch::Sender::new(pod.clone());
        let open = Forwards::open(&context.cluster.pods(), &ports, &state, &context.silence);
        let open = open.map_err(|_| RelayError::Unreachable)?;
        addresses = open.endpoints();
        forwards = Some((open, state));
    }
    let [address, control] =
        ["client", "control"].map(|port| addresses.get(port).cloned().unwrap_or_default());
    let (control, reach) = greet(&control, &key).await.ok_or(RelayError::Unreachable)?;
    // A Service that fails although its pods answer, or whose pods refuse everyone, is a result of the drill.
    let is_blocked = reach.service != Connect::Accepted
        && !reach.endpoints.is_empty()
        && !reach.endpoints.contains(&Connect::Accepted)
        && (!reach.endpoints.contains(&Connect::Refused) || any_accepts(&endpoints).await);
    if is_blocked {
        Err(RelayError::Blocked)
    } else {
        Ok(RelayPod { job, pod, address, control, _forwards: forwards })
    }
}

fn relay_job(
    context: &Context,
    name: &str,
    neighbour: &PodState,
    key: &Key,
    service: SocketAddr,
    endpoints: &[SocketAddr],
) -> Value {
    let options = &context.options;
    let lease = format!("--lease={}ms", relay_lease(context).as_millis());
    let mut command = vec!["/firedrill".into(), "agent-relay".into(), lease];
    command.push(format!("--key-digest={}", digest(key)));
    command.extend(options.other_clients.iter().map(|address| format!("--generator={address}")));
    command.extend([service].iter().chain(endpoints).map(SocketAddr::to_string));
    // A pod can use only the Secrets of its own namespace.
    let own = context
        .members
        .values()
        .find(|member| member.origin.namespace == context.cluster.namespace_id());
    let secrets = own.map(|member| member.current.borrow().sandbox.pull_secrets.clone());
    let is_own = neighbour.namespace == context.cluster.namespace_id();
    let secrets =
        if is_own { neighbour.sandbox.pull_secrets.clone() } else { secrets.unwrap_or_default() };
    let secrets = secrets.iter().map(|name| json!({"name": name}));
    let container = json!({
        "name": "relay",
        "image": options.agent_image,
        "imagePullPolicy": options.pull_policy,
        "command": command,
        "resources": PodResources::for_drill(&[], &[]).small().json(),
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
            "runAsNonRoot": true,
            "runAsUser": 65532,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    // Behind the proxy of a mesh, all connections would have the same source.
    let ports = format!("{CLIENT_PORT},{CONTROL_PORT}");
    let annotations = json!({
        "traffic.sidecar.istio.io/excludeInboundPorts": ports,
        "config.linkerd.io/skip-inbound-ports": ports,
    });
    let metadata =
        json!({"labels": {RUN_LABEL: name, RELAY_LABEL: name}, "annotations": annotations});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "labels": {RUN_LABEL: name}},
        "spec": {
            "activeDeadlineSeconds": JOB_LEASE.as_secs(),
            "ttlSecondsAfterFinished": 0,
            "backoffLimit": 0,
            "template": {"metadata": metadata, "spec": {
                "nodeName": neighbour.machine,
                "tolerations": [{"operator": "Exists"}],
                "imagePullSecrets": secrets.collect::<Vec<_>>(),
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "terminationGracePeriodSeconds": 1,
                "containers": [container],
            }},
        },
    })
}

/// Waits until the pod of a Job is ready.
async fn wait_for_relay(context: &Context, job: &str) -> Result<PodState, RelayError> {
    let params = ListParams::default().labels(&format!("{RELAY_LABEL}={job}"));
    let started_at = Instant::now();
    loop {
        let pods = context.cluster.pods().list(&params).await.map_err(ApiError::from)?;
        if let Some(pod) = pods.items.first() {
            let state = read_state(pod, None);
            if state.ready && !state.addresses.is_empty() {
                return Ok(state);
            }
            let is_over = has_ended(pod) || started_at.elapsed() > START_TIMEOUT;
            let message = || pod.status.as_ref().and_then(|status| status.message.clone());
            let status = || message().unwrap_or_else(|| state.container.reason.to_string());
            if let Some(reason) = pending_reason(pod).or_else(|| is_over.then(status)) {
                return Err(RelayError::NotStarted(reason));
            }
        } else if started_at.elapsed() > CREATE_TIMEOUT {
            return Err(RelayError::NoPod(CREATE_TIMEOUT));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Opens the control connection. Retries, because a container runs before its program listens.
async fn greet(address: &str, key: &Key) -> Option<(BufReader<TcpStream>, Reach)> {
    let attempt = || async {
        let stream = timeout(LISTEN_TIMEOUT, TcpStream::connect(address)).await.ok()?.ok()?;
        stream.set_nodelay(true).ok()?;
        let mut stream = BufReader::new(stream);
        stream.write_all(key).await.ok()?;
        let mut line = String::new();
        timeout(GREETING_TIMEOUT, stream.read_line(&mut line)).await.ok()?.ok()?;
        Some((stream, serde_json::from_str::<Reach>(&line).ok()?))
    };
    let started_at = Instant::now();
    while started_at.elapsed() < LISTEN_TIMEOUT {
        if let Some(greeted) = attempt().await {
            return Some(greeted);
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}
