//! Starts a node's network agent: a sidecar container in the node's network namespace. When the agent ends, the
//! kernel reverts the node's network faults.

use bollard::Docker as Api;
use bollard::models::{DeviceMapping, HostConfig};

use super::attached::{Place, start as attach};
use firedrill_agent::control::Agent;

/// The device that an agent needs to shape traffic on a kernel without netem.
const TUN: &str = "/dev/net/tun";

/// Starts a network agent. `network` is the engine's network mode: `container:ID` to join a container's network, or
/// `none` for a network namespace of its own. `place` has everything except the command and the network.
pub(super) async fn start(api: &Api, place: Place, network: &str) -> Result<Agent, String> {
    let tun = DeviceMapping {
        path_on_host: Some(TUN.into()),
        path_in_container: Some(TUN.into()),
        cgroup_permissions: Some("rw".into()),
    };
    let host = |devices| HostConfig {
        network_mode: Some(network.to_string()),
        cap_add: Some(vec!["NET_ADMIN".into()]),
        // On many hosts, only root may open the device. An engine with `userns-remap` maps root to another user.
        userns_mode: Some("host".into()),
        devices,
        ..Place::bare()
    };
    let placed = |host| Place { command: vec!["agent".into()], host, ..place.clone() };
    match attach(api, &placed(host(Some(vec![tun])))).await {
        // Without this device, an agent can still cut links. It reports what it does not support.
        Err(why) if why.contains(TUN) => attach(api, &placed(host(None))).await,
        other => other,
    }
}
