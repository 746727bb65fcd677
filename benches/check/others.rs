//! Generates histories of queues, stacks and transactions. Each operation takes effect at its own instant, and about
//! ten operations overlap.

use std::collections::VecDeque;

use firedrill_record::history::{Call, Operation, Outcome, Reply, Time};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A random interval that contains the instant with number `i`.
fn around(rng: &mut ChaCha8Rng, i: u64) -> (u64, u64) {
    let at = i * 100 + 450;
    (at - rng.random_range(0..450), at + rng.random_range(0..450))
}

pub fn queue(rng: &mut ChaCha8Rng, n: u64) -> Vec<Operation> {
    let mut held = VecDeque::new();
    let operation = |i: u64| {
        let (from, to) = around(rng, i);
        let (call, reply) = if rng.random_bool(0.52) {
            held.push_back(i as i64);
            (Call::Enqueue { key: 0, element: i as i64 }, Reply::Done)
        } else {
            (Call::Dequeue { key: 0 }, Reply::Value(held.pop_front()))
        };
        Operation::new((i % 10) as u32, call, Time(from), Some(Time(to)), Outcome::Ok(reply))
    };
    let mut all: Vec<Operation> = (0..n).map(operation).collect();
    all.sort_by_key(|operation| operation.invoked);
    all
}

/// Operations on a stack, as a list of call and return events.
pub fn stack(rng: &mut ChaCha8Rng, n: u64) -> String {
    let mut held = vec![];
    let mut events = vec![];
    for i in 0..n {
        let (call, answer) = if rng.random_bool(0.5) {
            held.push(i);
            (format!("push({i})"), String::new())
        } else {
            ("pop".into(), held.pop().map_or(" empty".into(), |v| format!(" {v}")))
        };
        let (from, to) = around(rng, i);
        let process = i % 10;
        events.push((from, 0, format!("[{process}] call {call}\n")));
        events.push((to, 1, format!("[{process}] return{answer}\n")));
    }
    events.sort_unstable_by_key(|(at, returns, _)| (*at, *returns));
    let lines = events.into_iter().map(|(.., line)| line);
    format!("# @object atomic-stack\n{}", lines.collect::<String>())
}

/// The objects that transactions read and write.
#[derive(Clone, Copy, PartialEq)]
pub enum ObjectKind {
    /// Lists: transactions append to them and read them.
    Lists,
    /// Registers: transactions write each value once, and read them.
    Registers,
}

pub fn transactions(rng: &mut ChaCha8Rng, object_kind: ObjectKind, n: u64) -> String {
    let mut text = String::new();
    let mut held: Vec<Vec<usize>> = vec![vec![]; 10];
    let mut first_key = 0;
    let mut next = 0;
    for i in 0..n {
        let mut steps = vec![];
        for _ in 0..rng.random_range(1..5) {
            let place = rng.random_range(0..held.len());
            let key = first_key + place;
            if rng.random_bool(0.5) {
                next += 1;
                held[place].push(next);
                let write = if object_kind == ObjectKind::Lists { "append" } else { "w" };
                steps.push(format!("[\"{write}\",{key},{next}]"));
            } else if object_kind == ObjectKind::Lists {
                steps.push(format!("[\"r\",{key},{:?}]", held[place]));
            } else {
                let value = held[place].last().map_or("null".into(), usize::to_string);
                steps.push(format!("[\"r\",{key},{value}]"));
            }
        }
        // After 32 appends, a new key replaces the oldest one.
        if held[0].len() >= 32 {
            held.remove(0);
            held.push(vec![]);
            first_key += 1;
        }
        let (from, to) = around(rng, i);
        let process = i % 10;
        let steps = steps.join(",");
        text += &format!(
            "{{\"p\":{process},\"t0\":{from},\"t1\":{to},\"s\":\"ok\",\"txn\":[{steps}]}}\n"
        );
    }
    text
}
