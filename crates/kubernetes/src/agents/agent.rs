//! An agent in a pod: an ephemeral container that runs this binary, controlled through one attach stream. When the
//! stream closes, the agent exits and its faults end.
//!
//! Kubernetes cannot remove an ephemeral container. It stays in the pod's specification until the pod is deleted.
//!
//! The stream is a WebSocket through the API server and the kubelet. It does not contain earlier output, so the agent
//! sends its greeting after a first line from firedrill. `stdinOnce` ends the agent's input with the stream. If an
//! agent cannot start, the pod's status has the reason, except for an image that cannot be pulled.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt;
use kube::Api;
use kube::api::{AttachParams, AttachedProcess, Patch, PatchParams};
use kube::runtime::watcher;
use serde_json::{Value, json};
use tokio::io::{AsyncWrite, AsyncWriteExt, ReadHalf, SimplexStream, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::io::ReaderStream;

use crate::api::cluster::Cluster;
use crate::error::AgentError;
use crate::objects::container_status::StatusReason;
use crate::objects::pod::{PodState, RUN_VARIABLE, find_agent, other_drill};
use crate::objects::{Event, Pod};
use firedrill_agent::control::{AgentConnection, Input, Lines, Protocol, lines};

/// Prefix of the names of the agents' containers.
pub(crate) const NAME_PREFIX: &str = "firedrill-";
/// Capabilities of a network agent: NET_ADMIN to change the packet filter and devices of its namespace, MKNOD to
/// create the device that it shapes traffic with, because Kubernetes containers do not have it.
pub(crate) const NETWORK_CAPABILITIES: &[&str] = &["NET_ADMIN", "MKNOD"];
/// How long an agent's container may take to start, including the image pull.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait before looking for events that explain why the container does not run.
const EVENTS_DELAY: Duration = Duration::from_secs(1);

/// Which agent to start, and in which pod.
#[derive(Debug, Clone)]
pub(crate) struct AgentSpec {
    pub run: String,
    pub image: String,
    pub pull_policy: String,
    pub lease: Duration,
    /// The pod's name and uid. A pod of the same name with another uid is another pod.
    pub pod: String,
    pub uid: String,
    /// The hidden subcommand of the agent.
    pub command: &'static str,
    /// The capabilities of the agent's container.
    pub capabilities: &'static [&'static str],
    /// The container whose processes the agent joins. `None` for a network agent, which outlives the processes.
    pub target_container: Option<String>,
    /// The AppArmor profile of that container, if it has its own. Under another one, the agent could neither signal
    /// nor trace its processes.
    pub apparmor_profile: Option<Value>,
}

impl AgentSpec {
    /// The specification of the agent's container.
    pub fn container(&self, name: String) -> Value {
        let lease = format!("{}ms", self.lease.as_millis());
        let mut capabilities = json!({"drop": ["ALL"]});
        if !self.capabilities.is_empty() {
            capabilities["add"] = json!(self.capabilities);
        }
        let mut container = json!({
            "name": name,
            "image": self.image,
            "imagePullPolicy": self.pull_policy,
            "command": ["/firedrill", self.command, "--after-a-line", "--lease", lease],
            "env": [{"name": RUN_VARIABLE, "value": self.run}],
            "stdin": true,
            "stdinOnce": true,
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "capabilities": capabilities,
                "privileged": false,
                "readOnlyRootFilesystem": true,
                "runAsUser": 0,
                "runAsGroup": 0,
                "runAsNonRoot": false,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            // Puts the agent's last output into the pod's status, so that the runner needs no permission to read logs.
            "terminationMessagePolicy": "FallbackToLogsOnError",
        });
        if let Some(joined) = &self.target_container {
            container["targetContainerName"] = json!(joined);
        }
        if let Some(profile) = &self.apparmor_profile {
            container["securityContext"]["appArmorProfile"] = profile.clone();
        }
        container
    }

    /// The patch that adds the agent. The API server rejects it if another pod has this name by now.
    pub fn patch(&self, name: String) -> Patch<Value> {
        let containers = [self.container(name)];
        Patch::Strategic(json!({
            "metadata": {"uid": self.uid},
            "spec": {"ephemeralContainers": containers},
        }))
    }
}

/// Starts an agent. `pod` is the watched state of its pod.
pub(crate) async fn start<S: Protocol>(
    cluster: &Cluster,
    pod: watch::Receiver<PodState>,
    spec: &AgentSpec,
) -> Result<AgentConnection<S>, AgentError> {
    let started = add_and_attach(&cluster.pods(), &cluster.events(), pod.clone(), spec).await;
    started.map_err(|error| match other_drill(&pod.borrow(), &spec.run) {
        Some(other) => AgentError::OtherDrill { cause: Box::new(error), run: other.into() },
        None => error,
    })
}

