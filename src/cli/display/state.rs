//! The accumulated state of a drill, for the live view. It has no terminal code.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::event_text::{hook_name, one_line, samples};
use firedrill_core::condition::Condition;
use firedrill_core::event::{Event, EventKind, Progress, Start};
use firedrill_core::status::Status;
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::run::{NodeState, Stage};
use firedrill_record::history::{FaultSpan, NodeEvent, NodeEventKind, Time};
use firedrill_record::inventory::NodeId;
use firedrill_report::changes;

/// The phase in which faults wait for the steady state.
const GETTING_READY: &str = "getting ready";

/// The progress of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultState {
    /// Not due yet.
    Planned,
    /// Being injected.
    Injecting,
    /// Active since this time.
    Active(Time),
    /// Was active between these times.
    Healed(Time, Time),
}

/// A fault with its plan and progress.
#[derive(Debug, Clone)]
pub(super) struct Fault {
    pub planned: FaultSpan,
    /// Description, with the nodes that were selected at injection time.
    pub what: String,
    pub state: FaultState,
    pub unproven: bool,
    /// The state in which it keeps each node, until it is healed.
    pub node_states: Vec<(NodeId, NodeState)>,
}

impl Fault {
    fn planned(span: &FaultSpan) -> Fault {
        let what = one_line(&span.what);
        let state = FaultState::Planned;
        Fault { planned: span.clone(), what, state, unproven: false, node_states: vec![] }
    }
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
const HISTORY_LENGTH: usize = 400;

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
    pub load_start: Option<Time>,
    load_end: Option<Time>,
    /// How far waits and holds have moved the rest of the plan.
    pub delay: Duration,
    pub faults: Vec<Fault>,
    pub nodes: BTreeMap<NodeId, Node>,
    /// The members of each group with several nodes.
    groups: Vec<Vec<NodeId>>,
    pub progress: Option<Progress>,
    /// Past throughput in operations per second, latest last.
    pub rates: VecDeque<f64>,
    /// The latest samples of all probes, if the drill has no workload.
    pub observed: Option<String>,
    /// The state of the plan, if people may steer it.
    pub status: Option<Status>,
}

impl State {
    /// Updates the state with an event.
    pub fn update(&mut self, Event { at, kind }: &Event) {
        self.now = self.now.max(*at);
        self.delay = self.delay.max(self.delay_of_next_fault());
        match kind {
            EventKind::Started(start) => self.start(start),
            EventKind::Admitted(span) => self.faults.push(Fault::planned(span)),
            EventKind::Step(step) if step.stage != Stage::Runbook => {
                self.phase = hook_name(step.stage)
            }
            EventKind::NodesReady(inventory) => {
                for node in inventory.nodes() {
                    let known = self.nodes.entry(node.id.clone()).or_default();
                    known.zone.clone_from(&node.zone);
                    known.state = "up";
                }
            }
            EventKind::LoadStarted(_) => {
                self.load_start = Some(*at);
                self.phase = self.under_load();
            }
            EventKind::Injecting { id, what } => {
                self.fault(*id, what, false, |_| FaultState::Injecting)
            }
            EventKind::Injected { fault, conditions } => {
                let unproven = fault.injected.iter().any(|change| change.unproven.is_some());
                self.fault(fault.id, &fault.what, unproven, |_| FaultState::Active(*at));
                if let Some(conditions) = conditions {
                    self.add_node_states(fault, conditions);
                }
            }
            EventKind::Healed(fault) => {
                let unproven = fault.healed.iter().any(|change| change.unproven.is_some());
                self.fault(fault.id, &fault.what, unproven, |state| match state {
                    FaultState::Active(from) => FaultState::Healed(from, *at),
                    _ => FaultState::Healed(*at, *at),
                });
            }
            EventKind::Action(Action { kind: ActionKind::Skip { fault }, .. }) => {
                self.faults.retain(|other| other.planned.id != *fault);
            }
            EventKind::Status(status) => self.status = Some((**status).clone()),
            EventKind::Node(event) => self.node(event),
            EventKind::Progress(progress) => {
                self.rates.push_back(progress.rate);
                self.rates.drain(..self.rates.len().saturating_sub(HISTORY_LENGTH));
                self.progress = Some(progress.clone());
            }
            EventKind::Test(_) if self.real_traffic() => {
                self.observed = Some("the tests are the load".into())
            }
            EventKind::ProbeProgress { latest, .. } if !latest.is_empty() => {
                self.observed = Some(samples(latest))
            }
            EventKind::Aborting(_) => self.phase = "aborting",
            EventKind::LoadEnded(_) => {
                self.load_end = Some(*at);
                self.phase = if self.real_traffic() { "observed" } else { "load ended" };
            }
            EventKind::Draining { .. } => self.phase = "draining",
            EventKind::WaitingForMembers { .. } => self.phase = "members",
            EventKind::FinalReads { .. } => self.phase = "final reads",
            EventKind::CleanedUp { .. } | EventKind::Stage(Stage::Restore) => {
                self.phase = "stopping"
            }
            EventKind::Ended(_) => self.phase = "ended",
            EventKind::NotSteadyYet { .. } => self.phase = GETTING_READY,
            // The load's start time is moved so that the first fault is due now, because the plan waited for the
            // steady state.
            EventKind::Steady(_) if self.phase == GETTING_READY => {
                let first = self.faults.iter().map(|fault| fault.planned.planned_at).min();
                let started = at.since(Time::ZERO).saturating_sub(first.unwrap_or_default());
                self.load_start = Some(Time::ZERO + started);
                self.phase = self.under_load();
                self.delay = Duration::ZERO;
            }
            _ => {}
        }
    }

