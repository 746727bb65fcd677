//! How the clients of a scenario reach its pods: through an Ingress, and whether from here.

use std::net::ToSocketAddrs;

use crate::EntryPoint;
use crate::error::UnresolvedHost;
use firedrill_core::secret::Secret;
use firedrill_platform::provider::Prepared;
use firedrill_scenario::fault::At;
use firedrill_scenario::{Diagnostic, Scenario, Target};

/// Gives the workload's client the host and the TLS setting of an Ingress.
pub(super) fn adapt(scenario: &mut Scenario, entry_point: &EntryPoint) {
    let client = scenario.workload.as_mut().and_then(|workload| workload.client.value.http_mut());
    let (EntryPoint::Ingress { host, tls_name, .. }, Some(client)) = (entry_point, client) else {
        return;
    };
    if let Some(host) = host {
        client.headers.insert("Host".into(), At::without_place(Secret::literal(host)));
    }
    let Some(name) = tls_name else { return };
    let tls = client.tls.get_or_insert_default();
    if !name.is_empty() {
        tls.server_name.get_or_insert_with(|| name.clone());
    }
    if let Some(url) = &mut client.url
        && let Some((scheme @ ("http" | "ws"), rest)) =
            url.reveal().and_then(|url| url.split_once("://"))
    {
        url.value = Secret::literal(format!("{scheme}s://{rest}"));
    }
}

/// Why the clients' URL cannot be reached from here, if its name does not resolve.
fn unresolved_host(prepared: &Prepared) -> Option<UnresolvedHost> {
    let scenario = &prepared.scenario;
    let (Target::Kubernetes(_), client) = (&scenario.target.value, scenario.client()?.http()?)
    else {
        return None;
    };
    if client.node_access().is_some() {
        return None;
    }
    let url = client.url.as_ref()?.reveal()?;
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
