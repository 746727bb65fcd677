//! The current state of a drill, built from its events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::display::event_text;
use firedrill_core::condition::{Condition, Delivery, Peer};
use firedrill_core::event::{Event, EventKind, Progress};
use firedrill_core::status::Status;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::run::{NodeState, Stage};
use firedrill_record::history::runbook::{RunbookFact, StepState};
use firedrill_record::history::{Change, FaultKind, FaultSpan, NodeEventKind, Time};
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_report::changes;
use firedrill_runner::live;

/// How far a fault has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultState {
    /// It has not started.
    Planned,
    /// It is being injected.
    Injecting,
    /// It is injected, but not proven.
    Unproven,
    /// It is injected and proven.
    Active,
    /// It is being healed.
    Healing,
    /// It is healed.
    Healed,
    /// A person left it out.
    Skipped,
    /// Its nodes could not be selected, so nothing was changed.
    Failed,
}

/// A fault with its progress.
#[derive(Debug, Clone)]
pub struct Fault {
    pub span: FaultSpan,
    pub state: FaultState,
    /// The name under which it was requested.
    pub name: Option<String>,
    pub expect: Option<String>,
    pub confirmed: Option<bool>,
    /// The text of the step `ask` that waits for a person.
    pub question: Option<String>,
    /// What it requests for each node, until it is healed.
    conditions: BTreeMap<NodeId, Condition>,
}

impl Fault {
    fn new(span: &FaultSpan) -> Fault {
        let span = span.clone();
        let conditions = BTreeMap::new();
        Fault {
            span,
            state: FaultState::Planned,
            name: None,
            expect: None,
            confirmed: None,
            question: None,
            conditions,
        }
    }

    pub fn is_over(&self) -> bool {
        self.state >= FaultState::Healed
    }

    /// Its form in the API.
    pub fn json(&self) -> Value {
        let change = |change: &Change| {
            let proof =
                change.evidence.iter().map(|e| json!({"node": e.node, "measured": e.measured}));
            let at = change.effective.as_secs_f64();
            let proof: Vec<_> = proof.into_iter().collect();
            json!({"at_s": at, "proof": proof, "unproven": change.unproven})
        };
        json!({
            "number": self.span.number(),
            "name": self.name,
            "what": self.span.what,
            "nodes": self.span.nodes,
            "state": self.state,
            "expect": self.expect,
            "confirmed": self.confirmed,
            "question": self.question,
            "injected": self.span.injected.as_ref().map(change),
            "healed": self.span.healed.as_ref().map(change),
        })
    }
}

/// An event for people and programs.
#[derive(Debug, Clone, Serialize)]
pub struct LogEntry {
    pub at_s: f64,
    #[serde(rename = "type")]
    pub kind: &'static str,
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Value>,
    /// Whether it tells nothing about the faults.
    #[serde(skip)]
    pub is_public: bool,
}

/// All that the events have told.
#[derive(Debug, Default)]
pub struct State {
    pub now: Time,
    /// The current stage, if any has begun.
    pub stage: Option<Stage>,
    pub has_load_started: bool,
    /// The environment variables with the nodes' addresses, for the command of `serve`.
    pub addresses: Vec<(String, String)>,
    pub is_aborting: bool,
    /// Whether the drill sends no more events.
    pub is_over: bool,
    pub has_clients: bool,
    pub inventory: Inventory,
    pub groups: Groups,
    pub faults: BTreeMap<u32, Fault>,
    pub status: Status,
    pub progress: Option<Progress>,
    pub probes: Option<String>,
    pub log: Vec<LogEntry>,
    down: BTreeSet<NodeId>,
    /// The nodes that have been started since their last end. A fault may still ask for them to be down.
    restarted: BTreeSet<NodeId>,
    leaders: BTreeSet<NodeId>,
}

impl State {
    pub fn new(inventory: Inventory, groups: Groups) -> State {
        State { inventory, groups, ..State::default() }
    }

    /// The first fault whose runbook waits for a person, and the text of that step.
    pub fn question(&self) -> Option<(u32, &str)> {
        self.faults.iter().find_map(|(id, fault)| Some((*id, fault.question.as_deref()?)))
    }

