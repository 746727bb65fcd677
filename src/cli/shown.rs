//! The state of a drill for display: each event as text, and the accumulated state. Both the live view and the plain
//! lines use it. It has no terminal code.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use firedrill_check::history::{NodeEvent, NodeEventKind, SampleValue, Standing, Time};
use firedrill_check::inventory::NodeId;
use firedrill_check::quantity::Level;
use firedrill_core::secret::scrub;
use firedrill_report::{plain, plural};
use firedrill_runner::drill::event::{Began, Event, Planned, Progress, Stamped};

/// How important an event is to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    /// The drill goes as planned.
    Plain,
    /// A fault was injected or healed.
    Mark,
    /// Something is wrong.
    Alarm,
}

/// The phase in which faults wait for the steady state.
const GETTING_READY: &str = "getting ready";

/// Formats an event as one line. `None`: the event only updates measurements. `real_traffic`: the drill has no
/// workload.
pub(super) fn words(event: &Event, real_traffic: bool) -> Option<(Weight, String)> {
    let load = if real_traffic { "observation" } else { "load" };
    let (weight, text) = match event {
        Event::Progress(_) | Event::Observed { .. } => return None,
        Event::Began(began) => (Weight::Plain, began_words(began)),
        Event::Command { stage, command } => (Weight::Plain, format!("{stage}: {command}")),
        Event::NodesReady(inventory) => {
            let nodes = inventory.nodes().len();
            let are = if nodes == 1 { "is" } else { "are" };
            (Weight::Plain, format!("{} {are} ready", plural(nodes, "node")))
        }
        Event::LoadBegan => (Weight::Plain, format!("{load} begins")),
        Event::NotSteadyYet { steady, missed, wait } => {
            let (success, rate) = (steady.success.rounded(), steady.rate);
            let wait = humantime::format_duration(*wait);
            let figures = (!real_traffic).then(|| format!("{success} ok at {rate:.0}/s"));
            let found: Vec<String> = figures.into_iter().chain(missed.clone()).collect();
            let text = format!("no steady state yet: {}", found.join("; "));
            (Weight::Plain, format!("{text}; the faults wait for it, at most {wait}"))
        }
        Event::NotRecoveredYet { left } => {
            let left = Duration::from_secs(left.as_secs_f64().ceil() as u64);
            let left = humantime::format_duration(left);
            let text = format!("not recovered yet; the {load} continues for up to {left}");
            (Weight::Plain, text)
        }
        Event::Postponed { id, why } => (Weight::Plain, format!("fault {} waits: {why}", id + 1)),
        Event::Observing { left } => {
            let left = clock(*left + Duration::from_secs(1));
            (
                Weight::Plain,
                format!("probes need more samples; the {load} continues for up to {left}"),
            )
        }
        Event::Steady(s) if real_traffic => match s.held {
            true => (Weight::Plain, "steady state holds: the probes meet their limits".into()),
            false => (Weight::Alarm, "steady state NOT reached".into()),
        },
        Event::Steady(s) => {
            let figures = format!("{} ok at {:.0}/s", s.success, s.rate);
            match s.held {
                true => (Weight::Plain, format!("steady state holds: {figures}")),
                false => (Weight::Alarm, format!("steady state NOT reached: {figures}")),
            }
        }
        Event::Injecting { id, what } => {
            (Weight::Plain, format!("fault {}: injecting: {what}", id + 1))
        }
        Event::Injected { id, what, took, unproven, .. } => {
            changed("injected", *id, what, *took, unproven.as_deref())
        }
        Event::Healed { id, what, took, unproven, .. } => {
            changed("healed", *id, what, *took, unproven.as_deref())
        }
        Event::Node(event) => node_words(event),
        Event::Aborting(why) => (Weight::Alarm, format!("ABORTING: {why}")),
        Event::LoadEnded => (Weight::Plain, format!("{load} ends")),
        Event::MembersAwaited { limit } => {
            let most = millis(*limit);
            (Weight::Plain, format!("waiting for all members to catch up, at most {most}"))
        }
        Event::FinalReads { reads } => {
            (Weight::Plain, format!("all faults healed; {} at the end", plural(*reads, "read")))
        }
        Event::CleanedUp { data, kept: None } => (Weight::Plain, format!("removed {data}")),
        Event::CleanedUp { data, kept: Some(why) } => (Weight::Mark, format!("kept {data}: {why}")),
        Event::Stopping => (Weight::Plain, "restoring the target".into()),
        Event::Ended { left_behind } if left_behind.is_empty() => {
            (Weight::Plain, "ended, target restored".into())
        }
        Event::Ended { left_behind } => {
            (Weight::Alarm, format!("ended, NOT RESTORED: {}", left_behind.join("; ")))
        }
    };
    let line: Vec<String> = plain(&scrub(&text)).lines().map(|l| l.trim().to_string()).collect();
    Some((weight, line.join(" ")))
}

