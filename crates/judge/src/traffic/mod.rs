//! Whether the system felt the load and the network faults, by its own traffic. A probe shows only that a fault is in
//! effect, not that the system's traffic takes that path.
//!
//! A run without measured traffic is judged without it.
//!
//! May use `times` and `claims`.

mod groups;
mod kept;
mod load;
mod shares;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use crate::claims::claim::Doubt;
use crate::times::window::Window;
use crate::{Analysis, Code, Finding};
use firedrill_record::history::run::GroupRecord;
use firedrill_record::history::traffic::{FaultScope, Party, Period, Route, Volume};
use firedrill_record::history::{FaultSpan, Record, Time};
use firedrill_record::inventory::NodeId;
pub use groups::{reached_groups, unreached_warnings};
pub use kept::{KeptConnections, kept_connections};
pub(crate) use load::{Reach, busy_at_times, busy_routes, reach, steady};
pub use shares::Share;

/// Traffic this long before a fault shows that its links were in use. A node does not count what a fault drops on
/// arrival, and a caller may wait for a lost answer.
const LEAD: Duration = Duration::from_secs(2);

/// A network fault that was injected.
#[derive(Debug, Clone, Copy)]
pub struct NetworkFault<'a> {
    run: &'a Record,
    window: Window<'a>,
    /// The traffic on which it acts.
    pub scope: &'a FaultScope,
}

impl<'a> NetworkFault<'a> {
    /// All network faults of a run whose traffic was measured.
    pub fn all(run: &'a Record) -> impl Iterator<Item = NetworkFault<'a>> + Clone {
        let is_measured = !run.traffic.samples.is_empty();
        let scopes = if is_measured { run.traffic.faults.as_slice() } else { &[] };
        scopes.iter().filter_map(move |scope| {
            let fault = run.faults.iter().find(|fault| fault.id == scope.fault)?;
            Some(NetworkFault { run, window: Window::of(run, fault)?, scope })
        })
    }

    /// The fault.
    pub fn span(&self) -> &'a FaultSpan {
        self.window.fault
    }