    pub fn update(&mut self, Event { at, kind }: Event) {
        self.now = self.now.max(at);
        let text = event_text::describe(&kind, !self.has_clients).map(|(_, text)| text);
        let is_public = match &kind {
            EventKind::Action(action) => live::is_public(&action.kind),
            other => matches!(other, EventKind::LoadStarted(_) | EventKind::LoadEnded(_)),
        };
        let (kind, fault) = self.apply(kind);
        let fault = fault.and_then(|id| self.faults.get(&id)).map(Fault::json);
        self.log.extend(text.map(|text| LogEntry {
            at_s: at.as_secs_f64(),
            kind,
            text,
            fault,
            is_public,
        }));
    }

    /// Returns the event's type in the API, and its fault.
    fn apply(&mut self, kind: EventKind) -> (&'static str, Option<u32>) {
        match kind {
            EventKind::Started(start) => {
                self.has_clients = start.header.workload.has_clients();
                self.faults = start.faults.iter().map(|span| (span.id, Fault::new(span))).collect();
            }
            EventKind::Stage(stage) => self.stage = Some(stage),
            EventKind::NodesReady(inventory) => self.inventory = inventory,
            EventKind::LoadStarted(_) => {
                self.has_load_started = true;
                return ("ready", None);
            }
            EventKind::Admitted(span) => drop(self.faults.insert(span.id, Fault::new(&span))),
            EventKind::Hypothesis { id, text } => drop(self.change(id, |f| f.expect = Some(text))),
            EventKind::Injecting { id, what } => {
                return (
                    "injecting",
                    self.change(id, |f| (f.state, f.span.what) = (FaultState::Injecting, what)),
                );
            }
            EventKind::Injected { fault: span, conditions } => {
                let state = match span.injected.as_ref().map(|change| &change.unproven) {
                    _ if conditions.is_none() => FaultState::Failed,
                    Some(None) => FaultState::Active,
                    _ => FaultState::Unproven,
                };
                let id = span.id;
                // A node that is cut off or silenced may be down without an end of its process.
                self.restarted
                    .retain(|node| !span.nodes.contains(node) || span.kind() == FaultKind::Crash);
                let new = (state, *span, conditions.unwrap_or_default());
                return ("injected", self.change(id, |f| (f.state, f.span, f.conditions) = new));
            }
            EventKind::Healing { id } => drop(self.change(id, |f| f.state = FaultState::Healing)),
            EventKind::Healed(span) => {
                let id = span.id;
                let new = (FaultState::Healed, *span, BTreeMap::new());
                return ("healed", self.change(id, |f| (f.state, f.span, f.conditions) = new));
            }
            EventKind::Action(action) => return ("action", self.act(action.kind)),
            EventKind::Runbook(RunbookFact::Step(step)) => {
                let question =
                    if let StepState::Asking(text) = step.state { Some(text) } else { None };
                self.change(step.fault, |fault| fault.question = question);
            }
            EventKind::Addresses(variables) => self.addresses = variables,
            EventKind::Status(status) => self.status = *status,
            EventKind::Progress(progress) => self.progress = Some(progress),
            EventKind::ProbeProgress { latest, .. } if !latest.is_empty() => {
                self.probes = Some(event_text::samples(&latest));
            }
            EventKind::Node(event) | EventKind::GroupMember { event, .. } => {
                self.observe(event.node, &event.kind);
                return ("node", None);
            }
            EventKind::LoadEnded(_) => self.status = Status::default(),
            EventKind::Aborting(_) => {
                self.is_aborting = true;
                return ("aborting", None);
            }
            EventKind::Ended(_) => return ("ended", None),
            _ => {}
        }
        ("info", None)
    }

    fn act(&mut self, action: ActionKind) -> Option<u32> {
        match action {
            ActionKind::Hold | ActionKind::Continue => {
                self.status.is_held = action == ActionKind::Hold;
                None
            }
            ActionKind::Skip { fault } => self.change(fault, |f| f.state = FaultState::Skipped),
            ActionKind::Inject { fault, name } => self.change(fault, |f| f.name = Some(name)),
            ActionKind::Hypothesis { fault, confirmed } => {
                self.change(fault, |f| f.confirmed = Some(confirmed))
            }
            _ => None,
        }
    }

