//! An API with its database, and a node that nothing uses. The API may reach the database past firedrill's proxies, and
//! the load may go to another copy of the application.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::condition::{Condition, Life};
use firedrill::drill::Options;
use firedrill::inventory::NodeId;
use firedrill_judge::not_tested;
use firedrill_record::history::traffic::{Party, Reading, Route, Volume};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::Reality;
use crate::simulator::{self, Millis, NEVER, Simulation, store};
use firedrill_record::history::Record;

const FAULT_AT: Millis = 4_000.0;

/// Why the system or its clients do not feel a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The API has found the database's own address, for all requests or for some.
    BypassesProxy,
    /// The API reaches the database in a way that is not measured, such as UDP. It may check its health directly.
    HiddenPath,
    /// The API calls the database through a relay that is not a node, for all requests or for some.
    UsesRelay,
    /// The load goes to another copy.
    LoadMissesNodes,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    /// Operations per second.
    rate: f64,
    /// The time that the API needs to do without its database.
    failover: Millis,
    /// How long a cache hides the loss of the database.
    grace: Millis,
    /// How long the database needs after a kill, although its port is open. `None`: the fault is a partition.
    startup: Option<Millis>,
    length: Millis,
    /// When the unused node is paused, after the first injection, and for how long.
    pause: Option<(Millis, Millis)>,
    /// Whether the clients use a `url`.
    is_indirect: bool,
    within: Millis,
    from_heal: bool,
    judges_only_first: bool,
}

#[derive(Default)]
struct State {
    /// When the database was killed or cut off.
    fault: Option<Range<Millis>>,
    flows: BTreeMap<Route, Volume>,
    read_at: Millis,
}

struct Application(Setup, Mutex<State>);

fn node(name: &str) -> Party {
    Party::Node(NodeId::new(name))
}

impl Behavior for Application {
    fn change(&self, node: &NodeId, condition: &Condition, now: Millis) {
        let fault = &mut self.1.lock().unwrap().fault;
        match (node.as_str(), condition.life != Life::Running || !condition.links.is_healthy()) {
            ("db", true) => drop(fault.get_or_insert(now..NEVER)),
            ("db", false) => fault.iter_mut().for_each(|fault| fault.end = fault.end.min(now)),
            _ => {}
        }
    }

    fn serves(&self, now: Millis) -> bool {
        let setup = &self.0;
        let state = &mut *self.1.lock().unwrap();
        let to_database = Route::new(node("api"), node("db"), 5432);
        let routes = match setup.defect {
            Some(Defect::LoadMissesNodes) => {
                let to_copy = Route::new(Party::Clients, Party::Outside("10.0.0.7".into()), 80);
                *state.flows.entry(to_copy).or_default() += Volume::new(1, 2, 100, 100);
                return true;
            }
            Some(Defect::HiddenPath) => vec![],
            Some(Defect::BypassesProxy) if setup.seed.is_multiple_of(2) => {
                vec![to_database.clone(), to_database.bypassing()]
            }
            Some(Defect::BypassesProxy) => vec![to_database.bypassing()],
            Some(Defect::UsesRelay) => {
                let relay = || Party::Outside("10.0.0.8".into());
                let relayed =
                    [Route::new(node("api"), relay(), 6432), Route::new(relay(), node("db"), 5432)];
                relayed
                    .into_iter()
                    .chain(setup.seed.is_multiple_of(3).then_some(to_database))
                    .collect()
            }
            None => vec![to_database],
        };
        for route in routes.into_iter().chain([Route::new(Party::Clients, node("api"), 80)]) {
            *state.flows.entry(route).or_default() += Volume::new(1, 2, 100, 100);
        }
        if setup.defect.is_some() {
            return true;
        }
        state.fault.clone().is_none_or(|Range { start, end }| {
            let back_at = (start + setup.failover).min(end + setup.startup.unwrap_or_default());
            !(start + setup.grace..back_at).contains(&now)
        })
    }

