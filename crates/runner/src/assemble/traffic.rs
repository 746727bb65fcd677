//! Decides how a drill finds out whether its load reaches the nodes.

use std::time::Duration;

use crate::drill::traffic::{Options, Url};
use firedrill_http::DirectClient;
use firedrill_scenario::{ClientSpec, HttpClient, Target, split_url};
use firedrill_target::provider::Prepared;

/// How long the server at the `url` may take to answer the first request.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn options(prepared: &Prepared) -> Options {
    let client = prepared.scenario.workload.as_ref().map(|workload| &workload.client.value);
    let http = client.and_then(ClientSpec::http).filter(|http| http.node_access().is_none());
    let starts_system = match &prepared.scenario.target.value {
        Target::Local(_) => true,
        Target::Docker(docker) => docker.compose.is_some(),
        Target::Kubernetes(_) => false,
    };
    Options {
        is_indirect: http.is_some() || matches!(client, Some(ClientSpec::Exec(_))),
        url: http.filter(|_| starts_system).and_then(url),
        is_trial: prepared.is_trial,
        ..Options::default()
    }
}

/// A gateway may forward only some paths, so the request has that of the workload, up to its first placeholder.
fn url(http: &HttpClient) -> Option<Url> {
    let (scheme, host, prefix) = split_url(http.url.as_ref()?.reveal()?)?;
    let (host, is_tls) = (host.rsplit('@').next()?, matches!(scheme, "https" | "wss"));
    let has_port = host.rsplit(']').next()?.contains(':');
    let port = if is_tls { ":443" } else { ":80" };
    let requests = http.operations.values().chain(&http.requests);
    let read = requests.map(|request| request.target()).find(|(method, _)| *method == "GET");
    let path = read.map(|(_, path)| path).or(http.path.as_ref().map(|path| path.as_str()));
    let path = format!("{}{}", prefix.trim_end_matches('/'), path.unwrap_or_default());
    let tls = super::tls(http).filter(|_| is_tls);
    Some(Url {
        client: DirectClient::new(tls.as_ref(), TIMEOUT).ok()?,
        address: format!("{host}{}", if has_port { "" } else { port }),
        path: path.split(['{', '?']).next()?.into(),
    })
}