fn began_words(began: &Began) -> String {
    format!(
        "{}: {} of {} in {}, {} in {}, seed {}",
        began.run,
        began.target,
        plural(began.inventory.nodes().len(), "node"),
        plural(began.inventory.zones().len(), "zone"),
        plural(began.faults.len(), "fault"),
        clock(began.load),
        began.seed,
    )
}

fn changed(verb: &str, id: u32, what: &str, took: Duration, no: Option<&str>) -> (Weight, String) {
    let (id, took) = (id + 1, millis(took));
    match no {
        None => (Weight::Mark, format!("fault {id}: {verb} in {took}: {what}")),
        Some(why) => (Weight::Alarm, format!("fault {id}: {verb}, NOT PROVEN: {what}: {why}")),
    }
}

fn node_words(NodeEvent { node, kind, .. }: &NodeEvent) -> (Weight, String) {
    match kind {
        NodeEventKind::Started => (Weight::Plain, format!("{node} is started")),
        NodeEventKind::Ready => (Weight::Plain, format!("{node} is ready")),
        NodeEventKind::Ended(how) => (Weight::Plain, format!("{node} ended as intended: {how}")),
        NodeEventKind::Died(how) => (Weight::Alarm, format!("{node} DIED unexpectedly: {how}")),
        NodeEventKind::Leads => (Weight::Plain, format!("{node} leads")),
        NodeEventKind::Noticed(noticed) => (Weight::Plain, format!("{node} {}", noticed.words())),
        NodeEventKind::Stands { standing: Standing::Full, .. } => {
            (Weight::Plain, format!("{node} caught up"))
        }
        NodeEventKind::Stands { standing, .. } => {
            (Weight::Plain, format!("{node} is {}", standing.words()))
        }
    }
}

/// Formats the latest samples of all probes: `login ok, replicas 3`.
pub(super) fn samples(latest: &[(String, SampleValue)]) -> String {
    let sample = |(name, value): &(String, SampleValue)| match value {
        SampleValue::Number(figure) => format!("{name} {}", Level::Number(0.0).show(*figure)),
        SampleValue::Holds => format!("{name} ok"),
        SampleValue::Fails(why) => format!("{name} FAILS: {why}"),
        SampleValue::Unknown(why) => format!("{name} unknown: {why}"),
    };
    let all: Vec<String> = latest.iter().map(sample).collect();
    match all.is_empty() {
        true => "no sample yet".into(),
        false => one_line(&scrub(&all.join(", "))),
    }
}

/// Minutes and seconds: `1:05`.
pub(super) fn clock(span: Duration) -> String {
    format!("{}:{:02}", span.as_secs() / 60, span.as_secs() % 60)
}

/// `0.42 ms`, `12 ms`, `1.2 s`.
pub(super) fn millis(span: Duration) -> String {
    let ms = span.as_secs_f64() * 1e3;
    match ms {
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 1_000.0 => format!("{ms:.0} ms"),
        ms => format!("{:.1} s", ms / 1e3),
    }
}

/// The progress of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Course {
    /// Not due yet.
    Planned,
    /// Being injected.
    Injecting,
    /// Active since this time.
    Active(Time),
    /// Was active between these times.
    Over(Time, Time),
}

/// A fault with its plan and progress.
#[derive(Debug, Clone)]
pub(super) struct Fault {
    pub planned: Planned,
    /// Description, with the nodes that were selected at injection time.
    pub what: String,
    pub course: Course,
    pub unproven: bool,
}

/// A node's zone and its last known state.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub zone: String,
    /// `up`, `starting`, `down` or `died`; empty if unknown.
    pub state: &'static str,
    pub leads: bool,
}

/// How many past throughput values to keep.
const PAST: usize = 400;

/// The accumulated state of a drill.
#[derive(Debug, Default)]
pub(super) struct State {
    pub scenario: String,
    pub target: String,
    pub seed: u64,
    pub load: Duration,
    /// The current phase, in one or two words.
    pub phase: &'static str,
    /// Time of the latest event.
    pub now: Time,
    pub load_began: Option<Time>,
    pub faults: Vec<Fault>,
    pub nodes: BTreeMap<NodeId, Node>,
    pub progress: Option<Progress>,
    /// Past throughput in operations per second, latest last.
    pub rates: VecDeque<f64>,
    /// The latest samples of all probes, if the drill has no workload.
    pub observed: Option<String>,
}

