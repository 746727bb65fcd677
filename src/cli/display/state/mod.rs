//! The current state of a drill, built from its events. The terminal, the live page and the API show it.

#[cfg(test)]
pub(super) mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::event_text;
use firedrill_core::condition::Condition;
use firedrill_core::event::{Event, EventKind, Progress, Start};
use firedrill_core::status::Status;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::run::{NodeState, Stage};
use firedrill_record::history::runbook::{RunbookFact, StepState};
use firedrill_record::history::{Change, FaultKind, FaultSpan, NodeEventKind, Time};
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_report::changes;
use firedrill_runner::live;

/// The phase in which faults wait for the steady state.
const GETTING_READY: &str = "getting ready";

/// How many past throughput values to keep.
const HISTORY_LENGTH: usize = 400;

/// What a target has last reported about the process of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    /// It runs, and is not ready yet.
    Starting,
    /// It is ready.
    Up,
    /// A fault or a person has ended it.
    Ended,
    /// It has ended by itself.
    Died,
}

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
    pub injected_at: Option<Time>,
    pub healed_at: Option<Time>,
    /// The name under which it was requested.
    pub name: Option<String>,
    pub expect: Option<String>,
    pub confirmed: Option<bool>,
    /// The text of the step `ask` that waits for a person.
    pub question: Option<String>,
    /// What it requests for each node, until it is healed.
    pub conditions: BTreeMap<NodeId, Condition>,
}

