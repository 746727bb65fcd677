//! A database with a page cache, which loses its power.

use std::sync::{Arc, Mutex};

use firedrill::agent::disks::protocol::{Done, Hold, Order};
use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill_record::history::disks::DiskFact;
use firedrill_record::history::{Call, Key, Outcome, Record, Reply, Stage};

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// It syncs only at intervals. A cut at an arbitrary time would often find nothing to lose.
    SyncsLater,
    /// It syncs just after each acknowledgement.
    SyncsAfterAnswer,
    /// Each write has two syncs, and a last step that only the first sync of the next write saves.
    SkipsLastSync,
    /// The same as `SyncsAfterAnswer`, through io_uring, where the agent cannot hold a sync back.
    SubmitsSyncsAfterAnswer,
    /// It writes to the device, and never flushes the device's cache.
    SkipsFlush,
    /// It never syncs, and its files are not on the disk that loses power.
    WritesElsewhere,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    /// The time between two syncs, with `SyncsLater`.
    interval: Millis,
    /// Operations per second.
    rate: f64,
    cut_at: Millis,
    /// How many copies the kernel disturbs.
    disturbances: usize,
    /// The duration of a request.
    latency: Millis,
}

#[derive(Default)]
struct State {
    /// The elements, each with the time of its write.
    items: Vec<(Millis, Key, i64)>,
    /// When it stopped, until it starts again.
    stopped_at: Option<Millis>,
    /// Since when its syncs wait.
    held_at: Option<Millis>,
    /// How often its waiting syncs were released.
    releases: usize,
    cuts: usize,
}

struct Database(Setup, Mutex<State>);

impl Setup {
    /// The time up to which writes are on the disk.
    fn synced_until(&self, now: Millis) -> Millis {
        match self.defect {
            Some(Defect::SyncsLater) => now - now % self.interval,
            Some(Defect::SkipsFlush | Defect::WritesElsewhere) => 0.0,
            _ => now,
        }
    }
}

impl State {
    /// The time up to which writes have reached the disk.
    fn saved_until(&self, setup: &Setup, now: Millis) -> Millis {
        if setup.defect == Some(Defect::SubmitsSyncsAfterAnswer) {
            return setup.synced_until(now);
        }
        setup.synced_until(self.held_at.unwrap_or(now))
    }

    fn count_saved(&self, setup: &Setup, now: Millis) -> u64 {
        self.items.iter().filter(|item| item.0 <= self.saved_until(setup, now)).count() as u64
    }
}

impl Behavior for Database {
    fn latency(&self) -> Millis {
        self.0.latency
    }

    fn serves(&self, _: Millis) -> bool {
        let state = self.1.lock().unwrap();
        let answers_after = |held_at| match self.0.defect {
            // The sync that was released last is for one write.
            None => state.items.iter().all(|item| item.0 <= held_at),
            Some(Defect::SkipsLastSync) => {
                state.releases > 1 && state.items.iter().all(|item| item.0 <= held_at)
            }
            Some(_) => true,
        };
        state.stopped_at.is_none() && state.held_at.is_none_or(answers_after)
    }

    fn change(&self, _: &NodeId, condition: &Condition, _: Millis) {
        if condition.life == Life::Running {
            let state = &mut *self.1.lock().unwrap();
            state.stopped_at = None;
            state.held_at = None;
        }
    }

    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let items = &mut self.1.lock().unwrap().items;
        match *call {
            Call::Insert { key, element } => items.push((platform.now(), key, element)),
            Call::Elements { key } => {
                let own = items.iter().filter(|item| item.1 == key);
                return Reply::Values(own.map(|item| item.2).collect());
            }
            _ => panic!("unexpected {call:?}"),
        }
        Reply::Done
    }

    fn has_disks(&self) -> bool {
        true
    }

    fn order_disks(&self, order: Order, now: Millis) -> Done {
        let setup = &self.0;
        let state = &mut *self.1.lock().unwrap();
        let has_written = setup.defect != Some(Defect::WritesElsewhere);
        match order {
            Order::Survey(..) => Done::Fact(DiskFact::Usage { has_written, elsewhere: vec![] }),
            Order::CountWrites(_) => Done::Writes(state.count_saved(setup, now)),
            Order::HoldSyncs(_, Hold::AtStart) => {
                state.held_at.get_or_insert(now);
                state.releases += 1;
                Done::Released(true)
            }
            Order::Cut(_, writes) => {
                state.cuts += 1;
                let has_changed =
                    writes.is_some_and(|count| count != state.count_saved(setup, now));
                if has_changed || state.cuts <= setup.disturbances {
                    return Done::Disturbed;
                }
                state.stopped_at = Some(now);
                Done::Cut { after: Default::default() }
            }
            Order::Replace(_) => {
                let synced_until =
                    state.stopped_at.map_or(NEVER, |at| state.saved_until(setup, at));
                state.items.retain(|item| {
                    item.0 <= synced_until || !has_written || setup.defect.is_none()
                });
                Done::Replaced { files: vec![], proofs: vec![] }
            }
            _ => Done::Nothing,
        }
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defects = [
            Defect::SyncsLater,
            Defect::SyncsAfterAnswer,
            Defect::SkipsLastSync,
            Defect::SubmitsSyncsAfterAnswer,
            Defect::SkipsFlush,
            Defect::WritesElsewhere,
        ];
        Setup {
            seed,
            defect: defects.get(dice.index(8)).copied(),
            interval: dice.between(300.0, 5_000.0),
            rate: dice.between(3.0, 100.0),
            cut_at: dice.between(5_000.0, 9_000.0),
            disturbances: dice.index(3),
            latency: dice.pick(&[5.0, 5.0, 400.0]),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, cut_at, .. } = self;
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 1}}}}}}\n\
             workload: {{client: store, model: set, rate: {rate}/s, keys: 3}}\nrecover: 5s\n\
             faults: [{{at: {cut_at}ms, for: 3s, inject: {{power-loss: {{nodes: all}}}}}}]\n\
             checks: [lost-writes]\n"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Disks)
    }

    fn run(&self) -> (Drill, Reality) {
        let database = Arc::new(Database(self.clone(), Mutex::default()));
        let (drill, ()) =
            drill::run(&self.yaml(), None, |all| Platform::new(all, database), |_| ());
        // The fault should expose each defect.
        let defects = self.defect.iter().len();
        let truths = vec![("lost-writes", Truth::of_count(defects, defects, 0))];
        // A plain power loss does not reach these writes, and can only say so.
        let is_hidden =
            matches!(self.defect, Some(Defect::WritesElsewhere | Defect::SubmitsSyncsAfterAnswer));
        let is_well_designed = !is_hidden;
        let description = format!("{self:?}");
        (drill, Reality { truths, is_well_designed, description })
    }

    fn stricter(&self) -> Setup {
        self.clone()
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for read in record.operations.iter_mut().filter(|read| read.stage != Stage::Load) {
            read.outcome = Outcome::Fail("no route to host".into());
        }
        "failed final reads"
    }
}
