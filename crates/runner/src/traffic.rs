//! How the traffic of a drill differs from that of the system's users. `plan` and the report say so, because the
//! figures hold only for such traffic.

use std::num::NonZeroU64;

use firedrill_consistency::describe::count;
use firedrill_core::model::Model;
use firedrill_platform::provider::Prepared;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Workload;
use firedrill_scenario::{ClientSpec, Connections, HttpClient, Target};
use firedrill_text::quantity::Span;
use firedrill_workload::generate::publishers;
use firedrill_workload::messages::NEWCOMERS_PER_SERVER;

/// The default limit of new connections per second. A closed connection occupies its local port for a minute, and
/// Linux has 28,000 of them for each server.
const CONNECTIONS_PER_SECOND: f64 = 250.0;
/// The same through the API server, where each connection costs the cluster 27 ms of processor time.
const FORWARDED_CONNECTIONS_PER_SECOND: f64 = 10.0;

const SERVICE: &str = "firedrill acts as the load balancer: like a Service, it sends each new \
     connection to the next ready endpoint, even if that pod fails; to use the real Service, \
     set `service`, and to test your own load balancer, `url`";
const RELAYED: &str = "clients connect to the Service's address, from outside the cluster through \
     a relay pod in each zone, which needs `agent_image`; if they cannot, firedrill chooses the \
     pods itself, and a pass lists `service-path` as not tested";
const HEALTH_CHECKED: &str = "firedrill acts as the load balancer: clients avoid a node that \
     fails or is silent for 250 ms, until a health check succeeds; without such a load balancer, \
     users see more errors";

const FINDS_PRIMARY: &str = "firedrill acts as the load balancer: clients use any node with the \
     port `client` that accepts writes, so they may bypass a proxy; to drill the proxy, give that \
     port only to it";

const SPREADS_SUBSCRIBERS: &str = "subscribers are spread over the nodes, and try another one \
     after each disconnection, as behind a load balancer";

const PING_ACKNOWLEDGES: &str = "the broker does not acknowledge messages, so each counts as \
     acknowledged when the broker has answered a ping after it";

const TAKES_ALL: &str = "clients take all elements from the queues, and discard those of others";

const CONFINED: &str = "the nodes of a datacenter that is cut off reach only each other and their \
     kubelet; readiness probes and the zone's other pods are not affected, so Services may keep \
     sending requests to these nodes";

/// Every n-th operation of the `http` client closes its connection. `None`: clients keep their connections.
pub(crate) fn renewal(prepared: &Prepared) -> Option<NonZeroU64> {
    let workload = prepared.scenario.workload.as_ref()?;
    renewal_of(
        workload.http()?,
        workload.rate.peak(),
        prepared.scenario.target.abilities().has_orchestrator,
        prepared.platform.is_forwarded(),
    )
}

fn renewal_of(
    client: &HttpClient,
    rate: f64,
    has_services: bool,
    is_forwarded: bool,
) -> Option<NonZeroU64> {
    let limit = match (client.connections, client.node_access().is_some()) {
        (Some(Connections::New), _) => return Some(NonZeroU64::MIN),
        (Some(Connections::Keep), _) => return None,
        // The health checks, and not new connections, move these clients.
        (None, true) if !has_services => return None,
        (None, true) if is_forwarded => FORWARDED_CONNECTIONS_PER_SECOND,
        (None, _) => CONNECTIONS_PER_SECOND,
    };
    NonZeroU64::new((rate / limit).ceil().max(1.0) as u64)
}

