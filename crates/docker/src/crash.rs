//! Simulates a crash: SIGKILL ends the node's process, and the container's restart policy applies. `docker kill` does
//! not simulate a crash, because the engine then ignores the restart policy.

use bollard::Docker as Api;
use bollard::models::HostConfig;

use super::agent_container::AgentSpec;
use super::helper_container::Helper;
use crate::error::Error;

/// Kills the process with this PID on the engine's host. The helper container shares the host's PID namespace, and
/// its only capability is KILL.
pub(super) async fn kill(api: &Api, spec: AgentSpec, pid: i64) -> Result<(), Error> {
    let host = HostConfig {
        pid_mode: Some("host".into()),
        // An engine with `userns-remap` permits the host's PID namespace only with the host's users.
        userns_mode: Some("host".into()),
        network_mode: Some("none".into()),
        cap_add: Some(vec!["KILL".into()]),
        ..spec.host
    };
    let helper = Helper {
        run: &spec.run,
        image: &spec.image,
        name: &format!("{}-crash", spec.node),
        command: vec!["agent-kill".into(), pid.to_string()],
        host,
    };
    helper.run(api).await.map(drop).map_err(|e| Error::KillHelper(e.into()))
}
