//! Decides how a drill finds out whether its load reaches the nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use reqwest::redirect::Policy;

use crate::drill::traffic::{Options, Url};
use firedrill_core::condition::Condition;
use firedrill_core::model::Model;
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_judge::RunCheck;
use firedrill_record::history::traffic::RequiredGroups;
use firedrill_record::history::{Call, Step};
use firedrill_scenario::{ClientSpec, HttpClient, Scenario, split_url};
use firedrill_target::provider::Prepared;

/// How long the server at the `url` may take to answer the first request.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn options(prepared: &Prepared) -> Options {
    let client = prepared.scenario.workload.as_ref().map(|workload| &workload.client.value);
    let http = client.and_then(ClientSpec::http);
    let common =
        http.filter(|http| http.node_access().is_none()).and_then(|http| http.url.as_ref());
    let entries = prepared.scenario.workload.iter().flat_map(|load| load.entry_urls());
    let of_load = http.iter().flat_map(|http| http.operations.values().chain(&http.requests));
    let others = of_load.filter_map(|request| request.url.as_ref()).chain(common);
    let urls: BTreeSet<_> =
        entries.map(|url| url.as_str()).chain(others.filter_map(|url| url.reveal())).collect();
    // A command may act on any system.
    let is_of_node =
        |all: Condition| !Condition { commands: Default::default(), ..all }.is_healthy();
    let has_node_fault = prepared.plan.upcoming().into_values().any(is_of_node);
    let is_exec = matches!(client, Some(ClientSpec::Exec(_)));
    let is_tested = prepared.scenario.target.is_created() && has_node_fault;
    let has_tested_program = is_tested && is_exec;
    let tested_urls = match http {
        Some(http) if is_tested => urls.iter().filter_map(|base| url(http, base)).collect(),
        _ => vec![],
    };
    Options {
        is_indirect: common.is_some() || !urls.is_empty() || is_exec,
        urls: tested_urls,
        url_ports: urls
            .iter()
            .filter_map(|url| reqwest::Url::parse(url).ok()?.port_or_known_default())
            .collect(),
        has_clients: client.is_some(),
        program_read: if has_tested_program { read(prepared) } else { None },
        has_tested_program,
        has_node_fault,
        is_trial: prepared.is_trial,
        required: required_groups(prepared),
        limit_of_links: limit_of_links(&prepared.scenario),
        ..Options::default()
    }
}

/// The longest limit of a check `back-to-normal`. The traffic that tests cause ends with them, so a drill with tests
/// does not wait for it.
fn limit_of_links(scenario: &Scenario) -> Option<Duration> {
    if !scenario.tests.is_empty() {
        return None;
    }
    let limits = scenario.checks.iter().filter_map(|check| match &check.value {
        RunCheck::BackToNormal(check, _) => Some(check.within.0),
        _ => None,
    });
    limits.max()
}

/// The groups of `reaches` that a fault may affect.
fn required_groups(Prepared { scenario, plan, .. }: &Prepared) -> Option<RequiredGroups> {
    let workload = scenario.workload.as_ref().filter(|load| !load.reaches.is_empty())?;
    let upcoming = plan.upcoming();
    let has_fault = |name: &String| {
        let mut members = scenario.members.get(name).into_iter().flatten();
        let is_open = plan.faults.is_empty() || scenario.takes_requests();
        is_open || members.any(|node| upcoming.contains_key(node))
    };
    let request =
        workload.http().and_then(|h| h.requests.iter().chain(h.operations.values()).next());
    let mut groups = RequiredGroups::default();
    groups.names.extend(workload.reaches.iter().map(|name| name.value.clone()).filter(has_fault));
    groups.place = scenario.sources.label(request.map_or(workload.client.place, |r| r.place));
    Some(groups)
}

/// A call of the workload's model that adds nothing.
fn read(prepared: &Prepared) -> Option<Call> {
    Some(match prepared.scenario.workload.as_ref()?.model {
        Model::Register | Model::Requests => Call::Read { key: 0 },
        Model::Counter => Call::Total { key: 0 },
        Model::Set => Call::Elements { key: 0 },
        Model::Log => Call::ReadLog { key: 0, from: 0 },
        Model::Bank => Call::Balances,
        Model::ListAppend => Call::Txn { steps: [Step::Read { key: 0 }].into() },
        // The run has not filled the queue yet.
        Model::Queue => Call::Dequeue { key: 0 },
        Model::Messages | Model::Access => return None,
    })
}

/// A gateway may forward only some requests, so this one has the headers and the path of the workload.
fn url(http: &HttpClient, base: &str) -> Option<Url> {
    let (scheme, host, prefix) = split_url(base)?;
    let host = host.rsplit('@').next()?;
    let is_tls = matches!(scheme, "https" | "wss");
    let port = match (host.rsplit(']').next()?.contains(':'), is_tls) {
        (true, _) => "",
        (false, true) => ":443",
        (false, false) => ":80",
    };
    let requests = http.operations.values().chain(&http.requests);
    let requests = requests.filter(|request| {
        request.captured_url().is_none()
            && request.url.as_ref().is_none_or(|url| url.reveal() == Some(base))
    });
    let read = requests.map(|request| request.target()).find(|(method, _)| *method == "GET");
    let path = read.map(|(_, path)| path).or(http.path.as_ref().map(|path| path.as_str()));
    let path = format!("{}{}", prefix.trim_end_matches('/'), path.unwrap_or_default());
    let parts = path.split('?').next()?.split(['{', '}']).zip([false, true].into_iter().cycle());
    let path = parts.map(|(part, is_placeholder)| if is_placeholder { "0" } else { part });
    let headers = http.headers.iter().map(|(name, value)| (name.clone(), value.value.clone()));
    let headers = headers.filter(|(_, value)| value.reveal().is_some_and(|v| !v.contains('{')));
    let access = Access {
        headers: headers.collect(),
        tls: super::tls(http).or_else(|| is_tls.then(Default::default)),
        timeout: TIMEOUT,
        ..Access::default()
    };
    let scheme = if is_tls { "https" } else { "http" };
    let address = format!("{host}{port}");
    let url = format!("{scheme}://{address}{}", String::from_iter(path));
    let client = access
        .client_with(&Secret::literal(&url), |builder| builder.no_proxy().redirect(Policy::none()));
    Some(Url { client: client.ok()?, address, url })
}