    /// Adds what the nodes get without any load: queries for the leader, and scrapes.
    fn traffic(&self, now: Millis) -> Option<Reading> {
        let state = &mut *self.1.lock().unwrap();
        let scraper = Party::Outside("10.0.0.9".into());
        let health_checks = match self.0.defect {
            Some(Defect::HiddenPath) if self.0.seed.is_multiple_of(3) => NEVER,
            Some(Defect::HiddenPath) => 40.0 + (self.0.seed % 40 * 50) as f64,
            Some(Defect::UsesRelay) if self.0.seed.is_multiple_of(2) => 200.0,
            Some(Defect::UsesRelay) => 1_000.0,
            _ => NEVER,
        };
        for (route, period, messages) in [
            (Route::new(Party::Clients, node("spare"), 5432), 450.0, 2),
            (Route::new(scraper, node("api"), 80), 3_000.0, 20),
            (Route::new(node("api"), node("db"), 5432), health_checks, 2),
        ] {
            let count = ((now / period).floor() - (state.read_at / period).floor()) as u64;
            if count > 0 {
                *state.flows.entry(route).or_default() += Volume::new(0, messages * count, 9, 9);
            }
        }
        state.read_at = now;
        let mut reading = Reading::default();
        reading.flows.extend(std::mem::take(&mut state.flows));
        Some(reading)
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defects =
            [Defect::BypassesProxy, Defect::HiddenPath, Defect::UsesRelay, Defect::LoadMissesNodes];
        let defect = dice.chance(0.4).then(|| dice.pick(&defects));
        let can_kill = defect.is_none_or(|defect| defect == Defect::LoadMissesNodes);
        let within = dice.between(2_000.0, 5_000.0);
        let fails_over = dice.chance(0.4);
        let length = within + dice.between(2_500.0, 5_000.0);
        let has_cache = !fails_over && dice.chance(0.5);
        Setup {
            seed,
            defect,
            rate: dice.between(30.0, 60.0),
            failover: if fails_over { dice.between(100.0, 900.0) } else { NEVER },
            grace: if has_cache { dice.between(1_500.0, length - 1_500.0) } else { 0.0 },
            startup: (can_kill && dice.chance(0.7)).then(|| dice.between(500.0, 6_000.0)),
            length,
            pause: dice
                .chance(0.5)
                .then(|| (dice.between(300.0, length), dice.between(1_500.0, 12_000.0))),
            is_indirect: defect == Some(Defect::LoadMissesNodes) || dice.chance(0.5),
            within,
            from_heal: dice.chance(0.5),
            judges_only_first: dice.chance(0.5),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, length, within, .. } = self;
        let fault = match self.startup {
            Some(_) => "kill: {nodes: db}",
            None => "partition: {halves: [api, db]}",
        };
        let pause = self.pause.map(|(after, length)| {
            let at = FAULT_AT + after;
            format!("  - {{at: {at}ms, for: {length}ms, inject: {{pause: {{nodes: spare}}}}}}\n")
        });
        let from = if self.from_heal { "heal" } else { "injection" };
        let only = if self.judges_only_first { ", fault: 1" } else { "" };
        format!(
            "name: simulated\nseed: {seed}\n\
             target: {{local: {{groups: {{api: {{command: [a]}}, db: {{command: [b]}}, spare: {{command: [c]}}}}}}}}\n\
             workload: {{client: store, group: api, model: set, rate: {rate}/s}}\nrecover: 9s\n\
             faults:\n  - {{at: {FAULT_AT}ms, for: {length}ms, inject: {{{fault}}}}}\n{}\
             checks:\n  - recovery: {{within: {within}ms, from: {from}{only}}}\n",
            pause.unwrap_or_default()
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        let stays_down = simulator::Defect::Store(store::Defect::NeverFailsOver);
        let defect = self.defect.map(simulator::Defect::Application);
        defect.or((self.failover == NEVER).then_some(stays_down))
    }

    fn run(&self) -> (Drill, Reality) {
        let start = |options: &mut Options| {
            options.traffic.is_indirect = self.is_indirect;
            Platform::new(options, Arc::new(Application(self.clone(), Mutex::default())))
        };
        let (drill, ()) = drill::run(&self.yaml(), None, start, |_| ());
        // The true recovery time, if the fault affects the application.
        let time = if !self.from_heal {
            self.failover
        } else if self.failover == NEVER {
            self.startup.unwrap_or_default()
        } else {
            0.0
        };
        // One operation in ten is a read, and reads have to show that they are back, too.
        let mut truth = truth_of_time(time, self.within, 300.0 + 100_000.0 / self.rate);
        if let Some((after, _)) = self.pause {
            // The time of the pause can include the rest of an outage.
            truth.is_clear &= after > self.failover + 1_500.0;
            if !self.judges_only_first && self.failover == NEVER {
                truth.worst = NEVER;
            }
            // An outage that begins after the pause looks exactly like one that it has caused.
            if self.from_heal && self.grace > after - 100.0 {
                truth.best = 0.0;
            }
        }
        // A link that has only health checks gives a pass, which must say that it has not tested the link.
        let untested = not_tested::list(
            &drill.run,
            &firedrill_judge::Analysis::new(&drill.run),
            &drill.checks,
            &drill::judge(&drill.run, &drill.checks),
        );
        if untested.iter().any(|entry| entry.code.name() == "idle-link") {
            assert!(self.defect.is_some(), "a link in use is called idle: {self:?}");
            if self.defect == Some(Defect::HiddenPath) {
                truth.best = 0.0;
                truth.worst = NEVER;
            }
        }
        let outlasts_limit = self.from_heal || self.length > self.grace + self.within + 1_000.0;
        if self.pause.is_some() || !outlasts_limit {
            truth.margin = NEVER;
        }
        // Its defects are those of the drill.
        let description = format!("{self:?}");
        let is_well_designed = self.defect.is_none();
        (drill, Reality { truths: vec![("recovery", truth)], is_well_designed, description })
    }

    fn stricter(&self) -> Setup {
        Setup { within: stricter(self.within), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for sample in &mut record.traffic.samples {
            sample.reading.flows.retain(|(route, _)| route.caller != Party::Clients);
        }
        "no traffic of the clients"
    }
}
