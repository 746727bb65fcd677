//! Creates a deterministic plan from a scenario, an inventory and a seed. Pure functions.
//!
//! Invariant: all random choices are drawn from the seed, with a separate stream for each step and purpose, so that
//! adding a step to the end does not change the others. Choices that depend on the leader stay open as
//! [`Binding::Late`] until [`PlannedFault::bind`] resolves them during the drill.
//!
//! Zones can change when a pod is replaced. So the plan also keeps faults of zones as written, and the drill selects
//! their nodes again when they start.
//!
//! [`build()`] receives a function that says what the target can do. There is no `Target::supports`, because planning
//! needs the answer before a target exists: from a temporary agent, and only if the plan shapes links.
//!
//! May use `error`, `system`, `fault`, `source` and `sections`.

mod admit;
mod blast;
mod build;
mod drives;
mod footprint;
mod gate;
mod geography;
mod groups;
pub mod neighbours;
mod possible;
mod scaling;
mod site;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ZoneLink;
use crate::fault::{At, CommandStep, Effect, Leaders, Runbook, SeededRng, Selector, Spec, runbook};
use firedrill_core::condition::Condition;
use firedrill_core::condition::decryption::Decryption;
use firedrill_record::abilities::TargetLayout;
use firedrill_record::history::FaultKind;
use firedrill_record::history::runbook::Phase;
use firedrill_record::inventory::{Groups, Inventory, NodeId};

pub use crate::error::{BindError, NotAdmitted, PlanError};
pub use admit::{Unplanned, admit, describe, exceeds_blast_radius, improvisable};
pub use build::{FAULTS_MAX, build};
pub use gate::{Gate, GateCondition};
pub use groups::{PossibleFence, possible_fences};
pub(crate) use possible::all_leaders;
pub use possible::{PossibleFault, possible_faults, possible_faults_in};
pub use site::SiteShare;

/// Returns why a target cannot apply a condition to a node.
pub type UnsupportedReason<'a> = dyn Fn(&NodeId, &Condition) -> Option<String> + 'a;

/// The faults of a drill with their times and nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of the random choices.
    pub seed: u64,
    /// See [`crate::Target::name`].
    pub target: String,
    /// The nodes, without endpoints.
    pub inventory: Inventory,
    /// Duration of the load. The plan's times count from the beginning of the load.
    pub load: Duration,
    /// The faults in chronological order. `id` is the index in this list.
    pub faults: Vec<PlannedFault>,
    /// Randomly timed faults that were omitted because of the blast radius.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omitted: Vec<Omitted>,
    /// The distances between zones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<ZoneLink>,
    /// Set if the programs of `tests` decide how far the drill gets. `load` is then the time of all faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_end: Option<OpenEnd>,
    /// The conditions that lead the calls of nodes through a proxy during the whole drill.
    #[serde(skip)]
    pub watched: BTreeMap<NodeId, Condition>,
}

/// The part of a plan that runs however soon the programs of `tests` end.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct OpenEnd {
    /// The number of faults up to the last one that is not random. Later ones start only while a program runs.
    pub faults: usize,
    /// The least duration of the load.
    pub load: Duration,
    /// How long the load continues after a heal.
    pub recover: Duration,
}

/// A single injection of a fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// Its index in the plan, from 0.
    pub id: u32,
    /// The fault's name in the catalogue.
    pub fault: String,
    /// Its line in the scenario, from 1. 0 if it was admitted during the drill.
    pub line: u32,
    /// Injection time, relative to the beginning of the load.
    pub at: Duration,
    /// Duration, from the confirmed injection to the heal.
    pub length: Duration,
    /// Seed for choices that are made at injection time.
    #[serde(default)]
    pub draw: u64,
    /// The effect on the nodes. It may depend on the leader at injection time.
    pub effect: Binding,
    /// For a fault that selects by zone: the specification for selecting nodes again at injection time, because nodes
    /// may have moved to another zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<StoredSpec>,
    /// The fault that must be healed before this one. The planned pause between them is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u32>,
    /// What it waits for. `at` is then its earliest time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<Gate>,
    /// Its hypothesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<String>,
    /// The fault as written, if the runner itself carries it out; see [`Procedure`](crate::fault::Procedure).
    #[serde(skip)]
    pub by_runner: Option<Box<Spec>>,
    /// Whether it is the loss of a zone that names no `how`.
    #[serde(skip)]
    pub has_default_how: bool,
    /// If it is a fault of an `every`: the position of that in the list of faults.
    #[serde(skip)]
    pub series: Option<usize>,
    /// Whether people may end it, by starting its nodes.
    #[serde(skip)]
    pub allows_repair: bool,
    /// Whether it ends once the service has recovered. Its step says so, and nothing needs the whole fault.
    #[serde(skip)]
    pub heals_when_recovered: bool,
    /// The value of its `inject`, if the scenario takes requests. Only the first restart of a rolling one has it.
    #[serde(skip)]
    pub text: Option<String>,
    /// The answer to it.
    #[serde(skip)]
    pub runbook: Runbook,
}