impl Fault {
    fn new(span: &FaultSpan) -> Fault {
        let span = span.clone();
        let conditions = BTreeMap::new();
        Fault {
            span,
            state: FaultState::Planned,
            injected_at: None,
            healed_at: None,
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

    /// Whether its injection or its heal lacks a proof.
    pub fn is_unproven(&self) -> bool {
        self.span.injected.iter().chain(&self.span.healed).any(|change| change.unproven.is_some())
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
    /// The current phase, in one or two words.
    pub phase: &'static str,
    /// The drill's identity and plan.
    pub start: Option<Start>,
    pub load_start: Option<Time>,
    load_end: Option<Time>,
    /// How far waits and holds have moved the rest of the plan.
    pub delay: Duration,
    /// The environment variables with the nodes' addresses, for the command of `serve`.
    pub addresses: Vec<(String, String)>,
    pub is_aborting: bool,
    /// Whether the drill sends no more events.
    pub is_over: bool,
    pub has_tests: bool,
    pub inventory: Inventory,
    pub groups: Groups,
    pub faults: BTreeMap<u32, Fault>,
    pub status: Status,
    pub progress: Option<Progress>,
    /// Past throughput in operations per second, latest last.
    pub rates: VecDeque<f64>,
    /// The latest samples of all probes, if the drill has no workload.
    pub probes: Option<String>,
    pub log: Vec<LogEntry>,
    pub processes: BTreeMap<NodeId, Process>,
    /// The nodes that have been started since their last end. A fault may still ask for them to be down.
    restarted: BTreeSet<NodeId>,
    pub leaders: BTreeSet<NodeId>,
}

impl State {
    pub fn new(inventory: Inventory, groups: Groups) -> State {
        State { inventory, groups, ..State::default() }
    }

    /// The first fault whose runbook waits for a person, and the text of that step.
    pub fn question(&self) -> Option<(u32, &str)> {
        self.faults.iter().find_map(|(id, fault)| Some((*id, fault.question.as_deref()?)))
    }

    pub fn update(&mut self, Event { at, kind }: &Event) {
        self.now = self.now.max(*at);
        self.delay = self.delay.max(self.delay_of_next_fault());
        let (name, fault) = self.apply(*at, kind);
        self.phase = self.phase_after(kind);
        let Some((_, text)) = event_text::describe(kind, !self.has_clients()) else { return };
        let is_public = match kind {
            EventKind::Action(action) => live::is_public(&action.kind),
            other => matches!(other, EventKind::LoadStarted(_) | EventKind::LoadEnded(_)),
        };
        let fault = fault.and_then(|id| self.faults.get(&id)).map(Fault::json);
        self.log.push(LogEntry { at_s: at.as_secs_f64(), kind: name, text, fault, is_public });
    }

    /// Returns the event's type in the API, and its fault.
    fn apply(&mut self, at: Time, kind: &EventKind) -> (&'static str, Option<u32>) {
        match kind {
            EventKind::Started(start) => self.begin(start),
            EventKind::Stage(stage) => self.stage = Some(*stage),
            EventKind::NodesReady(inventory) => {
                self.inventory = inventory.clone();
                for node in inventory.nodes() {
                    self.processes.insert(node.id.clone(), Process::Up);
                }
            }
            EventKind::LoadStarted(_) => {
                self.load_start = Some(at);
                return ("ready", None);
            }
            // The plan has waited for the steady state. The load's start moves, so that the first fault is due now.
            EventKind::Steady(_) if self.phase == GETTING_READY => {
                let first = self.faults.values().map(|fault| fault.span.planned_at).min();
                self.load_start = Some(at - first.unwrap_or_default());
                self.delay = Duration::ZERO;
            }
            EventKind::Admitted(span) => {
                self.faults.insert(span.id, Fault::new(span));
            }
            EventKind::Hypothesis { id, text } => {
                self.change(*id, |fault| fault.expect = Some(text.clone()));
            }
            EventKind::Injecting { id, what } => {
                self.change(*id, |fault| {
                    fault.state = FaultState::Injecting;
                    fault.span.what.clone_from(what);
                });
                return ("injecting", Some(*id));
            }
            EventKind::Injected { fault: span, conditions } => {
                let state = match span.injected.as_ref().map(|change| &change.unproven) {
                    _ if conditions.is_none() => FaultState::Failed,
                    Some(None) => FaultState::Active,
                    _ => FaultState::Unproven,
                };
                // A node that is cut off or silenced may be down without an end of its process.
                self.restarted
                    .retain(|node| !span.nodes.contains(node) || span.kind() == FaultKind::Crash);
                self.change(span.id, |fault| {
                    fault.state = state;
                    fault.span.clone_from(span);
                    fault.injected_at = Some(at);
                    fault.conditions = conditions.clone().unwrap_or_default();
                });
                return ("injected", Some(span.id));
            }
            EventKind::Healing { id } => {
                self.change(*id, |fault| fault.state = FaultState::Healing);
            }
            EventKind::Healed(span) => {
                self.change(span.id, |fault| {
                    fault.state = FaultState::Healed;
                    fault.span.clone_from(span);
                    fault.healed_at = Some(at);
                    fault.conditions.clear();
                });
                return ("healed", Some(span.id));
            }
            EventKind::Action(action) => return ("action", self.act(action.kind.clone())),
            EventKind::Runbook(RunbookFact::Step(step)) => {
                let question = if let StepState::Asking(text) = &step.state {
                    Some(text.clone())
                } else {
                    None
                };
                self.change(step.fault, |fault| fault.question = question);
            }
            EventKind::Addresses(variables) => self.addresses.clone_from(variables),
            EventKind::Status(status) => self.status.clone_from(status),
            EventKind::Progress(progress) => {
                self.rates.push_back(progress.rate);
                self.rates.drain(..self.rates.len().saturating_sub(HISTORY_LENGTH));
                self.progress = Some(progress.clone());
            }
            EventKind::ProbeProgress { latest, .. } if !latest.is_empty() => {
                self.probes = Some(event_text::samples(latest));
            }
            EventKind::Test(_) => self.has_tests = true,
            EventKind::Node(event) | EventKind::GroupMember { event, .. } => {
                // The end of the nodes that the drill has started itself is not a failure.
                if self.stage != Some(Stage::Restore) {
                    self.observe(&event.node, &event.kind);
                }
                return ("node", None);
            }
            EventKind::LoadEnded(_) => {
                self.load_end = Some(at);
                self.status = Status::default();
            }
            EventKind::Aborting(_) => {
                self.is_aborting = true;
                return ("aborting", None);
            }
            EventKind::Ended(_) => return ("ended", None),
            _ => {}
        }
        ("info", None)
    }

    fn begin(&mut self, start: &Start) {
        self.faults = start.faults.iter().map(|span| (span.id, Fault::new(span))).collect();
        self.inventory = start.header.inventory.clone();
        for group in &start.groups {
            self.groups.insert(group.name.clone(), group.nodes.clone());
        }
        self.start = Some(start.clone());
    }

    fn phase_after(&self, kind: &EventKind) -> &'static str {
        let under_load = if self.has_clients() { "load" } else { "observing" };
        match kind {
            EventKind::Started(_) => "starting",
            EventKind::Step(step) if step.stage != Stage::Runbook => {
                event_text::hook_name(step.stage)
            }
            EventKind::LoadStarted(_) => under_load,
            EventKind::NotSteadyYet { .. } => GETTING_READY,
            EventKind::Steady(_) if self.phase == GETTING_READY => under_load,
            EventKind::Aborting(_) => "aborting",
            EventKind::LoadEnded(_) if self.has_clients() => "load ended",
            EventKind::LoadEnded(_) => "observed",
            EventKind::Draining { .. } => "draining",
            EventKind::WaitingForMembers { .. } => "members",
            EventKind::FinalReads { .. } => "final reads",
            EventKind::CleanedUp { .. } | EventKind::Stage(Stage::Restore) => "stopping",
            EventKind::Ended(_) => "ended",
            _ => self.phase,
        }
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

    fn observe(&mut self, node: &NodeId, kind: &NodeEventKind) {
        match kind {
            NodeEventKind::Started => {
                if self.is_down(node) {
                    self.restarted.insert(node.clone());
                }
                self.processes.insert(node.clone(), Process::Starting);
            }
            NodeEventKind::Ready => {
                self.processes.insert(node.clone(), Process::Up);
            }
            NodeEventKind::Ended(_) => self.end(node, Process::Ended),
            NodeEventKind::Died(_) => self.end(node, Process::Died),
            NodeEventKind::Leads => {
                let groups = self
                    .groups
                    .values()
                    .filter(|members| members.len() > 1 && members.contains(node));
                let rivals = groups.min_by_key(|members| members.len());
                self.leaders.retain(|other| rivals.is_some_and(|rivals| !rivals.contains(other)));
                self.leaders.insert(node.clone());
            }
            _ => {}
        }
    }

    fn end(&mut self, node: &NodeId, process: Process) {
        self.restarted.remove(node);
        self.leaders.remove(node);
        self.processes.insert(node.clone(), process);
    }

    fn is_down(&self, node: &NodeId) -> bool {
        matches!(self.processes.get(node), Some(Process::Ended | Process::Died))
    }

    /// Whether the drill has a workload, or has not said so yet.
    pub fn has_clients(&self) -> bool {
        self.start.as_ref().is_none_or(|start| start.header.workload.has_clients())
    }

    /// For how long the load has run.
    pub fn elapsed(&self) -> Duration {
        let now = self.load_end.unwrap_or(self.now);
        self.load_start.map(|started| now.since(started)).unwrap_or_default()
    }

    /// The expected length of the load.
    pub fn length(&self) -> Duration {
        let planned = self.start.as_ref().map(|start| start.load).unwrap_or_default();
        (planned + self.delay).max(self.elapsed())
    }

    /// The first fault that has not started.
    pub fn first_planned(&self) -> Option<&FaultSpan> {
        let planned = self.faults.values().filter(|fault| fault.state == FaultState::Planned);
        planned.map(|fault| &fault.span).min_by_key(|span| span.planned_at)
    }

    fn delay_of_next_fault(&self) -> Duration {
        let Some(next) = self.first_planned().filter(|span| span.is_planned()) else {
            return Duration::ZERO;
        };
        let held = self.status.next.as_ref().filter(|n| self.status.is_held && n.fault == next.id);
        (self.elapsed() + held.map_or(Duration::ZERO, |n| n.due_in)).saturating_sub(next.planned_at)
    }

    /// The faults that have started, and are not over.
    pub fn active(&self) -> impl Iterator<Item = &Fault> {
        self.faults.values().filter(|fault| fault.state != FaultState::Planned && !fault.is_over())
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
        if self.is_down(node) {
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

    /// The state of each node that is not simply up.
    pub fn node_states(&self) -> BTreeMap<&NodeId, NodeState> {
        let active = self.faults.values().filter(|fault| !fault.conditions.is_empty());
        let changes: Vec<_> =
            active.flat_map(|fault| changes::of_fault(&fault.span, &fault.conditions)).collect();
        let nodes = self.inventory.nodes().iter().map(|node| &node.id).chain(self.processes.keys());
        nodes
            .filter_map(|node| {
                let asked = changes.iter().filter(|change| change.node == *node);
                Some((node, self.node_state(node, asked.filter_map(|change| change.state))?))
            })
            .collect()
    }
}