async fn add_and_attach<S: Protocol>(
    pods: &Api<Pod>,
    events: &Api<Event>,
    mut pod: watch::Receiver<PodState>,
    spec: &AgentSpec,
) -> Result<AgentConnection<S>, AgentError> {
    let name = format!("{NAME_PREFIX}{:08x}", rand::random::<u32>());
    let params = PatchParams::default();
    let patch = spec.patch(name.clone());
    let patched = pods.patch_ephemeral_containers(&spec.pod, &params, &patch).await;
    patched.map_err(|e| AgentError::Rejected(e.into()))?;
    wait_until_running(events, &mut pod, spec, &name).await?;
    let params = AttachParams::default().container(name.as_str()).stdin(true);
    let params = params.stdout(true).stderr(true).tty(false);
    let attached = pods.attach(&spec.pod, &params).await;
    let mut attached = attached.map_err(|e| AgentError::Attach(e.into()))?;
    let input = attached.stdin();
    let output = attached.stdout();
    let (Some(input), Some(output)) = (input, output) else {
        return Err(AgentError::NoStreams);
    };
    let lines = output_lines(output, attached.stderr());
    let mut input: Input = Box::pin(Stdin { input, _process: attached });
    // The agent sends its greeting only after this line, because output before the attach is lost.
    let first_line = async {
        input.write_all(b"{}\n").await?;
        input.flush().await
    };
    first_line.await.map_err(AgentError::Write)?;
    let handshake = AgentConnection::handshake(lines, input, spec.lease).await;
    handshake.map_err(|error| match exit_reason(&pod, &name) {
        Some(reason) => AgentError::Exited(reason),
        None => AgentError::Handshake(error.into()),
    })
}

/// The agent's output lines; lines on stderr are errors.
fn output_lines(output: ReadHalf<SimplexStream>, errors: Option<ReadHalf<SimplexStream>>) -> Lines {
    let output = lines(ReaderStream::new(output).map(|part| part.map_err(|e| e.to_string())));
    let Some(errors) = errors else { return output };
    let as_error = |line: Result<String, String>| Err(line.unwrap_or_else(|error| error));
    let errors =
        lines(ReaderStream::new(errors).map(|part| part.map_err(|e| e.to_string()))).map(as_error);
    Box::pin(futures::stream::select(output, errors))
}

/// Waits until the agent's container runs.
async fn wait_until_running(
    events: &Api<Event>,
    pod: &mut watch::Receiver<PodState>,
    spec: &AgentSpec,
    name: &str,
) -> Result<(), AgentError> {
    let warning = wait_for_warning(events, spec, name);
    let deadline = Instant::now() + START_TIMEOUT;
    let running = async {
        loop {
            {
                let current = pod.borrow_and_update();
                if current.uid != spec.uid {
                    return Err(AgentError::PodReplaced { pod: spec.pod.clone() });
                }
                match find_agent(&current, name) {
                    Some(agent) if agent.running => return Ok(()),
                    Some(agent) => {
                        if let Some(reason) = &agent.exit_reason {
                            return Err(AgentError::Exited(reason.clone()));
                        }
                    }
                    None => {}
                }
            }
            if pod.changed().await.is_err() {
                return Err(AgentError::WatchEnded);
            }
        }
    };
    let timed_out = || AgentError::StartTimeout {
        pod: spec.pod.clone(),
        image: spec.image.clone(),
        timeout: START_TIMEOUT,
    };
    let running = async {
        tokio::select! {
            result = running => result,
            error = warning => Err(error),
        }
    };
    timeout_at(deadline, running).await.unwrap_or_else(|_| Err(timed_out()))
}

/// Waits for an event that says why the agent cannot start. Only events report an image that cannot be pulled.
async fn wait_for_warning(events: &Api<Event>, spec: &AgentSpec, name: &str) -> AgentError {
    sleep(EVENTS_DELAY).await;
    let field_selector = format!("involvedObject.uid={},type=Warning", spec.uid);
    let mut warnings = std::pin::pin!(watcher::watcher(
        events.clone(),
        watcher::Config::default().fields(&field_selector)
    ));
    let field = format!("spec.ephemeralContainers{{{name}}}");
    while let Some(event) = warnings.next().await {
        let event = match event {
            Ok(watcher::Event::Apply(event) | watcher::Event::InitApply(event)) => event,
            Ok(_) => continue,
            // Without the permission to read events, the caller waits for the timeout.
            Err(_) => break,
        };
        if event.involved_object.field_path.as_deref() == Some(&field)
            && let Some(message) = event.message
        {
            return AgentError::Image { image: spec.image.clone(), message: message.trim().into() };
        }
    }
    std::future::pending().await
}

fn exit_reason(pod: &watch::Receiver<PodState>, name: &str) -> Option<StatusReason> {
    find_agent(&pod.borrow(), name)?.exit_reason.clone()
}

/// The agent's input. It keeps the attach stream open.
struct Stdin {
    input: WriteHalf<SimplexStream>,
    _process: AttachedProcess,
}

impl AsyncWrite for Stdin {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.input).poll_write(context, bytes)
    }
    fn poll_flush(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.input).poll_flush(context)
    }
    fn poll_shutdown(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.input).poll_shutdown(context)
    }
}