    fn change(&mut self, id: u32, change: impl FnOnce(&mut Fault)) -> Option<u32> {
        self.faults.get_mut(&id).map(change).map(|()| id)
    }

    fn observe(&mut self, node: NodeId, kind: &NodeEventKind) {
        match kind {
            NodeEventKind::Started if self.down.remove(&node) => drop(self.restarted.insert(node)),
            NodeEventKind::Ready => drop(self.down.remove(&node)),
            NodeEventKind::Ended(_) | NodeEventKind::Died(_) => {
                self.restarted.remove(&node);
                self.leaders.remove(&node);
                self.down.insert(node);
            }
            NodeEventKind::Leads => {
                let groups = self
                    .groups
                    .values()
                    .filter(|members| members.len() > 1 && members.contains(&node));
                let rivals = groups.min_by_key(|members| members.len());
                self.leaders.retain(|other| rivals.is_some_and(|rivals| !rivals.contains(other)));
                self.leaders.insert(node);
            }
            _ => {}
        }
    }

    /// The time until a fault is healed, if it is active.
    pub fn heal_in(&self, id: u32) -> Option<Duration> {
        self.status.heals.iter().find(|(fault, _)| *fault == id).map(|(_, time)| *time)
    }

    /// The state of a node. What the platform reports counts before what the faults have `asked` for, because people
    /// start, stop and pause nodes, too.
    fn node_state(
        &self,
        node: &NodeId,
        asked: impl Iterator<Item = NodeState>,
    ) -> Option<NodeState> {
        let is_paused = self.status.paused.as_ref().map(|paused| paused.contains(node));
        if self.down.contains(node) {
            return Some(NodeState::Down);
        } else if is_paused == Some(true) {
            return Some(NodeState::Paused);
        }
        let is_current = |state: &NodeState| match state {
            NodeState::Down => !self.restarted.contains(node),
            NodeState::Paused => is_paused.is_none(),
            _ => true,
        };
        asked.filter(is_current).max()
    }

    /// The nodes in the form of the API. `is_blind`: without anything that a fault changes.
    pub fn nodes(&self, is_blind: bool) -> Vec<Value> {
        let active = || self.faults.values().filter(|fault| !fault.conditions.is_empty());
        let changes: Vec<_> =
            active().flat_map(|f| changes::of_fault(&f.span, &f.conditions)).collect();
        let nodes = self.inventory.nodes().iter().map(|node| {
            let groups = self.groups.iter().filter(|(_, members)| members.contains(&node.id));
            let groups: Vec<_> = groups.map(|(name, _)| name).collect();
            let mut described = json!({
                "name": node.id, "zone": node.zone, "groups": groups, "ports": node.endpoints,
            });
            if !is_blind {
                let asked =
                    changes.iter().filter(|change| change.node == node.id).filter_map(|c| c.state);
                let state = self.node_state(&node.id, asked);
                described["state"] = state.map_or(json!("up"), |state| json!(state));
                described["leader"] = self.leaders.contains(&node.id).into();
                let peers = active().flat_map(|f| cut_peers(f, &node.id));
                described["cut_from"] = json!(peers.into_iter().collect::<BTreeSet<_>>());
            }
            described
        });
        nodes.collect()
    }
}

/// The peers whose links with the node a fault cuts, at either end.
fn cut_peers(fault: &Fault, node: &NodeId) -> Vec<String> {
    let cuts = fault.conditions.iter().flat_map(|(owner, Condition { links, .. })| {
        let whole =
            links.from.iter().chain(&links.to).filter(|(_, link)| link.delivery != Delivery::Pass);
        let peers =
            whole.map(|(peer, _)| peer).chain(links.ports_from.keys()).chain(links.ports_to.keys());
        peers.map(move |peer| (owner, peer))
    });
    let name = |(owner, peer): (&NodeId, &Peer)| match peer {
        _ if owner == node => Some(String::from(peer.clone())),
        Peer::Node(other) if other == node => Some(owner.to_string()),
        _ => None,
    };
    cuts.filter_map(name).collect()
}
