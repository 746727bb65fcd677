//! How the clients of a scenario reach its pods: at which port, and whether from here.

use std::net::ToSocketAddrs;

use crate::error::{SetupError, UnresolvedHost};
use firedrill_scenario::fault::At;
use firedrill_scenario::{self as scenario, ClientSpec, Diagnostic, Target};
use firedrill_target::Refused;
use firedrill_target::provider::Prepared;

/// The name of the port to which clients connect. `None`: it is unknown, or they do not connect to the pods.
fn client_port_name<'a>(client: &'a ClientSpec, spec: &'a scenario::Kubernetes) -> Option<&'a str> {
    let first = || spec.ports.keys().next().map(String::as_str);
    match client {
        ClientSpec::Exec(_) => None,
        ClientSpec::Http(http) if http.node_access().is_none_or(|to| to.port.is_some()) => {
            http.node_access()?.port
        }
        ClientSpec::Http(_) | ClientSpec::Store if !spec.ports.contains_key("client") => {
            first().or(Some("client"))
        }
        _ => Some("client"),
    }
}

/// The port that shows whether a pod is ready: the one that the scenario names, else the one that clients use.
pub(super) fn ready_port(
    client: Option<&At<ClientSpec>>,
    spec: &scenario::Kubernetes,
) -> Option<u16> {
    let named = &spec.ready.port;
    let client_port = client
        .and_then(|client| client_port_name(client, spec))
        .filter(|_| !named.place.is_known());
    spec.ports.get(client_port.unwrap_or(&named.value)).copied()
}

/// Fails if the target does not define the clients' port.
pub(super) fn check_port(client: &ClientSpec, spec: &scenario::Kubernetes) -> Result<(), Refused> {
    let Some(port) = client_port_name(client, spec).filter(|port| !spec.ports.contains_key(*port))
    else {
        return Ok(());
    };
    let (client, ports) = (client.name().to_string(), spec.ports.keys().cloned().collect());
    Err(SetupError::NoClientPort { client, port: port.into(), ports }.into())
}

/// Why the clients' URL cannot be reached from here, if its name does not resolve.
fn unresolved_host(prepared: &Prepared) -> Option<UnresolvedHost> {
    let scenario = &prepared.scenario;
    let (Target::Kubernetes(_), ClientSpec::Http(client)) =
        (&scenario.target.value, &scenario.client()?.value)
    else {
        return None;
    };
    let url = client.url.as_ref().filter(|_| client.node_access().is_none())?.reveal()?;
    let authority = url.split_once("://")?.1.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?;
    let host = host.split_once(':').map_or(host, |(name, _)| name);
    // An address in brackets needs no resolver, and a command of the set-up may make the name known.
    if host.starts_with('[') || !scenario.setup.is_empty() {
        return None;
    }
    let cause = (host, 80).to_socket_addrs().err()?;
    Some(UnresolvedHost { host: host.into(), cause })
}

/// A note for the plan if the URL is unreachable. It is not an error, because the drill may run elsewhere.
pub(super) fn note(prepared: &Prepared) -> Option<String> {
    unresolved_host(prepared).map(|error| format!("{error}; {}", UnresolvedHost::HELP))
}

/// Fails if clients on this host cannot reach their URL.
pub(super) fn check_reachable(prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
    let Some(error) = unresolved_host(prepared) else { return Ok(()) };
    let scenario = &prepared.scenario;
    let place = scenario.client().map(|client| client.place).unwrap_or_default();
    Err(vec![scenario.sources.diagnose(
        place,
        error.to_string(),
        Some(UnresolvedHost::HELP.into()),
    )])
}
