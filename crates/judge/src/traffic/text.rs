//! The sentences about the traffic of the system.

use std::collections::BTreeSet;
use std::fmt::Display;

use super::NetworkFault;
use crate::describe::{self, count};
use firedrill_record::history::run::GroupRecord;
use firedrill_record::history::traffic::{Party, Period, Route, Volume};
use firedrill_record::history::{FaultSpan, Record};
use firedrill_text::shorten;

/// How many nodes or peers a sentence names.
const NAMES_MAX: usize = 6;
/// How many faults the summary has. The evidence has all.
const FAULTS_MAX: usize = 3;

/// Lists the first names, and counts the others.
pub fn names(all: impl IntoIterator<Item = impl Display>) -> String {
    shorten::list(all, NAMES_MAX)
}

pub fn bytes(bytes: u64) -> String {
    match bytes as f64 {
        ..1e4 => format!("{bytes} bytes"),
        bytes @ ..1e7 => format!("{:.0} kB", bytes / 1e3),
        bytes => format!("{:.0} MB", bytes / 1e6),
    }
}

fn volume(volume: Volume) -> String {
    let connections = count(volume.connections as usize, "new connection");
    match volume.bytes() {
        0 if volume.connections > 0 => format!("{connections} of unknown size"),
        total => format!("{} and {connections}", bytes(total)),
    }
}

pub(super) fn total<'a>(all: Period, faults: impl Iterator<Item = NetworkFault<'a>>) -> String {
    let faults = faults.filter(|fault| fault.unmeasured().is_empty()).take(FAULTS_MAX);
    let faults = faults.map(|f| format!("; fault {} matched {}", f.span().number(), amount(&f)));
    format!(
        "the nodes had {}{}",
        volume(all.flows().into_values().sum()),
        faults.into_iter().collect::<String>()
    )
}

fn amount(fault: &NetworkFault) -> String {
    match (fault.scope.links.is_empty(), fault.failed_queries()) {
        (true, 1) => "1 DNS query".into(),
        (true, queries) => format!("{queries} DNS queries"),
        (false, _) => volume(fault.matched()),
    }
}

pub(super) fn matched(fault: &NetworkFault) -> String {
    format!("{}: matched {}", describe::fault(fault.span()), amount(fault))
}

pub(super) fn missed(record: &Record) -> String {
    let setting = match record.header.workload.client.as_str() {
        "exec" => "let the client use the addresses that it gets from firedrill",
        _ => "correct `url`, or remove it",
    };
    format!("the load caused no traffic at any node, so it went to another system; {setting}")
}

pub(super) fn unreached(record: &Record, GroupRecord { name, .. }: &GroupRecord) -> String {
    format!(
        "the load does not use {name}, so the drill cannot pass; change the request at {} to one \
         that needs {name}, or remove {name} from `reaches`",
        record.traffic.required.place
    )
}

pub(super) fn maybe_unreached(record: &Record, GroupRecord { name, .. }: &GroupRecord) -> String {
    format!(
        "the traffic of {name} is not measured, so only an error during its fault can show that \
         the load uses it; make sure that the request at {} needs {name}, and then remove {name} \
         from `reaches`",
        record.traffic.required.place
    )
}

pub(super) fn bypassed(fault: &FaultSpan, Route { caller, server, port, .. }: &Route) -> String {
    let remedy = match caller {
        Party::Node(_) => format!(
            "give {caller} the address `{{nodes.{server}.PORT}}`, or let {server} announce \
             `{{address.PORT}}`"
        ),
        _ => "use a port of `ports`, without `url`".into(),
    };
    let place = match *port {
        Route::UNIX_SOCKET => "a Unix socket".into(),
        port => format!("its port {port}"),
    };
    format!(
        "{}: {caller} reached {server} directly at {place}, and not through the proxy that \
         has the fault; {remedy}",
        describe::fault(fault)
    )
}

pub(super) fn spared(fault: &FaultSpan, Route { caller, server, port, .. }: &Route) -> String {
    let of_node = format!(", or if it is one, give it the address `{{nodes.{server}.PORT}}`");
    let of_node = if caller.is_other_process() { of_node.as_str() } else { "" };
    format!(
        "{}: {server} was busy with calls of {caller} at its port {port}, which this fault does \
         not affect; make that caller a node{of_node}",
        describe::fault(fault)
    )
}

pub(super) fn silent(fault: &FaultSpan, group: &GroupRecord, all: Period) -> String {
    let flows = all.flows();
    let peers = flows.keys().flat_map(|route| {
        let peers = group.nodes.iter().filter_map(|node| route.peer_of(node));
        peers.filter(|peer| peer.node().is_none_or(|node| !group.nodes.contains(node))).map(
            |peer| match peer {
                Party::Outside(host) if *peer == route.server => format!("{host}:{}", route.port),
                peer => peer.to_string(),
            },
        )
    });
    let traffic = match peers.into_iter().collect::<BTreeSet<_>>() {
        peers if peers.is_empty() => "had no traffic with others in the whole drill".into(),
        peers => format!("never used these links, and talked only with {}", names(peers)),
    };
    format!(
        "{}: the group {} {traffic}; cut a link that is in use, or, if its traffic passes another \
         process or container, make that a node",
        describe::fault(fault),
        group.name
    )
}

pub const WITHOUT_LOAD: &str = "it gets none or little of the load";

pub const UNMEASURED_NODE: &str = "its traffic was not measured";

pub const LIGHT_LOAD: &str = "before the first fault, it had too little load to tell from health \
                              checks, or its traffic was not measured; raise `rate`";
