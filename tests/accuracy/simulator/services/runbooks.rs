//! A database in two datacenters, which only a runbook moves. Its failback interrupts the service twice.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill_record::history::{Call, Key, Outcome, Record, Reply};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    SlowFailover,
    /// The API uses dc2 only after the failback.
    ForgetsApi,
    SlowFailback,
    /// After the switchover, the API stays with the old primary.
    StaysWithOldPrimary,
    /// The old primary accepts some writes after the heal, and its rewind discards them.
    NoFence,
    /// The failback copies dc1 over dc2.
    CopiesOldData,
}

use Defect::*;

pub const OUTAGE_DEFECTS: [Defect; 4] =
    [SlowFailover, ForgetsApi, SlowFailback, StaysWithOldPrimary];
pub const DATA_DEFECTS: [Defect; 2] = [NoFence, CopiesOldData];

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    /// Operations per second.
    rate: f64,
    limit: Millis,
    /// The planned length of the fault. It may be shorter than the failover.
    length: Millis,
    /// The time until people start the failover.
    decision: Millis,
    /// The time before each step of the failback.
    pause: Millis,
    /// The outage after each of them, and after the switchover.
    interruption: Millis,
    /// The replica lacks the writes of this time.
    lag: Millis,
    /// The time from the failback to an interruption just before the planned end of the load. It replaces the
    /// switchover.
    late_interruption: Option<Millis>,
    /// Whether writes hang in that interruption. Otherwise all operations fail at once.
    hangs: bool,
}

#[derive(Default)]
struct State {
    /// The elements, each with the time of its write.
    items: Vec<(Millis, Key, i64)>,
    lost_at: Option<Millis>,
    /// Whether the old primary runs, and has not been rewound.
    is_split: bool,
    is_rewound: bool,
    /// The writes that the way back has lost.
    lost: usize,
    writes: usize,
    outages: Vec<[Millis; 2]>,
    late_outage: Range<Millis>,
}

struct Database(Setup, Mutex<State>);

impl Behavior for Database {
    fn serves(&self, now: Millis) -> bool {
        let state = self.1.lock().unwrap();
        let is_late = !self.0.hangs && state.late_outage.contains(&now);
        state.outages.iter().all(|[_, end]| *end <= now) && !is_late
    }

