//! Tests single cases: descriptions of violations, memory use, and limits.

use std::collections::VecDeque;

use super::fixtures::{Op, failed, feed, unknown};
use crate::Code;
use crate::streaming::{Limits, Streaming, Violation};
use firedrill_record::history::{Call, Message, Outcome, Reply, Time};

const KEY: u32 = 3;

fn op(invoked: u64, returned: u64, call: Call, outcome: Outcome) -> Op {
    Op { invoked, returned: Some(returned), call, outcome }
}

fn write(invoked: u64, returned: u64, value: i64) -> Op {
    op(invoked, returned, Call::Write { key: KEY, value }, Outcome::Ok(Reply::Done))
}

fn read(invoked: u64, returned: u64, value: Option<i64>) -> Op {
    op(invoked, returned, Call::Read { key: KEY }, Outcome::Ok(Reply::Value(value)))
}

fn cas(invoked: u64, returned: u64, from: i64, to: i64, swapped: bool) -> Op {
    let outcome = Outcome::Ok(Reply::Swapped(swapped));
    op(invoked, returned, Call::Cas { key: KEY, from, to }, outcome)
}

fn first_violation(ops: &[Op]) -> Option<u64> {
    feed(&mut Streaming::default(), ops).map(|violation| violation.operation)
}

#[test]
fn stale_read_is_reported_with_time_and_key() {
    let ops = [write(0, 1, 1), write(2, 3, 2), read(4, 9, Some(1)), read(10, 11, Some(1))];
    let mut streaming = Streaming::default();
    let words =
        "register k3 is not linearizable: no order of the operations so far is valid".to_string();
    let code = Code::NotLinearizable;
    let expected = Violation { at: Time(9), operation: 2, key: KEY, code, words };
    assert_eq!(feed(&mut streaming, &ops), Some(expected));
    assert_eq!(streaming.kept, 0, "nothing is kept of what is judged no further");
    assert_eq!(feed(&mut streaming, &ops), None, "once is enough");
}

#[test]
fn failed_write_that_was_read_is_a_violation() {
    let mut ops = vec![write(0, 9, 1), read(2, 3, Some(1)), write(4, 5, 2)];
    assert_eq!(first_violation(&ops), None);
    ops[0].outcome = failed();
    assert_eq!(first_violation(&ops), Some(0));
    ops[0].outcome = unknown();
    assert_eq!(first_violation(&ops), None);
}

#[test]
fn unknown_write_takes_effect_at_most_once() {
    let mut ops = vec![unknown_write(0, 1, 100), write(2, 3, 1)];
    for i in 0..200 {
        let at = 10 * i + 10;
        ops.push(write(at, at + 1, i as i64 + 200));
        ops.push(Op { outcome: unknown(), ..write(at + 2, at + 3, i as i64 + 1000) });
    }
    ops.extend([read(5000, 5001, Some(100)), read(5002, 5003, Some(1003)), write(5004, 5005, 2)]);
    assert_eq!(first_violation(&ops), None);
    ops.push(read(5006, 5007, Some(100)));
    assert_eq!(first_violation(&ops), Some(ops.len() as u64 - 1));
}

/// Each old unknown write that was never read explains one miss.
#[test]
fn each_miss_uses_an_old_unknown_write() {
    for many in [1, 3, 8, 30] {
        let mut ops: Vec<Op> = vec![];
        for i in 0..many {
            ops.push(Op { outcome: unknown(), ..write(i, i, i as i64 + 1) });
        }
        for i in 0..many {
            let at = 1000 + 10 * i;
            let value = 500 + i as i64;
            ops.push(write(at, at + 1, value));
            ops.push(cas(at + 2, at + 3, value, -1, false));
        }
        assert_eq!(first_violation(&ops), None, "{many}");
        // No write is left to explain another miss, and a used write cannot be read.
        let more = [write(9000, 9001, 900), cas(9002, 9003, 900, -1, false)];
        let all: Vec<Op> = ops.iter().cloned().chain(more).collect();
        assert_eq!(first_violation(&all), Some(all.len() as u64 - 1), "{many}");
        ops.extend([write(9000, 9001, 900), read(9002, 9003, Some(1))]);
        assert_eq!(first_violation(&ops), Some(ops.len() as u64 - 1), "{many}");
    }
}