/// A fault as written in the scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredSpec {
    /// The serialised `fault::Spec`.
    pub fault: serde_json::Value,
    /// The zone of the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients_in: Option<String>,
    /// The members of the groups that the fault names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: Groups,
    /// The dependencies, if the fault is one of calls.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dependencies: crate::Dependencies,
}

/// A randomly timed fault that was omitted, because it would exceed the blast radius together with earlier faults.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Omitted {
    /// The fault's name in the catalogue.
    pub fault: String,
    /// Its line in the scenario, from 1.
    pub line: u32,
    /// Its injection time, relative to the beginning of the load.
    pub at: Duration,
    /// The reason.
    pub why: String,
}

/// The effect of a fault, as far as it is known during planning.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Binding {
    /// The effect is known.
    Known(Effect),
    /// The effect depends on the leader at injection time.
    Late {
        /// Description, such as `kill the leader`.
        what: String,
        /// The specification for [`PlannedFault::bind`].
        #[serde(flatten)]
        written: StoredSpec,
    },
}

impl StoredSpec {
    /// Whether the effect depends on the zones of nodes.
    fn depends_on_zones(&self) -> bool {
        fn mentions_zone(value: &serde_json::Value) -> bool {
            let mut entries = value.as_object().into_iter().flatten();
            entries.any(|(key, field)| {
                matches!(key.as_str(), "zone" | "zones") || mentions_zone(field)
            }) || value.as_array().into_iter().flatten().any(mentions_zone)
        }
        self.clients_in.is_some() || mentions_zone(&self.fault)
    }
}

impl PlannedFault {
    /// Returns its kind.
    pub fn kind(&self) -> FaultKind {
        FaultKind::of(&self.fault)
    }

    /// Its line in the scenario. `None`: it was admitted during the drill.
    pub fn planned_line(&self) -> Option<u32> {
        (self.line > 0).then_some(self.line)
    }

    /// Its effect, or one for each node that may be the leader.
    pub fn possible_effects(&self, inventory: &Inventory) -> Vec<Effect> {
        match &self.effect {
            Binding::Known(effect) => vec![effect.clone()],
            Binding::Late { written, .. } => {
                let all = possible::all_leaders(&self.leaders(), inventory, &written.groups);
                all.iter().flatten().flat_map(|leaders| self.bind(inventory, leaders)).collect()
            }
        }
    }

    /// The zone that this fault takes down with `effect`, if the fault is the loss of a datacenter.
    pub fn lost_zone<'a>(&self, effect: &Effect, inventory: &'a Inventory) -> Option<&'a str> {
        if self.kind() != FaultKind::DatacenterLoss {
            return None;
        }
        let victim = effect.victims.first()?;
        Some(&inventory.get(victim.as_str())?.zone)
    }

    /// The groups whose leaders [`PlannedFault::bind`] needs. `None` is the leader that the workload's client finds.
    pub fn leaders(&self) -> BTreeSet<Option<String>> {
        let Binding::Late { written, .. } = &self.effect else { return BTreeSet::new() };
        Spec::deserialize(&written.fault).map(|spec| spec.leaders()).unwrap_or_default()
    }

    /// Determines the effect with the current leaders and zones. Deterministic: the same plan, inventory and leaders
    /// always give the same effect.
    pub fn bind(&self, inventory: &Inventory, leaders: &Leaders) -> Result<Effect, BindError> {
        let written = match (&self.effect, &self.written) {
            (Binding::Late { written, .. }, _) | (_, Some(written)) => written,
            (Binding::Known(effect), None) => return Ok(effect.clone()),
        };
        let clients_in = written.clients_in.as_deref();
        let spec: Spec =
            serde_json::from_value(written.fault.clone()).map_err(BindError::Unreadable)?;
        let mut selector = Selector {
            inventory,
            groups: &written.groups,
            dependencies: &written.dependencies,
            leaders,
            clients_in,
            draw: SeededRng::new(self.draw, BIND),
        };
        Ok(spec.effect(&mut selector)?)
    }

    /// Describes the fault, with node names if they are known.
    pub fn what(&self) -> &str {
        match &self.effect {
            Binding::Known(effect) => &effect.what,
            Binding::Late { what, .. } => what,
        }
    }

    /// The steps of its switchover, failover and failback, each with its list and its number there.
    pub fn steps(&self) -> impl Iterator<Item = (Phase, usize, &At<CommandStep>)> {
        runbook::numbered(
            self.by_runner.as_deref(),
            [&self.runbook.failover, &self.runbook.failback],
        )
    }

    /// Whether it has steps in this list.
    pub fn has_steps(&self, phase: Phase) -> bool {
        self.steps().any(|(own, ..)| own == phase)
    }

    /// The planned time of the heal.
    pub fn end(&self) -> Duration {
        self.at + self.length
    }
}

