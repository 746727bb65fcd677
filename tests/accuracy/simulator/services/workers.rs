//! An API that always answers, a broker, and a worker behind it that no client sees. The broker is killed, and in some
//! drills the worker after it.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::check::Code;
use firedrill::condition::{Condition, Life};
use firedrill::drill::Options;
use firedrill::inventory::NodeId;
use firedrill_record::history::traffic::{Party, Reading, Route, Volume};
use firedrill_record::history::{NodeEventKind, Record};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::Reality;
use crate::simulator::{self, Millis, NEVER, Simulation};

/// How long a process of the worker needs until it works, or crashes.
const STARTUP: Millis = 700.0;
/// Its supervisor doubles the pause before each restart, up to this.
const BACKOFF_MAX: Millis = 8_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The worker keeps its dead connection. Only its heartbeats go on.
    Deaf,
    /// It reconnects after several times the limit.
    SlowReconnect,
    /// After its own kill, it finds its old pid file at each start.
    StalePidFile,
}

pub const DEFECTS: [Defect; 3] = [Defect::Deaf, Defect::SlowReconnect, Defect::StalePidFile];

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    length: Millis,
    /// How long after the broker's heal the worker reconnects.
    reconnect: Millis,
    /// Whether it exits without its broker instead, and is restarted.
    exits: bool,
    /// How long the broker needs after its heal.
    broker_startup: Millis,
    kills_worker: bool,
    within: Millis,
}

#[derive(Default)]
struct State {
    broker_down: Option<Range<Millis>>,
    /// The start of the worker's current or next process.
    started_at: Millis,
    is_running: bool,
    was_killed: bool,
    backoff: Millis,
    /// When the worker first worked again after the broker's heal.
    back_at: Option<Millis>,
    has_worked: bool,
    events: Vec<NodeEventKind>,
}

struct System(Setup, Mutex<State>);

impl System {
    fn lacks_broker(&self, state: &State, now: Millis) -> bool {
        let down = state.broker_down.as_ref();
        down.is_some_and(|down| (down.start..down.end + self.0.broker_startup).contains(&now))
    }

    fn is_connected(&self, state: &State, now: Millis) -> bool {
        let Some(down) = &state.broker_down else { return true };
        let is_new_process = state.started_at > down.start;
        !self.lacks_broker(state, now) && (is_new_process || now >= down.end + self.0.reconnect)
    }
}

impl Behavior for System {
    fn change(&self, node: &NodeId, condition: &Condition, now: Millis) {
        let state = &mut *self.1.lock().unwrap();
        match (node.as_str(), condition.life == Life::Running) {
            ("broker", false) => state.broker_down = Some(now..NEVER),
            ("broker", true) => {
                state.broker_down.iter_mut().for_each(|down| down.end = down.end.min(now));
            }
            ("worker", false) => {
                state.events.push(NodeEventKind::Ended("signal 9".into()));
                state.is_running = false;
                state.started_at = NEVER;
                state.was_killed = true;
            }
            ("worker", true) => state.started_at = state.started_at.min(now),
            _ => {}
        }
    }

    fn node_events(&self, now: Millis) -> Option<Vec<(NodeId, NodeEventKind)>> {
        let state = &mut *self.1.lock().unwrap();
        if !state.is_running && now >= state.started_at {
            state.is_running = true;
            state.events.push(NodeEventKind::Started);
        }
        if state.is_running && now >= state.started_at + STARTUP {
            let has_pid_file = state.was_killed && self.0.defect == Some(Defect::StalePidFile);
            if has_pid_file || self.0.exits && self.lacks_broker(state, now) {
                state.events.push(NodeEventKind::Died("exit code 1".into()));
                state.is_running = false;
                state.backoff = (2.0 * state.backoff).clamp(100.0, BACKOFF_MAX);
                state.started_at = now + state.backoff;
            } else if self.is_connected(state, now) {
                state.has_worked = true;
                if state.broker_down.is_some() {
                    state.back_at.get_or_insert(now);
                }
            }
        }
        Some(state.events.drain(..).map(|kind| (NodeId::new("worker"), kind)).collect())
    }

    fn traffic(&self, now: Millis) -> Option<Reading> {
        let state = &mut *self.1.lock().unwrap();
        let node = |name: &str| Party::Node(NodeId::new(name));
        let mut callers = vec![];
        if !self.lacks_broker(state, now) {
            callers.push("api");
        }
        let has_heartbeat = self.0.defect == Some(Defect::Deaf) && now % 2_000.0 < 1_000.0;
        if std::mem::take(&mut state.has_worked) || has_heartbeat {
            callers.push("worker");
        }
        let mut reading = Reading::default();
        let volume = Volume::new(0, 40, 900, 900);
        reading.flows.push((Route::new(Party::Clients, node("api"), 80), volume));
        for caller in callers {
            reading.flows.push((Route::new(node(caller), node("broker"), 6379), volume));
        }
        Some(reading)
    }
}

