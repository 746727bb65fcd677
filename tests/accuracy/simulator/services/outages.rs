//! A service whose users see one of the patterns in the table of `docs/recovery.md`, with random errors on top.

use std::sync::{Arc, Mutex};

use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill_record::history::{Call, Outcome, Record, Reply};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::Reality;
use crate::simulator::{self, Millis, NEVER, Simulation};

const LIMIT: Millis = 10_000.0;
const FAULT: Millis = 30_000.0;
const RECOVER: Millis = 10_000.0;
const FAILOVER: Millis = 2_000.0;
const BATCH: Millis = 1_500.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pattern {
    StrayErrors,
    ShortRelapse,
    OnlyBackgroundErrors,
    Batches,
    ShortOutageAtTheEnd,
    PartialFailover,
    ShortPartialHang,
    TwoShortRelapses,
    Slow,
    TooSlow,
    Periodic,
    PeriodicAfterHeal,
    PartialHang,
    LongRelapse,
    Flapping,
    ErrorsUntilHeal,
    LongHang,
    NoFailover,
    DownAtTheEnd,
}

use Pattern::*;

const HEALTHY: [Pattern; 9] = [
    StrayErrors,
    ShortRelapse,
    OnlyBackgroundErrors,
    Batches,
    ShortOutageAtTheEnd,
    PartialFailover,
    ShortPartialHang,
    TwoShortRelapses,
    Slow,
];
pub const DEFECTS: [Pattern; 10] = [
    LongRelapse,
    Flapping,
    ErrorsUntilHeal,
    LongHang,
    PartialHang,
    NoFailover,
    DownAtTheEnd,
    TooSlow,
    Periodic,
    PeriodicAfterHeal,
];

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    pattern: Pattern,
    /// Operations per second.
    rate: f64,
    limit: Millis,
    /// The time from the injection to the second event of a pattern.
    relapse: Millis,
    /// The share of the operations that fail at any time.
    background: f64,
}

struct Service {
    setup: Setup,
    injected_at: Mutex<Millis>,
    dice: Mutex<Dice>,
}

impl Service {
    fn meets_bad_server(&self) -> bool {
        self.dice.lock().unwrap().chance(1.0 / 3.0)
    }

    /// Whether the pattern fails a request that arrives this long after the injection.
    fn fails(&self, time: Millis) -> bool {
        let Setup { pattern, rate, relapse, .. } = self.setup;
        let during = |from: Millis, length: Millis| (from..from + length).contains(&time);
        let failover = during(0.0, FAILOVER);
        let near_end = FAULT + RECOVER - 1_700.0;
        match pattern {
            StrayErrors => {
                failover || during(relapse, 1e3 / rate) || during(relapse + 300.0, 1e3 / rate)
            }
            ShortRelapse => failover || during(relapse, 500.0),
            TwoShortRelapses => {
                failover || during(relapse, 500.0) || during(relapse + 12_000.0, 500.0)
            }
            Periodic => time >= 0.0 && time % 16_000.0 < 7_000.0,
            PeriodicAfterHeal => time >= FAULT && (2_000.0..8_000.0).contains(&(time % 10_000.0)),
            ShortOutageAtTheEnd => failover || during(near_end, 4_000.0),
            LongRelapse => failover || during(relapse, 14_000.0),
            Flapping => {
                failover
                    || during(FAILOVER, FAULT - FAILOVER) && (time - FAILOVER) % 4_000.0 > 3_500.0
            }
            ErrorsUntilHeal => during(0.0, FAULT) && self.dice.lock().unwrap().chance(0.05),
            NoFailover => during(0.0, FAULT + 2_400.0),
            DownAtTheEnd => failover || during(near_end, NEVER),
            PartialFailover => failover && self.meets_bad_server(),
            OnlyBackgroundErrors | Batches | LongHang | PartialHang | ShortPartialHang => false,
            Slow | TooSlow => false,
        }
    }
}

impl Behavior for Service {
    fn answer_at(&self, _: usize, call: &Call, now: Millis) -> Option<(Millis, Outcome)> {
        let time = now - *self.injected_at.lock().unwrap();
        if self.fails(time) || self.dice.lock().unwrap().chance(self.setup.background) {
            return Some((5.0, Outcome::Fail("status 503".into())));
        }
        let wait = match self.setup.pattern {
            Batches if (0.0..FAULT).contains(&time) => BATCH - now % BATCH,
            LongHang if (0.0..12_000.0).contains(&time) => 12_000.0 - time,
            PartialHang if (0.0..14_000.0).contains(&time) && self.meets_bad_server() => {
                14_000.0 - time
            }
            ShortPartialHang if (0.0..FAILOVER).contains(&time) && self.meets_bad_server() => {
                14_000.0 - time
            }
            Slow if time >= 0.0 => 3_500.0,
            TooSlow if time >= 0.0 => 12_000.0,
            _ => 0.0,
        };
        let reply = if call.is_read() { Reply::Values(vec![]) } else { Reply::Done };
        Some((wait + 5.0, Outcome::Ok(reply)))
    }

    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        if condition.life != Life::Running {
            let mut injected_at = self.injected_at.lock().unwrap();
            *injected_at = injected_at.min(now);
        }
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let patterns = [&HEALTHY[..], &DEFECTS].concat();
        let pattern = patterns[seed as usize % patterns.len()];
        Setup {
            seed,
            pattern,
            rate: dice.between(20.0, 150.0),
            limit: LIMIT,
            relapse: dice.between(6_000.0, 14_000.0),
            background: if pattern == OnlyBackgroundErrors {
                0.005
            } else {
                dice.pick(&[0.0, 0.001, 0.003])
            },
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, limit, .. } = self;
        format!(
            "name: simulated
seed: {seed}
target: {{local: {{zones: {{dc1: 3}}}}}}
workload: {{client: store, model: set, rate: {rate}/s, timeout: 15s}}
check_data: false
recover: {RECOVER}ms
faults: [{{at: 10s, for: {FAULT}ms, inject: {{kill: {{nodes: n1}}}}}}]
checks: [{{recovery: {{within: {limit}ms}}}}]
"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        DEFECTS.contains(&self.pattern).then_some(simulator::Defect::Outages(self.pattern))
    }

    fn run(&self) -> (Drill, Reality) {
        let dice = Mutex::new(Dice::new(!self.seed));
        let service =
            Arc::new(Service { setup: self.clone(), injected_at: Mutex::new(NEVER), dice });
        let (drill, ()) =
            drill::run(&self.yaml(), None, |all| Platform::new(all, service.clone()), |_| ());
        // Each defect must fail, also one that lasts less than twice the limit.
        let longest = if self.defect().is_some() { NEVER } else { 4_000.0 };
        let truths = vec![("recovery", truth_of_time(longest, self.limit, 1_500.0))];
        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        Setup { limit: stricter(self.limit), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let injected_at = record.faults[0].injected.as_ref().unwrap().issued;
        let later = record.operations.iter_mut().filter(|one| one.invoked > injected_at);
        later
            .step_by(150)
            .for_each(|operation| operation.outcome = Outcome::Fail("status 503".into()));
        "more errors"
    }
}
