//! A shop whose orders are listed, or read by id, and whose books the team's own command compares. The drill kills its
//! stateless API, which does no harm, and its database.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::platform::{Behavior, Platform};
use super::{stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};
use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill_record::history::{Call, Key, Outcome, Record, Reply, Stage};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The database comes back empty.
    Forgets,
    /// It comes back without the writes of its last second.
    Lags,
    /// It also answers each read of these with an error.
    Corrupts,
    /// The books never balance again.
    ChargesTwice,
}

const FAULT_LENGTH: Millis = 2_000.0;

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    is_by_id: bool,
    rate: f64,
    /// The groups that the two faults kill, each with the time.
    kills: [(&'static str, Millis); 2],
    /// The time from the first command after the load until the books balance, and its limit.
    settle: Millis,
    within: Millis,
    /// How long the writes after the second kill wait in a queue.
    delay: Millis,
    /// A further entry of `checks`.
    check: &'static str,
}

#[derive(Default)]
struct State {
    /// The time of each write, by its key and its element.
    orders: BTreeMap<(Key, i64), Millis>,
    lost: Vec<Key>,
    is_down: bool,
    /// When the command first ran after a write.
    compared_at: Option<Millis>,
}

struct Shop(Setup, Mutex<State>);

impl Behavior for Shop {
    fn change(&self, node: &NodeId, condition: &Condition, now: Millis) {
        let state = &mut *self.1.lock().unwrap();
        let is_down = condition.life != Life::Running;
        if !node.as_str().starts_with("db") || std::mem::replace(&mut state.is_down, is_down) {
            return;
        }
        let kept_until = match self.0.defect {
            Some(Defect::Forgets) if is_down => 0.0,
            Some(Defect::Lags | Defect::Corrupts) if is_down => now - 1_000.0,
            _ => NEVER,
        };
        let lost = state.orders.extract_if(.., |_, at| *at > kept_until);
        state.lost.extend(lost.map(|((key, _), _)| key));
    }

    fn answer_at(&self, _: usize, call: &Call, now: Millis) -> Option<(Millis, Outcome)> {
        let mut state = self.1.lock().unwrap();
        let is_corrupt = |key| self.0.defect == Some(Defect::Corrupts) && state.lost.contains(key);
        let outcome = match call {
            _ if state.is_down => Outcome::Fail("status 503".into()),
            Call::Elements { key } if is_corrupt(key) => Outcome::Fail("status 500".into()),
            Call::Elements { key } => {
                let own = state.orders.range((*key, i64::MIN)..=(*key, i64::MAX));
                let own =
                    own.filter(|(_, at)| **at < self.0.kills[1].1 || **at + self.0.delay <= now);
                Outcome::Ok(Reply::Values(own.map(|((_, element), _)| *element).collect()))
            }
            Call::Insert { key, element } => {
                state.orders.insert((*key, *element), now);
                Outcome::Ok(Reply::Done)
            }
            _ => Outcome::Ok(Reply::Done),
        };
        Some((5.0, outcome))
    }

    fn reads_by_id(&self) -> bool {
        self.0.is_by_id
    }

    fn exit_code(&self, now: Millis) -> i64 {
        let mut state = self.1.lock().unwrap();
        let has_orders = !state.orders.is_empty();
        (has_orders && now < *state.compared_at.get_or_insert(now) + self.0.settle).into()
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let all = [Defect::Forgets, Defect::Lags, Defect::Corrupts, Defect::ChargesTwice];
        let defect = all.get(dice.index(7)).copied();
        let first = dice.between(4_000.0, 8_000.0);
        let second = first + FAULT_LENGTH + dice.between(3_000.0, 8_000.0);
        let [one, other] = dice.pick(&[["api", "db"], ["db", "api"]]);
        let settle = dice.between(10.0, 8_000.0);
        Setup {
            seed,
            defect,
            is_by_id: dice.chance(0.6),
            rate: dice.between(20.0, 40.0),
            kills: [(one, first), (other, second)],
            settle: if defect == Some(Defect::ChargesTwice) { NEVER } else { settle },
            within: dice.between(10_000.0, 30_000.0),
            delay: 0.0,
            check: "",
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, within, check, kills: [(one, first), (other, second)], .. } = self;
        let operations = if self.is_by_id {
            "insert: {post: /, json: {note: '{value}'}, capture: {order: $.id}}, lookup: {get: '/{order}', value: $.note}"
        } else {
            "insert: {post: '/{key}', json: {note: '{value}'}}, elements: {get: '/{key}', values: '$[*].note'}"
        };
        format!(
            "name: simulated
seed: {seed}
target: {{local: {{groups: {{api: {{command: [sh]}}, db: {{ports: [sql], command: [sh]}}}}}}}}
workload: {{model: set, rate: {rate}/s, client: {{http: {{operations: {{{operations}}}}}}}}}
recover: 5s
faults:
  - {{at: {first}ms, for: {FAULT_LENGTH}ms, inject: {{kill: {{nodes: {one}}}}}}}
  - {{at: {second}ms, for: {FAULT_LENGTH}ms, inject: {{kill: {{nodes: {other}}}}}}}
checks:
  - lost-writes
  - invariant: {{run: [sh, compare], in: db, within: {within}ms}}
{check}"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Shops)
    }

    fn run(&self) -> (Drill, Reality) {
        let shop = Arc::new(Shop(self.clone(), Mutex::default()));
        let (drill, ()) =
            drill::run(&self.yaml(), None, |all| Platform::new(all, shop.clone()), |_| ());
        let lost = shop.1.lock().unwrap().lost.len();
        let mut writes = Truth::of_count(lost, lost, 0);
        if self.defect == Some(Defect::Corrupts) {
            writes.margin = NEVER;
        }
        let books = truth_of_time(self.settle, self.within, 1_000.0);
        let truths = vec![("lost-writes", writes), ("invariant", books)];
        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        Setup { within: stricter(self.within), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for read in record.operations.iter_mut().filter(|one| one.stage == Stage::Final) {
            read.outcome = Outcome::Fail("status 429".into());
        }
        record.invariants.clear();
        "no answer after the load"
    }
}

#[cfg(feature = "http")]
mod tests {
    use firedrill::check::{CaseKind, Code, Finding};
    use firedrill_judge::blame::Blame;

    use super::*;

    /// A check that fails, because the shop is down without its database.
    const FAILING_CHECK: &str = "  - availability: {at_least: 100%}\n";

    fn findings(drill: &Drill) -> Vec<Finding> {
        let all = drill::judge(&drill.run, &drill.checks).cases.into_iter();
        all.filter(|case| case.kind == CaseKind::Check).map(|case| case.finding).collect()
    }

    #[test]
    fn the_database_is_blamed_and_the_api_is_not() {
        for seed in 0..24 {
            let defect = Some([Defect::Forgets, Defect::Lags][seed as usize % 2]);
            let setup = Setup { defect, settle: 0.0, check: FAILING_CHECK, ..Setup::draw(seed) };
            let (drill, _) = setup.run();
            let all = findings(&drill);
            for (index, code) in [(0, Code::LostWrite), (2, Code::AvailabilityTooLow)] {
                // After a short wait, writes that no read has shown give no verdict.
                if index == 0
                    && all[0].code == Code::QueueNotDrained
                    && defect == Some(Defect::Lags)
                {
                    continue;
                }
                assert_eq!(all[index].code, code, "{setup:?}");
                let blame = Blame::of(
                    &drill.run,
                    &firedrill_judge::Analysis::new(&drill.run),
                    Some(&drill.checks[index]),
                    &all[index],
                );
                let named: Vec<_> = blame.named().into_iter().map(|fault| &fault.what).collect();
                assert_eq!(named, ["kill db"], "{setup:?}: {:?}", blame.periods);
            }
        }
    }

    #[test]
    fn the_wait_for_a_queue_is_short_only_if_another_check_has_failed() {
        for (check, code, is_short) in
            [("", Code::Ok, false), (FAILING_CHECK, Code::QueueNotDrained, true)]
        {
            let setup =
                Setup { defect: None, settle: 0.0, delay: 50_000.0, check, ..Setup::draw(1) };
            let (drill, _) = setup.run();
            let record = &drill.run;
            let waited = record.end.as_ref().unwrap().at.since(record.load.unwrap().ended.unwrap());
            assert_eq!(
                (findings(&drill)[0].code, waited.as_secs() < 25),
                (code, is_short),
                "{waited:?}"
            );
        }
    }
}
