//! Decides how a drill finds out whether its load reaches the nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use reqwest::redirect::Policy;

use crate::drill::traffic::{Options, Url};
use firedrill_core::condition::Condition;
use firedrill_core::model::Model;
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_judge::Spec;
use firedrill_judge::normal::BackToNormalCheck;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::traffic::RequiredGroups;
use firedrill_record::history::{Call, Step};
use firedrill_scenario::{ClientSpec, HttpClient, Scenario, split_url};

/// How long the server at the `url` may take to answer the first request.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn options(prepared: &Prepared) -> Options {
    let client = prepared.scenario.workload.as_ref().map(|workload| &workload.client.value);
    let http = client.and_then(ClientSpec::http);
    let urls = load_urls(prepared, http);
    let has_common_url =
        http.is_some_and(|http| http.node_access().is_none() && http.url.is_some());
    let has_node_fault = prepared.plan.upcoming().into_values().any(acts_on_node);
    let is_exec = matches!(client, Some(ClientSpec::Exec(_)));
    let is_tested = prepared.scenario.target.is_created() && has_node_fault;
    let has_tested_program = is_tested && is_exec;
    let tested_urls = match http {
        Some(http) if is_tested => urls.iter().filter_map(|base| url(http, base)).collect(),
        _ => vec![],
    };
    Options {
        is_indirect: has_common_url || !urls.is_empty() || is_exec,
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
        back_to_normal: back_to_normal(&prepared.scenario),
        ..Options::default()
    }
}

/// The URLs that the load uses: those of its entries, of single requests, and of the client itself.
fn load_urls<'a>(prepared: &'a Prepared, http: Option<&'a HttpClient>) -> BTreeSet<&'a str> {
    let mut urls = BTreeSet::new();
    if let Some(workload) = &prepared.scenario.workload {
        urls.extend(workload.entry_urls().map(|url| url.as_str()));
    }
    let Some(http) = http else { return urls };
    let requests = http.operations.values().chain(&http.requests);
    urls.extend(requests.filter_map(|request| request.url.as_ref()?.reveal()));
    if http.node_access().is_none()
        && let Some(url) = &http.url
    {
        urls.extend(url.reveal());
    }
    urls
}

/// Whether a condition acts on its node. Commands do not count, because they may act on any system.
fn acts_on_node(condition: Condition) -> bool {
    !Condition { commands: Default::default(), ..condition }.is_healthy()
}

/// The check `back-to-normal` with the longest limit. The traffic that tests cause ends with them, so a drill with
/// tests does not wait for it.
fn back_to_normal(scenario: &Scenario) -> Option<BackToNormalCheck> {
    if !scenario.tests.is_empty() {
        return None;
    }
    let checks = scenario.all_checks().filter_map(|check| match check {
        Spec::BackToNormal(check) => Some(check),
        _ => None,
    });
    checks.max_by_key(|check| check.within).cloned()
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

/// The request that tests the server at `base`. A gateway may forward only some requests, so this one has the headers
/// and the path of the workload.
fn url(http: &HttpClient, base: &str) -> Option<Url> {
    let (scheme, authority, prefix) = split_url(base)?;
    let is_tls = matches!(scheme, "https" | "wss");
    let scheme = if is_tls { "https" } else { "http" };
    let address = address(authority, if is_tls { 443 } else { 80 });
    let path = format!("{}{}", prefix.trim_end_matches('/'), read_path(http, base));
    let url = format!("{scheme}://{address}{}", sample_path(&path));

    // Headers with placeholders are left out.
    let headers = http
        .headers
        .iter()
        .map(|(name, value)| (name.clone(), value.value.clone()))
        .filter(|(_, value)| value.reveal().is_some_and(|text| !text.contains('{')))
        .collect();
    let access = Access {
        headers,
        tls: super::tls(http).or_else(|| is_tls.then(Default::default)),
        timeout: TIMEOUT,
        ..Access::default()
    };
    let client = access
        .client_with(&Secret::literal(&url), |builder| builder.no_proxy().redirect(Policy::none()))
        .ok()?;
    Some(Url { client, address, url })
}

/// The `host:port` of a URL's authority, which may have a login and may lack a port.
fn address(authority: &str, default_port: u16) -> String {
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    // The colons of an IPv6 address are in brackets.
    let after_brackets = host.rsplit_once(']').map_or(host, |(_, rest)| rest);
    if after_brackets.contains(':') { host.to_string() } else { format!("{host}:{default_port}") }
}

/// The path of the first GET request that may go to `base`, or else the client's `path`, or else an empty one.
fn read_path<'a>(http: &'a HttpClient, base: &str) -> &'a str {
    for request in http.operations.values().chain(&http.requests) {
        let uses_base = request.captured_url().is_none()
            && request.url.as_ref().is_none_or(|url| url.reveal() == Some(base));
        if uses_base && let ("GET", path) = request.target() {
            return path;
        }
    }
    http.path.as_ref().map(|path| path.as_str()).unwrap_or_default()
}

/// A path without its query, and with `0` for each placeholder.
fn sample_path(template: &str) -> String {
    let path = template.split_once('?').map_or(template, |(path, _)| path);
    firedrill_text::braces::replace(path, |_, _| Some("0"))
}