    /// The samples of its time. A fault that is shorter than a sample gets those around it.
    pub fn period(&self) -> Period<'a> {
        let traffic = &self.run.traffic;
        let from = self.window.injected.issued;
        let to = self.window.end();
        let inside = traffic.within(from, to);
        if inside.0.is_empty() { traffic.around(from, to) } else { inside }
    }

    /// Whether a route is on one of its links.
    pub fn names(&self, route: &Route) -> bool {
        self.scope.links.iter().any(|link| link.names(route))
    }

    /// The traffic that it has matched.
    pub fn matched(&self) -> Volume {
        let flows = self.flows(self.period()).into_iter();
        flows.filter(|(route, _)| !route.bypasses).map(|(_, volume)| volume).sum()
    }

    /// How many DNS queries it has affected.
    pub fn failed_queries(&self) -> u64 {
        let samples = self.run.traffic.around(self.window.injected.issued, self.window.end()).0;
        let counts = samples.iter().flat_map(|sample| &sample.reading.failed_queries);
        counts.filter(|(node, _)| self.scope.dns.contains(*node)).map(|(_, count)| count).sum()
    }

    fn flows(&self, period: Period<'a>) -> BTreeMap<&'a Route, Volume> {
        let mut flows = period.flows();
        flows.retain(|route, _| self.names(route));
        flows
    }

    /// Its time, and that just before it.
    fn with_lead(&self) -> Period<'a> {
        self.run.traffic.around(self.window.injected.issued - LEAD, self.window.end())
    }

    /// Whether its links had at most health checks, just before it and during it.
    pub(crate) fn is_idle(&self) -> bool {
        let at = self.window.injected.issued;
        let periods = [self.run.traffic.around(at - LEAD, at), self.period()];
        let mut busy = periods.into_iter().flat_map(|period| busy_routes(self.run, period));
        !self.scope.links.is_empty() && !busy.any(|route| self.names(route))
    }

    /// Whether clearly fewer operations succeeded or messages arrived than just before, with no other fault in effect.
    /// Its links were then in use, however light their traffic looks.
    pub(crate) fn was_noticed(&self) -> bool {
        let from = self.window.injected.issued;
        let to = self.window.end();
        let active_faults = Window::all(self.run)
            .filter(|other| other.injected.issued <= to && other.end() >= from)
            .count();
        if active_faults != 1 {
            return false;
        }
        let successes: Vec<Time> = self
            .run
            .operations
            .iter()
            .filter(|operation| operation.outcome.is_ok())
            .filter_map(|operation| operation.returned)
            .collect();
        if has_rate_fallen(&successes, from, to) {
            return true;
        }
        let arrivals: Vec<Time> = self
            .run
            .subscriptions
            .iter()
            .flat_map(|all| &all.subscribers)
            .flat_map(|subscriber| &subscriber.deliveries)
            .map(|delivery| delivery.at)
            .collect();
        has_rate_fallen(&arrivals, from, to)
    }

    /// The nodes at its links and with its DNS fault, if their traffic is unknown.
    pub(crate) fn unmeasured(&self) -> BTreeSet<&'a NodeId> {
        let ends = self.scope.links.iter().map(|link| &link.node).chain(&self.scope.dns);
        ends.filter(|node| !self.with_lead().measures(node)).collect()
    }

    /// A route between its sides that it has missed.
    fn bypass(&self) -> Option<&'a Route> {
        let flows = self.flows(self.run.traffic.around(Time::ZERO, self.window.end()));
        flows.into_keys().find(|route| route.bypasses)
    }

    /// Whether a route had a message for each operation just before it, and its own links had fewer. Frequent health
    /// checks keep a link busy, but do not make it the path of the load.
    fn carries_less_than(&self, route: &Route) -> bool {
        let at = self.window.injected.issued;
        let before = self.run.traffic.around(at - LEAD, at);
        let own: Volume = self.flows(before).into_values().sum();
        let other = before.flows().get(route).map_or(0, |volume| volume.messages);
        let operations = load::operations(self.run, before);
        own.messages < operations && operations <= other
    }

    /// A route on which an outside host carried the load to a node, past this fault: it is meant for the clients of
    /// that node, for a node that called that host, or for a link that did not carry the load, although its other end
    /// had the load, too.
    fn spared_caller(&self) -> Option<&'a Route> {
        let busy = busy_routes(self.run, self.period());
        let is_idle = self.is_idle();
        for &route in &busy {
            if !matches!(route.caller, Party::Outside(_)) || self.names(route) {
                continue;
            }
            if self.names_with_caller(route, &Party::Clients) {
                return Some(route);
            }
            // The host relays the calls that the fault is meant for.
            let is_relayed = busy.iter().any(|other| {
                self.names_with_caller(route, &other.caller)
                    && is_same_host(&other.server, &route.caller)
            });
            if is_relayed {
                return Some(route);
            }
            // The other end of the fault's link has the load, but does not pass it on over that link.
            let has_peer_with_load = busy.iter().any(|other| {
                self.names_with_caller(route, &other.server) && other.caller == Party::Clients
            });
            if has_peer_with_load && (is_idle || self.carries_less_than(route)) {
                return Some(route);
            }
        }
        None
    }

    /// Whether a route would be on one of its links if it had this caller.
    fn names_with_caller(&self, route: &Route, caller: &Party) -> bool {
        self.names(&Route::new(caller.clone(), route.server.clone(), route.port))
    }

    /// A whole group that it cuts off from another one, and that never had traffic on any of its links. If other links
    /// had traffic, only its victims count: the rest of the system may have a group that never talks to them.
    fn silent_group(&self) -> Option<&'a GroupRecord> {
        let groups = whole_groups(self.run);
        let own_flows = self.flows(self.run.traffic.all());
        let mut silent = vec![];
        for &group in &groups {
            let is_victim = group.nodes.iter().all(|node| self.span().nodes.contains(node));
            if (is_victim || own_flows.is_empty())
                && groups.iter().any(|other| self.separates(group, other))
                && !own_flows.keys().any(|route| has_end_in(route, group))
            {
                silent.push(group);
            }
        }
        // Of two sides that never talked, the quieter one is more likely to be unused.
        let all_flows = self.run.traffic.all().flows();
        silent
            .into_iter()
            .min_by_key(|group| all_flows.keys().filter(|route| has_end_in(route, group)).count())
    }

    /// Whether it acts on all traffic between two groups.
    fn separates(&self, group: &GroupRecord, other: &GroupRecord) -> bool {
        group.nodes.iter().all(|a| other.nodes.iter().all(|b| self.has_whole_link(a, b)))
    }

    /// Whether it has a link between two nodes, in either direction, that is not limited to some ports.
    fn has_whole_link(&self, a: &NodeId, b: &NodeId) -> bool {
        self.scope.links.iter().filter(|link| link.ports.is_empty()).any(|link| {
            let ends = (&link.node, link.peer.as_ref().and_then(Party::node));
            ends == (a, Some(b)) || ends == (b, Some(a))
        })
    }

    /// Why the system may not have felt the fault. `is_planned`: the author of a scenario expects an effect.
    fn doubt(&self, is_planned: bool) -> Option<Doubt> {
        if let Some(route) = self.bypass() {
            return Some((Code::FaultBypassed, text::bypassed(self.span(), route)));
        }
        if !is_planned {
            return None;
        }
        if let Some(route) = self.spared_caller() {
            return Some((Code::FaultBypassed, text::spared(self.span(), route)));
        }
        let group = self.silent_group()?;
        if !self.unmeasured().is_empty() {
            return None;
        }
        Some((Code::NoTraffic, text::silent(self.span(), group, self.run.traffic.all())))
    }
}