/// Lists the connections of the model `messages`. `has_choice`: there are several nodes to connect to.
fn connections(workload: &Workload, has_frames: bool, has_choice: bool) -> String {
    let keys = workload.keys.value;
    let each = workload.subscribers() as usize;
    let publishers = count(publishers(keys) as usize, "publisher");
    let users = |first: u32, end: u32| match end - first {
        1 => format!("user {first}"),
        2 => format!("users {first} and {}", first + 1),
        _ => format!("users {first} to {}", end - 1),
    };
    let mut parts = vec![];
    if workload.is_direct() {
        parts.push(format!(
            "{} for {}",
            count(each, "device"),
            match keys {
                1 => users(0, 1),
                _ => format!("each of {}", users(0, keys)),
            }
        ));
        let offline = Some(workload.offline_users()).filter(|count| *count > 0);
        parts.extend(offline.map(|n| format!("those of {} go offline", users(keys - n, keys))));
        let senders = workload.users().map(|all| format!(", who log in as {}", users(keys, all)));
        parts.push(publishers + &senders.unwrap_or_default());
    } else {
        let offline = workload.offline_subscribers() as usize;
        let further = format!(", {} and a late joiner", count(offline, "offline subscriber"));
        let further = if offline > 0 { &further } else { "" };
        parts.push(format!(
            "{}{further} for each of {}",
            count(each, "subscriber"),
            count(keys as usize, "channel")
        ));
        if has_choice && workload.http().is_none_or(|http| http.node_access().is_some()) {
            let new = count(keys.min(NEWCOMERS_PER_SERVER) as usize, "new subscriber");
            parts.push(format!("{new} at each restored or added node"));
        }
        parts.push(publishers + if has_frames { ", who connect as subscribers do" } else { "" });
    }
    format!("connections: {}", parts.join("; "))
}

/// The notes for `plan` and the report.
pub fn notes(prepared: &Prepared) -> Vec<String> {
    let mut notes = vec![];
    let workload = prepared.scenario.workload.as_ref();
    let regions = workload.map(describe_regions).unwrap_or_default();
    if !regions.is_empty() {
        notes.push(format!("regions: {}", regions.join("; ")));
    }
    let links: Vec<_> = prepared.plan.links.iter().map(ToString::to_string).collect();
    if !links.is_empty() {
        notes.push(format!("links, in each direction: {}", links.join("; ")));
    }
    if let Some(workload) = workload {
        notes.extend(rate_note(prepared, workload));
        notes.extend(client_notes(prepared, workload, !regions.is_empty()));
    }
    let is_in_pods = |node: &NodeId| prepared.plan.layout().abilities_at(node).has_orchestrator;
    if prepared.plan.upcoming().iter().any(|(node, own)| own.links.confined && is_in_pods(node)) {
        notes.push(CONFINED.into());
    }
    notes
}

/// For each region, the entries that its users try.
fn describe_regions(workload: &Workload) -> Vec<String> {
    let mut regions = vec![];
    for (name, entries) in &workload.regions {
        let entries: Vec<_> = entries.iter().map(|entry| entry.as_str()).collect();
        regions.push(format!("{name} tries {}", entries.join(", then ")));
    }
    regions
}

/// Describes rates that come from a file, or that `duration` cuts short.
fn rate_note(prepared: &Prepared, workload: &Workload) -> Option<String> {
    let rate = &workload.rate;
    let length = Span::millis(rate.length().as_millis() as u64);
    let peak = rate.peak();
    let described = format!("the rates last {length}, and reach {peak:.1}/s");
    if let Some(duration) = prepared.scenario.duration
        && duration.value < length
    {
        return Some(format!("{described}, but `duration` ends the load after {}", duration.value));
    }
    rate.file.is_some().then_some(described)
}

/// How the clients connect, and how they choose a node.
fn client_notes(prepared: &Prepared, workload: &Workload, has_regions: bool) -> Vec<String> {
    let nodes =
        prepared.scenario.workload_node_count().unwrap_or(prepared.plan.inventory.nodes().len());
    let has_choice = nodes > 1 && !has_regions;
    let http = workload.http();
    let has_frames = http.and_then(|http| http.publish.as_ref()).is_some_and(|p| p.frame.is_some());

    let mut notes = vec![];
    if workload.model == Model::Messages {
        notes.push(connections(workload, has_frames, has_choice));
        if has_choice && http.is_none_or(|http| http.node_access().is_some()) {
            notes.push(SPREADS_SUBSCRIBERS.into());
        }
    }
    if let Some(client) = http
        && !has_frames
    {
        notes.extend(http_notes(prepared, client, has_regions, has_choice));
    } else if let Some(note) = protocol_note(&workload.client.value, has_choice) {
        notes.push(note.into());
    }
    notes
}

