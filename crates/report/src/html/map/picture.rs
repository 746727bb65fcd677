//! Draws the traffic of one period: the state of each box, and an arrow for each pair of boxes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use super::layout::{Curve, Layout, shorten};
use super::units::{Unit, Units};
use crate::html::nodes::{Span, states};
use crate::traffic::{per_second, rate_of};
use firedrill_record::history::run::NodeState;
use firedrill_record::history::traffic::{FaultedLink, Period, Route, Volume};
use firedrill_record::history::{FaultSpan, NodeEvent, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;

const ARROWS_MAX: usize = 60;
const PORTS_MAX: usize = 6;
/// Traffic has moved to a used link if it has grown by this factor, and to this share of the busiest link's traffic.
const GROWTH: f64 = 2.0;
const SHARE_MIN: f64 = 0.05;

/// A time to draw. Its traffic is that of its end, when the system has settled.
#[derive(Debug, Clone, Copy)]
pub(super) struct Phase {
    pub name: &'static str,
    /// The start of the whole phase.
    since: Time,
    /// The start of the traffic to draw.
    from: Time,
    to: Time,
}

impl Phase {
    /// `length_max`: how much of its end to draw.
    pub fn new(name: &'static str, (since, to): (Time, Time), length_max: Duration) -> Phase {
        Phase { name, since, from: since.max(to - length_max), to }
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Picture {
    pub name: &'static str,
    pub time: String,
    /// One for each unit. Empty: the phase has no samples.
    pub boxes: Vec<BoxState>,
    pub arrows: Vec<Arrow>,
    /// How many arrows were left out.
    pub omitted: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct BoxState {
    pub kind: &'static str,
    pub is_leader: bool,
    pub is_measured: bool,
    pub note: String,
    title: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Arrow {
    pub kind: Kind,
    pub title: String,
    width: f64,
    curve: Curve,
}

/// The state of a link, from the least to the most important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    Ended,
    Usual,
    Unanswered,
    Grown,
    Impaired,
    Cut,
    Bypassed,
}

/// The routes between two boxes.
#[derive(Debug, Default)]
struct Link {
    volume: Volume,
    /// The bytes of the first phase, per second.
    earlier_rate: f64,
    /// Whether the first box is a server, and whether the second is.
    heads: [bool; 2],
    ports: BTreeSet<u16>,
    /// What faults do to each route.
    effects: BTreeSet<Option<Kind>>,
}

/// The first phase, with which each phase is compared.
#[derive(Debug, Clone, Copy)]
struct Baseline {
    has_samples: bool,
    /// The bytes of its busiest link, per second. At least 1.
    busiest: f64,
}

pub(super) struct Painter<'a> {
    run: &'a Record,
    units: &'a Units<'a>,
    layout: &'a Layout,
    states: BTreeMap<&'a NodeId, Vec<(NodeState, Span)>>,
}

impl<'a> Painter<'a> {
    pub fn new(run: &'a Record, units: &'a Units<'a>, layout: &'a Layout) -> Painter<'a> {
        let nodes = units.all.iter().flat_map(|unit| &unit.nodes);
        let states = nodes.map(|&node| (node, states(run, node))).collect();
        Painter { run, units, layout, states }
    }

    /// Draws phases on one scale, and compares each with the first.
    pub fn paint(&self, phases: &[Phase]) -> Vec<Picture> {
        let Some(first) = phases.first().map(|phase| self.period(phase)) else { return vec![] };
        let links: Vec<_> = phases.iter().map(|phase| self.links(phase, first)).collect();
        // Later phases do not set the scale, because a replica that copies its data would dwarf all other traffic.
        let busiest = links[0].values().map(|link| link.earlier_rate).fold(1.0, f64::max);
        let baseline = Baseline { has_samples: !first.0.is_empty(), busiest };
        phases
            .iter()
            .zip(&links)
            .map(|(phase, links)| self.picture(phase, links, baseline))
            .collect()
    }

    /// Draws one phase, with its most important arrows.
    fn picture(
        &self,
        phase: &Phase,
        links: &BTreeMap<(usize, usize), Link>,
        baseline: Baseline,
    ) -> Picture {
        let clock = self.run.clock();
        let name = phase.name;
        let period = self.period(phase);
        let from = clock.seconds(phase.from.as_secs_f64());
        let to = clock.seconds(phase.to.as_secs_f64());
        let time = format!("{from:.1} to {:.1} s", to.max(from));
        if period.0.is_empty() {
            return Picture { name, time, boxes: vec![], arrows: vec![], omitted: 0 };
        }

        let leaders = self.leaders(phase.to);
        let boxes: Vec<_> =
            (0..self.units.all.len()).map(|at| self.state(at, phase, links, &leaders)).collect();
        let is_dead = |at: usize| matches!(boxes[at].kind, "down" | "paused");

        let mut arrows = vec![];
        for (&ends, link) in links {
            let rate = per_second(link.volume.bytes(), period);
            let has_dead_end = is_dead(ends.0) || is_dead(ends.1);
            let kind = link.kind(has_dead_end, link.has_grown(rate, baseline));
            arrows.push(self.arrow(ends, link, kind, (rate, baseline.busiest)));
        }
        // Later arrows are drawn on top.
        arrows.sort_by(|a, b| a.kind.cmp(&b.kind).then(a.width.total_cmp(&b.width)));
        let omitted = arrows.len().saturating_sub(ARROWS_MAX);
        Picture { name, time, boxes, arrows: arrows.split_off(omitted), omitted }
    }

    /// A phase that is shorter than a sample gets those around it.
    fn period(&self, &Phase { from, to, .. }: &Phase) -> Period<'a> {
        let inside = self.run.traffic.within(from, to);
        if inside.0.is_empty() && from < to { self.run.traffic.around(from, to) } else { inside }
    }

    /// The links that had traffic in a phase or in the `first` one, each with its lower unit first.
    fn links(&self, phase: &Phase, first: Period) -> BTreeMap<(usize, usize), Link> {
        let faulted = self.faulted_links(phase);
        let mut links = BTreeMap::<_, Link>::new();
        for (period, is_earlier) in [(first, true), (self.period(phase), false)] {
            for (route, volume) in period.flows() {
                if route.caller == route.server {
                    continue;
                }
                let Some((caller, server)) = self.units.ends(route) else { continue };
                let link = links.entry((caller.min(server), caller.max(server))).or_default();
                let server_end = if server < caller { 0 } else { 1 };
                link.heads[server_end] = true;
                link.ports.insert(route.port);
                link.effects.insert(route_effect(route, &faulted));
                if is_earlier {
                    link.earlier_rate += per_second(volume.bytes(), period);
                } else {
                    link.volume += volume;
                }
            }
        }
        // A fault of idle links would be invisible.
        if links.values().all(|link| link.effects.iter().all(Option::is_none)) {
            for (link, kind) in faulted.values().flatten() {
                let Some(peer) = link.peer.as_ref().and_then(|peer| peer.node()) else { continue };
                let (Some(a), Some(b)) = (self.units.of(&link.node), self.units.of(peer)) else {
                    continue;
                };
                let idle = || Link { effects: [Some(*kind)].into(), ..Link::default() };
                links.entry((a.min(b), a.max(b))).or_insert_with(idle);
            }
        }
        links
    }

    /// The links of the proven faults that are active in a phase, by node.
    fn faulted_links(&self, phase: &Phase) -> BTreeMap<&'a NodeId, Vec<(&'a FaultedLink, Kind)>> {
        let is_active = |fault: &FaultSpan| {
            fault.injected.as_ref().is_some_and(|c| c.unproven.is_none() && c.effective < phase.to)
                && fault.healed.as_ref().is_none_or(|heal| heal.issued > phase.from)
        };
        let record @ Record { traffic, changes, .. } = self.run;
        let mut links = BTreeMap::<_, Vec<_>>::new();
        for scope in &traffic.faults {
            if record.faults.iter().any(|fault| fault.id == scope.fault && is_active(fault)) {
                let mut changes = changes.iter().filter(|change| change.fault == scope.fault);
                let cuts = changes.any(|change| change.state >= Some(NodeState::CutOff));
                for link in &scope.links {
                    let kind = if cuts { Kind::Cut } else { Kind::Impaired };
                    links.entry(&link.node).or_default().push((link, kind));
                }
            }
        }
        links
    }

    /// The last leader that each client has seen before a time.
    fn leaders(&self, before: Time) -> Vec<&'a NodeId> {
        let last = |events: &'a Vec<NodeEvent>| {
            let leads = events.iter().filter(|e| e.kind == NodeEventKind::Leads && e.at <= before);
            leads.max_by_key(|event| event.at).map(|event| &event.node)
        };
        let of_groups = self.run.groups.iter().map(|group| &group.events);
        of_groups.chain([&self.run.nodes]).filter_map(last).collect()
    }

    fn worst_state(&self, node: &NodeId, from: Time, to: Time) -> Option<NodeState> {
        let [from, to] = [from, to].map(Time::as_secs_f64);
        // The events of a process come a little before or after the change of its fault.
        let overlap_min = ((to - from) / 2.0).min(0.5);
        let all = self.states.get(node)?.iter();
        let active = all.filter(|(_, span)| span.1.min(to) - span.0.max(from) >= overlap_min);
        active.map(|(state, _)| *state).max()
    }

    /// The state of the box of unit `at`, which is that of its worst node.
    fn state(
        &self,
        at: usize,
        phase: &Phase,
        links: &BTreeMap<(usize, usize), Link>,
        leaders: &[&NodeId],
    ) -> BoxState {
        let Unit { name, nodes, ports, .. } = &self.units.all[at];
        let period = self.period(phase);
        let states_since = |from: Time| {
            nodes
                .iter()
                .filter_map(|node| self.worst_state(node, from, phase.to))
                .collect::<Vec<_>>()
        };
        // An orchestrator may have replaced a node long before the heal.
        let mut states = states_since(phase.from);
        let earlier = states_since(phase.since);
        let was_down = states.is_empty() && earlier.contains(&NodeState::Down);
        if was_down {
            states = earlier;
        }
        let worst = states.iter().max();
        let (kind, state) = match worst {
            Some(NodeState::Down) if was_down => ("up", "was down"),
            Some(NodeState::Down) => ("down", "down"),
            Some(NodeState::Paused) => ("paused", "paused"),
            Some(NodeState::CutOff) => ("cut-off", "cut off"),
            Some(_) => ("degraded", "faulted"),
            None => (if nodes.is_empty() { "outside" } else { "up" }, ""),
        };
        let is_measured = nodes.iter().all(|node| period.measures(node));
        let is_leader = kind != "down" && matches!(nodes[..], [node] if leaders.contains(&node));

        // The box shows only the first note, and its title has all.
        let mut notes: Vec<String> = vec![];
        if worst.is_some() {
            let affected = states.iter().filter(|state| Some(*state) == worst).count();
            notes.push(if nodes.len() == 1 { state.into() } else { format!("{affected} {state}") });
        }
        if !is_measured {
            let note = if nodes.len() == 1 { "no data" } else { "incomplete" };
            notes.push(note.into());
        }
        if is_leader {
            notes.push("leader".into());
        }
        if nodes.len() > 1 {
            notes.push(format!("{} nodes", nodes.len()));
        }
        if !ports.is_empty() {
            notes.push(port_list(ports));
        }
        if is_measured {
            let volume: Volume = links
                .iter()
                .filter(|((a, b), _)| *a == at || *b == at)
                .map(|(_, link)| link.volume)
                .sum();
            notes.push(rate_of(volume, per_second(volume.bytes(), period)));
        }
        // The note has a smaller font than the name.
        let note = notes.first().map(|note| shorten(note, self.layout.boxes[at].width * 9 / 8));
        let title = format!("{name}: {}", notes.join(", "));
        BoxState { kind, is_leader, is_measured, note: note.unwrap_or_default(), title }
    }

    fn arrow(&self, ends: (usize, usize), link: &Link, kind: Kind, rates: (f64, f64)) -> Arrow {
        let (rate, busiest) = rates;
        let [a, b] = [ends.0, ends.1].map(|at| match &self.units.all[at] {
            Unit { name, frame: Some(frame), nodes, .. } if nodes.len() > 1 => {
                format!("{frame} in {name}")
            }
            unit => unit.name.clone(),
        });
        let ports = port_list(&link.ports);
        let route = match link.heads {
            [false, true] => format!("{a} → {b} {ports}"),
            [true, false] => format!("{b} → {a} {ports}"),
            [true, true] => format!("{a} ↔ {b} {ports}"),
            [false, false] => format!("{a} and {b}"),
        };
        let width_min = if kind > Kind::Usual { 1.6 } else { 0.8 };
        let width = ((34.0 * (rate / busiest).sqrt()).round() / 10.0).clamp(width_min, 4.5);
        let title = format!("{route}, {}", rate_of(link.volume, rate));
        Arrow { kind, title, width, curve: self.layout.curve(ends, link.heads) }
    }
}

