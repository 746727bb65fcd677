//! Decides which parties share a box: none in a small system, and those of a group or a zone in a large one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use firedrill_record::history::Record;
use firedrill_record::history::traffic::{Party, Route, Volume};
use firedrill_record::inventory::NodeId;

/// The maximum number of boxes with nodes.
const UNITS_MAX: usize = 20;
/// Groups are divided by zone only up to this many boxes, because each has arrows to all zones of the next group.
const DIVIDED_MAX: usize = 12;
/// The maximum number of boxes with outside callers, and of those with outside servers.
const HOSTS_MAX: usize = 4;

/// The parties of one box.
#[derive(Debug, Default)]
pub(super) struct Unit<'a> {
    pub name: String,
    /// The group or zone around it.
    pub frame: Option<&'a str>,
    /// Empty: clients or outside hosts.
    pub nodes: Vec<&'a NodeId>,
    /// The ports at which outside hosts were called.
    pub ports: BTreeSet<u16>,
}

#[derive(Debug, Default)]
pub(super) struct Units<'a> {
    pub all: Vec<Unit<'a>>,
    nodes: BTreeMap<&'a NodeId, usize>,
    /// The other parties, each with whether it is the server.
    others: BTreeMap<(&'a Party, bool), usize>,
}

/// The frame and the name of a box.
type Key<'a> = (Option<&'a str>, &'a str);

impl<'a> Units<'a> {
    pub fn new(record: &'a Record, flows: &BTreeMap<&'a Route, Volume>) -> Units<'a> {
        let mut units = Units::default();
        units.add_others(flows, false);
        let talkers = flows.keys().flat_map(|&r| [r.caller.node(), r.server.node()]).flatten();
        let nodes = record.header.inventory.ids().chain(talkers).collect();
        for ((frame, name), nodes) in combine(record, &nodes) {
            units.nodes.extend(nodes.iter().map(|node| (*node, units.all.len())));
            units.all.push(Unit { name: name.into(), frame, nodes, ..Unit::default() });
        }
        units.add_others(flows, true);
        units
    }

    /// Adds the callers or the servers that are no nodes. The hosts with the least traffic share a box.
    fn add_others(&mut self, flows: &BTreeMap<&'a Route, Volume>, is_server: bool) {
        let mut parties = BTreeMap::<&Party, (u64, BTreeSet<u16>)>::new();
        for (&route, volume) in flows {
            let party = if is_server { &route.server } else { &route.caller };
            if party.node().is_none() {
                let (bytes, ports) = parties.entry(party).or_default();
                *bytes = bytes.saturating_add(volume.bytes());
                ports.extend(is_server.then_some(route.port));
            }
        }
        let mut parties: Vec<_> = parties.into_iter().collect();
        parties.sort_by_key(|(party, (bytes, _))| (**party != Party::Clients, Reverse(*bytes)));
        let first = self.all.len();
        let count = parties.len();
        for (at, (party, (_, ports))) in parties.into_iter().enumerate() {
            let name = match party {
                Party::Clients => "clients".into(),
                _ if at + 1 >= HOSTS_MAX && count > HOSTS_MAX => format!("{} hosts", count - at),
                party => party.to_string(),
            };
            self.all.extend((at < HOSTS_MAX).then(|| Unit { name, ..Unit::default() }));
            let unit = first + at.min(HOSTS_MAX - 1);
            self.all[unit].ports.extend(ports);
            self.others.insert((party, is_server), unit);
        }
    }

    /// The box of a node.
    pub fn of(&self, node: &NodeId) -> Option<usize> {
        self.nodes.get(node).copied()
    }

    /// The boxes of a route's caller and server.
    pub fn ends(&self, route: &Route) -> Option<(usize, usize)> {
        let find = |party: &Party, is_server| match party.node() {
            Some(node) => self.of(node),
            None => self.others.get(&(party, is_server)).copied(),
        };
        find(&route.caller, false).zip(find(&route.server, true))
    }
}

/// Combines the nodes as little as the limits allow.
fn combine<'a>(
    record: &'a Record,
    nodes: &BTreeSet<&'a NodeId>,
) -> BTreeMap<Key<'a>, Vec<&'a NodeId>> {
    let has_zones = record.header.inventory.zones().len() > 1;
    let mut levels: [BTreeMap<Key, Vec<&NodeId>>; 6] = Default::default();
    for &node in nodes {
        for (level, key) in levels.iter_mut().zip(keys_by_level(record, node, has_zones)) {
            level.entry(key).or_default().push(node);
        }
    }
    // The second level divides the groups by zone.
    let limits = [UNITS_MAX, DIVIDED_MAX, UNITS_MAX, UNITS_MAX, UNITS_MAX, UNITS_MAX];
    for (level, limit) in levels.into_iter().zip(limits) {
        if level.len() <= limit {
            return level;
        }
    }
    BTreeMap::new()
}

/// The box of a node at each level of detail, from a box for each node to one box for all.
fn keys_by_level<'a>(record: &'a Record, node: &'a NodeId, has_zones: bool) -> [Key<'a>; 6] {
    let name = node.as_str();
    // Each service of a Compose project is a group, also if it has one container.
    let group = record
        .groups
        .iter()
        .filter(|group| group.nodes.len() > 1 && group.nodes.contains(node))
        .min_by_key(|group| group.nodes.len())
        .map(|group| group.name.as_str());
    let inventory = &record.header.inventory;
    let zone = if has_zones { inventory.get(name).map(|node| node.zone.as_str()) } else { None };

    let by_node = (group.or(zone), name);
    let by_group = (None, group.unwrap_or(name));
    let by_group_and_zone = match (group, zone) {
        (Some(group), Some(zone)) => (Some(group), zone),
        _ => by_group,
    };
    let by_group_or_zone = (None, group.or(zone).unwrap_or("nodes"));
    let by_zone = (None, zone.unwrap_or("nodes"));
    let all_in_one = (None, "nodes");
    [by_node, by_group_and_zone, by_group, by_group_or_zone, by_zone, all_in_one]
}
