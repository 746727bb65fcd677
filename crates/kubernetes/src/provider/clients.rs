//! How the clients of a scenario reach its pods: at which port, and whether from here.

use std::net::ToSocketAddrs;

use firedrill_scenario::fault::At;
use firedrill_scenario::{self as scenario, ClientSpec, Diagnostic, Target};
use firedrill_target::Refused;
use firedrill_target::provider::Prepared;

/// What to do where a Service's name is not known.
const SERVICE: &str = "the name of a Service resolves only in its cluster: use \
     `run --in-cluster`, give a URL that is reachable from here, or leave out `url` to connect \
     clients directly to the pods' `ports`";

/// The name of the port at which clients ask a pod. `None`: they do not say, or ask elsewhere.
fn wanted<'a>(client: &'a ClientSpec, spec: &'a scenario::Kubernetes) -> Option<&'a str> {
    let first = || spec.ports.keys().next().map(String::as_str);
    match client {
        ClientSpec::Exec(_) => None,
        ClientSpec::Http(http) if http.to_nodes().is_none_or(|to| to.port.is_some()) => {
            http.to_nodes()?.port
        }
        ClientSpec::Http(_) | ClientSpec::Store if !spec.ports.contains_key("client") => {
            first().or(Some("client"))
        }
        _ => Some("client"),
    }
}

/// The port by which a pod is ready: the one that the scenario names for that, else the one that clients use.
pub(super) fn ready_port(
    client: Option<&At<ClientSpec>>,
    spec: &scenario::Kubernetes,
) -> Option<u16> {
    let named = &spec.ready.port;
    let own = client.and_then(|client| wanted(client, spec)).filter(|_| !named.place.is_known());
    spec.ports.get(own.unwrap_or(&named.value)).copied()
}

/// Fails where clients have no port to ask at.
pub(super) fn has_port(client: &ClientSpec, spec: &scenario::Kubernetes) -> Result<(), Refused> {
    let Some(port) = wanted(client, spec).filter(|port| !spec.ports.contains_key(*port)) else {
        return Ok(());
    };
    let known: Vec<&str> = spec.ports.keys().map(String::as_str).collect();
    let known = match known.is_empty() {
        true => "the target has no `ports`".to_string(),
        false => format!("`ports` has only {}", known.join(", ")),
    };
    Err(Refused {
        why: format!("client `{}` connects to the pods' port `{port}`: {known}", client.name()),
        help: Some(format!("define it: `ports: {{{port}: 8080}}`")),
    })
}

/// Why the URL that clients ask cannot be reached from here, if its name does not resolve.
fn unresolved(prepared: &Prepared) -> Option<String> {
    let scenario = &prepared.scenario;
    let (Target::Kubernetes(_), ClientSpec::Http(client)) =
        (&scenario.target.value, &scenario.client()?.value)
    else {
        return None;
    };
    let url = client.url.as_ref().filter(|_| client.to_nodes().is_none())?.reveal()?;
    let authority = url.split_once("://")?.1.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?;
    let host = host.split_once(':').map_or(host, |(name, _)| name);
    // An address in brackets needs no resolver, and a command of the set-up may make the name known.
    if host.starts_with('[') || !scenario.setup.is_empty() {
        return None;
    }
    let why = (host, 80).to_socket_addrs().err()?;
    Some(format!("clients cannot reach `{host}` from here: its name does not resolve ({why})"))
}

/// What a plan says of it: the drill may run elsewhere.
pub(super) fn note(prepared: &Prepared) -> Option<String> {
    unresolved(prepared).map(|why| format!("{why}; {SERVICE}"))
}

/// Fails if clients on this machine cannot reach their URL.
pub(super) fn check_reachable(prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
    let Some(why) = unresolved(prepared) else { return Ok(()) };
    let scenario = &prepared.scenario;
    let place = scenario.client().map(|client| client.place).unwrap_or_default();
    Err(vec![scenario.sources.diagnose(place, why, Some(SERVICE.into()))])
}