    fn start(&mut self, Start { header, load, faults, groups, .. }: &Start) {
        let groups = groups.iter().filter(|group| group.nodes.len() > 1);
        *self = State {
            scenario: one_line(&header.scenario),
            target: one_line(&header.target),
            seed: header.seed,
            load: *load,
            phase: "starting",
            now: self.now,
            groups: groups.map(|group| group.nodes.clone()).collect(),
            observed: (!header.workload.has_clients()).then(|| samples(&[])),
            ..State::default()
        };
        self.faults = faults.iter().map(Fault::planned).collect();
        for node in header.inventory.nodes() {
            let state = Node { zone: node.zone.clone(), ..Node::default() };
            self.nodes.insert(node.id.clone(), state);
        }
    }

    fn fault(
        &mut self,
        id: u32,
        what: &str,
        unproven: bool,
        next: impl Fn(FaultState) -> FaultState,
    ) {
        if let Some(fault) = self.faults.iter_mut().find(|f| f.planned.id == id) {
            fault.what = one_line(what);
            fault.state = next(fault.state);
            fault.unproven |= unproven;
        }
    }

    /// Notes the states in which an injected fault keeps its nodes.
    fn add_node_states(&mut self, span: &FaultSpan, conditions: &BTreeMap<NodeId, Condition>) {
        let Some(fault) = self.faults.iter_mut().find(|fault| fault.planned.id == span.id) else {
            return;
        };
        for change in changes::of_fault(span, conditions) {
            if let Some(state) = change.state {
                fault.node_states.push((change.node, state));
            }
        }
    }