/// The notes about a client that sends HTTP requests. `has_choice`: there are several nodes to connect to.
fn http_notes(
    prepared: &Prepared,
    client: &HttpClient,
    has_regions: bool,
    has_choice: bool,
) -> Vec<String> {
    let mut notes: Vec<String> = vec![];
    let is_balanced = client.node_access().is_some();
    if is_balanced && !has_regions {
        match &prepared.scenario.target.value {
            Target::Kubernetes(pods) if pods.ingress.is_some() => {}
            Target::Kubernetes(pods) if pods.service.is_some() => notes.push(RELAYED.into()),
            Target::Kubernetes(_) => notes.push(SERVICE.into()),
            _ if has_choice => notes.push(format!("{HEALTH_CHECKED}; to test your own, set `url`")),
            _ => {}
        }
    }
    if !is_balanced || prepared.scenario.target.abilities().has_orchestrator {
        notes.extend(kept_connections(renewal(prepared)));
    }
    if let Some(lag) = client.visible_within {
        notes.push(format!(
            "reads may be stale by {lag}, so the checks of data judge and show each read of the \
             load as if it had started that much earlier"
        ));
    }
    if client.operations.contains_key("dequeue") {
        notes.push(TAKES_ALL.into());
    }
    notes
}

/// The note about a client of a broker or a database.
fn protocol_note(client: &ClientSpec, has_choice: bool) -> Option<&'static str> {
    match client {
        ClientSpec::Mqtt(client) if client.qos == 0 => Some(PING_ACKNOWLEDGES),
        ClientSpec::Nats(client) if client.jetstream.is_none() => Some(PING_ACKNOWLEDGES),
        ClientSpec::Etcd(_) if has_choice => Some(HEALTH_CHECKED),
        ClientSpec::Postgres(_) | ClientSpec::Mysql(_) if has_choice => Some(FINDS_PRIMARY),
        _ => None,
    }
}

fn kept_connections(renewal: Option<NonZeroU64>) -> Option<String> {
    let how = match renewal.map(NonZeroU64::get) {
        Some(1) => return None,
        Some(every) => format!("only 1 in {every} operations opens a new connection"),
        None => "clients keep their connections".into(),
    };
    Some(format!(
        "{how}, so errors of new connections may go unnoticed; `connections: new` measures them"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_scenario::Scenario;

    #[test]
    fn default_opens_new_connections_up_to_a_limit() {
        let every = |client: &str, rate, has_services, is_forwarded| {
            let text = format!(
                "name: x\ntarget: {{local: {{zones: {{a: 1}}, command: [cat]}}}}\nduration: 1s\n\
                 checks: [{{availability: {{at_least: 1%}}}}]\n\
                 workload: {{model: requests, rate: 1/s, client: {{http: {client}}}}}\n"
            );
            let scenario = Scenario::configured("s.yaml", &text, None, &[]).unwrap();
            let ClientSpec::Http(client) = &scenario.client().unwrap().value else { panic!() };
            renewal_of(client, rate, has_services, is_forwarded).map(NonZeroU64::get)
        };
        let url = r#"{"url": "http://web/"}"#;
        assert_eq!(every("{}", 250.0, true, false), Some(1));
        assert_eq!(every("{}", 0.5, true, false), Some(1));
        assert_eq!(every("{}", 1000.0, true, false), Some(4));
        assert_eq!(every("{}", 50.0, true, true), Some(5));
        assert_eq!(every("{}", 50.0, false, false), None);
        assert_eq!(every(url, 50.0, true, true), Some(1));
        assert_eq!(every(url, 50.0, false, false), Some(1));
        assert_eq!(every(r#"{"connections": "new"}"#, 1000.0, true, true), Some(1));
        assert_eq!(every(r#"{"connections": "keep"}"#, 50.0, true, false), None);
    }
}
