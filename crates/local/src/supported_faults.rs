//! Which conditions local nodes can have.

use firedrill_core::condition::{Condition, Delivery, Dependency, Drive, Link, Peer, Port, Server};
use firedrill_platform as target;
use firedrill_scenario::{EnvValue, Local, Variable};

/// Returns why this target cannot apply a condition, and which target can.
pub fn cannot(condition: &Condition) -> Option<String> {
    let Condition { links, load, disk, clock, dns, .. } = condition;
    let docker = |why: &str| Some(format!("{why}, such as docker"));
    if condition.needs_orchestrator() {
        return Some(
            "its nodes are local processes, without Kubernetes nodes or controllers; target \
             kubernetes has both"
                .into(),
        );
    }
    if !clock.is_none() || !dns.is_healthy() {
        return docker(
            "its nodes share this machine's clock and resolvers; use a target with containers",
        );
    }
    if !condition.folder_stalls.is_empty() {
        return Some(
            "a stall affects the whole folder `{data}` of its nodes; remove `path`".into(),
        );
    }
    if !load.is_healthy() || condition.is_out_of_memory {
        return docker(
            "its nodes have no resource limits of their own; use a target with containers",
        );
    }
    if !disk.is_healthy() {
        return docker("its nodes share this machine's file systems; use a target with containers");
    }
    if let Some(reason) = target::disks::conflict(condition).or_else(|| missing(&condition.drive)) {
        return Some(reason);
    }
    if links.peers().iter().any(|peer| matches!(peer, Peer::Outside(_))) {
        return docker(
            "its proxies see no traffic with outside hosts; use a target with network namespaces",
        );
    }
    if links.ports().iter().any(|port| matches!(port, Port::Number(_))) {
        return Some(
            "its ports get their numbers when the drill starts; use the names in the target's \
             `ports`"
                .into(),
        );
    }
    let links = links.on_any_port();
    let mut all = links.from.values().chain(links.to.values());
    let sees_packets = |link: &Link| link.has_random_faults() || link.delivery == Delivery::Reject;
    if all.any(sees_packets) {
        docker("its proxies forward streams, not packets; use a target with network namespaces")
    } else {
        None
    }
}

/// Why the calls to a dependency would not pass a proxy.
pub(super) fn cannot_intercept(
    spec: &Local,
    Dependency { name, server, port }: &Dependency,
) -> Option<String> {
    let mut parts = spec.parts().into_iter().map(|(_, part)| part);
    match (server, port) {
        (Server::Nodes(nodes), Some(Port::Name(port))) => {
            let part =
                parts.find(|part| part.inventory().ids().any(|node| nodes.contains(node)))?;
            let known = part.ports.join(", ");
            (!part.ports.contains(port))
                .then(|| format!("dependency `{name}` has no port `{port}`; it has {known}"))
        }
        (Server::Nodes(_), _) => None,
        (Server::Host(_), _) => {
            let is_passed = |part: Local| {
                let env = part.env.values().filter_map(EnvValue::template);
                let mut all =
                    part.command.iter().flatten().chain(env).flat_map(|text| text.variables());
                all.any(|one| matches!(one, Variable::Dependency { name: own, .. } if own == name))
            };
            (!parts.any(is_passed)).then(|| {
                format!(
                    "its nodes share this machine's network, so they must call `{name}` at an \
                     address of firedrill; list it in `dependencies`, and pass \
                     `{{dependencies.NAME}}` in their `command` or `env`"
                )
            })
        }
    }
}

/// What this machine or this build lacks for the faults of a drive.
fn missing(drive: &Drive) -> Option<String> {
    #[cfg(feature = "agents")]
    return drive.needs_mount().then(|| firedrill_agent::disks::missing().of(drive)).flatten();
    #[cfg(not(feature = "agents"))]
    (!drive.is_healthy()).then(|| crate::error::Error::NoDiskAgent.to_string())
}