/// Either of two unknown writes may explain a miss. This is decided only when one of them is read.
#[test]
fn either_unknown_write_may_explain_a_miss() {
    let mut ops = vec![
        read(0, 100, Some(9)),
        write(1, 2, 8),
        unknown_write(3, 4, 1),
        unknown_write(5, 6, 2),
        cas(7, 8, 8, -1, false),
        write(9, 10, 9),
        unknown_write(101, 102, 77),
        read(103, 104, None),
    ];
    for (one, other) in [(1, 2), (2, 1)] {
        ops.truncate(7);
        ops.push(read(103, 104, Some(one)));
        assert_eq!(first_violation(&ops), None, "{one}");
        ops.push(read(105, 106, Some(other)));
        assert_eq!(first_violation(&ops), Some(8), "{one}");
    }
}

fn unknown_write(invoked: u64, returned: u64, value: i64) -> Op {
    Op { outcome: unknown(), ..write(invoked, returned, value) }
}

/// Two misses need two of four writes. The other two are read, so the first two are used.
#[test]
fn writes_needed_for_misses_cannot_be_read() {
    let needs = |at, value| [write(at, at + 1, value), cas(at + 2, at + 3, value, -1, false)];
    let mut ops = [1, 3, 5].map(|i| unknown_write(i as u64, i as u64, i)).to_vec();
    ops.extend(needs(10, 500));
    ops.push(unknown_write(20, 20, 6));
    ops.extend(needs(30, 501));
    for (at, value) in [(40, 5), (50, 6)] {
        ops.extend([write(at, at + 1, 510 + value), unknown_write(at + 2, at + 2, 600 + value)]);
        ops.push(read(at + 3, at + 4, Some(value)));
    }
    ops.extend([write(60, 61, 520), unknown_write(62, 62, 521)]);
    assert_eq!(first_violation(&ops), None);
    for value in [1, 3] {
        let last = read(70, 71, Some(value));
        let all: Vec<Op> = ops.iter().cloned().chain([last]).collect();
        assert_eq!(first_violation(&all), Some(ops.len() as u64), "{value}");
    }
}

/// A write may be used even if an operation expects its value later.
#[test]
fn used_write_may_be_expected_later() {
    let mut ops = vec![unknown_write(0, 0, 1), write(1, 2, 500), cas(3, 4, 500, -1, false)];
    ops.extend([write(5, 6, 501), unknown_write(7, 7, 2), cas(8, 9, 1, -1, false)]);
    assert_eq!(first_violation(&ops), None);
    ops.push(read(10, 11, Some(1)));
    assert_eq!(first_violation(&ops), Some(6));
}

/// The last compare-and-set missed 1, so the register had the value 3. The write of 3 is used.
#[test]
fn missed_value_was_not_current() {
    let mut ops = vec![unknown_write(0, 0, 1), write(1, 1, 2), unknown_write(1, 1, 3)];
    ops.extend([cas(2, 2, 2, 4, false), cas(2, 3, 2, 5, false), cas(4, 4, 1, 6, false)]);
    ops.extend([write(5, 5, 7), read(6, 6, Some(3))]);
    let first_violation = |ops: &[Op]| {
        let mut streaming = Streaming::default();
        streaming.limits.cleanup = 1;
        feed(&mut streaming, ops).map(|violation| violation.operation)
    };
    assert_eq!(first_violation(&ops), Some(7));
    ops[7] = read(6, 6, Some(1));
    assert_eq!(first_violation(&ops), None);
}

/// An unknown write that may explain a miss is read and overwritten. It must not be read again.
#[test]
fn value_that_was_read_is_used() {
    let mut ops = vec![write(0, 1, 500), unknown_write(2, 3, 1)];
    ops.push(Op { outcome: unknown(), ..read(10, 100, None) });
    ops.extend([unknown_write(11, 12, 2), cas(13, 14, 500, -1, false)]);
    ops.extend([read(101, 102, Some(2)), write(103, 104, 501)]);
    assert_eq!(first_violation(&ops), None);
    ops.push(read(105, 106, Some(2)));
    assert_eq!(first_violation(&ops), Some(7));
}

/// An unknown compare-and-set expects a value whose write is in flight.
#[test]
fn unknown_swap_may_expect_a_write_in_flight() {
    let ops = [
        Op { outcome: unknown(), ..read(0, 50, None) },
        write(1, 2, 9),
        Op { outcome: unknown(), ..cas(3, 4, 5, 6, true) },
        write(40, 100, 5),
        read(101, 102, Some(6)),
    ];
    let mut streaming = Streaming::default();
    assert_eq!(feed(&mut streaming, &ops), None);
    assert_eq!(streaming.undecided(), &[]);
}

