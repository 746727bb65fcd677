//! Heartbeats from `run --in-cluster` to the drill's pod. Without them, the pod stops its drill, so that no fault
//! continues after the user's command was killed.

use kube::Api;
use kube::api::AttachParams;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Duration, sleep, timeout};

use crate::api::cluster::{self, Which};
use crate::objects::Pod;

/// The environment variable of the drill's container that says for how many seconds the drill continues without a
/// heartbeat.
pub const MONITOR_LEASE: &str = "FIREDRILL_MONITOR_LEASE";
/// Pause between two heartbeats, and before a new stream.
const PERIOD: Duration = Duration::from_secs(1);
/// How long the answer to a heartbeat may take before the stream counts as lost.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends heartbeats until the task is aborted. One stream carries them all, because each command in a pod costs its
/// Kubernetes node processor time.
pub(crate) async fn send(pods: Api<Pod>, pod: String) {
    loop {
        stream(&pods, &pod).await;
        sleep(PERIOD).await;
    }
}

/// Sends heartbeats until the stream fails.
async fn stream(pods: &Api<Pod>, pod: &str) -> Option<()> {
    let params = AttachParams::default().stdin(true).stdout(true).stderr(false);
    let mut process = pods.exec(pod, ["/firedrill", "in-pod-heartbeat"], &params).await.ok()?;
    let mut input = process.stdin()?;
    let mut output = process.stdout()?;
    loop {
        let beat = async {
            input.write_all(b"\n").await?;
            output.read_u8().await
        };
        if !matches!(timeout(RESPONSE_TIMEOUT, beat).await, Ok(Ok(_))) {
            process.abort();
            return None;
        }
        sleep(PERIOD).await;
    }
}

/// Whether the API server of the cluster that this pod runs in answers. Heartbeats cannot arrive without it.
pub async fn is_api_server_up() -> bool {
    matches!(timeout(RESPONSE_TIMEOUT, cluster::connect(&Which::default())).await, Ok(Ok(_)))
}
