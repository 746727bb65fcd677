//! The measured traffic as tables, for the page of a run and for `firedrill nodes --traffic`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::layout::{number, table};
use crate::plain::one_line;
use firedrill_core::secret::scrub;
use firedrill_record::abilities::TargetKind;
use firedrill_record::history::Record;
use firedrill_record::history::traffic::{Party, Period, Route, Volume};
use firedrill_record::inventory::NodeId;

const DNS_PORT: u16 = 53;

/// The cells of a table, with the header in the first row.
pub(crate) type Rows = Vec<Vec<String>>;

/// Lists the routes and the totals of each node. `None`: the run has no samples.
pub fn text(record: &Record) -> Option<String> {
    let all = Some(record.traffic.all()).filter(|all| !all.0.is_empty())?;
    let render = |mut rows: Rows| {
        rows.iter_mut().flatten().for_each(|cell| *cell = one_line(&scrub(cell)));
        table(&rows)
    };
    let routes = Some(routes(all)).filter(|rows| rows.len() > 1);
    let routes = routes.map_or("no traffic was seen\n".into(), render);
    let unmeasured = unmeasured(record).map(|why| format!("\n{}\n", one_line(&why)));
    Some(format!(
        "traffic of {:.1} s\n\n{routes}\n{}{}{}",
        all.length().as_secs_f64(),
        render(nodes(record)),
        unmeasured.unwrap_or_default(),
        dependencies(record)
    ))
}

/// The section `dependencies` for the servers that nodes have called, or nothing. A group's calls to itself do not
/// count.
fn dependencies(record: &Record) -> String {
    let is_local = record.header.layout().is_local();
    let all: BTreeSet<Dependency> = record
        .traffic
        .all()
        .flows()
        .into_keys()
        .filter_map(|route| dependency(record, route, is_local))
        .collect();
    if all.is_empty() {
        return String::new();
    }

    let mut section = String::from(
        "\n# For the fault `dependency`. Replace the address of a host with the name that \
        nodes call.\ndependencies:\n",
    );
    // A name that repeats gets a number.
    let mut counts = BTreeMap::<&String, u32>::new();
    for Dependency { name, fields } in &all {
        let count = counts.entry(name).or_default();
        *count += 1;
        let suffix = if *count > 1 { format!("-{count}") } else { String::new() };
        section += &format!("  {name}{suffix}: {}\n", one_line(&scrub(fields)));
    }
    section
}

/// An entry of the section `dependencies`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Dependency {
    name: String,
    /// Its definition, as a YAML mapping.
    fields: String,
}

/// The entry for the server of a route. `None`: the route is no call of a node to another group or to a host.
fn dependency(record: &Record, route: &Route, is_local: bool) -> Option<Dependency> {
    let port = route.port;
    if [Route::UNIX_SOCKET, DNS_PORT].contains(&port) {
        return None;
    }
    let caller = route.caller.node()?;
    let (name, fields) = match &route.server {
        Party::Node(server) => {
            let group = record
                .groups
                .iter()
                .filter(|group| group.nodes.contains(server))
                .min_by_key(|group| group.nodes.len())?;
            if group.nodes.contains(caller) {
                return None;
            }
            let name = &group.name;
            let port_field = if is_local { String::new() } else { format!(", port: {port}") };
            (name, format!("{{group: {name:?}{port_field}}}"))
        }
        // A name with a space is a description, such as `Party::OTHER_PROCESSES`.
        Party::Outside(host) if !host.contains(' ') => {
            (host, format!("{{host: {host:?}, port: {port}}}"))
        }
        _ => return None,
    };
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    Some(Dependency { name, fields })
}

/// A row for each route, the busiest first.
pub(crate) fn routes(period: Period) -> Rows {
    let mut flows: Vec<_> = period.flows().into_iter().collect();
    flows.sort_by_key(|(_, volume)| Reverse(volume.bytes()));
    let name = |party: &Party| match party {
        Party::Clients => "clients".into(),
        party => party.to_string(),
    };
    let rows = flows.into_iter().map(|(route, volume)| {
        let port = match route.port {
            Route::UNIX_SOCKET => "Unix socket".into(),
            port => port.to_string(),
        };
        let route = [name(&route.caller), name(&route.server), port];
        route.into_iter().chain(rates(volume, period)).collect()
    });
    let header = ["caller", "server", "port", "connections", "to server", "to caller"];
    [header.map(String::from).to_vec()].into_iter().chain(rows).collect()
}

