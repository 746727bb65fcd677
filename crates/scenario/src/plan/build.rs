//! Creates the plan of a scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::blast::{Footprint, excess};
use super::conceivable::trial;
use super::{BIND, Binding, Omitted, Plan, PlannedFault, Written};
use crate::fault::{At, Draw, Effect, FaultError, Place, Scene, Spec};
use crate::{Diagnostic, Scenario, Step, When, remedy};
use firedrill_check::inventory::{Inventory, Node, NodeId};
use firedrill_check::quantity::{Span, SpanRange};
use firedrill_core::condition::Condition;

/// Maximum number of planned injections, including those omitted because of the blast radius.
pub const FAULTS_MAX: usize = 2_000;

/// Maximum number of errors to report at once.
const MISTAKES_MAX: usize = 20;

/// Returns why a target cannot apply a condition to a node.
pub type Cannot<'a> = dyn Fn(&NodeId, &Condition) -> Option<String> + 'a;

/// Plans a scenario for these nodes. Reports all errors together: unknown nodes and zones, impossible selections,
/// conflicting times, violations of the blast radius, and faults that the target does not support. `cannot` returns
/// why the target cannot apply a condition to a node, and how to enable it.
pub fn build(
    scenario: &Scenario,
    inventory: &Inventory,
    seed: u64,
    cannot: &Cannot,
) -> Result<Plan, Vec<Diagnostic>> {
    let bare = |node: &Node| Node { endpoints: Default::default(), ..node.clone() };
    let inventory = Inventory::new(inventory.nodes().iter().map(bare).collect());
    let mut builder = Builder::new(scenario, &inventory, seed, cannot);
    builder.target();
    builder.clients();
    for (index, step) in scenario.faults.iter().enumerate() {
        builder.step(index, step);
    }
    let load = builder.load();
    if !builder.found.is_empty() {
        builder.found.sort_by_key(|(place, _)| *place);
        builder.found.truncate(MISTAKES_MAX);
        return Err(builder.found.into_iter().map(|(_, diagnostic)| diagnostic).collect());
    }
    let mut planned = builder.planned;
    planned.sort_by_key(|p| (p.fault.at, p.order));
    // Each restart of a rolling restart waits for the previous one.
    let mut turns: BTreeMap<(usize, usize), u32> = BTreeMap::new();
    for (id, p) in (0..).zip(&mut planned).filter(|(_, p)| p.is_turn) {
        p.fault.after = turns.insert(p.order, id);
    }
    let numbered = planned.into_iter().enumerate();
    Ok(Plan {
        scenario: scenario.name.clone(),
        seed,
        target: scenario.target.kind().to_string(),
        faults: numbered.map(|(id, p)| PlannedFault { id: id as u32, ..p.fault }).collect(),
        inventory: inventory.clone(),
        load,
        omitted: builder.omitted,
    })
}

/// Plans one more fault, which has no line in the scenario, next to `others`.
pub(super) fn add_fault(
    scenario: &Scenario,
    inventory: &Inventory,
    seed: u64,
    cannot: &Cannot,
    others: &[PlannedFault],
    (spec, id, at, length): (&Spec, u32, Duration, Duration),
) -> Result<Vec<PlannedFault>, Diagnostic> {
    let mut builder = Builder::new(scenario, inventory, seed, cannot);
    for other in others {
        let effects = other.possible_effects(inventory);
        builder.footprints.push(footprint(other, &effects));
        let (fault, conditions) = (other.clone(), joined(&effects));
        builder.planned.push(Planned { order: (0, 0), fault, is_turn: false, conditions });
    }
    let (spec, order) = (&At::nowhere(spec.clone()), (scenario.faults.len(), id as usize));
    builder.occurrence(Occurrence { order, at, length, spec, line: 0, drawn: false });
    match builder.found.into_iter().next() {
        Some((_, error)) => Err(error),
        None => Ok(builder.planned.drain(others.len()..).map(|planned| planned.fault).collect()),
    }
}

fn footprint(fault: &PlannedFault, effects: &[Effect]) -> Footprint {
    // Leaders that lead to the same nodes count once.
    let victims: BTreeSet<BTreeSet<_>> =
        effects.iter().map(|effect| effect.victims.iter().cloned().collect()).collect();
    let what = match fault.line {
        0 => format!("{} (unplanned)", fault.what()),
        line => format!("{} (line {line})", fault.what()),
    };
    Footprint { at: fault.at, end: fault.end(), victims: victims.into_iter().collect(), what }
}

