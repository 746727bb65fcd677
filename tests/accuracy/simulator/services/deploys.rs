//! Three servers behind a load balancer, which get a new version.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use firedrill::condition::Condition;
use firedrill::inventory::NodeId;
use firedrill::target::versions::RunningVersion;
use firedrill_record::history::traffic::{Party, Reading, Route, Volume};
use firedrill_record::history::{Outcome, Record};

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, Simulation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The new version answers with errors.
    NewVersionFails,
    /// The old version fails on what the new one has just written.
    MixedFormats,
    /// The old version cannot read the files that the new one has left.
    NoWayBack,
    /// The new version does not start.
    DoesNotStart,
    /// After its rollback, one server fails its health check, and the others take its load.
    OneStaysOut,
    /// The new version fails only after the planned end of a deploy that has no rollback.
    FailsLater,
}

/// The defects that cause errors.
pub const DEFECTS: [Defect; 3] = [Defect::NewVersionFails, Defect::MixedFormats, Defect::NoWayBack];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Balancer {
    RoundRobin,
    /// It uses the last server, and another one only while that is down. So the two versions never serve together.
    Standby,
    /// It never returns to a server that was replaced, unless no other is left.
    Forgets,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    balancer: Balancer,
    is_canary: bool,
    rate: f64,
    pause: Millis,
    start_time: Millis,
    /// For how long all requests fail when a server stops.
    outage: Millis,
}

#[derive(Default)]
struct Server {
    is_new: bool,
    replacements: u32,
    ready_at: Millis,
    /// Since the last reading of the traffic.
    requests: u64,
}

#[derive(Default)]
struct State {
    servers: BTreeMap<NodeId, Server>,
    turn: usize,
    down_until: Millis,
    was_last_new: bool,
}

struct Service(Setup, Mutex<State>);

impl Behavior for Service {
    fn change(&self, node: &NodeId, condition: &Condition, now: Millis) {
        let state = &mut *self.1.lock().unwrap();
        let server = state.servers.get_mut(node).unwrap();
        if server.is_new == condition.version.is_original() {
            server.is_new = !server.is_new;
            server.ready_at = now + self.0.start_time;
            server.replacements += 1;
            state.down_until = now + self.0.outage;
        }
    }

    fn ready_at(&self, node: &NodeId) -> Option<Millis> {
        let server = &self.1.lock().unwrap().servers[node];
        (!server.is_new || self.0.defect != Some(Defect::DoesNotStart)).then_some(server.ready_at)
    }

    fn version(&self, node: &NodeId) -> Option<RunningVersion> {
        let is_deployed = self.1.lock().unwrap().servers[node].is_new;
        let name = format!("version {}", 1 + u8::from(is_deployed));
        Some(RunningVersion { fingerprint: name.clone(), name, is_deployed })
    }

    fn serves(&self, now: Millis) -> bool {
        let state = &mut *self.1.lock().unwrap();
        let mut up: Vec<_> =
            state.servers.values_mut().filter(|server| server.ready_at <= now).collect();
        if self.0.balancer == Balancer::Forgets && up.iter().any(|server| server.replacements == 0)
        {
            up.retain(|server| server.replacements == 0);
        }
        if self.0.defect == Some(Defect::OneStaysOut) && up.len() > 1 && up[0].replacements == 2 {
            up.remove(0);
        }
        state.turn += 1;
        let index =
            if self.0.balancer == Balancer::Standby { up.len() - 1 } else { state.turn % up.len() };
        let server = &mut up[index];
        server.requests += 1;
        let follows_new = std::mem::replace(&mut state.was_last_new, server.is_new);
        now >= state.down_until
            && match self.0.defect {
                Some(Defect::NewVersionFails) => !server.is_new,
                Some(Defect::MixedFormats) => server.is_new || !follows_new,
                Some(Defect::FailsLater) => !server.is_new || now < 50_000.0,
                Some(Defect::NoWayBack) => server.replacements < 2,
                _ => true,
            }
    }

    fn traffic(&self, _: Millis) -> Option<Reading> {
        let mut reading = Reading::default();
        for (node, server) in &mut self.1.lock().unwrap().servers {
            // One health check in each second.
            let count = 1 + std::mem::take(&mut server.requests);
            let route = Route::new(Party::Clients, Party::Node(node.clone()), 80);
            reading.flows.push((route, Volume::new(0, 2 * count, 100 * count, 100 * count)));
        }
        Some(reading)
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        Setup {
            seed,
            defect: [
                DEFECTS.as_slice(),
                &[Defect::DoesNotStart, Defect::OneStaysOut, Defect::FailsLater],
            ]
            .concat()
            .get(dice.index(10))
            .copied(),
            balancer: dice.pick(&[
                Balancer::RoundRobin,
                Balancer::RoundRobin,
                Balancer::Standby,
                Balancer::Forgets,
            ]),
            is_canary: dice.index(4) == 0,
            rate: dice.between(20.0, 100.0),
            pause: dice.between(3_000.0, 8_000.0),
            start_time: dice.between(50.0, 3_000.0),
            outage: dice.pick(&[0.0, 300.0]),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, pause, .. } = self;
        let nodes = if self.is_canary { "n1" } else { "all" };
        let share = if self.outage > 0.0 { 90 } else { 100 };
        let rollback = self.defect != Some(Defect::FailsLater);
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\n\
             workload: {{client: store, model: register, rate: {rate}/s, keys: 3}}\nrecover: 8s\n\
             faults: [{{at: 6s, for: 40s, inject: {{deploy: {{nodes: {nodes}, env: {{V: '2'}}, \
             pause: {pause}ms, rollback: {rollback}}}}}}}]\n\
             checks: [{{availability: {{at_least: {share}%, when: faulted}}}}, {{recovery: {{within: 2s}}}}]\n"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Deploys)
    }

    fn run(&self) -> (Drill, Reality) {
        let start = |options: &mut firedrill::drill::Options| {
            let servers =
                options.plan.inventory.ids().map(|id| (id.clone(), Server::default())).collect();
            let state = Mutex::new(State { servers, ..State::default() });
            Platform::new(options, Arc::new(Service(self.clone(), state)))
        };
        let (drill, ()) = drill::run(&self.yaml(), None, start, |_| ());
        // The deploy should expose each defect, unless the limit allows its errors.
        let is_hidden =
            self.defect == Some(Defect::OneStaysOut) && self.balancer != Balancer::RoundRobin;
        let defects = self.defect.iter().len();
        let is_quiet = matches!(self.defect, Some(Defect::DoesNotStart | Defect::OneStaysOut));
        let exposed = defects * usize::from((self.outage == 0.0 || is_quiet) && !is_hidden);
        let is_brief = matches!(self.defect, Some(Defect::MixedFormats | Defect::FailsLater));
        let outages = defects * usize::from(!is_brief && !is_hidden);
        let truths = vec![
            ("availability", Truth::of_count(exposed, defects, 0)),
            ("recovery", Truth::of_count(outages, defects, 0)),
        ];
        // A node that stays out of the balancer costs no request, so a drill can only doubt it.
        let is_well_designed =
            self.balancer == Balancer::RoundRobin && self.defect != Some(Defect::OneStaysOut);
        (drill, Reality { truths, is_well_designed, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        self.clone()
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for operation in record.operations.iter_mut().rev().take(50) {
            operation.outcome = Outcome::Fail("no route to host".into());
        }
        "more failed operations"
    }
}