/// A write of the current value may take effect before a compare-and-set, and then does not overwrite its result.
#[test]
fn current_value_may_be_written_again() {
    let ops = [cas(0, 4, 8, 1, true), write(1, 3, 8), write(4, 4, 8), read(8, 8, Some(1))];
    assert_eq!(first_violation(&ops), None);
    let ops = [
        write(0, 1, 8),
        Op { outcome: unknown(), ..cas(2, 3, 8, 1, true) },
        write(10, 20, 8),
        cas(10, 15, 8, 5, false),
        read(21, 22, Some(1)),
    ];
    assert_eq!(first_violation(&ops), None);
}

/// If a write becomes unknown after a miss, it explains the miss only if it was called before.
#[test]
fn unknown_write_does_not_explain_earlier_miss() {
    let early = |invoked| {
        let mut ops = vec![write(0, 1, 1)];
        ops.push(Op { outcome: unknown(), ..write(invoked, 300, 2) });
        ops.push(cas(100, 200, 1, -1, false));
        first_violation(&ops)
    };
    assert_eq!(early(50), None);
    assert_eq!(early(250), Some(2));
}

#[test]
fn initial_value_is_respected() {
    let with = |initial, ops: &[Op]| {
        let mut streaming = Streaming::within(Limits { initial, ..Limits::default() });
        feed(&mut streaming, ops).map(|violation| violation.operation)
    };
    let ops = [read(0, 1, Some(7)), read(2, 3, None)];
    assert_eq!(with(Some(7), &ops), None, "whoever reads nothing was not answered");
    assert_eq!(with(None, &ops), Some(0));
    assert_eq!(with(Some(8), &ops), Some(0));
}

#[test]
fn exceeded_limits_affect_only_one_register() {
    let limits = Limits { states: 20, ..Limits::default() };
    let mut streaming = Streaming::within(limits);
    let many: Vec<Op> = (0..30).map(|i| write(i, 100 + i, i as i64)).collect();
    let mut ops = many.clone();
    ops.push(op(200, 201, Call::Read { key: 9 }, Outcome::Ok(Reply::Value(Some(1)))));
    let violation = feed(&mut streaming, &ops).map(|violation| violation.key);
    assert_eq!(violation, Some(9));
    let undecided = streaming.undecided();
    assert_eq!((undecided.len(), undecided[0].key), (1, KEY));
    assert_eq!(undecided[0].words, "too many states are possible at a time");

    let mut streaming = Streaming::within(Limits { all_states: 20, ..Limits::default() });
    assert_eq!(feed(&mut streaming, &many), None);
    assert_eq!(streaming.undecided()[0].words, "too many states are possible in all registers");
    assert_eq!(streaming.kept, 0);

    let mut streaming = Streaming::within(Limits { steps: 3, ..Limits::default() });
    let mut reads = many;
    reads.extend((0..9).map(|i| read(40, 90 + i, Some(i as i64 * 2))));
    assert_eq!(feed(&mut streaming, &reads), None);
    assert_eq!(streaming.undecided()[0].words, "too many orders are possible");
}

#[test]
fn more_than_128_operations_in_flight_are_undecided() {
    for (n, undecided) in [(128, 0), (129, 1)] {
        let mut streaming = Streaming::default();
        let ops: Vec<Op> = (0..n).map(|i| write(i, 1000 + i, i as i64)).collect();
        assert_eq!(feed(&mut streaming, &ops), None);
        assert_eq!(streaming.undecided().len(), undecided);
    }
}

/// A correct register under load, where one operation in ten has an unknown outcome. The memory use must not grow.
#[test]
fn memory_does_not_grow_with_returned_operations() {
    let mut streaming = Streaming::default();
    let mut most = 0;
    let mut value = 0;
    let mut waiting = VecDeque::new();
    for i in 0..3000u64 {
        let fresh = i as i64 + 1;
        let ok = |reply| Outcome::Ok(reply);
        let (call, outcome) = match i % 20 {
            0 => (Call::Write { key: KEY, value: fresh }, unknown()),
            3 => (Call::Cas { key: KEY, from: value, to: fresh }, unknown()),
            k if k % 3 == 0 => (Call::Write { key: KEY, value: fresh }, ok(Reply::Done)),
            k if k % 7 == 0 => {
                (Call::Cas { key: KEY, from: value, to: fresh }, ok(Reply::Swapped(true)))
            }
            _ => (Call::Read { key: KEY }, ok(Reply::Value((value > 0).then_some(value)))),
        };
        if outcome.is_ok() && !call.is_read() {
            value = fresh;
        }
        streaming.invoked(i, 0, Time(10 * i), &call);
        // Three operations are in flight at a time; each took effect at its call.
        waiting.push_back((i, outcome));
        if waiting.len() == 3
            && let Some((i, outcome)) = waiting.pop_front()
        {
            assert_eq!(streaming.returned(i, Time(10 * i + 25), &outcome), None, "{i}");
        }
        most = most.max(streaming.kept);
    }
    assert!(most <= 12, "{most}");
    assert_eq!(streaming.undecided(), &[]);
    assert_eq!(streaming.in_flight.len(), 2);
}

