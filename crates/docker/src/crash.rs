//! Simulates a crash: SIGKILL ends the node's process, and the container's restart policy applies. `docker kill` does
//! not simulate a crash, because the engine then ignores the restart policy.

use bollard::Docker as Api;
use bollard::models::HostConfig;

use super::attached::Place;
use super::errand::Errand;

/// Kills the process with this PID on the engine's host. The helper container shares the host's PID namespace, and
/// its only capability is KILL.
pub(super) async fn kill(api: &Api, place: Place, pid: i64) -> Result<(), String> {
    let host = HostConfig {
        pid_mode: Some("host".into()),
        // An engine with `userns-remap` permits the host's PID namespace only with the host's users.
        userns_mode: Some("host".into()),
        network_mode: Some("none".into()),
        cap_add: Some(vec!["KILL".into()]),
        ..place.host
    };
    let errand = Errand {
        run: &place.run,
        image: &place.image,
        name: &format!("{}-crash", place.node),
        command: vec!["agent-kill".into(), pid.to_string()],
        host,
    };
    errand.go(api).await.map(drop).map_err(|why| format!("the helper that kills processes: {why}"))
}