/// Whether the events at these times were clearly rarer between `from` and `to` than just before.
fn has_rate_fallen(times: &[Time], from: Time, to: Time) -> bool {
    let length = to.since(from).min(LEAD);
    let count_from =
        |start: Time| times.iter().filter(|at| (start..start + length).contains(at)).count() as f64;
    let before = count_from(from - length);
    // Chance explains a few times the square root of a count.
    let chance = 2.0 * before.sqrt();
    if before - count_from(from) > chance {
        return true;
    }
    // A leader that is cut off from its lock goes on until that expires. Of many periods, only a deep fall counts.
    let periods = (to.since(from).as_millis() / LEAD.as_millis()) as u32;
    (1..periods)
        .map(|period| count_from(from + LEAD * period))
        .any(|after| before - after > chance && after < before / 2.0)
}

/// Whether a node of this group is the caller or the server of a route.
fn has_end_in(route: &Route, group: &GroupRecord) -> bool {
    group.nodes.iter().any(|node| route.peer_of(node).is_some())
}

/// Whether a server may also be this caller. Local processes that are not nodes have no name of their own.
fn is_same_host(server: &Party, caller: &Party) -> bool {
    let is_local = |host: &str| host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    server == caller
        || caller.is_other_process() && matches!(server, Party::Outside(host) if is_local(host))
}

/// The groups that have run, and are not a part of another one, as each service of a Compose project can be.
pub(crate) fn whole_groups(record: &Record) -> Vec<&GroupRecord> {
    let has_run = |node| record.traffic.samples.iter().any(|s| !s.reading.stopped.contains(node));
    let is_part = |group: &GroupRecord| {
        let mut larger = record.groups.iter().filter(|other| other.nodes.len() > group.nodes.len());
        larger.any(|other| group.nodes.iter().all(|node| other.nodes.contains(node)))
    };
    record
        .groups
        .iter()
        .filter(|group| group.nodes.iter().any(has_run) && !is_part(group))
        .collect()
}

/// Judges the traffic. `None`: it was not measured.
pub(crate) fn judge(record: &Record, analysis: &Analysis, has_checks: bool) -> Option<Finding> {
    let all = record.traffic.all();
    let faults = NetworkFault::all(record);
    let unreached = if has_checks { groups::doubt(record, analysis) } else { None };
    if unreached.is_none() && !record.header.inventory.ids().any(|node| all.measures(node)) {
        return None;
    }

    let mut finding = if reach(record, analysis) == Reach::Missed {
        Finding::new(Code::LoadMissedNodes, text::missed(record))
    } else if let Some((code, summary)) = unreached {
        Finding::new(code, summary)
    } else if let Some(finding) = unfelt_fault(record, has_checks) {
        finding
    } else {
        Finding::new(Code::Ok, text::total(all, faults.clone()))
    };

    for fault in faults.filter(|fault| fault.unmeasured().is_empty()) {
        let number = fault.span().number();
        let matched = fault.matched();
        let figures = if fault.scope.links.is_empty() {
            vec![("queries", fault.failed_queries())]
        } else {
            vec![("bytes", matched.bytes()), ("connections", matched.connections)]
        };
        let name = |what| format!("fault{number}_matched_{what}");
        finding.figures.extend(figures.into_iter().map(|(what, count)| (name(what), count as f64)));
        finding.evidence.push(text::matched(&fault));
    }
    Some(finding)
}

/// The finding for the first network fault that the system may not have felt.
fn unfelt_fault(record: &Record, has_checks: bool) -> Option<Finding> {
    for fault in NetworkFault::all(record) {
        let is_planned = has_checks && fault.span().is_planned() && !fault.scope.is_from_search;
        if let Some((code, summary)) = fault.doubt(is_planned) {
            return Some(Finding::new(code, summary).during(Some(fault.span())));
        }
    }
    None
}
