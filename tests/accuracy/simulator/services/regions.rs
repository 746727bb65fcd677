//! An application whose two datacenters both accept writes, and merge them after a partition. Each region uses one.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};
use firedrill::condition::Condition;
use firedrill::inventory::NodeId;
use firedrill_record::history::{Call, Key, Outcome, Record, Reply};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// Without dc1, dc2 answers with errors.
    WestFails,
    /// Without dc1, dc2 does not answer.
    WestHangs,
    /// dc1 never gets what dc2 has written to one key during the partition.
    SkipsKey,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    model: &'static str,
    rate: f64,
    limit: Millis,
    length: Millis,
    /// The time from the heal until the datacenters exchange writes again.
    merge: Millis,
}

struct Write {
    at: Millis,
    site: usize,
    key: Key,
    value: i64,
}

struct Sites {
    setup: Setup,
    cut: Mutex<Range<Millis>>,
    writes: Mutex<Vec<Write>>,
}

impl Sites {
    fn has(&self, site: usize, write: &Write, now: Millis) -> bool {
        let cut = self.cut.lock().unwrap().clone();
        let is_skipped = self.setup.defect == Some(Defect::SkipsKey)
            && (write.site, write.key) == (1, 0)
            && cut.contains(&write.at);
        write.site == site
            || write.at < cut.start
            || now >= cut.end + self.setup.merge && !is_skipped
    }
}

impl Behavior for Sites {
    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        let mut cut = self.cut.lock().unwrap();
        if condition.links.has_faults() {
            cut.start = cut.start.min(now);
        } else if cut.start < NEVER {
            cut.end = cut.end.min(now);
        }
    }

    fn answer_at(&self, site: usize, call: &Call, now: Millis) -> Option<(Millis, Outcome)> {
        let mut writes = self.writes.lock().unwrap();
        let values = |key| {
            writes
                .iter()
                .filter(move |one| one.key == key && self.has(site, one, now))
                .map(|one| one.value)
        };
        let is_alone = site == 1 && self.cut.lock().unwrap().contains(&now);
        let reply = match (self.setup.defect, call.clone()) {
            (Some(Defect::WestFails), _) if is_alone => {
                return Some((5.0, Outcome::Fail("status 500".into())));
            }
            (Some(Defect::WestHangs), _) if is_alone => {
                return Some((1_000.0, Outcome::Unknown("time-out".into())));
            }
            (_, Call::Elements { key }) => Reply::Values(values(key).collect()),
            (_, Call::Read { key }) => Reply::Value(values(key).next_back()),
            (_, Call::Insert { key, element: value } | Call::Write { key, value }) => {
                writes.push(Write { at: now, site, key, value });
                Reply::Done
            }
            _ => Reply::Swapped(false),
        };
        Some((5.0, Outcome::Ok(reply)))
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defect =
            [Defect::WestFails, Defect::WestHangs, Defect::SkipsKey].get(dice.index(6)).copied();
        let limit = dice.between(2_000.0, 4_000.0);
        Setup {
            seed,
            defect,
            model: if defect.is_none() && dice.chance(0.5) { "register" } else { "set" },
            rate: dice.between(20.0, 40.0),
            limit,
            length: limit + dice.between(3_000.0, 8_000.0),
            merge: dice.between(10.0, 30_000.0),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, model, rate, limit, length, .. } = self;
        format!(
            "name: simulated
seed: {seed}
target: {{local: {{zones: {{dc1: 1, dc2: 1}}}}}}
links: [{{between: [dc1, dc2], latency: 20ms}}]
workload:
  client: {{exec: {{command: [echo]}}}}
  model: {model}
  rate: {rate}/s
  keys: 4
  workers: 4
  regions: {{east: [dc1], west: [dc2]}}
recover: 5s
faults: [{{at: 5s, for: {length}ms, inject: {{datacenter-partition: {{zone: dc1}}}}}}]
checks:
  - recovery: {{within: {limit}ms}}
  - lost-writes
  - availability: {{at_least: 100%, region: east}}
"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Regions)
    }

    fn run(&self) -> (Drill, Reality) {
        let sites = Arc::new(Sites {
            setup: self.clone(),
            cut: Mutex::new(NEVER..NEVER),
            writes: Mutex::default(),
        });
        let (drill, ()) =
            drill::run(&self.yaml(), None, |all| Platform::new(all, sites.clone()), |_| ());
        let lost =
            sites.writes.lock().unwrap().iter().filter(|one| !sites.has(0, one, NEVER)).count();
        let is_down = matches!(self.defect, Some(Defect::WestFails | Defect::WestHangs));
        let truths = vec![
            (
                "recovery",
                truth_of_time(if is_down { self.length } else { 0.0 }, self.limit, 1_500.0),
            ),
            ("lost-writes", Truth::of_count(lost, lost, 0)),
            ("availability", Truth::of_count(0, 0, 0)),
        ];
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