impl Runbook {
    /// Gives the failover to the first injection of a fault, and the failback to the last. A rolling restart has
    /// several.
    pub fn assign<'a>(&self, injections: impl IntoIterator<Item = &'a mut PlannedFault>) {
        let mut all: Vec<_> = injections.into_iter().map(|fault| &mut fault.runbook).collect();
        all.first_mut().into_iter().for_each(|first| first.failover = self.failover.clone());
        all.last_mut().into_iter().for_each(|last| last.failback = self.failback.clone());
    }
}

/// The random stream for choices at injection time.
const BIND: &str = "bind";

impl Plan {
    /// The kind of its target, and of each site.
    pub fn layout(&self) -> TargetLayout {
        TargetLayout::parse(&self.target)
    }

    /// The faults that start however soon the programs of `tests` end.
    pub fn certain_faults(&self) -> &[PlannedFault] {
        self.open_end.and_then(|end| self.faults.get(..end.faults)).unwrap_or(&self.faults)
    }

    /// The least duration of the load.
    pub fn certain_load(&self) -> Duration {
        self.open_end.map_or(self.load, |end| end.load)
    }

    /// The planned condition of a node, `at` after the beginning of the load. Combines all faults that are active at
    /// that time, except those that depend on the leader.
    pub fn condition(&self, node: &NodeId, at: Duration) -> Condition {
        let active = self.faults.iter().filter(|fault| (fault.at..fault.end()).contains(&at));
        active
            .filter_map(|fault| match &fault.effect {
                Binding::Known(effect) => effect.conditions.get(node).cloned(),
                Binding::Late { .. } => None,
            })
            .fold(Condition::default(), Condition::join)
    }

    /// The certificates of its proxies, if they decrypt calls.
    pub fn decryption(&self) -> Option<Arc<Decryption>> {
        self.watched.values().find_map(|node| node.calls.decryption.clone())
    }

    /// The same, if the nodes must get the run's authority.
    pub fn run_decryption(&self) -> Option<Arc<Decryption>> {
        self.decryption().filter(|decryption| decryption.run_authority.is_some())
    }

    /// The combined condition of each node over the whole drill and all possible leaders. Targets use it to prepare.
    pub fn upcoming(&self) -> BTreeMap<NodeId, Condition> {
        let mut all = self.watched.clone();
        let effects = self.faults.iter().flat_map(|fault| fault.possible_effects(&self.inventory));
        let distances = ZoneLink::conditions(&self.links, &self.inventory);
        for (node, condition) in effects.flat_map(|effect| effect.conditions).chain(distances) {
            let known = all.remove(&node).unwrap_or_default();
            all.insert(node, known.join(condition));
        }
        all
    }

    /// The least and the most time that runbooks add to the load.
    pub fn runbook_time(&self) -> [Duration; 2] {
        let steps = || self.faults.iter().flat_map(PlannedFault::steps);
        let later = steps().filter(|(phase, ..)| *phase != Phase::Failover);
        [
            later
                .filter_map(|(.., step)| Some(step.wait?.0))
                .fold(Duration::ZERO, Duration::saturating_add),
            steps()
                .map(|(.., step)| step.wait.unwrap_or(step.timeout()).0)
                .fold(Duration::ZERO, Duration::saturating_add),
        ]
    }

    /// A hash of the plan as 16 hexadecimal digits (FNV-1a of its JSON). It distinguishes plans, but is not
    /// cryptographically secure. Comments in the scenario do not change it.
    pub fn digest(&self) -> String {
        let mut plan = self.clone();
        plan.faults.iter_mut().for_each(|fault| fault.line = 0);
        plan.omitted.iter_mut().for_each(|omitted| omitted.line = 0);
        let bytes = serde_json::to_vec(&plan).unwrap_or_default();
        let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
        format!("{hash:016x}")
    }

    /// The times at which a planned condition changes, in order, relative to the beginning of the load.
    pub fn changes(&self) -> Vec<Duration> {
        let ends = self.faults.iter().flat_map(|fault| [fault.at, fault.end()]);
        let sorted: BTreeMap<Duration, ()> = ends.map(|at| (at, ())).collect();
        sorted.into_keys().collect()
    }
}

#[cfg(test)]
mod tests;