/// A row for each node, in the order of the inventory.
pub(crate) fn nodes(record: &Record) -> Rows {
    let all = record.traffic.all();
    let mut totals = BTreeMap::<&NodeId, Volume>::new();
    for (route, volume) in all.flows() {
        let reversed = Volume::new(volume.connections, 0, volume.received, volume.sent);
        for (party, volume) in [(&route.caller, volume), (&route.server, reversed)] {
            party.node().into_iter().for_each(|node| *totals.entry(node).or_default() += volume);
        }
    }
    let rows = record.header.inventory.nodes().iter().map(|node| {
        let rates = if all.measures(&node.id) {
            rates(totals.get(&node.id).copied().unwrap_or_default(), all)
        } else {
            ["not measured", "", ""].map(String::from)
        };
        let groups = record.groups.iter().filter(|group| group.nodes.contains(&node.id));
        let groups = groups.map(|group| group.name.as_str()).collect::<Vec<_>>().join(", ");
        [node.id.to_string(), node.zone.clone(), groups].into_iter().chain(rates).collect()
    });
    let header = ["node", "zone", "groups", "connections", "sent", "received"];
    [header.map(String::from).to_vec()].into_iter().chain(rows).collect()
}

/// Says why nodes were not measured, if there are any.
pub(crate) fn unmeasured(record: &Record) -> Option<String> {
    let header = &record.header;
    let all = record.traffic.all();
    let layout = header.layout();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in header.inventory.ids().filter(|node| !all.measures(node)) {
        *counts.entry(why_unmeasured(layout.kind_of(node))).or_default() += 1;
    }
    let clauses: Vec<String> = counts
        .into_iter()
        .map(|(reason, count)| format!("{} not measured: {reason}", crate::plural(count, "node")))
        .collect();
    if clauses.is_empty() { None } else { Some(clauses.join("; ")) }
}

fn why_unmeasured(site: Option<TargetKind>) -> &'static str {
    match site {
        Some(TargetKind::Kubernetes) => "a pod is measured only while it has a network agent",
        Some(TargetKind::Docker) => {
            "a container is measured only while it runs and its agent can count packets"
        }
        Some(TargetKind::External) => "firedrill has no agent next to an external node",
        Some(TargetKind::Local | TargetKind::Sites) | None => {
            "firedrill could not list the sockets of this machine"
        }
    }
}

fn rates(volume: Volume, period: Period) -> [String; 3] {
    let connections = match per_second(volume.connections, period) {
        rate @ 10.0.. => rate.round(),
        rate => (rate * 100.0).round() / 100.0,
    };
    let [sent, received] =
        [volume.sent, volume.received].map(|bytes| rate_of(volume, per_second(bytes, period)));
    [format!("{}/s", number(connections)), sent, received]
}

/// A rate of the bytes of a volume. Connections without any byte were too short to be measured, or were refused.
pub(crate) fn rate_of(volume: Volume, rate: f64) -> String {
    let is_unknown = volume.bytes() == 0 && volume.connections + volume.messages > 0;
    if is_unknown { "unknown".into() } else { byte_rate(rate) }
}

pub(crate) fn per_second(count: u64, period: Period) -> f64 {
    count as f64 / period.length().as_secs_f64().max(1e-3)
}

/// Bytes per second, rounded for reading: `310 B/s`, `4.2 kB/s`, `12 MB/s`.
fn byte_rate(rate: f64) -> String {
    let units = [(1e9, "GB"), (1e6, "MB"), (1e3, "kB")];
    match units.into_iter().find(|(size, _)| rate >= *size) {
        Some((size, unit)) if rate < 10.0 * size => format!("{:.1} {unit}/s", rate / size),
        Some((size, unit)) => format!("{:.0} {unit}/s", rate / size),
        None => format!("{:.0} B/s", rate.ceil()),
    }
}
