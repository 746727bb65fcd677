//! Systems that satisfy the guarantees by construction must pass.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::history;
use super::random::{Plan, check_history};
use crate::sessions::{Guarantee, Outcome};
use firedrill_record::history::{Call, Operation, Outcome as End, Reply};
use firedrill_testkit::records::cases;

/// A replicated write: its timestamp, key and value, and the number of writes from each replica that precede it.
type Write = (u32, u32, i64, Vec<usize>);

/// A replica of a last-writer-wins store that serves one session. Replicas apply writes in causal order.
#[derive(Default)]
struct Replica {
    clock: u32,
    clocks_at_read: Vec<usize>,
    values: BTreeMap<u32, (u32, u32, i64)>,
}

impl Replica {
    fn apply(&mut self, from: u32, write: &Write) {
        let (stamp, key, value, _) = write;
        self.clock = self.clock.max(*stamp);
        self.clocks_at_read[from as usize] += 1;
        let entry = self.values.entry(*key).or_insert((0, 0, 0));
        *entry = (*entry).max((*stamp, from, *value));
    }
}

/// Runs the plans on a causal store. Each plan writes, reads, or applies one write of another replica.
pub fn causal(plans: &[Plan]) -> Vec<Operation> {
    let replica = || Replica { clocks_at_read: vec![0; 3], ..Replica::default() };
    let mut replicas: Vec<Replica> = (0..3).map(|_| replica()).collect();
    let mut logs: Vec<Vec<Write>> = vec![vec![]; 3];
    let mut all = vec![];
    for (i, (process, what, key, which)) in plans.iter().enumerate() {
        let state = &mut replicas[*process as usize];
        match what % 3 {
            0 => {
                let value = i as i64;
                let write = (state.clock + 1, *key, value, state.clocks_at_read.clone());
                state.apply(*process, &write);
                logs[*process as usize].push(write);
                all.push((*process, Call::Write { key: *key, value }, End::Ok(Reply::Done)));
            }
            1 => {
                let value = state.values.get(key).map(|(.., value)| *value);
                all.push((*process, Call::Read { key: *key }, End::Ok(Reply::Value(value))));
            }
            _ => {
                let from = *which % 3;
                let Some(write) = logs[from].get(state.clocks_at_read[from]) else { continue };
                if write.3.iter().zip(&state.clocks_at_read).all(|(needs, has)| needs <= has) {
                    state.apply(from as u32, write);
                }
            }
        }
    }
    history(all)
}

/// Runs the plans on a linearizable store.
fn linearizable(plans: &[Plan]) -> Vec<Operation> {
    let mut values: BTreeMap<u32, i64> = BTreeMap::new();
    let mut all = vec![];
    for (i, (process, what, key, _)) in plans.iter().enumerate() {
        if what % 2 == 0 {
            values.insert(*key, i as i64);
            all.push((*process, Call::Write { key: *key, value: i as i64 }, End::Ok(Reply::Done)));
        } else {
            let value = values.get(key).copied();
            all.push((*process, Call::Read { key: *key }, End::Ok(Reply::Value(value))));
        }
    }
    history(all)
}

fn long() -> impl Strategy<Value = Vec<Plan>> {
    proptest::collection::vec((0..3_u32, 0..20_u8, 0..3_u32, 0..10_usize), 1..150)
}

proptest! {
    #![proptest_config(cases(200))]

    #[test]
    fn causal_store_keeps_all_guarantees(plans in long()) {
        for guarantee in Guarantee::ALL {
            prop_assert_eq!(check_history(&causal(&plans), guarantee), Outcome::Holds);
        }
    }

    #[test]
    fn linearizable_store_keeps_all_guarantees(plans in long()) {
        for guarantee in Guarantee::ALL {
            prop_assert_eq!(check_history(&linearizable(&plans), guarantee), Outcome::Holds);
        }
    }

    /// Combines a long valid history with a short one on other keys and by other processes.
    #[test]
    fn violation_is_found_in_a_long_history(plans in long(), small in super::random::plans()) {
        let small = super::random::operations(&small);
        let mut all = causal(&plans);
        for (i, mut o) in small.iter().cloned().enumerate() {
            let at = firedrill_record::history::Time(1_000_000 + i as u64 * 10);
            o.id += 1000;
            o.process += 10;
            o.invoked = at;
            o.returned = o.returned.map(|_| at);
            match &mut o.call {
                Call::Read { key } | Call::Write { key, .. } | Call::Cas { key, .. } => *key += 10,
                _ => {}
            }
            all.push(o);
        }
        for guarantee in Guarantee::ALL {
            let is = |outcome: Outcome| outcome == Outcome::Holds;
            prop_assert_eq!(is(check_history(&small, guarantee)), is(check_history(&all, guarantee)));
        }
    }
}