impl Setup {
    /// Returns the drill, and how long after the broker's heal the worker worked again.
    fn drill(&self) -> (Drill, Millis) {
        self.drill_of(&self.yaml())
    }

    fn drill_of(&self, yaml: &str) -> (Drill, Millis) {
        let system = Arc::new(System(self.clone(), Mutex::default()));
        let start = |options: &mut Options| Platform::new(options, system.clone());
        let (drill, ()) = drill::run(yaml, None, start, |_| ());
        let state = system.1.lock().unwrap();
        let healed_at = state.broker_down.as_ref().unwrap().end;
        let time = match self.defect {
            Some(Defect::SlowReconnect) => self.reconnect,
            Some(Defect::Deaf | Defect::StalePidFile) => NEVER,
            None => state.back_at.map_or(NEVER, |at| at - healed_at),
        };
        (drill, time)
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defect = dice.chance(0.5).then(|| dice.pick(&DEFECTS));
        let within = dice.between(20_000.0, 40_000.0);
        Setup {
            seed,
            defect,
            length: dice.between(1_000.0, 10_000.0),
            reconnect: match defect {
                Some(Defect::Deaf) => NEVER,
                Some(Defect::SlowReconnect) => 3.0 * within,
                _ => dice.between(100.0, 15_000.0),
            },
            exits: defect.is_none() && dice.chance(0.5),
            broker_startup: dice.between(100.0, 6_000.0),
            kills_worker: defect == Some(Defect::StalePidFile) || dice.chance(0.5),
            within,
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, length, within, .. } = self;
        let second = "  - {at: 25s, for: 2s, inject: {kill: {nodes: worker}}}\n";
        format!(
            "name: simulated\nseed: {seed}\n\
             target: {{local: {{groups: {{api: {{command: [a]}}, broker: {{command: [b]}}, worker: {{command: [c]}}}}}}}}\n\
             workload: {{client: store, group: api, model: set, rate: 10/s}}\n\
             steady_state: {{before: each}}\n\
             faults:\n  - {{at: 5s, for: {length}ms, inject: {{kill: {{nodes: broker}}}}}}\n{}\
             checks:\n  - back-to-normal: {{within: {within}ms}}\n  - node-deaths: {{at_most: 100}}\n",
            if self.kills_worker { second } else { "" }
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Workers)
    }

    fn run(&self) -> (Drill, Reality) {
        let (drill, time) = self.drill();
        // A sample lasts a second, and the link has to be in use for three.
        let truths = vec![("back-to-normal", truth_of_time(time, self.within, 4_000.0))];
        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        Setup { within: stricter(self.within), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let injected_at = record.faults[0].injected.as_ref().unwrap().issued;
        for sample in record.traffic.samples.iter_mut().filter(|sample| sample.from > injected_at) {
            sample.reading.flows.clear();
        }
        "no traffic after the first fault"
    }
}

#[test]
fn crash_loop_fails_whatever_node_deaths_allows() {
    let defect = Some(Defect::StalePidFile);
    let setup = Setup { defect, reconnect: 100.0, kills_worker: true, ..Setup::draw(0) };
    let (Drill { run, checks }, _) = setup.drill();
    let judgement = drill::judge(&run, &checks[1..]);
    let codes = judgement.cases.iter().map(|case| case.finding.code);
    assert_eq!(codes.filter(|code| *code != Code::Ok).collect::<Vec<_>>(), [Code::CrashLoop]);
}

#[test]
fn default_check_finds_a_deaf_worker_and_prolongs_no_healthy_drill() {
    let result = |defect: Option<Defect>, checks: &str| {
        let reconnect = if defect.is_some() { NEVER } else { 100.0 };
        let setup =
            Setup { defect, reconnect, kills_worker: false, exits: false, ..Setup::draw(0) };
        let yaml = setup.yaml();
        let (head, _) = yaml.split_once("checks:").unwrap();
        let yaml = format!("{head}checks: [availability: {{at_least: 1%}}, {checks}]");
        let (Drill { run, checks }, _) = setup.drill_of(&yaml);
        let codes = drill::judge(&run, &checks).cases.into_iter().map(|case| case.finding.code);
        (codes.filter(|code| *code != Code::Ok).collect::<Vec<_>>(), run.load.unwrap().ended)
    };
    assert_eq!(result(None, ""), result(None, "back-to-normal: null, lost-writes: null"));
    assert_eq!(result(Some(Defect::Deaf), "").0, [Code::NotBackToNormal]);
    assert_eq!(result(Some(Defect::Deaf), "back-to-normal: null").0, []);
}