    fn node(&mut self, event: &NodeEvent) {
        if event.kind == NodeEventKind::Leads {
            // Each of these groups has a leader of its own.
            let group_of =
                |node: &NodeId| self.groups.iter().position(|nodes| nodes.contains(node));
            let rivals =
                self.nodes.iter_mut().filter(|(id, _)| group_of(id) == group_of(&event.node));
            rivals.for_each(|(_, node)| node.leads = false);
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

    /// For how long the load has run.
    pub fn elapsed(&self) -> Duration {
        let now = self.load_end.unwrap_or(self.now);
        self.load_start.map(|started| now.since(started)).unwrap_or_default()
    }

    /// The expected length of the load.
    pub fn length(&self) -> Duration {
        (self.load + self.delay).max(self.elapsed())
    }

    fn delay_of_next_fault(&self) -> Duration {
        let planned = self.faults.iter().filter(|fault| fault.state == FaultState::Planned);
        let next = planned.map(|fault| &fault.planned).min_by_key(|fault| fault.planned_at);
        let Some(next) = next.filter(|fault| fault.is_planned()) else { return Duration::ZERO };
        let status = self.status.as_ref().filter(|status| status.is_held);
        let held = status.and_then(|status| status.next.as_ref()).filter(|n| n.fault == next.id);
        (self.elapsed() + held.map_or(Duration::ZERO, |n| n.due_in)).saturating_sub(next.planned_at)
    }

    /// The state of a node in words, with the effects of the active faults. Empty if it is up or unknown.
    pub fn describe_node(&self, id: &NodeId, node: &Node) -> &'static str {
        let states = self.active().flat_map(|fault| &fault.node_states);
        match states.filter(|(other, _)| other == id).map(|(_, state)| *state).max() {
            _ if !matches!(node.state, "up" | "") => node.state,
            Some(NodeState::Down) => "down",
            Some(NodeState::Paused) => "paused",
            Some(NodeState::CutOff) => "cut off",
            Some(_) => "impaired",
            None => "",
        }
    }

    /// The faults that are being injected or active.
    pub fn active(&self) -> impl Iterator<Item = &Fault> {
        self.faults
            .iter()
            .filter(|f| matches!(f.state, FaultState::Injecting | FaultState::Active(_)))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::event_text::{Severity, describe};
    use super::*;
    use firedrill_record::history::{Change, End, Header, LoadSpan, Record};
    use firedrill_record::inventory::{Inventory, Node as Member};
    use firedrill_text::quantity::Ratio;

    pub fn at(ms: u64, kind: EventKind) -> Event {
        Event { at: Time(ms * 1_000_000), kind }
    }

    pub fn started() -> EventKind {
        let member = |id: &str, zone: &str| Member {
            id: id.into(),
            zone: zone.into(),
            endpoints: BTreeMap::new(),
        };
        let nodes = [("n1", "dc1"), ("n2", "dc1"), ("n3", "dc2"), ("n4", "dc2"), ("n5", "dc3")];
        let header = Header {
            run: "r1".into(),
            scenario: "leader-datacenter-loss".into(),
            seed: 42,
            target: "local".into(),
            inventory: Inventory::new(nodes.map(|(id, zone)| member(id, zone)).to_vec()),
            ..Record::of_operations("register", vec![]).header
        };
        let faults = vec![span(0, "kill the zone of the leader", 10), span(1, "pause n5", 40)];
        let load = Duration::from_secs(60);
        EventKind::Started(Box::new(Start {
            ends_with_tests: false,
            header,
            load,
            faults,
            notes: vec![],
            groups: vec![],
            requests: vec![],
        }))
    }

    pub const LOAD: LoadSpan = LoadSpan { began: Time(1_000_000_000), ended: None };

    fn span(id: u32, what: &str, second: u64) -> FaultSpan {
        FaultSpan {
            id,
            fault: "kill".into(),
            what: what.into(),
            line: 1,
            nodes: vec![],
            planned_at: Duration::from_secs(second),
            planned_for: Duration::from_secs(10),
            injected: None,
            healed: None,
        }
    }

    pub fn progress(ms: u64, rate: f64) -> Event {
        at(
            ms,
            EventKind::Progress(Progress {
                regions: vec![],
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

    pub fn injected(ms: u64, id: u32, what: &str, unproven: Option<&str>) -> Event {
        let effective = Time(12_000_000);
        let unproven = unproven.map(String::from);
        let change =
            Change { issued: Time(0), effective, measured: effective, evidence: vec![], unproven };
        let fault = Box::new(FaultSpan { injected: Some(change), ..span(id, what, 0) });
        at(ms, EventKind::Injected { fault, conditions: None })
    }

    pub fn node(ms: u64, id: &str, kind: NodeEventKind) -> Event {
        at(ms, EventKind::Node(NodeEvent { at: Time(ms * 1_000_000), node: id.into(), kind }))
    }

    /// A drill in progress: one active fault, a new leader, and a node that crashed by itself.
    pub fn in_the_middle() -> Vec<Event> {
        let EventKind::Started(b) = started() else { panic!() };
        vec![
            at(0, EventKind::Started(b.clone())),
            at(900, EventKind::NodesReady(b.header.inventory)),
            node(950, "n1", NodeEventKind::Leads),
            at(1_000, EventKind::LoadStarted(LOAD)),
            progress(2_000, 500.0),
            at(11_000, EventKind::Injecting { id: 0, what: "kill n1, n2 (dc1)".into() }),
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
        in_the_middle().iter().for_each(|event| state.update(event));
        assert_eq!(state.faults[0].state, FaultState::Active(Time(11_015_000_000)));
        assert_eq!(state.faults[1].state, FaultState::Planned);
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
        let severity = |event: &EventKind| describe(event, false).unwrap().0;
        assert_eq!(severity(&EventKind::LoadStarted(LOAD)), Severity::Plain);
        assert_eq!(severity(&injected(1, 0, "x", None).kind), Severity::Change);
        assert_eq!(severity(&injected(1, 0, "x", Some("n1 still answers")).kind), Severity::Alarm);
        assert_eq!(
            severity(&EventKind::Ended(End {
                at: Time(0),
                aborted: None,
                left_behind: vec!["n1".into()]
            })),
            Severity::Alarm
        );
        assert!(describe(&progress(1, 1.0).kind, false).is_none());
    }

    #[test]
    fn event_text_is_a_single_line() {
        let (_, text) = describe(&EventKind::Aborting("a\n\u{1b}[31m b\r".into()), false).unwrap();
        assert_eq!(text, "ABORTING: a b\u{fffd}");
    }
}