impl State {
    /// Updates the state with an event.
    pub fn take(&mut self, Stamped { at, event }: &Stamped) {
        self.now = self.now.max(*at);
        match event {
            Event::Began(began) => self.begin(began),
            Event::Command { stage, .. } => self.phase = stage,
            Event::NodesReady(inventory) => {
                for node in inventory.nodes() {
                    let known = self.nodes.entry(node.id.clone()).or_default();
                    known.zone.clone_from(&node.zone);
                    known.state = "up";
                }
            }
            Event::LoadBegan => (self.load_began, self.phase) = (Some(*at), self.under_load()),
            Event::Injecting { id, what } => self.fault(*id, what, false, |_| Course::Injecting),
            Event::Injected { id, what, unproven, .. } => {
                self.fault(*id, what, unproven.is_some(), |_| Course::Active(*at));
            }
            Event::Healed { id, what, unproven, .. } => {
                self.fault(*id, what, unproven.is_some(), |course| match course {
                    Course::Active(from) => Course::Over(from, *at),
                    _ => Course::Over(*at, *at),
                });
            }
            Event::Node(event) => self.node(event),
            Event::Progress(progress) => {
                self.rates.push_back(progress.rate);
                self.rates.drain(..self.rates.len().saturating_sub(PAST));
                self.progress = Some(progress.clone());
            }
            Event::Observed { latest, .. } => self.observed = Some(samples(latest)),
            Event::Aborting(_) => self.phase = "aborting",
            Event::LoadEnded if self.real_traffic() => self.phase = "observed",
            Event::LoadEnded => self.phase = "load ended",
            Event::MembersAwaited { .. } => self.phase = "members",
            Event::FinalReads { .. } => self.phase = "final reads",
            Event::CleanedUp { .. } | Event::Stopping => self.phase = "stopping",
            Event::Ended { .. } => self.phase = "ended",
            Event::NotSteadyYet { .. } => self.phase = GETTING_READY,
            // The load's start time is moved so that the first fault is due now, because the plan waited for the
            // steady state.
            Event::Steady(_) if self.phase == GETTING_READY => {
                let first = self.faults.iter().map(|fault| fault.planned.at).min();
                let began = at.since(Time::ZERO).saturating_sub(first.unwrap_or_default());
                (self.load_began, self.phase) = (Some(Time::ZERO + began), self.under_load());
            }
            Event::Steady(_) | Event::NotRecoveredYet { .. } => {}
            Event::Postponed { .. } | Event::Observing { .. } => {}
        }
    }

    fn begin(&mut self, began: &Began) {
        *self = State {
            scenario: one_line(&began.scenario),
            target: one_line(&began.target),
            seed: began.seed,
            load: began.load,
            phase: "starting",
            now: self.now,
            observed: began.real_traffic.then(|| samples(&[])),
            ..State::default()
        };
        let fault = |planned: &Planned| Fault {
            what: one_line(&planned.what),
            planned: planned.clone(),
            course: Course::Planned,
            unproven: false,
        };
        self.faults = began.faults.iter().map(fault).collect();
        for node in began.inventory.nodes() {
            let state = Node { zone: node.zone.clone(), ..Node::default() };
            self.nodes.insert(node.id.clone(), state);
        }
    }

    fn fault(&mut self, id: u32, what: &str, unproven: bool, next: impl Fn(Course) -> Course) {
        if let Some(fault) = self.faults.iter_mut().find(|f| f.planned.id == id) {
            fault.what = one_line(what);
            fault.course = next(fault.course);
            fault.unproven |= unproven;
        }
    }

    fn node(&mut self, event: &NodeEvent) {
        if event.kind == NodeEventKind::Leads {
            self.nodes.values_mut().for_each(|node| node.leads = false);
        }
        let node = self.nodes.entry(event.node.clone()).or_default();
        match event.kind {
            NodeEventKind::Started => node.state = "starting",
            NodeEventKind::Ready => node.state = "up",
            NodeEventKind::Ended(_) => (node.state, node.leads) = ("down", false),
            NodeEventKind::Died(_) => (node.state, node.leads) = ("died", false),
            NodeEventKind::Leads => node.leads = true,
            // Other events report the state of the node's process.
            NodeEventKind::Noticed(_) | NodeEventKind::Stands { .. } => {}
        }
    }

    /// Whether the drill has no workload.
    pub fn real_traffic(&self) -> bool {
        self.observed.is_some()
    }

    /// The phase in which faults are injected.
    fn under_load(&self) -> &'static str {
        if self.real_traffic() { "observing" } else { "load" }
    }

    /// Time since the load began.
    pub fn elapsed(&self) -> Duration {
        self.load_began.map(|began| self.now.since(began)).unwrap_or_default()
    }

    /// The faults that are being injected or active.
    pub fn active(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|f| matches!(f.course, Course::Injecting | Course::Active(_)))
    }
}