impl Link {
    /// Whether traffic has moved to this link, which now has `rate` bytes per second.
    fn has_grown(&self, rate: f64, baseline: Baseline) -> bool {
        if self.earlier_rate == 0.0 {
            // Without earlier samples, the link may not be new.
            return baseline.has_samples;
        }
        rate > (GROWTH * self.earlier_rate).max(SHARE_MIN * baseline.busiest)
    }

    fn kind(&self, has_dead_end: bool, has_grown: bool) -> Kind {
        match self.effects.last().copied().flatten() {
            Some(Kind::Cut) if self.effects.len() > 1 => Kind::Impaired,
            Some(effect) => effect,
            None if self.volume == Volume::default() => Kind::Ended,
            None if has_dead_end && (self.volume.messages == 0 || self.volume.received == 0) => {
                Kind::Unanswered
            }
            None if has_grown => Kind::Grown,
            None => Kind::Usual,
        }
    }
}

/// The most important effect on a route of the faulted links at its ends. `None`: none of them names it.
fn route_effect(
    route: &Route,
    faulted: &BTreeMap<&NodeId, Vec<(&FaultedLink, Kind)>>,
) -> Option<Kind> {
    let worst = [&route.caller, &route.server]
        .into_iter()
        .filter_map(|end| faulted.get(end.node()?))
        .flatten()
        .filter(|(link, _)| link.names(route))
        .map(|(_, kind)| *kind)
        .max()?;
    Some(if route.bypasses { Kind::Bypassed } else { worst })
}

fn port_list(ports: &BTreeSet<u16>) -> String {
    match ports.len() {
        count if count > PORTS_MAX => format!("{count} ports"),
        _ => ports
            .iter()
            .map(|port| match *port {
                Route::UNIX_SOCKET => "Unix socket".into(),
                port => format!(":{port}"),
            })
            .collect::<Vec<_>>()
            .join(" "),
    }
}
