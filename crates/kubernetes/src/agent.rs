//! An agent in a pod: an ephemeral container that runs this binary, controlled through one attach stream. When the
//! stream closes, the agent exits and its faults end.
//!
//! Kubernetes cannot remove an ephemeral container. It stays in the pod's specification until the pod is deleted.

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

use super::cluster::words;
use super::objects::{Event, Pod};
use super::pod::{RUN, State, helper, other_drill};
use firedrill_agent::control::{AgentConnection, Input, Lines, Protocol, lines};

/// Prefix of the names of the agents' containers.
pub(super) const PREFIX: &str = "firedrill-";
/// Capabilities of a network agent: NET_ADMIN to change the packet filter and devices of its namespace, MKNOD to
/// create the device that it shapes traffic with, because Kubernetes containers do not have it.
pub(super) const OF_NETWORK: &[&str] = &["NET_ADMIN", "MKNOD"];
/// How long an agent's container may take to start, including the image pull.
const STARTING: Duration = Duration::from_secs(30);
/// How long to wait before looking for events that explain why the container does not run.
const PATIENCE: Duration = Duration::from_secs(1);

/// Which agent to start, and in which pod.
#[derive(Debug, Clone)]
pub(super) struct Place {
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
    pub joins: Option<String>,
}

impl Place {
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
            "env": [{"name": RUN, "value": self.run}],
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
            // Puts the agent's last output into the pod's status, so that the runner needs no right to read logs.
            "terminationMessagePolicy": "FallbackToLogsOnError",
        });
        if let Some(joined) = &self.joins {
            container["targetContainerName"] = json!(joined);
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
pub(super) async fn start<S: Protocol>(
    pods: &Api<Pod>,
    events: &Api<Event>,
    pod: watch::Receiver<State>,
    place: &Place,
) -> Result<AgentConnection<S>, String> {
    let started = begin(pods, events, pod.clone(), place).await;
    started.map_err(|why| match other_drill(&pod.borrow(), &place.run) {
        Some(other) => format!("{why}; drill {other} has an agent there"),
        None => why,
    })
}

async fn begin<S: Protocol>(
    pods: &Api<Pod>,
    events: &Api<Event>,
    mut pod: watch::Receiver<State>,
    place: &Place,
) -> Result<AgentConnection<S>, String> {
    let name = format!("{PREFIX}{:08x}", rand::random::<u32>());
    let (params, patch) = (PatchParams::default(), place.patch(name.clone()));
    let patched = pods.patch_ephemeral_containers(&place.pod, &params, &patch).await;
    patched.map_err(|e| format!("its agent's container is refused: {}", words(&e)))?;
    runs(events, &mut pod, place, &name).await?;
    let params = AttachParams::default().container(name.as_str()).stdin(true);
    let params = params.stdout(true).stderr(true).tty(false);
    let attached = pods.attach(&place.pod, &params).await;
    let mut attached = attached.map_err(|e| format!("its agent's stream: {}", words(&e)))?;
    let (input, output) = (attached.stdin(), attached.stdout());
    let (Some(input), Some(output)) = (input, output) else {
        return Err("its agent's stream has no ends".into());
    };
    let lines = said(output, attached.stderr());
    let mut input: Input = Box::pin(Stdin { input, _process: attached });
    // The agent sends its greeting only after this line, because output before the attach is lost.
    let greeted = async {
        input.write_all(b"{}\n").await?;
        input.flush().await
    };
    greeted.await.map_err(|e| format!("its agent's stream: {e}"))?;
    let met = AgentConnection::handshake(lines, input, place.lease).await;
    met.map_err(|why| match ended(&pod, &name) {
        Some(how) => format!("its agent {how}"),
        None => format!("its agent: {why}"),
    })
}

/// The agent's output lines; lines on stderr are errors.
fn said(output: ReadHalf<SimplexStream>, errors: Option<ReadHalf<SimplexStream>>) -> Lines {
    let output = lines(ReaderStream::new(output).map(|part| part.map_err(|e| e.to_string())));
    let Some(errors) = errors else { return output };
    let complaint = |line: Result<String, String>| Err(line.unwrap_or_else(|why| why));
    let errors =
        lines(ReaderStream::new(errors).map(|part| part.map_err(|e| e.to_string()))).map(complaint);
    Box::pin(futures::stream::select(output, errors))
}

/// Waits until the agent's container runs.
async fn runs(
    events: &Api<Event>,
    pod: &mut watch::Receiver<State>,
    place: &Place,
    name: &str,
) -> Result<(), String> {
    let refused = refusal(events, place, name);
    let deadline = Instant::now() + STARTING;
    let comes = async {
        loop {
            {
                let now = pod.borrow_and_update();
                if now.uid != place.uid {
                    return Err(format!("pod {} was made anew meanwhile", place.pod));
                }
                match helper(&now, name) {
                    Some(helper) if helper.running => return Ok(()),
                    Some(helper) => {
                        if let Some(how) = &helper.ended {
                            return Err(format!("its agent {how}"));
                        }
                    }
                    None => {}
                }
            }
            if pod.changed().await.is_err() {
                return Err("the cluster is not watched any more".into());
            }
        }
    };
    let late = || {
        let (pod, image) = (&place.pod, &place.image);
        format!(
            "its agent does not run within {STARTING:?} (image {image}): see `kubectl describe \
             pod {pod}`"
        )
    };
    let comes = async {
        tokio::select! {
            ran = comes => ran,
            why = refused => Err(why),
        }
    };
    timeout_at(deadline, comes).await.unwrap_or_else(|_| Err(late()))
}

/// Waits for an event that says why the agent cannot start. Only events report an image that cannot be pulled.
async fn refusal(events: &Api<Event>, place: &Place, name: &str) -> String {
    sleep(PATIENCE).await;
    let of_pod = format!("involvedObject.uid={},type=Warning", place.uid);
    let mut told = std::pin::pin!(watcher::watcher(
        events.clone(),
        watcher::Config::default().fields(&of_pod)
    ));
    let field = format!("spec.ephemeralContainers{{{name}}}");
    while let Some(event) = told.next().await {
        let event = match event {
            Ok(watcher::Event::Apply(event) | watcher::Event::InitApply(event)) => event,
            Ok(_) => continue,
            // Without the right to read events, the caller waits for the timeout.
            Err(_) => break,
        };
        if event.involved_object.field_path.as_deref() == Some(&field)
            && let Some(message) = event.message
        {
            let image = &place.image;
            return format!(
                "its agent cannot be started from image {image}: {}; `firedrill image` makes it, \
                 and the cluster's machines must be able to pull it (`agent_image`)",
                message.trim()
            );
        }
    }
    std::future::pending().await
}

fn ended(pod: &watch::Receiver<State>, name: &str) -> Option<String> {
    helper(&pod.borrow(), name)?.ended.clone()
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