/// The combined condition of each node over all possible effects.
fn joined(effects: &[Effect]) -> BTreeMap<NodeId, Condition> {
    let mut all: BTreeMap<NodeId, Condition> = BTreeMap::new();
    for (node, condition) in effects.iter().flat_map(|effect| &effect.conditions) {
        let known = all.remove(node).unwrap_or_default();
        all.insert(node.clone(), known.join(condition.clone()));
    }
    all
}

struct Builder<'a> {
    scenario: &'a Scenario,
    inventory: &'a Inventory,
    seed: u64,
    cannot: &'a Cannot<'a>,
    planned: Vec<Planned>,
    footprints: Vec<Footprint>,
    omitted: Vec<Omitted>,
    found: Vec<(Place, Diagnostic)>,
}

struct Planned {
    /// Index of the step, and of the injection in the step. Determines the order at equal times.
    order: (usize, usize),
    fault: PlannedFault,
    /// Whether this is part of a rolling restart.
    is_turn: bool,
    /// The combined conditions over all possible leaders.
    conditions: BTreeMap<NodeId, Condition>,
}

/// A planned injection whose nodes are not selected yet.
struct Occurrence<'a> {
    order: (usize, usize),
    at: Duration,
    length: Duration,
    spec: &'a At<Spec>,
    line: u32,
    /// Whether its time is random. Such a fault may be omitted to respect the blast radius.
    drawn: bool,
}

impl<'a> Builder<'a> {
    fn new(
        scenario: &'a Scenario,
        inventory: &'a Inventory,
        seed: u64,
        cannot: &'a Cannot<'a>,
    ) -> Self {
        Builder {
            scenario,
            inventory,
            seed,
            cannot,
            planned: vec![],
            footprints: vec![],
            omitted: vec![],
            found: vec![],
        }
    }

    fn refuse(&mut self, place: Place, message: impl Into<String>, help: Option<String>) {
        let diagnostic = self.scenario.sources.diagnose(place, message, help);
        // Report the same error of a repeated step only once.
        if !self.found.iter().any(|(_, known)| *known == diagnostic) {
            self.found.push((place, diagnostic));
        }
    }

    fn refuse_fault(&mut self, spec: &At<Spec>, error: FaultError) {
        let known = error.unknown.as_ref().and_then(|(found, known)| remedy(found, known));
        let message = match error.unknown {
            Some(_) => error.message,
            None => format!("{}: {}", spec.name(), error.message),
        };
        self.refuse(error.place.or(spec.place), message, error.help.or(known));
    }

    fn target(&mut self) {
        let place = self.scenario.target.place;
        if self.inventory.nodes().is_empty() {
            self.refuse(place, "the target has no nodes", None);
        }
    }