    fn answer_at(&self, _: usize, call: &Call, now: Millis) -> Option<(Millis, Outcome)> {
        let is_late = self.1.lock().unwrap().late_outage.contains(&now);
        (self.0.hangs && is_late && !call.is_read())
            .then(|| (1_000.0, Outcome::Unknown("time-out".into())))
    }

    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        let state = &mut *self.1.lock().unwrap();
        state.is_split =
            condition.life == Life::Running && state.lost_at.is_some() && !state.is_rewound;
        if condition.life != Life::Running && state.lost_at.is_none() {
            state.lost_at = Some(now);
            state.outages.push([now, NEVER]);
            state.items.retain(|item| item.0 < now - self.0.lag);
        }
    }

    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let state = &mut *self.1.lock().unwrap();
        match *call {
            Call::Insert { .. } if state.is_split && state.writes.is_multiple_of(2) => {
                state.lost += 1
            }
            Call::Insert { key, element } => state.items.push((platform.now(), key, element)),
            Call::Elements { key } => {
                return Reply::Values(
                    state.items.iter().filter(|item| item.1 == key).map(|item| item.2).collect(),
                );
            }
            _ => panic!("unexpected {call:?}"),
        }
        state.writes += 1;
        Reply::Done
    }

    fn start_command(&self, name: &str, now: Millis) {
        let setup = &self.0;
        let state = &mut *self.1.lock().unwrap();
        match (name, setup.defect) {
            ("promote", Some(ForgetsApi)) => {}
            ("promote", _) | ("rewind", Some(ForgetsApi)) => state.outages[0][1] = now,
            ("reload", Some(SlowFailback)) => state.outages.push([now, now + 4.0 * setup.limit]),
            ("switch", Some(StaysWithOldPrimary)) => state.outages.push([now, NEVER]),
            ("rewind" | "reload" | "switch", _) => {
                state.outages.push([now, now + setup.interruption])
            }
            _ => {}
        }
        if name == "reload"
            && let Some(delay) = setup.late_interruption
        {
            state.late_outage = now + delay..now + delay + setup.interruption;
        }
        if name == "rewind" {
            state.is_split = false;
            state.is_rewound = true;
            let since = match state.lost_at {
                Some(lost_at) if setup.defect == Some(CopiesOldData) => lost_at,
                _ => NEVER,
            };
            state.lost += state.items.extract_if(.., |item| item.0 > since).count();
        }
    }

    fn leader(&self) -> Option<NodeId> {
        let outages = self.1.lock().unwrap().outages.len();
        Some(if outages.is_multiple_of(2) { "n1" } else { "n2" }.into())
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defect = [&OUTAGE_DEFECTS[..], &DATA_DEFECTS].concat().get(dice.index(12)).copied();
        let limit = dice.between(4_000.0, 8_000.0);
        let late = |own| if defect == Some(own) { 3.0 * limit } else { 0.0 };
        Setup {
            seed,
            defect,
            rate: dice.between(10.0, 30.0),
            limit,
            length: dice.between(1_000.0, 12_000.0) + late(ForgetsApi),
            decision: dice.between(100.0, 2_500.0) + late(SlowFailover),
            pause: dice.between(6_000.0, 15_000.0),
            interruption: dice.between(10.0, 2_000.0),
            lag: dice.between(1.0, 1_000.0),
            late_interruption: (defect.is_none() && dice.chance(0.4))
                .then(|| dice.between(8_000.0, 10_000.0)),
            hangs: dice.chance(0.5),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, limit, length, decision, pause, .. } = self;
        let fence = if self.defect == Some(NoFence) { "" } else { "{stop: n1}," };
        let rpo = if self.defect == Some(NoFence) { "3s" } else { "10m" };
        let [promote, rewind, reload, switch] = ["promote", "rewind", "reload", "switch"]
            .map(|name| format!("{{in: n2, run: [echo, {name}]}}"));
        let switchover = format!(
            "  - {{after: previous, inject: {{switchover: {{moves: leader, steps: [{switch}]}}}}}}"
        );
        let (recover, switchover) =
            if self.late_interruption.is_some() { (10, "") } else { (5, switchover.as_str()) };
        format!(
            "name: simulated
seed: {seed}
target: {{local: {{zones: {{dc1: 1, dc2: 1}}}}}}
workload: {{client: store, model: set, rate: {rate}/s, keys: 3}}
recover: {recover}s
faults:
  - at: 5s
    for: {length}ms
    inject: {{datacenter-loss: {{zone: dc1}}}}
    failover: [{{wait: {decision}ms}}, {fence} {promote}]
    failback: [{{wait: {pause}ms}}, {rewind}, {{start: n1}}, {{wait: {pause}ms}}, {reload}]
{switchover}
checks: [{{recovery: {{within: {limit}ms}}}}, {{data-loss: {{at_most: {rpo}}}}}]
"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Runbooks)
    }

    fn run(&self) -> (Drill, Reality) {
        let database = Arc::new(Database(self.clone(), Mutex::default()));
        let (drill, ()) =
            drill::run(&self.yaml(), None, |all| Platform::new(all, database.clone()), |_| ());
        let state = database.1.lock().unwrap();
        let longest = state.outages.iter().map(|[from, to]| to - from).fold(0.0, f64::max);
        let mut loss = Truth::of_count(state.lost, state.lost, 0);
        loss.is_clear &= longest < NEVER;
        let truths =
            vec![("recovery", truth_of_time(longest, self.limit, 1_500.0)), ("data-loss", loss)];
        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        Setup { limit: stricter(self.limit), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let healed_at = record.faults[0].healed.as_ref().unwrap().issued;
        for operation in record.operations.iter_mut().filter(|one| one.invoked > healed_at) {
            operation.outcome = Outcome::Unknown("time-out".into());
        }
        "no answer after the heal"
    }
}