fn one_line(text: &str) -> String {
    plain(text).replace(['\n', '\t'], " ")
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use firedrill_check::inventory::{Inventory, Node as Member};
    use firedrill_check::quantity::Ratio;

    pub fn at(ms: u64, event: Event) -> Stamped {
        Stamped { at: Time(ms * 1_000_000), event }
    }

    pub fn began() -> Event {
        let member = |id: &str, zone: &str| Member {
            id: id.into(),
            zone: zone.into(),
            endpoints: BTreeMap::new(),
        };
        let planned = |id: u32, what: &str, at_s: u64| Planned {
            id,
            fault: "kill".into(),
            what: what.into(),
            at: Duration::from_secs(at_s),
            length: Duration::from_secs(10),
        };
        Event::Began(Box::new(Began {
            run: "r1".into(),
            scenario: "leader-datacenter-loss".into(),
            seed: 42,
            target: "local".into(),
            inventory: Inventory::new(vec![
                member("n1", "dc1"),
                member("n2", "dc1"),
                member("n3", "dc2"),
                member("n4", "dc2"),
                member("n5", "dc3"),
            ]),
            real_traffic: false,
            load: Duration::from_secs(60),
            faults: vec![planned(0, "kill the zone of the leader", 10), planned(1, "pause n5", 40)],
        }))
    }

    pub fn progress(ms: u64, rate: f64) -> Stamped {
        at(
            ms,
            Event::Progress(Progress {
                elapsed: Duration::from_millis(ms.saturating_sub(1_000)),
                ok: ms / 2,
                failed: 3,
                unknown: 1,
                dropped: 7,
                in_flight: 4,
                rate,
                success: Some(Ratio::new(rate / 500.0)),
                p50: Some(Duration::from_micros(2_100)),
                p99: Some(Duration::from_millis(35)),
            }),
        )
    }

    pub fn injected(ms: u64, id: u32, what: &str, unproven: Option<&str>) -> Stamped {
        at(
            ms,
            Event::Injected {
                id,
                what: what.into(),
                took: Duration::from_millis(12),
                effective: Time(0),
                planned: Time(0),
                unproven: unproven.map(String::from),
            },
        )
    }

    pub fn node(ms: u64, id: &str, kind: NodeEventKind) -> Stamped {
        at(ms, Event::Node(NodeEvent { at: Time(ms * 1_000_000), node: id.into(), kind }))
    }

    /// A drill in progress: one active fault, a new leader, and a node that crashed by itself.
    pub fn in_the_middle() -> Vec<Stamped> {
        let Event::Began(b) = began() else { unreachable!() };
        vec![
            at(0, Event::Began(b.clone())),
            at(900, Event::NodesReady(b.inventory)),
            node(950, "n1", NodeEventKind::Leads),
            at(1_000, Event::LoadBegan),
            progress(2_000, 500.0),
            at(11_000, Event::Injecting { id: 0, what: "kill n1, n2 (dc1)".into() }),
            injected(11_015, 0, "kill n1, n2 (dc1)", None),
            node(11_016, "n1", NodeEventKind::Ended("signal 9".into())),
            node(11_016, "n2", NodeEventKind::Ended("signal 9".into())),
            progress(12_000, 40.0),
            node(12_400, "n3", NodeEventKind::Leads),
            node(12_900, "n5", NodeEventKind::Died("signal 6".into())),
            progress(13_000, 450.0),
        ]
    }

    #[test]
    fn state_tracks_faults_nodes_and_leader() {
        let mut state = State::default();
        in_the_middle().iter().for_each(|event| state.take(event));
        assert_eq!(state.faults[0].course, Course::Active(Time(11_015_000_000)));
        assert_eq!(state.faults[1].course, Course::Planned);
        assert_eq!(state.active().count(), 1);
        let of = |id: &str| (state.nodes[id].state, state.nodes[id].leads);
        assert_eq!(
            [of("n1"), of("n3"), of("n5")],
            [("down", false), ("up", true), ("died", false)]
        );
        assert_eq!(state.elapsed(), Duration::from_secs(12));
    }

    #[test]
    fn problems_are_alarms() {
        let weight = |event: &Event| words(event, false).unwrap().0;
        assert_eq!(weight(&Event::LoadBegan), Weight::Plain);
        assert_eq!(weight(&injected(1, 0, "x", None).event), Weight::Mark);
        assert_eq!(weight(&injected(1, 0, "x", Some("n1 still answers")).event), Weight::Alarm);
        assert_eq!(weight(&Event::Ended { left_behind: vec!["n1".into()] }), Weight::Alarm);
        assert!(words(&progress(1, 1.0).event, false).is_none());
    }

    #[test]
    fn event_text_is_a_single_line() {
        let (_, text) = words(&Event::Aborting("a\n\u{1b}[31m b\r".into()), false).unwrap();
        assert_eq!(text, "ABORTING: a b\u{fffd}");
    }
}