    fn clients_in(&self) -> Option<&'a str> {
        self.scenario.clients_in().map(|zone| zone.value.as_str())
    }

    fn clients(&mut self) {
        let Some(zone) = self.scenario.clients_in() else { return };
        let known: Vec<&str> = self.inventory.zones().into_iter().collect();
        if !known.contains(&zone.value.as_str()) {
            let message = format!("unknown zone `{}`", zone.value);
            self.refuse(zone.place, message, remedy(&zone.value, &known));
        }
    }

    fn load(&mut self) -> Duration {
        let end = self.planned.iter().map(|p| p.fault.end()).max().unwrap_or_default();
        match self.scenario.duration {
            None => end + self.scenario.recover.0,
            Some(duration) => {
                if duration.value.0 < end {
                    let (length, end) = (duration.value, Span(end));
                    let message =
                        format!("the load ends at {length}, before the last fault ends at {end}");
                    let help = format!(
                        "set `duration` to at least {end} plus time to recover, or leave it \
                             out"
                    );
                    self.refuse(duration.place, message, Some(help));
                }
                duration.value.0
            }
        }
    }

    fn step(&mut self, index: usize, step: &'a At<Step>) {
        step.faults.iter().for_each(|spec| self.try_out(spec));
        let times = self.times(index, step);
        let mut choice = Draw::new(self.seed, &format!("step/{index}/choice"));
        let drawn = matches!(step.when, When::Every { .. });
        if times.is_empty() {
            let message = "no fault fits between `from` and `until`";
            let help = "the pause and the fault must end before `until`".to_string();
            self.refuse(step.place, message, Some(help));
        }
        for (turn, (at, length)) in times.into_iter().enumerate() {
            if self.planned.len() + self.omitted.len() >= FAULTS_MAX {
                let message = format!("more than {FAULTS_MAX} injections");
                self.refuse(step.place, message, Some("increase `every`".into()));
                return;
            }
            let Some(spec) = choice.one_of(&step.faults) else { continue };
            let line = spec.place.file_line().or(step.place.file_line()).unwrap_or(1);
            let order = (index, turn);
            self.occurrence(Occurrence { order, at, length, spec, line, drawn });
        }
    }

    /// Rejects a fault that cannot affect these nodes, even if this seed does not select it.
    fn try_out(&mut self, spec: &At<Spec>) {
        let tried = trial(spec, self.inventory, self.clients_in(), self.seed);
        if let Err(error) = tried.and_then(|effects| self.doable(&effects)) {
            self.refuse_fault(spec, error);
        }
    }

    /// Checks that the target supports all these effects.
    fn doable(&self, effects: &[Effect]) -> Result<(), FaultError> {
        let mut conditions = effects.iter().flat_map(|effect| &effect.conditions);
        match conditions.find_map(|(node, condition)| (self.cannot)(node, condition)) {
            Some(why) => {
                let target = self.scenario.target.kind();
                Err(FaultError::new(format!("not possible on target {target}: {why}")))
            }
            None => Ok(()),
        }
    }

    /// The start and duration of each injection of the step.
    fn times(&self, index: usize, step: &Step) -> Vec<(Duration, Duration)> {
        let mut draw = Draw::new(self.seed, &format!("step/{index}/times"));
        let mut span = |range: SpanRange| draw.span(range).0;
        match step.when {
            When::At(at) => vec![(at.0, span(step.length))],
            When::Every { every, from, until } => {
                let mut times = vec![];
                let mut free = from.0;
                while times.len() <= FAULTS_MAX {
                    let at = free + span(every);
                    let length = span(step.length);
                    if at + length > until.0 {
                        break;
                    }
                    times.push((at, length));
                    free = at + length;
                }
                times
            }
        }
    }

    fn occurrence(&mut self, occurrence: Occurrence) {
        let (step, turn) = occurrence.order;
        let purpose = format!("step/{step}/{turn}/nodes");
        let seed = Draw::new(self.seed, &purpose).seed() >> 11; // exact in all JSON parsers
        let mut scene = Scene {
            inventory: self.inventory,
            leader: None,
            members: None,
            clients_in: self.clients_in(),
            draw: Draw::new(seed, BIND),
        };
        if let Spec::RollingRestart(rolling) = &occurrence.spec.value {
            match rolling.turns(&mut scene) {
                Err(error) => self.refuse_fault(occurrence.spec, error),
                Ok(turns) => {
                    let end = turns.last().map_or(Duration::ZERO, |t| t.after.0 + t.down.0);
                    if end > occurrence.length {
                        let (count, end) = (turns.len(), Span(end));
                        let message = format!(
                            "restarting {count} nodes one by one takes {end}, but `for` is {}",
                            Span(occurrence.length)
                        );
                        let help = format!("set `for` to at least {end}");
                        return self.refuse(occurrence.spec.place, message, Some(help));
                    }
                    for turn in turns {
                        let at = occurrence.at + turn.after.0;
                        let effect = Binding::Known(turn.effect);
                        self.plan(&occurrence, at, turn.down.0, seed, effect);
                    }
                }
            }
            return;
        }
        let effect = match occurrence.spec.needs_leader() {
            false => occurrence.spec.effect(&mut scene).map(Binding::Known),
            true => self.written(occurrence.spec).map(|written| {
                let what = occurrence.spec.words();
                Binding::Late { what, written }
            }),
        };
        let effect = match effect {
            Ok(effect) => effect,
            Err(error) => return self.refuse_fault(occurrence.spec, error),
        };
        self.plan(&occurrence, occurrence.at, occurrence.length, seed, effect);
    }

    fn plan(
        &mut self,
        occurrence: &Occurrence,
        at: Duration,
        length: Duration,
        draw: u64,
        effect: Binding,
    ) {
        let spec = occurrence.spec;
        let (fault, line) = (spec.name().to_string(), occurrence.line);
        let is_turn = matches!(spec.value, Spec::RollingRestart(_));
        let written = match (&effect, self.written(spec)) {
            (_, Err(error)) => return self.refuse_fault(spec, error),
            (Binding::Known(_), Ok(written)) if !is_turn && written.is_of_zones() => Some(written),
            _ => None,
        };
        let planned =
            PlannedFault { id: 0, fault, line, at, length, draw, effect, written, after: None };
        let possible = self.possible(spec, &planned);
        let effects = match possible.and_then(|all| self.doable(&all).map(|()| all)) {
            Ok(effects) => effects,
            Err(error) => return self.refuse_fault(spec, error),
        };
        let conditions = joined(&effects);
        let footprint = footprint(&planned, &effects);
        let limits = &self.scenario.blast_radius;
        if let Some(excess) = excess(&footprint, &self.footprints, limits, self.inventory) {
            if occurrence.drawn {
                let PlannedFault { fault, line, at, .. } = planned;
                self.omitted.push(Omitted { fault, line, at, why: excess.message });
            } else {
                let help = "let the faults run one after the other, select fewer nodes, or raise \
                     `blast_radius`";
                self.refuse(spec.place, excess.message, Some(help.into()));
            }
            return;
        }
        if let Some(why) = self.beyond(&planned, &conditions) {
            if occurrence.drawn {
                let PlannedFault { fault, line, at, .. } = planned;
                self.omitted.push(Omitted { fault, line, at, why });
            } else {
                let help = "let the faults run one after the other, or reduce one of them";
                self.refuse(spec.place, why, Some(help.into()));
            }
            return;
        }
        self.footprints.push(footprint);
        self.planned.push(Planned { order: occurrence.order, fault: planned, is_turn, conditions });
    }

    fn written(&self, spec: &At<Spec>) -> Result<Written, FaultError> {
        let fault = serde_json::to_value(&spec.value)
            .map_err(|error| FaultError::new(format!("cannot serialise the fault: {error}")))?;
        Ok(Written { fault, clients_in: self.clients_in().map(String::from) })
    }

    /// Why the target cannot apply a fault in combination with others that are active at the same time.
    fn beyond(&self, fault: &PlannedFault, own: &BTreeMap<NodeId, Condition>) -> Option<String> {
        let meanwhile = |p: &&Planned| p.fault.at < fault.end() && fault.at < p.fault.end();
        let others: Vec<&Planned> = self.planned.iter().filter(meanwhile).collect();
        let starts = others.iter().map(|p| p.fault.at.max(fault.at));
        for instant in starts.collect::<BTreeSet<_>>() {
            let active = |p: &&&Planned| (p.fault.at..p.fault.end()).contains(&instant);
            for (node, own) in own {
                let theirs = others.iter().filter(active).filter_map(|p| p.conditions.get(node));
                let all = theirs.cloned().fold(own.clone(), Condition::join);
                if let Some(why) = (self.cannot)(node, &all) {
                    let (target, at) = (self.scenario.target.kind(), Span(instant));
                    return Some(format!(
                        "the combined faults of {node} at {at} are not possible on target \
                         {target}: {why}"
                    ));
                }
            }
        }
        None
    }

    /// All possible effects of a fault. If they depend on the leader, tries every node as the leader.
    fn possible(&self, spec: &At<Spec>, planned: &PlannedFault) -> Result<Vec<Effect>, FaultError> {
        if let Binding::Known(effect) = &planned.effect {
            return Ok(vec![effect.clone()]);
        }
        let with = |leader| {
            let mut scene = Scene {
                inventory: self.inventory,
                leader: Some(leader),
                members: None,
                clients_in: self.clients_in(),
                draw: Draw::new(planned.draw, BIND),
            };
            spec.effect(&mut scene).map_err(|error| FaultError {
                message: format!("{} if `{leader}` is the leader", error.message),
                ..error
            })
        };
        self.inventory.ids().map(with).collect()
    }
}