/// While an operation is in flight, later returns are kept, but not the states between them.
#[test]
fn long_read_uses_bounded_memory() {
    let mut ops = vec![Op { returned: None, ..read(0, 0, None) }];
    ops.extend((1..=500).map(|i| write(10 * i, 10 * i + 1, i as i64)));
    let mut streaming = Streaming::default();
    assert_eq!(feed(&mut streaming, &ops), None);
    assert!((500..510).contains(&streaming.kept), "{}", streaming.kept);
    let mut streaming = Streaming::within(Limits { states: 400, ..Limits::default() });
    assert_eq!(feed(&mut streaming, &ops), None);
    assert_eq!(streaming.undecided().len(), 1);
    // The value of the long read must have been current after its call at 35. This holds for 3, but not for 2.
    let at_last = |value| {
        let found = Op { returned: Some(6000), ..read(35, 0, Some(value)) };
        first_violation(&ops[1..].iter().cloned().chain([found]).collect::<Vec<_>>())
    };
    assert_eq!((at_last(3), at_last(400)), (None, None));
    assert_eq!(at_last(2), Some(500));
}

fn message(sender: u32, sequence: u32) -> Message {
    Message { sender, sequence }
}

fn append(invoked: u64, returned: u64, message: Message, at: u64) -> Op {
    op(invoked, returned, Call::Append { key: KEY, message }, Outcome::Ok(Reply::Offset(at)))
}

fn read_log(invoked: u64, returned: u64, from: u64, messages: &[Message]) -> Op {
    let reply = Reply::Messages(messages.into());
    op(invoked, returned, Call::ReadLog { key: KEY, from }, Outcome::Ok(reply))
}

#[test]
fn log_violations_are_described() {
    let description_of = |last: Op| {
        let first = [append(0, 1, message(1, 0), 0), append(2, 3, message(1, 1), 5)];
        let ops: Vec<Op> = first.into_iter().chain([last]).collect();
        feed(&mut Streaming::default(), &ops).map(|violation| violation.words)
    };
    let is = |last: Op, expected: &str| {
        assert_eq!(description_of(last), Some(format!("log k3: {expected}")));
    };
    let (first, second) = (message(1, 0), message(1, 1));
    is(read_log(4, 5, 5, &[first]), "offset 5 has message 1.1 and message 1.0");
    is(read_log(4, 5, 3, &[first]), "message 1.0 is duplicated, at offsets 0 and 3");
    is(read_log(4, 5, 1, &[message(2, 0)]), "message 2.0 was read, but never successfully sent");
    let missing = "message 1.1 is missing: acknowledged at 5, and the read ends at 1";
    is(read_log(4, 5, 0, &[first]), missing);
    is(append(4, 5, message(1, 2), 4), "messages of sender 1 are reordered at message 1.2");
    let before = "message 2.0 precedes message 1.1, which was acknowledged before it was sent";
    is(append(4, 5, message(2, 0), 4), before);
    for fine in [
        read_log(4, 5, 5, &[second]),
        read_log(3, 5, 0, &[first]),
        read_log(4, 5, 6, &[]),
        append(4, 5, message(2, 0), 6),
        append(3, 5, message(2, 0), 4),
    ] {
        assert_eq!(description_of(fine), None);
    }
}

#[test]
fn failed_append_that_was_read_is_a_violation() {
    let mut ops = vec![append(0, 9, message(1, 0), 0), read_log(2, 3, 0, &[message(1, 0)])];
    assert_eq!(first_violation(&ops), None);
    ops[0].outcome = failed();
    assert_eq!(first_violation(&ops), Some(0));
    ops[1].outcome = Outcome::Ok(Reply::Messages(Box::default()));
    assert_eq!(first_violation(&ops), None);
}
