//! Starts a node's network agent: a sidecar container in the node's network namespace. When the agent ends, the
//! kernel reverts the node's network faults.

use bollard::Docker as Api;
use bollard::models::{DeviceMapping, HostConfig};

use crate::agents::agent_container::{AgentSpec, start as attach};
use crate::error::Error;
use firedrill_agent::control::Agent;

/// The device that an agent needs to shape traffic on a kernel without netem.
const TUN: &str = "/dev/net/tun";

/// Starts a network agent. `network` is the engine's network mode: `container:ID` to join a container's network, or
/// `none` for a network namespace of its own. `spec` has everything except the command and the network.
pub(crate) async fn start(api: &Api, spec: AgentSpec, network: &str) -> Result<Agent, Error> {
    let tun = DeviceMapping {
        path_on_host: Some(TUN.into()),
        path_in_container: Some(TUN.into()),
        cgroup_permissions: Some("rw".into()),
    };
    let host = |devices| HostConfig {
        network_mode: Some(network.to_string()),
        cap_add: Some(
            [vec!["NET_ADMIN".into()], spec.host.cap_add.clone().unwrap_or_default()].concat(),
        ),
        // On many hosts, only root may open the device. An engine with `userns-remap` maps root to another user.
        userns_mode: Some("host".into()),
        devices,
        ..AgentSpec::bare()
    };
    let with_host = |host| AgentSpec { command: vec!["agent".into()], host, ..spec.clone() };
    match attach(api, &with_host(host(Some(vec![tun])))).await {
        // Without this device, an agent can still cut links. It reports what it does not support.
        // The engine has no code for a missing device, but names it in its message.
        Err(e) if e.to_string().contains(TUN) => attach(api, &with_host(host(None))).await,
        other => other,
    }
}
